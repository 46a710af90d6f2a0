//! Reads what the table points to. Each entry names what it holds, and every read compares that.
//!
//! Urgent collection deletes a segment right after copying from it. So a read that fails is repeated once if
//! the table has other places by then.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::try_join_all;
use tokio::sync::oneshot;

use super::format::{Change, Place};
use super::log::BundleLog;
use super::runs::Span;
use super::segment::failed;
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::domain::{Entry, EntryId};
use crate::ledger::LedgerReader;

/// A read of so few runs, as of a consumer that keeps up, does not wait behind the backlogs of others.
const DIRECT_RUNS_MAX: usize = 4;

impl BundleLog {
    async fn reader(&self, segment: u32) -> Result<Arc<LedgerReader>, ManagedLedgerError> {
        if let Some(reader) = self.readers.lock().get(&segment) {
            return Ok(Arc::clone(reader));
        }
        let ledger = self.table.lock().ledger_of(segment);
        let ledger = ledger.ok_or_else(|| failed(format!("segment {segment} was deleted")))?;
        let reader = Arc::new(self.services.ledgers.open(ledger).await.map_err(failed)?);
        self.readers.lock().insert(segment, Arc::clone(&reader));
        Ok(reader)
    }

    /// Reads the entry at a place, and the following ones up to `last` or about `bytes_max`.
    pub(super) async fn read_entries(
        &self,
        first: Place,
        last: u32,
        bytes_max: u32,
    ) -> Result<Vec<Entry>, ManagedLedgerError> {
        let (reader, count) = (self.reader(first.segment).await?, last - first.entry + 1);
        let (first, last) = (EntryId(first.entry.into()), EntryId(last.into()));
        reader.read(first, count, bytes_max, last).await.map_err(failed)
    }

    async fn read_change(&self, place: Place) -> Result<Change, ManagedLedgerError> {
        let found = self.read_entries(place, place.entry, 1).await?;
        let found = found.first().ok_or_else(|| failed(format!("nothing is at {place:?}")))?;
        Change::from_entry(&found.payload).map_err(failed)
    }

    /// Reads a change together with those that other topics wait for. Queues the place at once.
    fn read_queued(
        &self,
        place: Place,
    ) -> impl Future<Output = Result<Change, ManagedLedgerError>> + use<> {
        let (reply, answer) = oneshot::channel();
        // After the end this drops the reply.
        let _ = self.reads.send_unbounded((place, reply));
        async {
            let entry = answer.await.map_err(|_| failed("it has ended"))??;
            Change::from_entry(&entry).map_err(failed)
        }
    }

    /// Reads a record or a part of a value.
    pub(super) async fn read_content(
        &self,
        topic: &str,
        place: Place,
    ) -> Result<Bytes, ManagedLedgerError> {
        match self.read_change(place).await?.content() {
            Some((of, content)) if of == topic => Ok(content.clone()),
            _ => Err(failed(format!("{place:?} holds nothing of {topic}"))),
        }
    }

    /// Returns the record of a topic, if it exists.
    pub(in crate::broker) async fn read_record(
        &self,
        topic: &str,
    ) -> Result<Option<Bytes>, ManagedLedgerError> {
        let Some(place) = self.place_of_record(topic) else { return Ok(None) };
        let read = self.read_content(topic, place).await;
        if read.is_err()
            && let Some(moved) = self.place_of_record(topic).filter(|moved| *moved != place)
        {
            return self.read_content(topic, moved).await.map(Some);
        }
        read.map(Some)
    }

    fn place_of_record(&self, topic: &str) -> Option<Place> {
        let row = self.table.lock().rows.get(topic);
        row.and_then(|row| row.record)
    }

    /// Returns the payloads of runs of a virtual ledger, in order.
    pub(super) async fn read_runs(
        &self,
        ledger: u64,
        spans: Vec<Span>,
    ) -> Result<Vec<Bytes>, ManagedLedgerError> {
        let places = spans.iter().map(|(_, place)| *place);
        let changes = if spans.len() <= DIRECT_RUNS_MAX {
            try_join_all(places.map(|place| self.read_change(place))).await?
        } else {
            try_join_all(places.map(|place| self.read_queued(place))).await?
        };
        let mut payloads = Vec::new();
        for ((numbers, place), change) in spans.into_iter().zip(changes) {
            match change {
                Change::Append(run) | Change::Copy(run)
                    if run.ledger == ledger && numbers == (run.first..run.end()) =>
                {
                    payloads.extend(run.payloads);
                }
                _ => {
                    let wanted = format!("{numbers:?} of ledger {ledger}");
                    return Err(failed(format!("{place:?} does not hold {wanted}")));
                }
            }
        }
        Ok(payloads)
    }
}
