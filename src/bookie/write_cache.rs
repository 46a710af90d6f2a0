//! The write cache: entries that are in the journal and not yet in the index. One half receives
//! new entries while the other half is flushed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::Notify;

use super::journal::{JournalPosition, JournalPositions};
use super::record::RecordHeader;
use super::storage::{Run, RunBuilder};
use crate::domain::{AddBatch, Entry, EntryId, FormatLevel, LedgerId};
use crate::runtime::{Mutex, MutexGuard};
use crate::{invariant, reached};

/// The memory of an entry in addition to its payload.
const ENTRY_OVERHEAD_BYTES: usize = 96;

/// The place of a batch in a journal file.
struct BatchPlace {
    ledger: LedgerId,
    entries: usize,
    log: u64,
    offset: u64,
}

/// Entries by ledger, each ledger's in id order.
#[derive(Default)]
pub(super) struct Half {
    pub ledgers: BTreeMap<LedgerId, Vec<Entry>>,
    /// In the order of insertion.
    places: Vec<BatchPlace>,
    /// The ledgers whose entries do not match `places` one by one.
    unplaced: BTreeSet<LedgerId>,
    bytes: usize,
}

impl Half {
    /// Adds entries that must be written to the entry log.
    pub fn insert(&mut self, ledger: LedgerId, entries: &[Entry]) {
        self.unplaced.insert(ledger);
        self.merge(ledger, entries);
    }

    /// Returns the runs in journal files of the busy ledgers: those whose runs have at least
    /// `bytes_min` bytes on average. `level` is that of the journal's records.
    pub fn journal_runs(&self, bytes_min: u64, level: FormatLevel) -> Vec<Vec<Run>> {
        let mut busy = BTreeMap::new();
        for (ledger, entries) in &self.ledgers {
            if memory_of(entries) as u64 >= bytes_min && !self.unplaced.contains(ledger) {
                busy.insert(*ledger, (entries.iter(), RunBuilder::default()));
            }
        }
        if busy.is_empty() {
            return Vec::new();
        }
        for place in &self.places {
            let Some((entries, runs)) = busy.get_mut(&place.ledger) else { continue };
            let mut offset = place.offset;
            for entry in entries.take(place.entries) {
                let length = RecordHeader::of_entry(entry, level).total_length() as u32;
                runs.record(place.ledger, entry.entry, place.log, offset, length);
                offset += u64::from(length);
            }
        }
        let found = busy.into_iter().filter_map(|(ledger, (left, mut runs))| {
            invariant!(left.len() == 0, "entries of ledger {ledger} have no place in the journal");
            let runs = runs.finish();
            let bytes: u64 = runs.iter().map(|run| u64::from(run.length)).sum();
            (bytes >= bytes_min * runs.len() as u64).then_some(runs)
        });
        found.collect()
    }

    /// Adds entries. The usual case, ascending ids, is a plain append.
    fn merge(&mut self, ledger: LedgerId, entries: &[Entry]) {
        let kept = self.ledgers.entry(ledger).or_default();
        for entry in entries {
            self.bytes += entry.payload.len() + ENTRY_OVERHEAD_BYTES;
            if kept.last().is_none_or(|last| last.entry < entry.entry) {
                kept.push(entry.clone());
                continue;
            }
            self.unplaced.insert(ledger);
            match kept.binary_search_by_key(&entry.entry, |kept| kept.entry) {
                Ok(at) => {
                    // All copies of an entry are equal by protocol, except for the last add
                    // confirmed of a recovery add.
                    invariant!(
                        kept[at].payload == entry.payload && kept[at].length == entry.length,
                        "entry {ledger}:{} is added again with other bytes",
                        entry.entry
                    );
                    reached!("bookie: entry added again");
                    kept[at] = entry.clone();
                }
                Err(at) => kept.insert(at, entry.clone()),
            }
        }
    }

    /// Removes a deleted ledger.
    pub fn forget(&mut self, ledger: LedgerId) {
        if let Some(entries) = self.ledgers.remove(&ledger) {
            self.unplaced.insert(ledger);
            let bytes = memory_of(&entries);
            invariant!(bytes <= self.bytes, "a half of the write cache counts too few bytes");
            self.bytes -= bytes;
        }
    }

    pub fn is_empty(&self) -> bool {
        self.ledgers.is_empty()
    }

