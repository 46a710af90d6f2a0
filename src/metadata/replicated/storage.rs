//! Log and snapshot of a member on disk: the state that the consensus machine persists and
//! restores.
//!
//! Log files are numbered by write, with one `LogWrite` in each synced group. Each file is complete
//! by itself: it starts with term, vote and the entries still kept, and the last of these writes is
//! marked complete. A file without that mark was being created when a crash occurred; then the
//! previous file is valid. Written entries replace those from their index on. Entries behind the
//! snapshot are valid if the entry at its index belongs to the snapshot. The snapshot is replaced
//! before the log is shortened.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use prost::Message as _;

use super::ReplicatedConfig;
use super::codec::{mark_from_wire, mark_to_wire, write_from_wire, write_to_wire};
use super::migration::{read_former, remove_former};
use crate::metadata::MetadataStartError;
use crate::metadata::consensus::{Entry, HardState, Index, Restored, SnapshotMark, Write};
use crate::metadata::durable::{
    GROUP_BYTES, LogFile, RecoveredLog, SNAPSHOT_NAME, find_logs, log_first, log_name,
    prepare_folder, read_restored, read_snapshot, read_snapshot_part, remove_logs, remove_restored,
    write_restored, write_snapshot,
};
use crate::metadata::store::Store;
use crate::rpc::generated::consensus as wire;
use crate::runtime::{Disk, DiskResult, Runtime};
use crate::{invariant, reached};

/// The index of the snapshot that holds the state of a former standalone node, or of a backup.
const MIGRATED_INDEX: Index = 2;

/// The files of one member.
pub(super) struct Storage {
    runtime: Runtime,
    directory: PathBuf,
    log: LogFile,
    /// The number of the next write.
    next: u64,
    snapshot: SnapshotMark,
    snapshot_bytes: u64,
}

/// The recovered or newly created state.
pub(super) struct Opened {
    pub(super) storage: Storage,
    pub(super) restored: Restored,
    pub(super) store: Store,
}

/// Encodes a snapshot as stored and as sent.
fn encode_snapshot(mark: &SnapshotMark, store: &Store) -> Vec<u8> {
    wire::SnapshotFile { mark: Some(mark_to_wire(mark)), state: store.to_snapshot() }
        .encode_to_vec()
}

/// Decodes a snapshot.
pub(super) fn decode_snapshot(payload: Bytes) -> Result<(SnapshotMark, Store), String> {
    let file = wire::SnapshotFile::decode(payload).map_err(|error| error.to_string())?;
    let mark = mark_from_wire(file.mark).map_err(|error| error.to_string())?;
    let store = Store::from_snapshot(file.state).map_err(|error| error.to_string())?;
    Ok((mark, store))
}

/// Undoes the founding of a member that has never taken part, if the settings name other founders now.
/// Returns false, and changes nothing, if the folder holds the metadata of a standalone node.
pub(super) async fn undo_founding(
    disk: &Disk,
    config: &ReplicatedConfig,
    is_restored: bool,
) -> Result<bool, MetadataStartError> {
    let directory = &config.directory;
    let Some(payload) = read_snapshot(disk, directory).await? else { return Ok(true) };
    let (mark, store) = decode_snapshot(payload)
        .map_err(|detail| MetadataStartError::corrupt(SNAPSHOT_NAME, detail))?;
    if mark.index > MIGRATED_INDEX || (mark.index == MIGRATED_INDEX && !is_restored) {
        return Ok(false);
    }
    if mark.membership != config.founders {
        if is_restored {
            write_restored(disk, directory, &store.to_snapshot()).await?;
        }
        disk.remove(&directory.join(SNAPSHOT_NAME)).await?;
        disk.sync_directory(directory).await?;
    }
    Ok(true)
}

