//! The transactions of one topic, derived from its log: which messages are undecided, and which no
//! consumer ever gets. Pure.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crate::broker::managed_ledger::{Hidden, PositionSet};
use crate::broker::messages::PublishError;
use crate::broker::stats::TransactionCounts;
use crate::domain::{Instant, LedgerId, Position, TransactionId};

/// Open transactions of a topic; messages of further ones are refused.
const OPEN_MAX: usize = 4_000;
/// Entries of a topic in open transactions; more are refused.
const OPEN_ENTRIES_MAX: u64 = 100_000;
/// Bytes that the positions of aborted messages take. At the limit no transaction begins in the topic
/// until some of them are trimmed. A snapshot has to fit into a cursor's record.
const ABORTED_BYTES_MAX: usize = 256 * 1024;
/// Markers in a snapshot: only the newest, because they tell where a topic's last message is.
const MARKERS_MAX: usize = 30_000;
/// Ended transactions whose late messages are refused. A late message of an older one opens it again, until
/// the topic asks its coordinator.
const ENDED_MAX: usize = 10_000;

/// An open transaction.
#[derive(Clone, Debug, PartialEq)]
struct Open {
    entries: PositionSet,
    since: Instant,
}

/// The transactions of a topic.
#[derive(Clone, Debug, Default)]
pub struct Isolation {
    open: BTreeMap<TransactionId, Open>,
    /// The first message of each open transaction.
    firsts: BTreeSet<(Position, TransactionId)>,
    open_entries: u64,
    ended: BTreeSet<TransactionId>,
    /// The same, in the order of their ends.
    ended_order: VecDeque<TransactionId>,
    aborted_bytes: usize,
    committed: u64,
    aborted: u64,
}

impl Isolation {
    pub fn counts(&self) -> TransactionCounts {
        let Self { committed, aborted, .. } = *self;
        TransactionCounts { open: self.open.len() as u64, committed, aborted }
    }

    /// Returns the reason to refuse a message of a transaction, if there is one.
    pub fn refusal(&self, id: TransactionId) -> Option<PublishError> {
        let refused = |reason| Some(PublishError::TransactionRefused(reason));
        if self.ended.contains(&id) {
            Some(PublishError::TransactionEnded)
        } else if self.open_entries >= OPEN_ENTRIES_MAX {
            refused("too many messages of the topic are in open transactions")
        } else if self.open.contains_key(&id) {
            None
        } else if self.open.len() >= OPEN_MAX {
            refused("too many transactions are open in the topic")
        } else if self.aborted_bytes >= ABORTED_BYTES_MAX {
            refused("the topic holds too many messages of aborted transactions")
        } else {
            None
        }
    }

    /// Refuses further messages of a transaction, whose end is about to be stored.
    pub fn refuse_later(&mut self, id: TransactionId) {
        if self.ended.insert(id) {
            self.ended_order.push_back(id);
            if self.ended_order.len() > ENDED_MAX
                && let Some(oldest) = self.ended_order.pop_front()
            {
                self.ended.remove(&oldest);
            }
        }
    }

    /// Takes a stored entry of a transaction: a message, or the end of the transaction with its
    /// outcome. Entries must arrive in the order of the log. The first end counts.
    pub fn stored(
        &mut self,
        position: Position,
        id: TransactionId,
        commits: Option<bool>,
        hidden: &mut Hidden,
        now: Instant,
    ) {
        let Some(commits) = commits else {
            let firsts = &mut self.firsts;
            let open = self.open.entry(id).or_insert_with(|| {
                firsts.insert((position, id));
                Open { entries: PositionSet::default(), since: now }
            });
            open.entries.insert(position);
            self.open_entries += 1;
            return;
        };
        hidden.markers.insert(position);
        self.refuse_later(id);
        let Some(ended) = self.open.remove(&id) else { return };
        if let Some(first) = ended.entries.first() {
            self.firsts.remove(&(first, id));
        }
        self.open_entries -= ended.entries.len();
        self.committed += u64::from(commits);
        self.aborted += u64::from(!commits);
        if !commits {
            hidden.aborted.extend(ended.entries);
            self.aborted_bytes = hidden.aborted.size();
        }
    }

    /// Returns the first message of the oldest open transaction, and its id.
    pub fn oldest_open(&self) -> Option<(Position, TransactionId)> {
        self.firsts.first().copied()
    }

    /// Returns the first message of the oldest open transaction.
    pub fn first_undecided(&self) -> Option<Position> {
        self.oldest_open().map(|(first, _)| first)
    }

    /// Returns whether messages of a transaction are undecided.
    pub fn is_open(&self, id: TransactionId) -> bool {
        self.open.contains_key(&id)
    }

    /// Returns the transactions that have been open in the topic for this long.
    pub fn open_for(&self, age: Duration, now: Instant) -> Vec<TransactionId> {
        let open = self.open.iter().filter(|(_, one)| now.since(one.since) >= age);
        open.map(|(id, _)| *id).collect()
    }

    /// Notes that ledgers were trimmed.
    pub fn trimmed(&mut self, hidden: &Hidden) {
        self.aborted_bytes = hidden.aborted.size();
    }

    /// Returns the state as properties of a cursor.
    pub fn snapshot(&self, hidden: &Hidden) -> Vec<(String, String)> {
        let mut properties = Vec::new();
        let mut add = |name: &str, set: &PositionSet| {
            properties.extend(
                set.encode().map(|(ledger, entries)| (format!("{name} {ledger}"), entries)),
            );
        };
        add(ABORTED, &hidden.aborted);
        add(MARKERS, &hidden.markers.newest(MARKERS_MAX));
        for (TransactionId { coordinator, number }, open) in &self.open {
            add(&format!("{coordinator},{number}"), &open.entries);
        }
        properties
    }

