//! The repair plan of a ledger: a pure function of its record, the flaws found and the states of
//! its bookies. Only fragments that can no longer grow are moved between bookies.

use super::{Flaw, FlawKind};
use crate::domain::{BookieId, EntryId};
use crate::ledger::{Fragment, LedgerRecord, LedgerState};

/// The current state of a bookie in the registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BookieStatus {
    /// The bookie is registered and answers reads. It may or may not accept writes.
    Serving,
    /// The bookie answers reads, and its copies are being moved away.
    Draining,
    /// The bookie is not registered. It may be down for a moment or lost.
    Missing,
}

/// The port to the registry of bookies, implemented by `node`.
pub trait BookieStatuses: Send + Sync {
    fn status(&self, bookie: BookieId) -> BookieStatus;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairAction {
    /// The bookie is lost or draining, or the position is vacant: copies all entries to another
    /// bookie, then gives it the position.
    Replace,
    /// The bookie stays: writes its missing or damaged copies again.
    Refill,
}

/// The repair of one position of a fragment's ensemble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RepairTask {
    /// The first entry of the fragment.
    pub fragment: EntryId,
    pub position: usize,
    /// The current bookie at the position.
    pub bookie: BookieId,
    pub action: RepairAction,
    /// The last entry to copy; below `fragment` if there is none.
    pub last: EntryId,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RepairPlan {
    pub tasks: Vec<RepairTask>,
    /// True if the last fragment can still grow and has a vacancy, or a lost or draining bookie.
    /// Its writer must replace that, or the ledger must be recovered first.
    pub has_open_tail: bool,
    /// True if a bookie with missing or damaged copies is not registered now.
    pub is_waiting: bool,
}

impl RepairPlan {
    pub fn is_clean(&self) -> bool {
        self.tasks.is_empty() && !self.has_open_tail && !self.is_waiting
    }
}

/// The confirmed entries of a fragment.
pub(super) struct Extent<'a> {
    pub(super) fragment: &'a Fragment,
    /// The last confirmed entry; below the fragment's first if there is none.
    pub(super) last: EntryId,
    /// True if more entries may be confirmed in this fragment.
    pub(super) can_grow: bool,
}

/// Returns the extents of all fragments. `confirmed` is the same as for [`plan`].
pub(super) fn extents(
    record: &LedgerRecord,
    confirmed: EntryId,
) -> impl Iterator<Item = Extent<'_>> {
    record.fragments.iter().enumerate().map(move |(index, fragment)| {
        let next = record.fragments.get(index + 1);
        // Entries before a fragment were confirmed before that fragment began.
        let (last, can_grow) = match (next, record.state) {
            (Some(next), LedgerState::Closed { last_entry, .. }) => {
                (next.first_entry.previous().min(last_entry), false)
            }
            (Some(next), _) => (next.first_entry.previous(), false),
            (None, LedgerState::Closed { last_entry, .. }) => (last_entry, false),
            (None, LedgerState::Open | LedgerState::InRecovery) => (confirmed, true),
        };
        Extent { fragment, last, can_grow }
    })
}

/// Plans the repair of a ledger. `confirmed` is the highest entry known to be confirmed; only
/// needed if the ledger is not closed. Entries up to it will always belong to the current ensemble,
/// so missing copies of an open fragment can be written again, but its bookies are not replaced.
pub fn plan(
    record: &LedgerRecord,
    flaws: &[Flaw],
    status: impl Fn(BookieId) -> BookieStatus,
    confirmed: EntryId,
) -> RepairPlan {
    let mut plan = RepairPlan::default();
    for Extent { fragment, last, can_grow } in extents(record, confirmed) {
        for (position, bookie) in fragment.ensemble.iter().copied().enumerate() {
            let seen = flaws.iter().filter(|flaw| flaw.bookie == bookie);
            let (mut leaves, mut lacks) = (bookie.is_vacancy(), false);
            for flaw in seen {
                match flaw.kind {
                    FlawKind::Lost | FlawKind::Draining | FlawKind::Vacant => leaves = true,
                    FlawKind::Absent | FlawKind::Corrupt => lacks = true,
                }
            }
            let task = |action| RepairTask {
                fragment: fragment.first_entry,
                position,
                bookie,
                action,
                last,
            };
            match status(bookie) {
                // The bookie registered again or its drain was cancelled.
                BookieStatus::Serving if !lacks => {}
                BookieStatus::Serving if last < fragment.first_entry => {}
                BookieStatus::Serving => plan.tasks.push(task(RepairAction::Refill)),
                BookieStatus::Missing if !leaves => plan.is_waiting |= lacks,
                BookieStatus::Draining if !leaves && !lacks => {}
                BookieStatus::Missing | BookieStatus::Draining if can_grow => {
                    plan.has_open_tail = true
                }
                BookieStatus::Missing | BookieStatus::Draining => {
                    plan.tasks.push(task(RepairAction::Replace));
                }
            }
        }
    }
    plan
}

