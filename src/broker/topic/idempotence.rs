//! The state of a topic's idempotent Kafka producers, which is derived from the log.

use std::time::Duration;

use super::snapshots::{Derived, Snapshots};
use crate::broker::kafka::sequences::{Sequences, Stamp};
use crate::broker::managed_ledger::{ManagedLedger, ManagedLedgerError, StoredEntry};
use crate::broker::topic_state::StateName;
use crate::domain::Instant;

pub(super) struct Idempotence {
    pub(super) sequences: Sequences,
    pub(super) snapshots: Snapshots,
}

impl Idempotence {
    /// Restores the last snapshot. No batch of an idempotent producer may be appended meanwhile.
    pub(super) async fn open(
        ledger: &ManagedLedger,
        now: Instant,
    ) -> Result<Box<Self>, ManagedLedgerError> {
        let (snapshots, content) = Snapshots::open(ledger, StateName::Sequences).await?;
        let malformed = || ManagedLedgerError::Storage("malformed sequence numbers".to_owned());
        let sequences = Sequences::restore(&content, now).ok_or_else(malformed)?;
        Ok(Box::new(Self { sequences, snapshots }))
    }
}

impl Derived for Idempotence {
    fn snapshots(&self) -> &Snapshots {
        &self.snapshots
    }

    fn replay(&mut self, _ledger: &ManagedLedger, entries: &[StoredEntry], now: Instant) {
        for entry in entries {
            self.snapshots.entries += 1;
            if entry.attributes.is_kafka
                && let Some(stamp) = Stamp::of(&entry.client_bytes)
            {
                // Producers of later entries were used later.
                let used_at = now + Duration::from_nanos(self.snapshots.entries);
                self.sequences.replay(stamp, entry.first_index, used_at);
            }
        }
    }
}
