//! Inspection of a dispatch machine: the reason it is idle, and statistics.

use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use super::consumers::{ConsumerKey, DispatchConsumer};
use super::event::ReadId;
use super::machine::Machine;
use crate::broker::messages::{DispatchMode, KeyRange, KeySharing, SubscriptionType};
use crate::domain::{Position, WallTime};

/// The reason nothing is being delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdleReason {
    /// Everything was delivered.
    NothingToDeliver,
    /// A read is pending.
    Reading,
    NoConsumer,
    /// No consumer that may be served has permits.
    NoPermits,
    /// Every consumer with permits holds too many unacknowledged messages.
    Blocked,
    /// The consumers together hold too many unacknowledged messages.
    Full,
    /// Every consumer with permits has a full connection.
    NoRoom,
    /// A read failed and will be retried soon.
    StorageFailed,
    /// Everything that is due was delivered. More is due at this time.
    Delayed(WallTime),
    /// More messages are delayed than the index may hold.
    TooManyDelayed,
    /// An entry waits until the former consumer of its key has acknowledged what it holds.
    KeyHeld {
        waiting: Position,
        holder: ConsumerKey,
        held: Position,
    },
    /// The consumers of the waiting messages' keys can take no more.
    KeysWait,
    /// The consumers that got the first chunks of messages can take no more.
    PartsWait,
}

/// Writes a description; nothing if there is nothing to explain.
impl fmt::Display for IdleReason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::NoConsumer => "no consumer is connected",
            Self::NoPermits => "no consumer has permits",
            Self::Blocked => "consumers with permits hold too many unacknowledged messages",
            Self::Full => "the consumers together hold too many unacknowledged messages",
            Self::NoRoom => "the connections of consumers with permits are full",
            Self::StorageFailed => "a read failed and will be retried",
            Self::TooManyDelayed => "too many messages are delayed; the next ones are not read yet",
            Self::KeysWait => "the consumers of the waiting messages' keys have no permits",
            Self::PartsWait => "the consumers that got the first parts of messages have no permits",
            Self::Delayed(until) => {
                let until = UNIX_EPOCH + Duration::from_millis(until.0);
                let until = humantime::format_rfc3339_millis(until);
                return write!(formatter, "the next message is delayed until {until}");
            }
            Self::KeyHeld { waiting, held, .. } => {
                return write!(
                    formatter,
                    "message {waiting} waits until another consumer has acknowledged message \
                     {held}, whose key has the same hash"
                );
            }
            Self::NothingToDeliver | Self::Reading => "",
        })
    }
}

impl Machine {
    /// Returns the reason nothing is being delivered.
    pub fn idle_reason(&self) -> IdleReason {
        let with_permits = || {
            let served = |key: &ConsumerKey| {
                self.mode() != DispatchMode::OneActive || self.active == Some(*key)
            };
            self.consumers
                .iter()
                .filter(move |(key, c)| served(key) && c.permits > 0)
                .map(|(_, c)| c)
        };
        if self.read.is_some() {
            IdleReason::Reading
        } else if self.replay.is_empty() && self.parked() == 0 && !self.has_new() {
            match self.delayed.first_due() {
                Some(at) => IdleReason::Delayed(at),
                None => IdleReason::NothingToDeliver,
            }
        } else if self.consumers.is_empty() {
            IdleReason::NoConsumer
        } else if self.paused {
            IdleReason::StorageFailed
        } else if with_permits().next().is_none() {
            IdleReason::NoPermits
        } else if self.is_full {
            IdleReason::Full
        } else if with_permits().all(|consumer| consumer.blocked) {
            IdleReason::Blocked
        } else if with_permits().all(|consumer| !consumer.has_room || consumer.blocked) {
            IdleReason::NoRoom
        } else if self.parts.waiting() > 0 {
            IdleReason::PartsWait
        } else if self.keys.parked() == 0 {
            IdleReason::TooManyDelayed
        } else {
            let key_held = self.keys.held_back().and_then(|(waiting, slot, holder)| {
                let mut unacked = self.consumers.get(&holder)?.unacked.iter();
                let (held, _) = unacked.find(|(_, entry)| entry.slot == slot)?;
                Some(IdleReason::KeyHeld { waiting, holder, held: *held })
            });
            key_held.unwrap_or(IdleReason::KeysWait)
        }
    }

    pub const fn kind(&self) -> SubscriptionType {
        self.kind
    }

    /// Returns how consumers of a Key_Shared subscription divide the keys.
    pub const fn key_sharing(&self) -> KeySharing {
        self.keys.sharing
    }

    /// Returns the first of these key ranges that is already taken.
    pub fn key_conflict(&self, ranges: &[KeyRange]) -> Option<KeyRange> {
        self.keys.conflict(ranges)
    }

    /// Returns the start of the next read of new entries.
    pub const fn read_position(&self) -> Position {
        self.read_position
    }

    /// Counts the entries that were read and wait to be read again.
    pub fn in_replay(&self) -> u64 {
        self.replay.len() as u64 + self.parked()
    }

    /// Counts the entries that are not due.
    pub const fn delayed(&self) -> u64 {
        self.delayed.len()
    }

    /// Returns the size of the index of delayed entries in bytes.
    pub fn delayed_bytes(&self) -> u64 {
        self.delayed.bytes()
    }

    /// Returns the time for the next [`super::Event::Due`]. Entries that are due already wait for
    /// something else.
    pub fn next_due(&self) -> Option<WallTime> {
        self.delayed.next().filter(|at| *at > self.now && !self.consumers.is_empty())
    }

    /// Returns the active consumer of an Exclusive or Failover subscription.
    pub const fn active(&self) -> Option<ConsumerKey> {
        self.active
    }

    pub fn pending_read(&self) -> Option<ReadId> {
        self.read.map(|read| read.id)
    }

    /// Returns a consumer's permits; negative after a large batch.
    pub fn consumer_permits(&self, consumer: ConsumerKey) -> i64 {
        self.consumers.get(&consumer).map_or(0, |consumer| consumer.permits)
    }

    /// Returns the entries up to a position that consumers hold unacknowledged (Shared only), in the
    /// form in which their acknowledgement is reported.
    pub fn held_up_to(&self, position: Position) -> Vec<(ConsumerKey, Vec<(Position, u32)>)> {
        let held = |consumer: &DispatchConsumer| {
            consumer.unacked.range(..=position).map(|(held, _)| (*held, 0)).collect::<Vec<_>>()
        };
        let consumers = self.consumers.iter().map(|(key, consumer)| (*key, held(consumer)));
        consumers.filter(|(_, entries)| !entries.is_empty()).collect()
    }

    /// Counts the messages a consumer holds unacknowledged (Shared only).
    pub fn consumer_unacked(&self, consumer: ConsumerKey) -> u64 {
        self.consumers.get(&consumer).map_or(0, |consumer| consumer.unacked_messages)
    }

    /// Returns whether a consumer is skipped because it holds too many unacknowledged messages.
    pub fn consumer_blocked(&self, consumer: ConsumerKey) -> bool {
        self.consumers.get(&consumer).is_some_and(|consumer| consumer.blocked)
    }

    /// Returns the keys of a consumer; none unless the subscription is Key_Shared.
    pub fn consumer_keys(&self, consumer: ConsumerKey) -> Vec<KeyRange> {
        self.keys.ranges_of(consumer)
    }

    /// Returns whether a consumer's connection had room at the last check.
    pub fn consumer_has_room(&self, consumer: ConsumerKey) -> bool {
        self.consumers.get(&consumer).is_some_and(|consumer| consumer.has_room)
    }
}
