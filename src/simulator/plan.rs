//! Everything drawn from a seed: topology, settings, workloads and faults. Unless the profile fixes
//! them, faults are drawn by swarm testing: whole kinds are switched off at random, because a fault
//! that is always present hides bugs that need its absence.

use std::collections::BTreeSet;
use std::time::Duration;

use super::absence_choice::{Absence, spares_a_node};
use super::clock_fault::ClockFault;
use super::draw::Draw;
pub use super::fault_kind::FaultKind;
use super::feature_history::ExpiryRule;
use super::omissions::Omissions;
use super::profile::Profile;
use super::run_spec::{RunSpec, Versions, Workload};
use super::shape::Shape;
pub use super::shape::Topology;
use super::sharing::{draw_sharing, reshapes_by_load};
use super::steps::Steps;
use crate::broker::SharingConfig;
use crate::domain::{FormatLevel, Formats};
use crate::runtime::mix;
use crate::runtime::sim::World;

/// Start of a run's lull.
const LULL_AT: Duration = Duration::from_secs(8);
/// Mean pause between two faults of the profile `storm`.
const STORM_INTERVAL: Duration = Duration::from_millis(200);

/// A limit of pending entries that bursts exceed. A broker then closes the producer.
const PENDING_FEW: usize = 8;

/// Runs without faults are shorter by this factor: they prove less.
const CALM_DIVISOR: u32 = 3;

/// Share of seeds with a topic that is compacted.
const TABLES_PERCENT: u64 = 25;

/// Share of seeds with keys and delays.
const KEYS_PERCENT: u64 = 30;

/// Share of seeds with transactions.
const TRANSFERS_PERCENT: u64 = 25;

/// Share of seeds with access control, and clients that may publish at times only.
const GUESTS_PERCENT: u64 = 20;
/// Share of swarm seeds with clients that use one feature each.
const FEATURES_PERCENT: u64 = 20;
/// Share of swarm seeds with Kafka's clients.
const KAFKA_PERCENT: u64 = 20;
/// Share of swarm seeds with direct clients of ledgers.
const LEDGERS_PERCENT: u64 = 25;
/// Share of the swarms with faults in which an operator drains bookies.
const MAINTENANCE_PERCENT: u64 = 20;
/// Share of the swarms with faults whose windows, queues and disks are so small that they fill.
const TIGHT_PERCENT: u64 = 15;
/// Share of seeds that end with the checks of an unused cluster.
const TEARDOWN_PERCENT: u64 = 35;
/// Share of swarm seeds that end with probes.
const PROBES_PERCENT: u64 = 35;
/// Share of the seeds without newer features whose nodes have an older format level.
const OLD_LEVEL_PERCENT: u64 = 30;
/// Share of runs over HTTP/2 whose nodes use TLS.
const TLS_PERCENT: u64 = 40;

/// Share of swarm seeds whose clients use tunnels.
const TUNNEL_PERCENT: u64 = 20;

/// Share of swarm seeds whose nodes use HTTP/2. All other topologies always do.
const HTTP2_PERCENT: u64 = 5;
/// The port of the admin interface on every simulated node.
pub(super) const HTTP_PORT: u16 = 8080;

