//! Requests to a bookie and their answers, shared by bookies, the protocol between nodes, and the
//! ledger client. Rules: `docs/internals/ledger_protocol.md`.

use super::{BookieId, CreatorToken, Entry, EntryId, LedgerId, Priority};

/// Entries of one ledger, sent to one bookie together. They need not be contiguous (striping).
#[derive(Clone, Debug)]
pub struct AddBatch {
    pub ledger: LedgerId,
    /// The ledger's creator. A bookie that has bound the ledger to another creator refuses the
    /// batch.
    pub creator: CreatorToken,
    /// Set for recovery and repair adds, which a fence does not refuse.
    pub recovery: bool,
    /// The claim to the reserve of a full bookie.
    pub priority: Priority,
    /// The entries in id order, already sealed.
    pub entries: Vec<Entry>,
}

/// The reason why a bookie did not store entries. Only `Fenced`, `WrongCreator`, `Deleted` and
/// `Damaged` guarantee that this request did not store them; with all others the outcome is
/// unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddError {
    /// The ledger is fenced, and this is not a recovery add.
    #[error("the ledger is fenced")]
    Fenced,
    /// The bookie has bound the ledger to another creator.
    #[error("the ledger was created by another client")]
    WrongCreator,
    /// The ledger was deleted. Its tombstone refuses adds forever.
    #[error("the ledger was deleted")]
    Deleted,
    /// The entry was damaged in transit.
    #[error("the entry is damaged: {0}")]
    Damaged(String),
    /// The bookie accepts no writes because a disk is nearly full or an operator is draining it.
    #[error("the bookie is read-only")]
    ReadOnly,
    /// A queue or cache is full; retry later or elsewhere.
    #[error("the bookie is overloaded")]
    Overloaded,
    /// The journal has failed. The bookie accepts no writes until restarted.
    #[error("the bookie's journal is poisoned: {0}")]
    Poisoned(String),
    /// The bookie could not be reached, or the connection failed before the answer.
    #[error("the bookie is unreachable: {0}")]
    Unreachable(String),
}

/// The answer to one [`AddBatch`]. Success means that all of its entries are on synced storage.
#[derive(Clone, Debug)]
pub struct AddAnswer {
    pub bookie: BookieId,
    pub ledger: LedgerId,
    /// The entries of the batch.
    pub entries: Vec<EntryId>,
    pub result: Result<(), AddError>,
}

/// The receiver of answers to adds. Called exactly once per batch, from any task and also during the
/// add, by a caller that holds no lock. Must return quickly.
pub trait AddSink: Send + Sync {
    fn answered(&self, answer: AddAnswer);
}

/// A request to read consecutive entries from one bookie.
#[derive(Clone, Copy, Debug)]
pub struct ReadRequest {
    pub ledger: LedgerId,
    pub creator: CreatorToken,
    pub first: EntryId,
    /// The maximum number of entries, at least 1.
    pub entries_max: u32,
    /// The maximum number of payload bytes; the first entry is always returned.
    pub bytes_max: u32,
    /// Fences the ledger durably before the lookup. Set by recovery reads.
    pub fence: bool,
}

/// The reason why a bookie returned no entries. *Absent*, *corrupt* and *unknown* are separate
/// because only `Absent` is a promise about the past.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The bookie has all of its data, and the first requested entry is not part of it.
    #[error("the bookie does not hold the entry")]
    Absent,
    /// The bookie holds the entry, but the copy is damaged.
    #[error("the bookie's copy is damaged: {0}")]
    Corrupt(String),
    /// The bookie cannot determine the answer, because it is starting, data may be lost, or the
    /// lookup failed.
    #[error("the bookie cannot determine the answer: {0}")]
    Unknown(String),
    /// The ledger was deleted: metadata had no record of it once.
    #[error("the ledger was deleted")]
    Deleted,
    /// The bookie has bound the ledger to another creator.
    #[error("the ledger was created by another client")]
    WrongCreator,
    /// A queue is full; retry later or elsewhere.
    #[error("the bookie is overloaded")]
    Overloaded,
    /// The bookie could not be reached, or the connection failed before the answer.
    #[error("the bookie is unreachable: {0}")]
    Unreachable(String),
}

/// The end of a ledger as known to one bookie.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastAddConfirmed {
    /// The highest last add confirmed received, with an entry or separately; [`EntryId::NONE`] if
    /// none.
    pub last_add_confirmed: EntryId,
    /// The highest entry stored; [`EntryId::NONE`] if none.
    pub last_entry: EntryId,
    /// The ledger is durably fenced on this bookie.
    pub fenced: bool,
}
