//! A ledger's record in metadata: its state and the bookies that hold it. Stored as JSON under
//! [`LedgerRecord::key`] and changed only by compare-and-set.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::domain::{BookieId, CreatorToken, EntryId, LedgerId};

/// The largest ensemble: sets of positions are 64-bit masks.
pub const ENSEMBLE_MAX: u32 = 64;

/// The immutable end of a closed ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClosedLedger {
    pub ledger: LedgerId,
    /// The last entry, [`EntryId::NONE`] if the ledger is empty.
    pub last_entry: EntryId,
    /// Payload bytes of the whole ledger.
    pub length: u64,
}

/// The replication of a ledger: `ensemble >= write >= ack >= 1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quorum {
    /// Number of bookies an open fragment is striped over (E).
    pub ensemble: u32,
    /// Copies of each entry (Qw).
    pub write: u32,
    /// Synced copies that complete an entry (Qa).
    pub ack: u32,
}

/// An invalid quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("quorum {ensemble}/{write}/{ack} is not ensemble >= write >= ack >= 1")]
pub struct QuorumError {
    pub ensemble: u32,
    pub write: u32,
    pub ack: u32,
}

impl Quorum {
    /// One synced copy, for a standalone node.
    pub const SINGLE: Self = Self { ensemble: 1, write: 1, ack: 1 };

    /// Creates a quorum if its numbers are consistent.
    pub const fn new(ensemble: u32, write: u32, ack: u32) -> Result<Self, QuorumError> {
        if ensemble >= write && write >= ack && ack >= 1 {
            Ok(Self { ensemble, write, ack })
        } else {
            Err(QuorumError { ensemble, write, ack })
        }
    }

    /// Returns the number of answers within a write set after which the remaining bookies cannot
    /// form an ack quorum: `Qw - Qa + 1`.
    pub const fn coverage(self) -> u32 {
        self.write - self.ack + 1
    }
}

/// The state of a ledger. It only moves forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "state")]
pub enum LedgerState {
    /// The writer may append.
    Open,
    /// A recovery is looking for the end. The writer can no longer close the ledger or change its
    /// ensemble.
    InRecovery,
    /// Immutable.
    Closed {
        /// The last entry, [`EntryId::NONE`] if the ledger is empty.
        last_entry: EntryId,
        /// Payload bytes of the whole ledger.
        length: u64,
    },
}

/// The entries from `first_entry` up to the next fragment, and the bookies that hold them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fragment {
    pub first_entry: EntryId,
    /// Distinct bookies in striping order. Up to `Qw - Qa` positions may be vacant
    /// ([`BookieId::vacancy`]).
    pub ensemble: Vec<BookieId>,
}

/// The record of a ledger in metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerRecord {
    /// Format version; always 1.
    pub format: u32,
    pub ledger: LedgerId,
    /// A random token drawn by the client that created the ledger. Bookies bind the ledger to it.
    pub creator: CreatorToken,
    pub quorum: Quorum,
    #[serde(flatten)]
    pub state: LedgerState,
    /// Fragments with increasing `first_entry`; the first begins at 0.
    pub fragments: Vec<Fragment>,
    /// Description for administrators and repair tools, for example `topic persistent://…`.
    pub purpose: String,
}

impl LedgerRecord {
    /// Key prefix of all ledger records.
    pub const PREFIX: &'static str = "/ledgers/";

    /// Returns the key of a ledger's record. Keys sort by id.
    pub fn key(ledger: LedgerId) -> String {
        format!("{}{:020}", Self::PREFIX, ledger.0)
    }

    /// Decodes a stored record. Fails with the reason if it is malformed.
    pub fn decode(value: &[u8]) -> Result<Self, String> {
        let record: Self = serde_json::from_slice(value).map_err(|error| error.to_string())?;
        record.check().map_err(str::to_owned)?;
        Ok(record)
    }

    /// Checks the rules that every record fulfils. Returns the first one that is violated.
    pub(super) fn check(&self) -> Result<(), &'static str> {
        let Quorum { ensemble, write, ack } = self.quorum;
        let (Some(first), Some(last)) = (self.fragments.first(), self.fragments.last()) else {
            return Err("it has no fragment");
        };
        let is_whole = |fragment: &Fragment| {
            let distinct: BTreeSet<_> = fragment.ensemble.iter().collect();
            fragment.ensemble.len() == ensemble as usize && distinct.len() == ensemble as usize
        };
        let has_ack_quorum = |fragment: &Fragment| {
            let vacancies = fragment.ensemble.iter().filter(|bookie| bookie.is_vacancy()).count();
            vacancies <= write.saturating_sub(ack) as usize
        };
        let rules = [
            (self.format == 1, "its format is unknown"),
            (Quorum::new(ensemble, write, ack).is_ok(), "its quorum is invalid"),
            (ensemble <= ENSEMBLE_MAX, "its ensemble is too large"),
            (first.first_entry == EntryId::FIRST, "its first fragment does not begin at 0"),
            (
                self.fragments.is_sorted_by(|a, b| a.first_entry < b.first_entry),
                "its fragments are out of order",
            ),
            (self.fragments.iter().all(is_whole), "an ensemble is not of distinct bookies"),
            (self.fragments.iter().all(has_ack_quorum), "an ensemble has too many vacancies"),
            (
                match self.state {
                    LedgerState::Closed { last_entry, .. } => last_entry.next() >= last.first_entry,
                    LedgerState::Open | LedgerState::InRecovery => true,
                },
                "it ends before its last fragment",
            ),
        ];
        rules.into_iter().find(|(holds, _)| !holds).map_or(Ok(()), |(_, rule)| Err(rule))
    }

    /// Returns the fragment that contains `entry`.
    pub fn fragment_of(&self, entry: EntryId) -> Option<&Fragment> {
        self.fragments.iter().rev().find(|fragment| fragment.first_entry <= entry)
    }

    /// Returns the bookies that hold `entry`: positions `(entry + k) mod E` for `k` in `0..Qw`.
    pub fn write_set(&self, fragment: &Fragment, entry: EntryId) -> Vec<BookieId> {
        let size = fragment.ensemble.len().max(1);
        let start = usize::try_from(entry.0.max(0)).unwrap_or(0);
        (0..self.quorum.write as usize)
            .filter_map(|k| fragment.ensemble.get((start + k) % size).copied())
            .collect()
    }
}
