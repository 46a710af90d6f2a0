//! The places of the entries of one virtual ledger.

use std::ops::Range;

use super::format::Place;

/// Consecutive entries in one entry of the log. They begin at the end of the run before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Run {
    pub(super) place: Place,
    /// The number after its last entry.
    pub(super) end: u32,
}

/// The numbers of a run's entries, and its place.
pub(super) type Span = (Range<u32>, Place);

/// The runs of a virtual ledger, in order. Most have one, which needs no allocation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Runs {
    One(Run),
    Other(Vec<Run>),
}

impl From<Vec<Run>> for Runs {
    fn from(runs: Vec<Run>) -> Self {
        match runs[..] {
            [run] => Self::One(run),
            _ => Self::Other(runs),
        }
    }
}

impl Runs {
    pub(super) fn all(&self) -> &[Run] {
        match self {
            Self::One(run) => std::slice::from_ref(run),
            Self::Other(runs) => runs,
        }
    }

    pub(super) fn entries(&self) -> u32 {
        self.all().last().map_or(0, |last| last.end)
    }

    /// Returns the index of the run that holds an entry, and the number of that run's first entry.
    fn find(&self, entry: u32) -> (usize, u32) {
        let index = self.all().partition_point(|run| run.end <= entry);
        (index, self.all()[..index].last().map_or(0, |before| before.end))
    }

    /// Returns the run that holds an entry, and all later ones.
    pub(super) fn spans_from(&self, entry: u32) -> impl Iterator<Item = Span> {
        let (index, mut first) = self.find(entry);
        let span = move |run: &Run| (std::mem::replace(&mut first, run.end)..run.end, run.place);
        self.all()[index..].iter().map(span)
    }

    /// Adds a run that begins at `first`. Returns false unless that is the ledger's end.
    pub(super) fn push(&mut self, first: u32, run: Run) -> bool {
        if first != self.entries() || run.end <= first {
            return false;
        }
        match self {
            Self::One(only) => *self = Self::Other(vec![*only, run]),
            Self::Other(runs) if runs.is_empty() => *self = Self::One(run),
            Self::Other(runs) => runs.push(run),
        }
        true
    }

    /// Replaces runs by their copy, which begins at `first`. Returns their number; `None` unless it is
    /// a copy of whole runs.
    pub(super) fn replace(&mut self, first: u32, copy: Run) -> Option<usize> {
        let ((from, begins), (to, ends)) = (self.find(first), self.find(copy.end));
        if (begins, ends) != (first, copy.end) || from >= to {
            return None;
        }
        *self = [&self.all()[..from], &[copy], &self.all()[to..]].concat().into();
        Some(to - from)
    }
}
