//! The state of one position of an ensemble that is being written to.

use std::fmt;
use std::time::Duration;

use crate::domain::{AddError, BookieId, Instant};

/// Pause before the first retry after a failure; doubles up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(10);
/// Longest pause between retries.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Consecutive failures of a bookie without a success in between.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::ledger) struct Failure {
    /// The latest error.
    pub(in crate::ledger) error: AddError,
    /// Time of the first failure.
    pub(in crate::ledger) since: Instant,
    /// Time of the next retry.
    pub(in crate::ledger) retry_at: Instant,
    pause: Duration,
    attempted: bool,
}

impl Failure {
    /// Returns whether the error is permanent, so that a retry would fail again.
    pub(in crate::ledger) fn is_firm(&self) -> bool {
        match self.error {
            AddError::WrongCreator
            | AddError::Deleted
            | AddError::ReadOnly
            | AddError::Poisoned(_)
            | AddError::Fenced => true,
            AddError::Damaged(_) | AddError::Overloaded | AddError::Unreachable(_) => false,
        }
    }
}

/// A position of the ensemble.
#[derive(Clone, Debug)]
pub(in crate::ledger) struct Member {
    pub(in crate::ledger) bookie: BookieId,
    /// Set by the first error, cleared by the next success.
    pub(in crate::ledger) failure: Option<Failure>,
    /// True if the bookie lacks an entry of its write sets that is not in flight to it.
    pub(in crate::ledger) is_owed: bool,
    /// True if an entry sent to the bookie expired without an answer. Nothing more is sent until it
    /// answers.
    pub(in crate::ledger) is_stalled: bool,
}

impl Member {
    pub(in crate::ledger) fn new(bookie: BookieId) -> Self {
        Self { bookie, failure: None, is_owed: false, is_stalled: false }
    }

    /// Records an error and schedules the next retry.
    pub(in crate::ledger) fn fail(&mut self, error: AddError, now: Instant) {
        self.is_owed = true;
        match &mut self.failure {
            Some(failure) => {
                // Several batches may fail at once. Only a further attempt doubles the pause.
                if std::mem::take(&mut failure.attempted) {
                    failure.pause = (failure.pause * 2).min(PAUSE_MAX);
                }
                failure.retry_at = now + failure.pause;
                failure.error = error;
            }
            None => {
                self.failure = Some(Failure {
                    error,
                    since: now,
                    retry_at: now + PAUSE_MIN,
                    pause: PAUSE_MIN,
                    attempted: false,
                });
            }
        }
    }

    /// Records a retry: the next one follows after the current pause.
    pub(in crate::ledger) fn probed(&mut self, now: Instant) {
        if let Some(failure) = &mut self.failure {
            failure.retry_at = now + failure.pause;
            failure.attempted = true;
        }
    }
}

/// Returns the mask of the positions that have no bookie.
pub(in crate::ledger) fn vacancies(members: &[Member]) -> u64 {
    let vacant = members.iter().enumerate().filter(|(_, member)| member.bookie.is_vacancy());
    vacant.fold(0, |mask, (position, _)| mask | 1 << position)
}

/// Formats an ensemble for a log line: bookie ids separated by spaces.
pub(in crate::ledger) struct Listed<'a>(pub(in crate::ledger) &'a [BookieId]);

impl fmt::Display for Listed<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, bookie) in self.0.iter().enumerate() {
            let blank = if position == 0 { "" } else { " " };
            write!(formatter, "{blank}{bookie}")?;
        }
        Ok(())
    }
}
