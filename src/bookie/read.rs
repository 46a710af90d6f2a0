//! Reading entries: from both halves of the write cache, then through the index from the read cache,
//! an entry log or a kept journal file.

use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::ledger_state::LedgerState;
use super::read_pace::{REST, ReadPace};
use super::record::{RecordKind, split_any_record};
use super::shared::Shared;
use super::storage::Run;
use super::write_cache::ReadBudget;
use crate::domain::{Entry, EntryId, ReadError, ReadRequest};
use crate::runtime::{DiskError, File};
use crate::{invariant, reached};

/// A lookup can return a log that was compacted or settled in the meantime; the next lookup then
/// returns the new place.
const ATTEMPTS_MAX: u32 = 3;

/// Reads consecutive entries from the first requested entry on.
pub(super) async fn read(
    shared: &Shared,
    ledger: &LedgerState,
    request: &ReadRequest,
) -> Result<Vec<Entry>, ReadError> {
    let ahead = shared.read_cache.begins(request.ledger, request.first);
    let result = read_run(shared, ledger, request, ahead).await;
    if let Ok(Some(last)) = result.as_ref().map(|entries| entries.last()) {
        let count = result.as_ref().map_or(0, Vec::len) as i64;
        invariant!(
            last.entry.0 - request.first.0 == count - 1,
            "a read from entry {} returns {count} entries up to {}",
            request.first,
            last.entry
        );
        shared.read_cache.ended(request.ledger, last.entry.next());
    }
    result
}

async fn read_run(
    shared: &Shared,
    ledger: &LedgerState,
    request: &ReadRequest,
    ahead: u64,
) -> Result<Vec<Entry>, ReadError> {
    let mut budget = ReadBudget::new(request.entries_max, request.bytes_max);
    let mut entries = Vec::new();
    let mut failed_attempts = 0;
    let mut pace = ReadPace::new(shared.config.read_step_bytes, shared.journal_load());
    loop {
        // The cache must be searched before the index: a flush adds runs to the index before it
        // empties the half, so in this order an entry is always found in at least one of the two.
        let (next, cached) =
            shared.cache.lock().run(request.ledger, request.first, &mut budget, &mut entries);
        if budget.is_spent() {
            return Ok(entries);
        }
        let found = shared.poison_on_error(shared.index.find(request.ledger, next));
        let run = match found {
            Ok(Some(run)) => Run { end: run.end.min(cached), ..run },
            Ok(None) => return absent(ledger, next, entries),
            Err(error) => return first_or(entries, ReadError::Unknown(error.to_string())),
        };
        match read_ahead(shared, &run, next, &mut budget, &mut entries) {
            Some(true) => continue,
            Some(false) => return Ok(entries),
            None => {}
        }
        let before = entries.len();
        // A read that has returned so much already is a large one, and gains nothing by the cache.
        let ahead = if u64::from(request.bytes_max) - budget.bytes >= ahead { 0 } else { ahead };
        match read_part(shared, &run, next, ahead, &mut pace, &mut budget, &mut entries).await {
            Ok(more) if !more || entries.len() == before => return Ok(entries),
            Ok(_) => failed_attempts = 0,
            Err(ReadError::Unknown(_)) if failed_attempts + 1 < ATTEMPTS_MAX => {
                reached!("bookie: read tried again");
                failed_attempts += 1;
            }
            Err(error) if entries.is_empty() => return Err(error),
            Err(_) => return Ok(entries),
        }
    }
}

fn first_or(entries: Vec<Entry>, error: ReadError) -> Result<Vec<Entry>, ReadError> {
    if entries.is_empty() { Err(error) } else { Ok(entries) }
}

fn absent(
    ledger: &LedgerState,
    next: EntryId,
    entries: Vec<Entry>,
) -> Result<Vec<Entry>, ReadError> {
    if !entries.is_empty() {
        return Ok(entries);
    }
    if ledger.info().maybe_incomplete {
        reached!("bookie: missing entry of a ledger that may be incomplete");
        let detail = format!("entry {next} may have been lost to damage");
        return Err(ReadError::Unknown(detail));
    }
    Err(ReadError::Absent)
}

/// Returns entries from the read cache: `None` if there are none, false if a limit of the request
/// was reached.
fn read_ahead(
    shared: &Shared,
    run: &Run,
    first: EntryId,
    budget: &mut ReadBudget,
    out: &mut Vec<Entry>,
) -> Option<bool> {
    let chunk = shared.read_cache.find(run, first)?;
    let before = out.len();
    let mut wanted = first;
    for entry in chunk.from(first).iter().take_while(|entry| entry.entry < run.end) {
        if entry.verify(run.ledger, wanted).is_err() {
            // The entry was valid when cached, so the memory is damaged. The copy on disk may be
            // valid.
            shared.read_cache.forget_ledger(run.ledger);
            break;
        }
        if !budget.take(entry.payload.len()) {
            return Some(false);
        }
        out.push(entry.clone());
        wanted = wanted.next();
    }
    (out.len() > before).then_some(!budget.is_spent())
}

