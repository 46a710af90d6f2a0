//! Shrinking of failed runs: removes strikes of the nemesis, time, nodes, clients and single client
//! operations that a run does not need in order to break the same promise.
//!
//! The parts that make runs expensive are removed first. A bug that needs two simultaneous events
//! often disappears with the first message removed, not because it needs that message, but because
//! all later events moved. Each candidate is therefore tried with other latencies too, with more of
//! them the longer nothing else succeeds. Since many small runs take as long as a large one, runs
//! of other seeds with few messages and few strikes are tried as well, with the same settings and
//! with their own: one that breaks the same promise is a better starting point.

mod delta;
mod small;
mod test_text;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

pub use test_text::{FILE, test_text};

use super::process::run_apart;
use crate::simulator::checkers::Violation;
use crate::simulator::omissions::Omissions;
use crate::simulator::plan::{FaultKind, Plan};
use crate::simulator::report::Report;
use crate::simulator::run_spec::RunSpec;
use crate::simulator::steps::Steps;
use crate::simulator::workloads::Workload;
use delta::{fewest, lowest};
use small::{SMALL, small_spec};

/// Number of attempts per candidate.
#[derive(Clone, Copy)]
struct Effort {
    /// Number of different latencies tried with each candidate.
    timings: usize,
    /// Maximum number of parts that a list is divided into; each is removed in turn.
    parts: usize,
}

const EFFORTS: [Effort; 3] = [
    Effort { timings: 1, parts: 8 },
    Effort { timings: 3, parts: 16 },
    Effort { timings: 8, parts: usize::MAX },
];

/// Maximum numbers of strikes and operations of a run that is small enough not to look for other
/// seeds.
const SMALL_ENOUGH: (usize, u64) = (3, 10);

/// Smaller receiver queues and ledgers to try: a bug at their limit then needs fewer messages.
const WINDOWS: [u32; 2] = [2, 10];

/// Shorter time limit for the recovery. Most clusters recover far sooner, and a permanent failure
/// does not need more.
const PATIENCE_MS: u64 = 60_000;

/// The result of shrinking a run.
pub struct Shrunk {
    /// The smallest run found that breaks the promise.
    pub report: Report,
    /// The first violation of the original run.
    pub wanted: Violation,
    /// Number of runs executed.
    pub runs: u64,
    /// True if everything was tried within the time limit.
    pub is_done: bool,
}

/// Shrinks a failed run. Returns `None` if it did not fail. A smaller run must break the same
/// promise according to the same checker or, with `any`, any promise.
pub fn shrink(report: Report, any: bool, budget: Duration, jobs: usize) -> Option<Shrunk> {
    shrink_by(run_apart, report, any, budget, jobs)
}

fn shrink_by(
    run: fn(&RunSpec) -> Report,
    report: Report,
    any: bool,
    budget: Duration,
    jobs: usize,
) -> Option<Shrunk> {
    let wanted = report.violations.first().cloned()?;
    let (spec, started) = (report.spec.clone(), Instant::now());
    let proven = report.clone();
    let mut shrinking = Shrinking {
        run,
        spec,
        report,
        wanted,
        any,
        end: started + budget / 4,
        jobs,
        runs: 1,
        effort: EFFORTS[0],
        timings: 0,
        is_hasty: false,
        proven,
    };
    shrinking.is_hasty = shrinking.shorten_time_limit();
    shrinking.coarse_pass();
    shrinking.confirm();
    shrinking.end = started + budget;
    shrinking.try_other_seeds();
    for effort in &EFFORTS {
        shrinking.effort = *effort;
        while shrinking.pass() {}
    }
    let is_done = shrinking.has_time();
    let Shrinking { proven: report, wanted, runs, .. } = shrinking;
    Some(Shrunk { report, wanted, runs, is_done })
}

/// Returns the number of publishes and metadata calls. Acknowledgements follow from deliveries and
/// do not count.
fn operations(report: &Report) -> u64 {
    report.publishes.iter().sum::<u64>() + calls(report)
}

/// Returns the number of calls on registers of the metadata.
fn calls(report: &Report) -> u64 {
    report.compared.get("linearizable_registers").copied().unwrap_or_default()
}

/// The search, and the smallest run so far that breaks the promise.
struct Shrinking {
    run: fn(&RunSpec) -> Report,
    spec: RunSpec,
    report: Report,
    /// The first violation of the original run.
    wanted: Violation,
    /// True if any other violation counts too.
    any: bool,
    end: Instant,
    jobs: usize,
    runs: u64,
    effort: Effort,
    /// Number of other latencies drawn so far.
    timings: u64,
    /// True if runs use a shorter time limit for the recovery.
    is_hasty: bool,
    /// The smallest run that breaks the promise with the full time limit. With a shorter one a
    /// correct cluster may fail.
    proven: Report,
}

