//! Dispatch of one subscription: events in, effects out. Owns the read position, the replay set,
//! the permits and the delivered entries.
//!
//! Invariants after every event:
//! - at most one read is pending; it has an id, and only the completion with that id counts;
//! - an entry is in exactly one place: acknowledged and before the read position, delivered to one
//!   consumer, in the replay set, parked, delayed, or at or after the read position;
//! - if there is something to deliver, an available consumer and no pause, a read is pending.

use std::collections::{BTreeMap, BTreeSet};

use super::average::MessagesPerEntry;
use super::consumers::{ConsumerKey, DispatchConsumer, Joining};
use super::delayed::Delayed;
use super::event::{Assigned, Effect, EntryInfo, Event, ReadId};
use super::key_order::KeyOrder;
use super::parts::Parts;
use super::placing::Placed;
use crate::broker::messages::{DispatchMode, KeySharing, SubscriptionType};
use crate::broker::shrink::shrink_map;
use crate::domain::{Position, WallTime};
use crate::{invariant, reached};

/// Entries per read. Together with the driver's byte limit this bounds a turn.
pub const READ_ENTRIES_MAX: u64 = 4096;

/// Returns the position right after an entry. At the end of a ledger the log continues in the next
/// one.
pub const fn after(position: Position) -> Position {
    Position::new(position.ledger, position.entry.next())
}

#[derive(Clone, Copy, Debug)]
pub(super) struct PendingRead {
    pub(super) id: ReadId,
    pub(super) replay: bool,
    /// The log's end when the read was requested.
    pub(super) end: Position,
}

/// Limits of a subscription's dispatch, and its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DispatchOptions {
    /// Messages that a consumer of a Shared or Key_Shared subscription may hold unacknowledged
    /// before it is skipped.
    pub unacked_max: u32,
    /// Messages that all consumers together may hold unacknowledged.
    pub unacked_total_max: u32,
    /// Delayed entries; at the limit nothing new is read until some are due.
    pub delayed_max: u64,
    /// The partition's index if the topic is a partition.
    pub partition: Option<u32>,
}

impl DispatchOptions {
    fn at_least_one(self) -> Self {
        let (one, all) = (self.unacked_max.max(1), self.unacked_total_max.max(1));
        Self { unacked_max: one, unacked_total_max: all, ..self }
    }
}

#[derive(Debug)]
pub struct Machine {
    pub(super) kind: SubscriptionType,
    pub(super) options: DispatchOptions,
    pub(super) consumers: BTreeMap<ConsumerKey, DispatchConsumer>,
    /// Exclusive and Failover: the consumer being served.
    pub(super) active: Option<ConsumerKey>,
    /// Shared: the consumer served last, and how many more entries it gets in a row.
    pub(super) turn: Option<(ConsumerKey, u32)>,
    /// Shared: entries in a row per consumer in the current read.
    pub(super) round: u32,
    pub(super) read_position: Position,
    pub(super) end: Position,
    /// The log's end at the last read that found nothing; no read is useful before the log grows.
    pub(super) drained_at: Option<Position>,
    pub(super) read: Option<PendingRead>,
    pub(super) next_read: u64,
    pub(super) paused: bool,
    pub(super) replay: BTreeSet<Position>,
    pub(super) redeliveries: BTreeMap<Position, u32>,
    /// Shared and Key_Shared: entries before the read position that are not due.
    pub(super) delayed: Delayed,
    /// Key_Shared: entries that wait for their consumer.
    pub(super) keys: KeyOrder,
    /// Shared: messages in parts.
    pub(super) parts: Parts,
    pub(super) average: MessagesPerEntry,
    /// Reads in a row that delivered nothing. Each doubles the size of the next.
    pub(super) fruitless: u32,
    /// Shared and Key_Shared: messages that the consumers hold unacknowledged.
    pub(super) unacked: u64,
    /// True if these are too many.
    pub(super) is_full: bool,
    /// The broker's wall clock at the last event.
    pub(super) now: WallTime,
}

