//! Free disk space: the choice of journal and ledger directory for each ledger, and the requests
//! that the bookie still accepts.
//!
//! A ledger is stored in one directory, chosen by its id among the directories with enough space
//! when its first entries leave the write cache. It stays there even if the directory accepts no
//! new ledgers anymore, and moves to another directory only when almost no space is left.

use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};

use tokio::sync::Notify;

use super::ledger_state::LedgerState;
use super::storage::Placement;
use crate::domain::{KIBIBYTE, LedgerId, MEBIBYTE, Space};
use crate::reached;
use crate::runtime::Watched;

/// A full bookie takes messages again when it has a quarter more than `free_space_low_bytes`, or this much.
const RESUME_MARGIN_MAX: u64 = 64 * MEBIBYTE;
/// The free space is measured again after adds of this part of `free_space_low_bytes`.
const CHECK_PART: u64 = 16;
const CHECK_BYTES_MIN: u64 = 32 * KIBIBYTE;
const CHECK_BYTES_MAX: u64 = 16 * MEBIBYTE;
/// Garbage is collected eagerly below this many times `free_space_low_bytes`.
const SHORT_FACTOR: u64 = 2;

/// Returns the state of a directory with this much free space. It improves only when the free space exceeds
/// a limit by a margin. The last quarter of `low` is left to checkpoints, compaction and the index.
fn next(state: Space, free: u64, low: u64) -> Space {
    let limits = [(Space::Enough, low), (Space::Low, low / 2), (Space::Scarce, low / 4)];
    let is_reached = |(space, limit): &(Space, u64)| {
        let margin = if *space < state { (limit / 4).min(RESUME_MARGIN_MAX) } else { 0 };
        free >= limit.saturating_add(margin)
    };
    limits.into_iter().find(is_reached).map_or(Space::Exhausted, |(space, _)| space)
}

/// The state of a directory. A ledger directory that is full gets no new ledgers if another one has more
/// space.
struct Cell(AtomicU8);

impl Cell {
    fn get(&self) -> Space {
        Space::ALL[usize::from(self.0.load(Ordering::Relaxed))]
    }

    fn note(&self, free: u64, low: u64) {
        self.0.store(next(self.get(), free, low) as u8, Ordering::Relaxed);
    }
}

/// The state of all directories as of the last check.
pub(super) struct Spaces {
    journals: Vec<Cell>,
    ledgers: Vec<Cell>,
    low: u64,
    /// Free bytes of the ledger directory with the most.
    free: AtomicU64,
    /// The state of the whole bookie.
    state: Watched<Space>,
    /// Bytes of the adds accepted since the start.
    admitted: AtomicU64,
    /// Notified when so much was added that the free space must be measured again.
    pub check_wanted: Notify,
}

impl Spaces {
    /// Assumes enough space until the first check.
    pub fn new(journals: usize, ledger_directories: usize, low: u64) -> Self {
        let enough = |count: usize| (0..count.max(1)).map(|_| Cell(AtomicU8::new(0))).collect();
        Self {
            journals: enough(journals),
            ledgers: enough(ledger_directories),
            low,
            free: AtomicU64::new(0),
            state: Watched::default(),
            admitted: AtomicU64::new(0),
            check_wanted: Notify::new(),
        }
    }

    /// Updates the state with the free bytes of each journal directory and each ledger directory.
    pub fn note(&self, journals: &[u64], ledgers: &[u64]) {
        let cells = self.journals.iter().chain(&self.ledgers);
        for (cell, free) in cells.zip(journals.iter().chain(ledgers)) {
            cell.note(*free, self.low);
        }
        self.free.store(ledgers.iter().copied().max().unwrap_or(0), Ordering::Relaxed);
        let space = self.bookie();
        if self.state.get() == space {
            return;
        }
        self.state.set(space);
        match space {
            Space::Enough => tracing::info!(?journals, ?ledgers, "the bookie is writable again"),
            Space::Low => tracing::warn!(
                ?journals,
                ?ledgers,
                "the bookie is read-only: its disks are full, except for the reserve for cursors and deletions"
            ),
            Space::Scarce => tracing::error!(
                ?journals,
                ?ledgers,
                "the bookie is read-only, and its reserve for cursors is used up"
            ),
            Space::Exhausted => tracing::error!(
                ?journals,
                ?ledgers,
                "the bookie is read-only, and its whole reserve is used up"
            ),
        }
    }

    /// Counts an accepted add. Without this, fast publishers would use up the reserve between two
    /// checkpoints.
    pub fn admit(&self, bytes: u64) {
        let step = (self.low / CHECK_PART).clamp(CHECK_BYTES_MIN, CHECK_BYTES_MAX);
        let before = self.admitted.fetch_add(bytes, Ordering::Relaxed);
        if before % step + bytes >= step {
            self.check_wanted.notify_one();
        }
    }

    /// Waits until the state of the bookie is not `known`.
    pub async fn changed(&self, known: Space) {
        self.state.wait_until(|state| (*state != known).then_some(())).await;
    }

    /// Returns whether the bookie is full or soon will be.
    pub fn is_short(&self) -> bool {
        self.bookie().is_full() || self.free_bytes() < self.low.saturating_mul(SHORT_FACTOR)
    }

    /// Returns the state of the whole bookie: the worse of its best ledger directory and its best
    /// journal. The first ledger directory must keep some space because it holds the index and the
    /// checkpoint file.
    pub fn bookie(&self) -> Space {
        let best_of = |cells: &[Cell]| cells.iter().map(Cell::get).min().unwrap_or(Space::Enough);
        let first = match self.ledgers[0].get() {
            Space::Exhausted => Space::Low,
            Space::Scarce | Space::Low | Space::Enough => Space::Enough,
        };
        best_of(&self.ledgers).max(first).max(best_of(&self.journals))
    }