impl Storage {
    /// Recovers the state from a folder. An empty folder is initialized with the state of a founding
    /// member, if there are founders: that of a backup, if one was restored into the folder. The only founder
    /// takes over the store in the folder `former`.
    pub(super) async fn open(
        runtime: &Runtime,
        directory: &Path,
        founding: Restored,
        former: &Path,
    ) -> Result<Opened, MetadataStartError> {
        let disk = &runtime.disk;
        prepare_folder(disk, directory).await?;
        let snapshot = match read_snapshot(disk, directory).await? {
            Some(payload) => {
                let length = payload.len() as u64;
                let (mark, store) = decode_snapshot(payload)
                    .map_err(|detail| MetadataStartError::corrupt(SNAPSHOT_NAME, detail))?;
                Some((mark, store, length))
            }
            None => None,
        };
        let found = find_log(runtime, directory).await?;
        if found.is_none() && snapshot.is_some() {
            // A member's log is durable before its first snapshot.
            return Err(MetadataStartError::corrupt(SNAPSHOT_NAME, "there is no log beside it"));
        }
        let is_founding = snapshot.is_none();
        let (mark, store, snapshot_bytes) = match snapshot {
            Some(snapshot) => snapshot,
            None => {
                let mut mark = founding.snapshot.clone();
                let store = read_former(disk, former).await?;
                if store.is_some() && mark.membership.voters.len() != 1 {
                    return Err(MetadataStartError::FormerStandalone(former.to_owned()));
                }
                let store = match read_restored(disk, directory).await? {
                    None => store,
                    Some(_) if mark.membership.voters.is_empty() => {
                        return Err(MetadataStartError::RestoredWithoutFounders);
                    }
                    Some(restored) => {
                        reached!("metadata: a group was founded with a backup");
                        let corrupt = |error| MetadataStartError::corrupt("restored", error);
                        Some(Store::from_snapshot(restored).map_err(corrupt)?)
                    }
                };
                if store.is_some() {
                    // At index 1 a member founded empty by mistake would seem to have this state.
                    mark.index = MIGRATED_INDEX;
                }
                (mark, store.unwrap_or_default(), 0)
            }
        };
        let found = match found {
            Some(found) => found,
            None => FoundLog::begin(runtime, directory).await?,
        };
        let FoundLog { log, next, mut hard_state, entries } = found;
        if is_founding && !entries.is_empty() {
            return Err(MetadataStartError::corrupt(SNAPSHOT_NAME, "it is missing"));
        }
        let mut storage = Self {
            runtime: runtime.clone(),
            directory: directory.to_owned(),
            log,
            next,
            snapshot: mark.clone(),
            snapshot_bytes,
        };
        let goes_on =
            entries.iter().any(|entry| (entry.index, entry.term) == (mark.index, mark.term))
                || entries.first().is_none_or(|first| first.index == mark.index + 1);
        let entries = entries_behind(entries, &mark)
            .map_err(|detail| MetadataStartError::corrupt("the log", detail))?;
        if is_founding && founding.snapshot.index > 0 {
            hard_state.term = hard_state.term.max(founding.hard_state.term);
            // The term is written first: otherwise the snapshot could have a higher term than the
            // member.
            storage.write(&Write { hard_state: Some(hard_state), entries: Vec::new() }).await?;
            storage.replace_snapshot(mark.clone(), &store).await?;
        } else if !goes_on {
            reached!("metadata: a crash came between an installed snapshot and its log");
            storage.begin_log(hard_state, entries.clone()).await?;
        }
        // The folder is removed before the member's first entry. One that exists later was not migrated and
        // may hold data that is nowhere else.
        if is_founding || (mark.index == MIGRATED_INDEX && entries.is_empty()) {
            remove_former(disk, former).await?;
            remove_restored(disk, directory).await?;
        }
        let restored = Restored { hard_state, snapshot: mark, entries };
        Ok(Opened { storage, restored, store })
    }

    /// Writes and syncs. After an error nothing may be written any more.
    pub(super) async fn write(&mut self, write: &Write) -> DiskResult<()> {
        self.append(write, false).await
    }

    async fn append(&mut self, write: &Write, complete: bool) -> DiskResult<()> {
        let payload = Bytes::from(write_to_wire(write, complete).encode_to_vec());
        self.log.append(self.next, payload).await?;
        self.next += 1;
        Ok(())
    }

    /// Returns the size of the log file being written, in bytes.
    pub(super) fn log_bytes(&self) -> u64 {
        self.log.length()
    }

    pub(super) fn snapshot(&self) -> &SnapshotMark {
        &self.snapshot
    }

    pub(super) fn snapshot_bytes(&self) -> u64 {
        self.snapshot_bytes
    }

    /// Returns a part of the newest snapshot, and whether it is the last.
    pub(super) async fn snapshot_part(
        &self,
        offset: u64,
        length: usize,
    ) -> DiskResult<(Bytes, bool)> {
        let left = self.snapshot_bytes.saturating_sub(offset);
        let length = usize::try_from(left).unwrap_or(usize::MAX).min(length);
        let part = read_snapshot_part(&self.runtime.disk, &self.directory, offset, length).await?;
        Ok((part, length as u64 == left))
    }

    async fn replace_snapshot(&mut self, mark: SnapshotMark, store: &Store) -> DiskResult<()> {
        invariant!(
            mark.index >= self.snapshot.index,
            "snapshot {} would replace snapshot {}",
            mark.index,
            self.snapshot.index
        );
        let payload = encode_snapshot(&mark, store);
        write_snapshot(&self.runtime.disk, &self.directory, &payload).await?;
        self.snapshot = mark;
        self.snapshot_bytes = payload.len() as u64;
        Ok(())
    }

