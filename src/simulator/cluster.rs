//! The nodes of a run: roles, configuration, and a supervisor that restarts processes that crashed
//! or gave up, as an operator's would.

use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::history::{HistoryClock, SharedHistory};
use super::metadata_history::recorder;
use super::node_secrets::{NodeCertificate, NodeSecrets, encryption};
use super::node_states::NodeStates;
use super::plan::{HTTP_PORT, Plan, Topology};
use super::promises::{NodeFact, NodeWitness};
use super::recorded_event::RecordedEvent;
use super::workloads::{Workload, access_for_guests};
use crate::access::AccessConfig;
use crate::bookie::BookieConfig;
use crate::domain::Formats;
use crate::ledger::repair::RepairConfig;
use crate::metadata::consensus::{Role, Settings};
use crate::metadata::{MemberLimits, ReplicatedConfig, RestoreError, restore};
use crate::node::{Endpoint, MetadataConfig, Node, NodeConfig, Roles};
use crate::runtime::sim::{Note, Recorder, SimNode, World};
use crate::runtime::{Runtime, Shutdown};

/// Largest message in a run, bytes.
const MESSAGE_BYTES_MAX: usize = 64 * 1024;
/// Free disk space below which a bookie becomes read-only.
pub(super) const FREE_SPACE_LOW_BYTES: u64 = 1024 * 1024;
pub(super) const PULSAR_PORT: u16 = 6650;
const GRPC_PORT: u16 = 9090;
const RPC_PORT: u16 = 7000;
/// The interval at which brokers with guests look for revoked tokens, in files and on open connections.
const ACCESS_INTERVAL: Duration = Duration::from_secs(1);

/// State of a node's process.
#[derive(Default)]
struct Slot {
    /// The running node, once started.
    node: Option<Arc<Node>>,
    /// Set when the process gave up (failed start, poisoned storage) and must be restarted.
    gave_up: Option<GaveUp>,
    /// Requests an orderly stop.
    stop: Shutdown,
}

/// Reason why a process gave up and, in a recorded run, the id of that record.
struct GaveUp {
    reason: String,
    record: u32,
}

pub struct ClusterNode {
    pub machine: SimNode,
    pub roles: Roles,
    config: NodeConfig,
    witness: NodeWitness,
    secrets: NodeSecrets,
    formats: Formats,
    /// Formats of its last process.
    started_as: Formats,
    slot: Arc<Mutex<Slot>>,
    /// Virtual time before which the supervisor does not start the node.
    down_until: Duration,
    /// Reason why its process last gave up.
    pub gave_up_because: Option<String>,
}

/// All nodes of a run.
pub struct Cluster {
    /// The nodes, in order of creation.
    pub nodes: Vec<ClusterNode>,
    world: World,
    /// Number of restarts after a node gave up by itself.
    pub gave_up: u64,
    states: NodeStates,
}

impl Cluster {
    /// Creates the machines without starting any process.
    pub fn create(world: &World, plan: &Plan, history: &SharedHistory) -> Self {
        let promises = history.lock().promises.clone();
        let time = world.clone();
        let secrets = NodeSecrets {
            history: history.clone(),
            clock: HistoryClock::new(move || time.now()),
            certificate: plan.has_tls().then(|| {
                let hosts = layout(plan).into_iter().map(|(host, _)| host).collect();
                NodeCertificate::new(hosts).expect("a certificate for plain names")
            }),
        };
        let nodes = layout(plan)
            .into_iter()
            .enumerate()
            .map(|(index, (name, roles))| {
                let machine = world.create_node(&name, &name);
                let witness = promises.witness(world, &machine);
                let mut config = configure(&name, index, roles, plan);
                if roles.broker {
                    history.lock().guests.listed.insert(config.listen.clone(), 0);
                }
                config.bookie.observer = witness.bookie();
                config.ledger.observer = witness.writers();
                config.metadata.observer = recorder(history, witness.clone());
                ClusterNode {
                    machine,
                    roles,
                    config,
                    witness,
                    secrets: secrets.clone(),
                    formats: plan.formats,
                    started_as: plan.formats,
                    slot: Arc::default(),
                    down_until: Duration::ZERO,
                    gave_up_because: None,
                }
            })
            .collect();
        Self { nodes, world: world.clone(), gave_up: 0, states: NodeStates::default() }
    }

    /// Returns the addresses of the brokers' Pulsar ports as a service URL.
    pub fn broker_address(&self) -> String {
        self.broker_address_without(&BTreeSet::new())
    }