    /// Returns the free bytes of the ledger directory with the most; 0 before the first check.
    pub fn free_bytes(&self) -> u64 {
        self.free.load(Ordering::Relaxed)
    }

    /// Returns the state of one journal.
    pub fn of_journal(&self, journal: usize) -> Space {
        self.journals[journal].get()
    }

    /// Chooses the journal of a new ledger.
    pub fn choose_journal(&self, ledger: LedgerId) -> u8 {
        let chosen = choose(ledger, &self.journals);
        u8::try_from(chosen).unwrap_or(0)
    }

    /// Chooses the place of a ledger's entries and stores the choice in the ledger's state.
    pub fn place(&self, ledger: &LedgerState) -> Placement {
        let known = ledger.info().directory.map(usize::from);
        let directory = match known {
            Some(known) if self.takes_more(known) => known,
            _ => choose(ledger.id, &self.ledgers),
        };
        let moved = known.is_some_and(|known| known != directory);
        if moved {
            reached!("bookie: a ledger goes on in another directory");
        }
        if known != Some(directory) {
            ledger.info().directory = u8::try_from(directory).ok();
        }
        Placement { directory, moved }
    }

    /// Returns whether the directory accepts more entries of its own ledgers. If all directories
    /// are full, each is treated as accepting.
    fn takes_more(&self, directory: usize) -> bool {
        let is_spent = |cell: &Cell| cell.get() == Space::Exhausted;
        self.ledgers.get(directory).is_some_and(|cell| !is_spent(cell))
            || self.ledgers.iter().all(is_spent)
    }
}

/// Chooses the directory of a new ledger: the one with the best state, starting at the directory
/// that the ledger's id selects.
fn choose(ledger: LedgerId, folders: &[Cell]) -> usize {
    let count = folders.len();
    let first = spread(ledger, count);
    let in_turn = (0..count).map(|step| (first + step) % count);
    // `min_by_key` returns the first of equal elements.
    let chosen = in_turn.min_by_key(|at| folders[*at].get()).unwrap_or(0);
    if chosen != first {
        reached!("bookie: a new ledger passes by a directory that is nearly full");
    }
    chosen
}

/// Maps a ledger to a directory. Ids are consecutive, so they are mixed to spread ledgers that are
/// opened together.
fn spread(ledger: LedgerId, places: usize) -> usize {
    let mixed = ledger.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    usize::try_from(mixed % places.max(1) as u64).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bookie::ledger_state::{LedgerInfo, LedgerTable};
    use crate::domain::CreatorToken;

    const LOW: u64 = 1000;

    fn ledger(table: &LedgerTable, id: u64) -> std::sync::Arc<LedgerState> {
        table.find_or_create(LedgerId(id), LedgerInfo::new(CreatorToken(1), 0))
    }

    #[test]
    fn a_ledger_stays_and_new_ones_go_where_there_is_room() {
        let (spaces, table) = (Spaces::new(1, 2, LOW), LedgerTable::default());
        spaces.note(&[5000], &[5000, 5000]);
        let places: Vec<Placement> =
            (1..=100).map(|id| spaces.place(&ledger(&table, id))).collect();
        let firsts = places.iter().filter(|place| place.directory == 0).count();
        assert!((30..70).contains(&firsts), "{firsts} of 100");
        // Nearly full: existing ledgers stay, new ledgers go elsewhere, the bookie remains
        // writable.
        spaces.note(&[5000], &[5000, 900]);
        assert_eq!(spaces.bookie(), Space::Enough);
        for (id, place) in (1..=100).zip(&places) {
            assert_eq!(spaces.place(&ledger(&table, id)), *place);
        }
        assert!((101..200).all(|id| spaces.place(&ledger(&table, id)).directory == 0));
        spaces.note(&[5000], &[5000, 1100]);
        assert_eq!(spaces.place(&ledger(&table, 200)).directory, 0);
        // Almost no space left: the directory's ledgers move to the other directory, once.
        spaces.note(&[5000], &[5000, 200]);
        for id in 1..=100 {
            assert_eq!(spaces.place(&ledger(&table, id)).directory, 0);
            assert!(!spaces.place(&ledger(&table, id)).moved);
        }
        spaces.note(&[5000], &[900, 900]);
        assert_eq!(spaces.bookie(), Space::Low);
        spaces.note(&[5000], &[200, 5000]);
        assert_eq!(spaces.bookie(), Space::Low, "index and checkpoint file are in the first");
        spaces.note(&[200], &[5000, 5000]);
        assert_eq!(spaces.bookie(), Space::Exhausted);
        spaces.note(&[5000], &[200, 200]);
        assert_eq!(spaces.bookie(), Space::Exhausted);
        assert!(!spaces.place(&ledger(&table, 1)).moved, "nowhere to go");
    }

    #[test]
    fn each_state_is_left_only_beyond_a_margin() {
        let mut state = Space::Enough;
        for (free, expected) in [
            (1000, Space::Enough),
            (999, Space::Low),
            (499, Space::Scarce),
            (249, Space::Exhausted),
            (300, Space::Exhausted),
            (600, Space::Scarce),
            (1249, Space::Low),
            (1250, Space::Enough),
        ] {
            state = next(state, free, LOW);
            assert_eq!(state, expected, "{free}");
        }
    }
}
