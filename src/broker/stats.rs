//! Statistics of topics, which front ends translate. Rates are per second over about the last
//! minute; counters start when the topic is loaded by this broker.

use super::compaction::CompactionStats;
use super::distribution::ClassCounts;
use super::messages::{AccessMode, ConnectionInfo, KeyRange, KeySharing, SubscriptionType};
use crate::domain::{LedgerId, Position, WallTime};

#[derive(Clone, Copy, Debug, Default)]
pub struct Flow {
    pub message_rate: f64,
    pub byte_rate: f64,
    /// Messages since the topic was loaded.
    pub messages: u64,
    /// Bytes since the topic was loaded.
    pub bytes: u64,
}

impl Flow {
    pub(super) fn sum(flows: impl Iterator<Item = Self>) -> Self {
        flows.fold(Self::default(), |sum, one| Self {
            message_rate: sum.message_rate + one.message_rate,
            byte_rate: sum.byte_rate + one.byte_rate,
            messages: sum.messages + one.messages,
            bytes: sum.bytes + one.bytes,
        })
    }

    /// Returns the mean size of a message; 0 if there was none.
    pub(super) fn mean_bytes(self) -> f64 {
        if self.messages == 0 { 0.0 } else { self.bytes as f64 / self.messages as f64 }
    }
}

#[derive(Clone, Debug, Default)]
pub struct TopicStats {
    /// Published messages.
    pub inward: Flow,
    /// Delivered messages, all subscriptions.
    pub outward: Flow,
    /// Mean size of the messages published since loading, in bytes.
    pub average_message_bytes: f64,
    /// Stored bytes of one copy.
    pub storage_bytes: u64,
    /// Copies of each entry in new ledgers.
    pub copies: u32,
    /// Entries stored in the last whole minute, by the time it took: up to 0.5, 1, 5, 10, 20, 50, 100,
    /// 200 and 1000 ms, and longer.
    pub store_latencies: ClassCounts,
    /// The same by size: up to 128 and 512 bytes, 1, 2, 4, 16, 100 and 1024 KiB, and larger.
    pub entry_sizes: ClassCounts,
    /// Entries read for subscriptions per second.
    pub read_rate: f64,
    /// The backlog quota by size, if there is one.
    pub backlog_bytes_max: Option<u64>,
    /// Stored bytes that the slowest subscription has not acknowledged (an estimate).
    pub backlog_bytes: u64,
    pub publishers: Vec<PublisherStats>,
    pub subscriptions: Vec<SubscriptionStats>,
    /// The creation of the topic; 0 if it is not known.
    pub created: WallTime,
    /// The last publish since the topic was loaded.
    pub last_publish: WallTime,
    /// Times that publishing had to wait for the rate limit.
    pub throttled: u64,
    /// Producers that wait for exclusive access.
    pub waiting_producers: u64,
    /// The epoch of the last exclusive producer.
    pub producer_epoch: Option<u64>,
    /// True if repeated messages are stored only once.
    pub deduplicates: bool,
    /// True if the topic takes no more messages.
    pub is_terminated: bool,
    /// The last committed position; `None` if nothing was ever written.
    pub last_position: Option<Position>,
    /// Ledgers of the chain: (id, entries, bytes).
    pub ledgers: Vec<(u64, u64, u64)>,
    /// Entries appended and not yet confirmed.
    pub pending_adds: u64,
    /// Entries stored since the topic was loaded.
    pub entries_added: u64,
    pub transactions: TransactionCounts,
    pub compaction: CompactionStats,
}

/// Transactions with messages in a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransactionCounts {
    pub open: u64,
    /// Since the snapshot from which the topic was loaded, like `aborted`.
    pub committed: u64,
    pub aborted: u64,
}

#[derive(Clone, Debug, Default)]
pub struct PublisherStats {
    pub producer_id: u64,
    pub producer_name: String,
    pub access: AccessMode,
    /// Published messages.
    pub inward: Flow,
    pub average_message_bytes: f64,
    pub connection: ConnectionInfo,
    pub metadata: Vec<(String, String)>,
}

#[derive(Clone, Debug)]
pub struct SubscriptionStats {
    pub name: String,
    pub subscription_type: SubscriptionType,
    /// False for readers.
    pub is_durable: bool,
    /// Delivered messages.
    pub outward: Flow,
    /// Messages of a non-persistent topic that no consumer could take.
    pub dropped: Flow,
    /// Redelivered messages per second.
    pub redeliver_rate: f64,
    /// Acknowledged messages per second.
    pub ack_rate: f64,
    /// Unacknowledged entries.
    pub backlog_entries: u64,
    /// Stored bytes of the unacknowledged entries (an estimate).
    pub backlog_bytes: u64,
    /// The publish time of the oldest unacknowledged message; 0 if it was not looked up.
    pub oldest_unacknowledged: WallTime,
    /// Entries acknowledged because of their age.
    pub expired: Flow,
    pub last_expired: WallTime,
    /// The first ranges of entries acknowledged beyond mark-delete: ledger, first and last entry.
    pub acknowledged_ranges: Vec<(LedgerId, u32, u32)>,
    /// The number of all such ranges.
    pub acknowledged_range_count: u64,
    /// Delivered and unacknowledged messages.
    pub unacked_messages: u64,
    /// True if dispatch skips consumers because they hold too many unacknowledged messages.
    pub blocked_on_unacked: bool,
    /// The active consumer of an Exclusive or Failover subscription.
    pub active_consumer: Option<String>,
    pub mark_delete: Position,
    /// The next position that dispatch will read.
    pub read_position: Position,
    /// Entries that were read and wait for a consumer.
    pub in_replay: u64,
    /// Entries that are not due.
    pub delayed: u64,
    /// Size of the index of delayed entries.
    pub delayed_bytes: u64,
    pub key_sharing: KeySharing,
    /// The last time a consumer granted permits.
    pub last_flow: WallTime,
    /// The last delivery.
    pub last_consumed: WallTime,
    /// The last acknowledgement.
    pub last_acked: WallTime,
    /// The reason nothing is being delivered; empty while messages flow or none are left.
    pub idle_reason: String,
    pub properties: Vec<(String, String)>,
    pub consumers: Vec<ConsumerStats>,
}

#[derive(Clone, Debug, Default)]
pub struct ConsumerStats {
    pub consumer_id: u64,
    pub consumer_name: String,
    /// Delivered messages.
    pub outward: Flow,
    /// Redelivered messages per second.
    pub redeliver_rate: f64,
    /// Acknowledged messages per second.
    pub ack_rate: f64,
    /// Remaining permits; negative after a large batch.
    pub available_permits: i64,
    /// Delivered and unacknowledged messages.
    pub unacked_messages: u64,
    /// True if dispatch skips the consumer because it holds too many unacknowledged messages.
    pub blocked_on_unacked: bool,
    /// Mean number of messages per delivered entry.
    pub average_messages_per_entry: f64,
    /// The keys of a Key_Shared consumer.
    pub key_ranges: Vec<KeyRange>,
    pub last_acked: WallTime,
    pub last_consumed: WallTime,
    pub last_flow: WallTime,
    pub connection: ConnectionInfo,
    pub metadata: Vec<(String, String)>,
}
