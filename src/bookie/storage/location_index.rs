//! The index from entries to runs. It is derived data: the checkpoint file and the files that it
//! lists are enough to rebuild it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::Run;
use super::run::{RUN_KEY, run_key};
use crate::bookie::journal::JournalFileId;
use crate::bookie::record::u64_at;
use crate::domain::{EntryId, LedgerId};
use crate::runtime::{IndexChange, IndexError, Mutex, MutexGuard, OrderedIndex};
use crate::{invariant, reached};

const NUMBER_KEY: &[u8] = b"m";
const PAGE: usize = 256;

/// Decodes a pair. A malformed pair must be an error: if it were skipped, its entries would be
/// reported as absent.
fn decode(key: &Bytes, value: &Bytes) -> Result<Run, IndexError> {
    Run::decode(key, value).ok_or_else(|| {
        reached!("bookie: a pair of the index is not a run");
        IndexError { operation: "decode", detail: format!("{key:?} is not a run") }
    })
}

fn decode_all(pairs: &[(Bytes, Bytes)]) -> Result<Vec<Run>, IndexError> {
    pairs.iter().map(|(key, value)| decode(key, value)).collect()
}

/// The references to one entry log or journal file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::bookie) struct LogUse {
    pub runs: u64,
    /// Bytes of the runs' stretches; a trimmed run counts in full.
    pub bytes: u64,
}

/// A count and a checksum of all runs, to detect an index that lost or kept wrong runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Tally {
    runs: u64,
    /// The sum of the checksums of all pairs, modulo 2^64.
    sum: u64,
}

impl Tally {
    fn add(&mut self, run: &Run) {
        self.runs += 1;
        self.sum = self.sum.wrapping_add(Self::checksum(run));
    }

    fn remove(&mut self, run: &Run) {
        self.runs = self.runs.saturating_sub(1);
        self.sum = self.sum.wrapping_sub(Self::checksum(run));
    }

    fn checksum(run: &Run) -> u64 {
        let (key, value) = run.encode();
        u64::from(crc32c::crc32c_append(crc32c::crc32c(&key), &value))
    }
}

/// Statistics kept in memory.
#[derive(Default)]
struct Known {
    uses: BTreeMap<u64, LogUse>,
    /// Log and key of each run in a journal file, so that settling need not search the whole index.
    /// Bounded by `journal_keep_bytes`.
    in_journals: BTreeSet<(u64, LedgerId, EntryId)>,
    /// For each ledger with runs, an entry from which on it has none. New runs usually begin there, and
    /// searching the index for older ones costs more than adding them.
    ends: BTreeMap<LedgerId, EntryId>,
    tally: Tally,
}

/// The index. Only the checkpointer changes it.
pub(in crate::bookie) struct LocationIndex {
    index: OrderedIndex,
    known: Mutex<Known>,
}

impl LocationIndex {
    /// Wraps an open index. The caller must call `scan` next.
    pub fn new(index: OrderedIndex) -> Self {
        Self { index, known: Mutex::default() }
    }

