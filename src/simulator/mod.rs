//! Deterministic simulator: one seed determines one process, one world, one history and one
//! verdict. It talks to the cluster as a client and looks inside only through handles of `node`.

/// The phase in which nodes stay away.
pub mod absence;
pub mod absence_choice;
mod availability_marks;
pub mod branch;
mod bundle_log_marks;
/// One invariant per file.
pub mod checkers;
/// Clients of a run, in simulated and real clusters.
pub mod clients;
/// A single clock fault with its size.
pub mod clock_fault;
/// The nodes of a run and their supervisor.
pub mod cluster;
/// Coverage of a campaign, which later runs are biased by.
pub mod coverage;
/// Exhaustive testing of crash states.
pub mod crash_states;
mod draw;
pub mod fault_kind;
mod feature_clients;
/// The recorded history of clients that use one feature each.
pub mod feature_history;
mod full_store_marks;
/// The recorded history of clients that may publish at times only.
pub mod guest_history;
/// The recorded actions and observations of clients.
pub mod history;
mod judge;
mod kafka_clients;
pub mod kafka_history;
mod kafka_marks;
/// The recorded history of direct clients of ledgers.
pub mod ledger_history;
/// Recovery times and their baseline.
mod listed_mark;
pub mod liveness;
/// Every coverage mark and the kind of test that must reach it.
pub mod mark_list;
/// The rules of Raft for single steps.
pub mod member_steps;
/// The recorded history of direct metadata clients and of metadata members.
pub mod metadata_history;
/// Fault injection.
pub mod nemesis;
mod node_secrets;
mod node_states;
/// Parts left out of a run.
pub mod omissions;
mod own_thread;
/// HTML report of one run.
pub mod page;
/// Everything drawn from a seed.
pub mod plan;
mod probes;
/// Sets of faults that a run may have.
pub mod profile;
/// Promises of nodes about their own disks, checked after power losses.
pub mod promises;
mod quiet_clients;
pub mod quiet_history;
/// Kinds of events that the simulator adds to a recording.
pub mod recorded_event;
/// Result of one run.
pub mod report;
mod run;
/// Parameters of one run.
pub mod run_spec;
/// Node counts and replication.
pub mod shape;
mod sharing;
/// Selection of single client steps.
pub mod steps;
/// The recorded history of a stream.
pub mod stream_history;
/// The recorded history of a topic with keys.
pub mod table_history;
/// Report of one run for a terminal.
pub mod timeline;
mod transfer_clients;
/// The recorded history of messages that are moved in transactions.
pub mod transfer_history;
/// Clusters with nodes of different versions.
pub mod versions;
/// Client behaviour.
pub mod workloads;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use checkers::Violation;
use history::SharedHistory;
use plan::Plan;
use report::Report;
use run_spec::RunSpec;

use crate::invariant::marks;
use crate::runtime::sim::{Recorder, RunReport, World, WorldSettings};

/// Limit of a run in virtual time, well above the sum of all phases.
const TIME_LIMIT: Duration = Duration::from_secs(1200);

/// Events kept for a trace.
const TRACE_CAPACITY: usize = 1 << 20;

/// Executes one run in this process and returns its report. `real_ms` and `cpu_ms` stay 0: the
/// caller may read real clocks.
pub fn run(spec: &RunSpec, trace: bool) -> (Report, RunReport<()>) {
    run_recorded(spec, trace, Recorder::default())
}

/// Executes one run and records its events. Recording does not change the run.
pub fn run_recorded(spec: &RunSpec, trace: bool, recorder: Recorder) -> (Report, RunReport<()>) {
    if !recorder.is_on() {
        return run_within(spec, trace, recorder);
    }
    let logs = recorded_event::LogRecorder(recorder.clone());
    tracing::subscriber::with_default(logs, || run_within(spec, trace, recorder))
}

/// Executes one run and records its events, except log lines of nodes, which go to the process's
/// own log.
pub fn run_watched(spec: &RunSpec, recorder: Recorder) -> (Report, RunReport<()>) {
    run_within(spec, false, recorder)
}

