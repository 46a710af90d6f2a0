//! The move of a topic's values from metadata to the log of its bundle.

use super::TopicState;
use super::error::StateError;
use super::name::StateName;
use super::value::logged;
use crate::broker::bundle_log::Share;
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::domain::Priority;
use crate::metadata::{Expect, Pages};

impl TopicState {
    /// Takes every value over and stores it in a log.
    pub(in crate::broker) async fn copy_to(&self, share: &Share) -> Result<(), StateError> {
        for name in self.names() {
            let value = self.value(name.clone());
            let parts = match value.read().await {
                // They are read from the messages again.
                Err(StateError::Damaged(_)) if name == StateName::Delays => None,
                found => found?,
            };
            for (number, part) in parts.unwrap_or_default().into_iter().enumerate() {
                let part = logged(&part, value.slot.needs_after());
                match number {
                    0 => share.put(name.stored(), part, Priority::Critical).await?,
                    _ => share.add(name.stored(), part, Priority::Critical).await?,
                }
            }
        }
        Ok(())
    }

    /// Deletes the records that metadata still has of a topic in a log, the topic's own last. They would
    /// be imported again after its deletion.
    pub(in crate::broker) async fn delete_from_metadata(&self) -> Result<(), ManagedLedgerError> {
        let (metadata, claim) = (&self.storage.broker.metadata, &self.storage.record.claim);
        let (prefix, key) = (self.storage.prefix(), &claim.store.key);
        let (mut pages, mut records) = (Pages::new(metadata, &prefix), Vec::new());
        while let Some(page) = pages.next().await? {
            records.extend(page);
        }
        records.extend(metadata.get(key).await?.map(|found| (key.clone(), found)));
        // A deposed owner may have found the records of a later topic of this name.
        if !records.is_empty() && !claim.is_recorded().await? {
            return Err(ManagedLedgerError::Fenced);
        }
        for (key, found) in records {
            metadata.delete(&key, Expect::Version(found.version)).await?;
        }
        Ok(())
    }
}
