//! Checks a bookie's identity against metadata before it serves.
//!
//! The disk's cookie (the bookie's own) identifies the bookie. Metadata keeps one record per
//! identity permanently, and a marker file beside the bookie's folders shows that the record was
//! once created. No record and no marker therefore means a first start, or one interrupted before
//! any entry was stored. A marker without a record means that metadata was lost, and every ledger
//! of this bookie would look deleted. A marker of another identity means that the bookie's disks
//! were wiped or swapped.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::domain::{BookieId, Priority, WallTime};
use crate::ledger::COOKIES_PREFIX;
use crate::ledger::repair::{DrainState, Drains};
use crate::metadata::{Expect, Metadata, MetadataError, RestoreRecord, cluster_id};
use crate::reached;
use crate::runtime::{DiskError, Runtime};

/// The name of the file with the id of the bookie's cluster.
const CLUSTER_FILE: &str = "cluster-id";
/// The pause between two attempts to reach metadata.
const PAUSE: Duration = Duration::from_millis(200);

/// The record of one identity, in JSON. Created once and never removed by a bookie.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CookieRecord {
    /// The format of this record; 1.
    pub format: u32,
    pub bookie: BookieId,
    /// The bookie's address when the record was created, for information only.
    pub address: String,
    /// The time the record was created, for information only.
    pub created: WallTime,
}

/// The reason the bookie must not serve.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CookieError {
    /// Metadata has lost the record of a bookie it knew.
    #[error(
        "metadata holds no cookie of bookie {0}, which was registered before. Unless `admin bookies \
         list` shows it as decommissioned, keep its data: it may hold the only copy of messages"
    )]
    Missing(BookieId),
    /// The folder belongs to another identity.
    #[error(
        "this folder belongs to bookie {expected}, its disks to {found}: they were wiped or swapped. \
         Check that the right disks are mounted"
    )]
    Swapped {
        /// The identity registered from this folder.
        expected: String,
        /// The identity found on the disks.
        found: BookieId,
    },
    /// The metadata is that of another cluster, or a new one after all metadata was lost.
    #[error(
        "this folder belongs to a bookie of cluster {expected}, metadata to cluster {found}: check \
         `metadata.addresses` and that the right disks are mounted, and keep the bookie's data. Only if \
         the metadata of cluster {expected} is lost for good, follow the guide \"Restoring metadata \
         from a backup\""
    )]
    OtherCluster { expected: String, found: String },
    /// The record cannot be decoded.
    #[error("the cookie of bookie {bookie} in metadata is not readable: {detail}")]
    Unreadable { bookie: BookieId, detail: String },
    #[error(transparent)]
    Metadata(#[from] MetadataError),
    /// The marker cannot be read or written.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl CookieRecord {
    /// Returns the key of a bookie's cookie.
    pub fn key(bookie: BookieId) -> String {
        format!("{COOKIES_PREFIX}{bookie}")
    }
}

/// Creates the record of a new identity, or checks that of an old one. `marker` is the path of the
/// marker file. Waits for metadata without limit, because a bookie that cannot prove its identity
/// must not serve.
pub async fn check_cookie(
    runtime: &Runtime,
    metadata: &Metadata,
    bookie: BookieId,
    address: &str,
    marker: &Path,
) -> Result<(), CookieError> {
    let marked = runtime.disk.read_file(marker).await?;
    if let Some(marked) = &marked
        && marked[..] != *bookie.to_string().as_bytes()
    {
        reached!("registry: the bookie's disks were swapped");
        let expected = String::from_utf8_lossy(marked).into_owned();
        return Err(CookieError::Swapped { expected, found: bookie });
    }
    check_cluster(runtime, metadata, &marker.with_file_name(CLUSTER_FILE)).await?;
    while !hold_against_record(runtime, metadata, bookie, address, marked.is_some()).await? {
        runtime.clock.sleep(PAUSE).await;
    }
    if marked.is_none() {
        runtime.disk.replace_file(marker, Bytes::from(bookie.to_string())).await?;
    }
    Ok(())
}

/// Checks the record, creating it if allowed. Returns false if the check must be repeated.
async fn hold_against_record(
    runtime: &Runtime,
    metadata: &Metadata,
    bookie: BookieId,
    address: &str,
    was_registered: bool,
) -> Result<bool, CookieError> {
    let key = CookieRecord::key(bookie);
    match metadata.get(&key).await {
        Ok(Some(found)) => {
            let unreadable = |detail: String| CookieError::Unreadable { bookie, detail };
            let record: CookieRecord = serde_json::from_slice(&found.value)
                .map_err(|error| unreadable(error.to_string()))?;
            if record.format != 1 || record.bookie != bookie {
                return Err(unreadable(format!("it says {record:?}")));
            }
            return Ok(true);
        }
        Ok(None) if was_registered => match is_younger_than_backup(metadata, bookie).await {
            Ok(true) => reached!("registry: a bookie was younger than the restored metadata"),
            Ok(false) => {
                reached!("registry: metadata has forgotten the bookie");
                return Err(CookieError::Missing(bookie));
            }
            Err(error) => return retry_or_fail(error),
        },
        Ok(None) => {}
        Err(error) => return retry_or_fail(error),
    }
    let record = CookieRecord {
        format: 1,
        bookie,
        address: address.to_owned(),
        created: runtime.clock.wall(),
    };
    let value = serde_json::to_vec(&record)
        .map_err(|error| CookieError::Unreadable { bookie, detail: error.to_string() })?;
    match metadata.put_with(Priority::Critical, &key, Bytes::from(value), Expect::Absent).await {
        Ok(_) => Ok(true),
        // Created by the attempt whose answer was lost: read it again.
        Err(MetadataError::VersionMismatch { .. }) => Ok(false),
        Err(error) => retry_or_fail(error),
    }
}

/// Returns whether metadata was restored from a backup that may be older than the bookie.
async fn is_younger_than_backup(
    metadata: &Metadata,
    bookie: BookieId,
) -> Result<bool, MetadataError> {
    let drain = Drains::new(Arc::clone(metadata)).get(bookie).await?;
    let is_removed = drain.is_some_and(|drain| drain.state == DrainState::Decommissioned);
    Ok(!is_removed && RestoreRecord::load(metadata).await?.is_some())
}

/// Checks that metadata belongs to the cluster in which the bookie was registered, whose id is in a file
/// beside the marker.
async fn check_cluster(
    runtime: &Runtime,
    metadata: &Metadata,
    file: &Path,
) -> Result<(), CookieError> {
    let random = runtime.random.fork("cluster id");
    let found = loop {
        match cluster_id(metadata, &random).await {
            Ok(found) => break found,
            Err(error) => {
                retry_or_fail(error)?;
            }
        }
        runtime.clock.sleep(PAUSE).await;
    };
    match runtime.disk.read_file(file).await? {
        Some(known) if known[..] != *found.as_bytes() => {
            reached!("registry: the bookie belongs to another cluster");
            let expected = String::from_utf8_lossy(&known).into_owned();
            Err(CookieError::OtherCluster { expected, found })
        }
        Some(_) => Ok(()),
        None => Ok(runtime.disk.replace_file(file, Bytes::from(found)).await?),
    }
}

fn retry_or_fail(error: MetadataError) -> Result<bool, CookieError> {
    match error {
        MetadataError::Unavailable(_)
        | MetadataError::NotLeader { .. }
        | MetadataError::OutcomeUnknown(_) => {
            tracing::info!(%error, "waiting for metadata to check the bookie's cookie");
            Ok(false)
        }
        error => Err(error.into()),
    }
}
