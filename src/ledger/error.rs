//! Errors of the ledger client.

use crate::domain::{EntryId, LedgerId, ReadError, StorageFull};
use crate::metadata::MetadataError;

/// A ledger could not be created.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CreateError {
    /// Too few bookies accept writes.
    #[error("need {needed} bookies, {available} take writes")]
    NotEnoughBookies {
        /// The ack quorum; the write quorum if the cluster never had so many bookies.
        needed: u32,
        available: u32,
    },
    /// The writable bookies are in too few racks.
    #[error("no choice of the bookies that take writes puts every entry in {needed} racks")]
    NotEnoughRacks {
        /// Racks required in every write set.
        needed: u32,
    },
    #[error(transparent)]
    Full(#[from] StorageFull),
    /// The metadata store failed. A record without entries may exist.
    #[error(transparent)]
    Metadata(MetadataError),
}

impl From<MetadataError> for CreateError {
    fn from(error: MetadataError) -> Self {
        match error {
            MetadataError::Full => Self::Full(StorageFull::Metadata),
            error => Self::Metadata(error),
        }
    }
}

/// `append` was refused; no payload was taken.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendRefused {
    /// The writer has ended or is closing.
    #[error("the writer of ledger {0} has ended")]
    Ended(LedgerId),
    /// Too much is pending. Retry after the next confirmation.
    #[error("the window of ledger {0} is full")]
    WindowFull(LedgerId),
}

/// The reason why a writer ended. Entries up to the last confirmed one are committed. The outcome
/// of later entries is **unknown** until the ledger is recovered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WriterEnd {
    /// Closed by its owner; nothing was pending.
    #[error("closed")]
    Closed,
    /// Another owner fenced the ledger: this writer was deposed.
    #[error("fenced by another owner")]
    Fenced,
    /// So many bookies failed that an entry cannot complete.
    #[error("not enough bookies answer: {0}")]
    NotEnoughBookies(String),
    /// An entry did not complete in time.
    #[error("entry {0} was not complete in time")]
    TimedOut(EntryId),
}

/// A writer could not close its ledger.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CloseError {
    /// Recovery of the ledger has begun: the writer was deposed.
    #[error("the ledger is in recovery")]
    InRecovery,
    /// Another client closed the ledger at a different end.
    #[error("the ledger was closed at {last_entry} by someone else")]
    ClosedElsewhere { last_entry: EntryId },
    /// The record was deleted.
    #[error("the ledger's record is gone")]
    Deleted,
    /// The metadata store failed. The ledger may or may not be closed: recover it before relying on
    /// its end.
    #[error(transparent)]
    Metadata(#[from] MetadataError),
}

/// A read returned no entry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LedgerReadError {
    #[error("ledger {0} does not exist")]
    NoLedger(LedgerId),
    /// The entry is not confirmed.
    #[error("entry {asked} is beyond the last confirmed {last_confirmed}")]
    BeyondEnd {
        asked: EntryId,
        /// The last readable entry.
        last_confirmed: EntryId,
    },
    /// No replica returned a good copy. `last` is *absent* or *corrupt* only if every replica
    /// answered so; otherwise it is the error of a replica that may still have a good copy.
    #[error("no replica of {ledger}:{entry} answered well: {last}")]
    NoGoodReplica {
        ledger: LedgerId,
        entry: EntryId,
        /// The most significant answer.
        last: ReadError,
    },
    #[error(transparent)]
    Metadata(#[from] MetadataError),
}

/// The end of the ledger could not be decided. The ledger stays in recovery and recovery may be
/// retried.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecoveryError {
    #[error("ledger {0} does not exist")]
    NoLedger(LedgerId),
    /// Too few bookies answered to fence the ledger or to decide about an entry.
    #[error("cannot decide about {entry} of ledger {ledger}: {detail}")]
    Undecidable {
        ledger: LedgerId,
        /// The undecided entry, [`EntryId::NONE`] while fencing.
        entry: EntryId,
        /// The answers of the bookies.
        detail: String,
    },
    /// Recovered entries could not be written to an ack quorum.
    #[error("cannot write back {entry} of ledger {ledger}: {detail}")]
    WriteBack {
        ledger: LedgerId,
        entry: EntryId,
        /// The answers of the bookies.
        detail: String,
    },
    #[error(transparent)]
    Metadata(#[from] MetadataError),
}

/// A ledger's record could not be deleted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeleteError {
    /// The metadata store failed. The record may or may not exist.
    #[error(transparent)]
    Metadata(#[from] MetadataError),
}
