//! Errors of managed ledgers.

use crate::domain::StorageFull;
use crate::metadata::MetadataError;

/// The reason a managed ledger could not be opened, read or changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ManagedLedgerError {
    /// No log of this name exists, and creating it was not requested.
    #[error("does not exist")]
    NotFound,
    /// A newer owner exists, or the log is closed.
    #[error("fenced by a newer owner or closed")]
    Fenced,
    #[error("storage: {0}")]
    Storage(String),
    /// Metadata failed; the change may or may not have been made.
    #[error("metadata: {0}")]
    Metadata(String),
    /// Nothing was changed.
    #[error(transparent)]
    Full(#[from] StorageFull),
}

impl From<MetadataError> for ManagedLedgerError {
    fn from(error: MetadataError) -> Self {
        match error {
            MetadataError::Full => Self::Full(StorageFull::Metadata),
            error => Self::Metadata(error.to_string()),
        }
    }
}

/// The reason a numbered read or change failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NumberedError {
    /// The entry was trimmed or never kept.
    #[error("the first number kept is {first}")]
    Trimmed { first: u64 },
    /// The entry is not committed yet.
    #[error("the next number is {next}")]
    BeyondEnd { next: u64 },
    /// The token is lower than the log's.
    #[error("the fencing token is {current}")]
    StaleToken { current: u64 },
    /// Numbers count the messages of aborted transactions, too.
    #[error("the topic has transactions, so it cannot be used as a stream")]
    HasTransactions,
    #[error(transparent)]
    Ledger(#[from] ManagedLedgerError),
}
