//! A simulated run in this process or in a child process. A crash of the child is a violation like
//! any other.

use std::io::Read;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::runtime::sim::{Recorder, Recording, RecordingLimits, RunReport};
use crate::simulator::checkers::Violation;
use crate::simulator::report::Report;
use crate::simulator::run_spec::RunSpec;
use crate::simulator::{self, run_recorded, run_watched};

/// A child is considered hung after this much processor time, or if it used almost none in this
/// much real time. Real time alone does not count, because a run may take long on a busy machine.
const TIME_LIMIT: Duration = Duration::from_secs(180);
/// Processor time within [`TIME_LIMIT`] that counts as almost none.
const STANDSTILL: Duration = Duration::from_millis(500);
/// Pause between two checks of a child.
const POLL_PAUSE: Duration = Duration::from_millis(2);

const SIGINT: i32 = 2;
const SIGTERM: i32 = 15;

/// Time for this process to receive a signal that has killed a child already.
const SIGNAL_WAIT: Duration = Duration::from_millis(500);

/// Stack size of a world's thread.
const WORLD_STACK_BYTES: usize = 16 * 1024 * 1024;

/// Length of the end of a dead child's standard error that is reported.
const STDERR_BYTES_MAX: usize = 3000;

/// The allocator's setting for children, unless the environment has its own. A run ends soon, so no
/// memory is returned to the system.
const ALLOCATOR_TUNING: (&str, &str) = ("MIMALLOC_PURGE_DELAY", "-1");

/// Requests the early end of a campaign.
#[derive(Clone, Default)]
pub struct Stop(Arc<AtomicBool>);

