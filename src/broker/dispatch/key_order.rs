//! The order of messages with the same key in a Key_Shared subscription.
//!
//! Entries whose consumer cannot take them now are *parked*, so that entries of other keys can pass
//! them. A slot of keys moves to another consumer only when the former one holds none of its
//! entries any more, and a parked entry stops all later ones of its slot.

use std::collections::{BTreeMap, BTreeSet};

use super::consumers::ConsumerKey;
use super::key_owners::{KeyOwners, KeySlot};
use crate::broker::messages::{KeyRange, KeySharing};
use crate::domain::{EntryId, LedgerId, Position};

/// Parked entries; at the limit nothing new is read until some are delivered.
const PARKED_MAX: usize = 100_000;

const FIRST: Position = Position::new(LedgerId(0), EntryId::NONE);

/// The consumer that holds entries of a slot, and their number.
#[derive(Clone, Copy, Debug)]
struct Holder {
    consumer: ConsumerKey,
    entries: u32,
}

#[derive(Debug, Default)]
pub(super) struct KeyOrder {
    pub(super) sharing: KeySharing,
    owners: KeyOwners,
    held: BTreeMap<KeySlot, Holder>,
    parked: BTreeMap<Position, KeySlot>,
    /// The same entries by slot.
    by_slot: BTreeSet<(KeySlot, Position)>,
    /// Slots with parked entries that their owner may get now.
    open: BTreeMap<ConsumerKey, BTreeSet<KeySlot>>,
    /// The slot after the last one that was read again, so that all slots get their turn.
    turn: KeySlot,
}

impl KeyOrder {
    pub(super) fn new(sharing: KeySharing) -> Self {
        Self { sharing, ..Self::default() }
    }

    pub(super) fn join(&mut self, consumer: ConsumerKey, ranges: &[KeyRange]) {
        self.owners.join(consumer, ranges);
        self.reopen();
    }

    /// Removes a consumer, whose entries must have been returned before.
    pub(super) fn leave(&mut self, consumer: ConsumerKey) {
        self.owners.leave(consumer);
        self.reopen();
    }

    pub(super) fn conflict(&self, ranges: &[KeyRange]) -> Option<KeyRange> {
        self.owners.conflict(ranges)
    }

    pub(super) fn ranges_of(&self, consumer: ConsumerKey) -> Vec<KeyRange> {
        self.owners.ranges_of(consumer)
    }

    /// Returns the consumer that may get an entry now.
    pub(super) fn receiver(&self, slot: KeySlot, position: Position) -> Option<ConsumerKey> {
        let owner = self.owners.owner(slot)?;
        if self.sharing.allow_out_of_order {
            return Some(owner);
        }
        let is_moving = self.held.get(&slot).is_some_and(|held| held.consumer != owner);
        let first = self.first_parked(slot);
        let is_next = first.is_none_or(|first| position <= first);
        (!is_moving && is_next).then_some(owner)
    }

    fn first_parked(&self, slot: KeySlot) -> Option<Position> {
        let (found, position) = self.by_slot.range((slot, FIRST)..).next()?;
        (*found == slot).then_some(*position)
    }

    /// Records the delivery of an entry.
    pub(super) fn delivered(&mut self, slot: KeySlot, consumer: ConsumerKey) {
        let held = self.held.entry(slot).or_insert(Holder { consumer, entries: 0 });
        held.consumer = consumer;
        held.entries += 1;
    }

    /// Records that a consumer no longer holds an entry.
    pub(super) fn released(&mut self, slot: KeySlot) {
        if let Some(held) = self.held.get_mut(&slot) {
            held.entries -= 1;
            if held.entries == 0 {
                self.held.remove(&slot);
                self.update(slot);
            }
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.parked.len() >= PARKED_MAX
    }

    pub(super) fn park(&mut self, slot: KeySlot, position: Position) {
        if self.parked.insert(position, slot).is_none() {
            self.by_slot.insert((slot, position));
            self.update(slot);
        }
    }

    /// Removes a parked entry. Returns whether it was parked.
    pub(super) fn unpark(&mut self, position: Position) -> bool {
        let Some(slot) = self.parked.remove(&position) else { return false };
        self.by_slot.remove(&(slot, position));
        self.update(slot);
        true
    }

    pub(super) fn is_parked(&self, position: Position) -> bool {
        self.parked.contains_key(&position)
    }

    pub(super) fn parked(&self) -> u64 {
        self.parked.len() as u64
    }

    /// Returns the first parked entry that waits for another consumer to acknowledge what it holds,
    /// its slot, and that consumer.
    pub(super) fn held_back(&self) -> Option<(Position, KeySlot, ConsumerKey)> {
        self.parked.iter().find_map(|(position, slot)| {
            let holder = self.held.get(slot)?.consumer;
            (Some(holder) != self.owners.owner(*slot)).then_some((*position, *slot, holder))
        })
    }

    /// Enters a slot under the consumer that may get its parked entries.
    fn update(&mut self, slot: KeySlot) {
        let Some(owner) = self.owners.owner(slot) else { return };
        let is_open =
            self.first_parked(slot).is_some_and(|first| self.receiver(slot, first).is_some());
        if is_open {
            self.open.entry(owner).or_default().insert(slot);
        } else if let Some(slots) = self.open.get_mut(&owner) {
            slots.remove(&slot);
            if slots.is_empty() {
                self.open.remove(&owner);
            }
        }
    }

    /// Enters all slots again after their owners changed.
    fn reopen(&mut self) {
        self.open.clear();
        let mut next = self.by_slot.first().map(|(slot, _)| *slot);
        while let Some(slot) = next {
            self.update(slot);
            let later = slot.0.checked_add(1).map(KeySlot);
            next = later
                .and_then(|later| self.by_slot.range((later, FIRST)..).next())
                .map(|(slot, _)| *slot);
        }
    }

    /// Returns parked entries that a consumer may get now, at most `entries_max`. Slots take turns.
    pub(super) fn next_of(&mut self, consumer: ConsumerKey, entries_max: usize) -> Vec<Position> {
        let mut next = Vec::new();
        let Some(slots) = self.open.get(&consumer) else { return next };
        let share = (entries_max / slots.len()).max(1);
        let turn = self.turn;
        for slot in slots.range(turn..).chain(slots.range(..turn)) {
            let room = entries_max.saturating_sub(next.len()).min(share);
            if room == 0 {
                break;
            }
            let of_slot = self.by_slot.range((*slot, FIRST)..);
            let of_slot = of_slot.take_while(|(found, _)| found == slot).take(room);
            next.extend(of_slot.map(|(_, position)| *position));
            self.turn = KeySlot(slot.0.wrapping_add(1));
        }
        next
    }
}