/// Returns whether a ledger needs repair, but nothing can be done until a bookie returns, joins or has
/// space again. `takers` are the bookies that take copies.
pub(super) fn awaits_bookie(
    record: &LedgerRecord,
    flaws: &[Flaw],
    status: impl Fn(BookieId) -> BookieStatus,
    takers: &[BookieId],
    has_spare: impl Fn(&Fragment) -> bool,
) -> bool {
    // Assumes that an open fragment has entries, so that no bookie has to be asked.
    let plan = plan(record, flaws, status, EntryId(i64::MAX));
    let can_move = |fragment: Option<&Fragment>| fragment.is_some_and(&has_spare);
    let can_run = |task: &RepairTask| {
        (task.action == RepairAction::Refill && takers.contains(&task.bookie))
            || can_move(record.fragment_of(task.fragment))
    };
    let can_close = plan.has_open_tail
        && (record.state == LedgerState::InRecovery || can_move(record.fragments.last()));
    !plan.is_clean() && !can_close && !plan.tasks.iter().any(can_run)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{CreatorToken, LedgerId};
    use crate::ledger::Quorum;

    fn record(state: LedgerState) -> LedgerRecord {
        let fragment = |first, ids: [u64; 3]| Fragment {
            first_entry: EntryId(first),
            ensemble: ids.into_iter().map(BookieId).collect(),
        };
        LedgerRecord {
            format: 1,
            ledger: LedgerId(7),
            creator: CreatorToken(1),
            quorum: Quorum { ensemble: 3, write: 3, ack: 2 },
            state,
            fragments: vec![fragment(0, [1, 2, 3]), fragment(10, [1, 4, 3])],
            purpose: "test".to_owned(),
        }
    }

    fn lost(bookie: u64) -> Flaw {
        Flaw { bookie: BookieId(bookie), kind: FlawKind::Lost }
    }

    fn missing(bookie: u64) -> impl Fn(BookieId) -> BookieStatus {
        move |id| if id.0 == bookie { BookieStatus::Missing } else { BookieStatus::Serving }
    }

    #[test]
    fn an_open_tail_is_never_moved() {
        let open = record(LedgerState::Open);
        let made = plan(&open, &[lost(1)], missing(1), EntryId(12));
        assert_eq!(made.tasks.len(), 1);
        assert_eq!((made.tasks[0].fragment, made.tasks[0].last), (EntryId(0), EntryId(9)));
        assert!(made.has_open_tail);
        let tail_is_well = plan(&open, &[lost(2)], missing(2), EntryId(12));
        assert!(!tail_is_well.has_open_tail && tail_is_well.tasks.len() == 1);
        let in_recovery = record(LedgerState::InRecovery);
        assert!(plan(&in_recovery, &[lost(4)], missing(4), EntryId(12)).has_open_tail);
    }

    #[test]
    fn a_closed_ledger_is_moved_up_to_its_end() {
        let closed = record(LedgerState::Closed { last_entry: EntryId(11), length: 1 });
        let made = plan(&closed, &[lost(3)], missing(3), EntryId::NONE);
        let lasts: Vec<_> = made.tasks.iter().map(|task| task.last).collect();
        assert_eq!(lasts, [EntryId(9), EntryId(11)]);
        assert!(made.tasks.iter().all(|task| task.action == RepairAction::Replace));
        // The bookie is no longer in the record, or it is registered again.
        assert!(plan(&closed, &[lost(9)], missing(9), EntryId::NONE).is_clean());
        assert!(plan(&closed, &[lost(3)], missing(9), EntryId::NONE).is_clean());
    }

    #[test]
    fn a_vacancy_waits_for_a_spare_and_needs_no_flaw() {
        let mut closed = record(LedgerState::Closed { last_entry: EntryId(11), length: 1 });
        let vacancy = BookieId::vacancy(2);
        closed.fragments[0].ensemble[2] = vacancy;
        let made = plan(&closed, &[], missing(vacancy.0), EntryId::NONE);
        let tasks: Vec<_> = made.tasks.iter().map(|task| (task.bookie, task.action)).collect();
        assert_eq!(tasks, [(vacancy, RepairAction::Replace)]);
        let awaits = |takers: &[u64]| {
            let takers: Vec<BookieId> = takers.iter().copied().map(BookieId).collect();
            awaits_bookie(&closed, &[], missing(vacancy.0), &takers, |_| takers.len() > 2)
        };
        assert!(awaits(&[1, 2]) && !awaits(&[1, 2, 3]));
    }

    #[test]
    fn damaged_copies_are_completed_where_they_are() {
        let closed = record(LedgerState::Closed { last_entry: EntryId(11), length: 1 });
        let corrupt = [Flaw { bookie: BookieId(4), kind: FlawKind::Corrupt }];
        let made = plan(&closed, &corrupt, missing(9), EntryId::NONE);
        assert_eq!(made.tasks.len(), 1);
        assert_eq!(made.tasks[0].action, RepairAction::Refill);
        assert!(plan(&closed, &corrupt, missing(4), EntryId::NONE).is_waiting);
    }
}
