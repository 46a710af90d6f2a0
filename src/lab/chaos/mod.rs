//! The simulator's workloads and checkers against a cluster of real processes. Faults are injected
//! for a while; then the cluster must recover, and its promises are checked.

mod checks;
mod fault_plan;
mod files;
mod nemesis;
mod proxy;
mod stage;
mod verdict;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use toml::{Table, Value};

pub use fault_plan::{FaultKind, PlannedFault};
pub use verdict::Verdict;

use super::local_cluster::{
    ClusterError, HOST, Layout, LocalCluster, NodeLayout, Reach, WorkFolder,
};
use crate::runtime::real::{self, ProcessSignals};
use crate::simulator::clients::{Clients, Outcome, Stage, TICK};
use crate::simulator::history::SharedHistory;
use crate::simulator::plan::{Plan, Topology};
use nemesis::Nemesis;
use proxy::Links;
use stage::RealStage;

/// Time limit for recovery after the heal.
const LIVENESS_LIMIT: Duration = Duration::from_secs(180);
/// Number of direct metadata clients.
const REGISTER_CLIENTS: u32 = 3;
/// Maximum time between two messages of a producer. Shorter than in simulations, because real time
/// is expensive.
const INTERVAL_MOST: Duration = Duration::from_millis(30);
/// Minimum entries per ledger. A new ledger needs every bookie of a local cluster, so with short
/// ledgers almost all publishes would be rejected while a node is down.
const ENTRIES_LEAST: u64 = 200;
/// File in the run's directory that contains the faults, one per line.
const PLAN_FILE: &str = "plan.jsonl";

/// Parameters of a run.
pub struct ChaosConfig {
    pub nodes: usize,
    /// Time during which faults are injected.
    pub duration: Duration,
    /// Seed of workloads, settings and faults; random by default.
    pub seed: Option<u64>,
    /// Directory of all files. By default a temporary one, which is kept only if a promise was
    /// broken.
    pub folder: Option<PathBuf>,
    /// Kinds of faults; all but disk loss if empty.
    pub faults: Vec<FaultKind>,
    /// Mean time between two faults.
    pub fault_interval: Duration,
    /// Faults to inject instead of drawing them from the seed.
    pub plan: Option<Vec<PlannedFault>>,
}

/// Reads the faults of an earlier run.
pub fn read_plan(path: &Path) -> Result<Vec<PlannedFault>, String> {
    let text =
        std::fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let parse = |(number, line): (usize, &str)| {
        serde_json::from_str(line)
            .map_err(|error| format!("{}:{}: {error}", path.display(), number + 1))
    };
    text.lines().enumerate().map(parse).collect()
}

/// Runs workloads and faults, waits for the recovery, and checks all promises. Calls `progress`
/// with the time since the first fault.
///
/// Must run on the main thread: nodes are killed when the thread that started them ends.
pub async fn run(
    config: ChaosConfig,
    progress: impl Fn(Duration),
) -> Result<Verdict, ClusterError> {
    let mut signals = ProcessSignals::take().map_err(ClusterError::io("signals"))?;
    let runtime = real::runtime();
    let seed = config.seed.unwrap_or_else(|| runtime.random.next() >> 32);
    let nodes = config.nodes;
    let mut folder = WorkFolder::open(config.folder.as_deref(), "chaos")?;
    let kinds = if config.faults.is_empty() { FaultKind::USUAL } else { &config.faults };
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let faults = config.plan.unwrap_or_else(|| {
        let (length, pause) = (millis(config.duration), millis(config.fault_interval).max(4));
        fault_plan::draw(seed, nodes, kinds, length, pause)
    });
    let plan_file = folder.path().join(PLAN_FILE);
    write_plan(&plan_file, &faults).map_err(ClusterError::io(PLAN_FILE))?;

    let mut plan = Plan::draw(seed, Topology::Cluster);
    plan.liveness_limit = LIVENESS_LIMIT;
    plan.register_clients = REGISTER_CLIENTS;
    plan.lull = Duration::ZERO;
    // Those of a simulated run are not injected here.
    plan.faults.clear();
    plan.publish_interval = plan.publish_interval.min(INTERVAL_MOST);
    let layout = Layout::of_folder(folder.path(), nodes)?;
    if layout.nodes.iter().any(|node| node.folder.exists()) {
        return Err(ClusterError::Used { path: folder.path().to_owned() });
    }
    let links = Links::new(nodes);
    let mut reach = Vec::new();
    for node in &layout.nodes {
        let start = |target| proxy::start_proxy(&runtime, &links, HOST, node.number, target);
        reach.push(Reach {
            rpc: start(node.rpc_address()).await.map_err(ClusterError::io("a proxy"))?,
            pulsar: start(node.pulsar_address()).await.map_err(ClusterError::io("a proxy"))?,
        });
    }
    layout.write(|node: &NodeLayout| reach[node.number - 1].clone(), &settings(&plan))?;
    let mut cluster = LocalCluster::launch(&runtime, &layout)?;
    for node in &mut cluster.nodes {
        links.runs_as(node.layout.number, node.id().unwrap_or(0));
    }
    cluster.ready().await?;

    let brokers: Vec<&str> = reach.iter().map(|reach| reach.pulsar.as_str()).collect();
    let nemesis = Nemesis::new(Arc::clone(&links), nodes);
    let metadata = layout.metadata_nodes().map(|node| reach[node.number - 1].rpc.clone()).collect();
    let stage = RealStage::new(&runtime, cluster, nemesis, brokers.join(","), metadata);
    let history = SharedHistory::default();
    let mut clients = Clients::new(stage, Arc::new(plan), history.clone());
    let mut outcome = Outcome::default();
    match clients.set_up().await {
        Err(detail) => outcome.fail("P6", "set_up", detail),
        Ok(()) => {
            clients.start_workloads();
            clients.start_register_clients();
            match clients.start_transfers().await {
                Err(detail) => outcome.fail("P6", "set_up", detail),
                Ok(()) => {
                    let duration = config.duration;
                    inject_faults(&mut clients, faults, duration, &mut signals, progress).await;
                    checks::recover_and_check(&mut clients, &layout, &reach, &mut outcome).await;
                }
            }
        }
    }
    clients.stop_all();
    let took = clients.stage.now();
    for words in clients.stage.cluster.stop().await {
        outcome.fail("P6", "stop", words);
    }
    let verdict = Verdict::new(seed, nodes, took, &outcome, &clients, folder.path());
    verdict.write(&history).map_err(ClusterError::io("the verdict"))?;
    if !verdict.is_good() {
        folder.keep();
    }
    Ok(verdict)
}