/// Everything drawn for one seed.
#[derive(Clone, Debug)]
pub struct Plan {
    pub seed: u64,
    pub topology: Topology,
    pub shape: Shape,
    /// Fault kinds that may happen.
    pub faults: Vec<FaultKind>,
    /// The only clock fault, if restricted.
    pub clock: Option<ClockFault>,
    /// Numbers of the only nemesis strikes that happen, if restricted.
    pub strikes: Option<BTreeSet<u64>>,
    /// Selects another draw of latencies and of moments between ticks; 0 is the seed's own.
    pub timing: u64,
    /// Mean pause between faults.
    pub fault_interval: Duration,
    /// Duration of the fault phase.
    pub safety_phase: Duration,
    /// Time in the fault phase in which nothing is published, beginning at [`LULL_AT`].
    pub lull: Duration,
    /// Time limit for recovery after the heal: everything published, delivered and read.
    pub liveness_limit: Duration,
    pub workloads: Vec<Workload>,
    /// Number of topics.
    pub topics: u32,
    /// Producers per topic.
    pub producers: u32,
    /// Mean time between two messages of a producer, averaged over bursts and pauses.
    pub publish_interval: Duration,
    /// Messages that a producer sends in a row before it pauses. Bursts fill queues without a high
    /// average load.
    pub publish_burst: u32,
    /// Maximum number of messages per producer.
    pub messages_max: u64,
    /// The only messages that producers send, by producer number, if restricted.
    pub sends: Option<Steps>,
    /// Maximum sends in flight per producer.
    pub producer_window: u32,
    /// Size of message bodies: minimum and maximum.
    pub body_bytes: (u64, u64),
    /// Consumers of each topic's Shared subscription.
    pub shared_consumers: u32,
    /// True if the ordered subscription of each topic is a Failover one, otherwise Exclusive.
    pub fails_over: bool,
    /// True if consumers start only after the heal.
    pub consumes_late: bool,
    /// Receiver queue of a consumer, messages.
    pub receiver_queue: u32,
    /// Maximum acknowledgements in flight per consumer.
    pub ack_window: u32,
    /// Entries after which a ledger is rolled over.
    pub ledger_entries_max: u64,
    /// Age at which a topic without a backlog continues in a new ledger.
    pub consumed_ledger_age_max: Duration,
    /// True if all topics have deduplication. Set by scenarios; the workload `features` uses a policy.
    pub deduplication: bool,
    /// The policy that removes messages in the workload `features`.
    pub expiry_rule: ExpiryRule,
    /// Size of each half of a bookie's write cache; small values cause frequent checkpoints.
    pub write_cache_bytes: usize,
    /// Size of a bookie's read cache; small values cause evictions.
    pub read_cache_bytes: usize,
    /// Size of the steps of a large read; small values make reads pause while their entries move.
    pub read_step_bytes: u64,
    /// Length of a journal file; small values cause frequent recycling.
    pub journal_file_bytes: u64,
    /// Size at which a group of journal records is closed; small values cause groups to be written
    /// ahead.
    pub journal_group_bytes: usize,
    /// Journal files that a bookie may keep for their entries.
    pub journal_keep_files: u64,
    pub journal_keep_time: Duration,
    /// Size from which runs are kept; above 1 some ledgers are copied while others are kept.
    pub journal_run_bytes_min: u64,
    /// Length of an entry log; small values cause compaction and long lists of logs.
    pub entry_log_bytes: u64,
    /// Interval at which bookies look for deleted ledgers.
    pub garbage_interval: Duration,
    /// Journal directories per bookie.
    pub journal_directories: usize,
    /// Ledger directories per bookie.
    pub ledger_directories: usize,
    /// Maximum time between checkpoints.
    pub checkpoint_interval: Duration,
    /// Entries after which a cursor's ledger is rolled over.
    pub cursor_ledger_entries_max: u64,
    /// Size of the broker's tail cache; small values send reads to the bookies.
    pub tail_cache_bytes: usize,
    /// True if ledgers consumed by every subscription are deleted.
    pub trims: bool,
    /// Maximum entries of a topic waiting to be stored. Further ones are rejected.
    pub topic_pending_max: usize,
    /// True if the windows of writers and the queues of journals are small, and full disks have a little
    /// space left.
    pub is_tight: bool,
    /// The fault that keeps nodes away after the recovery, if any.
    pub absence: Option<Absence>,
    /// True if the run ends with the checks of an unused cluster.
    pub has_teardown: bool,
    /// True if the run ends with requests that are compared with exact models.
    pub has_probes: bool,
    /// Time without registration after which a bookie counts as lost.
    pub lost_bookie_grace: Duration,
    /// Time after which an open ledger of a lost bookie is fenced.
    pub open_tail_grace: Duration,
    /// Pause between two checks of all copies by the auditor.
    pub check_interval: Duration,
    /// Log size after which metadata takes a snapshot; small values make snapshots frequent.
    pub metadata_log_bytes: u64,
    /// Entries kept in the log after a snapshot; small values force members that were away to
    /// install the snapshot.
    pub metadata_log_kept: u64,
    /// Size of a chunk of a metadata snapshot; small values split it into many.
    pub metadata_snapshot_part: usize,
    /// Maximum entries in one message between members; small values make them catch up in steps.
    pub metadata_append_entries: usize,
    /// Number of direct metadata clients.
    pub register_clients: u32,
    /// Maximum number of calls per direct metadata client.
    pub register_calls_max: u64,
    /// The only calls of direct metadata clients, by client number, if restricted.
    pub register_calls: Option<Steps>,
    /// Maximum messages per batch; 1 disables batching.
    pub batch_messages: u32,
    /// True if an operator changes the versions of nodes.
    pub versions: Versions,
    /// True if nodes call each other over HTTP/2, false if requests pass as they are, which takes a
    /// fraction of the processor time.
    pub http2: bool,
    /// True if nodes encrypt what they send each other, which needs HTTP/2.
    pub encrypts: bool,
    /// True if clients reach every broker through the one they asked.
    pub tunnel: bool,
    /// Initial formats of every node, unless drawn. Set by scenarios.
    pub formats: Formats,
    /// The settings of the logs of bundles, in a run that reaches format level 7.
    pub sharing: Option<SharingConfig>,
    /// The level that all nodes of a run read and write, if it is not the newest.
    pub old_level: Option<FormatLevel>,
}

