//! Reads and changes ledger records by compare-and-set.

use bytes::Bytes;

use super::LedgerRecord;
use crate::domain::{LedgerId, Priority};
use crate::invariant;
use crate::metadata::{Expect, Metadata, MetadataError, RestoreRecord, Revision};

/// The counter of ledger ids in metadata.
pub const LEDGER_IDS: &str = "/ledger-id";

/// The prefix of the records of all bookies that have joined the cluster and were not decommissioned.
pub const COOKIES_PREFIX: &str = "/cookies/";

/// A record and the version that its next change must name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct VersionedRecord {
    pub(super) record: LedgerRecord,
    pub(super) version: Revision,
}

/// The result of a compare-and-set on a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Swap {
    Done(Revision),
    /// Another client changed the record first, or the answer was lost. Read it again and decide
    /// again.
    ReadAgain,
}

/// The ledger records in metadata.
#[derive(Clone)]
pub(super) struct Records {
    metadata: Metadata,
    /// The priority of new records. Changes are critical: they close, recover and repair ledgers.
    creation: Priority,
}

impl Records {
    pub(super) fn new(metadata: Metadata) -> Self {
        Self { metadata, creation: Priority::Normal }
    }

    pub(super) fn creating_with(&self, creation: Priority) -> Self {
        Self { creation, ..self.clone() }
    }

    /// Returns the current record, `None` if the ledger does not exist. A malformed record is an
    /// error.
    pub(super) async fn load(
        &self,
        ledger: LedgerId,
    ) -> Result<Option<VersionedRecord>, MetadataError> {
        let key = LedgerRecord::key(ledger);
        let Some(found) = self.metadata.get(&key).await? else { return Ok(None) };
        let record = LedgerRecord::decode(&found.value)
            .and_then(|record| match record.ledger == ledger {
                true => Ok(record),
                false => Err(format!("it is the record of ledger {}", record.ledger)),
            })
            .map_err(|reason| MetadataError::Refused(format!("record {key}: {reason}")))?;
        Ok(Some(VersionedRecord { record, version: found.version }))
    }

    /// Puts a new record. Returns `false` if the key exists or the outcome is unknown; the caller
    /// then compares the creator.
    pub(super) async fn create(&self, record: &LedgerRecord) -> Result<bool, MetadataError> {
        match self.put(record, Expect::Absent).await {
            Ok(_) => Ok(true),
            Err(MetadataError::VersionMismatch { .. } | MetadataError::OutcomeUnknown(_)) => {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Replaces the record if it still has this version.
    pub(super) async fn swap(
        &self,
        record: &LedgerRecord,
        version: Revision,
    ) -> Result<Swap, MetadataError> {
        match self.put(record, Expect::Version(version)).await {
            Ok(version) => Ok(Swap::Done(version)),
            Err(MetadataError::VersionMismatch { .. } | MetadataError::OutcomeUnknown(_)) => {
                Ok(Swap::ReadAgain)
            }
            Err(error) => Err(error),
        }
    }

    /// Deletes the record. Succeeds if there is none.
    pub(super) async fn delete(&self, ledger: LedgerId) -> Result<(), MetadataError> {
        match self.metadata.delete(&LedgerRecord::key(ledger), Expect::Any).await {
            Err(MetadataError::VersionMismatch { found: None, .. }) => Ok(()),
            other => other,
        }
    }

    /// Returns a new ledger id, unique in the cluster.
    pub(super) async fn next_id(&self) -> Result<LedgerId, MetadataError> {
        self.metadata.next_number(LEDGER_IDS).await.map(LedgerId)
    }

    /// Returns whether the cluster has this many bookies, those that are away included.
    pub(super) async fn has_bookies(&self, count: u32) -> Result<bool, MetadataError> {
        let cookies = self.metadata.list(COOKIES_PREFIX, None, count as usize).await?;
        Ok(cookies.len() == count as usize)
    }

    /// Returns the trace of a restore: records of ledgers that it covers may be out of date.
    pub(super) async fn restored(&self) -> Result<Option<RestoreRecord>, MetadataError> {
        RestoreRecord::load(&self.metadata).await
    }

    async fn put(&self, record: &LedgerRecord, expect: Expect) -> Result<Revision, MetadataError> {
        let checked = record.check();
        invariant!(checked.is_ok(), "record of ledger {}: {checked:?}", record.ledger);
        let value = serde_json::to_vec(record)
            .map_err(|error| MetadataError::Refused(format!("record does not encode: {error}")))?;
        let priority = if expect == Expect::Absent { self.creation } else { Priority::Critical };
        let key = LedgerRecord::key(record.ledger);
        self.metadata.put_with(priority, &key, Bytes::from(value), expect).await
    }
}