    /// Returns the same without the nodes with these indexes.
    pub fn broker_address_without(&self, away: &BTreeSet<usize>) -> String {
        let nodes = self.nodes.iter().enumerate();
        let brokers = nodes.filter(|(index, node)| node.roles.broker && !away.contains(index));
        let addresses: Vec<String> =
            brokers.map(|(_, node)| format!("{}:{PULSAR_PORT}", node.machine.host())).collect();
        addresses.join(",")
    }

    /// Returns the node-to-node addresses of the nodes with the metadata role.
    pub fn metadata_addresses(&self) -> Vec<String> {
        let nodes = self.nodes.iter().filter(|node| node.roles.metadata);
        nodes.map(|node| format!("{}:{RPC_PORT}", node.machine.host())).collect()
    }

    /// Returns the index of the node that considers itself leader of the metadata group.
    pub fn metadata_leader(&self) -> Option<usize> {
        let leads = |node: &ClusterNode| {
            let serving = node.serving()?;
            Some(serving.metadata_member()?.status().role == Role::Leader)
        };
        self.nodes.iter().position(|node| leads(node) == Some(true))
    }

    /// Returns the addresses of the brokers' gRPC ports.
    pub fn grpc_addresses(&self) -> Vec<String> {
        let brokers = self.nodes.iter().filter(|node| node.roles.broker);
        brokers.map(|node| format!("{}:{GRPC_PORT}", node.machine.host())).collect()
    }

    /// Starts nodes that are down and due, and restarts those that gave up.
    pub fn supervise(&mut self) {
        let now = self.world.now();
        for node in &mut self.nodes {
            let gave_up = node.slot.lock().gave_up.take();
            if let Some(GaveUp { reason, record }) = gave_up {
                tracing::info!(
                    node = node.machine.name(),
                    reason,
                    "node gave up and will be restarted"
                );
                self.gave_up += 1;
                node.gave_up_because = Some(reason);
                self.world.recorder().owing(record, || node.machine.crash());
                node.down_until = node.down_until.max(now + Duration::from_millis(500));
            }
            if !node.machine.is_running() && now >= node.down_until {
                node.start(self.world.recorder());
            }
        }
        self.states.look(&self.nodes, self.world.recorder());
    }

    /// Returns bookie `number`, counted from 0. A standalone node has none.
    pub fn bookie(&self, number: usize) -> Option<&ClusterNode> {
        let is_bookie = |node: &&ClusterNode| node.roles.bookie;
        self.nodes.iter().filter(is_bookie).nth(number)
    }

    /// Returns the index of bookie `number` among all nodes.
    pub fn bookie_index(&self, number: usize) -> Option<usize> {
        let bookies = self.nodes.iter().enumerate().filter(|(_, node)| node.roles.bookie);
        bookies.map(|(index, _)| index).nth(number)
    }

    /// Keeps a node down until `until`.
    pub fn keep_down(&mut self, index: usize, until: Duration) {
        if let Some(node) = self.nodes.get_mut(index) {
            node.down_until = until;
        }
    }

    /// Returns whether every node has started and serves.
    pub fn all_serve(&self) -> bool {
        self.nodes.iter().all(|node| node.machine.is_running() && node.serving().is_some())
    }
}

impl ClusterNode {
    /// Returns the running node if it serves.
    pub fn serving(&self) -> Option<Arc<Node>> {
        if !self.machine.is_running() {
            return None;
        }
        self.slot.lock().node.clone()
    }

    /// Flips bits in files of the node's disk.
    pub fn rot(&self, takes: impl Fn(&Path) -> bool, count: usize) {
        self.witness.saw(NodeFact::Rotted);
        self.machine.rot(takes, count);
    }

    /// Ends the process and empties the disk. Returns false if this fault is left out.
    pub fn wipe(&self) -> bool {
        self.machine.crash();
        let is_wiped = self.machine.wipe_disk();
        if is_wiped {
            self.witness.saw(NodeFact::Wiped);
        }
        is_wiped
    }

    /// Replaces the metadata of a stopped node by a backup, as an operator does.
    pub async fn restore_metadata(&self, backup: Bytes) -> Result<(), RestoreError> {
        let (disk, data) = (self.machine.runtime().disk, &self.config.data);
        let file = data.join("backup");
        disk.remove_directory(&ReplicatedConfig::alone(data).directory).await?;
        disk.replace_file(&file, backup).await?;
        restore(&disk, data, &file, Default::default()).await?;
        self.machine.crash();
        Ok(())
    }

    pub const fn bookie_config(&self) -> &BookieConfig {
        &self.config.bookie
    }

    /// Changes the configuration from the node's next start on.
    pub fn configure(&mut self, change: impl FnOnce(&mut NodeConfig)) {
        change(&mut self.config);
    }

    /// Requests an orderly stop, as a signal would. The supervisor then restarts the node.
    pub fn stop_in_order(&self) {
        self.slot.lock().stop.trigger();
    }

