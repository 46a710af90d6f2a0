//! Entries read from bookies before consumers ask for them. While a sequential reader works through one
//! run, a task fetches the next.

use std::collections::VecDeque;

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::broker::sparse::blank;
use crate::domain::{LedgerId, Position};

/// Runs kept for a topic, and as many following runs. The oldest are dropped.
const RUNS_MAX: usize = 4;
/// Ends of reads by index that are remembered. The oldest are dropped.
const INDEXES_MAX: usize = 64;

/// The run after one that was read.
pub(super) enum Following {
    /// It is not known yet whether the reader continues.
    Expected,
    /// A task is reading it. The sender is dropped if that fails.
    Requested(oneshot::Receiver<Vec<Bytes>>),
}

/// The runs of one topic, each with the position of its first entry.
#[derive(Default)]
pub(super) struct ReadAhead {
    runs: VecDeque<(Position, Vec<Bytes>)>,
    following: VecDeque<(Position, Following)>,
    /// The first message index and the sequence number of entries at which reads may continue.
    indexes: VecDeque<(u64, u64)>,
    /// A reader by index has skipped an entry that it cannot use.
    pub(super) has_skipped: bool,
}

blank!(ReadAhead);

impl ReadAhead {
    /// Returns up to `count` stored payloads from `first` on, and stops after `bytes_max` bytes. A
    /// run is dropped when its last entry is taken.
    pub(super) fn take(&mut self, first: Position, count: usize, bytes_max: usize) -> Vec<Bytes> {
        let found = self.runs.iter().enumerate().find_map(|(at, (start, run))| {
            let skip = usize::try_from(first.entry.0 - start.entry.0).ok()?;
            (start.ledger == first.ledger && skip < run.len()).then(|| (at, &run[skip..]))
        });
        let Some((at, rest)) = found else { return Vec::new() };
        let taken = prefix(rest, count, bytes_max);
        if taken.len() == rest.len() {
            self.runs.remove(at);
        }
        taken
    }

    /// Takes from the start of a new run as [`Self::take`] does, and keeps the run if more is left.
    pub(super) fn take_new(
        &mut self,
        first: Position,
        run: Vec<Bytes>,
        count: usize,
        bytes_max: usize,
    ) -> Vec<Bytes> {
        let taken = prefix(&run, count, bytes_max);
        if taken.len() < run.len() {
            push_bounded(&mut self.runs, (first, run));
        }
        taken
    }

    pub(super) fn add_following(&mut self, first: Position, run: Following) {
        push_bounded(&mut self.following, (first, run));
    }

    /// Removes the following run that begins at `first`.
    pub(super) fn take_following(&mut self, first: Position) -> Option<Following> {
        let at = self.following.iter().position(|(start, _)| *start == first)?;
        self.following.remove(at).map(|(_, run)| run)
    }

    pub(super) fn note_index(&mut self, index: u64, number: u64) {
        self.indexes.truncate(INDEXES_MAX - 1);
        self.indexes.push_front((index, number));
    }

    pub(super) fn number_of_index(&self, index: u64) -> Option<u64> {
        self.indexes.iter().find_map(|(known, number)| (*known == index).then_some(*number))
    }

    /// Drops the runs of deleted ledgers.
    pub(super) fn forget(&mut self, ledgers: &[LedgerId]) {
        self.runs.retain(|(start, _)| !ledgers.contains(&start.ledger));
        self.following.retain(|(start, _)| !ledgers.contains(&start.ledger));
    }
}

fn prefix(run: &[Bytes], count: usize, bytes_max: usize) -> Vec<Bytes> {
    let mut bytes = 0;
    let fits = |payload: &&Bytes| {
        let has_room = bytes < bytes_max;
        bytes += payload.len();
        has_room
    };
    run[..run.iter().take(count).take_while(fits).count()].to_vec()
}

fn push_bounded<T>(queue: &mut VecDeque<T>, item: T) {
    if queue.len() == RUNS_MAX {
        queue.pop_front();
    }
    queue.push_back(item);
}
