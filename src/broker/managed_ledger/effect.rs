//! The limits and the effects of the machine that decides about appends.

use std::time::Duration;

use bytes::Bytes;

use super::pending::{AppendOutcome, Span};
use crate::domain::{EntryId, LedgerId};

#[derive(Clone, Debug)]
pub struct MachineLimits {
    /// Pending entries; more are refused.
    pub pending_max: usize,
    pub entries_max: u64,
    pub bytes_max: u64,
    /// The age at which a ledger with entries is rolled over.
    pub age_max: Duration,
}

/// An action for the driver.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Close the current ledger: its writer is alive and has nothing pending.
    CloseLedger(LedgerId),
    /// Recover the current ledger, whose writer ended, to decide its last entry.
    RecoverLedger(LedgerId),
    /// Create a ledger and list it in the record.
    Create,
    /// Entries of a ledger, starting at `first`, are committed.
    Committed {
        ledger: LedgerId,
        /// The id of the first entry.
        first: EntryId,
        /// The stored form, header included.
        payloads: Vec<Bytes>,
        span: Span,
        /// The first of them that is a message in a transaction.
        undecided: Option<EntryId>,
    },
    /// Outcomes, in the order of appending.
    Outcomes(Vec<AppendOutcome>),
    /// This owner has lost the log.
    Fenced(String),
}
