//! The acknowledged entries of one cursor. Pure.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use roaring::RoaringBitmap;

use super::pending::Pending;
use super::snapshot::CursorSnapshot;
use crate::broker::managed_ledger::{Chain, PositionSet};
use crate::broker::messages::{AckError, AckRequest, AckTarget, AckType, TransactionAck};
use crate::broker::shrink::shrink_map;
use crate::domain::{EntryId, LedgerId, Position, TransactionId};
use crate::invariant;

/// The acknowledgement state of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EntryState {
    Unacknowledged,
    /// Part of the batch is acknowledged: bit set = not yet.
    Partly(Vec<u64>),
    Acknowledged,
}

/// The acknowledged entries of a cursor. None lies beyond the log's end.
#[derive(Clone, Debug)]
pub struct CursorState {
    mark_delete: Position,
    /// Entries acknowledged beyond mark-delete. No bitmap is empty.
    acknowledged: BTreeMap<LedgerId, RoaringBitmap>,
    acknowledged_count: u64,
    /// Partly acknowledged batches: bit set = not yet acknowledged.
    partial: BTreeMap<Position, Vec<u64>>,
    pending: Pending,
    recent: Recent,
}

/// The changes since the last call of `take_change`, all beyond mark-delete.
#[derive(Clone, Debug, Default)]
struct Recent {
    acknowledged: BTreeMap<LedgerId, RoaringBitmap>,
    partial: BTreeSet<Position>,
    is_reset: bool,
}

/// Removes everything up to and including `position`.
fn cut(acknowledged: &mut BTreeMap<LedgerId, RoaringBitmap>, position: Position) {
    let mut kept = acknowledged.split_off(&position.ledger);
    if let Some(bitmap) = kept.get_mut(&position.ledger) {
        if let Ok(entry) = u32::try_from(position.entry.0) {
            bitmap.remove_range(..=entry);
        }
        if bitmap.is_empty() {
            kept.remove(&position.ledger);
        }
    }
    shrink_map(&mut kept);
    *acknowledged = kept;
}

impl CursorState {
    /// Creates a state with nothing acknowledged after `mark_delete`.
    pub fn new(mark_delete: Position) -> Self {
        Self {
            mark_delete,
            acknowledged: BTreeMap::new(),
            acknowledged_count: 0,
            partial: BTreeMap::new(),
            pending: Pending::default(),
            recent: Recent::default(),
        }
    }

    /// Returns the position up to which everything is acknowledged.
    pub fn mark_delete(&self) -> Position {
        self.mark_delete
    }

    /// Applies an acknowledgement. Returns whether anything changed. Individual positions without a
    /// committed entry are ignored. A cumulative acknowledgement beyond the last committed entry
    /// fails, as in Pulsar: it would acknowledge messages that its consumer has never received.
    pub fn acknowledge(&mut self, chain: &Chain, request: &AckRequest) -> Result<bool, AckError> {
        let mut changed = false;
        for target in &request.targets {
            changed |= match request.ack_type {
                AckType::Individual => self.individual(chain, target),
                AckType::Cumulative if target.position > chain.last_confirmed() => {
                    return Err(AckError::BeyondEnd);
                }
                AckType::Cumulative => self.cumulative(chain, target),
            };
        }
        if changed {
            self.advance(chain);
        }
        Ok(changed)
    }

    /// Acknowledges messages in a transaction, all of them or none: they are held back until it ends.
    pub fn acknowledge_in(
        &mut self,
        chain: &Chain,
        id: TransactionId,
        ack_type: AckType,
        acks: Vec<TransactionAck>,
    ) -> Result<bool, AckError> {
        let mut pending = std::mem::take(&mut self.pending);
        let is_open = |position: Position, taken: Option<&[u64]>| {
            let open = self.partial.get(&position).zip(taken);
            let is_left = open.is_none_or(|(open, taken)| {
                let mut both = taken.iter().zip(open.iter().copied().chain(std::iter::repeat(0)));
                match ack_type {
                    AckType::Individual => both.all(|(taken, open)| taken & !open == 0),
                    // It includes what is acknowledged already.
                    AckType::Cumulative => both.any(|(taken, open)| taken & open != 0),
                }
            });
            is_left
                && position > self.mark_delete
                && chain.contains(position)
                && !self.holds(position)
        };
        let added = pending.add(id, ack_type, acks, is_open);
        self.pending = pending;
        added.map(|()| true).map_err(AckError::Conflict)
    }

