//! The model of a topic with one subscription, message by message.

use std::collections::BTreeSet;

use crate::broker::AckType;
use crate::domain::{Position, TransactionId};

/// Messages of one entry, by their index.
pub(super) type Messages = BTreeSet<u32>;

/// Messages that an open transaction has acknowledged.
struct Hold {
    id: TransactionId,
    is_cumulative: bool,
    messages: Messages,
}

pub(super) struct Entry {
    pub(super) position: Position,
    pub(super) size: u32,
    /// The transaction that has published it, while that is open.
    undecided: Option<TransactionId>,
    /// Messages that are not acknowledged.
    open: Messages,
    holds: Vec<Hold>,
}

/// An acknowledgement of messages of the entry at a place. A cumulative one includes all earlier entries.
#[derive(Debug)]
pub(super) struct Ack {
    pub(super) ack_type: AckType,
    pub(super) place: usize,
    pub(super) messages: Messages,
}

/// The entries that are not aborted.
#[derive(Default)]
pub(super) struct Model {
    pub(super) entries: Vec<Entry>,
}

impl Entry {
    pub(super) fn all(&self) -> Messages {
        (0..self.size).collect()
    }

    fn is_held(&self, message: u32, counts: impl Fn(&Hold) -> bool) -> bool {
        self.holds.iter().any(|hold| counts(hold) && hold.messages.contains(&message))
    }
}

impl Model {
    pub(super) fn publish(&mut self, position: Position, size: u32, id: Option<TransactionId>) {
        let (open, holds) = ((0..size).collect(), Vec::new());
        self.entries.push(Entry { position, size, undecided: id, open, holds });
    }

    pub(super) fn end_publishing(&mut self, id: TransactionId, commits: bool) {
        self.entries.retain(|entry| commits || entry.undecided != Some(id));
        for entry in &mut self.entries {
            entry.undecided.take_if(|own| *own == id);
        }
    }

    /// Returns the entries before the first one of an open transaction.
    pub(super) fn visible(&self) -> &[Entry] {
        let decided = self.entries.iter().take_while(|entry| entry.undecided.is_none());
        &self.entries[..decided.count()]
    }

    /// Returns the places of the entries that are not completely acknowledged.
    pub(super) fn backlog(&self) -> Vec<usize> {
        (0..self.entries.len()).filter(|place| !self.entries[*place].open.is_empty()).collect()
    }

    /// Returns the messages that a new consumer gets.
    pub(super) fn deliverable(&self) -> BTreeSet<(Position, u32)> {
        let of = |entry: &Entry| -> Vec<_> {
            let free = entry.open.iter().filter(|message| !entry.is_held(**message, |_| true));
            free.map(|message| (entry.position, *message)).collect()
        };
        self.visible().iter().flat_map(of).collect()
    }

    pub(super) fn has_open_transactions(&self) -> bool {
        self.entries.iter().any(|entry| entry.undecided.is_some() || !entry.holds.is_empty())
    }

    /// Returns the messages that an acknowledgement covers, by place.
    fn covered(&self, ack: &Ack) -> Vec<(usize, Messages)> {
        let first = if ack.ack_type == AckType::Cumulative { 0 } else { ack.place };
        let earlier = (first..ack.place).map(|place| (place, self.entries[place].all()));
        earlier.chain([(ack.place, ack.messages.clone())]).collect()
    }

    pub(super) fn acknowledge(&mut self, ack: &Ack) {
        for (place, messages) in self.covered(ack) {
            self.entries[place].open.retain(|message| !messages.contains(message));
        }
    }

    /// Returns whether a broker must accept an acknowledgement in a transaction, or `None` if it may
    /// choose. No two transactions may take one message; a request that touches nothing else must pass.
    pub(super) fn accepts(&self, id: TransactionId, ack: &Ack) -> Option<bool> {
        let entry = &self.entries[ack.place];
        let is_taken = self.covered(ack).into_iter().any(|(place, messages)| {
            let entry = &self.entries[place];
            messages.intersection(&entry.open).any(|one| entry.is_held(*one, |hold| hold.id != id))
        });
        if is_taken || ack.messages.is_disjoint(&entry.open) {
            return Some(false);
        }
        let is_alone = match ack.ack_type {
            AckType::Individual => {
                let touches =
                    |hold: &Hold| hold.is_cumulative || !hold.messages.is_disjoint(&ack.messages);
                ack.messages.is_subset(&entry.open) && !entry.holds.iter().any(touches)
            }
            AckType::Cumulative => {
                let is_new = |one: &u32| !entry.is_held(*one, |hold| hold.is_cumulative);
                let mut holds = self.entries.iter().flat_map(|entry| &entry.holds);
                ack.messages.iter().any(is_new) && holds.all(|hold| hold.id == id)
            }
        };
        is_alone.then_some(true)
    }

    pub(super) fn hold(&mut self, id: TransactionId, ack: &Ack) {
        let is_cumulative = ack.ack_type == AckType::Cumulative;
        for (place, messages) in self.covered(ack) {
            self.entries[place].holds.push(Hold { id, is_cumulative, messages });
        }
    }

    pub(super) fn end_acknowledging(&mut self, id: TransactionId, commits: bool) {
        for Entry { open, holds, .. } in &mut self.entries {
            for hold in holds.extract_if(.., |hold| hold.id == id) {
                open.retain(|message| !commits || !hold.messages.contains(message));
            }
        }
    }

    /// Moves the subscription to a message of the entry at a place. Transactions lose what they hold.
    pub(super) fn seek(&mut self, to: (usize, u32)) {
        for (place, entry) in self.entries.iter_mut().enumerate() {
            entry.open = (0..entry.size).filter(|message| (place, *message) >= to).collect();
            entry.holds.clear();
        }
    }
}