impl Plan {
    /// Returns the number of the only bookie that may suffer bit rot and disk loss. `None` if
    /// entries may have a single copy. Since it is always the same bookie, every entry keeps the
    /// copies that an ack quorum has elsewhere, whether or not it is repaired.
    pub fn rot_victim(&self, world: &World) -> Option<usize> {
        let bookies = self.shape.bookies as u64;
        let chosen = (world.constant("rot victim") % bookies.max(1)) as usize;
        self.shape.spares_a_copy().then_some(chosen)
    }

    /// Returns whether nodes use TLS.
    pub fn has_tls(&self) -> bool {
        self.encrypts && self.http2
    }

    /// Returns whether nothing disturbs the nodes: no fault, no operator, no split and no lack of room.
    pub fn is_calm(&self) -> bool {
        let disturbs = |one: &Workload| matches!(one, Workload::Ledgers | Workload::Maintenance);
        self.faults.is_empty()
            && self.absence.is_none()
            && self.versions.are_newest()
            && !self.is_tight
            && self.topic_pending_max > PENDING_FEW
            && !self.sharing.as_ref().is_some_and(reshapes_by_load)
            && !self.workloads.iter().any(disturbs)
    }

    /// Returns whether no fault changes a clock.
    pub fn has_right_clocks(&self) -> bool {
        self.clock.is_none() && !self.faults.contains(&FaultKind::Clock)
    }

    /// Returns how long publishers still have to pause at this time of the run.
    pub fn lull_left(&self, now: Duration) -> Duration {
        let end = if now >= LULL_AT { LULL_AT + self.lull } else { Duration::ZERO };
        end.saturating_sub(now)
    }

    /// Returns the plan of a seed with faults drawn by swarm testing.
    pub fn draw(seed: u64, topology: Topology) -> Self {
        Self::of(&RunSpec::new(seed, topology))
    }

    /// Returns the plan of a run.
    pub fn of(spec: &RunSpec) -> Self {
        let mut plan = Self::whole(spec);
        plan.leave_out(&spec.omit);
        plan
    }

