//! The reader of a ledger, as used by the broker.

use std::sync::Arc;
use std::time::Duration;

use super::end::{ask_last_add_confirmed, wait_for_lac};
use super::replicas::{Asker, Replica};
use crate::domain::{Entry, EntryId, LedgerId, ReadError, ReadRequest};
use crate::ledger::ensemble::Striping;
use crate::ledger::records::Records;
use crate::ledger::{BookiePool, LedgerConfig, LedgerReadError, LedgerRecord, LedgerState};
use crate::runtime::{Clock, Mutex, MutexGuard};
use crate::{invariant, reached};

/// Reads a ledger up to its last add confirmed, or up to its last entry once it is closed.
pub struct LedgerReader {
    ledger: LedgerId,
    clock: Clock,
    bookies: Arc<dyn BookiePool>,
    config: LedgerConfig,
    records: Records,
    known: Mutex<Known>,
}

struct Known {
    /// The record as last read. It may be stale: fragments may have been added and bookies
    /// replaced.
    record: Arc<LedgerRecord>,
    /// The highest last add confirmed received while the ledger was open.
    confirmed: EntryId,
    /// The position asked first as long as it returns good entries, so that the bookie's read-ahead
    /// is used.
    sticky: usize,
}

impl Known {
    /// Returns the last readable entry. The caller knows that everything up to `sure` is confirmed.
    /// For a closed ledger only the record counts: a recovery may have increased the bookies' last
    /// add confirmed.
    fn last(&self, sure: EntryId) -> EntryId {
        match self.record.state {
            LedgerState::Closed { last_entry, .. } => last_entry,
            LedgerState::Open | LedgerState::InRecovery => self.confirmed.max(sure),
        }
    }
}

impl LedgerReader {
    pub(in crate::ledger) fn new(
        clock: Clock,
        bookies: Arc<dyn BookiePool>,
        config: LedgerConfig,
        records: Records,
        record: LedgerRecord,
        sticky: usize,
    ) -> Self {
        Self {
            ledger: record.ledger,
            clock,
            bookies,
            config,
            records,
            known: Mutex::new(Known { record: Arc::new(record), confirmed: EntryId::NONE, sticky }),
        }
    }

    pub fn ledger(&self) -> LedgerId {
        self.ledger
    }

    /// Returns the last readable entry. Asks the bookies unless the ledger is closed.
    pub async fn last_add_confirmed(&self) -> Result<EntryId, LedgerReadError> {
        let mut record = Arc::clone(&self.lock().record);
        if !is_closed(&record) {
            record = self.read_record_again().await?;
        }
        if !is_closed(&record) {
            let (confirmed, _) =
                ask_last_add_confirmed(&self.clock, &self.bookies, &self.config, &record).await?;
            let mut known = self.lock();
            known.confirmed = known.confirmed.max(confirmed);
        }
        Ok(self.lock().last(EntryId::NONE))
    }

    /// Waits until entries after `known` may be readable: until a bookie of an open ledger knows a
    /// later last add confirmed, or for at most `patience`. If there is nothing to wait for (the
    /// ledger is closed or in recovery, or no bookie answers) it takes `pause`, which limits the
    /// rate of a caller that loops.
    pub async fn wait_beyond(&self, known: EntryId, patience: Duration, pause: Duration) {
        let rest = self.clock.sleep(pause);
        let record = Arc::clone(&self.lock().record);
        if !is_closed(&record) {
            let later = wait_for_lac(&self.clock, &self.bookies, &record, known, patience).await;
            if let Some(confirmed) = later {
                let mut known = self.lock();
                known.confirmed = known.confirmed.max(confirmed);
                return;
            }
        }
        rest.await;
    }

