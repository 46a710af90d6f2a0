//! The table of a bundle: its topics, and the places of everything that they have in the log. It is
//! the result of the confirmed changes, in their order. Pure.

use std::borrow::Borrow;
use std::cell::LazyCell;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use prost::Message;

use super::format::{
    Change, ListedSegment, Place, Record, Row, SleepNote, Tenure, Value, ValuePlaces,
};
use super::runs::{Run, Runs};
use crate::domain::LedgerId;
use crate::invariant;

/// A name and its row in one allocation, as in a checkpoint. Compared by the name.
#[derive(Clone, Debug)]
pub(super) struct PackedRow(Box<[u8]>);

impl PackedRow {
    fn new(topic: &str, row: &Row) -> Self {
        let length = (topic.len() as u16).to_le_bytes();
        Self([&length, topic.as_bytes(), &row.encode_to_vec()].concat().into())
    }

    /// Takes a row of a checkpoint, unless it is malformed.
    pub(super) fn checked(bytes: Vec<u8>) -> Option<Self> {
        let packed = Self(bytes.into());
        let (name, row) = packed.parts()?;
        (str::from_utf8(name).is_ok() && Row::decode(row).is_ok()).then_some(packed)
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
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

/// The facts about a topic that are known without loading it.
pub(in crate::broker) struct TopicSummary {
    /// Its name within the namespace.
    pub(in crate::broker) name: String,
    /// The size of its closed ledgers.
    pub(in crate::broker) bytes: u64,
    pub(in crate::broker) note: Option<SleepNote>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Table {
    /// In order. Changes go to the last one.
    pub(super) segments: Vec<ListedSegment>,
    /// The entries in the last segment.
    pub(super) entries: u32,
    pub(super) rows: BTreeSet<PackedRow>,
    /// The virtual ledgers that rows list.
    pub(super) ledgers: BTreeMap<u64, Runs>,
    /// The number of all their runs.
    pub(super) runs: usize,
}

impl Table {
    /// Continues in a new segment, whose checkpoint has this many entries and bytes.
    pub(super) fn begin_segment(&mut self, ledger: LedgerId, entries: u32, bytes: u64) {
        let number = self.segments.last().map_or(0, |last| last.number + 1);
        let tenure = Tenure::Own.into();
        self.segments.push(ListedSegment { number, ledger: ledger.0, weight: bytes, tenure });
        self.entries = entries;
    }

    /// Adds the topics of a source's table for which `is_own` holds, and its segments under new numbers.
    pub(super) fn inherit(
        &mut self,
        mut source: Self,
        tenure: Tenure,
        is_own: impl Fn(&str) -> Result<bool, String>,
    ) -> Result<(), String> {
        let mut numbers = BTreeMap::new();
        // The source was settled, so it needs none that it has borrowed.
        for segment in source.own_segments() {
            let number = self.segments.len() as u32;
            numbers.insert(segment.number, number);
            self.segments.push(ListedSegment { number, tenure: tenure.into(), ..*segment });
        }
        let renumber = |place: &mut Place| {
            let number = numbers.get(&place.segment);
            place.segment = *number.ok_or_else(|| format!("no segment has {place:?}"))?;
            Ok::<_, String>(())
        };
        for packed in &source.rows {
            let (topic, mut row) = packed.unpack();
            if !is_own(topic)? {
                continue;
            }
            row.places().try_for_each(renumber)?;
            for ledger in &row.ledgers {
                let runs = source.ledgers.remove(ledger);
                let mut runs = runs.ok_or_else(|| format!("no ledger {ledger}"))?.all().to_vec();
                runs.iter_mut().try_for_each(|run| renumber(&mut run.place))?;
                self.runs += runs.len();
                self.ledgers.insert(*ledger, runs.into());
            }
            if !self.rows.insert(PackedRow::new(topic, &row)) {
                return Err(format!("two sources have {topic}"));
            }
        }
        Ok(())
    }

    /// Returns the segments that are not borrowed.
    pub(super) fn own_segments(&self) -> impl Iterator<Item = &ListedSegment> {
        self.segments.iter().filter(|one| one.tenure() != Tenure::Borrowed)
    }

    /// Returns whether anything needed is in a borrowed segment. Reads the rows only if there is one.
    pub(super) fn borrows(&self) -> bool {
        let needed = LazyCell::new(|| self.needed());
        let mut borrowed = self.segments.iter().filter(|one| one.tenure() == Tenure::Borrowed);
        borrowed.any(|segment| needed.contains_key(&segment.number))
    }

    pub(super) fn ledger_of(&self, segment: u32) -> Option<LedgerId> {
        let index = self.segments.binary_search_by_key(&segment, |one| one.number).ok()?;
        Some(LedgerId(self.segments[index].ledger))
    }

    pub(super) fn row(&self, topic: &str) -> Option<Row> {
        self.rows.get(topic.as_bytes()).map(|packed| packed.unpack().1)
    }

    /// Returns the rows from a name on, in the order of names.
    pub(super) fn rows_from(&self, from: &str) -> impl Iterator<Item = (&str, Row)> {
        let bounds = (Bound::Included(from.as_bytes()), Bound::Unbounded);
        self.rows.range::<[u8], _>(bounds).map(PackedRow::unpack)
    }

    /// Returns up to `limit` topics from a name on, and the name of the next one.
    pub(super) fn page(&self, from: &str, limit: usize) -> (Vec<TopicSummary>, Option<String>) {
        let existing = self.rows_from(from).filter(|(_, row)| row.record.is_some());
        let mut topics = existing.map(|(name, row)| TopicSummary {
            name: name.to_owned(),
            bytes: row.bytes,
            note: row.note,
        });
        (topics.by_ref().take(limit).collect(), topics.next().map(|next| next.name))
    }

    /// Takes the next entry of the last segment. Returns whether it had an effect.
    pub(super) fn apply(&mut self, change: &Change) -> bool {
        let Some(last) = self.segments.last_mut() else { return false };
        let bytes = change.bytes() as u32;
        let place = Place { segment: last.number, entry: self.entries, bytes };
        last.weight += place.weight();
        self.entries += 1;
        self.change(change, place).is_some()
    }

    fn change(&mut self, change: &Change, place: Place) -> Option<()> {
        match change {
            Change::Append(new) => {
                let run = Run { place, end: new.end() };
                self.ledgers.get_mut(&new.ledger)?.push(new.first, run).then(|| self.runs += 1)
            }
            Change::Copy(copy) => {
                let run = Run { place, end: copy.end() };
                self.runs -= self.ledgers.get_mut(&copy.ledger)?.replace(copy.first, run)? - 1;
                Some(())
            }
            Change::Record(record) => {
                self.set_record(record, place);
                Some(())
            }
            Change::Put(Value { topic, name, .. }) => self.change_row(topic, |row| {
                row.values.retain(|former| former.name != *name);
                row.values.push(ValuePlaces { name: name.clone(), parts: vec![place] });
                Some(())
            }),
            Change::Add(Value { topic, name, .. }) => self.change_row(topic, |row| {
                row.values.iter_mut().find(|value| value.name == *name)?.parts.push(place);
                Some(())
            }),
            Change::Remove(Value { topic, name, .. }) => self.change_row(topic, |row| {
                row.values.retain(|value| value.name != *name);
                Some(())
            }),
            Change::Move(moved) => self.change_row(&moved.topic, |row| {
                *row.places().find(|former| **former == moved.from)? = place;
                Some(())
            }),
            Change::Import(topic) => {
                let exists = self.row(topic).is_some_and(|row| row.record.is_some());
                (!exists).then(|| drop(self.rows.replace(PackedRow::new(topic, &Row::default()))))
            }
            Change::Delete(topic) => {
                let (_, row) = self.rows.take(topic.as_bytes())?.unpack();
                row.ledgers.iter().for_each(|ledger| self.delete_ledger(*ledger));
                Some(())
            }
            Change::Sleep(sleep) => self.change_row(&sleep.topic, |row| {
                row.note = Some(sleep.note);
                Some(())
            }),
            Change::Checkpoint(_) => None,
        }
    }

    fn change_row(
        &mut self,
        topic: &str,
        change: impl FnOnce(&mut Row) -> Option<()>,
    ) -> Option<()> {
        let mut row = self.row(topic)?;
        change(&mut row)?;
        self.rows.replace(PackedRow::new(topic, &row)).map(drop)
    }

    fn set_record(&mut self, record: &Record, place: Place) {
        let Row { ledgers: before, values, .. } = self.row(&record.topic).unwrap_or_default();
        let ledgers = record.ledgers.clone();
        for unlisted in before.into_iter().filter(|one| ledgers.binary_search(one).is_err()) {
            self.delete_ledger(unlisted);
        }
        for ledger in &ledgers {
            self.ledgers.entry(*ledger).or_insert_with(|| Vec::new().into());
        }
        let row = Row { record: Some(place), ledgers, bytes: record.bytes, values, note: None };
        self.rows.replace(PackedRow::new(&record.topic, &row));
    }

    fn delete_ledger(&mut self, ledger: u64) {
        self.runs -= self.ledgers.remove(&ledger).map_or(0, |runs| runs.all().len());
    }

    /// Returns the weight of the needed entries for each segment that has any.
    pub(super) fn needed(&self) -> BTreeMap<u32, u64> {
        let mut needed = BTreeMap::new();
        let mut count = |place: Place| *needed.entry(place.segment).or_default() += place.weight();
        for (_, mut row) in self.rows_from("") {
            row.places().for_each(|place| count(*place));
        }
        self.ledgers.values().flat_map(Runs::all).for_each(|run| count(run.place));
        needed
    }

    /// Returns whether both have the same topics with the same places.
    pub(super) fn has_content_of(&self, other: &Self) -> bool {
        self.rows.iter().map(PackedRow::bytes).eq(other.rows.iter().map(PackedRow::bytes))
            && (&self.ledgers, self.runs) == (&other.ledgers, other.runs)
    }
}