impl Machine {
    /// Creates the dispatch of a log that ends at `end`, starting at `next`.
    pub fn new(
        kind: SubscriptionType,
        next: Position,
        end: Position,
        options: DispatchOptions,
    ) -> Self {
        Self {
            kind,
            options: options.at_least_one(),
            consumers: BTreeMap::new(),
            active: None,
            turn: None,
            round: 1,
            read_position: next,
            end,
            drained_at: None,
            read: None,
            next_read: 0,
            paused: false,
            replay: BTreeSet::new(),
            redeliveries: BTreeMap::new(),
            delayed: Delayed::default(),
            keys: KeyOrder::default(),
            parts: Parts::default(),
            average: MessagesPerEntry::default(),
            fruitless: 0,
            unacked: 0,
            is_full: false,
            now: WallTime(0),
        }
    }

    /// Handles an event at this time of the broker's wall clock, which may jump. Returns the effects
    /// to perform, in order.
    pub fn on(&mut self, event: Event, now: WallTime) -> Vec<Effect> {
        self.now = now;
        let mut effects = Vec::new();
        match event {
            Event::NewData { end } => self.end = self.end.max(end),
            Event::Flow { consumer, permits } => {
                if let Some(consumer) = self.consumers.get_mut(&consumer) {
                    consumer.add_permits(permits);
                }
            }
            Event::Room { consumer, has_room } => {
                if let Some(consumer) = self.consumers.get_mut(&consumer) {
                    consumer.has_room = has_room;
                }
                if self.permits() == 0 {
                    // No consumer could take the entries of a pending read.
                    self.cancel_read(&mut effects);
                }
            }
            Event::Acked { consumer, entries } => self.acked(consumer, &entries),
            Event::Redeliver { consumer, positions, epoch, first_unacked } => {
                self.redeliver(consumer, positions, epoch, first_unacked, &mut effects);
            }
            Event::Joined { consumer, joining, first_unacked } => {
                self.joined(consumer, joining, first_unacked, &mut effects);
            }
            Event::Left { consumer, first_unacked } => {
                self.left(consumer, first_unacked, &mut effects);
            }
            Event::Returned { positions, first_unacked } => match self.mode() {
                DispatchMode::OneActive => self.rewind(first_unacked, &mut effects),
                DispatchMode::InTurns | DispatchMode::ByKey => self.returned(positions),
            },
            Event::ReadDone { id, entries, gone } => {
                self.read_done(id, &entries, &gone, &mut effects);
            }
            Event::ReadFailed { id } => {
                if self.take_read(id).is_some() {
                    self.paused = true;
                    effects.push(Effect::RetryLater);
                }
            }
            Event::Retry => self.paused = false,
            Event::Due => {}
            Event::Options(options) => {
                self.options = options.at_least_one();
                let max = self.options.unacked_max;
                self.consumers.values_mut().for_each(|consumer| consumer.limit(max));
            }
            Event::Reset { next } => {
                invariant!(self.consumers.is_empty(), "a cursor is reset under its consumers");
                self.replay.clear();
                self.redeliveries.clear();
                self.delayed = Delayed::default();
                self.keys = KeyOrder::new(self.keys.sharing);
                self.parts = Parts::default();
                self.rewind(next, &mut effects);
            }
        }
        self.count_unacked();
        self.arm(&mut effects);
        effects
    }

    pub const fn mode(&self) -> DispatchMode {
        self.kind.dispatch_mode()
    }

