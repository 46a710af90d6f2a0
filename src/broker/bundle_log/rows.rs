//! The topics in the table of a bundle, in the order of their names. Pure.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::ops::{AddAssign, Bound, SubAssign};

use prost::Message;

use super::format::Row;
use crate::invariant;

/// The sums of sleeping topics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SleepingTopics {
    pub topics: u64,
    /// The size of their ledgers.
    pub bytes: u64,
    /// Unacknowledged entries of all their subscriptions.
    pub backlog: u64,
}

impl SleepingTopics {
    /// Returns the share of one topic.
    fn of(row: &Row) -> Self {
        let Some(note) = row.note else { return Self::default() };
        Self { topics: 1, bytes: row.bytes, backlog: note.backlog }
    }
}

impl AddAssign for SleepingTopics {
    fn add_assign(&mut self, more: Self) {
        self.topics += more.topics;
        self.bytes += more.bytes;
        self.backlog += more.backlog;
    }
}

impl SubAssign for SleepingTopics {
    fn sub_assign(&mut self, part: Self) {
        invariant!(part.topics <= self.topics, "a topic wakes up that was not asleep");
        self.topics -= part.topics;
        self.bytes -= part.bytes;
        self.backlog -= part.backlog;
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Rows {
    packed: BTreeSet<PackedRow>,
    sleeping: SleepingTopics,
}

impl Rows {
    /// Takes the rows of a checkpoint, unless one is malformed.
    pub(super) fn from_stored(stored: Vec<Vec<u8>>) -> Option<Self> {
        let mut sleeping = SleepingTopics::default();
        let checked = |bytes: Vec<u8>| {
            let packed = PackedRow(bytes.into());
            let (name, row) = packed.parts()?;
            str::from_utf8(name).ok()?;
            sleeping += SleepingTopics::of(&Row::decode(row).ok()?);
            Some(packed)
        };
        let packed = stored.into_iter().map(checked).collect::<Option<_>>()?;
        Some(Self { packed, sleeping })
    }

    /// Returns the rows as a checkpoint stores them.
    pub(super) fn stored(&self) -> impl Iterator<Item = &[u8]> {
        self.packed.iter().map(|packed| &*packed.0)
    }

    pub(super) fn len(&self) -> usize {
        self.packed.len()
    }

    pub(super) const fn sleeping(&self) -> SleepingTopics {
        self.sleeping
    }

    pub(super) fn get(&self, topic: &str) -> Option<Row> {
        self.packed.get(topic.as_bytes()).map(|packed| packed.unpack().1)
    }

    /// Returns the rows from a name on.
    pub(super) fn starting_at(&self, from: &str) -> impl Iterator<Item = (&str, Row)> {
        let bounds = (Bound::Included(from.as_bytes()), Bound::Unbounded);
        self.packed.range::<[u8], _>(bounds).map(PackedRow::unpack)
    }

    /// Sets the row of a topic and returns the former one.
    pub(super) fn insert(&mut self, topic: &str, row: &Row) -> Option<Row> {
        self.sleeping += SleepingTopics::of(row);
        let former = self.packed.replace(PackedRow::new(topic, row))?;
        Some(self.discount(&former))
    }

    pub(super) fn remove(&mut self, topic: &str) -> Option<Row> {
        let former = self.packed.take(topic.as_bytes())?;
        Some(self.discount(&former))
    }

    /// Takes a removed row out of the sums and returns it.
    fn discount(&mut self, former: &PackedRow) -> Row {
        let (_, row) = former.unpack();
        self.sleeping -= SleepingTopics::of(&row);
        row
    }
}

impl PartialEq for Rows {
    fn eq(&self, other: &Self) -> bool {
        self.stored().eq(other.stored()) && self.sleeping == other.sleeping
    }
}

/// A name and its row in one allocation, as in a checkpoint. Compared by the name.
#[derive(Clone, Debug)]
struct PackedRow(Box<[u8]>);

impl PackedRow {
    fn new(topic: &str, row: &Row) -> Self {
        let length = (topic.len() as u16).to_le_bytes();
        Self([&length, topic.as_bytes(), &row.encode_to_vec()].concat().into())
    }

    fn parts(&self) -> Option<(&[u8], &[u8])> {
        let (length, rest) = self.0.split_first_chunk()?;
        rest.split_at_checked(usize::from(u16::from_le_bytes(*length)))
    }

    fn name(&self) -> &[u8] {
        self.parts().unwrap_or_default().0
    }

    fn unpack(&self) -> (&str, Row) {
        let (name, row) = self.parts().unwrap_or_default();
        let (name, row) = (str::from_utf8(name), Row::decode(row));
        invariant!(name.is_ok() && row.is_ok(), "a malformed row in memory: {name:?}");
        (name.unwrap_or_default(), row.unwrap_or_default())
    }
}

impl Borrow<[u8]> for PackedRow {
    fn borrow(&self) -> &[u8] {
        self.name()
    }
}

impl Ord for PackedRow {
    fn cmp(&self, other: &Self) -> Ordering {
        self.name().cmp(other.name())
    }
}

impl PartialOrd for PackedRow {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for PackedRow {
    fn eq(&self, other: &Self) -> bool {
        self.name() == other.name()
    }
}

impl Eq for PackedRow {}
