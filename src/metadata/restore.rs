//! Restoring the state of a lost group from a backup.
//!
//! The state is written into the folder of each founder of a new group while its node is stopped, and
//! the group is founded with it (`docs/internals/metadata.md`, "Backups").

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::backup::{BackupError, BackupInfo, read};
use super::durable::{prepare_folder, write_restored};
use super::store::Command;
use super::{Expect, Metadata, MetadataError, ReplicatedConfig, Revision};
use crate::domain::{Priority, WallTime};
use crate::runtime::{Disk, DiskError};

/// The trace of a restore, in JSON. It is kept for ever, because records may be older than what bookies know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreRecord {
    /// The format of this record; 1.
    pub format: u32,
    pub cluster: String,
    /// The time of the backup.
    pub created: WallTime,
    /// True if bookies may delete the ledgers that metadata does not know.
    #[serde(default)]
    pub discarded: bool,
    /// The last number of each counter that the lost cluster may have used.
    numbers: BTreeMap<String, u64>,
}

impl RestoreRecord {
    pub const KEY: &'static str = "/restored";
    /// A record that covers ledgers up to 1,000.
    #[cfg(test)]
    pub(crate) const OF_TESTS: &'static [u8] =
        br#"{"format": 1, "cluster": "c", "created": 0, "numbers": {"/ledger-id": 1000}}"#;

    /// Returns the trace of the last restore.
    pub async fn load(metadata: &Metadata) -> Result<Option<Self>, MetadataError> {
        Ok(Self::load_versioned(metadata).await?.map(|(record, _)| record))
    }

    async fn load_versioned(
        metadata: &Metadata,
    ) -> Result<Option<(Self, Revision)>, MetadataError> {
        let Some(found) = metadata.get(Self::KEY).await? else { return Ok(None) };
        let record: Self = serde_json::from_slice(&found.value).map_err(unreadable)?;
        match record.format {
            1 => Ok(Some((record, found.version))),
            other => Err(unreadable(format!("format {other}"))),
        }
    }

    /// Lets bookies delete the ledgers that metadata does not know. Idempotent.
    pub async fn discard_lost(metadata: &Metadata) -> Result<(), MetadataError> {
        let Some((mut record, version)) = Self::load_versioned(metadata).await? else {
            return Err(MetadataError::Refused("metadata was never restored".to_owned()));
        };
        record.discarded = true;
        metadata
            .put_with(Priority::Critical, Self::KEY, record.encode()?, Expect::Version(version))
            .await
            .map(drop)
    }

    fn encode(&self) -> Result<Bytes, MetadataError> {
        serde_json::to_vec(self).map(Bytes::from).map_err(unreadable)
    }

    /// Returns whether this is the trace of the same restore.
    pub fn is_same(&self, other: &Self) -> bool {
        self.numbers == other.numbers && self.created == other.created
    }

    /// Returns whether the lost cluster may have used this number of a counter.
    pub fn covers(&self, counter: &str, number: u64) -> bool {
        self.numbers.get(counter).is_some_and(|last| number <= *last)
    }
}

fn unreadable(detail: impl std::fmt::Display) -> MetadataError {
    MetadataError::Refused(format!("record {}: {detail}", RestoreRecord::KEY))
}

/// The reason nothing was restored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// The group may be alive, or its metadata newer than the backup.
    #[error(
        "{} holds metadata. Restore a backup only if the whole metadata group is lost; then move this \
         folder away on all its nodes", .0.display()
    )]
    HasMetadata(PathBuf),
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Metadata(#[from] MetadataError),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Writes the state in a backup into the data folder of a node that has no metadata. The group that the
/// node founds at its next start begins with it.
pub async fn restore(disk: &Disk, data: &Path, backup: &Path) -> Result<BackupInfo, RestoreError> {
    disk.create_directory(data).await?;
    let _lock = disk.lock(data).await?;
    let ReplicatedConfig { directory, former, .. } = ReplicatedConfig::alone(data);
    for folder in [&directory, &former] {
        if disk.exists(folder).await? && !disk.list(folder).await?.is_empty() {
            return Err(RestoreError::HasMetadata(folder.clone()));
        }
    }
    let (info, mut store) = read(disk, backup).await?;
    let numbers = store.skip_lost_numbers();
    let record = RestoreRecord {
        format: 1,
        cluster: info.cluster.clone(),
        created: info.created,
        discarded: false,
        numbers,
    };
    let (key, value) = (RestoreRecord::KEY.to_owned(), record.encode()?);
    let put =
        Command::Put { key, value, expect: Expect::Any, session: None, store_bytes_max: u64::MAX };
    store.apply(&put).result?;
    prepare_folder(disk, &directory).await?;
    write_restored(disk, &directory, &store.to_snapshot()).await?;
    Ok(info)
}