/// Reads a part of a run with one disk read; the entries are slices of the buffer. With `ahead`
/// above 0 that many bytes are read if the pace allows, and the entries beyond the request's limits go
/// to the read cache. Returns false if a limit was reached.
async fn read_part(
    shared: &Shared,
    run: &Run,
    first: EntryId,
    ahead: u64,
    pace: &mut ReadPace,
    budget: &mut ReadBudget,
    out: &mut Vec<Entry>,
) -> Result<bool, ReadError> {
    let entries_max = if ahead > 0 { u32::MAX } else { budget.entries };
    let bytes_max = ahead.max(budget.bytes + budget.bytes / 8);
    let file = shared.logs.open(run.log).await.map_err(unknown)?;
    let whole @ (start, length, _) = run.part(first, entries_max, bytes_max);
    let is_cached = || file.is_cached(run.offset_of(start + length).saturating_sub(1));
    let (start, length, mut wanted) = loop {
        match pace.grant(length.into(), shared.journal_load(), is_cached) {
            Some(granted) if granted == u64::from(length) => break whole,
            Some(granted) => break run.part(first, entries_max, granted),
            None => {
                reached!("bookie: a large read waits for the journal");
                shared.runtime.clock.sleep(REST).await;
            }
        }
    };
    let pieces = read_records(shared, &file, run, start, start + length).await?;
    let (mut rest, mut at, mut left) = (&pieces[..], 0, length as usize);
    while wanted < run.end && left > 0 {
        if let [done, later @ ..] = rest
            && at == done.len()
        {
            (rest, at) = (later, 0);
        }
        let Some((header, payload)) = rest.first().and_then(|piece| split_any_record(piece, at))
        else {
            return corrupt(shared, run, wanted, "its header is damaged", out.is_empty());
        };
        let length = header.total_length();
        if wanted >= first {
            let entry = header.into_entry(payload);
            let sound = header.kind == RecordKind::Entry;
            if let Err(damage) = entry.verify(run.ledger, wanted) {
                return corrupt(shared, run, wanted, &damage.to_string(), out.is_empty());
            }
            if !sound {
                return Ok(false);
            }
            if !budget.take(entry.payload.len()) {
                if ahead > 0 {
                    let unused = [&[rest[0].slice(at..)], &rest[1..]].concat();
                    shared.read_cache.fill(run, wanted, &unused);
                }
                return Ok(false);
            }
            out.push(entry);
        }
        (at, left) = (at + length, left.saturating_sub(length));
        wanted = wanted.next();
    }
    Ok(!budget.is_spent())
}

fn unknown(error: DiskError) -> ReadError {
    ReadError::Unknown(error.to_string())
}

/// Reads the records of a run from `start` to `end`, in pieces.
async fn read_records(
    shared: &Shared,
    file: &File,
    run: &Run,
    start: u32,
    end: u32,
) -> Result<Vec<Bytes>, ReadError> {
    let offset = run.offset_of(start);
    let read = file.read_at(offset, (run.offset_of(end) - offset) as usize).await;
    // A journal file is reused only after its release, so this must be checked after the read.
    if run.is_in_journal() && !shared.kept.lock().holds(run.log) {
        reached!("bookie: journal file released during a read");
        shared.logs.close(run.log);
        return Err(ReadError::Unknown("the entries have moved".to_owned()));
    }
    Ok(run.without_gaps(start, end, &read.map_err(unknown)?))
}

/// Reports a damaged copy. If valid entries precede it, they are returned first and the reader's
/// next request finds the damage again.
fn corrupt(
    shared: &Shared,
    run: &Run,
    entry: EntryId,
    damage: &str,
    is_first: bool,
) -> Result<bool, ReadError> {
    if !is_first {
        return Ok(false);
    }
    // An entry log is truncated only after the index has stopped referring to its end.
    let is_elsewhere = |found: Option<Run>| found.is_none_or(|found| found.log != run.log);
    if !run.is_in_journal()
        && shared.index.find(run.ledger, entry.max(run.first)).is_ok_and(is_elsewhere)
    {
        return Err(ReadError::Unknown("the entries have moved".to_owned()));
    }
    reached!("bookie: damaged copy found by a read");
    shared.counters.corrupt_found.fetch_add(1, Ordering::Relaxed);
    shared.note_damaged(run.ledger);
    // A later check of the ledger must read from the disk.
    shared.read_cache.forget_ledger(run.ledger);
    let place = format!("{}, stretch at {}", shared.logs.path(run.log).display(), run.offset);
    Err(ReadError::Corrupt(format!("entry {}:{entry} in {place}: {damage}", run.ledger)))
}

/// Reads all entries of a run from the log. Fails if any entry is damaged.
pub(super) async fn read_whole_run(shared: &Shared, run: &Run) -> Result<Vec<Entry>, ReadError> {
    let mut entries = Vec::new();
    let mut next = run.first;
    let mut pace = ReadPace::new(shared.config.read_step_bytes, shared.journal_load());
    while next < run.end {
        let mut budget = ReadBudget::new(u32::MAX, u32::MAX);
        let mut part = Vec::new();
        read_part(shared, run, next, 0, &mut pace, &mut budget, &mut part).await?;
        let Some(last) = part.last() else {
            return Err(ReadError::Corrupt(format!("entry {}:{next} is missing", run.ledger)));
        };
        next = last.entry.next();
        entries.append(&mut part);
    }
    Ok(entries)
}
