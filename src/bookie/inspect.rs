//! Reading a bookie's files without changing them, for `seawall inspect`. Damage is reported like
//! any other finding and does not end the listing.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;

use super::journal::{
    GROUP_ALIGNMENT, GROUP_HEADER_BYTES, GroupDamage, GroupHeader, JournalFileId, Window,
    journal_file_id, journal_file_name,
};
use super::ledger_state::{FenceState, LedgerInfo};
use super::record::{RECORD_HEADER_BYTES_MAX, RecordHeader, RecordKind};
use super::storage::{
    CheckpointFile, LOG_HEADER_BYTES, LedgerLogError, entry_log_id, entry_log_name, log_level,
    read_ledger_log,
};
use crate::domain::{EntryId, LedgerId};
use crate::runtime::{CreateMode, Disk, DiskResult, OpenMode};

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DataFile {
    pub name: String,
    /// The id in the name.
    pub id: u64,
    pub length: u64,
}

/// A journal group or a record in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum JournalRecord {
    /// A valid group.
    Group {
        offset: u64,
        sequence: u64,
        /// Bytes including padding.
        length: u64,
        /// Bytes without padding.
        used: u64,
        /// The number of records; they are listed next.
        records: u32,
    },
    /// A group with a valid header and damaged records.
    DamagedGroup {
        offset: u64,
        sequence: u64,
        damage: String,
    },
    Entry {
        ledger: LedgerId,
        entry: EntryId,
        last_add_confirmed: EntryId,
        payload_bytes: u64,
    },
    /// The record that binds a ledger to its creator.
    Bind {
        ledger: LedgerId,
        creator: u64,
    },
    Fence {
        ledger: LedgerId,
        creator: u64,
    },
    Tombstone {
        ledger: LedgerId,
        creator: u64,
    },
}

/// One record of an entry log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LoggedEntry {
    pub offset: u64,
    pub ledger: LedgerId,
    pub entry: EntryId,
    pub last_add_confirmed: EntryId,
    pub payload_bytes: u64,
    pub damage: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct EntryLogListing {
    pub header_is_good: bool,
    /// The records in file order.
    pub entries: Vec<LoggedEntry>,
    /// Offset and length of each stretch without valid records.
    pub damaged_stretches: Vec<(u64, u64)>,
}

/// A ledger's state as of the last checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LedgerSummary {
    pub ledger: LedgerId,
    /// The creator token.
    pub creator: u64,
    pub fenced: bool,
    pub deleted: bool,
    /// Entries may have been lost to damage: a missing entry is reported as unknown, not absent.
    pub maybe_incomplete: bool,
    /// The number of the ledger's journal, counted from 1.
    pub journal: u64,
    pub last_add_confirmed: EntryId,
    pub last_entry: EntryId,
}

/// The position at which replay of a journal starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct JournalMark {
    pub file: u64,
    pub offset: u64,
    /// The sequence number of the group expected there.
    pub sequence: u64,
}

/// The content of the checkpoint file and of the ledger log that it names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CheckpointSummary {
    pub number: u64,
    /// The position at which replay of each journal starts.
    pub marks: Vec<JournalMark>,
    /// Id and valid length of each entry log.
    pub entry_logs: Vec<(u64, u64)>,
    /// Journal (counted from 1), id and valid length of each file that is kept for its entries.
    pub kept_files: Vec<(usize, u64, u64)>,
    /// The ledgers in id order.
    pub ledgers: Vec<LedgerSummary>,
}

async fn files(
    disk: &Disk,
    folder: &Path,
    id_of: fn(&str) -> Option<u64>,
) -> DiskResult<Vec<DataFile>> {
    let names = disk.list(folder).await?;
    let files = names.into_iter().filter_map(|entry| {
        let id = id_of(&entry.name)?;
        Some(DataFile { name: entry.name, id, length: entry.length })
    });
    Ok(files.collect())
}

/// Lists the journal files of a directory in id order.
pub async fn journal_files(disk: &Disk, folder: &Path) -> DiskResult<Vec<DataFile>> {
    files(disk, folder, journal_file_id).await
}

/// Lists the entry logs of a directory in id order.
pub async fn entry_logs(disk: &Disk, folder: &Path) -> DiskResult<Vec<DataFile>> {
    files(disk, folder, entry_log_id).await
}

/// Lists the groups and records of one journal file in file order, without groups of the file's
/// earlier uses.
pub async fn journal_records(
    disk: &Disk,
    folder: &Path,
    id: u64,
) -> DiskResult<Vec<JournalRecord>> {
    let path = folder.join(journal_file_name(id));
    let file = disk.open(&path, CreateMode::Existing, OpenMode::Shared).await?;
    let length = file.length().await?;
    let mut window = Window::new(&file);
    let mut listing = Vec::new();
    let mut offset = 0;
    while offset < length {
        match window.group(id, offset).await? {
            Ok(group) => {
                listing.push(JournalRecord::Group {
                    offset,
                    sequence: group.header.sequence,
                    length: group.header.padded_length(),
                    used: GROUP_HEADER_BYTES as u64 + u64::from(group.header.body_length),
                    records: group.header.records,
                });
                offset += group.header.padded_length();
                listing.extend(group.records.into_iter().map(|(record, _)| describe(&record)));
            }
            Err(GroupDamage::Body(damage)) => {
                let header = window.bytes(offset, GROUP_HEADER_BYTES).await?;
                if let Some(header) = GroupHeader::decode(&header, id, offset) {
                    let sequence = header.sequence;
                    listing.push(JournalRecord::DamagedGroup { offset, sequence, damage });
                }
                offset += GROUP_ALIGNMENT as u64;
            }
            Err(GroupDamage::NoHeader) => offset += GROUP_ALIGNMENT as u64,
        }
    }
    Ok(listing)
}

