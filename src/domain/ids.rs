//! Ids of bookies, ledgers and entries, and positions in a topic.

use serde::{Deserialize, Serialize};

/// The id of one incarnation of a bookie, drawn at random when its empty directories are
/// initialized. A bookie with a wiped or swapped disk gets a new id; the address is only its
/// current location.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct BookieId(pub u64);

impl BookieId {
    /// The highest ids are reserved, one for each position of the largest ensemble.
    const VACANCIES_FROM: u64 = u64::MAX - 63;

    /// Returns the placeholder for a position of an ensemble that has no bookie.
    pub const fn vacancy(position: usize) -> Self {
        Self(Self::VACANCIES_FROM + position as u64)
    }

    /// Returns whether this is a placeholder. It never stores an entry.
    pub const fn is_vacancy(self) -> bool {
        self.0 >= Self::VACANCIES_FROM
    }
}

impl std::fmt::Display for BookieId {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.is_vacancy() {
            return formatter.write_str("none");
        }
        write!(formatter, "{:016x}", self.0)
    }
}

/// A random token drawn by the creator of a ledger and stored in the ledger's record. A bookie
/// binds a ledger to the first token it receives and refuses any other, so two ledgers created with
/// the same id cannot mix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CreatorToken(pub u64);

/// The id of a ledger: a number of one counter for the whole cluster, or an id from the block of such a
/// number. Never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LedgerId(pub u64);

impl LedgerId {
    /// The first id of the first block. The counter stays below it.
    const BLOCKS_FROM: u64 = 1_000_000_000_000;
    const BLOCK_IDS: u64 = 10_000;

    /// Returns the ids that this number of the counter stands for if it is not used itself. Later numbers
    /// have higher ones.
    pub const fn block(self) -> std::ops::Range<u64> {
        let first = Self::BLOCKS_FROM + self.0 * Self::BLOCK_IDS;
        first..first + Self::BLOCK_IDS
    }

    /// Returns the number of the counter from which this id comes.
    pub const fn counted(self) -> u64 {
        match self.0.checked_sub(Self::BLOCKS_FROM) {
            Some(above) => above / Self::BLOCK_IDS,
            None => self.0,
        }
    }

    /// Returns whether the ledger exists only in the log of a bundle: the odd ids of blocks do.
    pub const fn is_virtual(self) -> bool {
        self.0 >= Self::BLOCKS_FROM && self.0 % 2 == 1
    }
}

impl std::fmt::Display for LedgerId {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(formatter)
    }
}

/// The position of an entry in its ledger, without gaps from 0. [`EntryId::NONE`] (-1) means "no
/// entry yet"; for example, it is the last add confirmed of an empty ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EntryId(pub i64);

impl EntryId {
    pub const NONE: Self = Self(-1);
    pub const FIRST: Self = Self(0);

    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// Returns the previous id; [`EntryId::NONE`] for the first entry.
    pub const fn previous(self) -> Self {
        Self(self.0 - 1)
    }
}

impl std::fmt::Display for EntryId {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(formatter)
    }
}

/// The position of an entry in a topic's chain of ledgers. Ledger ids increase along the chain, so
/// positions are totally ordered within a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Position {
    pub ledger: LedgerId,
    /// The entry in the ledger; [`EntryId::NONE`] is the position before the ledger's first entry.
    pub entry: EntryId,
}

impl Position {
    pub const fn new(ledger: LedgerId, entry: EntryId) -> Self {
        Self { ledger, entry }
    }
}

impl std::fmt::Display for Position {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}:{}", self.ledger, self.entry)
    }
}
