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
use super::replicated::FolderContent;
use super::store::{Command, LOST_MAX};
use super::{Expect, Metadata, MetadataError, ReplicatedConfig, Revision};
use crate::domain::{Priority, WallTime};
use crate::runtime::{Disk, DiskError, DiskResult};

/// The file in a data folder with the revision of the last state that was restored into it, as text.
const LAST_RESTORE: &str = "last-restore";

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
        "{} holds metadata, which may be newer than the backup; nothing was changed. If a majority \
         of the group can still run, do not restore. If it is lost for good, --replace renames this \
         directory and restores the backup", .0.display()
    )]
    HasMetadata(PathBuf),
    /// The numbers that this restore would continue with may have been used since an earlier one.
    #[error(
        "this backup is older than a restore on this node, so message ids would be given twice; \
         nothing was changed. If that restore worked, just start the node. If metadata was lost \
         again, use a newer backup, or add --earlier-restores {0} on every founder"
    )]
    RestoredBefore(u64),
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Metadata(#[from] MetadataError),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// The operator's decisions for a restore.
#[derive(Clone, Copy, Debug, Default)]
pub struct RestoreOptions {
    /// Renames the folder of a member that has taken part in a group, instead of refusing.
    pub replaces: bool,
    /// The number of restores since the backup was made. It must be the same on all founders.
    pub earlier_restores: u8,
}

/// Writes the state in a backup into the data folder of a stopped node. The group that the node founds
/// at its next start begins with it. Deletes nothing, and is idempotent until the group has run.
pub async fn restore(
    disk: &Disk,
    data: &Path,
    backup: &Path,
    options: RestoreOptions,
) -> Result<BackupInfo, RestoreError> {
    disk.create_directory(data).await?;
    let _lock = disk.lock(data).await?;
    let ReplicatedConfig { directory, former, .. } = ReplicatedConfig::alone(data);
    let (info, mut store) = read(disk, backup).await?;
    for _ in 0..options.earlier_restores {
        store.skip_lost_numbers();
    }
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
    let (state, revision) = (store.to_snapshot(), store.revision().0);
    let content = FolderContent::read(disk, &directory, &state).await?;
    let has_former = disk.exists(&former).await? && !disk.list(&former).await?.is_empty();
    if !options.replaces && (has_former || content == FolderContent::Used) {
        return Err(RestoreError::HasMetadata(if has_former { former } else { directory }));
    }
    let marker = data.join(LAST_RESTORE);
    if content != FolderContent::Same {
        let last = disk.read_file(&marker).await?.unwrap_or_default();
        let last: u64 = String::from_utf8_lossy(&last).trim().parse().unwrap_or(0);
        if revision / LOST_MAX <= last / LOST_MAX {
            return Err(RestoreError::RestoredBefore(last / LOST_MAX - info.revision / LOST_MAX));
        }
        if has_former {
            set_aside(disk, data, &former).await?;
        }
        if content != FolderContent::Nothing {
            set_aside(disk, data, &directory).await?;
        }
        prepare_folder(disk, &directory).await?;
        write_restored(disk, &directory, &state).await?;
    } else {
        // The restore before may have failed before the name was durable.
        disk.sync_directory(&directory).await?;
    }
    disk.replace_file(&marker, Bytes::from(revision.to_string())).await?;
    Ok(info)
}

/// Renames a folder in `data` to the first free name `<name>.replaced-<number>`.
async fn set_aside(disk: &Disk, data: &Path, folder: &Path) -> DiskResult<()> {
    let name = |number: u32| folder.with_extension(format!("replaced-{number}"));
    let mut number = 1;
    while disk.exists(&name(number)).await? {
        number += 1;
    }
    disk.rename(folder, &name(number)).await?;
    disk.sync_directory(data).await
}
