//! Kafka's idempotent producers in a topic's turns: their batches are judged in the order of appending.

use super::idempotence::Idempotence;
use super::job::Finished;
use super::task::TopicTask;
use crate::broker::kafka::sequences::Stamp;
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::broker::managed_ledger::machine::{AppendOutcome, NewEntry};
use crate::broker::messages::PublishError;
use crate::broker::topic_state::StateName;

/// Entries stored between two snapshots, and their size, which bound what the next owner replays.
const SNAPSHOT_ENTRIES: u64 = 10_000;
const SNAPSHOT_BYTES: u64 = 64 * 1024 * 1024;

fn stamp_of(entry: &NewEntry) -> Option<Stamp> {
    let is_concerned = entry.publish.attributes.is_kafka && entry.refused.is_none();
    is_concerned.then(|| Stamp::of(&entry.publish.client_bytes))?
}

impl TopicTask {
    /// Returns whether the turn's entries must wait. The first snapshot is stored before the first batch of
    /// an idempotent producer, so that the next owner knows where to look for them.
    pub(super) fn awaits_idempotence(&mut self) -> bool {
        if self.idempotence.is_some() || self.batch.iter().all(|one| stamp_of(one).is_none()) {
            return false;
        }
        if self.closing.is_some() {
            self.refuse_batch(&PublishError::TopicMoved);
            return false;
        }
        if !std::mem::replace(&mut self.is_opening_idempotence, true) {
            let (ledger, now) = (self.ledger.clone(), self.now);
            self.jobs.push(Box::pin(async move {
                Finished::IdempotenceOpened(Idempotence::open(&ledger, now).await)
            }));
        }
        true
    }

    pub(super) fn idempotence_opened(
        &mut self,
        opened: Result<Box<Idempotence>, ManagedLedgerError>,
    ) {
        self.is_opening_idempotence = false;
        match opened {
            Ok(own) => self.idempotence = Some(own),
            Err(error) => {
                tracing::warn!(topic = %self.shared.name, %error, "the state of idempotent producers could not be opened; waiting messages are refused");
                self.refuse_batch_after(&error);
            }
        }
    }

    /// Refuses the batches that do not continue the sequence of their producer.
    pub(super) fn judge_sequences(&mut self, entries: &mut [NewEntry]) {
        let Some(own) = &mut self.idempotence else { return };
        for entry in entries {
            let Some(stamp) = stamp_of(entry) else { continue };
            let ticket = (entry.producer, entry.publish.sequence_id);
            match own.sequences.judge(ticket, stamp, self.now) {
                Ok(session) => entry.publish.terms.session = Some(session),
                Err(refused) => entry.refused = Some(refused),
            }
        }
    }

    /// Takes the outcomes of a turn, before producers get them.
    pub(super) fn settle_sequences(&mut self, outcomes: &mut [AppendOutcome]) {
        let Some(own) = &mut self.idempotence else { return };
        for one in outcomes {
            own.sequences.settle(one.producer, &mut one.outcome);
            own.snapshots.entries += 1;
            own.snapshots.bytes += one.bytes;
        }
        self.store_sequences(false);
    }

    /// Stores a snapshot if enough was stored since the last one, or anything if `is_regular`. Called when
    /// the outcomes of all committed entries are taken.
    pub(super) fn store_sequences(&mut self, is_regular: bool) {
        let Some(own) = &mut self.idempotence else { return };
        if own.snapshots.is_due(is_regular, SNAPSHOT_ENTRIES, SNAPSHOT_BYTES) {
            let content = own.sequences.snapshot(self.now);
            let stored = own.snapshots.store(self.ledger.last_confirmed(), content);
            self.jobs.push(Box::pin(async move {
                Finished::SnapshotStored(StateName::Sequences, stored.await)
            }));
        }
    }
}
