//! One subscription of a topic: its cursor, its dispatch and its connected consumers, and the rules
//! for joining it.

mod compacted;
mod consumer;
mod why;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::cursor::{Cursor, EntryState};
use super::dispatch::{ConsumerKey, DispatchOptions, Machine, after};
use super::error::BrokerError;
use super::messages::{DispatchMode, SubscribeOptions, SubscriptionType};
use super::meter::Meter;
use super::rate_limit::RateLimit;
use super::shrink::shrink_map;
use super::stats::{Flow, SubscriptionStats};
use crate::domain::{Instant, Position, WallTime};

pub(super) use compacted::CompactedReads;
pub(super) use consumer::{ConnectedConsumer, Seen};
pub(super) use why::{Situation, why};

/// Ranges of acknowledged entries listed in statistics.
const RANGES_LISTED: usize = 100;
/// Consumers per subscription; more are refused with `ConsumerBusy`.
const CONSUMERS_MAX: usize = 10_000;

pub(super) struct Subscription {
    pub(super) name: Arc<str>,
    /// Unique in the topic; distinguishes the subscription from an earlier one of the same name.
    pub(super) number: u64,
    pub(super) durable: bool,
    pub(super) cursor: Cursor,
    pub(super) machine: Machine,
    pub(super) consumers: BTreeMap<ConsumerKey, Box<ConnectedConsumer>>,
    /// The reason no consumer may join at the moment.
    pub(super) fenced: Option<&'static str>,
    /// The time to retry a failed read.
    pub(super) retry_at: Option<Instant>,
    /// The end of a reader's subscription after a seek closed its consumer, unless a consumer
    /// returns.
    pub(super) expires_at: Option<Instant>,
    /// Consumers that know that a terminated topic has no more messages.
    pub(super) told_end: BTreeSet<ConsumerKey>,
    /// The last time a consumer was connected, as seen by the topic's upkeep.
    pub(super) used_at: Instant,
    /// Set while the consumer being served reads compacted.
    pub(super) compacted: Option<CompactedReads>,
    pub(super) dispatch_limit: RateLimit,
    pub(super) outward: Meter,
    pub(super) redelivered: Meter,
    pub(super) acked: Meter,
    pub(super) expired: Meter,
    pub(super) seen: Seen,
}

impl Subscription {
    /// Creates a subscription without consumers over an open cursor.
    pub(super) fn new(
        name: Arc<str>,
        number: u64,
        kind: SubscriptionType,
        cursor: Cursor,
        end: Position,
        options: DispatchOptions,
        now: Instant,
    ) -> Self {
        let machine = Machine::new(kind, after(cursor.mark_delete()), end, options);
        Self {
            name,
            number,
            durable: cursor.is_durable(),
            cursor,
            machine,
            consumers: BTreeMap::new(),
            fenced: None,
            retry_at: None,
            expires_at: None,
            told_end: BTreeSet::new(),
            used_at: now,
            compacted: None,
            dispatch_limit: RateLimit::default(),
            outward: Meter::new(now),
            redelivered: Meter::new(now),
            acked: Meter::new(now),
            expired: Meter::new(now),
            seen: Seen::default(),
        }
    }

    pub(super) fn shrink(&mut self) {
        shrink_map(&mut self.consumers);
        self.machine.shrink();
    }

    /// Returns the first entry that may need delivery.
    pub(super) fn first_unacked(&self) -> Position {
        after(self.cursor.mark_delete())
    }

    /// Returns whether several consumers receive messages at the same time.
    pub(super) fn is_shared(&self) -> bool {
        self.machine.mode() != DispatchMode::OneActive
    }

    /// Returns the unacknowledged messages of an entry with `message_count` messages.
    pub(super) fn remaining(state: &EntryState, message_count: u32) -> u32 {
        match state {
            EntryState::Unacknowledged => message_count,
            EntryState::Acknowledged => 0,
            EntryState::Partly(words) => {
                let open: u32 = words.iter().map(|word| word.count_ones()).sum();
                open.min(message_count)
            }
        }
    }