    /// Returns the approximate memory use.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    fn first_after(&self, ledger: LedgerId, entry: EntryId) -> Option<EntryId> {
        let kept = self.ledgers.get(&ledger)?;
        let at = kept.partition_point(|kept| kept.entry <= entry);
        kept.get(at).map(|kept| kept.entry)
    }

    /// Appends the consecutive entries from `first` to before `end` to `out`, within the limits.
    fn run(
        &self,
        ledger: LedgerId,
        first: EntryId,
        end: Option<EntryId>,
        budget: &mut ReadBudget,
        out: &mut Vec<Entry>,
    ) {
        let Some(kept) = self.ledgers.get(&ledger) else { return };
        let Ok(at) = kept.binary_search_by_key(&first, |kept| kept.entry) else { return };
        let mut wanted = first;
        for entry in &kept[at..] {
            let ended = entry.entry != wanted || end.is_some_and(|end| entry.entry >= end);
            if ended || !budget.take(entry.payload.len()) {
                return;
            }
            out.push(entry.clone());
            wanted = wanted.next();
        }
    }
}

/// Returns the bytes that entries take of a half.
pub(super) fn memory_of(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.payload.len() + ENTRY_OVERHEAD_BYTES).sum()
}

/// The remaining limits of a read. The first entry is always returned.
pub(super) struct ReadBudget {
    pub entries: u32,
    pub bytes: u64,
    started: bool,
}

impl ReadBudget {
    pub fn new(entries: u32, bytes: u32) -> Self {
        Self { entries: entries.max(1), bytes: u64::from(bytes), started: false }
    }

    /// Takes one entry of this payload size; returns false if it exceeds the limits.
    pub fn take(&mut self, payload: usize) -> bool {
        let payload = payload as u64;
        if self.entries == 0 || (self.started && payload > self.bytes) {
            return false;
        }
        self.started = true;
        self.entries -= 1;
        self.bytes = self.bytes.saturating_sub(payload);
        true
    }

    /// Returns whether no further entry fits.
    pub const fn is_spent(&self) -> bool {
        self.entries == 0 || (self.started && self.bytes == 0)
    }
}

/// A half being flushed, with the positions that become the journals' marks once the flush is
/// complete.
pub(super) struct FrozenHalf {
    pub half: Half,
    /// Everything before these positions is in this half or was flushed earlier.
    pub marks: JournalPositions,
}

/// Both halves; guarded by one lock.
pub(super) struct Halves {
    active: Half,
    frozen: Option<Arc<FrozenHalf>>,
    synced: JournalPositions,
    limit: usize,
}

impl Halves {
    /// Adds a batch that is synced at `offset` of a journal file to the active half.
    pub fn insert(&mut self, batch: &AddBatch, log: u64, offset: u64) {
        let AddBatch { ledger, ref entries, .. } = *batch;
        if batch.recovery {
            // It may replace a damaged copy, and a rebuilt index prefers entry logs.
            return self.active.insert(ledger, entries);
        }
        self.active.merge(ledger, entries);
        self.active.places.push(BatchPlace { ledger, entries: entries.len(), log, offset });
    }

    /// Moves the synced position of a journal. All entries before `position` must have been
    /// inserted. Returns whether a flush is due.
    pub fn set_synced(&mut self, journal: usize, position: JournalPosition) -> bool {
        self.synced.set(journal, position);
        self.active.bytes >= self.limit / 4 * 3
    }

    /// Returns the synced positions: everything before them is synced and inserted.
    pub const fn synced(&self) -> &JournalPositions {
        &self.synced
    }

    /// Returns the half being flushed; if there is none, freezes the active half. The marks are
    /// captured under the lock that guards insertion, so no entry before them can be outside the
    /// frozen half.
    pub fn freeze(&mut self) -> Arc<FrozenHalf> {
        if let Some(frozen) = &self.frozen {
            reached!("bookie: a failed flush is tried again first");
            return Arc::clone(frozen);
        }
        let half = std::mem::take(&mut self.active);
        let frozen = Arc::new(FrozenHalf { half, marks: self.synced.clone() });
        self.frozen = Some(Arc::clone(&frozen));
        frozen
    }

