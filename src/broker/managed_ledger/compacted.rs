//! Reads of a topic whose log was compacted: the newest message of each key, then the log.
//!
//! An entry of a compacted ledger is a [`Head`] with its length, followed by the entry as it is
//! stored in the log. A batch without some of its messages has a new payload.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use prost::Message;

use super::compaction::CompactedLog;
use super::error::ManagedLedgerError;
use super::handle::ManagedLedger;
use super::read::{self, StoredEntry};
use super::shared::Shared;
use crate::domain::{EntryId, LedgerId, Position, WallTime};

/// The origin of an entry in a compacted ledger.
#[derive(Clone, PartialEq, Eq, Message)]
struct Head {
    #[prost(uint64, tag = "1")]
    ledger: u64,
    #[prost(uint64, tag = "2")]
    entry: u64,
    /// The entry's sequence number.
    #[prost(uint64, tag = "3")]
    number: u64,
    /// The messages that are left of a batch, as a bit set. Empty: all.
    #[prost(fixed64, repeated, tag = "4")]
    kept: Vec<u64>,
    #[prost(uint64, optional, tag = "5")]
    compacted_at: Option<u64>,
}

/// An entry on its way into or out of a compacted ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::broker) struct KeptEntry {
    pub(in crate::broker) position: Position,
    pub(in crate::broker) number: u64,
    /// The messages that are left of a batch, as a bit set. Empty: all.
    pub(in crate::broker) kept: Vec<u64>,
    /// The time of its first compaction, if that has kept tombstones in it.
    pub(in crate::broker) compacted_at: Option<WallTime>,
    /// The entry as stored in the log, with its header.
    pub(in crate::broker) stored: Bytes,
}

impl KeptEntry {
    pub(in crate::broker) fn encode(&self) -> Bytes {
        let head = Head {
            ledger: self.position.ledger.0,
            entry: self.position.entry.0 as u64,
            number: self.number,
            kept: self.kept.clone(),
            compacted_at: self.compacted_at.map(|time| time.0),
        };
        let length = head.encoded_len();
        let mut encoded = BytesMut::with_capacity(length + 4 + self.stored.len());
        // Fails only without room.
        let _ = head.encode_length_delimited(&mut encoded);
        encoded.extend_from_slice(&self.stored);
        encoded.freeze()
    }

    pub(super) fn decode(mut entry: Bytes) -> Result<Self, ManagedLedgerError> {
        let damaged = |error: prost::DecodeError| {
            ManagedLedgerError::Storage(format!("an entry of a compacted ledger: {error}"))
        };
        let Head { ledger, entry: id, number, kept, compacted_at } =
            Head::decode_length_delimited(&mut entry).map_err(damaged)?;
        let position = Position::new(LedgerId(ledger), EntryId(id as i64));
        Ok(Self { position, number, kept, compacted_at: compacted_at.map(WallTime), stored: entry })
    }
}

/// Entries for a consumer that reads compacted.
#[derive(Debug, Default)]
pub(in crate::broker) struct CompactedRead {
    pub(in crate::broker) entries: Vec<StoredEntry>,
    /// By index of the entry, the messages that are left of a batch.
    pub(in crate::broker) kept: BTreeMap<usize, Vec<u64>>,
}

impl ManagedLedger {
    /// Reads entries at or after `from`, like [`ManagedLedger::read`], but from `begun` as far as that
    /// result reaches.
    pub(in crate::broker) async fn read_compacted(
        &self,
        begun: Option<Arc<CompactedLog>>,
        mut from: Position,
        entries_max: usize,
        bytes_max: usize,
    ) -> Result<CompactedRead, ManagedLedgerError> {
        let shared = self.shared();
        loop {
            let source = shared.compaction.lock().source(begun.clone(), from);
            if let Some(log) = source {
                let found = read_result(shared, &log, from, entries_max, bytes_max).await?;
                if !found.entries.is_empty() {
                    return Ok(found);
                }
                from = Position::new(log.at.horizon.ledger, log.at.horizon.entry.next());
            }
            let entries = read::read(shared, from, entries_max, bytes_max).await?;
            // Entries that were trimmed during the read are in the newest result.
            if shared.compaction.lock().source(None, from).is_none() {
                return Ok(CompactedRead { entries, kept: BTreeMap::new() });
            }
        }
    }

    /// Returns the last entry, and its number of messages if it is a batch. For a consumer that reads
    /// compacted, that is the last one left, and the messages are counted up to the last one left.
    pub(in crate::broker) async fn last_entry(
        &self,
        reads_compacted: bool,
    ) -> Result<Option<(Position, Option<u32>)>, ManagedLedgerError> {
        let shared = self.shared();
        let (last, is_kept) = {
            let chain = shared.chain.lock();
            let last = chain.last_message();
            (last, chain.contains(last))
        };
        let current = shared.compaction.lock().current().filter(|_| reads_compacted);
        let Some(log) = current.filter(|log| last <= log.at.horizon || !is_kept) else {
            let found = if is_kept { read::read(shared, last, 1, 1).await? } else { Vec::new() };
            let size = |entry: &StoredEntry| entry.is_batch.then_some(entry.message_count);
            return Ok(found.first().map(|entry| (entry.position, size(entry))));
        };
        if log.at.entries == 0 {
            return Ok(None);
        }
        let Some(last) = run(shared, &log, log.at.entries as i64 - 1, 1, 1).await?.pop() else {
            return Ok(None);
        };
        let entry = last.open(shared)?;
        let left = last_bit(&last.kept).map_or(entry.message_count, |last| last + 1);
        Ok(Some((entry.position, entry.is_batch.then_some(left))))
    }
}

