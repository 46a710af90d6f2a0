//! Reads across ledgers: from the tail cache, from entries read ahead, then from bookies.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tokio::sync::oneshot;

use super::any_ledger::AnyReader;
use super::deleted::close_if_deleted;
use super::error::ManagedLedgerError;
use super::read_ahead::Following;
use super::shared::Shared;
use crate::broker::entry_header::EntryHeader;
use crate::broker::kafka::to_pulsar;
use crate::domain::{EntryAttributes, EntryId, FormatLevel, LedgerId, Position, WallTime};
use crate::reached;

/// Open ledger readers kept per topic.
const READERS_MAX: usize = 8;
/// A read of fewer entries, such as a redelivery, does not justify reading ahead.
const AHEAD_ENTRIES_MIN: usize = 17;
/// The size of a run that is read ahead.
const RUN_BYTES: u32 = 2 * 1024 * 1024;
const RUN_ENTRIES: u32 = 8 * 1024;
/// A read of virtual ledgers ends once it has this many entries. Each further step would wait for the
/// reads of all other topics in the bundle.
const VIRTUAL_ENTRIES_ENOUGH: usize = 100;
/// The decompressed size of Kafka's batches after which a read for another protocol ends.
const CONVERTED_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Entries examined together by a search by time.
const SEARCH_ENTRIES: i64 = 4096;

#[derive(Clone, Debug)]
pub struct StoredEntry {
    pub position: Position,
    /// The sequence number: entries ever committed before this one.
    pub number: u64,
    /// The index of its first message: messages ever committed before this entry.
    pub first_index: u64,
    pub message_count: u32,
    pub is_batch: bool,
    /// The broker's clock on receipt.
    pub broker_time: WallTime,
    pub publish_time: WallTime,
    pub attributes: EntryAttributes,
    pub client_bytes: Bytes,
}

impl StoredEntry {
    /// Returns the index after its last message.
    pub const fn end_index(&self) -> u64 {
        self.first_index + self.message_count as u64
    }

    /// Returns the payload as an entry of Pulsar's.
    pub fn pulsar_bytes(&self) -> Bytes {
        if !self.attributes.is_kafka {
            return self.client_bytes.clone();
        }
        // Batches are checked before they are stored. Otherwise the client reports a corrupt message.
        let converted = to_pulsar::convert(&self.client_bytes, self.first_index);
        converted.unwrap_or_else(|_| self.client_bytes.clone())
    }

    /// Takes the payload out, as an entry of Pulsar's.
    pub fn take_pulsar_bytes(&mut self) -> Bytes {
        match self.attributes.is_kafka {
            true => self.pulsar_bytes(),
            false => std::mem::take(&mut self.client_bytes),
        }
    }

    /// Shortens a read to the entries that may be converted at once. A few bytes of Kafka's can stand for
    /// megabytes.
    pub fn limit_conversion(entries: &mut Vec<Self>) {
        let mut bytes = 0;
        let is_enough = |entry: &Self| {
            if entry.attributes.is_kafka {
                bytes += to_pulsar::plain_bytes(&entry.client_bytes);
            }
            bytes >= CONVERTED_BYTES_MAX
        };
        // The last entry need not be decompressed to know that none follows.
        if let Some(last) = entries.iter().take(entries.len().saturating_sub(1)).position(is_enough)
        {
            entries.truncate(last + 1);
        }
    }
}

pub(super) async fn read(
    shared: &Shared,
    from: Position,
    entries_max: usize,
    bytes_max: usize,
) -> Result<Vec<StoredEntry>, ManagedLedgerError> {
    shared.expect_readers();
    let reads_up_to = shared.context.config.formats.reads_up_to;
    let mut stored = Vec::new();
    let mut bytes = 0;
    let mut next = from;
    while stored.len() < entries_max && (stored.is_empty() || bytes < bytes_max) {
        let before = Position::new(next.ledger, next.entry.previous());
        let (first, last, first_number) = {
            let chain = shared.chain.lock();
            let Some(first) = chain.next_entry(before) else { break };
            let Some(ledger) = chain.get(first.ledger) else { break };
            (first, EntryId(ledger.entries as i64 - 1), ledger.first_number)
        };
        let count = entries_max - stored.len();
        let room = bytes_max.saturating_sub(bytes).max(1);
        let payloads = match payloads(shared, first, last, count, room).await {
            Ok(payloads) => payloads,
            Err(error) => {
                Box::pin(close_if_deleted(shared, first.ledger)).await;
                return Err(error);
            }
        };
        stored.reserve(payloads.len());
        for (entry, payload) in (first.entry.0..).zip(payloads) {
            bytes += payload.len();
            let position = Position::new(first.ledger, EntryId(entry));
            let number = first_number + entry as u64;
            stored.push(open_entry(position, number, payload, reads_up_to)?);
            next = Position::new(first.ledger, EntryId(entry + 1));
        }
        if first.ledger.is_virtual() && stored.len() >= VIRTUAL_ENTRIES_ENOUGH {
            break;
        }
    }
    Ok(stored)
}