    /// Fails if a consumer with these options may not join.
    pub(super) fn check_admission(&self, options: &SubscribeOptions) -> Result<(), BrokerError> {
        if let Some(reason) = self.fenced {
            return Err(BrokerError::NotReady(format!("the subscription is {reason}")));
        }
        if options.durable != self.durable {
            let (is, asked) = if self.durable { ("", "non-") } else { ("non-", "") };
            return Err(BrokerError::NotAllowed(format!(
                "subscription {} is {is}durable, {asked}durable was asked for",
                self.name
            )));
        }
        check_consumers(&self.name, &self.machine, self.consumers.len(), options)
    }

    pub(super) fn stats(&self, now: Instant) -> SubscriptionStats {
        let consumers: Vec<_> =
            self.consumers.iter().map(|(key, one)| one.stats(*key, &self.machine, now)).collect();
        let (acknowledged_ranges, acknowledged_range_count) =
            self.cursor.acknowledged_ranges(RANGES_LISTED);
        let active = self.machine.active().and_then(|key| self.consumers.get(&key));
        SubscriptionStats {
            name: self.name.to_string(),
            subscription_type: self.machine.kind(),
            is_durable: self.durable,
            outward: self.outward.flow(now),
            dropped: Flow::default(),
            redeliver_rate: self.redelivered.flow(now).message_rate,
            ack_rate: self.acked.flow(now).message_rate,
            backlog_entries: self.cursor.backlog(),
            backlog_bytes: self.cursor.backlog_bytes(),
            oldest_unacknowledged: WallTime::default(),
            expired: self.expired.flow(now),
            last_expired: self.seen.expired,
            acknowledged_ranges,
            acknowledged_range_count,
            unacked_messages: consumers.iter().map(|one| one.unacked_messages).sum(),
            blocked_on_unacked: consumers.iter().any(|one| one.blocked_on_unacked),
            active_consumer: active.map(|one| one.options.consumer_name.clone()),
            mark_delete: self.cursor.mark_delete(),
            read_position: self.machine.read_position(),
            in_replay: self.machine.in_replay(),
            delayed: self.machine.delayed(),
            delayed_bytes: self.machine.delayed_bytes(),
            key_sharing: self.machine.key_sharing(),
            last_flow: self.seen.flow,
            last_consumed: self.seen.consumed,
            last_acked: self.seen.acked,
            idle_reason: match self.fenced {
                Some(reason) => format!("the subscription is {reason}"),
                None => self.machine.idle_reason().to_string(),
            },
            properties: self.cursor.properties(),
            consumers,
        }
    }

    /// Records a delivery for the statistics.
    pub(super) fn note_delivered(
        &mut self,
        messages: u64,
        bytes: u64,
        now: Instant,
        wall: WallTime,
    ) {
        self.outward.add(messages, bytes, now);
        self.seen.consumed = wall;
    }
}

/// Fails if a consumer with these options may not join the `count` connected ones of a subscription.
pub(super) fn check_consumers(
    name: &str,
    machine: &Machine,
    count: usize,
    options: &SubscribeOptions,
) -> Result<(), BrokerError> {
    let busy =
        |reason: String| Err(BrokerError::ConsumerBusy(format!("subscription {name} {reason}")));
    let kind = machine.kind();
    if count == 0 {
        Ok(())
    } else if options.subscription_type != kind {
        busy(format!("has connected consumers of type {kind:?}"))
    } else if options.key_sharing != machine.key_sharing() {
        busy("has consumers that divide the keys in another way".to_owned())
    } else if let Some((first, last)) = machine.key_conflict(&options.key_ranges) {
        Err(BrokerError::KeysTaken(first, last))
    } else if kind == SubscriptionType::Exclusive {
        busy("is exclusive and has a consumer".to_owned())
    } else if count >= CONSUMERS_MAX {
        busy(format!("has {CONSUMERS_MAX} consumers"))
    } else {
        Ok(())
    }
}