    /// Reads consecutive entries from `first` on: at least one, at most `entries_max`, stopping
    /// after `bytes_max` payload bytes. The caller knows that entries up to `known_last` are
    /// confirmed (the owner of the writer knows more than the bookies); these are read without
    /// asking for the end.
    pub async fn read(
        &self,
        first: EntryId,
        entries_max: u32,
        bytes_max: u32,
        known_last: EntryId,
    ) -> Result<Vec<Entry>, LedgerReadError> {
        let mut last = self.lock().last(known_last);
        if first > last {
            self.last_add_confirmed().await?;
            last = self.lock().last(known_last);
        }
        if first > last || first < EntryId::FIRST {
            return Err(LedgerReadError::BeyondEnd { asked: first, last_confirmed: last });
        }
        let up_to_last = u32::try_from(last.0 - first.0 + 1).unwrap_or(u32::MAX);
        let entries_max = entries_max.clamp(1, up_to_last);
        let mut record = Arc::clone(&self.lock().record);
        loop {
            let error = match self.read_with(&record, first, entries_max, bytes_max).await {
                Ok(entries) => {
                    invariant!(
                        entries.last().is_some_and(|entry| entry.entry <= last),
                        "ledger {}: read past its end {last}",
                        self.ledger
                    );
                    return Ok(entries);
                }
                Err(error) => error,
            };
            if error == ReadError::Deleted {
                return Err(LedgerReadError::NoLedger(self.ledger));
            }
            // The record matters only if no replica had a good copy: it may be stale.
            let again = self.read_record_again().await?;
            if again.fragments == record.fragments {
                return Err(LedgerReadError::NoGoodReplica {
                    ledger: self.ledger,
                    entry: first,
                    last: error,
                });
            }
            reached!("ledger reader: fragments changed under it");
            record = again;
        }
    }

    async fn read_with(
        &self,
        record: &LedgerRecord,
        first: EntryId,
        entries_max: u32,
        bytes_max: u32,
    ) -> Result<Vec<Entry>, ReadError> {
        let Some(fragment) = record.fragment_of(first) else { return Err(ReadError::Absent) };
        let next = record.fragments.iter().find(|next| next.first_entry > first);
        let in_fragment = next.map_or(u32::MAX, |next| {
            u32::try_from(next.first_entry.0 - first.0).unwrap_or(u32::MAX)
        });
        let striping = Striping::new(record.quorum);
        let sticky = self.lock().sticky;
        // Positions with the longest run first, then round robin from the sticky position.
        let size = fragment.ensemble.len();
        let mut replicas: Vec<Replica> = (0..size)
            .map(|k| (sticky + k) % size)
            .filter(|position| striping.holds(*position, first))
            .map(|position| Replica {
                position,
                bookie: fragment.ensemble[position],
                entries_max: striping.run_length(position, first),
            })
            .collect();
        replicas.sort_by_key(|replica| std::cmp::Reverse(replica.entries_max));
        let request = ReadRequest {
            ledger: self.ledger,
            creator: record.creator,
            first,
            entries_max: entries_max.min(in_fragment),
            bytes_max,
            fence: false,
        };
        let asker = Asker { clock: &self.clock, bookies: &self.bookies, config: &self.config };
        let (position, entries) = asker.first_good(request, replicas).await?;
        self.lock().sticky = position;
        Ok(entries)
    }

    async fn read_record_again(&self) -> Result<Arc<LedgerRecord>, LedgerReadError> {
        let found = self.records.load(self.ledger).await?;
        let found = found.ok_or(LedgerReadError::NoLedger(self.ledger))?;
        let record = Arc::new(found.record);
        let mut known = self.lock();
        // Concurrent calls may finish out of order, so only two closed states are compared.
        let is_same_end = known.record.state == record.state;
        invariant!(
            is_same_end || !is_closed(&known.record) || !is_closed(&record),
            "ledger {}: closed at {:?}, then at {:?}",
            self.ledger,
            known.record.state,
            record.state
        );
        known.record = Arc::clone(&record);
        Ok(record)
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.known.lock()
    }
}

fn is_closed(record: &LedgerRecord) -> bool {
    matches!(record.state, LedgerState::Closed { .. })
}
