//! The history of the workload `features`: small clients, each of which uses one feature of brokers on
//! a topic of its own. Times are those of the history's clock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;

use crate::broker::KeyRange;
use crate::client::MessageId;
use crate::domain::Position;
use crate::pulsar_protocol::key_hash;

/// Messages that a consumer of [`Feature::Poison`] may hold unacknowledged.
pub const UNACKED_MAX: usize = 4;
/// Age at which messages expire, by their time to live or by a quota.
pub const EXPIRY_AGE: Duration = Duration::from_secs(6);
/// The shortest retention time that can be set.
pub const RETENTION: Duration = Duration::from_secs(60);
/// Payloads that fit into the backlog quota by size.
pub const QUOTA_MESSAGES: usize = 6;
/// Chunks of each message of [`Feature::Chunks`].
pub const CHUNKS: usize = 3;
/// Keys of [`Feature::KeyRanges`].
const KEYS: usize = 5;

/// A feature, and the topic on which it is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    Deduplication,
    Access,
    Transactions,
    Delays,
    Expiry,
    Seeks,
    Poison,
    DeadLetters,
    Termination,
    TopicList,
    KeyRanges,
    Chunks,
    Schemas,
}

impl Feature {
    pub const ALL: [Self; 13] = [
        Self::Deduplication,
        Self::Access,
        Self::Transactions,
        Self::Delays,
        Self::Expiry,
        Self::Seeks,
        Self::Poison,
        Self::DeadLetters,
        Self::Termination,
        Self::TopicList,
        Self::KeyRanges,
        Self::Chunks,
        Self::Schemas,
    ];

    pub fn topic(self) -> String {
        format!("persistent://public/default/{self:?}").to_lowercase()
    }
}

/// The policy that removes messages of [`Feature::Expiry`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ExpiryRule {
    #[default]
    TimeToLive,
    AgeQuota,
    SizeQuota,
    Retention,
}

impl ExpiryRule {
    pub const ALL: [Self; 4] = [Self::TimeToLive, Self::AgeQuota, Self::SizeQuota, Self::Retention];
}

/// The meaning of a message for its checker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Plain,
    /// Sent with the [`Grant`] of this index.
    Granted(usize),
    /// Sent in a transaction that is aborted or abandoned.
    Uncommitted,
    /// Sent in a transaction to the broker that has stored its commit.
    Late,
    /// Delayed until this time.
    Due(Duration),
    /// Returned by every consumer.
    Poison,
    /// The dead letter of the message with this number.
    CopyOf(usize),
}

/// A message that a client sent.
#[derive(Clone, Copy, Debug)]
pub struct Sent {
    pub at: Duration,
    pub purpose: Purpose,
    pub receipt: Option<MessageId>,
}

/// A message that was read after the run.
#[derive(Clone, Copy, Debug)]
pub struct Stored {
    pub number: usize,
    pub id: MessageId,
    /// Milliseconds since 1970.
    pub publish_time: u64,
}

/// A producer that a broker accepted.
#[derive(Clone, Copy, Debug)]
pub struct Grant {
    /// The epoch with which it returned.
    pub former_epoch: Option<u64>,
    /// `None` for shared access.
    pub epoch: Option<u64>,
}

/// The target of a seek.
#[derive(Clone, Copy, Debug)]
pub enum Sought {
    Message(MessageId),
    /// Milliseconds since 1970.
    Time(u64),
    /// A position beyond the end of the log. This message was published next.
    BeyondEnd(MessageId),
}

/// A consumer's wait for a delayed message, after recovery.
#[derive(Clone, Copy, Debug)]
pub struct Wait {
    pub since: Duration,
    pub until: Duration,
    /// The earliest time of all missing messages.
    pub first_due: Duration,
    /// The time of the message that arrived, if one did.
    pub received_due: Option<Duration>,
}

/// Returns the key of the message of [`Feature::KeyRanges`] with this number.
pub fn key_of(number: usize) -> String {
    format!("key-{}", number % KEYS)
}

/// Returns the slot of a message's key. No key has the first or the last slot.
pub fn slot_of(number: usize) -> u16 {
    key_hash(key_of(number).as_bytes()) as u16
}

/// Returns whether a message's key is in a range.
pub fn is_in(number: usize, (first, last): KeyRange) -> bool {
    (first..=last).contains(&slot_of(number))
}

/// A reader or a Key_Shared consumer that chose its keys.
#[derive(Debug)]
pub struct RangeSession {
    pub range: KeyRange,
    pub is_reader: bool,
    pub received: Vec<usize>,
}