    fn redeliver(
        &mut self,
        key: ConsumerKey,
        positions: Option<Vec<Position>>,
        epoch: Option<u64>,
        first_unacked: Position,
        effects: &mut Vec<Effect>,
    ) {
        let Some(consumer) = self.consumers.get_mut(&key) else { return };
        if epoch.is_some() {
            consumer.epoch = epoch;
        }
        match self.mode() {
            DispatchMode::InTurns | DispatchMode::ByKey => self.take_back(key, positions),
            // Positions are ignored: keeping the order only allows going back to the first
            // unacknowledged entry.
            DispatchMode::OneActive if self.active == Some(key) => {
                self.rewind(first_unacked, effects);
            }
            DispatchMode::OneActive => {}
        }
    }

    fn joined(
        &mut self,
        key: ConsumerKey,
        joining: Joining,
        first_unacked: Position,
        effects: &mut Vec<Effect>,
    ) {
        self.consumers.insert(key, DispatchConsumer::new(joining));
        match self.mode() {
            DispatchMode::OneActive => {
                let changed = self.choose_active(first_unacked, effects);
                if !changed && self.kind == SubscriptionType::Failover {
                    effects.push(Effect::ActiveChanged { consumer: key, is_active: false });
                }
            }
            DispatchMode::InTurns => {}
            DispatchMode::ByKey => self.keys.join(key, &self.consumers[&key].key_ranges),
        }
    }

    fn left(&mut self, key: ConsumerKey, first_unacked: Position, effects: &mut Vec<Effect>) {
        let Some(consumer) = self.consumers.remove(&key) else { return };
        if self.mode() != DispatchMode::OneActive {
            self.inherit(key, &consumer);
            if self.consumers.is_empty() {
                self.cancel_read(effects);
            }
            return;
        }
        if self.active == Some(key) {
            self.active = None;
            self.rewind(first_unacked, effects);
        }
        self.choose_active(first_unacked, effects);
    }

    pub(super) fn rewind(&mut self, to: Position, effects: &mut Vec<Effect>) {
        self.cancel_read(effects);
        self.read_position = to;
        self.drained_at = None;
    }

    fn cancel_read(&mut self, effects: &mut Vec<Effect>) {
        if let Some(read) = self.read {
            reached!("dispatch: pending read cancelled");
            effects.push(Effect::CancelRead { id: read.id });
            self.read = None;
        }
    }

    /// Returns the pending read if this is its completion.
    fn take_read(&mut self, id: ReadId) -> Option<PendingRead> {
        let read = self.read?;
        if read.id != id {
            reached!("dispatch: answer of a disowned read dropped");
            return None;
        }
        self.read.take()
    }

    fn read_done(
        &mut self,
        id: ReadId,
        entries: &[EntryInfo],
        gone: &[Position],
        effects: &mut Vec<Effect>,
    ) {
        let Some(read) = self.take_read(id) else { return };
        for position in gone {
            self.forget(*position);
        }
        if !read.replay && entries.is_empty() {
            self.drained_at = Some(read.end);
        }
        if let Some(first) = entries.first().filter(|_| !read.replay) {
            invariant!(
                first.position >= self.read_position,
                "a read from {} returned {}",
                self.read_position,
                first.position
            );
        }
        self.begin_rounds(entries.len());
        let mut given: BTreeMap<ConsumerKey, Vec<Assigned>> = BTreeMap::new();
        let mut unwanted = Vec::new();
        for (index, entry) in entries.iter().enumerate() {
            match self.place(entry, read.replay) {
                Placed::With(key) => {
                    given.entry(key).or_default().push(self.give(key, index, entry));
                }
                Placed::Aside => {}
                Placed::Unwanted => unwanted.push(entry.position),
                Placed::Stop => break,
            }
            if read.replay {
                self.replay.remove(&entry.position);
            } else {
                self.read_position = after(entry.position);
            }
        }
        let is_fruitless = given.is_empty() && !entries.is_empty();
        self.fruitless = if is_fruitless { self.fruitless.saturating_add(1) } else { 0 };
        for (consumer, entries) in given {
            let epoch = self.consumers.get(&consumer).and_then(|consumer| consumer.epoch);
            effects.push(Effect::Deliver { consumer, epoch, entries });
        }
        if !unwanted.is_empty() {
            effects.push(Effect::Acknowledge { positions: unwanted });
        }
    }

