//! The configuration of a broker.

use std::sync::Arc;
use std::time::Duration;

use super::bundle_log::SharingConfig;
use super::ownership::bundle::BUNDLES_OF_NAMESPACE_MAX;
use super::policies::PolicyDefaults;
use crate::access::Gate;
use crate::domain::Formats;
use crate::ledger::Quorum;
use crate::pulsar_protocol::MAX_MESSAGE_SIZE_DEFAULT;
use crate::settings;
use crate::settings::{HOUR, MILLISECOND, Refusal, Rule, SECOND, TEN_YEARS};

settings! {
    /// Limits and defaults of a broker.
    pub struct BrokerConfig {
        /// Name of the cluster as reported to clients. It must be the same on every broker.
        #[allowed(ClusterName)]
        pub cluster: String = "standalone".to_owned(),
        /// Replication of topic ledgers.
        #[internal]
        pub quorum: Quorum = Quorum::SINGLE,
        /// Replication of cursor ledgers.
        #[internal]
        pub cursor_quorum: Quorum = Quorum::SINGLE,
        /// Number of entries after which a topic continues in a new ledger. Only whole ledgers are
        /// deleted.
        #[allowed(1..=4_000_000_000)]
        pub ledger_entries_max: u64 = 1_000_000,
        /// Size after which a topic continues in a new ledger.
        #[allowed(1..)]
        pub ledger_bytes_max: u64 = 1 << 30,
        /// Age after which a topic continues in a new ledger, if the current one is not empty.
        #[allowed(SECOND..=TEN_YEARS)]
        pub ledger_age_max: Duration = 4 * HOUR,
        /// Age after which a topic continues in a new ledger if it has no retention and its
        /// subscriptions keep up. Ledgers deleted within `bookie.journal_keep_time` are written once.
        #[allowed(SECOND..=TEN_YEARS)]
        pub consumed_ledger_age_max: Duration = 300 * SECOND,
        /// A smaller ledger is not worth ending early.
        #[internal]
        pub consumed_ledger_bytes_min: u64 = 16 << 20,
        /// Memory for recent entries, for all topics together.
        pub tail_cache_bytes: usize = 256 << 20,
        /// Maximum number of pending publishes of a topic; more are refused.
        #[allowed(1..=10_000_000)]
        pub topic_pending_max: usize = 20_000,
        /// The size of a message that the front ends accept.
        #[internal]
        pub message_bytes_max: usize = MAX_MESSAGE_SIZE_DEFAULT,
        /// Longest name of a subscription, producer or consumer, in bytes.
        #[internal]
        pub name_bytes_max: usize = 1024,
        /// Maximum number of unacknowledged messages of one consumer of a Shared subscription. At
        /// the limit the consumer receives no more.
        #[allowed(1..)]
        pub unacked_per_consumer_max: u32 = 50_000,
        /// Maximum number of unacknowledged messages of all consumers of a Shared or Key_Shared subscription. At the
        /// limit none receives more.
        #[allowed(1..)]
        pub unacked_per_subscription_max: u32 = 200_000,
        /// Maximum number of delayed messages that one subscription keeps in memory, about 12 bytes
        /// each. At the limit it reads no further until some are due.
        #[allowed(1..=100_000_000)]
        pub delayed_per_subscription_max: u64 = 4_000_000,
        /// Delayed messages of a topic from which on their times are stored. Reading fewer again is cheap.
        #[internal]
        pub delays_stored_min: usize = 1000,
        /// Number of transaction coordinators, over which clients spread their transactions. Cannot be
        /// changed after the first transaction; 0 refuses transactions.
        #[allowed(0..=1000)]
        pub transaction_coordinators: u32 = 4,
        /// Number of coordinators of Kafka's groups. Cannot be changed after the first group.
        #[allowed(1..=1000)]
        pub group_coordinators: u32 = 4,
        /// Interval at which policies are applied and ledgers deleted that are not needed.
        #[allowed(10 * MILLISECOND..=TEN_YEARS)]
        pub trim_interval: Duration = 30 * SECOND,
        /// Memory for the keys of a compaction, about 100 bytes and the text for each. A topic with more
        /// keys is not compacted. A broker compacts one topic at a time.
        #[allowed(1 << 20..)]
        pub compaction_memory: usize = 256 << 20,
        /// Maximum time before an acknowledgement without a receipt is durable.
        #[allowed(MILLISECOND..=HOUR)]
        pub cursor_flush_interval: Duration = 200 * MILLISECOND,
        /// Entries in a cursor's ledger before the cursor moves to a new one.
        #[internal]
        pub cursor_ledger_entries_max: u64 = 50_000,
        #[flatten]
        pub defaults: PolicyDefaults = PolicyDefaults::default(),
        #[flatten]
        pub ownership: OwnershipConfig = OwnershipConfig::default(),
        #[flatten]
        pub sharing: SharingConfig = SharingConfig::default(),
        /// The entry header formats to write and to read.
        #[internal]
        pub formats: Formats = Formats::default(),
        /// Access control of the node.
        #[internal]
        pub gate: Arc<Gate> = Arc::default(),
    }
}

impl BrokerConfig {
    /// Returns the defaults with a replication for topics and cursors.
    pub fn with_quorum(quorum: Quorum) -> Self {
        Self { quorum, cursor_quorum: quorum, ..Self::default() }
    }
}

settings! {
    /// Settings of the distribution of topics over brokers.
    pub struct OwnershipConfig {
        /// Number of bundles of a new namespace. Topics of a bundle are served by the same broker.
        /// From format level 7 on, bundles are split as they grow.
        #[allowed(1..=BUNDLES_OF_NAMESPACE_MAX)]
        pub bundles: u32 = 4,
        /// Time after which other brokers take over the topics of a broker that stopped responding.
        #[allowed(100 * MILLISECOND..=HOUR)]
        pub session_time_to_live: Duration = 5 * SECOND,
        /// Interval at which brokers compare their loads, and move, split or merge bundles; 0s
        /// disables it.
        #[allowed(Duration::ZERO..=TEN_YEARS)]
        pub shedding_interval: Duration = 30 * SECOND,
        /// Thresholds for releasing a bundle.
        #[internal]
        pub shedding: SheddingLimits = SheddingLimits::default(),
    }
}

/// Thresholds for releasing a bundle.
#[derive(Clone, Copy, Debug)]
pub struct SheddingLimits {
    /// The excess over the average, in percent, that counts as overload,
    pub excess_percent: u64,
    /// … if it is also at least this much in score.
    pub excess_score: u64,
    /// Consecutive overloaded rounds before a bundle is released.
    pub rounds: u32,
    /// Rounds to rest after a release, until the reported loads reflect it.
    pub rest: u32,
}

impl Default for SheddingLimits {
    fn default() -> Self {
        Self { excess_percent: 25, excess_score: 500, rounds: 3, rest: 3 }
    }
}

/// Allows names that clients can use in URLs and in names of producers.
struct ClusterName;

impl Rule<String> for ClusterName {
    fn check(&self, name: &String) -> Result<(), Refusal> {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
        if name.is_empty() {
            Err(Refusal::new("empty", "any other text"))
        } else if name.chars().all(is_plain) {
            Ok(())
        } else {
            Err(Refusal::new("unexpected character", "letters, digits and -_. only"))
        }
    }
}
