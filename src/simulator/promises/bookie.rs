//! The promises of a bookie, and the check that a bookie started from its files keeps them.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::oneshot;

use crate::bookie::{Bookie, LedgerDirectory, LedgerPresence};
use crate::domain::{
    AddAnswer, AddBatch, AddError, AddSink, BookieId, CreatorToken, Entry, EntryId, LedgerId,
    Priority, ReadError, ReadRequest,
};

/// A request to a bookie, or a promise it gave.
#[derive(Clone, Debug)]
pub enum BookieFact {
    /// The bookie finished starting, with this id.
    Started(BookieId),
    /// An entry was sent.
    Sent(CreatorToken, Entry),
    /// Entries were acknowledged, to the ledger's writer or to a recovery or repair.
    Added { ledger: LedgerId, entries: Vec<EntryId>, recovery: bool },
    /// A fence was requested.
    FenceAsked(LedgerId, CreatorToken),
    /// The fence was acknowledged.
    Fenced(LedgerId),
    /// The bookie may delete the ledger's entries.
    Gone(LedgerId),
    /// The bookie stored the ledger's tombstone.
    Buried(LedgerId),
    /// The bookie answered that it does not hold the entry.
    Absent(LedgerId, EntryId),
    /// The bookie answered where the ledger ends.
    End { ledger: LedgerId, last_entry: EntryId, fenced: bool },
}

impl BookieFact {
    /// Returns the ledger concerned.
    pub fn ledger(&self) -> Option<LedgerId> {
        match self {
            Self::Started(_) => None,
            Self::Sent(_, entry) => Some(entry.ledger),
            Self::Added { ledger, .. } | Self::End { ledger, .. } => Some(*ledger),
            Self::FenceAsked(ledger, _)
            | Self::Fenced(ledger)
            | Self::Gone(ledger)
            | Self::Buried(ledger)
            | Self::Absent(ledger, _) => Some(*ledger),
        }
    }
}

/// Entries of a ledger that are all checked, counted from its end.
const NEWEST: i64 = 300;
/// Entries skipped after each run of older ones.
const SKIPPED: i64 = 200;

/// Requests and promises concerning one ledger.
#[derive(Clone, Default)]
struct Ledger {
    sent: BTreeMap<EntryId, Entry>,
    added: BTreeSet<EntryId>,
    fence_asked: bool,
    fenced: bool,
    is_gone: bool,
    is_buried: bool,
}

/// The promises of a bookie that must hold after a power loss.
#[derive(Clone, Default)]
pub struct BookiePromises {
    /// True if the bookie may answer *corrupt* and *unknown*.
    pub(super) is_damaged: bool,
    id: Option<BookieId>,
    creators: BTreeMap<LedgerId, CreatorToken>,
    ledgers: BTreeMap<LedgerId, Ledger>,
}

/// Returns a request for the entries of a ledger from `entry` on.
pub fn all_from(ledger: LedgerId, creator: CreatorToken, entry: EntryId) -> ReadRequest {
    let (entries_max, bytes_max) = (50, 20_000);
    ReadRequest { ledger, creator, first: entry, entries_max, bytes_max, fence: false }
}

/// The receiver of one answer.
struct Answer(Mutex<Option<oneshot::Sender<Result<(), AddError>>>>);

impl AddSink for Answer {
    fn answered(&self, answer: AddAnswer) {
        if let Some(done) = self.0.lock().take() {
            // The receiver may be gone.
            let _ = done.send(answer.result);
        }
    }
}

/// A list of ledgers from which none is ever deleted.
pub(super) struct AllExist;

#[async_trait]
impl LedgerDirectory for AllExist {
    async fn presence(&self, _ledger: LedgerId, _bookie: BookieId) -> LedgerPresence {
        LedgerPresence::Exists
    }
}

/// Returns the entry that [`add_one`] adds.
pub(super) fn probe(ledger: LedgerId, entry: EntryId) -> Entry {
    Entry::seal(ledger, entry, EntryId::NONE, 0, "probe".into())
}

/// Adds a small entry and returns the answer, or `None` if none came.
pub async fn add_one(
    bookie: &Bookie,
    ledger: LedgerId,
    creator: CreatorToken,
    entry: EntryId,
) -> Option<Result<(), AddError>> {
    let (done, answer) = oneshot::channel();
    let entries = vec![probe(ledger, entry)];
    let batch = AddBatch { ledger, creator, recovery: false, priority: Priority::Normal, entries };
    bookie.add(batch, Arc::new(Answer(Mutex::new(Some(done)))));
    answer.await.ok()
}