    /// Ends a transaction: its acknowledgements count, or are undone. Returns their entries.
    pub fn end_transaction(
        &mut self,
        chain: &Chain,
        id: TransactionId,
        commits: bool,
    ) -> Vec<Position> {
        let taken = self.pending.take(id);
        if commits {
            for (ack_type, target) in &taken {
                match ack_type {
                    AckType::Individual => self.individual(chain, target),
                    AckType::Cumulative => self.cumulative(chain, target),
                };
            }
            self.advance(chain);
        }
        taken.into_iter().map(|(_, target)| target.position).collect()
    }

    /// Returns whether a transaction holds everything up to a message.
    pub fn is_cumulative(&self, id: TransactionId) -> bool {
        self.pending.is_cumulative(id)
    }

    /// Returns the open transactions with acknowledgements.
    pub fn transactions(&self) -> BTreeSet<TransactionId> {
        self.pending.transactions()
    }

    fn individual(&mut self, chain: &Chain, target: &AckTarget) -> bool {
        let position = target.position;
        let Ok(entry) = u32::try_from(position.entry.0) else { return false };
        if position <= self.mark_delete || !chain.contains(position) || self.holds(position) {
            return false;
        }
        if let Some(set) = &target.ack_set {
            let merged = match self.partial.get(&position) {
                Some(before) => {
                    trimmed(before.iter().zip(set).map(|(one, two)| one & two).collect())
                }
                None => trimmed(set.clone()),
            };
            if !merged.is_empty() {
                self.partial.insert(position, merged);
                self.recent.partial.insert(position);
                return true;
            }
        }
        self.partial.remove(&position);
        self.acknowledged.entry(position.ledger).or_default().insert(entry);
        self.recent.acknowledged.entry(position.ledger).or_default().insert(entry);
        self.acknowledged_count += 1;
        true
    }

    fn cumulative(&mut self, chain: &Chain, target: &AckTarget) -> bool {
        let position = target.position;
        let set = target.ack_set.clone().map(trimmed).filter(|set| !set.is_empty());
        let up_to = if set.is_some() { chain.before(position) } else { position };
        let mut changed = false;
        if up_to > self.mark_delete {
            self.set_mark_delete(up_to);
            changed = true;
        }
        if set.is_some() {
            changed |= self.individual(chain, target);
        }
        changed
    }

    fn set_mark_delete(&mut self, position: Position) {
        invariant!(
            position >= self.mark_delete,
            "mark-delete moves back from {} to {position}",
            self.mark_delete
        );
        self.mark_delete = position;
        let beyond = Position::new(position.ledger, position.entry.next());
        self.partial = self.partial.split_off(&beyond);
        self.pending.forget_up_to(position);
        self.recent.partial = self.recent.partial.split_off(&beyond);
        cut(&mut self.acknowledged, position);
        cut(&mut self.recent.acknowledged, position);
        self.acknowledged_count = self.acknowledged.values().map(RoaringBitmap::len).sum();
    }

    /// Moves mark-delete over contiguous acknowledged entries, across ledgers.
    pub fn advance(&mut self, chain: &Chain) {
        while let Some((ledger, bitmap)) = self.acknowledged.first_key_value() {
            let Some(next) = chain.next_entry(self.mark_delete) else { return };
            let Some(lowest) = bitmap.min() else { return };
            if next != Position::new(*ledger, EntryId(i64::from(lowest))) {
                return;
            }
            let mut last = lowest;
            while last < u32::MAX && bitmap.contains(last + 1) {
                last += 1;
            }
            self.set_mark_delete(Position::new(*ledger, EntryId(i64::from(last))));
        }
    }

    /// Resets the state so that `next` is the first entry to deliver; with a bit set, only those
    /// messages of it.
    pub fn reset(&mut self, chain: &Chain, next: Position, ack_set: Option<Vec<u64>>) {
        let end = chain.next_position(chain.last_confirmed());
        let asked = next;
        let next = next.min(end);
        *self = Self::new(chain.before(next));
        self.recent.is_reset = true;
        if let Some(ack_set) = ack_set
            && next == asked
        {
            self.individual(chain, &AckTarget { position: next, ack_set: Some(ack_set) });
            self.advance(chain);
        }
    }

    fn holds(&self, position: Position) -> bool {
        u32::try_from(position.entry.0).is_ok_and(|entry| {
            self.acknowledged.get(&position.ledger).is_some_and(|bitmap| bitmap.contains(entry))
        })
    }

