//! A leader's knowledge of another member's log.

use std::collections::VecDeque;

use super::Index;

/// The way entries are sent to a member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum ProgressState {
    /// The point at which the logs agree is unknown: one `Append` at a time, the next one after its
    /// answer or with the next heartbeat.
    Probe {
        /// An `Append` is in flight.
        waiting: bool,
    },
    /// The logs agree: several `Append`s at once. Holds the last index of each unanswered one.
    Replicate { inflight: VecDeque<Index> },
    /// The entries the member needs were discarded: it is sent the snapshot, one part at a time.
    Snapshot {
        /// The snapshot's index. A newer snapshot restarts the transfer.
        index: Index,
        /// The offset of the part in flight.
        offset: u64,
    },
}

/// A leader's knowledge of one member's log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Progress {
    /// Both logs agree up to here, durably. Never decreases within a term.
    pub(super) matched: Index,
    /// The next entry to send.
    pub(super) next: Index,
    pub(super) state: ProgressState,
    /// The member answered since the last quorum check.
    pub(super) active: bool,
    /// The newest read round this member answered.
    pub(super) round: u64,
    /// The last snapshot that it got from this leader.
    pub(super) installed: Option<Index>,
}

impl Progress {
    /// Creates the progress of a member whose log is unknown, probed from `next`.
    pub(super) fn new(next: Index) -> Self {
        Self {
            matched: 0,
            next,
            state: ProgressState::Probe { waiting: false },
            active: false,
            round: 0,
            installed: None,
        }
    }

    /// Returns to probing for the point at which the logs agree.
    pub(super) fn probe(&mut self, next: Index) {
        self.next = next.max(self.matched + 1);
        self.state = ProgressState::Probe { waiting: false };
    }
}
