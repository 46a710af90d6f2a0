//! The reasons for which the state of a topic is not read or changed.

use crate::broker::managed_ledger::ManagedLedgerError;
use crate::domain::StorageFull;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(in crate::broker) enum StateError {
    /// Certainly not stored.
    #[error("refused: {0}")]
    Refused(&'static str),
    /// Storage failed. The change may be stored or not, until the value is put again.
    #[error("{0}")]
    Failed(String),
    /// Another owner has the value, so the topic must be given up here.
    #[error("another owner has the topic")]
    Ended,
    /// The stored value is not understood. Never reported as an absent value.
    #[error("damaged: {0}")]
    Damaged(String),
    /// A new value was not stored.
    #[error(transparent)]
    Full(StorageFull),
}

impl From<StateError> for ManagedLedgerError {
    fn from(error: StateError) -> Self {
        match error {
            StateError::Ended => Self::Fenced,
            StateError::Full(full) => Self::Full(full),
            other => Self::Storage(format!("the topic's state: {other}")),
        }
    }
}

impl From<ManagedLedgerError> for StateError {
    fn from(error: ManagedLedgerError) -> Self {
        match error {
            ManagedLedgerError::Fenced => Self::Ended,
            ManagedLedgerError::Full(full) => Self::Full(full),
            other => Self::Failed(other.to_string()),
        }
    }
}