    /// Returns whether an entry still needs delivery. Messages acknowledged in an open transaction do not.
    pub fn entry_state(&self, position: Position) -> EntryState {
        if position <= self.mark_delete || self.holds(position) {
            return EntryState::Acknowledged;
        }
        let open = self.partial.get(&position);
        let left = match (open, self.pending.left(position)) {
            (None, None) => return EntryState::Unacknowledged,
            (Some(open), None) => open.clone(),
            (None, Some(left)) => trimmed(left),
            (Some(open), Some(left)) => {
                trimmed(open.iter().zip(&left).map(|(one, two)| one & two).collect())
            }
        };
        if left.is_empty() { EntryState::Acknowledged } else { EntryState::Partly(left) }
    }

    /// Counts committed entries that are not fully acknowledged, without those that no consumer gets.
    pub fn backlog(&self, chain: &Chain) -> u64 {
        chain
            .entries_between(self.mark_delete, chain.last_confirmed())
            .saturating_sub(self.acknowledged_count)
            .saturating_sub(self.open_among(&chain.hidden.aborted))
            .saturating_sub(self.open_among(&chain.hidden.markers))
    }

    /// Counts the entries of a set that are not acknowledged.
    fn open_among(&self, set: &PositionSet) -> u64 {
        let open = set.from(self.mark_delete.ledger).map(|(ledger, entries)| {
            let done = match u32::try_from(self.mark_delete.entry.0) {
                Ok(last) if *ledger == self.mark_delete.ledger => entries.rank(last),
                _ => 0,
            };
            // Acknowledged entries are beyond mark-delete.
            let acknowledged = self.acknowledged.get(ledger);
            entries.len() - done - acknowledged.map_or(0, |held| held.intersection_len(entries))
        });
        open.sum()
    }

    /// Returns the entry at a place, counted from 1, among those that [`Self::backlog`] counts, or the
    /// last of them if there are fewer.
    pub fn unacknowledged(&self, chain: &Chain, place: u64) -> Option<Position> {
        let mut left = place.max(1);
        let mut last = None;
        let from = chain.ledgers.partition_point(|ledger| ledger.id < self.mark_delete.ledger);
        for ledger in chain.ledgers.iter().skip(from) {
            let is_first = ledger.id == self.mark_delete.ledger;
            let start = if is_first { self.mark_delete.entry.next().0.max(0) as u64 } else { 0 };
            let hidden = (!chain.hidden.is_empty()).then(|| chain.hidden.of(ledger.id));
            let bitmap = match (self.acknowledged.get(&ledger.id), hidden) {
                (Some(acknowledged), Some(hidden)) => Some(Cow::Owned(acknowledged | hidden)),
                (None, Some(hidden)) => Some(Cow::Owned(hidden)),
                (acknowledged, None) => acknowledged.map(Cow::Borrowed),
            };
            let before = |end: u64| match &bitmap {
                Some(bitmap) if end > 0 => bitmap.rank(u32::try_from(end - 1).unwrap_or(u32::MAX)),
                _ => 0,
            };
            // Unacknowledged entries from `start` up to `end`, exclusive.
            let open = |end: u64| {
                end.saturating_sub(start).saturating_sub(before(end).saturating_sub(before(start)))
            };
            let here = open(ledger.entries);
            if here == 0 {
                continue;
            }
            // The smallest end with as many open entries before it.
            let wanted = left.min(here);
            let (mut low, mut high) = (start, ledger.entries);
            while high - low > 1 {
                let middle = low + (high - low) / 2;
                if open(middle) >= wanted {
                    high = middle;
                } else {
                    low = middle;
                }
            }
            last = Some(Position::new(ledger.id, EntryId(high as i64 - 1)));
            left -= wanted;
            if left == 0 {
                break;
            }
        }
        last
    }

    /// Returns the state to store, and whether it is complete. It has at most `max` ranges; the entries of
    /// further ledgers are stored as bitmaps. Of more than `max` partial batches the lowest ones are
    /// kept, and the others are redelivered after a restart.
    pub fn snapshot(&self, max: usize) -> (CursorSnapshot, bool) {
        let (mut ranges, mut bitmaps) = (Vec::new(), Vec::new());
        for (ledger, bitmap) in &self.acknowledged {
            let (before, mut runs) = (ranges.len(), bitmap.iter());
            while let Some(run) = runs.next_range() {
                if ranges.len() >= max {
                    ranges.truncate(before);
                    bitmaps.push((*ledger, encoded(bitmap)));
                    break;
                }
                ranges.push((*ledger, *run.start(), *run.end()));
            }
        }
        let complete = self.partial.len() <= max;
        let partial = self.partial.iter().take(max).map(|(at, set)| (*at, set.clone())).collect();
        let (mark_delete, pending) = (self.mark_delete, self.pending.store());
        let ended = Vec::new();
        (CursorSnapshot { mark_delete, ranges, bitmaps, partial, pending, ended }, complete)
    }