    /// Returns whether the node has replaced a member of the metadata group.
    pub fn has_joined_later(&self) -> bool {
        self.member_id().is_some() && self.config.metadata.founders.is_empty()
    }

    /// Returns the node's id in the metadata group.
    pub fn member_id(&self) -> Option<u64> {
        Some(self.config.metadata.member).filter(|id| *id > 0)
    }

    /// Makes the node join the metadata group as a new member at its next start.
    pub fn become_member(&mut self, id: u64) {
        if self.member_id().is_some() {
            self.config.metadata.member = id;
            self.config.metadata.founders.clear();
        }
    }

    /// Returns `host:port` of the node-to-node port.
    pub fn rpc_address(&self) -> String {
        format!("{}:{RPC_PORT}", self.machine.host())
    }

    /// Sets the formats that the node uses from its next start on.
    pub fn set_formats(&mut self, formats: Formats) {
        self.formats = formats;
    }

    /// Returns the formats that the node is set to.
    pub const fn formats(&self) -> Formats {
        self.formats
    }

    /// Returns whether no process with other formats is running on the node.
    pub fn runs_requested_formats(&self) -> bool {
        !self.machine.is_running() || self.started_as == self.formats
    }

    /// Returns whether a process with these formats is running or would be started next.
    pub fn may_run(&self, formats: Formats) -> bool {
        self.formats == formats || (self.machine.is_running() && self.started_as == formats)
    }

    fn start(&mut self, recorder: &Recorder) {
        *self.slot.lock() = Slot::default();
        self.started_as = self.formats;
        let (slot, mut config) = (Arc::clone(&self.slot), self.config.clone());
        config.formats = Some(self.formats);
        self.witness.starts(config.clone());
        let (recorder, secrets) = (recorder.clone(), self.secrets.clone());
        self.machine.start(move |runtime| async move {
            let reason = Box::pin(live(runtime, config, secrets, &slot)).await;
            let gave_up = recorder
                .note(|| Note::from(RecordedEvent::GaveUp).following().text(reason.clone()));
            let mut slot = slot.lock();
            slot.node = None;
            slot.gave_up = Some(GaveUp { reason, record: gave_up });
        });
    }
}

/// Runs one process until it ends and returns the reason.
async fn live(
    runtime: Runtime,
    config: NodeConfig,
    secrets: NodeSecrets,
    slot: &Mutex<Slot>,
) -> String {
    if let Err(error) = secrets.place(&runtime, &config).await {
        return error.to_string();
    }
    match Node::start(runtime, config).await {
        Ok(node) => {
            let node = Arc::new(node);
            let stop = {
                let mut slot = slot.lock();
                slot.node = Some(Arc::clone(&node));
                slot.stop.signal()
            };
            let failed = tokio::select! {
                biased;
                reason = node.failed() => Some(reason),
                () = stop.triggered() => None,
            };
            match failed {
                Some(reason) => reason,
                None => {
                    slot.lock().node = None;
                    stop_in_order(node).await;
                    "orderly stop".to_owned()
                }
            }
        }
        Err(error) => error.to_string(),
    }
}

async fn stop_in_order(node: Arc<Node>) {
    match Arc::try_unwrap(node) {
        Ok(node) => node.stop().await,
        // Another task holds a reference to the node: stop at least its client-facing parts.
        Err(node) => {
            if let Some(broker) = node.broker() {
                broker.stop().await;
            }
        }
    }
}

/// Returns names and roles of all nodes; those with the metadata role come first.
fn layout(plan: &Plan) -> Vec<(String, Roles)> {
    let shape = plan.shape;
    if plan.topology == Topology::Standalone {
        return vec![("node-0".to_owned(), Roles::STANDALONE)];
    }
    let name = |index: usize, roles: Roles| match roles {
        _ if shape.shares_nodes => format!("node-{index}"),
        Roles { metadata: true, .. } => format!("metadata-{index}"),
        Roles { bookie: true, .. } => format!("bookie-{}", index - shape.metadata),
        _ => format!("broker-{}", index - shape.metadata - shape.bookies),
    };
    shape
        .roles()
        .into_iter()
        .enumerate()
        .map(|(index, roles)| (name(index, roles), roles))
        .collect()
}

/// Returns the node-to-node addresses of the nodes with the metadata role.
fn metadata_addresses(plan: &Plan) -> Vec<String> {
    let nodes = layout(plan).into_iter().filter(|(_, roles)| roles.metadata);
    nodes.map(|(host, _)| format!("{host}:{RPC_PORT}")).collect()
}

