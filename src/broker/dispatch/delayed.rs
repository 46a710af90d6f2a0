//! Entries that may not be delivered yet.
//!
//! Entries are grouped by the time to look at them again, as compressed bitmaps: about 3 bytes an entry.
//! The topic knows and stores when each is due (`src/broker/topic/delays.rs`), so looking again and
//! finding them after a restart or a takeover costs no reads of the log.

use std::collections::BTreeMap;

use roaring::RoaringBitmap;

use crate::domain::{EntryId, LedgerId, Position, WallTime};

/// Entries are delivered up to this long after their time.
const STEP_MS: u64 = 256;
/// Entries that are due later than this are looked at again half-way, so that groups stay few and large
/// for any delay.
const NEAR_MS: u64 = 5 * 60 * 1000;

#[derive(Debug)]
struct Group {
    entries: RoaringBitmap,
    first_due: WallTime,
}

#[derive(Debug, Default)]
pub(super) struct Delayed {
    groups: BTreeMap<(WallTime, LedgerId), Group>,
    entries: u64,
}

impl Delayed {
    /// Adds an entry that is due at `due`, later than `now`.
    pub(super) fn insert(&mut self, position: Position, due: WallTime, now: WallTime) {
        let group = self.groups.entry((look_at(due, now), position.ledger));
        let group =
            group.or_insert_with(|| Group { entries: RoaringBitmap::new(), first_due: due });
        group.first_due = group.first_due.min(due);
        if group.entries.insert(entry_of(position)) {
            self.entries += 1;
        }
    }

    /// Returns the number of entries.
    pub(super) const fn len(&self) -> u64 {
        self.entries
    }

    /// Returns the size of the index in bytes.
    pub(super) fn bytes(&self) -> u64 {
        self.groups.values().map(|group| group.entries.serialized_size() as u64).sum()
    }

    /// Returns the next time at which entries may be due.
    pub(super) fn next(&self) -> Option<WallTime> {
        self.groups.first_key_value().map(|((at, _), _)| *at)
    }

    /// Returns the time at which the first entry is due. Looks at every group.
    pub(super) fn first_due(&self) -> Option<WallTime> {
        self.groups.values().map(|group| group.first_due).min()
    }

    /// Removes and returns the next entry if it is time to look at it.
    pub(super) fn take(&mut self, now: WallTime) -> Option<Position> {
        let mut first = self.groups.first_entry().filter(|group| group.key().0 <= now)?;
        let ledger = first.key().1;
        let entry = first.get().entries.min();
        if let Some(entry) = entry {
            first.get_mut().entries.remove(entry);
            self.entries -= 1;
        }
        if first.get().entries.is_empty() {
            first.remove();
        }
        entry.map(|entry| Position::new(ledger, EntryId(i64::from(entry))))
    }
}

/// Returns the time to look at an entry again.
fn look_at(due: WallTime, now: WallTime) -> WallTime {
    let ahead = due.0.saturating_sub(now.0);
    if ahead <= NEAR_MS {
        // Rounded up: an entry is never early.
        return WallTime(due.0.div_ceil(STEP_MS).saturating_mul(STEP_MS));
    }
    let step = (ahead / 16).next_power_of_two();
    WallTime((now.0 + ahead / 2) / step * step)
}

/// Returns the number of an entry in its ledger; `ledger_entries_max` keeps ledgers below 2^32 entries.
fn entry_of(position: Position) -> u32 {
    u32::try_from(position.entry.0).unwrap_or(u32::MAX)
}