pub(super) fn open_entry(
    position: Position,
    number: u64,
    payload: Bytes,
    reads_up_to: FormatLevel,
) -> Result<StoredEntry, ManagedLedgerError> {
    let (header, client_bytes) = EntryHeader::split(payload, reads_up_to)
        .map_err(|error| ManagedLedgerError::Storage(format!("entry {position}: {error}")))?;
    Ok(StoredEntry {
        position,
        number,
        first_index: header.first_index,
        message_count: header.message_count,
        is_batch: header.is_batch,
        broker_time: header.broker_time,
        publish_time: header.publish_time,
        attributes: header.attributes,
        client_bytes,
    })
}

/// Returns at least one stored payload, starting at `first`, not past `last`.
async fn payloads(
    shared: &Shared,
    first: Position,
    last: EntryId,
    count: usize,
    bytes_max: usize,
) -> Result<Vec<Bytes>, ManagedLedgerError> {
    let count = count.min(usize::try_from(last.0 - first.entry.0 + 1).unwrap_or(1));
    let mut out = Vec::new();
    shared.context.cache.read(first.ledger, first.entry, count, bytes_max, &mut out);
    if !out.is_empty() {
        return Ok(out);
    }
    let out = shared.read_ahead.lock().take(first, count, bytes_max);
    if !out.is_empty() {
        return Ok(out);
    }
    let reader = reader(shared, first.ledger).await?;
    let following = shared.read_ahead.lock().take_following(first);
    let is_sequential = following.is_some();
    let reads_ahead = is_sequential || count >= AHEAD_ENTRIES_MIN;
    let run = if let Some(Following::Requested(run)) = following
        && let Ok(run) = run.await
    {
        reached!("managed ledger: a run was read ahead by a task");
        run
    } else {
        let entries = if reads_ahead { RUN_ENTRIES } else { count as u32 };
        read_run(&reader, first, entries, last).await?
    };
    let next = Position::new(first.ledger, EntryId(first.entry.0 + run.len() as i64));
    if reads_ahead && next.entry <= last && !shared.context.cache.holds(next) {
        let following =
            if is_sequential { request(shared, reader, next, last) } else { Following::Expected };
        shared.read_ahead.lock().add_following(next, following);
    }
    Ok(shared.read_ahead.lock().take_new(first, run, count, bytes_max))
}

/// Starts a task that reads the run at `first`.
fn request(shared: &Shared, reader: Arc<AnyReader>, first: Position, last: EntryId) -> Following {
    let (done, run) = oneshot::channel();
    shared.context.runtime.tasks.spawn("topic-read-ahead", async move {
        // After a failure the consumer's own read tries again and reports it.
        if let Ok(run) = read_run(&reader, first, RUN_ENTRIES, last).await {
            let _ = done.send(run);
        }
    });
    Following::Requested(run)
}

/// Reads at least one stored payload from bookies, starting at `first`, not past `last`.
async fn read_run(
    reader: &AnyReader,
    first: Position,
    entries_max: u32,
    last: EntryId,
) -> Result<Vec<Bytes>, ManagedLedgerError> {
    let entries = u32::try_from(last.0 - first.entry.0 + 1).unwrap_or(u32::MAX).min(entries_max);
    let run = reader.read(first.entry, entries, RUN_BYTES, last).await?;
    if run.is_empty() {
        return Err(ManagedLedgerError::Storage(format!("no entry at {first}")));
    }
    Ok(run)
}

async fn reader(shared: &Shared, ledger: LedgerId) -> Result<Arc<AnyReader>, ManagedLedgerError> {
    if let Some((_, reader)) = shared.readers.lock().iter().find(|(id, _)| *id == ledger) {
        return Ok(Arc::clone(reader));
    }
    let reader = Arc::new(shared.open_reader(ledger).await?);
    if !shared.record.closed.load(Ordering::Relaxed) {
        let mut readers = shared.readers.lock();
        readers.push_back((ledger, Arc::clone(&reader)));
        if readers.len() > READERS_MAX {
            readers.pop_front();
        }
    }
    Ok(reader)
}

/// Searches backwards, one ledger at a time, and skips ledgers whose smallest publish time is too
/// late. Publish times need not increase, so bisection would be wrong.
pub(super) async fn last_before(
    shared: &Shared,
    time: WallTime,
) -> Result<Option<Position>, ManagedLedgerError> {
    let ledgers = shared.chain.lock().ledgers.clone();
    for ledger in ledgers.iter().rev() {
        if ledger.publish_min.is_some_and(|earliest| earliest >= time) {
            continue;
        }
        let mut end = ledger.entries as i64;
        while end > 0 {
            let start = (end - SEARCH_ENTRIES).max(0);
            let mut found = None;
            let mut next = start;
            while next < end {
                let from = Position::new(ledger.id, EntryId(next));
                let count = usize::try_from(end - next).unwrap_or(1);
                let entries = read(shared, from, count, RUN_BYTES as usize).await?;
                // The ledger was trimmed meanwhile and the read continued in a later one.
                if entries.first().is_none_or(|entry| entry.position.ledger != ledger.id) {
                    return Ok(None);
                }
                next += entries.len() as i64;
                let earlier = entries.iter().rev().find(|entry| entry.publish_time < time);
                found = earlier.map(|entry| entry.position).or(found);
            }
            if found.is_some() {
                return Ok(found);
            }
            end = start;
        }
    }
    Ok(None)
}
