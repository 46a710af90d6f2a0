//! Child processes that run this binary, for tests and chaos runs.

use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal};
use tokio::sync::mpsc;

/// Unread lines of standard output that are kept. Later lines are dropped.
const LINES_MAX: usize = 64;

/// A signal to a child process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChildSignal {
    /// SIGTERM: stops in order.
    Stop,
    /// SIGHUP: reloads certificates and keys.
    Reload,
    /// SIGKILL: ends immediately.
    Kill,
    /// SIGSTOP: suspends all threads.
    Pause,
    /// SIGCONT: continues after [`ChildSignal::Pause`].
    Resume,
}

/// A child process. Killed when dropped.
pub struct ChildProcess {
    child: Child,
    lines: mpsc::Receiver<String>,
    ended: Option<String>,
}

impl ChildProcess {
    /// Starts this binary with other arguments and appends its standard error to `log`. Variables
    /// `SEAWALL_…` are not inherited because they would apply to every child. The child is in a
    /// process group of its own, so that Ctrl-C only reaches this process.
    pub fn start(arguments: &[String], log: &Path) -> std::io::Result<Self> {
        let log = std::fs::OpenOptions::new().create(true).append(true).open(log)?;
        let mut command = Command::new(std::env::current_exe()?);
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("SEAWALL_") {
                command.env_remove(name);
            }
        }
        let mut child = command
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(log)
            .process_group(0)
            .spawn()?;
        let (sender, lines) = mpsc::channel(LINES_MAX);
        if let Some(output) = child.stdout.take() {
            // The output must be read until it ends, even if no caller needs it.
            std::thread::Builder::new().name("child output".to_owned()).spawn(move || {
                for line in BufReader::new(output).lines().map_while(Result::ok) {
                    let _ = sender.try_send(line);
                }
            })?;
        }
        Ok(Self { child, lines, ended: None })
    }

    /// Returns the process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Returns the next line of standard output, `None` once it is closed.
    pub async fn line(&mut self) -> Option<String> {
        self.lines.recv().await
    }

    /// Returns the exit status if the process has ended.
    pub fn ended(&mut self) -> Option<&str> {
        if self.ended.is_none()
            && let Ok(Some(status)) = self.child.try_wait()
        {
            self.ended = Some(status.to_string());
        }
        self.ended.as_deref()
    }

    /// Sends a signal. Returns `false` if the process has ended. The signal cannot reach an
    /// unrelated process: the process id is not reused before the exit status is read here.
    pub fn signal(&mut self, signal: ChildSignal) -> bool {
        if self.ended().is_some() {
            return false;
        }
        let signal = match signal {
            ChildSignal::Stop => Signal::TERM,
            ChildSignal::Reload => Signal::HUP,
            ChildSignal::Kill => Signal::KILL,
            ChildSignal::Pause => Signal::STOP,
            ChildSignal::Resume => Signal::CONT,
        };
        let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw);
        pid.is_some_and(|pid| rustix::process::kill_process(pid, signal).is_ok())
    }

    /// Kills the process and waits until it has ended, so that its ports and directories are free.
    pub fn kill(&mut self) {
        if self.ended().is_none() {
            // Fails if the process has already ended.
            let _ = self.child.kill();
            self.ended = self.child.wait().ok().map(|status| status.to_string());
        }
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Requests from the operating system that this process is killed when `parent` dies. Returns
/// `false` if it is already dead. A parent also counts as dead when the thread that started this
/// process ends.
#[cfg(target_os = "linux")]
pub fn end_with_parent(parent: u32) -> std::io::Result<bool> {
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
    let now = rustix::process::getppid().map(|pid| pid.as_raw_nonzero().get());
    Ok(now == i32::try_from(parent).ok())
}

/// Not supported on this system: children of a killed parent must be stopped by hand.
#[cfg(not(target_os = "linux"))]
pub fn end_with_parent(_parent: u32) -> std::io::Result<bool> {
    Ok(true)
}

/// Returns the id of this process.
pub fn own_process() -> u32 {
    std::process::id()
}

/// Returns a local port on which nothing listens now.
pub fn free_port(host: &str, wanted: Option<u16>) -> std::io::Result<u16> {
    let listener = std::net::TcpListener::bind((host, wanted.unwrap_or(0)))?;
    Ok(listener.local_addr()?.port())
}

/// Returns different local ports on which nothing listens now.
pub fn free_ports(host: &str, count: usize) -> std::io::Result<Vec<u16>> {
    // All stay bound until the last is drawn, or the system could hand one out twice.
    let bound = (0..count).map(|_| std::net::TcpListener::bind((host, 0)));
    let listeners = bound.collect::<std::io::Result<Vec<_>>>()?;
    listeners.iter().map(|listener| Ok(listener.local_addr()?.port())).collect()
}