    /// Returns the plan with nothing left out.
    fn whole(spec: &RunSpec) -> Self {
        let mut plan = Self::drawn(spec);
        let newer = [
            Workload::Keys,
            Workload::Tables,
            Workload::Transfers,
            Workload::Features,
            Workload::Kafka,
        ];
        if newer.iter().any(|one| plan.workloads.contains(one))
            || !spec.versions.are_newest()
            || plan.sharing.is_some()
            || spec.topology == Topology::Loaded
        {
            plan.old_level = None;
        }
        // Older formats have no transactions.
        plan.has_probes &= plan.old_level.is_none();
        let is_mixed = matches!(spec.profile, Profile::Swarm | Profile::Storm);
        plan.absence.take_if(|_| !is_mixed || plan.old_level.is_some());
        if spec.topology == Topology::Loaded {
            plan.safety_phase -= plan.lull;
            plan.lull = Duration::ZERO;
            plan.receiver_queue = 50;
            plan.topics = 2;
            plan.producers = 2;
            plan.publish_interval = Duration::from_millis(5);
            plan.publish_burst = 10;
            plan.producer_window = 32;
            plan.register_clients = 2;
            plan.metadata_append_entries = 1024;
        }
        plan
    }

    fn drawn(spec: &RunSpec) -> Self {
        let RunSpec { seed, topology, profile, .. } = *spec;
        let draw = Draw::new(mix(spec.settings_seed()) ^ topology as u64);
        // One run in ten has no faults: a failure there is the easiest to explain.
        let calm = draw.chance("calm", 10);
        let is_rough = topology == Topology::Swarm && !calm;
        let absence = Absence::draw(&draw).filter(|_| is_rough && spec.versions.are_newest());
        let shape = Shape::draw(&draw, topology, absence.is_some());
        let lull = Duration::from_secs(draw.pick("lull", &[0, 0, 0, 30]));
        let safety_phase = Duration::from_secs(draw.between("safety phase", 10, 25));
        let topics = draw.between("topics", 1, 2) as u32;
        let producers = draw.between("producers", 1, 2) as u32;
        // All producers together. More messages cost time, but find hardly more.
        let publish_interval =
            Duration::from_millis(draw.pick("publish interval", &[10, 20, 40, 80]));
        let faults = FaultKind::ALL
            .iter()
            .copied()
            .filter(|kind| kind.fits(shape))
            .filter(|kind| profile.allows(*kind, || !calm && draw.chance(kind.as_str(), 50)))
            .collect();
        let sharing = draw_sharing(&draw, topology);
        let level = if sharing.is_some() { FormatLevel::Seven } else { FormatLevel::DEFAULT };
        // Older formats have no transactions.
        let has_transfers =
            spec.versions.are_newest() && draw.chance("transfers", TRANSFERS_PERCENT);
        Self {
            seed,
            topology,
            shape,
            faults,
            clock: spec.clock,
            strikes: None,
            timing: 0,
            fault_interval: match profile {
                Profile::Storm => STORM_INTERVAL,
                _ => Duration::from_millis(draw.pick("fault interval", &[400, 900, 1800, 3600])),
            },
            safety_phase: if calm { safety_phase / CALM_DIVISOR } else { safety_phase } + lull,
            lull,
            liveness_limit: Duration::from_secs(240),
            workloads: Workload::ALL
                .into_iter()
                .filter(|one| match one {
                    Workload::Keys => draw.chance("keys", KEYS_PERCENT),
                    Workload::Tables => draw.chance("tables", TABLES_PERCENT),
                    Workload::Ledgers => is_rough && draw.chance("ledgers", LEDGERS_PERCENT),
                    Workload::Maintenance => {
                        is_rough && draw.chance("maintenance", MAINTENANCE_PERCENT)
                    }
                    Workload::Transfers => has_transfers,
                    // A standalone node's metadata cannot be reached by the administrator.
                    Workload::Guests => {
                        topology != Topology::Standalone && draw.chance("guests", GUESTS_PERCENT)
                    }
                    Workload::Features => {
                        topology == Topology::Swarm
                            && spec.versions.are_newest()
                            && draw.chance("features", FEATURES_PERCENT)
                    }
                    Workload::Kafka => {
                        topology == Topology::Swarm
                            && spec.versions.are_newest()
                            && draw.chance("kafka", KAFKA_PERCENT)
                    }
                    _ => true,
                })
                .collect(),
            topics,
            producers,
            publish_interval: publish_interval * (topics * producers),
            publish_burst: draw.pick("publish burst", &[1, 3, 10, 30]),
            messages_max: u64::MAX,
            sends: None,
            producer_window: draw.pick("window", &[1, 4, 32]),
            body_bytes: draw.pick("body", &[(16, 64), (16, 1024), (512, 8192)]),
            shared_consumers: draw.between("shared consumers", 1, 3) as u32,
            fails_over: draw.chance("failover", 50),
            consumes_late: false,
            receiver_queue: draw.pick("receiver queue", &[1, 5, 50, 50]),
            ack_window: draw.pick("ack window", &[2, 8, 32]),
            deduplication: false,
            expiry_rule: draw.pick("expiry", &ExpiryRule::ALL),
            ledger_entries_max: draw.pick("ledger entries", &[10, 50, 300, 100_000]),
            consumed_ledger_age_max: Duration::from_secs(
                draw.pick("consumed ledger", &[3, 3600, 3600]),
            ),
            write_cache_bytes: draw.pick("write cache", &[16 * 1024, 128 * 1024, 4 * 1024 * 1024]),
            read_cache_bytes: draw.pick("read cache", &[0, 16 * 1024, 256 * 1024]),
            read_step_bytes: draw.pick("read step", &[512, 128 * 1024, 128 * 1024]),
            journal_file_bytes: draw.pick("journal file", &[128 * 1024, 1024 * 1024]),
            journal_group_bytes: draw.pick("journal group", &[8 * 1024, 64 * 1024]),
            journal_keep_files: draw.pick("kept files", &[0, 3, 50]),
            journal_keep_time: Duration::from_secs(draw.pick("keep time", &[1, 4, 15])),
            journal_run_bytes_min: draw.pick("kept run", &[1, 1, 1024]),
            entry_log_bytes: draw.pick("entry log", &[32 * 1024, 256 * 1024, 2 * 1024 * 1024]),
            garbage_interval: Duration::from_secs(draw.pick("garbage", &[1, 5])),
            journal_directories: draw.pick("journal directories", &[1, 1, 2, 3]),
            ledger_directories: draw.pick("ledger directories", &[1, 1, 2]),
            checkpoint_interval: Duration::from_millis(
                draw.pick("checkpoint", &[300, 1500, 10_000]),
            ),
            cursor_ledger_entries_max: draw.pick("cursor ledger", &[5, 50, 5_000]),
            tail_cache_bytes: draw.pick("tail cache", &[1, 32 * 1024, 64 * 1024 * 1024]),
            trims: draw.chance("trims", 50),
            topic_pending_max: draw.pick("pending", &[PENDING_FEW, 1000, 1000]),
            is_tight: is_rough && draw.chance("tight", TIGHT_PERCENT),
            absence,
            has_teardown: topology != Topology::Loaded && draw.chance("teardown", TEARDOWN_PERCENT),
            has_probes: topology == Topology::Swarm
                && spec.versions.are_newest()
                && draw.chance("probes", PROBES_PERCENT),
            lost_bookie_grace: Duration::from_secs(draw.pick("lost grace", &[1, 5, 20])),
            open_tail_grace: Duration::from_secs(draw.pick("tail grace", &[1, 10])),
            check_interval: Duration::from_secs(10),
            metadata_log_bytes: draw.pick("metadata log", &[8 * 1024, 64 * 1024, 16 * 1024 * 1024]),
            metadata_log_kept: draw.pick("metadata log kept", &[0, 20, 1000]),
            metadata_snapshot_part: draw.pick("metadata part", &[1024, 1024 * 1024]),
            metadata_append_entries: draw.pick("metadata append", &[2, 16, 1024, 1024]),
            register_clients: match topology {
                Topology::Swarm => draw.between("register clients", 2, 4) as u32,
                Topology::Standalone | Topology::Cluster | Topology::Loaded => 0,
            },
            register_calls_max: u64::MAX,
            register_calls: None,
            batch_messages: draw.pick("batch", &[1, 1, 5]),
            versions: spec.versions,
            http2: match topology {
                Topology::Standalone | Topology::Cluster => true,
                Topology::Swarm => draw.chance("http2", HTTP2_PERCENT),
                Topology::Loaded => false,
            },
            encrypts: topology != Topology::Standalone && draw.chance("tls", TLS_PERCENT),
            tunnel: topology == Topology::Swarm && draw.chance("tunnel", TUNNEL_PERCENT),
            formats: Formats::writing(level),
            sharing,
            old_level: draw.chance("old level", OLD_LEVEL_PERCENT).then(|| {
                draw.pick("level", &[FormatLevel::One, FormatLevel::Two, FormatLevel::Four])
            }),
        }
    }
}