    /// Returns the first ranges acknowledged beyond mark-delete, up to `max`, and the number of all.
    pub fn ranges(&self, max: usize) -> (Vec<(LedgerId, u32, u32)>, u64) {
        let (mut first, mut count) = (Vec::new(), 0);
        for (ledger, bitmap) in &self.acknowledged {
            let mut runs = bitmap.iter();
            while let Some(run) = runs.next_range() {
                count += 1;
                if first.len() < max {
                    first.push((*ledger, *run.start(), *run.end()));
                }
            }
        }
        (first, count)
    }

    /// Counts what there is to store beyond mark-delete.
    pub fn beyond_mark_delete(&self) -> u64 {
        self.acknowledged_count + self.partial.len() as u64 + self.pending.len()
    }

    /// Returns the changes since the last call, or `None` after a reset: then the whole state must
    /// be stored.
    pub fn take_change(&mut self) -> Option<CursorSnapshot> {
        let recent = std::mem::take(&mut self.recent);
        let (pending, ended) = self.pending.take_change();
        if recent.is_reset {
            return None;
        }
        let mut ranges = Vec::new();
        for (ledger, bitmap) in &recent.acknowledged {
            let mut runs = bitmap.iter();
            while let Some(run) = runs.next_range() {
                ranges.push((*ledger, *run.start(), *run.end()));
            }
        }
        let now = |at: &Position| Some((*at, self.partial.get(at)?.clone()));
        let partial = recent.partial.iter().filter_map(now).collect();
        let mark_delete = self.mark_delete;
        let bitmaps = Vec::new();
        Some(CursorSnapshot { mark_delete, ranges, bitmaps, partial, pending, ended })
    }

    /// Restores a stored state, limited to the current log, which never acknowledges more than was
    /// stored. Also returns whether mark-delete pointed beyond the log's end.
    pub fn restore(chain: &Chain, snapshot: &CursorSnapshot) -> (Self, bool) {
        let end = chain.last_confirmed();
        let beyond = snapshot.mark_delete > end && snapshot.mark_delete.entry != EntryId::NONE;
        let mut state = Self::new(snapshot.mark_delete.min(end));
        for (ledger, first, last) in &snapshot.ranges {
            let Some(kept) = chain.get(*ledger).filter(|kept| kept.entries > 0) else { continue };
            let last = (*last).min(u32::try_from(kept.entries - 1).unwrap_or(u32::MAX));
            if *first <= last {
                state.acknowledged.entry(*ledger).or_default().insert_range(*first..=last);
            }
        }
        for (ledger, text) in &snapshot.bitmaps {
            let Some(kept) = chain.get(*ledger).filter(|kept| kept.entries > 0) else { continue };
            let Some(mut bitmap) = decoded(text) else { continue };
            if let Ok(end) = u32::try_from(kept.entries) {
                bitmap.remove_range(end..);
            }
            if !bitmap.is_empty() {
                *state.acknowledged.entry(*ledger).or_default() |= bitmap;
            }
        }
        for (position, set) in &snapshot.partial {
            if *position > state.mark_delete && chain.contains(*position) && !state.holds(*position)
            {
                state.partial.insert(*position, set.clone());
            }
        }
        state.pending = Pending::restore(&snapshot.pending, |position| chain.contains(position));
        state.set_mark_delete(state.mark_delete);
        state.advance(chain);
        (state, beyond)
    }
}

fn encoded(bitmap: &RoaringBitmap) -> String {
    let mut bytes = Vec::with_capacity(bitmap.serialized_size());
    // Writing to memory cannot fail.
    let _ = bitmap.serialize_into(&mut bytes);
    BASE64.encode(bytes)
}

fn decoded(text: &str) -> Option<RoaringBitmap> {
    RoaringBitmap::deserialize_from(&BASE64.decode(text).ok()?[..]).ok()
}

/// Removes trailing zero words. Clients omit them, so a missing word means acknowledged.
fn trimmed(mut set: Vec<u64>) -> Vec<u64> {
    while set.last() == Some(&0) {
        set.pop();
    }
    set
}

#[cfg(test)]
mod tests;
