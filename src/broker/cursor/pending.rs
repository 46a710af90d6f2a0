//! Acknowledgements in open transactions. They hold their messages back from consumers, and count only
//! when the transaction is committed. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::broker::messages::{AckTarget, AckType, TransactionAck};
use crate::domain::{Position, TransactionId};

/// Entries of a subscription that are acknowledged in open transactions; more are refused.
const PENDING_MAX: usize = 10_000;

/// An acknowledgement in a transaction, as stored with the cursor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredPending {
    transaction: TransactionId,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_cumulative: bool,
    position: Position,
    /// Messages of a batch that stay unacknowledged, and the size of the batch. Empty for a whole
    /// entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    left: Vec<u64>,
    #[serde(default, skip_serializing_if = "is_zero")]
    batch_size: u32,
}

/// Identifies a stored acknowledgement: its transaction, and its entry unless it is cumulative.
type PendingKey = (TransactionId, Option<Position>);

impl StoredPending {
    fn new(
        transaction: TransactionId,
        is_cumulative: bool,
        position: Position,
        part: &Part,
    ) -> Self {
        let Part { left, batch_size } = part.clone();
        Self { transaction, is_cumulative, position, left, batch_size }
    }

    fn key(&self) -> PendingKey {
        (self.transaction, (!self.is_cumulative).then_some(self.position))
    }

    /// Applies later changes.
    pub(super) fn extend(stored: &mut Vec<Self>, later: Vec<Self>, ended: &[TransactionId]) {
        let replaced: BTreeSet<_> = later.iter().map(Self::key).collect();
        stored.retain(|one| !ended.contains(&one.transaction) && !replaced.contains(&one.key()));
        stored.extend(later);
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// The part of an entry that one transaction acknowledges.
#[derive(Clone, Debug, PartialEq)]
struct Part {
    left: Vec<u64>,
    batch_size: u32,
}

impl Part {
    /// Returns the acknowledged messages as a bit set; `None` for all.
    fn taken(&self) -> Option<Vec<u64>> {
        if self.left.iter().all(|word| *word == 0) {
            return None;
        }
        let words = (self.batch_size as usize).div_ceil(64).max(self.left.len());
        let taken = (0..words).map(|index| {
            let size = (self.batch_size as usize).saturating_sub(index * 64).min(64);
            let all = if size == 64 { u64::MAX } else { (1 << size) - 1 };
            all & !self.left.get(index).copied().unwrap_or(0)
        });
        Some(taken.collect())
    }

    /// Returns whether this takes messages that `other` leaves.
    fn exceeds(&self, other: &Self) -> bool {
        let left = self.left.iter().copied().chain(std::iter::repeat(0));
        other.left.iter().zip(left).any(|(other, own)| other & !own != 0)
    }

    fn overlaps(&self, other: &Self) -> bool {
        match (self.taken(), other.taken()) {
            (Some(one), Some(two)) => one.iter().zip(&two).any(|(one, two)| one & two != 0),
            _ => true,
        }
    }
}

/// The pending acknowledgements of a cursor.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Pending {
    entries: BTreeMap<(Position, TransactionId), Part>,
    /// Everything up to a message. Only one transaction at a time may hold this.
    cumulative: Option<(TransactionId, Position, Part)>,
    /// Acknowledgements added since the last call of `take_change`.
    added: BTreeSet<PendingKey>,
    /// Transactions that have ended since then.
    ended: Vec<TransactionId>,
}

impl Pending {
    /// Adds acknowledgements, all of them or none. Fails if a message is taken already. `is_open` returns
    /// whether a part of an entry can still be acknowledged.
    pub(super) fn add(
        &mut self,
        id: TransactionId,
        ack_type: AckType,
        acks: Vec<TransactionAck>,
        is_open: impl Fn(Position, Option<&[u64]>) -> bool,
    ) -> Result<(), &'static str> {
        const CONFLICT: &str = "the message is acknowledged already, or in another transaction";
        if self.entries.len() + acks.len() > PENDING_MAX {
            return Err("too many messages are acknowledged in open transactions");
        }
        let acks: Vec<(Position, Part)> = acks
            .into_iter()
            .map(|TransactionAck { position, left, batch_size }| {
                (position, Part { left, batch_size })
            })
            .collect();
        for (position, part) in &acks {
            let taken = part.taken();
            if self.conflicts(id, *position, part, ack_type)
                || !is_open(*position, taken.as_deref())
            {
                return Err(CONFLICT);
            }
        }
        for (position, part) in acks {
            if ack_type == AckType::Cumulative {
                self.cumulative = Some((id, position, part));
                self.added.insert((id, None));
                continue;
            }
            self.added.insert((id, Some(position)));
            let held = self.entries.entry((position, id)).or_insert_with(|| part.clone());
            // Later acknowledgements of one batch add to the earlier ones.
            let left = held.left.iter().zip(&part.left).map(|(one, two)| one & two);
            held.left = left.collect();
        }
        Ok(())
    }

