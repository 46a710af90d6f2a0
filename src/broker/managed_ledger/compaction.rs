//! The place of compaction in the topic's record, and the ledgers that hold its results.
//!
//! The record names the current result, and every ledger to delete: unfinished results, and former
//! ones that readers may still use. A ledger is listed before it is created, so a crash leaves none
//! behind, and all changes are compare-and-set by the topic's owner.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;

use super::chain::BEFORE_ALL;
use crate::broker::sparse::blank;
use crate::domain::{LedgerId, Position, WallTime};
use crate::ledger::LedgerReader;
use crate::reached;
use crate::runtime::Mutex;

/// Former results kept for their readers. The readers of older ones go on with the current result,
/// and may miss that a key was deleted.
const FORMER_MAX: usize = 4;
/// Ends of reads remembered for each result, so that the next read need not search.
const ENDS_MAX: usize = 64;

/// The result of a compaction: a closed ledger with the newest message of each key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compacted {
    pub ledger: LedgerId,
    pub entries: u64,
    pub bytes: u64,
    /// The last position that was compacted.
    pub horizon: Position,
    /// Set if it was made by Kafka's rules. Kafka's consumers then read it whatever the policies say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cleaned: Option<Cleaned>,
}

/// The facts that tell when a result must be made again although nothing is new.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cleaned {
    /// Messages before this index had been deleted, and were left out.
    pub first_index: u64,
    /// The first compaction of its oldest tombstone.
    pub tombstones_since: Option<WallTime>,
}

/// The state of compaction in the topic's record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CompactionRecord {
    pub(super) current: Option<Compacted>,
    /// Ledgers to delete.
    pub(super) unused: Vec<LedgerId>,
}

/// A result that can be read. Its ledger is not deleted while a reader holds it.
pub(in crate::broker) struct CompactedLog {
    pub(in crate::broker) at: Compacted,
    pub(super) reader: OnceCell<LedgerReader>,
    /// The positions after the last entries of recent reads, and the entry that follows each in the
    /// ledger.
    ends: Mutex<VecDeque<(Position, i64)>>,
    /// Its readers must go on with the current result.
    is_given_up: AtomicBool,
}

impl CompactedLog {
    fn new(at: Compacted) -> Arc<Self> {
        let (reader, ends) = (OnceCell::new(), Mutex::default());
        Arc::new(Self { at, reader, ends, is_given_up: AtomicBool::new(false) })
    }

    /// Returns the entry at which a read from this position continues, if an earlier read ended
    /// there.
    pub(super) fn take_end(&self, from: Position) -> Option<i64> {
        let mut ends = self.ends.lock();
        let at = ends.iter().position(|(end, _)| *end == from)?;
        ends.remove(at).map(|(_, next)| next)
    }

    pub(super) fn note_end(&self, end: Position, next: i64) {
        let mut ends = self.ends.lock();
        ends.push_back((end, next));
        if ends.len() > ENDS_MAX {
            ends.pop_front();
        }
    }
}

/// The state of compaction at the topic's owner.
#[derive(Default)]
pub(super) struct Compaction {
    record: CompactionRecord,
    current: Option<Arc<CompactedLog>>,
    /// Former results, the oldest first.
    former: Vec<Weak<CompactedLog>>,
    /// Ledgers of the record that are deleted by now.
    deleted: BTreeSet<LedgerId>,
    /// The record may have changed in another way than `record` says. Nothing may be deleted.
    is_doubtful: bool,
    /// A compaction reads the log.
    is_running: bool,
    /// The last entry deleted since the topic was loaded.
    trimmed_to: Option<Position>,
}

blank!(Compaction);

impl Compaction {
    /// Returns the state according to the topic's record.
    pub(super) fn of(record: CompactionRecord) -> Self {
        let current = record.current.map(CompactedLog::new);
        Self { record, current, ..Self::default() }
    }

    pub(super) fn record(&self) -> &CompactionRecord {
        &self.record
    }

    pub(super) fn current(&self) -> Option<Arc<CompactedLog>> {
        self.current.clone()
    }

    /// Returns the position up to which the log may be trimmed. `is_wanted`: the topic is to be
    /// compacted, also if it never was.
    pub(super) fn trim_limit(&self, is_wanted: bool) -> Option<Position> {
        match self.record.current {
            Some(current) => {
                // The readers of former results learn from the log which keys were deleted since.
                let read = self.former.iter().filter_map(Weak::upgrade).map(|log| log.at.horizon);
                Some(read.min().map_or(current.horizon, |horizon| horizon.min(current.horizon)))
            }
            None => (is_wanted || self.is_running).then_some(BEFORE_ALL),
        }
    }

    pub(super) fn trimmed(&mut self, last: Position) {
        self.trimmed_to = self.trimmed_to.max(Some(last));
    }

    /// Keeps the log from being trimmed while it is read for the first time.
    pub(super) fn set_running(&mut self, is_running: bool) {
        self.is_running = is_running;
    }