    /// Replaces the snapshot, creates a log with `entries`, and removes the older logs, in this
    /// order.
    pub(super) async fn begin_anew(
        &mut self,
        mark: SnapshotMark,
        store: &Store,
        hard_state: HardState,
        entries: Vec<Entry>,
    ) -> DiskResult<()> {
        self.replace_snapshot(mark, store).await?;
        self.begin_log(hard_state, entries).await
    }

    async fn begin_log(&mut self, hard_state: HardState, entries: Vec<Entry>) -> DiskResult<()> {
        let first = self.next;
        let random = self.runtime.random.fork_numbered("metadata log salt", first);
        let disk = self.runtime.disk.clone();
        self.log = LogFile::create(&disk, &self.directory, random.next(), first).await?;
        let mut write = Write { hard_state: Some(hard_state), entries: Vec::new() };
        let mut bytes = 0;
        for entry in entries {
            if bytes >= GROUP_BYTES {
                self.append(&write, false).await?;
                (write, bytes) = (Write::default(), 0);
            }
            bytes += entry.cost();
            write.entries.push(entry);
        }
        self.append(&write, true).await?;
        let names = disk.list(&self.directory).await?.into_iter().map(|entry| entry.name);
        let old = names.filter(|name| log_first(name).is_some_and(|other| other < first)).collect();
        remove_logs(&disk, &self.directory, old).await
    }
}

/// A recovered log.
struct FoundLog {
    log: LogFile,
    next: u64,
    hard_state: HardState,
    entries: Vec<Entry>,
}

impl FoundLog {
    /// Creates the first log of a folder.
    async fn begin(runtime: &Runtime, directory: &Path) -> Result<Self, MetadataStartError> {
        let salt = runtime.random.fork("metadata log salt").next();
        let mut log = LogFile::create(&runtime.disk, directory, salt, 1).await?;
        let write = write_to_wire(&Write::default(), true);
        log.append(1, Bytes::from(write.encode_to_vec())).await?;
        Ok(Self { log, next: 2, hard_state: HardState::default(), entries: Vec::new() })
    }
}

/// Recovers the newest complete log and removes all others.
async fn find_log(
    runtime: &Runtime,
    directory: &Path,
) -> Result<Option<FoundLog>, MetadataStartError> {
    let disk = &runtime.disk;
    let mut firsts = find_logs(disk, directory).await?;
    for place in (0..firsts.len()).rev() {
        let (mut hard_state, mut entries, mut complete) = (HardState::default(), Vec::new(), false);
        let take = |_: u64, payload: Bytes| {
            let write = wire::LogWrite::decode(payload).map_err(|error| error.to_string())?;
            let (write, is_complete) = write_from_wire(write).map_err(|error| error.to_string())?;
            complete |= is_complete;
            hard_state = write.hard_state.unwrap_or(hard_state);
            put_entries(&mut entries, write.entries)?;
            Ok(1)
        };
        let log = RecoveredLog::read(disk, directory, firsts[place], take).await?;
        if let Some(log) = log.filter(|_| complete) {
            let next = log.next;
            let log = log.resume(disk, directory).await?;
            firsts.remove(place);
            remove_logs(disk, directory, firsts.into_iter().map(log_name).collect()).await?;
            return Ok(Some(FoundLog { log, next, hard_state, entries }));
        }
        reached!("metadata: the beginning of a member's log was cut short");
    }
    Ok(None)
}

/// Appends entries, replacing those from the index of the first new one on.
fn put_entries(entries: &mut Vec<Entry>, new: Vec<Entry>) -> Result<(), String> {
    let (Some(first), Some(at)) = (entries.first(), new.first()) else {
        entries.extend(new);
        return Ok(());
    };
    match at.index.checked_sub(first.index).map(usize::try_from) {
        Some(Ok(place)) if place <= entries.len() => entries.truncate(place),
        _ => return Err(format!("entries are missing before {}", at.index)),
    }
    entries.extend(new);
    Ok(())
}

/// Returns the entries that follow the snapshot.
fn entries_behind(mut entries: Vec<Entry>, mark: &SnapshotMark) -> Result<Vec<Entry>, String> {
    let other = entries.iter().any(|entry| entry.index == mark.index && entry.term != mark.term);
    if other {
        return Ok(Vec::new());
    }
    entries.retain(|entry| entry.index > mark.index);
    match entries.first() {
        Some(first) if first.index != mark.index + 1 => {
            Err(format!("entries {} to {} are missing", mark.index + 1, first.index - 1))
        }
        _ => Ok(entries),
    }
}