    /// Returns whether a transaction holds a message that this acknowledgement takes. Cumulative ones may
    /// pass what their own transaction holds.
    fn conflicts(
        &self,
        id: TransactionId,
        position: Position,
        part: &Part,
        ack_type: AckType,
    ) -> bool {
        let is_cumulative = ack_type == AckType::Cumulative;
        let is_below = self.cumulative.as_ref().is_some_and(|(other, up_to, held)| {
            match is_cumulative && *other == id {
                true => position < *up_to || position == *up_to && !part.exceeds(held),
                false => is_cumulative || position <= *up_to,
            }
        });
        let here = (position, TransactionId::new(0, 0));
        let mut before = self.entries.range(..here);
        let mut same = self.entries.range(here..).take_while(|((at, _), _)| *at == position);
        is_below
            || same
                .any(|((_, other), held)| (*other != id || !is_cumulative) && held.overlaps(part))
            || is_cumulative && before.any(|((_, other), _)| *other != id)
    }

    /// Returns what is left of an entry's open messages: `None` if nothing is pending there, an empty set
    /// if everything is.
    pub(super) fn left(&self, position: Position) -> Option<Vec<u64>> {
        let cumulative = match &self.cumulative {
            Some((_, up_to, _)) if position < *up_to => return Some(Vec::new()),
            Some((_, up_to, part)) if position == *up_to => Some(part),
            _ => None,
        };
        let first = (position, TransactionId::new(0, 0));
        let same = self.entries.range(first..).take_while(|((at, _), _)| *at == position);
        let mut parts = same.map(|(_, part)| part).chain(cumulative);
        let part = parts.next()?;
        let combine = |left: Vec<u64>, part: &Part| {
            left.iter().zip(&part.left).map(|(one, two)| one & two).collect()
        };
        Some(parts.fold(part.left.clone(), combine))
    }

    /// Removes the acknowledgements of a transaction and returns them.
    pub(super) fn take(&mut self, id: TransactionId) -> Vec<(AckType, AckTarget)> {
        let target = |position, part: Part| {
            let is_whole = part.taken().is_none();
            AckTarget { position, ack_set: (!is_whole).then_some(part.left) }
        };
        let of_id: Vec<_> = self.entries.keys().filter(|(_, one)| *one == id).copied().collect();
        let mut taken = Vec::new();
        for key in of_id {
            if let Some(part) = self.entries.remove(&key) {
                taken.push((AckType::Individual, target(key.0, part)));
            }
        }
        if let Some((_, position, part)) = self.cumulative.take_if(|(one, ..)| *one == id) {
            taken.push((AckType::Cumulative, target(position, part)));
        }
        if !taken.is_empty() {
            self.ended.push(id);
        }
        taken
    }

    /// Forgets what is acknowledged without a transaction.
    pub(super) fn forget_up_to(&mut self, mark_delete: Position) {
        let next = Position::new(mark_delete.ledger, mark_delete.entry.next());
        self.entries = self.entries.split_off(&(next, TransactionId::new(0, 0)));
        self.cumulative.take_if(|(_, up_to, _)| *up_to <= mark_delete);
    }

    /// Returns whether a transaction holds everything up to a message.
    pub(super) fn is_cumulative(&self, id: TransactionId) -> bool {
        self.cumulative.as_ref().is_some_and(|(one, ..)| *one == id)
    }

    pub(super) fn transactions(&self) -> BTreeSet<TransactionId> {
        let individual = self.entries.keys().map(|(_, id)| *id);
        individual.chain(self.cumulative.as_ref().map(|(id, ..)| *id)).collect()
    }

    pub(super) fn store(&self) -> Vec<StoredPending> {
        let stored = StoredPending::new;
        let individual = self.entries.iter().map(|((at, id), part)| stored(*id, false, *at, part));
        let cumulative = self.cumulative.as_ref();
        individual.chain(cumulative.map(|(id, at, part)| stored(*id, true, *at, part))).collect()
    }

    /// Counts the entries acknowledged in open transactions.
    pub(super) fn len(&self) -> u64 {
        self.entries.len() as u64
    }