impl BookiePromises {
    /// Adds a fact. Facts must come in their order.
    pub fn take(&mut self, fact: &BookieFact) {
        match fact {
            BookieFact::Started(id) => {
                if self.id.is_some_and(|known| known != *id) {
                    // The disk was emptied, and another bookie began on it.
                    *self = Self::default();
                }
                self.id = Some(*id);
            }
            BookieFact::Sent(creator, entry) => {
                self.creators.insert(entry.ledger, *creator);
                self.ledger(entry.ledger).sent.insert(entry.entry, entry.clone());
            }
            BookieFact::Added { ledger, entries, .. } => {
                self.ledger(*ledger).added.extend(entries);
            }
            BookieFact::FenceAsked(id, creator) => {
                self.creators.insert(*id, *creator);
                self.ledger(*id).fence_asked = true;
            }
            BookieFact::Fenced(id) => self.ledger(*id).fenced = true,
            BookieFact::Gone(id) => self.ledger(*id).is_gone = true,
            BookieFact::Buried(id) => self.ledger(*id).is_buried = true,
            BookieFact::Absent(..) | BookieFact::End { .. } => {}
        }
    }

    /// Returns every ledger that the bookie was asked about, with its creator.
    pub(super) const fn creators(&self) -> &BTreeMap<LedgerId, CreatorToken> {
        &self.creators
    }

    /// Returns the entries that the bookie must have, each with the length of its payload.
    pub(super) fn stored(&self) -> impl Iterator<Item = (LedgerId, EntryId, usize)> {
        let kept = self.ledgers.values().filter(|ledger| !ledger.is_gone);
        let added = kept.flat_map(|one| one.added.iter().filter_map(|id| one.sent.get(id)));
        added.map(|entry| (entry.ledger, entry.entry, entry.payload.len()))
    }

    fn ledger(&mut self, id: LedgerId) -> &mut Ledger {
        self.ledgers.entry(id).or_default()
    }

    /// Returns the number of promises checked, or a description of the one that does not hold.
    pub async fn hold(&self, bookie: &Bookie) -> Result<u64, String> {
        let mut compared = 1;
        if let Some(id) = self.id
            && (bookie.id() != id || bookie.is_fresh())
        {
            return Err(format!("bookie {id} restarted as {}", bookie.id()));
        }
        for (id, ledger) in &self.ledgers {
            if let Some(creator) = self.creators.get(id) {
                compared += ledger.hold(*id, *creator, bookie, self.is_damaged).await?;
            }
        }
        Ok(compared)
    }
}

impl Ledger {
    async fn hold(
        &self,
        id: LedgerId,
        creator: CreatorToken,
        bookie: &Bookie,
        is_damaged: bool,
    ) -> Result<u64, String> {
        let end = self.sent.keys().last().map_or(EntryId::FIRST, |last| last.next());
        let mut entry = EntryId::FIRST;
        while entry <= end {
            match bookie.read(all_from(id, creator, entry)).await {
                Ok(_) if self.is_buried => {
                    return Err(format!("deleted ledger {id} can still be read"));
                }
                Ok(run) => {
                    for found in run {
                        if self.sent.get(&entry) != Some(&found) {
                            return Err(format!("entry {id}:{entry} differs from the one sent"));
                        }
                        entry = entry.next();
                    }
                    // Of a long ledger's older entries only some are read.
                    if end.0 - entry.0 > NEWEST {
                        entry = EntryId(entry.0 + SKIPPED);
                    }
                }
                Err(ReadError::Absent) => {
                    if self.added.contains(&entry) && !self.is_gone {
                        return Err(format!("acknowledged entry {id}:{entry} is missing"));
                    }
                    // The others went to other bookies.
                    let next = self.sent.range(entry.next()..).next();
                    entry = next.map_or(end.max(entry.next()), |(next, _)| *next);
                }
                Err(_) if self.is_gone => break,
                Err(ReadError::Corrupt(_) | ReadError::Unknown(_)) if is_damaged => {
                    entry = entry.next()
                }
                Err(error) => return Err(format!("entry {id}:{entry}: {error}")),
            }
        }
        if !self.is_gone {
            self.hold_end(id, creator, bookie, is_damaged).await?;
        }
        Ok(self.sent.len() as u64 + 2)
    }

    async fn hold_end(
        &self,
        id: LedgerId,
        creator: CreatorToken,
        bookie: &Bookie,
        is_damaged: bool,
    ) -> Result<(), String> {
        let end = bookie.last_add_confirmed(id, creator, false).await;
        if is_damaged && matches!(end, Err(ReadError::Unknown(_))) {
            return Ok(());
        }
        let end = end.map_err(|error| format!("the end of ledger {id} cannot be read: {error}"))?;
        if self.fenced && !end.fenced {
            return Err(format!("ledger {id} lost its fence"));
        }
        if end.fenced && !self.fence_asked {
            return Err(format!("ledger {id} is fenced although no fence was requested"));
        }
        let last = self.added.last().copied().unwrap_or(EntryId::NONE);
        if end.last_entry < last {
            return Err(format!(
                "ledger {id} ends at {} although entry {last} was acknowledged",
                end.last_entry
            ));
        }
        if self.fenced {
            let next = self.sent.keys().last().map_or(EntryId::FIRST, |last| last.next());
            let answer = add_one(bookie, id, creator, next).await;
            if answer != Some(Err(AddError::Fenced)) {
                return Err(format!("fenced ledger {id} answers an add with {answer:?}"));
            }
        }
        Ok(())
    }
}
