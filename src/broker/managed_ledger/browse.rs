//! Single entries of a log, by position, time or place in a subscription.

use super::error::ManagedLedgerError;
use super::numbered::NumberedLog;
use super::read::{self, StoredEntry};
use super::shared::Shared;
use super::trim;
use crate::broker::cursor::{Cursor, EntryState};
use crate::domain::{EntryId, Position, WallTime};

/// Entries looked at to find one by its place in a topic with transactions.
const SKIPPED_MAX: usize = 100_000;

impl NumberedLog {
    /// Returns the entry at a position, if it is still stored and consumers may get it.
    pub async fn entry(
        &self,
        position: Position,
    ) -> Result<Option<StoredEntry>, ManagedLedgerError> {
        if !self.shared.chain.lock().is_visible(position) {
            return Ok(None);
        }
        entry(&self.shared, position).await
    }

    /// Returns the entry at a place, counted from 1, from the first or the last one that consumers may get.
    /// Fails to find it behind [`SKIPPED_MAX`] others.
    pub async fn entry_at(
        &self,
        place: u64,
        from_end: bool,
    ) -> Result<Option<StoredEntry>, ManagedLedgerError> {
        let position = {
            let chain = self.shared.chain.lock();
            let (first, next) = (chain.first_number(), chain.next_number());
            let is_visible = |number: &u64| {
                chain.position_of(*number).is_some_and(|position| chain.is_visible(position))
            };
            let nth = usize::try_from(place.saturating_sub(1)).unwrap_or(usize::MAX);
            let has_all = chain.hidden.is_empty() && chain.undecided.is_none();
            let number = match (has_all, from_end) {
                (true, true) => next.checked_sub(place).filter(|number| *number >= first),
                (true, false) => Some(first.saturating_add(place - 1)).filter(|it| *it < next),
                (false, true) => (first..next).rev().take(SKIPPED_MAX).filter(is_visible).nth(nth),
                (false, false) => (first..next).take(SKIPPED_MAX).filter(is_visible).nth(nth),
            };
            number.and_then(|number| chain.position_of(number))
        };
        match position {
            Some(position) => self.entry(position).await,
            None => Ok(None),
        }
    }

    /// Returns the positions of entries that consumers may get, nearest first: up to `count` before
    /// `place`, or after it. Fails to find them behind [`SKIPPED_MAX`] others.
    pub fn neighbours(&self, place: Position, is_before: bool, count: usize) -> Vec<Position> {
        let chain = self.shared.chain.lock();
        let (first, next) = (chain.first_number(), chain.next_number());
        // An entry before `place` has a smaller number than the first one at or after it.
        let last = if is_before { place.entry.previous() } else { place.entry };
        let behind = chain.next_entry(Position::new(place.ledger, last));
        let behind = behind.and_then(|position| chain.number_of(position)).unwrap_or(next);
        let visible =
            |number| chain.position_of(number).filter(|position| chain.is_visible(*position));
        let (before, after) = ((first..behind).rev(), behind.max(first)..next);
        match is_before {
            true => before.take(SKIPPED_MAX).filter_map(visible).take(count).collect(),
            false => after.take(SKIPPED_MAX).filter_map(visible).take(count).collect(),
        }
    }

    /// Counts the entries from a position on.
    pub fn entries_since(&self, position: Position) -> u64 {
        let chain = self.shared.chain.lock();
        let before = Position::new(position.ledger, position.entry.previous());
        chain.entries_between(before, chain.last_confirmed())
    }

    fn stored_subscription(&self, name: &str) -> Result<Cursor, ManagedLedgerError> {
        let cursor = self.shared.cursors.lock().get(name).cloned();
        cursor.ok_or(ManagedLedgerError::NotFound)
    }