    /// Returns what was added since the last call, and the transactions that have ended.
    pub(super) fn take_change(&mut self) -> (Vec<StoredPending>, Vec<TransactionId>) {
        let added = std::mem::take(&mut self.added);
        let ended = std::mem::take(&mut self.ended);
        let find = |(id, position): PendingKey| {
            let (at, part) = match position {
                Some(at) => (at, self.entries.get(&(at, id))?),
                None => self
                    .cumulative
                    .as_ref()
                    .filter(|(one, ..)| *one == id)
                    .map(|(_, at, part)| (*at, part))?,
            };
            Some(StoredPending::new(id, position.is_none(), at, part))
        };
        (added.into_iter().filter_map(find).collect(), ended)
    }

    /// Restores what concerns entries that exist.
    pub(super) fn restore(stored: &[StoredPending], exists: impl Fn(Position) -> bool) -> Self {
        let mut restored = Self::default();
        for one in stored.iter().filter(|one| exists(one.position)) {
            let part = Part { left: one.left.clone(), batch_size: one.batch_size };
            if one.is_cumulative {
                restored.cumulative = Some((one.transaction, one.position, part));
            } else {
                restored.entries.insert((one.position, one.transaction), part);
            }
        }
        restored
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::cursor::state::{CursorState, EntryState};
    use crate::broker::managed_ledger::Chain;
    use crate::broker::messages::AckError;
    use crate::domain::{EntryId, LedgerId};

    const AT: Position = Position::new(LedgerId(1), EntryId(0));

    fn chain() -> Chain {
        let mut chain = Chain::default();
        chain.push(AT.ledger, 0, 1);
        chain.update_last(|last| last.entries = 2);
        chain
    }

    /// Acknowledges a part of a batch in a transaction. Returns whether that was possible.
    fn ack(state: &mut CursorState, id: u64, kind: AckType, left: u64, batch_size: u32) -> bool {
        let ack = TransactionAck { position: AT, left: vec![left], batch_size };
        let acked = state.acknowledge_in(&chain(), TransactionId::new(0, id), kind, vec![ack]);
        assert!(matches!(acked, Ok(true) | Err(AckError::Conflict(_))));
        acked.is_ok()
    }

    #[test]
    fn a_cumulative_and_an_individual_part_are_both_held_back() {
        let mut state = CursorState::new(Position::new(AT.ledger, EntryId::NONE));
        assert!(ack(&mut state, 1, AckType::Individual, 0b011, 3));
        assert!(ack(&mut state, 2, AckType::Cumulative, 0b110, 3));
        assert_eq!(state.entry_state(AT), EntryState::Partly(vec![0b010]));
    }

    #[test]
    fn a_batch_is_acknowledged_step_by_step() {
        let mut state = CursorState::new(Position::new(AT.ledger, EntryId::NONE));
        let up_to =
            |state: &mut CursorState, id, left| ack(state, id, AckType::Cumulative, left, 8);
        assert!(up_to(&mut state, 1, 0b1111_1000));
        assert!(up_to(&mut state, 1, 0b1110_0000));
        assert!(!up_to(&mut state, 1, 0b1111_0000), "no new message");
        assert!(!up_to(&mut state, 2, 0b1000_0000), "another transaction");
        state.end_transaction(&chain(), TransactionId::new(0, 1), true);
        assert!(!up_to(&mut state, 2, 0b1111_0000), "acknowledged already");
        assert!(up_to(&mut state, 2, 0b1100_0000));
        state.end_transaction(&chain(), TransactionId::new(0, 2), false);
        assert_eq!(state.entry_state(AT), EntryState::Partly(vec![0b1110_0000]));
        assert!(up_to(&mut state, 3, 0));
    }

    #[test]
    fn changes_restore_the_whole_state() {
        let mut state = CursorState::new(Position::new(AT.ledger, EntryId::NONE));
        let (mut stored, _) = state.snapshot(10);
        let id = |number| TransactionId::new(0, number);
        let steps: [(u64, AckType, u64); 4] = [
            (1, AckType::Individual, 0b1110),
            (2, AckType::Individual, 0b1101),
            (1, AckType::Individual, 0b1011),
            (0, AckType::Individual, 0),
        ];
        for (number, kind, left) in steps {
            match number {
                0 => drop(state.end_transaction(&chain(), id(2), true)),
                _ => assert!(ack(&mut state, number, kind, left, 4)),
            }
            stored.extend(state.take_change().expect("a change"));
            let restored = CursorState::restore(&chain(), &stored).0;
            assert_eq!(restored.snapshot(10), state.snapshot(10));
        }
        assert_eq!(state.transactions(), [id(1)].into());
    }

    /// Clients omit words in which no message is left.
    #[test]
    fn the_last_message_of_a_long_batch_is_acknowledged_once() {
        let mut state = CursorState::new(Position::new(AT.ledger, EntryId::NONE));
        assert!(ack(&mut state, 1, AckType::Individual, u64::MAX, 65));
        assert!(!ack(&mut state, 2, AckType::Individual, u64::MAX, 65));
    }
}
