//! Writes the result of a compaction to a ledger of its own.

use std::sync::Arc;

use super::compacted::KeptEntry;
use super::compaction::Compacted;
use super::error::ManagedLedgerError;
use super::handle::ManagedLedger;
use crate::broker::writer_progress::WriterProgress;
use crate::domain::{EntryId, Position};
use crate::ledger::{LedgerWriter, WriterEvents};

/// An unfinished result.
pub(in crate::broker) struct ResultWriter {
    writer: LedgerWriter,
    progress: Arc<WriterProgress>,
}

fn failed(error: impl std::fmt::Display) -> ManagedLedgerError {
    ManagedLedgerError::Storage(format!("the compacted ledger: {error}"))
}

impl ResultWriter {
    pub(in crate::broker) async fn create(
        ledger: &ManagedLedger,
    ) -> Result<Self, ManagedLedgerError> {
        let context = ledger.context();
        let id = ledger.reserve_result().await?;
        let progress = Arc::new(WriterProgress::default());
        let purpose = format!("compaction of {}", ledger.name());
        let events: Arc<dyn WriterEvents> = Arc::<WriterProgress>::clone(&progress);
        let created = context.ledgers.create_reserved(id, ledger.quorum(), &purpose, events).await;
        let writer = created.map_err(failed)?;
        // Another owner deletes the ledgers it finds in the record. It may have done that before this
        // one existed.
        if let Err(error) = ledger.check_owned(None).await {
            let _ = context.ledgers.delete(id).await;
            return Err(error);
        }
        Ok(Self { writer, progress })
    }

    /// Stores entries. Returns when they are durable.
    pub(in crate::broker) async fn write(
        &self,
        entries: &[KeptEntry],
    ) -> Result<(), ManagedLedgerError> {
        if entries.is_empty() {
            return Ok(());
        }
        let payloads = entries.iter().map(KeptEntry::encode).collect();
        // Nothing else is pending, so the window is never full.
        let first = self.writer.append(payloads).map_err(failed)?;
        let last = EntryId(first.0 + entries.len() as i64 - 1);
        self.progress.wait_for(last).await.map_err(failed)
    }

    /// Closes the ledger. Returns the result for everything up to `horizon`.
    pub(in crate::broker) async fn finish(
        self,
        horizon: Position,
    ) -> Result<Compacted, ManagedLedgerError> {
        let closed = self.writer.close().await.map_err(failed)?;
        let entries = u64::try_from(closed.last_entry.0 + 1).unwrap_or(0);
        Ok(Compacted {
            ledger: closed.ledger,
            entries,
            bytes: closed.length,
            horizon,
            cleaned: None,
        })
    }
}
