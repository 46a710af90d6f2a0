//! A range of consecutive entries that is looked up at the target, read from a source and added to
//! the target.

use crate::domain::{Entry, EntryId, Instant};

#[derive(Clone, Debug)]
pub(super) enum Stage {
    /// The next step is to ask whether the target has the entries.
    ToProbe,
    /// The target was asked.
    Probing,
    /// The next step is to read from the next source.
    ToRead,
    /// The source at this position was asked.
    Reading(usize),
    /// The next step is to send these entries to the target.
    ToAdd(Vec<Entry>),
    /// The entries were sent. They are kept for a retry.
    Adding(Vec<Entry>),
}

#[derive(Clone, Debug)]
pub(super) struct Segment {
    pub(super) first: EntryId,
    pub(super) count: u32,
    pub(super) stage: Stage,
    /// Mask of the positions asked in this round.
    pub(super) tried: u64,
    /// True if a source of this round gave no conclusive answer.
    pub(super) is_unsure: bool,
    /// True if the last add was sent while no other add of the copy was in flight, nor could follow.
    pub(super) is_alone: bool,
    /// Failed rounds over all sources, or failed adds.
    pub(super) failures: u32,
    /// Earliest time of the next step.
    pub(super) due: Instant,
    /// Time when an add in flight is given up.
    pub(super) deadline: Option<Instant>,
}

impl Segment {
    pub(super) fn new(first: EntryId, count: u32, stage: Stage, now: Instant) -> Self {
        Self {
            first,
            count,
            stage,
            tried: 0,
            is_unsure: false,
            is_alone: false,
            failures: 0,
            due: now,
            deadline: None,
        }
    }

    /// Returns whether the next step can be taken now.
    pub(super) fn is_ready(&self, now: Instant) -> bool {
        let waits = matches!(self.stage, Stage::Probing | Stage::Reading(_) | Stage::Adding(_));
        !waits && self.due <= now
    }
}
