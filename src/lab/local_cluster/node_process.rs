//! The process of a single node.

use std::time::Duration;

use super::{ClusterError, NodeLayout};
use crate::runtime::Runtime;
use crate::runtime::real::{ChildProcess, ChildSignal, own_process};

/// Length of the log's end shown in errors.
const LAST_WORDS_BYTES: usize = 2000;

pub struct NodeProcess {
    pub layout: NodeLayout,
    /// Log filter of the node.
    pub log_filter: String,
    process: Option<ChildProcess>,
}

impl NodeProcess {
    pub fn new(layout: NodeLayout) -> Self {
        Self { layout, log_filter: "info".to_owned(), process: None }
    }

    /// Starts the node. Kills a process that is still running.
    pub fn start(&mut self) -> Result<(), ClusterError> {
        self.kill();
        let file = self.layout.file().display().to_string();
        let arguments = [
            "--log",
            &self.log_filter,
            "server",
            "--ends-with",
            &own_process().to_string(),
            "--config",
            &file,
        ];
        let arguments: Vec<String> = arguments.iter().map(|word| (*word).to_owned()).collect();
        let what = format!("start node {}", self.layout.number);
        let process = ChildProcess::start(&arguments, &self.layout.log());
        self.process = Some(process.map_err(ClusterError::io(what))?);
        Ok(())
    }

    /// Waits until the node prints `ready`.
    pub async fn ready(&mut self, runtime: &Runtime, limit: Duration) -> Result<(), ClusterError> {
        let Some(process) = self.process.as_mut() else {
            return Err(self.failed("was not started"));
        };
        let reading = async {
            while let Some(line) = process.line().await {
                if line.trim() == "ready" {
                    return true;
                }
            }
            false
        };
        match runtime.clock.timeout(limit, reading).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(self.failed("ended before it was ready")),
            Err(elapsed) => Err(self.failed(&format!("is not ready: {elapsed}"))),
        }
    }

    fn failed(&self, what: &str) -> ClusterError {
        let log = self.layout.log();
        let words = std::fs::read(&log).unwrap_or_default();
        let from = words.len().saturating_sub(LAST_WORDS_BYTES);
        ClusterError::Node {
            number: self.layout.number,
            what: what.to_owned(),
            words: String::from_utf8_lossy(&words[from..]).into_owned(),
            log,
        }
    }

    /// Returns the process id if the process is running.
    pub fn id(&mut self) -> Option<u32> {
        let process = self.process.as_mut()?;
        process.ended().is_none().then(|| process.id())
    }

    pub fn is_running(&mut self) -> bool {
        self.id().is_some()
    }

    /// Returns how the process ended, once per end.
    pub fn take_end(&mut self) -> Option<String> {
        let ended = self.process.as_mut()?.ended().map(str::to_owned)?;
        self.process = None;
        Some(ended)
    }

    /// Kills the process with SIGKILL.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Requests an orderly stop.
    pub fn ask_to_stop(&mut self) {
        self.signal(ChildSignal::Stop);
    }

    /// Requests a reload of certificates and keys.
    pub fn ask_to_reload(&mut self) {
        self.signal(ChildSignal::Reload);
    }

    /// Suspends the process with SIGSTOP.
    pub fn pause(&mut self) {
        self.signal(ChildSignal::Pause);
    }

    /// Resumes the process with SIGCONT.
    pub fn resume(&mut self) {
        self.signal(ChildSignal::Resume);
    }

    fn signal(&mut self, signal: ChildSignal) {
        if let Some(process) = &mut self.process {
            process.signal(signal);
        }
    }
}
