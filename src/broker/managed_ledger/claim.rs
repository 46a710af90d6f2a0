//! The claim of an owner to a topic: the epoch and owner number in the topic's record.

use std::time::Duration;

use super::error::ManagedLedgerError;
use super::home::RecordStore;
use super::record::TopicRecord;
use crate::domain::LedgerId;
use crate::metadata::Revision;

/// Time limit for reading the owner from metadata.
const RECORD_LIMIT: Duration = Duration::from_secs(5);

/// One owner's claim to a topic, valid until another owner takes it.
#[derive(Clone)]
pub(in crate::broker) struct TopicClaim {
    pub(in crate::broker) store: RecordStore,
    /// Higher than the epoch of every earlier owner.
    pub(super) epoch: u64,
    /// A random number drawn by the owner, so that two concurrent claims never write the same
    /// record.
    pub(super) owner: u64,
}

impl TopicClaim {
    /// Deletes the record, whose last known version is `version`. Returns the ledgers of a later one: a
    /// change that was given up when the log was closed may have been stored.
    pub(super) async fn delete_record(
        &self,
        version: Revision,
    ) -> Result<Vec<LedgerId>, ManagedLedgerError> {
        let Err(error) = self.store.delete(version).await else { return Ok(Vec::new()) };
        let later = self.store.get().await?.filter(|found| found.version > version);
        let Some(later) = later else { return Err(error) };
        let record = TopicRecord::decode(&later.value).map_err(ManagedLedgerError::Storage)?;
        if (record.epoch, record.owner) != (self.epoch, self.owner) {
            return Err(ManagedLedgerError::Fenced);
        }
        self.store.delete(later.version).await?;
        Ok(record.chain().iter().map(|ledger| ledger.id).collect())
    }

    /// Returns whether the record still names this owner, which proves that the topic had not been
    /// taken when this was called.
    pub(in crate::broker) async fn is_recorded(&self) -> Result<bool, ManagedLedgerError> {
        if let Some(share) = &self.store.share {
            return share.is_owned().await;
        }
        let look = async {
            let Some(found) = self.store.get().await? else { return Ok(false) };
            let record = TopicRecord::decode(&found.value).map_err(ManagedLedgerError::Storage)?;
            Ok((record.epoch, record.owner) == (self.epoch, self.owner))
        };
        match self.store.clock.timeout(RECORD_LIMIT, look).await {
            Ok(answer) => answer,
            Err(late) => Err(ManagedLedgerError::Metadata(late.to_string())),
        }
    }
}
