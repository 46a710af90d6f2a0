//! Access to the log by message index, which is Kafka's offset. Each entry names the index of its first
//! message, so an index is found by bisection, or at once where an earlier read ended.

use std::ops::Range;
use std::sync::Arc;

use super::chain::Chain;
use super::compacted;
use super::compare_and_set::CasError;
use super::error::{ManagedLedgerError, NumberedError};
use super::handle::ManagedLedger;
use super::numbered::NumberedLog;
use super::read::{self, StoredEntry};
use super::trim;
use crate::domain::{EntryId, Position, TopicName, WallTime};

/// Entries of one read.
const ENTRIES_MAX: usize = 8192;

/// The end of a log at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogEnd {
    /// The index after the last committed message.
    pub index: u64,
    undecided: Option<Position>,
}

impl Chain {
    /// Returns the indexes in the ledger at a place of the chain.
    fn indexes_of(&self, place: usize) -> Range<u64> {
        let first = |at: usize| self.ledgers.get(at).map_or(self.next_index, |one| one.first_index);
        first(place)..first(place + 1)
    }

    /// Counts the ledgers at the front whose messages were all deleted by index.
    pub(super) fn deleted_by_index(&self) -> usize {
        let is_deleted = |place: &usize| self.indexes_of(*place).end <= self.kept_from_index;
        let places = 0..if self.kept_from_index > 0 { self.ledgers.len() } else { 0 };
        places.take_while(is_deleted).count()
    }
}

impl NumberedLog {
    pub fn end(&self) -> LogEnd {
        let chain = self.shared.chain.lock();
        LogEnd { index: chain.next_index, undecided: chain.undecided }
    }

    /// Waits until the end differs from an earlier one, or the log is closed.
    pub async fn moved_from(&self, end: LogEnd) {
        self.shared.expect_readers();
        let _awake = self.shared.share().map(|share| share.hold_awake());
        let has_moved = |open: &mut Option<u64>| open.is_none() || self.end() != end;
        self.shared.end.wait_until(|open| has_moved(open).then_some(())).await;
    }

    /// Returns whether reads by index begin with the result of the last compaction.
    fn reads_compacted(&self) -> bool {
        let Some(result) = self.shared.compaction.lock().record().current else { return false };
        let compacts = |name| self.shared.context.policies.of(&name).compacts_at().is_some();
        result.cleaned.is_some() || TopicName::parse(&self.shared.name).is_ok_and(compacts)
    }

    /// Returns the first index that may be read.
    pub fn first_index(&self) -> u64 {
        let reads_compacted = self.reads_compacted();
        let chain = self.shared.chain.lock();
        chain.kept_from_index.max(if reads_compacted { 0 } else { chain.indexes_of(0).start })
    }

    /// Returns the index of the first message in an open transaction, or the end if there is none.
    pub(in crate::broker) async fn stable_index(&self, end: LogEnd) -> Result<u64, NumberedError> {
        let Some(position) = end.undecided else { return Ok(end.index) };
        let first = read::read(&self.shared, position, 1, 1).await?.pop();
        Ok(first.map_or(end.index, |entry| entry.first_index.min(end.index)))
    }

    /// Fails if another broker had taken the topic over before this call.
    pub async fn check_owned(&self) -> Result<(), NumberedError> {
        Ok(self.ledger().check_owned(None).await?)
    }

    fn ledger(&self) -> ManagedLedger {
        ManagedLedger::new(Arc::clone(&self.shared))
    }

    /// Returns true the first time that a reader cannot use an entry.
    pub(in crate::broker) fn note_skipped(&self) -> bool {
        !std::mem::replace(&mut self.shared.read_ahead.lock().has_skipped, true)
    }

    /// Reads entries from the one with a committed index on, or from the next that compaction has left. Each
    /// comes with whether its transaction was aborted.
    pub(in crate::broker) async fn read_indexed(
        &self,
        index: u64,
        bytes_max: usize,
    ) -> Result<Vec<(StoredEntry, bool)>, NumberedError> {
        loop {
            self.check_open()?;
            let start = self.shared.chain.lock().before_first();
            let first = self.first_index();
            if index < first {
                return Err(NumberedError::Trimmed { first });
            }
            let entries = self.read_from(index, bytes_max).await;
            let chain = self.shared.chain.lock();
            // A trim makes a read skip entries, and forgets which of them were aborted.
            if chain.before_first() == start {
                let judged = entries?.into_iter().map(|entry| {
                    let is_aborted = chain.hidden.aborted.contains(entry.position);
                    (entry, is_aborted)
                });
                return Ok(judged.collect());
            }
        }
    }

