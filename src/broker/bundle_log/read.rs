//! Reads what the table points to. Each entry names what it holds, and every read compares that.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::format::{Change, Place};
use super::log::BundleLog;
use super::runs::Span;
use super::segment::{READS_MAX, failed};
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::domain::EntryId;
use crate::ledger::LedgerReader;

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

    async fn read_change(&self, place: Place) -> Result<Change, ManagedLedgerError> {
        let (reader, entry) = (self.reader(place.segment).await?, EntryId(place.entry.into()));
        let found = reader.read(entry, 1, 1, entry).await.map_err(failed)?;
        let found = found.first().ok_or_else(|| failed(format!("nothing is at {place:?}")))?;
        Change::from_entry(&found.payload).map_err(failed)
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
        let row = self.table.lock().rows.get(topic);
        let Some(place) = row.and_then(|row| row.record) else { return Ok(None) };
        self.read_content(topic, place).await.map(Some)
    }

    /// Returns the payloads of runs of a virtual ledger, in order.
    pub(super) async fn read_runs(
        &self,
        ledger: u64,
        spans: Vec<Span>,
    ) -> Result<Vec<Bytes>, ManagedLedgerError> {
        let read = |(numbers, place): Span| async move {
            match self.read_change(place).await? {
                Change::Append(run) | Change::Copy(run)
                    if run.ledger == ledger && numbers == (run.first..run.end()) =>
                {
                    Ok(run.payloads)
                }
                _ => Err(failed(format!("{place:?} does not hold {numbers:?} of ledger {ledger}"))),
            }
        };
        stream::iter(spans).map(read).buffered(READS_MAX).try_concat().await
    }
}