    /// Appends the consecutive entries from `first` on, from either half. Returns the first entry
    /// not found, and the next entry after it that is in the cache: a copy of that entry in the
    /// entry log may be older.
    pub fn run(
        &self,
        ledger: LedgerId,
        first: EntryId,
        budget: &mut ReadBudget,
        out: &mut Vec<Entry>,
    ) -> (EntryId, EntryId) {
        loop {
            let before = out.len();
            self.active.run(ledger, next_of(first, out), None, budget, out);
            if let Some(frozen) = &self.frozen {
                // If an entry is in both halves, the active half has the newer copy.
                let next = next_of(first, out);
                let end = self.active.first_after(ledger, next);
                frozen.half.run(ledger, next, end, budget, out);
            }
            if out.len() == before {
                let next = next_of(first, out);
                let frozen = self.frozen.as_ref().map(|frozen| &frozen.half);
                let later = [Some(&self.active), frozen]
                    .into_iter()
                    .flatten()
                    .filter_map(|half| half.first_after(ledger, next))
                    .min();
                return (next, later.unwrap_or(EntryId(i64::MAX)));
            }
        }
    }

    /// Removes a deleted ledger from the active half.
    pub fn forget(&mut self, ledger: LedgerId) {
        self.active.forget(ledger);
    }

    /// Returns whether entries of the ledger wait for a flush.
    pub fn holds(&self, ledger: LedgerId) -> bool {
        let frozen = self.frozen.as_ref().is_some_and(|f| f.half.ledgers.contains_key(&ledger));
        frozen || self.active.ledgers.contains_key(&ledger)
    }

    /// Returns the size of the entries that wait for a flush.
    pub fn bytes(&self) -> usize {
        self.active.bytes + self.frozen.as_ref().map_or(0, |frozen| frozen.half.bytes)
    }

    /// Returns whether no entries wait for a flush.
    pub fn is_empty(&self) -> bool {
        self.active.is_empty() && self.frozen.is_none()
    }
}

fn next_of(first: EntryId, out: &[Entry]) -> EntryId {
    out.last().map_or(first, |last| last.entry.next())
}

/// The write cache with its notifications.
pub(super) struct WriteCache {
    halves: Mutex<Halves>,
    limit: usize,
    /// Wakes the checkpointer.
    pub flush_wanted: Notify,
    /// Wakes the journals' writers; one element per journal.
    room: Vec<Notify>,
}

impl WriteCache {
    /// Creates an empty cache. Everything before `synced` is already flushed or is added by
    /// [`Self::fill`].
    pub fn new(limit: usize, synced: JournalPositions) -> Self {
        let room = synced.iter().map(|_| Notify::new()).collect();
        let halves = Halves { active: Half::default(), frozen: None, synced, limit };
        Self { halves: Mutex::new(halves), limit, flush_wanted: Notify::new(), room }
    }

    /// Installs the entries found by replay.
    pub fn fill(&mut self, half: Half) {
        self.lock().active = half;
    }

    /// Locks both halves. Must not be held across an await.
    pub fn lock(&self) -> MutexGuard<'_, Halves> {
        self.halves.lock()
    }

    /// Returns the size of the active half relative to the size that starts a flush.
    pub fn pressure(&self) -> f64 {
        self.lock().active.bytes as f64 / (self.limit / 4 * 3).max(1) as f64
    }

    pub fn has_room(&self) -> bool {
        self.lock().active.bytes < self.limit
    }

    /// Waits until the active half has room. Only the journal's writer may call this.
    pub async fn wait_for_room(&self, journal: usize) {
        while !self.has_room() {
            self.flush_wanted.notify_one();
            self.room[journal].notified().await;
        }
    }

    /// Wakes all writers, because one writer may leave room for others.
    fn tell_room(&self) {
        for writer in &self.room {
            writer.notify_one();
        }
    }

    /// Starts a flush; see [`Halves::freeze`].
    pub fn freeze(&self) -> Arc<FrozenHalf> {
        let frozen = self.lock().freeze();
        self.tell_room();
        frozen
    }

    /// Drops the frozen half once its entries are in the index.
    pub fn flushed(&self) {
        let frozen = self.lock().frozen.take();
        invariant!(frozen.is_some(), "a flush ended that never started");
        // The half can be large, so it is freed without the lock.
        drop(frozen);
        self.tell_room();
    }
}
