//! Writing and reading a ledger of a chain, which is the topic's own or a virtual one.

use std::sync::Arc;

use bytes::Bytes;

use super::error::ManagedLedgerError;
use crate::broker::bundle_log::{Share, VirtualWriter};
use crate::domain::{EntryId, LedgerId, Priority};
use crate::ledger::{
    AppendRefused, CloseError, ClosedLedger, LedgerClient, LedgerReader, LedgerWriter,
};

fn storage(error: impl std::fmt::Display) -> ManagedLedgerError {
    ManagedLedgerError::Storage(error.to_string())
}

/// The writer of the last ledger. A clone only serves to close it.
#[derive(Clone)]
pub(in crate::broker) enum AnyWriter {
    Own(Arc<LedgerWriter>),
    Virtual(VirtualWriter),
}

impl AnyWriter {
    pub(super) const fn own(&self) -> Option<&Arc<LedgerWriter>> {
        match self {
            Self::Own(writer) => Some(writer),
            Self::Virtual(_) => None,
        }
    }

    pub(super) fn ledger(&self) -> LedgerId {
        match self {
            Self::Own(writer) => writer.ledger(),
            Self::Virtual(writer) => writer.ledger(),
        }
    }

    /// Returns whether the ledger must end before the limits of all ledgers.
    pub(super) fn ends_early(&self) -> bool {
        matches!(self, Self::Virtual(writer) if writer.is_full())
    }

    pub(super) fn append(
        &mut self,
        payloads: Vec<Bytes>,
        priority: Priority,
    ) -> Result<EntryId, AppendRefused> {
        match self {
            Self::Own(writer) => {
                writer.set_priority(priority);
                writer.append(payloads)
            }
            Self::Virtual(writer) => Ok(writer.append(payloads, priority)),
        }
    }

    pub(super) async fn close(&self) -> Result<ClosedLedger, CloseError> {
        match self {
            Self::Own(writer) => writer.close().await,
            // The log has ended, and its next owner decides the end.
            Self::Virtual(writer) => writer.close().await.map_err(|_| CloseError::InRecovery),
        }
    }
}

pub(super) enum AnyReader {
    Own(Box<LedgerReader>),
    Virtual(Arc<Share>, LedgerId),
}

impl AnyReader {
    pub(super) async fn open(
        ledgers: &LedgerClient,
        share: Option<&Arc<Share>>,
        ledger: LedgerId,
    ) -> Result<Self, ManagedLedgerError> {
        match share.filter(|_| ledger.is_virtual()) {
            Some(share) => Ok(Self::Virtual(Arc::clone(share), ledger)),
            None => Ok(Self::Own(Box::new(ledgers.open(ledger).await.map_err(storage)?))),
        }
    }

    pub(super) fn ledger(&self) -> LedgerId {
        match self {
            Self::Own(reader) => reader.ledger(),
            Self::Virtual(_, ledger) => *ledger,
        }
    }

    /// Returns the payloads of the entries that [`LedgerReader::read`] describes.
    pub(super) async fn read(
        &self,
        first: EntryId,
        entries_max: u32,
        bytes_max: u32,
        known_last: EntryId,
    ) -> Result<Vec<Bytes>, ManagedLedgerError> {
        match self {
            Self::Own(reader) => {
                let run = reader.read(first, entries_max, bytes_max, known_last).await;
                Ok(run.map_err(storage)?.into_iter().map(|entry| entry.payload).collect())
            }
            Self::Virtual(share, id) => share.read(*id, first, entries_max, bytes_max).await,
        }
    }
}
