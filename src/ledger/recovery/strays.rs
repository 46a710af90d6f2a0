//! Entries on bookies that the record does not name.
//!
//! Metadata that was restored from a backup does not know the bookies that replaced others after the
//! backup. A recovery that asks only the recorded ones could take confirmed entries for absent. So
//! their copies are first written to the recorded ensemble, with the writer's seal.

use std::sync::Arc;

use super::driver::{AnswerSink, Recoverer};
use crate::domain::{
    AddBatch, AddSink, BookieId, Entry, EntryId, Priority, ReadError, ReadRequest,
};
use crate::ledger::ensemble::Striping;
use crate::ledger::{Fragment, LedgerRecord, RecoveryError};
use crate::reached;
use crate::runtime::mailbox;

/// Entries and payload bytes copied at once.
const ENTRIES_MAX: u32 = 1024;
const BYTES_MAX: u32 = 1024 * 1024;

impl Recoverer {
    /// Copies entries of the last fragment from all other bookies to its ensemble.
    pub(super) async fn bring_back_strays(
        &self,
        record: &LedgerRecord,
    ) -> Result<(), RecoveryError> {
        let Some(fragment) = record.fragments.last() else { return Ok(()) };
        for bookie in self.bookies.registered() {
            if !fragment.ensemble.contains(&bookie) {
                self.bring_back_from(bookie, record, fragment).await?;
            }
        }
        Ok(())
    }

    async fn bring_back_from(
        &self,
        bookie: BookieId,
        record: &LedgerRecord,
        fragment: &Fragment,
    ) -> Result<(), RecoveryError> {
        let LedgerRecord { ledger, creator, .. } = *record;
        let (client, clock) = (self.bookies.bookie(bookie), &self.runtime.clock);
        let undecidable = |entry: EntryId, detail: String| RecoveryError::Undecidable {
            ledger,
            entry,
            detail: format!("{bookie}, which may have copies: {detail}"),
        };
        let asking = client.last_add_confirmed(ledger, creator, false);
        let last = match clock.timeout(self.config.read_timeout, asking).await {
            Ok(Ok(known)) => known.last_entry,
            Ok(Err(ReadError::Deleted)) => return Err(RecoveryError::NoLedger(ledger)),
            Ok(Err(error)) => return Err(undecidable(EntryId::NONE, error.to_string())),
            Err(late) => return Err(undecidable(EntryId::NONE, late.to_string())),
        };
        let mut next = fragment.first_entry;
        while next <= last {
            let request = ReadRequest {
                ledger,
                creator,
                first: next,
                entries_max: ENTRIES_MAX,
                bytes_max: BYTES_MAX,
                fence: true,
            };
            let answer = clock.timeout(self.config.read_timeout, client.read(request)).await;
            let entries = match answer {
                Ok(Ok(entries)) if !entries.is_empty() => entries,
                // Striped over others.
                Ok(Err(ReadError::Absent)) => {
                    next = next.next();
                    continue;
                }
                Ok(other) => return Err(undecidable(next, format!("{other:?}"))),
                Err(late) => return Err(undecidable(next, late.to_string())),
            };
            if let Some(flaw) = entries
                .iter()
                .zip(next.0..)
                .find_map(|(entry, id)| entry.verify(ledger, EntryId(id)).err())
            {
                return Err(undecidable(next, flaw.to_string()));
            }
            reached!("ledger recovery: entries were on a bookie that the record does not name");
            next = entries.last().map_or(next, |entry| entry.entry).next();
            self.write_to(record, fragment, entries).await?;
        }
        Ok(())
    }

    /// Writes entries to an ack quorum of their write sets.
    async fn write_to(
        &self,
        record: &LedgerRecord,
        fragment: &Fragment,
        entries: Vec<Entry>,
    ) -> Result<(), RecoveryError> {
        let LedgerRecord { ledger, creator, quorum, .. } = *record;
        let striping = Striping::new(quorum);
        let (sender, mut answers) = mailbox(fragment.ensemble.len());
        let sink = Arc::new(AnswerSink(sender));
        let bookies = || fragment.ensemble.iter().enumerate().filter(|(_, id)| !id.is_vacancy());
        for (position, bookie) in bookies() {
            let held = entries.iter().filter(|entry| striping.holds(position, entry.entry));
            let entries = held.cloned().collect();
            let sink: Arc<dyn AddSink> = Arc::<AnswerSink>::clone(&sink);
            let batch =
                AddBatch { ledger, creator, recovery: true, priority: Priority::Critical, entries };
            self.bookies.bookie(*bookie).add(batch, sink);
        }
        let needed = fragment.ensemble.len() - (quorum.write - quorum.ack) as usize;
        let (mut stored, mut heard) = (0, 0);
        let clock = &self.runtime.clock;
        let until = clock.now() + self.config.add_timeout;
        while stored < needed && heard < bookies().count() {
            let taken = tokio::select! {
                biased;
                taken = answers.take_all() => taken.unwrap_or_default(),
                () = clock.sleep_until(until) => break,
            };
            heard += taken.len();
            stored += taken.iter().filter(|answer| answer.result.is_ok()).count();
        }
        if stored < needed {
            let entry = entries.first().map_or(EntryId::NONE, |entry| entry.entry);
            let detail = format!("{stored} of {needed} bookies stored copies of other bookies");
            return Err(RecoveryError::WriteBack { ledger, entry, detail });
        }
        Ok(())
    }
}
