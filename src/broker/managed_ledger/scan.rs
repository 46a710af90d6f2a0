//! Reads all entries for compaction: the last result, then the log after it. Does not use the caches
//! that serve consumers.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::any_ledger::AnyReader;
use super::compacted::{KeptEntry, run};
use super::compaction::CompactedLog;
use super::error::ManagedLedgerError;
use super::handle::ManagedLedger;
use super::shared::Shared;
use crate::domain::{EntryId, LedgerId, Position};

/// Entries and bytes of one read. Compaction handles them without a pause.
const ENTRIES_MAX: u32 = 1024;
const BYTES_MAX: u32 = 64 * 1024;

/// A pass over everything that a compaction must read.
pub(in crate::broker) struct Scan {
    shared: Arc<Shared>,
    /// The result of the last compaction, and its next entry.
    last: Option<(Arc<CompactedLog>, i64)>,
    next: Position,
    /// The last position of the log to read.
    end: Position,
    reader: Option<AnyReader>,
}

impl Scan {
    /// Returns the next entries; none at the end.
    pub(in crate::broker) async fn next(&mut self) -> Result<Vec<KeptEntry>, ManagedLedgerError> {
        if self.shared.record.closed.load(Ordering::Acquire) {
            return Err(ManagedLedgerError::Fenced);
        }
        if let Some((log, next)) = &mut self.last {
            if (*next as u64) < log.at.entries {
                let (entries, bytes) = (ENTRIES_MAX as usize, BYTES_MAX as usize);
                let found = run(&self.shared, log, *next, entries, bytes).await?;
                *next += found.len() as i64;
                return Ok(found);
            }
            self.last = None;
        }
        let before = Position::new(self.next.ledger, self.next.entry.previous());
        let (first, last, number) = {
            let chain = self.shared.chain.lock();
            let next = chain.next_entry(before).filter(|next| *next <= self.end);
            let Some(first) = next else { return Ok(Vec::new()) };
            let Some(ledger) = chain.get(first.ledger) else { return Ok(Vec::new()) };
            let last = EntryId(ledger.entries as i64 - 1);
            let last =
                if first.ledger == self.end.ledger { last.min(self.end.entry) } else { last };
            (first, last, ledger.first_number)
        };
        let reader = match self.reader.take().filter(|reader| reader.ledger() == first.ledger) {
            Some(reader) => reader,
            None => self.shared.open_reader(first.ledger).await?,
        };
        let count = u32::try_from(last.0 - first.entry.0 + 1).unwrap_or(u32::MAX);
        let found = reader.read(first.entry, count.min(ENTRIES_MAX), BYTES_MAX, last).await?;
        self.reader = Some(reader);
        self.next = Position::new(first.ledger, EntryId(first.entry.0 + found.len() as i64));
        let kept = |(entry, stored)| KeptEntry {
            position: Position::new(first.ledger, EntryId(entry)),
            number: number + entry as u64,
            kept: Vec::new(),
            compacted_at: None,
            stored,
        };
        Ok((first.entry.0..).zip(found).map(kept).collect())
    }
}

impl ManagedLedger {
    /// Begins a pass over the last result and the log up to `end`.
    pub(in crate::broker) fn scan(&self, end: Position) -> Scan {
        let last = self.compacted();
        let next = match &last {
            Some(log) => Position::new(log.at.horizon.ledger, log.at.horizon.entry.next()),
            None => Position::new(LedgerId(0), EntryId::FIRST),
        };
        let last = last.map(|log| (log, 0));
        Scan { shared: Arc::clone(self.shared()), last, next, end, reader: None }
    }
}
