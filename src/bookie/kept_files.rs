//! Decisions about journal files that are kept behind the mark because the index refers to them.
//!
//! Most entries of busy ledgers are deleted within minutes, so a checkpoint does not copy them to the
//! entry log. What is left of a file after `journal_keep_time` is copied then: the file is *settled*.
//! At the limit of space no file is settled early, which would add a read to the two writes. New
//! entries are copied from the write cache instead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::BookieConfig;
use super::journal::JournalFileId;
use super::storage::Run;
use crate::domain::{FormatLevel, Instant};
use crate::{invariant, reached};

/// Files are settled early when the free space is below this many times `free_space_low_bytes`.
const RESERVE_FACTOR: u64 = 4;

struct KeptFile {
    /// The end of the last kept entry.
    extent: u64,
    settle_at: Instant,
    /// An attempt to settle the file has left damaged entries behind.
    is_stuck: bool,
}

#[derive(Clone, Default)]
struct Journal {
    /// The free space of its disk beyond the reserve; `None` before the first check.
    room: Option<u64>,
    /// The time until which released files stay for reuse.
    busy_until: Instant,
}

pub(super) struct KeptFiles {
    keep_time: Duration,
    /// The limit of each journal.
    bytes_max: u64,
    file_bytes: u64,
    reserve_bytes: u64,
    journals: Vec<Journal>,
    /// By log id.
    files: BTreeMap<u64, KeptFile>,
}

impl KeptFiles {
    /// Continues with the files of an earlier run, whose time begins again.
    pub fn new(config: &BookieConfig, extents: BTreeMap<u64, u64>, now: Instant) -> Self {
        let settle_at = now + config.journal_keep_time;
        let file = |(log, extent)| (log, KeptFile { extent, settle_at, is_stuck: false });
        let is_allowed = config.formats.writes >= FormatLevel::Five;
        Self {
            keep_time: config.journal_keep_time,
            bytes_max: if is_allowed { config.journal_keep_bytes } else { 0 },
            file_bytes: config.journal_file_bytes,
            reserve_bytes: config.free_space_low_bytes.saturating_mul(RESERVE_FACTOR),
            journals: vec![Journal::default(); config.journal_directories().len()],
            files: extents.into_iter().map(file).collect(),
        }
    }

    /// Takes the free bytes of each journal's disk.
    pub fn note_free_space(&mut self, free: &[u64]) {
        for (journal, free) in self.journals.iter_mut().zip(free) {
            journal.room = Some(free.saturating_sub(self.reserve_bytes));
        }
    }

    /// Returns the disk space of a journal's kept files.
    pub fn bytes(&self, journal: usize) -> u64 {
        let first = |journal| JournalFileId { journal, file: 0 }.log();
        self.files.range(first(journal)..first(journal + 1)).count() as u64 * self.file_bytes
    }

    /// Returns the disk space that a journal may keep: no more than it leaves free.
    fn limit(&self, journal: usize) -> u64 {
        self.bytes_max.min(self.journals[journal].room.unwrap_or(0))
    }

    /// Keeps the files of the runs of one ledger. Returns false if they do not fit.
    pub fn keep(&mut self, runs: &[Run], now: Instant) -> bool {
        let Some(journal) = runs.first().map(|run| journal_of(run.log)) else { return false };
        let added: BTreeSet<u64> =
            runs.iter().map(|run| run.log).filter(|log| !self.holds(*log)).collect();
        if self.bytes(journal) + added.len() as u64 * self.file_bytes > self.limit(journal) {
            reached!("bookie: no room to keep a journal file");
            return false;
        }
        let settle_at = now + self.keep_time;
        for run in runs {
            invariant!(journal_of(run.log) == journal, "ledger {} has two journals", run.ledger);
            let new = KeptFile { extent: 0, settle_at, is_stuck: false };
            let file = self.files.entry(run.log).or_insert(new);
            file.extent = file.extent.max(run.end_offset());
        }
        self.journals[journal].busy_until = settle_at;
        true
    }

    pub fn holds(&self, log: u64) -> bool {
        self.files.contains_key(&log)
    }

    /// Returns the log id and the valid length of each file.
    pub fn extents(&self) -> impl Iterator<Item = (u64, u64)> {
        self.files.iter().map(|(log, file)| (*log, file.extent))
    }

    /// Returns the files that must be settled, the oldest first.
    pub fn due(&self, now: Instant) -> Vec<u64> {
        let is_due = |log: &u64| {
            let file = &self.files[log];
            let lacks_space = self.journals[journal_of(*log)].room == Some(0);
            file.settle_at <= now || (!file.is_stuck && (lacks_space || self.bytes_max == 0))
        };
        let mut due: Vec<u64> = self.files.keys().copied().filter(is_due).collect();
        due.sort_by_key(|log| self.files[log].settle_at);
        due
    }

    /// Delays the next attempt to settle a file, so that repair can replace its damaged entries.
    pub fn postpone(&mut self, log: u64, now: Instant) {
        if let Some(file) = self.files.get_mut(&log) {
            file.settle_at = now + self.keep_time;
            file.is_stuck = true;
        }
    }

    /// Ends keeping a file that the index does not refer to.
    pub fn release(&mut self, log: u64) {
        let released = self.files.remove(&log);
        invariant!(released.is_some(), "journal file {log:016x} is released twice");
    }

    /// Returns the disk space for a journal's released files. Deleting a ledger releases many at
    /// once, and a busy journal needs them again soon.
    pub fn spare_bytes(&self, journal: usize, now: Instant) -> u64 {
        let is_busy = now < self.journals[journal].busy_until;
        if is_busy { self.limit(journal).saturating_sub(self.bytes(journal)) } else { 0 }
    }
}

fn journal_of(log: u64) -> usize {
    let id = JournalFileId::of_log(log);
    invariant!(id.is_some(), "entry log {log:016x} is kept like a journal file");
    id.map_or(0, |id| id.journal)
}
