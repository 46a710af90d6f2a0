//! The history of ledgers that direct clients wrote, recovered and read.

use bytes::Bytes;

use crate::domain::Entry;
use crate::ledger::{ClosedLedger, Quorum, WriterEnd};

/// Everything that clients were told about one ledger.
#[derive(Debug, Default)]
pub struct LedgerTrial {
    /// The quorum that was requested, and the one in the record.
    pub quorums: Option<(Quorum, Quorum)>,
    pub appended: Vec<Bytes>,
    /// True once the writer was asked to close the ledger.
    pub is_closing: bool,
    /// The reports of the writer's end, each with `is_closing` at that time.
    pub writer_ends: Vec<(WriterEnd, bool)>,
    /// The results of closing and of all recoveries.
    pub ends: Vec<ClosedLedger>,
    /// Entries in the order of reading, from the first one on.
    pub read: Vec<Entry>,
}