fn describe(record: &RecordHeader) -> JournalRecord {
    let (ledger, creator) = (record.ledger, record.number);
    match record.kind {
        RecordKind::Entry => JournalRecord::Entry {
            ledger,
            entry: record.entry,
            last_add_confirmed: record.last_add_confirmed,
            payload_bytes: u64::from(record.payload_length),
        },
        RecordKind::Bind => JournalRecord::Bind { ledger, creator },
        RecordKind::Fence => JournalRecord::Fence { ledger, creator },
        RecordKind::Tombstone => JournalRecord::Tombstone { ledger, creator },
    }
}

/// Lists the records of one entry log.
pub async fn entry_log_entries(disk: &Disk, folder: &Path, id: u64) -> DiskResult<EntryLogListing> {
    let path = folder.join(entry_log_name(id));
    let file = disk.open(&path, CreateMode::Existing, OpenMode::Shared).await?;
    let length = file.length().await?;
    let mut window = Window::new(&file);
    let level = log_level(&window.bytes(0, LOG_HEADER_BYTES).await?, id);
    let mut listing =
        EntryLogListing { header_is_good: level.is_some(), ..EntryLogListing::default() };
    let decode = |bytes: &[u8]| match level {
        Some(level) => RecordHeader::decode(bytes, level),
        None => RecordHeader::decode_any(bytes),
    };
    let mut at = LOG_HEADER_BYTES as u64;
    let mut damage_begins = None;
    while at < length {
        let bytes = window.bytes(at, RECORD_HEADER_BYTES_MAX).await?;
        let whole = decode(&bytes).filter(|header| at + header.total_length() as u64 <= length);
        let Some(header) = whole else {
            damage_begins.get_or_insert(at);
            at += 1;
            continue;
        };
        if let Some(begin) = damage_begins.take() {
            listing.damaged_stretches.push((begin, at - begin));
        }
        let record = window.bytes(at, header.total_length()).await?;
        let entry = header.into_entry(record.slice(header.length().min(record.len())..));
        listing.entries.push(LoggedEntry {
            offset: at,
            ledger: entry.ledger,
            entry: entry.entry,
            last_add_confirmed: entry.last_add_confirmed,
            payload_bytes: entry.payload.len() as u64,
            damage: entry.verify_digest().err().map(|damage| damage.to_string()),
        });
        at += header.total_length() as u64;
    }
    if let Some(begin) = damage_begins {
        listing.damaged_stretches.push((begin, length - begin));
    }
    Ok(listing)
}

/// Reads the checkpoint file of a ledger directory and the ledger log that it names. Returns `None`
/// if there is no checkpoint file; the inner error describes damage to either file.
pub async fn checkpoint(
    disk: &Disk,
    folder: &Path,
) -> DiskResult<Option<Result<CheckpointSummary, String>>> {
    let Some(bytes) = disk.read_file(&CheckpointFile::path(folder)).await? else {
        return Ok(None);
    };
    let file = match CheckpointFile::decode(&bytes) {
        Ok(file) => file,
        Err(damage) => return Ok(Some(Err(damage))),
    };
    match read_ledger_log(disk, folder, file.ledger_log).await {
        Ok(ledgers) => Ok(Some(Ok(summarize(file, ledgers)))),
        Err(LedgerLogError::Damaged(damage)) => Ok(Some(Err(damage))),
        Err(LedgerLogError::Disk(error)) => Err(error),
    }
}

fn summarize(file: CheckpointFile, ledgers: BTreeMap<LedgerId, LedgerInfo>) -> CheckpointSummary {
    let ledgers = ledgers.into_iter().map(|(ledger, info)| LedgerSummary {
        ledger,
        creator: info.creator.0,
        fenced: info.fence != FenceState::Open,
        deleted: info.deleted,
        maybe_incomplete: info.maybe_incomplete,
        journal: u64::from(info.journal) + 1,
        last_add_confirmed: info.last_add_confirmed,
        last_entry: info.last_entry,
    });
    let marks = file.marks.iter().map(|mark| JournalMark {
        file: mark.file,
        offset: mark.offset,
        sequence: mark.sequence,
    });
    let (mut entry_logs, mut kept_files) = (Vec::new(), Vec::new());
    for (log, extent) in file.extents {
        match JournalFileId::of_log(log) {
            Some(id) => kept_files.push((id.journal + 1, id.file, extent)),
            None => entry_logs.push((log, extent)),
        }
    }
    CheckpointSummary {
        number: file.number,
        marks: marks.collect(),
        entry_logs,
        kept_files,
        ledgers: ledgers.collect(),
    }
}
