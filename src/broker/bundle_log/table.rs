//! The table of a bundle: its topics, and the places of everything that they have in the log. It is
//! the result of the confirmed changes, in their order. Pure.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use super::format::{
    Change, ListedSegment, Place, Record, Row, SleepNote, Tenure, Value, ValuePlaces,
};
use super::rows::Rows;
use super::runs::{Run, Runs};
use crate::domain::LedgerId;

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
    pub(super) rows: Rows,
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
        for (topic, mut row) in source.rows.starting_at("") {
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
            if self.rows.insert(topic, &row).is_some() {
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

    /// Returns up to `limit` topics from a name on, and the name of the next one.
    pub(super) fn page(&self, from: &str, limit: usize) -> (Vec<TopicSummary>, Option<String>) {
        let existing = self.rows.starting_at(from).filter(|(_, row)| row.record.is_some());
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
                let exists = self.rows.get(topic).is_some_and(|row| row.record.is_some());
                (!exists).then(|| drop(self.rows.insert(topic, &Row::default())))
            }
            Change::Delete(topic) => {
                let row = self.rows.remove(topic)?;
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
        let mut row = self.rows.get(topic)?;
        change(&mut row)?;
        self.rows.insert(topic, &row).map(drop)
    }

    fn set_record(&mut self, record: &Record, place: Place) {
        let Row { ledgers: before, values, .. } = self.rows.get(&record.topic).unwrap_or_default();
        let ledgers = record.ledgers.clone();
        for unlisted in before.into_iter().filter(|one| ledgers.binary_search(one).is_err()) {
            self.delete_ledger(unlisted);
        }
        for ledger in &ledgers {
            self.ledgers.entry(*ledger).or_insert_with(|| Vec::new().into());
        }
        let row = Row { record: Some(place), ledgers, bytes: record.bytes, values, note: None };
        self.rows.insert(&record.topic, &row);
    }

    fn delete_ledger(&mut self, ledger: u64) {
        self.runs -= self.ledgers.remove(&ledger).map_or(0, |runs| runs.all().len());
    }

    /// Returns the weight of the needed entries for each segment that has any.
    pub(super) fn needed(&self) -> BTreeMap<u32, u64> {
        let mut needed = BTreeMap::new();
        let mut count = |place: Place| *needed.entry(place.segment).or_default() += place.weight();
        for (_, mut row) in self.rows.starting_at("") {
            row.places().for_each(|place| count(*place));
        }
        self.ledgers.values().flat_map(Runs::all).for_each(|run| count(run.place));
        needed
    }

    /// Returns whether both have the same topics with the same places.
    pub(super) fn has_content_of(&self, other: &Self) -> bool {
        (&self.rows, &self.ledgers, self.runs) == (&other.rows, &other.ledgers, other.runs)
    }
}