impl Stop {
    pub fn request(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub fn is_requested(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Executes a run in this process. With `trace`, the second value contains its events.
pub fn run_here(spec: RunSpec, trace: bool) -> Result<(Report, RunReport<()>), String> {
    run_in_world(spec, move |spec| simulator::run(spec, trace))
}

/// Executes a run in this process and records its events, including log lines of nodes.
pub fn record_here(spec: RunSpec) -> Result<(Report, Recording), String> {
    let recorder = Recorder::within(RecordingLimits::default());
    let (report, run) = run_in_world(spec, |spec| run_recorded(spec, false, recorder))?;
    Ok((report, run.recording))
}

/// Executes a run in this process and records its events. Log lines of nodes go to the process's
/// own log.
pub fn watch_here(spec: RunSpec) -> Result<(Report, Recording), String> {
    let recorder = Recorder::within(RecordingLimits::default());
    let (report, run) = run_in_world(spec, |spec| run_watched(spec, recorder))?;
    Ok((report, run.recording))
}

fn run_in_world(
    spec: RunSpec,
    run: impl FnOnce(&RunSpec) -> (Report, RunReport<()>) + Send + 'static,
) -> Result<(Report, RunReport<()>), String> {
    let started = Instant::now();
    // Needs a new thread: madsim seeds the standard library's hash keys, and this thread may have
    // drawn them already.
    let world = std::thread::Builder::new()
        .name("world".to_owned())
        .stack_size(WORLD_STACK_BYTES)
        .spawn(move || (run(&spec), thread_cpu_ms()))
        .map_err(|error| format!("cannot start a thread: {error}"))?;
    let ((mut report, run), cpu_ms) = world.join().map_err(|_| "the run panicked".to_owned())?;
    report.real_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
    report.cpu_ms = cpu_ms.unwrap_or(report.real_ms);
    Ok((report, run))
}

/// Returns the processor time of this thread in milliseconds, if the system provides it. Unlike
/// real time it does not depend on the load of the machine.
fn thread_cpu_ms() -> Option<u64> {
    let figures = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    let nanos: u64 = figures.split_whitespace().next()?.parse().ok()?;
    Some(nanos / 1_000_000).filter(|ms| *ms > 0)
}

/// Returns the processor time of a process.
fn process_cpu(process: u32) -> Option<Duration> {
    process_ticks(&std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?)
        .map(|ticks| Duration::from_millis(ticks * 1000 / TICKS_PER_SECOND))
}

/// Ticks per second in `/proc`. Fixed by Linux's interface (`USER_HZ`).
pub(super) const TICKS_PER_SECOND: u64 = 100;

/// Returns user plus system time in ticks from the content of `/proc/PID/stat` (proc(5)). The
/// fields are counted from the end of the process name, which may contain any character.
pub(super) fn process_ticks(stat: &str) -> Option<u64> {
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let user: u64 = fields.next()?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    Some(user + system)
}

/// Executes a run in a child process. If the child crashes or hangs, the report contains that as a
/// violation.
pub fn run_apart(spec: &RunSpec) -> Report {
    let never = Stop::default();
    try_run_apart(spec, &never).unwrap_or_else(|end| end.report(spec))
}

/// Executes a run in a child process. Returns `None` if `stop` was requested before the run had
/// ended.
pub(super) fn run_apart_until(spec: &RunSpec, stop: &Stop) -> Option<Report> {
    match try_run_apart(spec, stop) {
        Err(End::Stopped) => None,
        ended => Some(ended.unwrap_or_else(|end| end.report(spec))),
    }
}

/// The end of a child without a report.
enum End {
    Stopped,
    /// The child crashed or hung. Contains a description.
    Died(String),
}

impl End {
    fn report(self, spec: &RunSpec) -> Report {
        let detail = match self {
            Self::Stopped => "stopped".to_owned(),
            Self::Died(detail) => detail,
        };
        let (promise, checker) = ("panic".to_owned(), "process".to_owned());
        Report::of_failure(spec.clone(), Violation { promise, checker, detail })
    }
}

impl From<String> for End {
    fn from(detail: String) -> Self {
        Self::Died(detail)
    }
}

/// Returns whether the child died because the campaign is stopping. A terminal sends its signals to
/// children too.
fn is_stopped(status: ExitStatus, stop: &Stop) -> bool {
    if !matches!(status.signal(), Some(SIGINT | SIGTERM)) {
        return stop.is_requested();
    }
    // The child may have received the signal before this process.
    let died = Instant::now();
    while !stop.is_requested() && died.elapsed() < SIGNAL_WAIT {
        std::thread::sleep(Duration::from_millis(2));
    }
    stop.is_requested()
}

fn try_run_apart(spec: &RunSpec, stop: &Stop) -> Result<Report, End> {
    let binary =
        std::env::current_exe().map_err(|error| format!("cannot find this binary: {error}"))?;
    let mut command = Command::new(binary);
    // Logs of campaigns are not read, and enabled log levels cost time. `sim replay` shows them.
    command.args(["--log", "off", "sim", "one"]);
    command.args(spec.arguments());
    let (tuning, tuned) = ALLOCATOR_TUNING;
    if std::env::var_os(tuning).is_none() {
        command.env(tuning, tuned);
    }
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(|error| format!("cannot start a child: {error}"))?;
    let mut output = child.stdout.take();
    let mut errors = child.stderr.take();
    let reader = std::thread::spawn(move || read_all(&mut output));
    let error_reader = std::thread::spawn(move || read_all(&mut errors));
    // Counts pauses instead of measuring time, because campaign and children may be suspended
    // together.
    let (mut waited, mut had) = (Duration::ZERO, Duration::ZERO);
    let status = loop {
        match child.try_wait() {
            Ok(Some(status)) => break status,
            Ok(None) if waited > TIME_LIMIT => {
                let has = process_cpu(child.id());
                let goes_on = |has: Duration| has < TIME_LIMIT && has >= had + STANDSTILL;
                if !has.is_some_and(goes_on) {
                    let _ = child.kill();
                    let _ = child.wait();
                    let has = has.unwrap_or_default();
                    return Err(End::Died(format!("the run hung after {has:?} of processor time")));
                }
                (waited, had) = (Duration::ZERO, has.unwrap_or_default());
            }
            Ok(None) if stop.is_requested() => {
                let _ = child.kill();
                let _ = child.wait();
                return Err(End::Stopped);
            }
            Ok(None) => {
                std::thread::sleep(POLL_PAUSE);
                waited += POLL_PAUSE;
            }
            Err(error) => return Err(End::Died(format!("cannot wait for the child: {error}"))),
        }
    };
    let output = reader.join().unwrap_or_default();
    let errors = error_reader.join().unwrap_or_default();
    let line = output.lines().last().unwrap_or_default();
    serde_json::from_str(line).map_err(|error| {
        if is_stopped(status, stop) {
            return End::Stopped;
        }
        if !line.is_empty() && !error.is_eof() {
            return End::Died(format!("the run's report cannot be read: {error}"));
        }
        let from = errors.len().saturating_sub(STDERR_BYTES_MAX);
        let from = (from..errors.len()).find(|at| errors.is_char_boundary(*at)).unwrap_or(0);
        End::Died(format!("the run crashed ({status}):\n{}", &errors[from..]))
    })
}

fn read_all(stream: &mut Option<impl Read>) -> String {
    let mut bytes = Vec::new();
    if let Some(stream) = stream {
        // Whatever was read before an error is still useful.
        let _ = stream.read_to_end(&mut bytes);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_has_processor_time() {
        assert!(process_cpu(std::process::id()).is_some());
    }

    #[test]
    fn processor_time_follows_any_process_name() {
        let stat = "77 (a ) b) S 1 77 77 0 -1 4194560 900 0 0 0 120 34 0 0 20 0 3 0 100 1 2";
        assert_eq!(process_ticks(stat), Some(154));
        assert_eq!(process_ticks("77"), None);
    }
}