/// Injects faults while clients work, until `duration` is over or a signal arrives.
async fn inject_faults(
    clients: &mut Clients<RealStage>,
    faults: Vec<PlannedFault>,
    duration: Duration,
    signals: &mut ProcessSignals,
    progress: impl Fn(Duration),
) {
    let began = clients.stage.now();
    clients.stage.nemesis.begin(faults, began);
    while clients.stage.now() < began + duration {
        tokio::select! {
            biased;
            () = signals.stop_asked() => break,
            () = clients.supervise(TICK) => {}
        }
        progress(clients.stage.now() - began);
    }
    clients.stage.heal();
}

fn write_plan(path: &Path, faults: &[PlannedFault]) -> std::io::Result<()> {
    let mut text = String::new();
    for fault in faults {
        text.push_str(&serde_json::to_string(fault)?);
        text.push('\n');
    }
    std::fs::write(path, text)
}

/// Returns node settings that make rare events frequent, as in simulations.
fn settings(plan: &Plan) -> Table {
    const MIB: i64 = 1024 * 1024;
    let number = |number: u64| Value::Integer(i64::try_from(number).unwrap_or(i64::MAX));
    let time = |time: Duration| Value::String(humantime::format_duration(time).to_string());
    let seconds = |seconds: u64| time(Duration::from_secs(seconds));
    let sections = [
        ("pulsar", vec![("message_bytes_max", Value::Integer(64 * 1024))]),
        (
            "bookie",
            vec![
                ("journal_file_bytes", Value::Integer(MIB)),
                ("journal_keep_time", Value::String("5s".to_owned())),
                ("journal_group_bytes", Value::Integer(64 * 1024)),
                ("journal_queue_bytes", Value::Integer(4 * MIB)),
                ("write_cache_bytes", Value::Integer(MIB)),
                ("read_cache_bytes", Value::Integer(256 * 1024)),
                ("checkpoint_interval", time(plan.checkpoint_interval)),
                ("entry_log_bytes", Value::Integer(2 * MIB)),
                ("free_space_low_bytes", Value::Integer(MIB)),
                ("garbage_interval", seconds(5)),
                ("scrub_bytes_per_second", Value::Integer(256 * 1024)),
            ],
        ),
        (
            "broker",
            vec![
                ("ledger_entries_max", number(plan.ledger_entries_max.max(ENTRIES_LEAST))),
                ("tail_cache_bytes", number(plan.tail_cache_bytes as u64)),
                ("trim_interval", seconds(3)),
                ("session_time_to_live", seconds(3)),
                ("shedding_interval", seconds(5)),
            ],
        ),
        (
            "repair",
            vec![
                ("lost_bookie_grace", time(plan.lost_bookie_grace)),
                ("open_tail_grace", time(plan.open_tail_grace)),
                ("audit_interval", seconds(3)),
                ("check_interval", seconds(10)),
                ("check_samples", Value::Integer(0)),
                ("replicator_interval", seconds(2)),
            ],
        ),
    ];
    let sections = sections.into_iter().map(|(section, keys)| {
        let keys = keys.into_iter().map(|(key, value)| (key.to_owned(), value));
        (section.to_owned(), Value::Table(keys.collect()))
    });
    sections.collect()
}
