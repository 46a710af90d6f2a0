//! The effects of the writer's machine and its settings.

use std::time::Duration;

use crate::domain::{BookieId, Entry, EntryId, LedgerId};
use crate::ledger::{Quorum, WriterEnd};

/// An instruction to the driver. Effects are performed in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriterEffect {
    /// Sends entries to a bookie.
    Send {
        bookie: BookieId,
        /// Sealed entries in id order, only those whose write set contains the bookie.
        entries: Vec<Entry>,
    },
    /// Reports that all entries up to `up_to` are committed.
    Confirmed {
        /// The last add confirmed.
        up_to: EntryId,
        /// Payload bytes of the ledger up to `up_to`.
        length: u64,
        /// Payload bytes of the entries confirmed by this effect.
        bytes: usize,
    },
    /// Sends the last add confirmed to the ensemble without an entry.
    WriteLac(EntryId),
    /// Chooses spares for these positions and calls [`super::WriterMachine::replace`].
    FindReplacements(Vec<usize>),
    /// Changes the record in metadata and calls [`super::WriterMachine::changed`].
    ChangeEnsemble {
        /// The first entry of the new ensemble.
        start: EntryId,
        /// Pairs of a replaced bookie and its replacement.
        replacements: Vec<(BookieId, BookieId)>,
    },
    /// Marks the ledger for repair: the writer will not send committed entries to this bookie again.
    ReportGap {
        bookie: BookieId,
        /// The lowest entry that it lacks.
        first: EntryId,
    },
    /// Reports the end of the writer. No effect follows.
    Ended(WriterEnd),
}

/// The result of an ensemble change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeOutcome {
    /// The last fragment in metadata has this ensemble.
    Done(Vec<BookieId>),
    /// The record was certainly not changed.
    NotDone,
    /// The ledger is no longer open.
    Deposed,
}

/// Settings that do not change during a writer's life.
#[derive(Clone, Debug)]
pub struct WriterSettings {
    pub ledger: LedgerId,
    pub quorum: Quorum,
    /// See [`crate::ledger::LedgerConfig::add_timeout`].
    pub add_timeout: Duration,
    /// See [`crate::ledger::LedgerConfig::explicit_last_add_confirmed_interval`].
    pub lac_interval: Duration,
}