    /// Restores a state from properties.
    pub fn restore(
        properties: &[(String, String)],
        hidden: &mut Hidden,
        now: Instant,
    ) -> Result<Self, String> {
        let mut open: BTreeMap<TransactionId, PositionSet> = BTreeMap::new();
        for (name, entries) in properties {
            let malformed = || format!("{name:?} names no set of positions");
            let (set, ledger) = name.split_once(' ').ok_or_else(malformed)?;
            let ledger = LedgerId(ledger.parse().map_err(|_| malformed())?);
            let set = match set {
                ABORTED => &mut hidden.aborted,
                MARKERS => &mut hidden.markers,
                id => {
                    let (coordinator, number) = id.split_once(',').ok_or_else(malformed)?;
                    let number = number.parse().map_err(|_| malformed())?;
                    let coordinator = coordinator.parse().map_err(|_| malformed())?;
                    open.entry(TransactionId::new(coordinator, number)).or_default()
                }
            };
            set.add_encoded(ledger, entries)?;
        }
        let mut restored = Self { aborted_bytes: hidden.aborted.size(), ..Self::default() };
        for (id, entries) in open {
            restored.firsts.extend(entries.first().map(|first| (first, id)));
            restored.open_entries += entries.len();
            restored.open.insert(id, Open { entries, since: now });
        }
        Ok(restored)
    }
}

const ABORTED: &str = "aborted";
const MARKERS: &str = "markers";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::EntryId;

    const NOW: Instant = Instant(0);

    fn at(entry: i64) -> Position {
        Position::new(LedgerId(3), EntryId(entry))
    }

    fn id(number: u64) -> TransactionId {
        TransactionId::new(1, number)
    }

    /// Two transactions that overlap, with their ends in the order of their numbers.
    fn two() -> (Isolation, Hidden) {
        let (mut isolation, mut hidden) = (Isolation::default(), Hidden::default());
        for (entry, number) in [(1, 1), (3, 2), (4, 1)] {
            isolation.stored(at(entry), id(number), None, &mut hidden, NOW);
        }
        (isolation, hidden)
    }

    #[test]
    fn nothing_behind_the_oldest_open_transaction_is_decided() {
        let (mut isolation, mut hidden) = two();
        assert_eq!(isolation.first_undecided(), Some(at(1)));
        isolation.stored(at(5), id(1), Some(false), &mut hidden, NOW);
        assert_eq!(isolation.first_undecided(), Some(at(3)));
        isolation.stored(at(7), id(2), Some(true), &mut hidden, NOW);
        assert_eq!(isolation.first_undecided(), None);
        let never: Vec<_> = (0..9).filter(|entry| hidden.contains(at(*entry))).collect();
        assert_eq!(never, [1, 4, 5, 7]);
        assert_eq!((hidden.aborted.len(), hidden.markers.len()), (2, 2));
    }

    #[test]
    fn an_ended_transaction_takes_nothing_more_and_its_first_end_counts() {
        let (mut isolation, mut hidden) = two();
        assert_eq!(isolation.refusal(id(1)), None);
        isolation.refuse_later(id(1));
        assert!(isolation.refusal(id(1)).is_some());
        isolation.stored(at(5), id(1), Some(true), &mut hidden, NOW);
        isolation.stored(at(6), id(1), Some(false), &mut hidden, NOW);
        assert!(hidden.aborted.is_empty());
        assert!(isolation.refusal(id(1)).is_some() && isolation.refusal(id(2)).is_none());
    }

    #[test]
    fn a_snapshot_restores_everything() {
        let (mut isolation, mut hidden) = two();
        isolation.stored(at(5), id(2), Some(false), &mut hidden, NOW);
        let stored = isolation.snapshot(&hidden);
        let mut restored_hidden = Hidden::default();
        let restored = Isolation::restore(&stored, &mut restored_hidden, NOW).unwrap();
        assert_eq!(restored_hidden, hidden);
        assert_eq!((&restored.open, &restored.firsts), (&isolation.open, &isolation.firsts));
        assert_eq!(restored.open_entries, 2);
        let broken = vec![("open".to_owned(), String::new())];
        assert!(Isolation::restore(&broken, &mut Hidden::default(), NOW).is_err());
    }

    #[test]
    fn each_limit_refuses_and_ends_never_do() {
        let (mut isolation, mut hidden) = (Isolation::default(), Hidden::default());
        for number in 0..OPEN_MAX as u64 {
            isolation.stored(at(number as i64), id(number), None, &mut hidden, NOW);
        }
        assert!(isolation.refusal(id(0)).is_none() && isolation.refusal(id(1 << 40)).is_some());
        isolation.stored(at(1 << 20), id(0), Some(true), &mut hidden, NOW);
        assert!(isolation.refusal(id(1 << 40)).is_none());
        // A bitmap takes at most two bytes for each entry in it.
        for entry in 0..ABORTED_BYTES_MAX as i64 / 2 + 4096 {
            hidden.aborted.insert(at(16 * entry));
        }
        isolation.trimmed(&hidden);
        assert!(isolation.refusal(id(1 << 40)).is_some());
        for entry in 0..OPEN_ENTRIES_MAX as i64 {
            isolation.stored(at((1 << 21) + entry), id(1), None, &mut hidden, NOW);
        }
        assert!(isolation.refusal(id(1)).is_some());
    }
}
