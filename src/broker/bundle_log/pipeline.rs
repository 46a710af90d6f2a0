//! The changes of a log that have no outcome yet, in order. Pure.
//!
//! Nothing is sent to the next segment before the end of the one before is decided, so no change is
//! stored twice.

use std::collections::VecDeque;

use super::format::{Change, ENTRY_WEIGHT};
use crate::domain::EntryId;

/// The weight beyond which no further change is added to one append.
const BATCH_WEIGHT: u64 = 128 << 10;

/// Changes, each with its waiter. An item without a change only waits for those before it.
pub(super) struct Pipeline<W> {
    sent: VecDeque<(Option<Change>, W)>,
    unsent: VecDeque<(Option<Change>, W)>,
    /// The entry of the first change.
    first: EntryId,
}

impl<W> Pipeline<W> {
    pub(super) const fn new() -> Self {
        Self { sent: VecDeque::new(), unsent: VecDeque::new(), first: EntryId::FIRST }
    }

    /// Continues at an entry of a new segment. Everything stored in the one before must have been taken;
    /// the rest is sent again.
    pub(super) fn continue_at(&mut self, first: EntryId) {
        self.sent.append(&mut self.unsent);
        self.unsent = std::mem::take(&mut self.sent);
        self.first = first;
    }

    pub(super) fn push(&mut self, change: Option<Change>, waiter: W) {
        self.unsent.push_back((change, waiter));
    }

    pub(super) const fn first_undecided(&self) -> EntryId {
        self.first
    }

    /// Returns whether everything that was sent has been taken.
    pub(super) fn is_drained(&self) -> bool {
        self.sent.is_empty()
    }

    /// Removes the unsent changes for which `is_refused` holds, which it is asked in order.
    pub(super) fn refuse(&mut self, mut is_refused: impl FnMut(&Change, &mut W) -> bool) {
        self.unsent.retain_mut(|(change, waiter)| {
            !change.as_ref().is_some_and(|change| is_refused(change, waiter))
        });
    }

    /// Offers the unsent changes in batches, until `append` refuses one. Returns the weight sent.
    pub(super) fn send(&mut self, mut append: impl FnMut(&[&Change]) -> bool) -> u64 {
        let mut total = 0;
        while !self.unsent.is_empty() {
            let (mut batch, mut items, mut weight) = (Vec::new(), 0, 0);
            while weight < BATCH_WEIGHT
                && let Some((change, _)) = self.unsent.get(items)
            {
                items += 1;
                weight += change.as_ref().map_or(0, |one| one.bytes() as u64 + ENTRY_WEIGHT);
                batch.extend(change);
            }
            if !batch.is_empty() && !append(&batch) {
                break;
            }
            total += weight;
            self.sent.extend(self.unsent.drain(..items));
        }
        total
    }

    /// Takes the first item if the entries up to `stored` complete it.
    pub(super) fn take(&mut self, stored: EntryId) -> Option<(Option<Change>, W)> {
        if self.sent.front()?.0.is_some() {
            if self.first > stored {
                return None;
            }
            self.first = self.first.next();
        }
        self.sent.pop_front()
    }
}