    fn lock_known(&self) -> MutexGuard<'_, Known> {
        self.known.lock()
    }

    /// Returns the references to a log.
    pub fn log_use(&self, log: u64) -> LogUse {
        self.lock_known().uses.get(&log).copied().unwrap_or_default()
    }

    /// Returns the runs in a log, in the order of their keys.
    pub fn runs_in(&self, log: u64) -> Result<Vec<Run>, IndexError> {
        if log >= JournalFileId::FIRST_LOG {
            let all = (log, LedgerId(0), EntryId::FIRST)..(log + 1, LedgerId(0), EntryId::FIRST);
            let keys: Vec<_> = self.lock_known().in_journals.range(all).copied().collect();
            let find = |(_, ledger, first)| self.find(ledger, first).transpose();
            return keys.into_iter().filter_map(find).collect();
        }
        let mut runs = Vec::new();
        let mut from = (LedgerId(0), EntryId::FIRST);
        loop {
            let page = self.page(from.0, from.1)?;
            let Some(last) = page.last() else { return Ok(runs) };
            from = (last.ledger, last.first.next());
            runs.extend(page.into_iter().filter(|run| run.log == log));
        }
    }

    /// Returns the stored checkpoint number and tally. Indexes written by older versions have no
    /// tally.
    fn own_words(&self) -> Result<(u64, Option<Tally>), IndexError> {
        let Some(value) = self.index.get(NUMBER_KEY)? else { return Ok((0, None)) };
        let tally = match value.len() {
            8 => None,
            24 => Some(Tally { runs: u64_at(&value, 8), sum: u64_at(&value, 16) }),
            _ => {
                let detail = format!("{value:?} is not a number");
                return Err(IndexError { operation: "decode", detail });
            }
        };
        Ok((u64_at(&value, 0), tally))
    }

    /// Returns the number of the last checkpoint whose runs are all in the index; 0 for an empty
    /// index.
    pub fn number(&self) -> Result<u64, IndexError> {
        Ok(self.own_words()?.0)
    }

    /// Stores the checkpoint number with the tally of all runs. The tally is needed because sled
    /// reuses pages: an index that lost its newest metadata can combine the current number with an
    /// older tree that lacks runs.
    pub fn set_number(&self, number: u64) -> Result<(), IndexError> {
        let Tally { runs, sum } = self.lock_known().tally;
        let value = [number, runs, sum].map(u64::to_le_bytes).concat().into();
        self.index.apply(vec![IndexChange::Put { key: Bytes::from_static(NUMBER_KEY), value }])
    }

    /// Stores the current tally. Every change of runs must be followed by this or by `set_number`
    /// before the changes can become durable, which happens on a flush or when sled is closed.
    pub fn note_runs(&self) -> Result<(), IndexError> {
        self.set_number(self.number()?)
    }

    /// Makes all changes durable.
    pub async fn flush(&self) -> Result<(), IndexError> {
        self.index.flush().await
    }

    /// Returns the run that holds an entry.
    pub fn find(&self, ledger: LedgerId, entry: EntryId) -> Result<Option<Run>, IndexError> {
        if entry < EntryId::FIRST {
            return Ok(None);
        }
        let found = self.index.at_or_below(&run_key(ledger, entry))?;
        // The pair below the first run holds the number.
        let found = found.filter(|(key, _)| key.first() == Some(&RUN_KEY));
        let run = found.map(|(key, value)| decode(&key, &value)).transpose()?;
        Ok(run.filter(|run| run.holds(ledger, entry)))
    }

    /// Returns up to a page of runs from (ledger, entry) on, of any ledger.
    pub fn page(&self, ledger: LedgerId, entry: EntryId) -> Result<Vec<Run>, IndexError> {
        let pairs = self.index.range(&run_key(ledger, entry), b"s", PAGE)?;
        decode_all(&pairs)
    }

    /// Counts the references to each log and drops runs beyond the valid length of their log. Those
    /// were written by an incomplete checkpoint, and the journal still holds their entries. Fails
    /// if the runs do not match the stored tally.
    pub fn scan(&self, extents: &BTreeMap<u64, u64>) -> Result<(), IndexError> {
        *self.lock_known() = Known::default();
        let (_, promised) = self.own_words()?;
        let (mut found, mut dropped) = (Tally::default(), false);
        let mut from = (LedgerId(0), EntryId::FIRST);
        loop {
            let page = self.page(from.0, from.1)?;
            let Some(last) = page.last() else { break };
            from = (last.ledger, last.first.next());
            let mut changes = Vec::new();
            for run in &page {
                found.add(run);
                let end = run.end_offset();
                if extents.get(&run.log).is_some_and(|extent| end <= *extent) {
                    self.count(run, true);
                } else {
                    reached!("bookie: run of an unfinished checkpoint dropped");
                    changes.push(IndexChange::Remove { key: run_key(run.ledger, run.first) });
                }
            }
            if !changes.is_empty() {
                dropped = true;
                self.index.apply(changes)?;
            }
        }
        if let Some(promised) = promised.filter(|promised| *promised != found) {
            reached!("bookie: the index has not the runs it should have");
            let detail = format!("the index holds {found:?}, expected {promised:?}");
            return Err(IndexError { operation: "scan", detail });
        }
        if dropped { self.note_runs() } else { Ok(()) }
    }

    /// Inserts runs. Older runs are trimmed where they overlap, so that the newest copy of an entry
    /// is used.
    pub fn insert(&self, runs: &[Run]) -> Result<(), IndexError> {
        let mut pending = Vec::new();
        for run in runs {
            invariant!(
                run.base <= run.first && run.first < run.end && !run.strides.is_empty(),
                "a run without entries is added to the index: {run:?}"
            );
            let overlapping = self.overlapping(run)?;
            let (key, value) = run.encode();
            let put = IndexChange::Put { key, value };
            if overlapping.is_empty() {
                pending.push(put);
            } else {
                reached!("bookie: older run trimmed");
                // The next run may overlap the trimmed runs, so they must be stored first.
                pending.extend(self.trim(overlapping, run, put));
                self.index.apply(std::mem::take(&mut pending))?;
            }
            // Counted after the run that it replaces, which may have the same key.
            self.count(run, true);
            if pending.len() >= PAGE {
                self.index.apply(std::mem::take(&mut pending))?;
            }
        }
        self.index.apply(pending)
    }

    fn overlapping(&self, new: &Run) -> Result<Vec<Run>, IndexError> {
        let mut overlapping = Vec::new();
        if self.lock_known().ends.get(&new.ledger).is_none_or(|end| *end <= new.first) {
            return Ok(overlapping);
        }
        overlapping.extend(self.find(new.ledger, new.first)?);
        let mut from = new.first.next();
        let to = run_key(new.ledger, new.end);
        while from < new.end {
            let pairs = self.index.range(&run_key(new.ledger, from), &to, PAGE)?;
            let full = pairs.len() == PAGE;
            overlapping.extend(decode_all(&pairs)?);
            match overlapping.last() {
                Some(last) if full => from = last.first.next(),
                _ => break,
            }
        }
        Ok(overlapping)
    }

    /// Returns the changes that put `new` over older runs. They are ordered such that each entry
    /// can be found after every single change, in its old or in its new place.
    fn trim(&self, overlapping: Vec<Run>, new: &Run, put: IndexChange) -> Vec<IndexChange> {
        let (mut rights, mut lefts, mut removals) = (Vec::new(), Vec::new(), Vec::new());
        for old in overlapping {
            self.count(&old, false);
            if old.end > new.end {
                let right = Run { first: new.end, ..old.clone() };
                self.count(&right, true);
                let (key, value) = right.encode();
                rights.push(IndexChange::Put { key, value });
            }
            if old.first > new.first {
                removals.push(IndexChange::Remove { key: run_key(old.ledger, old.first) });
            } else if old.first < new.first {
                let left = Run { end: new.first, ..old };
                self.count(&left, true);
                let (key, value) = left.encode();
                lefts.push(IndexChange::Put { key, value });
            }
        }
        rights.push(put);
        rights.extend(lefts);
        rights.extend(removals);
        rights
    }

    pub fn remove_ledger(&self, ledger: LedgerId) -> Result<(), IndexError> {
        let to = LedgerId(ledger.0.saturating_add(1));
        loop {
            let from = run_key(ledger, EntryId::FIRST);
            let pairs = self.index.range(&from, &run_key(to, EntryId::FIRST), PAGE)?;
            if pairs.is_empty() {
                self.lock_known().ends.remove(&ledger);
                return Ok(());
            }
            let mut changes = Vec::new();
            for (key, value) in pairs {
                self.count(&decode(&key, &value)?, false);
                changes.push(IndexChange::Remove { key });
            }
            self.index.apply(changes)?;
        }
    }

    fn count(&self, run: &Run, added: bool) {
        let mut known = self.lock_known();
        let used = known.uses.entry(run.log).or_default();
        let bytes = u64::from(run.length);
        if added {
            used.runs += 1;
            used.bytes += bytes;
            known.tally.add(run);
            let end = known.ends.entry(run.ledger).or_insert(run.end);
            *end = run.end.max(*end);
            if run.is_in_journal() {
                known.in_journals.insert((run.log, run.ledger, run.first));
            }
        } else {
            used.runs = used.runs.saturating_sub(1);
            used.bytes = used.bytes.saturating_sub(bytes);
            if used.runs == 0 {
                known.uses.remove(&run.log);
            }
            known.tally.remove(run);
            known.in_journals.remove(&(run.log, run.ledger, run.first));
        }
    }
}
