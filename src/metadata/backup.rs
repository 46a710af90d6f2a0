//! Backups of the whole state at one revision.
//!
//! ```text
//! magic "SWBACK01" (8) | parts: length u32, `BackupPart` of `proto/seawall/metadata_files.proto`
//! ```
//!
//! The first part is the header, the last one has the number of keys and a checksum.

use std::path::Path;

use bytes::{BufMut, Bytes, BytesMut};
use prost::Message;

use super::store::Store;
use super::{Expect, Metadata, MetadataError, ReplicatedMetadata, cluster_id};
use crate::domain::{MEBIBYTE, Priority, WallTime};
use crate::reached;
use crate::rpc::generated::metadata_files as wire;
use crate::rpc::generated::metadata_files::backup_part::Part;
use crate::runtime::{CreateMode, Disk, DiskError, File, OpenMode, Runtime};

const MAGIC: &[u8; 8] = b"SWBACK01";
const FORMAT: u32 = 1;
/// The key with the time of the last backup.
const LAST_KEY: &str = "/last-backup";
/// The longest part that is read: all counters are in one.
const PART_BYTES_MAX: usize = 64 * MEBIBYTE as usize;

/// The origin of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupInfo {
    /// The id of the cluster.
    pub cluster: String,
    pub created: WallTime,
    /// The revision of the state.
    pub revision: u64,
    pub keys: u64,
}

/// The reason a backup cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    #[error("not a complete backup: {0}")]
    Damaged(String),
    #[error("a backup of format {}, this version reads up to {}", .0, FORMAT)]
    Newer(u32),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Encodes a state as a backup, part by part.
pub(super) fn encode(
    store: Store,
    cluster: String,
    created: WallTime,
) -> impl Iterator<Item = Bytes> + Send {
    let revision = store.revision().0;
    let header = wire::BackupHeader { format: FORMAT, cluster, created_ms: created.0, revision };
    let mut parts =
        std::iter::once(Part::Header(header)).chain(store.into_parts().map(Part::State));
    let (mut checksum, mut keys, mut has_ended) = (0, 0, false);
    std::iter::from_fn(move || {
        let part = match parts.next() {
            Some(part) => part,
            None if has_ended => return None,
            None => {
                has_ended = true;
                Part::End(wire::BackupEnd { keys, checksum })
            }
        };
        let mut bytes = BytesMut::new();
        match &part {
            Part::Header(_) => bytes.put_slice(MAGIC),
            Part::State(state) => keys += state.keys.len() as u64,
            Part::End(_) => {}
        }
        let payload = wire::BackupPart { part: Some(part) }.encode_to_vec();
        bytes.put_u32_le(payload.len() as u32);
        bytes.put_slice(&payload);
        checksum = crc32c::crc32c_append(checksum, &bytes);
        Some(bytes.freeze())
    })
}

/// Returns a backup of the whole state, part by part. It includes every change acknowledged before.
pub async fn back_up(
    runtime: &Runtime,
    metadata: &Metadata,
    member: &ReplicatedMetadata,
) -> Result<Box<dyn Iterator<Item = Bytes> + Send>, MetadataError> {
    let cluster = cluster_id(metadata, &runtime.random.fork("cluster id")).await?;
    let now = runtime.clock.wall();
    let value = Bytes::from(now.0.to_string());
    let revision = metadata.put_with(Priority::Critical, LAST_KEY, value, Expect::Any).await?;
    reached!("metadata: a backup was made");
    Ok(Box::new(encode(member.state_after(revision).await?, cluster, now)))
}

fn damaged(detail: impl ToString) -> BackupError {
    BackupError::Damaged(detail.to_string())
}

/// Reads the parts of a backup.
struct Parts {
    file: File,
    offset: u64,
    checksum: u32,
}

impl Parts {
    async fn take(&mut self, length: usize) -> Result<Bytes, BackupError> {
        let bytes = self.file.read_at(self.offset, length).await?;
        if bytes.len() < length {
            return Err(damaged("its end is missing"));
        }
        self.offset += length as u64;
        Ok(bytes)
    }

    async fn next(&mut self) -> Result<Part, BackupError> {
        let header = self.take(4).await?;
        let mut length = [0; 4];
        length.copy_from_slice(&header);
        let length = u32::from_le_bytes(length) as usize;
        if length > PART_BYTES_MAX {
            return Err(damaged(format!("a part of {length} bytes")));
        }
        let payload = self.take(length).await?;
        let part = wire::BackupPart::decode(payload.clone()).map_err(damaged)?;
        let part = part.part.ok_or_else(|| damaged("a part of an unknown kind"))?;
        if let Part::End(end) = &part
            && end.checksum != self.checksum
        {
            return Err(damaged("its checksum does not match"));
        }
        self.checksum = crc32c::crc32c_append(self.checksum, &header);
        self.checksum = crc32c::crc32c_append(self.checksum, &payload);
        Ok(part)
    }
}

/// Reads a backup and checks it completely.
pub(super) async fn read(disk: &Disk, path: &Path) -> Result<(BackupInfo, Store), BackupError> {
    let file = disk.open(path, CreateMode::Existing, OpenMode::Shared).await?;
    let mut parts = Parts { file, offset: 0, checksum: 0 };
    let magic = parts.take(MAGIC.len()).await?;
    if magic[..] != *MAGIC {
        return Err(damaged("it does not begin like one"));
    }
    parts.checksum = crc32c::crc32c(MAGIC);
    let Part::Header(header) = parts.next().await? else { return Err(damaged("no header")) };
    if header.format != FORMAT {
        return Err(BackupError::Newer(header.format));
    }
    let mut all = wire::Snapshot::default();
    let end = loop {
        match parts.next().await? {
            // The first part has all numbers, and a backup changes the state before it is made.
            Part::State(first) if all.revision == 0 => all = first,
            Part::State(part) => all.keys.extend(part.keys),
            Part::End(end) => break end,
            Part::Header(_) => return Err(damaged("two headers")),
        }
    };
    if all.keys.len() as u64 != end.keys || parts.offset != parts.file.length().await? {
        return Err(damaged("its length does not match"));
    }
    let store = Store::from_wire(all).map_err(damaged)?;
    let info = BackupInfo {
        cluster: header.cluster,
        created: WallTime(header.created_ms),
        revision: header.revision,
        keys: end.keys,
    };
    Ok((info, store))
}
