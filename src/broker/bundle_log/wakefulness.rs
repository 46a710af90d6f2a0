//! The decision that a loaded topic falls asleep. Pure.

use std::time::Duration;

use super::format::SleepNote;
use crate::domain::Instant;

/// Upkeeps in a row that must find nothing to do: one trims what the one before has stored.
const IDLE_UPKEEPS: u32 = 2;

/// A topic as seen by its upkeep.
#[derive(Clone, Copy)]
pub(in crate::broker) enum Activity {
    /// It has clients.
    Used,
    /// It has work that needs it loaded.
    Working,
    Idle(SleepNote),
}

#[derive(Default)]
pub(in crate::broker) struct Wakefulness {
    /// It was asked for since the last upkeep.
    is_touched: bool,
    /// Readers that wait for an entry.
    holds: usize,
    /// Absent if it was loaded only for its upkeep.
    used_at: Option<Instant>,
    idle_upkeeps: u32,
    /// Set when it falls asleep.
    note: Option<SleepNote>,
}

impl Wakefulness {
    /// Counts as a use. Returns false if that comes too late: the topic must be loaded again.
    pub(in crate::broker) const fn touch(&mut self) -> bool {
        self.is_touched = true;
        self.note.is_none()
    }

    pub(super) const fn hold(&mut self) {
        self.holds += 1;
    }

    pub(super) const fn release(&mut self) {
        self.holds -= 1;
        self.is_touched = true;
    }

    pub(super) const fn note(&self) -> Option<SleepNote> {
        self.note
    }

    /// Takes the result of an upkeep. Returns whether the topic falls asleep, which it does no sooner
    /// than `patience` after its last use.
    pub(in crate::broker) fn kept(
        &mut self,
        activity: Activity,
        now: Instant,
        patience: Duration,
    ) -> bool {
        let is_asked_for = std::mem::take(&mut self.is_touched) || self.holds > 0;
        match if is_asked_for { Activity::Used } else { activity } {
            Activity::Used => (self.used_at, self.idle_upkeeps) = (Some(now), 0),
            Activity::Working => self.idle_upkeeps = 0,
            Activity::Idle(note) => {
                self.idle_upkeeps = self.idle_upkeeps.saturating_add(1);
                let has_waited = self.used_at.is_none_or(|at| now.since(at) >= patience);
                if has_waited && self.idle_upkeeps >= IDLE_UPKEEPS {
                    self.note = Some(note);
                }
            }
        }
        self.note.is_some()
    }
}