    /// Returns the number of messages that may be delivered now.
    fn permits(&self) -> u64 {
        let of = |consumer: &DispatchConsumer| {
            if consumer.is_available() { consumer.permits.unsigned_abs() } else { 0 }
        };
        if self.is_full {
            return 0;
        }
        match self.mode() {
            DispatchMode::OneActive => {
                self.active.and_then(|key| self.consumers.get(&key)).map_or(0, of)
            }
            DispatchMode::InTurns | DispatchMode::ByKey => {
                let permits = self.consumers.values().map(of).fold(0, u64::saturating_add);
                permits.min(u64::from(self.options.unacked_total_max).saturating_sub(self.unacked))
            }
        }
    }

    pub(super) fn has_new(&self) -> bool {
        self.read_position <= self.end && self.drained_at != Some(self.end)
    }

    /// Returns whether more delayed and parked entries may be kept.
    pub(super) fn may_read_ahead(&self) -> bool {
        self.delayed.len() < self.options.delayed_max
            && !self.keys.is_full()
            && !self.parts.is_full()
    }

    /// Requests a read if there is something to deliver and a consumer to deliver it to.
    fn arm(&mut self, effects: &mut Vec<Effect>) {
        if self.read.is_some() || self.paused {
            return;
        }
        let permits = self.permits();
        if permits == 0 {
            return;
        }
        let wanted = self.average.entries_for(permits);
        let entries_max = wanted.saturating_mul(1 << self.fruitless.min(12)).min(READ_ENTRIES_MAX);
        let again = self.entries_to_read_again(entries_max);
        if again.is_empty() && !(self.has_new() && self.may_read_ahead()) {
            return;
        }
        let id = ReadId(self.next_read);
        self.next_read += 1;
        self.read = Some(PendingRead { id, replay: !again.is_empty(), end: self.end });
        effects.push(if again.is_empty() {
            Effect::Read { id, from: self.read_position, entries_max }
        } else {
            Effect::ReadReplay { id, positions: again }
        });
    }

    /// Returns entries before the read position that may be delivered now, in order.
    fn entries_to_read_again(&mut self, entries_max: u64) -> Vec<Position> {
        let entries_max = usize::try_from(entries_max).unwrap_or(usize::MAX);
        if !self.keys.is_full() {
            while self.replay.len() < entries_max
                && let Some(due) = self.delayed.take(self.now)
            {
                self.replay.insert(due);
            }
            if !self.replay.is_empty() {
                return self.replay.iter().take(entries_max).copied().collect();
            }
        }
        let mut again = Vec::new();
        if self.parked() > 0 {
            for (key, consumer) in self.consumers.iter().filter(|(_, one)| one.is_available()) {
                let wanted = self.average.entries_for(consumer.permits.unsigned_abs());
                let room = entries_max - again.len();
                let count = usize::try_from(wanted).unwrap_or(usize::MAX).min(room);
                again.extend(match self.mode() {
                    // Nothing waits for one consumer alone.
                    DispatchMode::OneActive => Vec::new(),
                    DispatchMode::InTurns => self.parts.next_of(*key, count),
                    DispatchMode::ByKey => self.keys.next_of(*key, count),
                });
            }
            again.sort_unstable();
        }
        again
    }

    pub fn shrink(&mut self) {
        shrink_map(&mut self.consumers);
    }

    /// Changes the subscription type. No consumer may be connected. Must be followed by `Reset`.
    pub fn change_kind(&mut self, kind: SubscriptionType, key_sharing: KeySharing) {
        invariant!(
            self.consumers.is_empty(),
            "a subscription changes its type under its consumers"
        );
        self.kind = kind;
        self.active = None;
        self.turn = None;
        self.keys = KeyOrder::new(key_sharing);
    }
}
