//! A cache of entries read ahead for sequential readers.
//!
//! If a read starts where an earlier read of the same ledger ended, more of the run is read from
//! disk than was requested, and the rest is cached under its position in the entry log. A position
//! is written once and log ids are never reused, so a cached chunk never becomes wrong. The index
//! decides which position is current before every lookup. Storing an entry again, compaction and
//! removal therefore need no invalidation for correctness; chunks are only dropped to free memory.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;

use super::record::{RecordKind, split_any_record};
use super::storage::Run;
use crate::domain::{Entry, EntryId, LedgerId};
use crate::runtime::{Mutex, MutexGuard};
use crate::{invariant, reached};

/// The most that one disk read takes for a sequential reader: a whole run.
const READ_AHEAD_BYTES: u64 = 1024 * 1024;
/// A chunk takes at most one part in this many of the cache.
const CHUNKS_LEAST: u64 = 4;
/// The number of remembered read positions. Beyond it, the readers idle for the longest time are
/// treated as new.
const READERS_MAX: usize = 1024;
/// The memory of an entry in addition to its payload.
const ENTRY_OVERHEAD_BYTES: usize = 96;
/// The memory of a chunk in addition to its entries.
const CHUNK_OVERHEAD_BYTES: usize = 256;

/// Consecutive, verified entries from one stretch of an entry log.
pub(super) struct Chunk {
    entries: Vec<Entry>,
    bytes: usize,
}

impl Chunk {
    /// Returns the entries from `first` on.
    pub fn from(&self, first: EntryId) -> &[Entry] {
        let at = self.entries.partition_point(|entry| entry.entry < first);
        &self.entries[at..]
    }

    fn holds(&self, entry: EntryId) -> bool {
        self.entries.first().is_some_and(|first| first.entry <= entry)
            && self.entries.last().is_some_and(|last| entry <= last.entry)
    }
}

/// The origin of a chunk: ledger, log, offset of the stretch, first entry.
type Place = (LedgerId, u64, u64, EntryId);

/// A map that can remove its least recently inserted key.
struct Lru<K, V> {
    values: BTreeMap<K, (u64, V)>,
    order: BTreeMap<u64, K>,
    uses: u64,
}

impl<K: Ord + Copy, V> Lru<K, V> {
    const fn new() -> Self {
        Self { values: BTreeMap::new(), order: BTreeMap::new(), uses: 0 }
    }

    fn insert(&mut self, key: K, value: V) {
        self.uses += 1;
        self.order.insert(self.uses, key);
        self.values.insert(key, (self.uses, value));
    }

    fn remove(&mut self, key: K) -> Option<V> {
        let (used, value) = self.values.remove(&key)?;
        self.order.remove(&used);
        Some(value)
    }

    fn remove_oldest(&mut self) -> Option<V> {
        let key = *self.order.first_key_value()?.1;
        self.remove(key)
    }
}

struct Inner {
    chunks: Lru<Place, Arc<Chunk>>,
    bytes: usize,
    /// The positions at which reads ended. A read that starts at one of them is sequential.
    ends: Lru<(LedgerId, EntryId), ()>,
}

impl Inner {
    fn remove(&mut self, place: Place) {
        if let Some(chunk) = self.chunks.remove(place) {
            self.bytes -= chunk.bytes;
        }
    }
}

/// The cache. Holds at most `bytes_max` bytes and evicts the least recently used chunk first.
pub(super) struct ReadCache {
    inner: Mutex<Inner>,
    bytes_max: usize,
    hits: AtomicU64,
    misses: AtomicU64,
}