impl Plan {
    /// Every key returned by [`Self::facts`].
    pub const FACTS: &'static [&'static str] = &[
        "metadata",
        "bookies",
        "brokers",
        "shares-nodes",
        "quorum",
        "fault",
        "topics",
        "producers",
        "window",
        "batch",
        "trims",
        "ledger-entries",
        "checkpoint-ms",
        "write-cache",
        "burst",
        "ledger-directories",
        "journal-directories",
        "level",
        "ledgers",
        "keys",
        "tables",
        "transfers",
        "guests",
        "features",
        "kafka",
        "maintenance",
        "tight",
        "absence",
        "away",
        "teardown",
        "probes",
        "failover",
        "sharing",
        "tls",
        "tunnel",
    ];

    /// Returns keys and values. A key with several values occurs several times.
    pub fn facts(&self) -> Vec<(&'static str, String)> {
        let (shape, quorum) = (&self.shape, &self.shape.quorum);
        let mut facts = vec![
            ("metadata", shape.metadata.to_string()),
            ("bookies", shape.bookies.to_string()),
            ("brokers", shape.brokers.to_string()),
            ("shares-nodes", shape.shares_nodes.to_string()),
            ("quorum", format!("{}/{}/{}", quorum.ensemble, quorum.write, quorum.ack)),
            ("topics", self.topics.to_string()),
            ("producers", self.producers.to_string()),
            ("window", self.producer_window.to_string()),
            ("batch", self.batch_messages.to_string()),
            ("trims", self.trims.to_string()),
            ("ledger-entries", self.ledger_entries_max.to_string()),
            ("checkpoint-ms", self.checkpoint_interval.as_millis().to_string()),
            ("write-cache", self.write_cache_bytes.to_string()),
            ("ledger-directories", self.ledger_directories.to_string()),
            ("journal-directories", self.journal_directories.to_string()),
            ("burst", self.publish_burst.to_string()),
            ("level", self.old_level.unwrap_or(self.formats.writes).number().to_string()),
            ("ledgers", self.workloads.contains(&Workload::Ledgers).to_string()),
            ("keys", self.workloads.contains(&Workload::Keys).to_string()),
            ("tables", self.workloads.contains(&Workload::Tables).to_string()),
            ("transfers", self.workloads.contains(&Workload::Transfers).to_string()),
            ("guests", self.workloads.contains(&Workload::Guests).to_string()),
            ("features", self.workloads.contains(&Workload::Features).to_string()),
            ("kafka", self.workloads.contains(&Workload::Kafka).to_string()),
            ("maintenance", self.workloads.contains(&Workload::Maintenance).to_string()),
            ("tight", self.is_tight.to_string()),
            ("absence", self.absence.is_some().to_string()),
            ("away", self.absence.map_or("none", Absence::as_str).to_owned()),
            ("teardown", self.has_teardown.to_string()),
            ("probes", self.has_probes.to_string()),
            ("failover", self.fails_over.to_string()),
            ("sharing", self.sharing.is_some().to_string()),
            ("tls", self.has_tls().to_string()),
            ("tunnel", self.tunnel.to_string()),
        ];
        facts.extend(self.faults.iter().map(|kind| ("fault", kind.as_str().to_owned())));
        facts
    }
}

