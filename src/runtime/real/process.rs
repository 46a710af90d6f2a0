//! The process: executor, signals and panics.

use std::future::Future;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Runs the production executor until `work` is done. From here on a panic in any task ends the
/// process, because a node without one of its tasks does not work correctly.
pub fn run<F: Future>(work: impl FnOnce() -> F) -> std::io::Result<F::Output> {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::abort();
    }));
    let executor = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    Ok(executor.block_on(async { work().await }))
}

pub struct ProcessSignals {
    interrupt: Signal,
    terminate: Signal,
}

impl ProcessSignals {
    /// Replaces the default action of SIGINT and SIGTERM, which ends the process.
    pub fn take() -> std::io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    /// Completes when the process receives SIGINT or SIGTERM.
    pub async fn stop_asked(&mut self) {
        tokio::select! {
            biased;
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// SIGHUP, by which operators ask a node to reload certificates and keys.
pub struct ReloadSignal(Signal);

impl ReloadSignal {
    /// Replaces the default action, which ends the process, for the rest of its life.
    pub fn take() -> std::io::Result<Self> {
        signal(SignalKind::hangup()).map(Self)
    }

    /// Completes when the signal has arrived since the last call.
    pub async fn received(&mut self) {
        self.0.recv().await;
    }
}
