//! Draining bookies. Each has a record in metadata until the drain is cancelled. The bookie reads
//! the record and rejects new entries; repair moves its copies; once no ledger names the bookie, it
//! may be removed.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::domain::{BookieId, Priority};
use crate::ledger::LedgerRecord;
use crate::metadata::{Expect, Metadata, MetadataError, Pages, Versioned};

/// Consecutive conflicts before a change fails.
const ATTEMPTS_MAX: u32 = 5;

/// The progress of a drain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DrainState {
    /// The bookie's copies are being moved.
    Draining,
    /// No ledger named the bookie at the auditor's last scan, so it may be removed.
    Drained,
    /// The bookie was removed: it no longer registers, and its cookie is deleted.
    Decommissioned,
}

/// The record of a draining bookie. JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainRecord {
    /// Format version; always 1.
    pub format: u32,
    pub bookie: BookieId,
    pub state: DrainState,
    /// The bookie's last address, by which operators still find it after its cookie is deleted.
    #[serde(default)]
    pub address: Option<String>,
}

impl DrainRecord {
    /// Key prefix of all drain records.
    pub const PREFIX: &'static str = "/drains/";

    pub fn key(bookie: BookieId) -> String {
        format!("{}{bookie}", Self::PREFIX)
    }

    /// Decodes a value. Returns `None` if it is not a drain record.
    pub fn decode(value: &[u8]) -> Option<Self> {
        serde_json::from_slice(value).ok()
    }
}

#[derive(Clone)]
pub struct Drains {
    metadata: Metadata,
}

impl Drains {
    pub fn new(metadata: Metadata) -> Self {
        Self { metadata }
    }

    pub async fn get(&self, bookie: BookieId) -> Result<Option<DrainRecord>, MetadataError> {
        let found = self.metadata.get(&DrainRecord::key(bookie)).await?;
        Ok(found.and_then(|found| DrainRecord::decode(&found.value)))
    }

    pub async fn list(&self) -> Result<Vec<DrainRecord>, MetadataError> {
        let mut records = Vec::new();
        let mut pages = Pages::new(&self.metadata, DrainRecord::PREFIX);
        while let Some(page) = pages.next().await? {
            records.extend(page.iter().filter_map(|(_, found)| DrainRecord::decode(&found.value)));
        }
        Ok(records)
    }

    /// Begins to drain a bookie. Idempotent.
    pub async fn begin(&self, bookie: BookieId) -> Result<(), MetadataError> {
        self.begin_at(bookie, None).await
    }

    /// Begins to drain a bookie, and records its address.
    pub async fn begin_at(
        &self,
        bookie: BookieId,
        address: Option<String>,
    ) -> Result<(), MetadataError> {
        let record = DrainRecord { format: 1, bookie, state: DrainState::Draining, address };
        match self.put(&record, Expect::Absent).await {
            Err(MetadataError::VersionMismatch { .. }) => Ok(()),
            other => other,
        }
    }

    /// Cancels a drain. Returns `false` if the bookie is already decommissioned.
    pub async fn cancel(&self, bookie: BookieId) -> Result<bool, MetadataError> {
        let key = DrainRecord::key(bookie);
        let Some(found) = self.metadata.get(&key).await? else { return Ok(true) };
        if state_of(&found) == Some(DrainState::Decommissioned) {
            return Ok(false);
        }
        match self.metadata.delete(&key, Expect::Version(found.version)).await {
            Err(MetadataError::VersionMismatch { found: None, .. }) => Ok(true),
            other => other.map(|()| true),
        }
    }

    /// Sets the progress of a drain unless it was cancelled or the bookie is decommissioned.
    pub async fn set(&self, bookie: BookieId, state: DrainState) -> Result<(), MetadataError> {
        for _ in 0..ATTEMPTS_MAX {
            let Some(found) = self.metadata.get(&DrainRecord::key(bookie)).await? else {
                return Ok(());
            };
            let before = state_of(&found);
            if before == Some(state) || before == Some(DrainState::Decommissioned) {
                return Ok(());
            }
            let address = DrainRecord::decode(&found.value).and_then(|record| record.address);
            let record = DrainRecord { format: 1, bookie, state, address };
            match self.put(&record, Expect::Version(found.version)).await {
                Err(MetadataError::VersionMismatch { .. } | MetadataError::OutcomeUnknown(_)) => {}
                other => return other,
            }
        }
        Err(MetadataError::OutcomeUnknown("the drain record kept changing".to_owned()))
    }

    async fn put(&self, record: &DrainRecord, expect: Expect) -> Result<(), MetadataError> {
        let value = serde_json::to_vec(record)
            .map_err(|error| MetadataError::Refused(error.to_string()))?;
        let key = DrainRecord::key(record.bookie);
        self.metadata
            .put_with(Priority::Critical, &key, Bytes::from(value), expect)
            .await
            .map(|_| ())
    }
}

fn state_of(found: &Versioned) -> Option<DrainState> {
    DrainRecord::decode(&found.value).map(|record| record.state)
}

/// Returns whether the record of any ledger names the bookie. An incomplete list is an error.
pub async fn names_bookie(metadata: &Metadata, bookie: BookieId) -> Result<bool, MetadataError> {
    let mut pages = Pages::new(metadata, LedgerRecord::PREFIX);
    while let Some(page) = pages.next().await? {
        for (key, found) in &page {
            let record = LedgerRecord::decode(&found.value)
                .map_err(|reason| MetadataError::Refused(format!("record {key}: {reason}")))?;
            if record.fragments.iter().any(|fragment| fragment.ensemble.contains(&bookie)) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
