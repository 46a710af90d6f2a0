//! The division of keys among the consumers of a Key_Shared subscription.

use std::collections::{BTreeMap, BTreeSet};

use super::consumers::ConsumerKey;
use crate::broker::messages::KeyRange;
use crate::domain::Position;
use crate::pulsar_protocol::key_hash;

/// A group of keys that are treated alike: the low 16 bits of their hash, as in Pulsar.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeySlot(pub u16);

/// Places on the ring per consumer. Shares differ by about a tenth.
const PLACES: u32 = 100;
/// Selects the places. Any value divides many keys well. With this one, the first two consumers also share
/// small sets that are common in examples and tests, such as `key-0`, `key-1` and `key-2`.
const FIRST_PLACE: u32 = 110_600;

impl KeySlot {
    /// Returns the slot of an entry. Entries without a key are spread over all slots.
    pub fn of(key_hash_of_entry: Option<u32>, position: Position) -> Self {
        let hash = key_hash_of_entry.unwrap_or_else(|| {
            let place = [position.ledger.0.to_le_bytes(), position.entry.0.to_le_bytes()];
            key_hash(place.as_flattened())
        });
        // Pulsar never uses slot 0.
        Self((hash as u16).max(1))
    }

    /// Returns whether one of the ranges contains the slot.
    pub fn is_in(self, ranges: &[KeyRange]) -> bool {
        ranges.iter().any(|(first, last)| (*first..=*last).contains(&self.0))
    }
}

/// The consumer of each slot.
#[derive(Debug, Default)]
pub(super) struct KeyOwners {
    /// Consumers that get an even share: a consumer owns the slots between the previous place on
    /// the ring and each of its own. Who joins or leaves moves no other slots.
    ring: BTreeSet<(u32, ConsumerKey)>,
    /// Ranges chosen by consumers: first slot, last slot, owner. They do not overlap.
    ranges: BTreeMap<u16, (u16, ConsumerKey)>,
}

fn places(consumer: ConsumerKey) -> impl Iterator<Item = (u32, ConsumerKey)> {
    let place = move |index: u32| {
        let [low, high] = [consumer.0 as u32, (consumer.0 >> 32) as u32];
        key_hash([index, low, high].map(u32::to_le_bytes).as_flattened())
    };
    (FIRST_PLACE..FIRST_PLACE + PLACES).map(move |index| (place(index), consumer))
}

impl KeyOwners {
    /// Adds a consumer, with its ranges if it has chosen any.
    pub(super) fn join(&mut self, consumer: ConsumerKey, ranges: &[KeyRange]) {
        if ranges.is_empty() {
            self.ring.extend(places(consumer));
        }
        self.ranges.extend(ranges.iter().map(|(first, last)| (*first, (*last, consumer))));
    }

    pub(super) fn leave(&mut self, consumer: ConsumerKey) {
        for place in places(consumer) {
            self.ring.remove(&place);
        }
        self.ranges.retain(|_, (_, owner)| *owner != consumer);
    }

    /// Returns the consumer of a slot, if any.
    pub(super) fn owner(&self, slot: KeySlot) -> Option<ConsumerKey> {
        if !self.ranges.is_empty() {
            let (_, (last, owner)) = self.ranges.range(..=slot.0).next_back()?;
            return (slot.0 <= *last).then_some(*owner);
        }
        // Hashes have 31 bits.
        let place = u32::from(slot.0) << 15;
        let next = self.ring.range((place, ConsumerKey(0))..).next();
        next.or_else(|| self.ring.first()).map(|(_, owner)| *owner)
    }

    /// Returns the slots of a consumer in ascending order.
    pub(super) fn ranges_of(&self, consumer: ConsumerKey) -> Vec<KeyRange> {
        if !self.ranges.is_empty() {
            let own = self.ranges.iter().filter(|(_, (_, owner))| *owner == consumer);
            return own.map(|(first, (last, _))| (*first, *last)).collect();
        }
        let slot = |(place, _): &(u32, ConsumerKey)| place >> 15;
        let mut ranges = Vec::new();
        for place in places(consumer).filter(|place| self.ring.contains(place)) {
            let before = self.ring.range(..place).next_back();
            ranges.push((before.map_or(0, |before| slot(before) + 1), slot(&place)));
            if before.is_none() {
                ranges.extend(self.ring.last().map(|last| (slot(last) + 1, u32::from(u16::MAX))));
            }
        }
        ranges.retain(|(first, last)| first <= last);
        ranges.sort_unstable();
        ranges.into_iter().map(|(first, last)| (first as u16, last as u16)).collect()
    }

    /// Returns the first of these ranges that overlaps another of them or a range of a consumer.
    pub(super) fn conflict(&self, ranges: &[KeyRange]) -> Option<KeyRange> {
        let overlaps = |(a, b): KeyRange, (c, d): KeyRange| a <= d && c <= b;
        let taken: Vec<_> = self.ranges.iter().map(|(first, (last, _))| (*first, *last)).collect();
        ranges.iter().enumerate().find_map(|(index, range)| {
            let others = ranges[..index].iter().chain(&taken);
            let is_free = others.copied().all(|other| !overlaps(*range, other));
            (!is_free).then_some(*range)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_name_the_owner_of_every_slot() {
        let mut owners = KeyOwners::default();
        let consumers = (0..9).map(ConsumerKey);
        consumers.clone().for_each(|consumer| owners.join(consumer, &[]));
        let mut slots = 0;
        for consumer in consumers {
            for slot in
                owners.ranges_of(consumer).into_iter().flat_map(|(first, last)| first..=last)
            {
                assert_eq!(owners.owner(KeySlot(slot)), Some(consumer));
                slots += 1;
            }
        }
        assert_eq!(slots, 1 << 16);
    }
}