impl ReadCache {
    /// Creates a cache. With a size of 0 nothing is read ahead.
    pub const fn new(bytes_max: usize) -> Self {
        let inner = Inner { chunks: Lru::new(), bytes: 0, ends: Lru::new() };
        let (hits, misses) = (AtomicU64::new(0), AtomicU64::new(0));
        Self { inner: Mutex::new(inner), bytes_max, hits, misses }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    /// Returns the number of reads served from the cache and from disk. Both stay 0 if the cache is
    /// disabled.
    pub fn hits_and_misses(&self) -> (u64, u64) {
        (self.hits.load(Ordering::Relaxed), self.misses.load(Ordering::Relaxed))
    }

    /// Returns the approximate memory use.
    #[cfg(test)]
    pub fn bytes(&self) -> usize {
        self.lock().bytes
    }

    /// Returns the minimum number of bytes to read from disk for a read that starts here; 0 if the
    /// read is not sequential.
    pub fn begins(&self, ledger: LedgerId, first: EntryId) -> u64 {
        if self.bytes_max == 0 || self.lock().ends.remove((ledger, first)).is_none() {
            return 0;
        }
        READ_AHEAD_BYTES.min(self.bytes_max as u64 / CHUNKS_LEAST)
    }

    /// Remembers that a read ended just before entry `next`.
    pub fn ended(&self, ledger: LedgerId, next: EntryId) {
        if self.bytes_max == 0 {
            return;
        }
        let ends = &mut self.lock().ends;
        ends.remove((ledger, next));
        ends.insert((ledger, next), ());
        if ends.values.len() > READERS_MAX {
            ends.remove_oldest();
        }
    }

    /// Returns the cached chunk of the run's stretch that holds this entry.
    pub fn find(&self, run: &Run, entry: EntryId) -> Option<Arc<Chunk>> {
        if self.bytes_max == 0 {
            return None;
        }
        let mut inner = self.lock();
        let from = (run.ledger, run.log, run.offset, EntryId::FIRST);
        let to = (run.ledger, run.log, run.offset, entry);
        let mut kept = inner.chunks.values.range(from..=to).rev().take(CHUNKS_LEAST as usize);
        let found = kept.find(|(_, (_, chunk))| chunk.holds(entry)).map(|(place, _)| *place);
        let Some((place, chunk)) = found.and_then(|at| Some((at, inner.chunks.remove(at)?))) else {
            self.misses.fetch_add(1, Ordering::Relaxed);
            return None;
        };
        inner.chunks.insert(place, Arc::clone(&chunk));
        self.hits.fetch_add(1, Ordering::Relaxed);
        Some(chunk)
    }

    /// Caches the valid entries at the start of `records`, the unused remainder of a disk read. The
    /// first entry is `first`.
    pub fn fill(&self, run: &Run, first: EntryId, records: &[Bytes]) {
        // The copy allows the reader's buffer to be freed.
        let records = Bytes::from(records.concat());
        let mut entries = Vec::new();
        let (mut at, mut next, mut bytes) = (0, first, CHUNK_OVERHEAD_BYTES + records.len());
        while at < records.len() && next < run.end {
            let sound = split_any_record(&records, at)
                .filter(|(header, _)| header.kind == RecordKind::Entry)
                .map(|(header, payload)| (header.total_length(), header.into_entry(payload)))
                .filter(|(_, entry)| entry.verify(run.ledger, next).is_ok());
            let Some((length, entry)) = sound else {
                // The reader will read this entry from disk later and report the damage.
                reached!("bookie: damage met while reading ahead");
                break;
            };
            at += length;
            bytes += ENTRY_OVERHEAD_BYTES;
            next = next.next();
            entries.push(entry);
        }
        if entries.is_empty() || bytes > self.bytes_max {
            return;
        }
        reached!("bookie: entries read ahead");
        let place = (run.ledger, run.log, run.offset, first);
        let mut inner = self.lock();
        inner.remove(place);
        inner.bytes += bytes;
        inner.chunks.insert(place, Arc::new(Chunk { entries, bytes }));
        while inner.bytes > self.bytes_max {
            let Some(oldest) = inner.chunks.remove_oldest() else { break };
            inner.bytes -= oldest.bytes;
        }
        invariant!(inner.bytes <= self.bytes_max, "the read cache counts bytes it does not hold");
    }

    /// Drops the chunks of a ledger, because the ledger was removed or a cached entry is damaged.
    pub fn forget_ledger(&self, ledger: LedgerId) {
        self.forget(|(of, ..)| *of == ledger);
    }

    /// Drops the chunks of logs that are about to be removed.
    pub fn forget_logs(&self, logs: &[u64]) {
        self.forget(|(_, log, ..)| logs.contains(log));
    }

    fn forget(&self, goes: impl Fn(&Place) -> bool) {
        let mut inner = self.lock();
        let places: Vec<Place> =
            inner.chunks.values.keys().filter(|at| goes(at)).copied().collect();
        for place in places {
            inner.remove(place);
        }
    }
}
