//! P1, P2: metadata that is restored from a backup has the records of the cluster, and gives no new ledger
//! the id of an old one.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;

use super::cluster_state::{ClusterState, Failure};
use crate::ledger::{LEDGER_IDS, LedgerRecord};
use crate::metadata::{
    Metadata, Pages, ReplicatedConfig, ReplicatedMetadata, Versioned, back_up, restore,
};

/// The records that say where messages are. None of them belongs to a session.
const PREFIXES: [&str; 4] = [LedgerRecord::PREFIX, "/topics/", "/cursors/", "/logs/"];

async fn records(metadata: &Metadata) -> Result<BTreeMap<String, Versioned>, Failure> {
    let mut records = BTreeMap::new();
    for prefix in PREFIXES {
        let mut pages = Pages::new(metadata, prefix);
        while let Some(page) = pages.next().await? {
            records.extend(page);
        }
    }
    Ok(records)
}

/// Returns a backup of the metadata, as the last node with a member makes it.
pub async fn take_backup(state: &ClusterState) -> Result<Bytes, Failure> {
    let ClusterState { metadata, runtime, nodes, .. } = state;
    let member = nodes.iter().rev().find_map(|node| node.metadata_member()).ok_or("no member")?;
    Ok(back_up(runtime, metadata, member).await?.flatten().collect())
}

/// Restores a backup on the checker's machine. Returns the number of records compared.
pub(super) async fn backup_is_complete(state: &ClusterState) -> Result<u64, Failure> {
    let ClusterState { metadata, runtime, .. } = state;
    let before = records(metadata).await?;
    let backup = take_backup(state).await?;
    let after = records(metadata).await?;
    let used = metadata.next_number(LEDGER_IDS).await?;

    let file = PathBuf::from(format!("/backup-{used}"));
    let data = file.with_extension("data");
    runtime.disk.replace_file(&file, backup).await?;
    restore(&runtime.disk, &data, &file, Default::default()).await?;
    let member = ReplicatedMetadata::start(runtime.clone(), ReplicatedConfig::alone(&data)).await?;
    let restored: Metadata = Arc::new(member.clone());
    let (found, next) = (records(&restored).await, restored.next_number(LEDGER_IDS).await);
    member.stop().await;

    let (found, next) = (found?, next?);
    if next <= used {
        return Err(format!("restored metadata begins with ledger {next}; {used} is in use").into());
    }
    let mut compared = 1;
    for (key, record) in before.iter().filter(|(key, record)| after.get(*key) == Some(record)) {
        compared += 1;
        if found.get(key) != Some(record) {
            return Err(format!("{key} is restored as {:?}", found.get(key)).into());
        }
    }
    Ok(compared)
}
