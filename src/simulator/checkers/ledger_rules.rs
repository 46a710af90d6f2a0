//! P1, P2: the steps of the ledger protocol have their grounds. All copies of an entry are equal, a record
//! only moves forward, a recovery ends a ledger only where no entry can be committed any more, and a bookie
//! deletes only what metadata has given up.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::Finding;
use crate::domain::{BookieId, EntryId, LedgerId};
use crate::ledger::{LedgerRecord, LedgerState};
use crate::metadata::WatchEvent;
use crate::simulator::history::History;
use crate::simulator::promises::NodeFact;
use crate::simulator::promises::bookie::BookieFact;

/// Everything known about one ledger so far.
#[derive(Default)]
struct Ledger {
    /// `None` once it is deleted.
    record: Option<LedgerRecord>,
    /// The digest of each entry, and the length of the ledger up to it.
    seals: BTreeMap<EntryId, (u32, u64)>,
    committed: Option<EntryId>,
    fenced: BTreeSet<BookieId>,
    /// Entries that fenced bookies have called absent.
    absent: BTreeSet<(BookieId, EntryId)>,
    /// The last fact, if it is an absence. The fence of a read is reported right after its answer.
    just_absent: Option<(BookieId, EntryId)>,
    /// The bookies of each closed record that was written again unchanged, which releases all others.
    releases: Vec<BTreeSet<BookieId>>,
}

/// Compares every step with those before it.
pub(super) fn ledger_rules(history: &History, finding: &mut Finding) {
    let mut bookies: BTreeMap<u32, BookieId> = BTreeMap::new();
    let mut ledgers: BTreeMap<LedgerId, Ledger> = BTreeMap::new();
    history.promises.each(|node, fact| {
        let (id, verdict) = match fact {
            NodeFact::Bookie(BookieFact::Started(bookie)) => {
                bookies.insert(node, *bookie);
                return;
            }
            NodeFact::Bookie(fact) => {
                let (Some(id), Some(bookie)) = (fact.ledger(), bookies.get(&node)) else { return };
                (id, ledgers.entry(id).or_default().take(*bookie, fact))
            }
            NodeFact::Recorded(record) => {
                let ledger = ledgers.entry(record.ledger).or_default();
                let before = ledger.record.replace(record.clone());
                (record.ledger, before.map_or(Ok(()), |before| ledger.change(&before, record)))
            }
            NodeFact::Committed(commit) => {
                let ledger = ledgers.entry(commit.ledger).or_default();
                ledger.committed = Some(commit.up_to);
                (commit.ledger, ledger.check_end())
            }
            NodeFact::Changed(event) => {
                if let Some(id) = deleted_ledger(event) {
                    ledgers.entry(id).or_default().record = None;
                }
                return;
            }
            _ => return,
        };
        finding.compared += 1;
        if let Err(detail) = verdict {
            finding.broken(format!("ledger {id}: {detail}"));
        }
    });
}

/// Returns the ledger whose record an event deletes.
pub(super) fn deleted_ledger(event: &WatchEvent) -> Option<LedgerId> {
    let WatchEvent::Deleted { key, .. } = event else { return None };
    key.strip_prefix(LedgerRecord::PREFIX)?.parse().ok().map(LedgerId)
}

impl Ledger {
    fn take(&mut self, bookie: BookieId, fact: &BookieFact) -> Result<(), String> {
        let just_absent = self.just_absent.take().filter(|(by, _)| *by == bookie);
        match fact {
            BookieFact::Sent(_, entry) => {
                let seal = (entry.digest, entry.length);
                if *self.seals.entry(entry.entry).or_insert(seal) != seal {
                    return Err(format!("bookie {bookie} gets another entry {}", entry.entry));
                }
            }
            BookieFact::Fenced(_) => {
                self.fenced.insert(bookie);
                self.absent.extend(just_absent);
            }
            BookieFact::Absent(_, entry) if self.fenced.contains(&bookie) => {
                self.absent.insert((bookie, *entry));
            }
            BookieFact::Absent(_, entry) => self.just_absent = Some((bookie, *entry)),
            BookieFact::Gone(_)
                if self.record.is_some()
                    && self.releases.iter().all(|named| named.contains(&bookie)) =>
            {
                return Err(format!("bookie {bookie} deletes copies that were not released"));
            }
            _ => {}
        }
        Ok(())
    }

    fn change(&mut self, before: &LedgerRecord, record: &LedgerRecord) -> Result<(), String> {
        match (before.state, record.state) {
            (LedgerState::Closed { .. }, _) if before == record => {
                let named = record.fragments.iter().flat_map(|fragment| &fragment.ensemble);
                self.releases.push(named.copied().collect());
            }
            (LedgerState::InRecovery, LedgerState::Closed { last_entry, .. }) => {
                let next = last_entry.next();
                let set = before.fragments.last().map(|last| before.write_set(last, next));
                let may_have = |bookie: &BookieId| {
                    !bookie.is_vacancy() && !self.absent.contains(&(*bookie, next))
                };
                if set.into_iter().flatten().filter(may_have).count() >= record.quorum.ack as usize
                {
                    return Err(format!(
                        "it is closed although an ack quorum may take entry {next}"
                    ));
                }
            }
            (old, new) if old == new || old == LedgerState::Open => {}
            (old, new) => return Err(format!("it was {old:?} and is {new:?}")),
        }
        self.check_end()
    }

    fn check_end(&self) -> Result<(), String> {
        let state = self.record.as_ref().map(|record| record.state);
        let Some(LedgerState::Closed { last_entry, length }) = state else { return Ok(()) };
        if let Some(committed) = self.committed.filter(|committed| *committed > last_entry) {
            return Err(format!("it ends at {last_entry}, but {committed} is committed"));
        }
        match self.seals.get(&last_entry).map_or(0, |(_, length)| *length) {
            sealed if sealed == length => Ok(()),
            sealed => Err(format!("it is closed with {length} of its {sealed} bytes")),
        }
    }
}