#[derive(Debug, Default)]
pub struct TerminationHistory {
    /// True from the first request on, whatever its outcome.
    pub is_requested: bool,
    /// The last position named by each confirmed termination; `None` for an empty topic.
    pub ends: Vec<Option<Position>>,
    /// Messages whose acknowledgement was sent.
    pub acknowledged: BTreeSet<usize>,
    /// `is_requested` and `acknowledged` when a consumer first learned of the end.
    pub first_notice: Option<(bool, BTreeSet<usize>)>,
    /// True if a consumer learned of the end after recovery.
    pub is_announced: bool,
}

#[derive(Debug, Default)]
pub struct ChunkHistory {
    /// Messages whose first chunk was sent.
    pub begun: usize,
    /// Messages with receipts for all chunks.
    pub committed: BTreeSet<usize>,
    /// Messages of which one consumer had all chunks.
    pub assembled: BTreeSet<usize>,
    /// The chunks that each consumer got of messages that were not assembled yet.
    pub received: Vec<Vec<usize>>,
}

#[derive(Debug, Default)]
pub struct FeatureHistory {
    /// The index of a message is its number and its payload.
    pub sends: BTreeMap<Feature, Vec<Sent>>,
    pub logs: BTreeMap<Feature, Vec<Stored>>,
    pub grants: Vec<Grant>,
    /// Confirmed seeks, each with the first message delivered after it.
    pub seeks: Vec<(Sought, MessageId)>,
    pub waits: Vec<Wait>,
    /// Numbers of messages that a consumer held at once.
    pub held: Vec<usize>,
    /// Messages of [`Feature::Poison`] that were processed or moved to the dead letter topic.
    pub handled: BTreeSet<usize>,
    pub expiry_rule: ExpiryRule,
    /// The oldest message of [`Feature::Expiry`] at various times.
    pub oldest: Vec<(Duration, Position)>,
    /// The position before which everything must expire after recovery.
    pub expires_before: Option<Position>,
    /// Time after recovery for which open transactions held messages back.
    pub held_back: Duration,
    pub termination: TerminationHistory,
    pub chunks: ChunkHistory,
    pub ranges: Vec<RangeSession>,
    /// The topics that the watcher knows now.
    pub watched: BTreeSet<String>,
    /// The topics that the watcher knew after recovery, and those that existed.
    pub final_lists: (BTreeSet<String>, BTreeSet<String>),
    /// Answers of brokers: a version and its schema, or `None` if the version was denied.
    pub schemas: Vec<(Bytes, Option<Bytes>)>,
    /// True without faults and with one broker: no topic moves, so time limits are short.
    pub is_undisturbed: bool,
    /// True once the clients have finished after recovery.
    pub is_complete: bool,
}

impl FeatureHistory {
    pub fn sent(&self, feature: Feature) -> &[Sent] {
        self.sends.get(&feature).map_or(&[], Vec::as_slice)
    }

    pub fn log(&self, feature: Feature) -> &[Stored] {
        self.logs.get(&feature).map_or(&[], Vec::as_slice)
    }

    /// Returns the messages that have a receipt, with their numbers.
    pub fn committed(&self, feature: Feature) -> impl Iterator<Item = (usize, &Sent)> {
        self.sent(feature).iter().enumerate().filter(|(_, sent)| sent.receipt.is_some())
    }

    /// Returns the purposes of the messages in a log, in its order.
    pub fn stored_purposes(&self, feature: Feature) -> impl Iterator<Item = (MessageId, Purpose)> {
        let sent = self.sent(feature);
        self.log(feature).iter().filter_map(|one| Some((one.id, sent.get(one.number)?.purpose)))
    }

    /// Returns the numbers of the stored messages whose keys are in a range.
    pub fn stored_in(&self, range: KeyRange) -> impl Iterator<Item = usize> {
        let numbers = self.log(Feature::KeyRanges).iter().map(|one| one.number);
        numbers.filter(move |number| is_in(*number, range))
    }

    /// Returns the stored messages that no Key_Shared consumer with a range has received.
    pub fn missed_by_ranges(&self) -> impl Iterator<Item = MessageId> {
        let consumers = self.ranges.iter().filter(|one| !one.is_reader);
        let received: BTreeSet<_> = consumers.flat_map(|one| &one.received).collect();
        let log = self.log(Feature::KeyRanges).iter();
        log.filter(move |one| !received.contains(&one.number)).map(|one| one.id)
    }

    /// Returns the time that brokers get after recovery to end transactions, deliver and delete. A dead
    /// connection and a transaction without a running coordinator each last about a minute.
    pub const fn patience(&self) -> Duration {
        Duration::from_secs(if self.is_undisturbed { 20 } else { 150 })
    }

    /// Returns the time for which a consumer may get nothing after recovery although a message is due.
    pub const fn lateness_max(&self) -> Duration {
        Duration::from_secs(if self.is_undisturbed { 1 } else { 15 })
    }
}