impl Shrinking {
    fn has_time(&self) -> bool {
        Instant::now() < self.end
    }

    /// Looks for a small failing run of another seed, with the same settings or its own, restricted
    /// to the remaining fault kinds. Uses at most half of the remaining time.
    fn try_other_seeds(&mut self) {
        let is_small = self.report.strikes.len() <= SMALL_ENOUGH.0
            && operations(&self.report) <= SMALL_ENOUGH.1;
        let now = Instant::now();
        if is_small || now >= self.end {
            return;
        }
        let until = now + (self.end - now) / 2;
        let kinds: BTreeSet<FaultKind> =
            self.report.strikes.iter().map(|strike| strike.kind).collect();
        let mut base = self.spec.clone();
        base.omit.without =
            FaultKind::ALL.iter().copied().filter(|kind| !kinds.contains(kind)).collect();
        for seed in self.spec.seed + 1.. {
            if Instant::now() >= until {
                return;
            }
            let same = base.settings.unwrap_or(base.seed);
            let of_settings = |settings| {
                let base = RunSpec { seed, settings, ..base.clone() };
                SMALL.map(|size| (0, small_spec(&base, size)))
            };
            let specs: Vec<(usize, RunSpec)> =
                [of_settings(Some(same)), of_settings(None)].into_iter().flatten().collect();
            // Retries of clients may turn few messages into many.
            let has_fewer = |one: &Report, than: &Report| operations(one) < operations(than);
            if self.first_of(specs, has_fewer).is_some() {
                return;
            }
        }
    }

    /// Tries everything once. Returns whether another pass may help.
    fn pass(&mut self) -> bool {
        let before = self.spec.omit.clone();
        self.coarse_pass();
        self.remove_steps();
        self.confirm();
        // Different latencies alone are no progress.
        let timing = self.spec.omit.timing;
        self.spec.omit != Omissions { timing, ..before } && self.has_time()
    }

    /// Shortens the time limit for the recovery if the run still fails.
    fn shorten_time_limit(&mut self) -> bool {
        self.wanted.promise == "P6"
            && self.spec.omit.patience_ms.is_none()
            && self.first(&[PATIENCE_MS], |omit, to| omit.patience_ms = Some(*to)).is_some()
    }

    /// Repeats the smallest run so far with the full time limit. If it does not break the promise
    /// then, returns to the last run that did and keeps the full time limit from now on.
    fn confirm(&mut self) {
        if !self.is_hasty {
            self.proven = self.report.clone();
            return;
        }
        let mut patient = self.spec.clone();
        patient.omit.patience_ms = None;
        if patient == self.proven.spec {
            return;
        }
        self.runs += 1;
        let report = (self.run)(&patient);
        if self.is_wanted(&report) {
            self.proven = report;
        } else {
            self.report = self.proven.clone();
            self.spec = self.report.spec.clone();
            self.is_hasty = false;
        }
    }

    /// Removes everything except single messages and calls.
    fn coarse_pass(&mut self) {
        if Plan::of(&self.spec).absence.is_some() {
            self.first(&[true], |omit, to| omit.no_absence = *to);
        }
        self.remove_workloads();
        self.reduce_windows();
        self.remove_nodes_and_clients();
        let plan = Plan::of(&self.spec);
        let faults_ms = u64::try_from(plan.safety_phase.as_millis()).unwrap_or(u64::MAX);
        self.lower(faults_ms, 0, |omit, to| omit.faults_ms = Some(to));
        self.remove_strikes();
        // No producer sent more than the total.
        let messages = plan.messages_max.min(self.report.publishes.iter().sum());
        self.lower(messages, 0, |omit, to| omit.messages = Some(to));
        if plan.register_clients > 0 {
            let calls = plan.register_calls_max.min(calls(&self.report));
            self.lower(calls, 0, |omit, to| omit.register_calls = Some(to));
        }
    }

    fn remove_workloads(&mut self) {
        let all = Plan::of(&self.spec).workloads;
        let can_be = |workload: &Workload| *workload != Workload::Messages;
        self.fewest(all.into_iter().filter(can_be).collect(), |omit, kept| {
            let is_idle = |workload: &Workload| can_be(workload) && !kept.contains(workload);
            omit.idle = Workload::ALL.iter().copied().filter(is_idle).collect();
        });
    }

    /// Reduces windows, so that fewer messages fill them.
    fn reduce_windows(&mut self) {
        let plan = Plan::of(&self.spec);
        let smaller = |than: u64| -> Vec<u32> {
            WINDOWS.iter().copied().filter(|window| u64::from(*window) < than).collect()
        };
        self.first(&smaller(plan.receiver_queue.into()), |omit, to| {
            omit.receiver_queue = Some(*to)
        });
        self.first(&smaller(plan.ledger_entries_max), |omit, to| omit.ledger_entries = Some(*to));
    }

