//! Virtual ledgers: they have an id, dense entry numbers and an end like other ledgers, but their entries
//! are in the log of the bundle. One exists as long as the record of its topic lists it.

use std::sync::Arc;

use bytes::Bytes;

use super::format::{Change, Entries};
use super::log::Waiter;
use super::runs::{Runs, Span};
use super::segment::failed;
use super::share::Share;
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::domain::{EntryId, LedgerId, Priority};
use crate::ledger::ClosedLedger;

/// Runs of one read. Each may cost a request to a bookie.
const READ_RUNS_MAX: usize = 128;

/// The writer of a virtual ledger. It fails only if bookies are full. Otherwise the log ends, and the topic
/// with it.
#[derive(Clone)]
pub(in crate::broker) struct VirtualWriter {
    share: Arc<Share>,
    ledger: LedgerId,
    entries: u32,
    bytes: u64,
}

impl VirtualWriter {
    /// Returns the writer of a new ledger, which must be listed before the first append.
    pub(in crate::broker) async fn create(share: &Arc<Share>) -> Result<Self, ManagedLedgerError> {
        let ledger = share.log.next_id(true).await?;
        Ok(Self { share: Arc::clone(share), ledger, entries: 0, bytes: 0 })
    }

    pub(in crate::broker) const fn ledger(&self) -> LedgerId {
        self.ledger
    }

    pub(in crate::broker) fn is_full(&self) -> bool {
        let config = &self.share.log.services.config.sharing;
        u64::from(self.entries) >= config.virtual_entries_max
            || self.bytes >= config.virtual_bytes_max
    }

    /// Appends payloads and returns the id of the first one.
    pub(in crate::broker) fn append(
        &mut self,
        payloads: Vec<Bytes>,
        priority: Priority,
    ) -> EntryId {
        let first = EntryId(self.entries.into());
        let bytes_max = self.share.log.services.config.sharing.log_entry_bytes;
        let total: usize = payloads.iter().map(Bytes::len).sum();
        self.bytes += total as u64;
        if total <= bytes_max {
            self.send(payloads, priority);
            return first;
        }
        let (mut run, mut bytes) = (Vec::new(), 0);
        for payload in payloads {
            if bytes + payload.len() > bytes_max {
                self.send(std::mem::take(&mut run), priority);
                bytes = 0;
            }
            bytes += payload.len();
            run.push(payload);
        }
        self.send(run, priority);
        first
    }

    fn send(&mut self, payloads: Vec<Bytes>, priority: Priority) {
        if payloads.is_empty() {
            return;
        }
        let run = Entries { ledger: self.ledger.0, first: self.entries, payloads };
        self.entries = run.end();
        let waiter = Waiter { holder: Some(Arc::clone(&self.share.holder)), reply: None, priority };
        // If the log has ended, the topic is told.
        let _ = self.share.log.requests.send_unbounded((Some(Change::Append(run)), waiter));
    }

    pub(in crate::broker) async fn close(&self) -> Result<ClosedLedger, ManagedLedgerError> {
        self.share.end_of(self.ledger).await
    }
}

impl Share {
    /// Returns whether the table takes another virtual ledger.
    pub(in crate::broker) fn has_room(&self) -> bool {
        self.log.table.lock().runs < self.log.services.config.sharing.table_runs_max
    }

    /// Returns the id for a ledger of the topic's own that follows virtual ones.
    pub(in crate::broker) async fn own_id(&self) -> Result<LedgerId, ManagedLedgerError> {
        self.log.next_id(false).await
    }

    fn with_runs<T>(
        &self,
        ledger: LedgerId,
        read: impl FnOnce(&Runs) -> T,
    ) -> Result<T, ManagedLedgerError> {
        let found = self.log.table.lock().ledgers.get(&ledger.0).map(read);
        found.ok_or_else(|| failed(format!("ledger {ledger} does not exist")))
    }

    /// Returns the end of a virtual ledger to which nothing more is appended.
    pub(in crate::broker) async fn end_of(
        &self,
        ledger: LedgerId,
    ) -> Result<ClosedLedger, ManagedLedgerError> {
        self.flush().await?;
        self.with_runs(ledger, |runs| ClosedLedger {
            ledger,
            last_entry: EntryId(runs.entries().into()).previous(),
            length: runs.all().iter().map(|run| u64::from(run.place.bytes)).sum(),
        })
    }

    /// Reads at least one and at most `entries_max` payloads from `first` on, of about `bytes_max`.
    pub(in crate::broker) async fn read(
        &self,
        ledger: LedgerId,
        first: EntryId,
        entries_max: u32,
        bytes_max: u32,
    ) -> Result<Vec<Bytes>, ManagedLedgerError> {
        let missing = || failed(format!("ledger {ledger} has no entry {first}"));
        let from = u32::try_from(first.0).map_err(|_| missing())?;
        let spans = self.spans(ledger, from, entries_max, bytes_max)?;
        let mut start = spans.first().ok_or_else(missing)?.0.start;
        let mut read = self.log.read_runs(ledger.0, spans.clone()).await;
        if read.is_err() {
            let moved = self.spans(ledger, from, entries_max, bytes_max)?;
            if !moved.starts_with(&spans) {
                start = moved.first().ok_or_else(missing)?.0.start;
                read = self.log.read_runs(ledger.0, moved).await;
            }
        }
        let skipped = from - start;
        Ok(read?.into_iter().skip(skipped as usize).take(entries_max as usize).collect())
    }

    /// Returns the runs that one read takes.
    fn spans(
        &self,
        ledger: LedgerId,
        from: u32,
        entries_max: u32,
        bytes_max: u32,
    ) -> Result<Vec<Span>, ManagedLedgerError> {
        let mut room = bytes_max.max(1);
        let is_wanted = |(numbers, place): &Span| {
            let has_room = room > 0;
            room = room.saturating_sub(place.bytes);
            has_room && numbers.start < from.saturating_add(entries_max)
        };
        self.with_runs(ledger, |runs| {
            runs.spans_from(from).take(READ_RUNS_MAX).take_while(is_wanted).collect()
        })
    }
}