    /// Returns the unacknowledged entry at a place, counted from 1, of a stored subscription. Fails
    /// with `NotFound` if there is no such subscription.
    pub async fn unacknowledged(
        &self,
        subscription: &str,
        place: u64,
    ) -> Result<Option<StoredEntry>, ManagedLedgerError> {
        let cursor = self.stored_subscription(subscription)?;
        if place == 0 || place > cursor.backlog() {
            return Ok(None);
        }
        match cursor.unacknowledged(place) {
            Some(position) => self.entry(position).await,
            None => Ok(None),
        }
    }

    /// Returns the index of the first message that a stored subscription has not acknowledged; `None` if
    /// there is no such subscription.
    pub async fn first_unacknowledged(
        &self,
        subscription: &str,
    ) -> Result<Option<u64>, ManagedLedgerError> {
        let Ok(cursor) = self.stored_subscription(subscription) else { return Ok(None) };
        let (last, end) = (cursor.mark_delete(), self.end().index);
        let next = Position::new(last.ledger, last.entry.next());
        let Some(entry) = read::read(&self.shared, next, 1, 1).await?.pop() else {
            return Ok(Some(end));
        };
        let mut first = entry.first_index;
        if let EntryState::Partly(words) = cursor.entry_state(entry.position)
            && let Some(at) = words.iter().position(|word| *word != 0)
        {
            first += at as u64 * 64 + u64::from(words[at].trailing_zeros());
        }
        Ok(Some(first))
    }

    /// Returns the last of the oldest unacknowledged entries of a stored subscription that the broker
    /// received before `time`. Fails with `NotFound` if there is no such subscription.
    pub async fn received_before(
        &self,
        subscription: &str,
        time: WallTime,
    ) -> Result<Option<Position>, ManagedLedgerError> {
        let cursor = self.stored_subscription(subscription)?;
        received_before(&self.shared, cursor.mark_delete(), time).await
    }

    /// Deletes the ledgers that no subscription needs, whatever retention says.
    pub async fn truncate(&self) -> Result<(), ManagedLedgerError> {
        trim::trim(&self.shared, true).await
    }

    /// Returns the position after the last entry published before `time`.
    pub async fn position_since(&self, time: WallTime) -> Result<Position, ManagedLedgerError> {
        let last = read::last_before(&self.shared, time).await?;
        let chain = self.shared.chain.lock();
        Ok(last.map_or_else(|| chain.first_position(), |last| chain.next_position(last)))
    }
}

async fn entry(
    shared: &Shared,
    position: Position,
) -> Result<Option<StoredEntry>, ManagedLedgerError> {
    let found = read::read(shared, position, 1, 1).await?;
    Ok(found.into_iter().next().filter(|entry| entry.position == position))
}

/// Returns the last of the entries after `after` that the broker received before `time`, without a
/// younger one between them. Uses the broker's clock, not the one of its clients. Reads few
/// entries: the times of one ledger increase.
pub(super) async fn received_before(
    shared: &Shared,
    after: Position,
    time: WallTime,
) -> Result<Option<Position>, ManagedLedgerError> {
    let mut last = None;
    loop {
        let (first, end) = {
            let chain = shared.chain.lock();
            let Some(first) = chain.next_entry(last.unwrap_or(after)) else { return Ok(last) };
            let entries = chain.get(first.ledger).map_or(0, |ledger| ledger.entries);
            (first, entries as i64)
        };
        let is_before = async |number: i64| {
            let at = Position::new(first.ledger, EntryId(number));
            let found = entry(shared, at).await?;
            Ok::<_, ManagedLedgerError>(found.is_none_or(|entry| entry.broker_time < time))
        };
        // Invariant: everything before `low` is older than `time`, and the entry at `high` is not.
        let (mut low, mut high) = (first.entry.0, end - 1);
        if !is_before(low).await? {
            return Ok(last);
        }
        if is_before(high).await? {
            last = Some(Position::new(first.ledger, EntryId(high)));
            continue;
        }
        while high - low > 1 {
            let middle = low + (high - low) / 2;
            if is_before(middle).await? {
                low = middle;
            } else {
                high = middle;
            }
        }
        return Ok(Some(Position::new(first.ledger, EntryId(low))));
    }
}