impl KeptEntry {
    pub(super) fn open(&self, shared: &Shared) -> Result<StoredEntry, ManagedLedgerError> {
        let reads_up_to = shared.context.config.formats.reads_up_to;
        read::open_entry(self.position, self.number, self.stored.clone(), reads_up_to)
    }
}

fn last_bit(words: &[u64]) -> Option<u32> {
    let index = words.iter().rposition(|word| *word != 0)?;
    Some(index as u32 * 64 + 63 - words[index].leading_zeros())
}

async fn read_result(
    shared: &Shared,
    log: &CompactedLog,
    from: Position,
    entries_max: usize,
    bytes_max: usize,
) -> Result<CompactedRead, ManagedLedgerError> {
    let mut found = CompactedRead::default();
    let mut next = match log.take_end(from) {
        Some(next) => next,
        None => count_before(shared, log, |entry| entry.position < from).await?,
    };
    let (mut bytes, mut end) = (0, from);
    while (next as u64) < log.at.entries
        && found.entries.len() < entries_max
        && (found.entries.is_empty() || bytes < bytes_max)
    {
        let count = entries_max - found.entries.len();
        for entry in run(shared, log, next, count, bytes_max - bytes).await? {
            next += 1;
            bytes += entry.stored.len();
            end = Position::new(entry.position.ledger, entry.position.entry.next());
            let opened = entry.open(shared)?;
            if !entry.kept.is_empty() {
                found.kept.insert(found.entries.len(), entry.kept);
            }
            found.entries.push(opened);
        }
    }
    log.note_end(end, next);
    Ok(found)
}

/// Returns the position of the first entry of a result that ends after a message index, or the position
/// after the result.
pub(super) async fn position_of_index(
    shared: &Shared,
    log: &CompactedLog,
    index: u64,
) -> Result<Position, ManagedLedgerError> {
    let first = count_before(shared, log, |entry| entry.end_index() <= index).await?;
    if (first as u64) < log.at.entries
        && let Some(entry) = run(shared, log, first, 1, 1).await?.pop()
    {
        log.note_end(entry.position, first);
        return Ok(entry.position);
    }
    Ok(Position::new(log.at.horizon.ledger, log.at.horizon.entry.next()))
}

/// Counts the entries of a result that lie before a place in the log.
pub(super) async fn count_before(
    shared: &Shared,
    log: &CompactedLog,
    is_before: impl Fn(&StoredEntry) -> bool,
) -> Result<i64, ManagedLedgerError> {
    // Invariant: entries before `low` lie before the place, those from `high` on do not.
    let (mut low, mut high) = (0, log.at.entries as i64);
    while low < high {
        let middle = low + (high - low) / 2;
        let entry = run(shared, log, middle, 1, 1).await?.pop();
        let entry = entry.map(|entry| entry.open(shared)).transpose()?;
        if entry.is_some_and(|entry| is_before(&entry)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    Ok(low)
}

/// Reads consecutive entries of a result, at least one.
pub(super) async fn run(
    shared: &Shared,
    log: &CompactedLog,
    first: i64,
    entries_max: usize,
    bytes_max: usize,
) -> Result<Vec<KeptEntry>, ManagedLedgerError> {
    let failed = |error: String| ManagedLedgerError::Storage(error);
    let open = || async {
        let opened = shared.context.ledgers.open(log.at.ledger).await;
        opened.map_err(|error| failed(error.to_string()))
    };
    let reader = log.reader.get_or_try_init(open).await?;
    let count = u32::try_from(entries_max).unwrap_or(u32::MAX).max(1);
    let bytes = u32::try_from(bytes_max).unwrap_or(u32::MAX).max(1);
    let last = EntryId(log.at.entries as i64 - 1);
    let run = reader.read(EntryId(first), count, bytes, last).await;
    let run = run.map_err(|error| failed(error.to_string()))?;
    run.into_iter().map(|entry| KeptEntry::decode(entry.payload)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_of_a_compacted_ledger_are_restored() {
        let entry = KeptEntry {
            compacted_at: Some(WallTime(1)),
            position: Position::new(LedgerId(3), EntryId(0)),
            number: 70,
            kept: vec![0, 0b100],
            stored: Bytes::from_static(b"stored"),
        };
        assert_eq!(KeptEntry::decode(entry.encode()).unwrap(), entry);
        assert!(KeptEntry::decode(Bytes::from_static(b"\x7f")).is_err());
        assert_eq!((last_bit(&entry.kept), last_bit(&[])), (Some(66), None));
    }
}