impl Plan {
    /// Removes what the run is asked to leave out.
    fn leave_out(&mut self, omit: &Omissions) {
        let few = |count: &mut u32, most: Option<u32>, least: u32| {
            *count = (*count).min(most.unwrap_or(u32::MAX).max(least));
        };
        let nodes = |count: &mut usize, most: Option<u32>, least: usize| {
            *count = (*count).min(most.map_or(usize::MAX, |most| most as usize).max(least));
        };
        // A standalone node counts 0 of each role and stays that way.
        nodes(&mut self.shape.metadata, omit.metadata, 1);
        nodes(&mut self.shape.bookies, omit.bookies, self.shape.quorum.ensemble.max(1) as usize);
        nodes(&mut self.shape.brokers, omit.brokers, 1);
        if self.shape.shares_nodes {
            // The other roles run on the first bookies' nodes.
            self.shape.metadata = self.shape.metadata.min(self.shape.bookies);
        }
        let shape = self.shape;
        self.faults.retain(|kind| kind.fits(shape));
        self.absence.take_if(|_| omit.no_absence || !spares_a_node(shape));
        self.strikes.clone_from(&omit.strikes);
        self.faults.retain(|kind| !omit.without.contains(kind));
        self.workloads.retain(|workload| !omit.idle.contains(workload));
        if !self.workloads.contains(&Workload::Registers) {
            self.register_clients = 0;
        }
        self.timing = omit.timing.unwrap_or_default();
        if let Some(patience_ms) = omit.patience_ms {
            self.liveness_limit = self.liveness_limit.min(Duration::from_millis(patience_ms));
        }
        if let Some(faults_ms) = omit.faults_ms {
            self.safety_phase = self.safety_phase.min(Duration::from_millis(faults_ms));
        }
        few(&mut self.topics, omit.topics, 1);
        few(&mut self.producers, omit.producers, 1);
        few(&mut self.shared_consumers, omit.consumers, 1);
        few(&mut self.receiver_queue, omit.receiver_queue, 1);
        let entries = omit.ledger_entries.map_or(u64::MAX, |most| most.max(1).into());
        self.ledger_entries_max = self.ledger_entries_max.min(entries);
        self.cursor_ledger_entries_max = self.cursor_ledger_entries_max.min(entries);
        self.consumes_late = omit.consumes_late;
        few(&mut self.register_clients, omit.register_clients, 0);
        self.messages_max = omit.messages.unwrap_or(u64::MAX);
        self.register_calls_max = omit.register_calls.unwrap_or(u64::MAX);
        self.sends.clone_from(&omit.sends);
        self.register_calls.clone_from(&omit.calls);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_differ_and_repeat() {
        let faults = |seed| Plan::draw(seed, Topology::Swarm).faults;
        assert_eq!(faults(1), faults(1));
        let kinds: std::collections::BTreeSet<_> = (0..50).flat_map(faults).collect();
        assert_eq!(kinds.len(), FaultKind::ALL.len(), "fifty seeds draw every kind");
        assert!((0..50).any(|seed| faults(seed).is_empty()), "some seeds are calm");
    }
}