    /// Returns the result from which a reader must read at this position; `None` for the log. A reader
    /// stays with the result it began with, so that it learns from the log which keys were deleted
    /// since.
    pub(super) fn source(
        &self,
        begun: Option<Arc<CompactedLog>>,
        from: Position,
    ) -> Option<Arc<CompactedLog>> {
        let begun = begun.filter(|log| from <= log.at.horizon);
        let is_given_up = match begun {
            Some(log) if !log.is_given_up.load(Ordering::Relaxed) => return Some(log),
            other => other.is_some(),
        };
        let is_trimmed = self.trimmed_to.is_some_and(|last| from <= last);
        if !is_given_up && !is_trimmed {
            return None;
        }
        reached!("compaction: a slow reader goes on with a newer result");
        self.current().filter(|log| from <= log.at.horizon)
    }

    /// Begins a change of the record. Until [`Self::changed`], its outcome is unknown.
    pub(super) fn begin_change(&mut self) {
        self.is_doubtful = true;
    }

    /// Takes over a state that is stored.
    pub(super) fn changed(&mut self, record: CompactionRecord) {
        self.is_doubtful = false;
        self.deleted.retain(|ledger| record.unused.contains(ledger));
        if self.record.current != record.current {
            let former =
                std::mem::replace(&mut self.current, record.current.map(CompactedLog::new));
            self.former.extend(former.as_ref().map(Arc::downgrade));
        }
        self.record = record;
        self.former.retain(|log| log.strong_count() > 0);
        let over = self.former.len().saturating_sub(FORMER_MAX);
        for log in self.former.drain(..over).filter_map(|log| log.upgrade()) {
            reached!("compaction: readers lose an old result");
            log.is_given_up.store(true, Ordering::Relaxed);
        }
    }

    /// Returns the ledgers that can be deleted now. A running compaction writes to one of them.
    pub(super) fn deletable(&self) -> Vec<LedgerId> {
        if self.is_doubtful || self.is_running {
            return Vec::new();
        }
        let is_read = |ledger: &LedgerId| {
            self.former.iter().filter_map(Weak::upgrade).any(|log| log.at.ledger == *ledger)
        };
        let unused = self.record.unused.iter().filter(|one| !self.deleted.contains(one));
        unused.filter(|ledger| !is_read(ledger)).copied().collect()
    }

    pub(super) fn deleted(&mut self, ledger: LedgerId) {
        self.deleted.insert(ledger);
    }

    /// Returns all ledgers of the record.
    pub(super) fn all(&self) -> Vec<LedgerId> {
        let current = self.record.current.map(|current| current.ledger);
        self.left().into_iter().chain(current).collect()
    }

    /// Returns the ledgers to delete that may still exist.
    pub(super) fn left(&self) -> Vec<LedgerId> {
        let unused = self.record.unused.iter().filter(|one| !self.deleted.contains(one));
        unused.copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::EntryId;

    fn at(ledger: u64, entry: i64) -> Position {
        Position::new(LedgerId(ledger), EntryId(entry))
    }

    fn result(ledger: u64, horizon: Position) -> Compacted {
        Compacted { ledger: LedgerId(ledger), entries: 1, bytes: 1, horizon, cleaned: None }
    }

    #[test]
    fn a_reader_keeps_the_result_it_began_with() {
        let mut compaction = Compaction::default();
        assert_eq!(
            (compaction.trim_limit(false), compaction.trim_limit(true)),
            (None, Some(BEFORE_ALL))
        );
        let first = CompactionRecord { current: Some(result(7, at(1, 9))), unused: Vec::new() };
        compaction.changed(first);
        let begun = compaction.current();
        let unused = vec![LedgerId(7)];
        let second = CompactionRecord { current: Some(result(8, at(2, 9))), unused };
        compaction.changed(second);
        assert_eq!(compaction.trim_limit(true), Some(at(1, 9)), "the log after it is read too");
        let source = |compaction: &Compaction, begun: &Option<Arc<CompactedLog>>, from| {
            compaction.source(begun.clone(), from).map(|log| log.at.ledger.0)
        };
        assert_eq!(source(&compaction, &begun, at(1, 9)), Some(7));
        assert_eq!(source(&compaction, &begun, at(2, 0)), None, "the log");
        assert!(compaction.deletable().is_empty(), "it is read");
        compaction.trimmed(at(2, 3));
        assert_eq!(source(&compaction, &begun, at(2, 3)), Some(8));
        assert_eq!(source(&compaction, &begun, at(2, 4)), None);
        drop(begun);
        assert_eq!(compaction.trim_limit(true), Some(at(2, 9)));
        assert_eq!(compaction.deletable(), [LedgerId(7)]);
        compaction.begin_change();
        assert!(compaction.deletable().is_empty(), "the change may have been made or not");
        compaction.changed(compaction.record().clone());
        compaction.deleted(LedgerId(7));
        assert!(compaction.deletable().is_empty() && compaction.left().is_empty());
    }

    #[test]
    fn few_former_results_are_kept_for_their_readers() {
        let mut compaction = Compaction::default();
        let mut readers = Vec::new();
        for number in 0..=FORMER_MAX as u64 + 1 {
            let current = Some(result(number, at(1, number as i64)));
            let unused = (0..number).map(LedgerId).collect();
            compaction.changed(CompactionRecord { current, unused });
            readers.push(compaction.current());
        }
        assert_eq!(compaction.deletable(), [LedgerId(0)]);
        let source = |reader: usize| {
            compaction.source(readers[reader].clone(), at(1, 0)).map(|log| log.at.ledger.0)
        };
        assert_eq!((source(0), source(1)), (Some(FORMER_MAX as u64 + 1), Some(1)));
    }
}