    async fn read_from(
        &self,
        index: u64,
        bytes_max: usize,
    ) -> Result<Vec<StoredEntry>, ManagedLedgerError> {
        let shared = &self.shared;
        let result = if self.reads_compacted() { shared.compaction.lock().current() } else { None };
        let from = match (self.locate(index).await?, &result) {
            (Some(position), _) => position,
            (None, Some(result)) => compacted::position_of_index(shared, result, index).await?,
            (None, None) => return Err(ManagedLedgerError::NotFound),
        };
        let count = ENTRIES_MAX.min(bytes_max.max(1));
        let mut entries = match result {
            Some(_) => self.ledger().read_compacted(result, from, count, bytes_max).await?.entries,
            None => read::read(shared, from, count, bytes_max).await?,
        };
        entries.retain(|entry| entry.end_index() > index);
        if let Some(last) = entries.last() {
            // The reader may have no room for the last entry.
            let mut known = shared.read_ahead.lock();
            known.note_index(last.first_index, last.number);
            known.note_index(last.end_index(), last.number + 1);
        }
        Ok(entries)
    }

    /// Returns the position of the entry with an index; `None` if its ledger is trimmed.
    async fn locate(&self, index: u64) -> Result<Option<Position>, ManagedLedgerError> {
        let known = self.shared.read_ahead.lock().number_of_index(index);
        let (ledger, mut low, mut high) = {
            let chain = self.shared.chain.lock();
            if let Some(position) = known.and_then(|number| chain.position_of(number)) {
                return Ok(Some(position));
            }
            let behind = chain.ledgers.partition_point(|ledger| ledger.first_index <= index);
            let Some(place) = behind.checked_sub(1) else { return Ok(None) };
            let (ledger, indexes) = (&chain.ledgers[place], chain.indexes_of(place));
            // Every entry has a message, which bounds the distance from both ends.
            let low = ledger.entries.saturating_sub(indexes.end.saturating_sub(index));
            (ledger.id, low, ledger.entries.min(index - indexes.start))
        };
        let at = |entry: u64| Position::new(ledger, EntryId(entry as i64));
        // Invariant: the entries before `low` end at or before the index, and the one at `high` after it.
        while low < high {
            let middle = low + (high - low) / 2;
            let entry = read::read(&self.shared, at(middle), 1, 1).await?.pop();
            if entry.is_some_and(|entry| entry.end_index() <= index) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(Some(at(low)))
    }

    /// Returns the ranges of indexes before `limit` that may have entries published at or after a time.
    /// Without a time: those that may have the entry published last.
    pub(in crate::broker) fn indexes_since(
        &self,
        time: Option<WallTime>,
        limit: u64,
    ) -> Vec<Range<u64>> {
        let first = self.first_index();
        let chain = self.shared.chain.lock();
        let ledgers = chain.ledgers.iter().enumerate();
        let ledgers = ledgers.map(|(place, ledger)| (chain.indexes_of(place), ledger.publish_max));
        let whole = ledgers.clone().filter(|(all, _)| first <= all.start && all.end <= limit);
        let time = time.or_else(|| whole.filter_map(|(_, latest)| latest).max());
        let compacted = (0..chain.indexes_of(0).start, None);
        let all = [compacted].into_iter().chain(ledgers);
        let wanted = all.filter(|(_, latest)| latest.is_none() || *latest >= time);
        wanted.map(|(all, _)| all.start.max(first)..all.end.min(limit)).collect()
    }

    /// Hides the messages before an index from reads by index, durably. Their ledgers are deleted once no
    /// subscription needs them, whatever retention says.
    pub async fn delete_before(&self, index: u64) -> Result<(), NumberedError> {
        let shared = &self.shared;
        let mut held = shared.record.lock().await;
        self.check_open()?;
        let mut chain = shared.chain.lock().clone();
        if index > chain.next_index {
            return Err(NumberedError::BeyondEnd { next: chain.next_index });
        }
        if index <= chain.kept_from_index {
            return Ok(());
        }
        chain.kept_from_index = index;
        self.check_owner(shared.record.write(&mut held, &chain).await.map_err(
            |error| match error {
                CasError::Conflict => ManagedLedgerError::Fenced.into(),
                CasError::Unknown(error) => ManagedLedgerError::Metadata(error).into(),
            },
        ))?;
        shared.chain.lock().kept_from_index = index;
        drop(held);
        // After a failure, the topic's next trim tries again.
        let _ = trim::trim(shared, false).await;
        Ok(())
    }
}