/// Returns the metadata configuration of the node with this index.
fn metadata_config(index: usize, roles: Roles, plan: &Plan) -> MetadataConfig {
    let addresses = metadata_addresses(plan);
    if !roles.metadata {
        return MetadataConfig { addresses, ..MetadataConfig::default() };
    }
    let founders = (1..).zip(&addresses).map(|(id, address)| format!("{id}@{address}")).collect();
    let limits = MemberLimits {
        log_bytes: plan.metadata_log_bytes,
        log_kept: plan.metadata_log_kept,
        snapshot_part: plan.metadata_snapshot_part,
    };
    let member = index as u64 + 1;
    let consensus =
        Settings { append_entries: plan.metadata_append_entries, ..Settings::default() };
    MetadataConfig { addresses, member, founders, limits, consensus, ..MetadataConfig::default() }
}

/// Returns the additional directories of this kind beside a bookie's first one.
fn others(data: &Path, kind: &str, count: usize) -> Vec<PathBuf> {
    (2..=count).map(|number| data.join(format!("{kind}-{number}"))).collect()
}

fn configure(host: &str, index: usize, roles: Roles, plan: &Plan) -> NodeConfig {
    let data = PathBuf::from("/data");
    let mut config = NodeConfig {
        listen: host.to_owned(),
        rpc: Endpoint::with_port(RPC_PORT),
        pulsar: Endpoint::with_port(PULSAR_PORT),
        http: Endpoint::with_port(HTTP_PORT),
        grpc: Endpoint::with_port(GRPC_PORT),
        metadata: metadata_config(index, roles, plan),
        bookie: BookieConfig {
            journal_file_bytes: plan.journal_file_bytes,
            journal_group_bytes: plan.journal_group_bytes,
            journal_keep_bytes: plan.journal_keep_files * plan.journal_file_bytes,
            journal_keep_time: plan.journal_keep_time,
            journal_run_bytes_min: plan.journal_run_bytes_min,
            journal_queue_bytes: 4 * 1024 * 1024,
            write_cache_bytes: plan.write_cache_bytes,
            read_cache_bytes: plan.read_cache_bytes,
            read_step_bytes: plan.read_step_bytes,
            checkpoint_interval: plan.checkpoint_interval,
            entry_log_bytes: plan.entry_log_bytes,
            free_space_low_bytes: FREE_SPACE_LOW_BYTES,
            garbage_interval: plan.garbage_interval,
            scrub_bytes_per_second: 64 * 1024,
            more_journal_directories: others(&data, "journal", plan.journal_directories),
            more_ledger_directories: others(&data, "ledgers", plan.ledger_directories),
            ..BookieConfig::below(&data)
        },
        ..NodeConfig::clustered(data, roles, plan.shape.quorum)
    };
    if plan.topology == Topology::Standalone {
        config.roles.clear();
    }
    if plan.workloads.contains(&Workload::Guests) {
        config.access =
            AccessConfig { files_interval: ACCESS_INTERVAL, ..access_for_guests(&config.data) };
        config.pulsar_frontend.keep_alive = 2 * ACCESS_INTERVAL;
    }
    if plan.is_tight {
        config.ledger.pending_entries_max = 4;
        config.ledger.pending_bytes_max = 8 * 1024;
        config.bookie.journal_queue_bytes = 16 * 1024;
    }
    if plan.has_tls() {
        config.nodes = encryption(&config.data);
    }
    config.pulsar_frontend.message_bytes_max = MESSAGE_BYTES_MAX;
    config.pulsar_frontend.tunnel = plan.tunnel;
    config.repair = RepairConfig {
        lost_bookie_grace: plan.lost_bookie_grace,
        open_tail_grace: plan.open_tail_grace,
        audit_interval: Duration::from_secs(3),
        check_interval: plan.check_interval,
        check_samples: 0,
        replicator_interval: Duration::from_secs(2),
        batch_entries: 16,
        batch_bytes: 64 * 1024,
        ..RepairConfig::default()
    };
    config.broker.ledger_entries_max = plan.ledger_entries_max;
    config.broker.consumed_ledger_age_max = plan.consumed_ledger_age_max;
    config.broker.consumed_ledger_bytes_min = 1;
    config.broker.defaults.deduplication = plan.deduplication;
    config.broker.cursor_ledger_entries_max = plan.cursor_ledger_entries_max;
    config.broker.trim_interval = Duration::from_secs(3);
    config.broker.sharing = plan.sharing.clone().unwrap_or_default();
    config.broker.delays_stored_min = 1;
    config.broker.ownership.session_time_to_live = Duration::from_secs(3);
    config.broker.ownership.shedding_interval = Duration::from_secs(5);
    config.broker.tail_cache_bytes = plan.tail_cache_bytes;
    config.broker.topic_pending_max = plan.topic_pending_max;
    config
}