    fn remove_nodes_and_clients(&mut self) {
        let plan = Plan::of(&self.spec);
        let count = |to: u64| u32::try_from(to).ok();
        let shape = plan.shape;
        let least = shape.quorum.ensemble.max(1).into();
        self.lower(plan.register_clients.into(), 0, |omit, to| omit.register_clients = count(to));
        self.lower(plan.topics.into(), 1, |omit, to| omit.topics = count(to));
        self.lower(plan.producers.into(), 1, |omit, to| omit.producers = count(to));
        if !self.spec.omit.consumes_late {
            self.first(&[true], |omit, late| omit.consumes_late = *late);
        }
        self.lower(plan.shared_consumers.into(), 1, |omit, to| omit.consumers = count(to));
        self.lower(shape.metadata as u64, 1, |omit, to| omit.metadata = count(to));
        self.lower(shape.bookies as u64, least, |omit, to| omit.bookies = count(to));
        self.lower(shape.brokers as u64, 1, |omit, to| omit.brokers = count(to));
    }

    fn remove_strikes(&mut self) {
        let numbers: Vec<u64> = self.report.strikes.iter().map(|strike| strike.number).collect();
        self.fewest(numbers, |omit, kept| {
            omit.strikes = Some(kept.iter().copied().collect::<BTreeSet<u64>>());
        });
    }

    /// Removes single messages and single calls on metadata.
    fn remove_steps(&mut self) {
        let plan = Plan::of(&self.spec);
        let messages = plan.messages_max.min(self.report.publishes.iter().sum());
        let producers = u64::from(plan.topics) * u64::from(plan.producers);
        let sends = plan.sends.unwrap_or_else(|| Steps::first(1..producers + 1, messages));
        self.fewest(sends.each().collect(), |omit, kept| {
            omit.sends = Some(kept.iter().copied().collect());
        });
        let calls = plan.register_calls_max.min(calls(&self.report));
        let clients = 0..plan.register_clients.into();
        let calls = plan.register_calls.unwrap_or_else(|| Steps::first(clients, calls));
        self.fewest(calls.each().collect(), |omit, kept| {
            omit.calls = Some(kept.iter().copied().collect());
        });
    }

    fn fewest<T: Clone>(&mut self, all: Vec<T>, set: impl Fn(&mut Omissions, &[T])) {
        fewest(all, self.effort.parts, |candidates: &[Vec<T>]| {
            self.first(candidates, |omit, kept| set(omit, kept))
        });
    }

    fn lower(&mut self, value: u64, low: u64, set: impl Fn(&mut Omissions, u64)) {
        lowest(value, low, |candidates| self.first(candidates, |omit, to| set(omit, *to)));
    }

    /// Returns the first candidate that still breaks the promise, which becomes the smallest run so
    /// far.
    fn first<T>(&mut self, candidates: &[T], set: impl Fn(&mut Omissions, &T)) -> Option<usize> {
        let mut specs: Vec<(usize, RunSpec)> = Vec::new();
        for round in 0..self.effort.timings {
            for (place, candidate) in candidates.iter().enumerate() {
                let mut spec = self.spec.clone();
                set(&mut spec.omit, candidate);
                if round > 0 {
                    self.timings += 1;
                    spec.omit.timing = Some(self.timings);
                }
                specs.push((place, spec));
            }
        }
        self.first_of(specs, |_, _| true)
    }

    /// Returns the place of the first run that breaks the promise.
    fn first_of(
        &mut self,
        specs: Vec<(usize, RunSpec)>,
        is_better: fn(&Report, &Report) -> bool,
    ) -> Option<usize> {
        for specs in specs.chunks(self.jobs) {
            if !self.has_time() {
                return None;
            }
            self.runs += specs.len() as u64;
            let run = self.run;
            let reports: Vec<(usize, Report)> = std::thread::scope(|scope| {
                let run = |(place, spec): &(usize, RunSpec)| (*place, run(spec));
                let runs: Vec<_> =
                    specs.iter().map(|spec| scope.spawn(move || run(spec))).collect();
                runs.into_iter().filter_map(|run| run.join().ok()).collect()
            });
            let found = reports
                .into_iter()
                .find(|(_, report)| is_better(report, &self.report) && self.is_wanted(report));
            if let Some((place, report)) = found {
                self.spec = report.spec.clone();
                self.report = report;
                return Some(place);
            }
        }
        None
    }

    fn is_wanted(&mut self, report: &Report) -> bool {
        let is_it = |violation: &Violation| {
            violation.promise == self.wanted.promise && violation.checker == self.wanted.checker
        };
        if report.violations.iter().any(is_it) {
            return true;
        }
        // A run that hung or was killed proves nothing about the promise.
        if report.violations.first().is_none_or(|violation| violation.checker == "process") {
            return false;
        }
        self.any
    }
}