fn run_within(spec: &RunSpec, trace: bool, recorder: Recorder) -> (Report, RunReport<()>) {
    let plan = Arc::new(Plan::of(spec));
    let history = SharedHistory::recorded(recorder.clone());
    let settings = WorldSettings {
        time_limit: TIME_LIMIT,
        trace_capacity: if trace { TRACE_CAPACITY } else { 0 },
        recorder,
        timing: plan.timing,
        parcels: !plan.http2,
        branch: spec.branch.as_ref().map(|branch| (branch.mark.clone(), spec.seed)),
        ..WorldSettings::default()
    };
    let (run_plan, run_history) = (Arc::clone(&plan), history.clone());
    let seed = spec.first_seed();
    let ended =
        World::run_report(seed, settings, move |world| run::run(world, run_plan, run_history));
    let mut report = judge(spec, &ended, &history);
    // The marks of these starts are not those of the run, which the report has already.
    let promises = history.lock().promises.clone();
    report.add(&promises::outlives_power_loss(&promises, spec.seed));
    let rest = RunReport {
        output: Some(()),
        timed_out: ended.timed_out,
        panics: ended.panics,
        decisions: ended.decisions,
        decisions_dropped: ended.decisions_dropped,
        event_hash: ended.event_hash,
        event_count: ended.event_count,
        polls: ended.polls,
        trace: ended.trace,
        virtual_time: ended.virtual_time,
        recording: ended.recording,
    };
    (report, rest)
}

fn judge(spec: &RunSpec, ended: &RunReport<clients::Outcome>, history: &SharedHistory) -> Report {
    let mut violations = Vec::new();
    for panic in &ended.panics {
        violations.push(Violation {
            promise: "panic".to_owned(),
            checker: panic.task.to_owned(),
            detail: format!("{} at {:?}: {}", panic.node, panic.at, panic.text),
        });
    }
    if ended.timed_out {
        violations.push(Violation {
            promise: "P6".to_owned(),
            checker: "time limit".to_owned(),
            detail: format!("the run did not finish within {TIME_LIMIT:?} of virtual time"),
        });
    }
    let mut compared = BTreeMap::new();
    let (mut writable, mut replicated, mut recovered) = (None, None, None);
    let mut faults: BTreeMap<String, u64> = BTreeMap::new();
    let mut strikes = Vec::new();
    if let Some(outcome) = &ended.output {
        for finding in &outcome.findings {
            *compared.entry(finding.checker.to_owned()).or_default() += finding.compared;
            violations.extend(finding.violations.iter().cloned());
        }
        writable = outcome.writable_after.map(|after| after.as_millis() as u64);
        replicated = outcome.replicated_after.map(|after| after.as_millis() as u64);
        recovered = outcome.recovered_after.map(|after| after.as_millis() as u64);
        faults.insert("gave-up".to_owned(), outcome.gave_up);
        strikes.clone_from(&outcome.strikes);
    }
    let marks = marks::visited();
    if let Some(branch) = spec.branch.as_ref().filter(|_| spec.omit.is_none())
        && !marks.contains_key(branch.mark.as_str())
    {
        violations.push(Violation {
            promise: "same seed, same trace".to_owned(),
            checker: "branch".to_owned(),
            detail: format!("seed {} does not visit {:?}", branch.seed, branch.mark),
        });
    }
    // Lost data may be the reason for a failed recovery, so report it first.
    violations.sort_by_key(|violation| violation.promise == "P6");
    for decision in &ended.decisions {
        let kind = serde_json::to_value(decision.key.kind).unwrap_or_default();
        *faults.entry(kind.as_str().unwrap_or("?").to_owned()).or_default() += 1;
    }
    let history = history.lock();
    Report {
        spec: spec.clone(),
        violations,
        compared,
        strikes,
        faults,
        marks: marks.into_iter().map(|(name, n)| (name.to_owned(), n)).collect(),
        pairs: coverage::pairs(),
        publishes: history.publish_counts(),
        deliveries: history.deliveries.len() as u64,
        acks: history.acks.iter().filter(|ack| ack.receipt_at.is_some()).count() as u64,
        writable_after_ms: writable,
        replicated_after_ms: replicated,
        recovered_after_ms: recovered,
        virtual_ms: ended.virtual_time.as_millis() as u64,
        real_ms: 0,
        cpu_ms: 0,
        events: ended.event_count,
        polls: ended.polls,
        hash: format!("{:016x}", ended.event_hash),
    }
}
