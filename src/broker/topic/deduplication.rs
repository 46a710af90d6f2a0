//! Deduplication: entries that a producer repeats are stored once. The table of producers is kept in
//! memory and derived from the log.

use std::time::Duration;

use super::producers::ConnectedProducer;
use super::snapshots::{Derived, Snapshots};
use crate::broker::managed_ledger::{ManagedLedger, ManagedLedgerError, StoredEntry};
use crate::broker::messages::{ProducerKey, Publish, PublishError};
use crate::broker::producer_state::{EntryNumbers, ProducerStates};
use crate::broker::topic_state::StateName;
use crate::domain::Instant;
use crate::pulsar_protocol::producer_of_entry;
use crate::reached;

/// The state of a topic with deduplication.
pub(super) struct Deduplication {
    pub(super) states: ProducerStates,
    pub(super) snapshots: Snapshots,
    /// The time of the last snapshot, or of the start.
    pub(super) snapshot_at: Instant,
}

impl Derived for Deduplication {
    fn snapshots(&self) -> &Snapshots {
        &self.snapshots
    }

    fn replay(&mut self, _ledger: &ManagedLedger, entries: &[StoredEntry], now: Instant) {
        let mut used_at = now;
        for entry in entries {
            self.snapshots.entries += 1;
            // Producers of later entries were used later.
            used_at = now + Duration::from_nanos(self.snapshots.entries);
            let Some(of) = producer_of_entry(&entry.client_bytes) else { continue };
            if !entry.attributes.is_partial() && !entry.attributes.is_kafka {
                let numbers = EntryNumbers::new(of.first, of.last, entry.message_count);
                self.states.replay(&of.name, numbers, used_at);
            }
        }
        self.states.forget_old(used_at, |_| false);
    }
}

impl Deduplication {
    /// Restores the last snapshot of the table. Nothing may be appended meanwhile.
    pub(super) async fn open(
        ledger: &ManagedLedger,
        now: Instant,
    ) -> Result<Self, ManagedLedgerError> {
        let (snapshots, content) = Snapshots::open(ledger, StateName::Producers).await?;
        Ok(Self { states: ProducerStates::restore(&content, now), snapshots, snapshot_at: now })
    }

    /// Deletes the stored state of a topic whose deduplication has ended.
    pub(super) async fn delete(ledger: &ManagedLedger) -> Result<(), ManagedLedgerError> {
        Snapshots::delete(ledger, StateName::Producers).await
    }

    /// Returns the reason not to store an entry, if there is one: `refused`, or that the entry repeats
    /// an earlier one.
    pub(super) fn judge(
        &mut self,
        (key, producer): (ProducerKey, &ConnectedProducer),
        publish: &mut Publish,
        refused: Option<PublishError>,
        now: Instant,
    ) -> Option<PublishError> {
        if publish.terms.session.is_some() || publish.attributes.is_kafka {
            // Its front end has rules of its own against repeated entries.
            return refused;
        }
        let last = publish.highest_sequence_id;
        let numbers = EntryNumbers::new(publish.sequence_id, last, publish.message_count);
        if refused.is_some() {
            self.states.skip(key, &producer.name, numbers);
        } else {
            let judged = (numbers, publish.attributes.is_partial());
            if !self.states.judge(key, &producer.name, judged, now) {
                reached!("topic: a repeated entry is not stored again");
                return Some(PublishError::Repeated);
            }
        }
        // Once an entry is refused, later ones must not be stored: it would be taken for a duplicate
        // when it is repeated.
        publish.terms.session = Some(producer.session.clone());
        refused
    }
}
