//! Rebuilding the index from the entry logs and the kept journal files.

use std::collections::BTreeMap;
use std::ops::Range;

use super::{EntryLogs, LOG_HEADER_BYTES, LocationIndex, RunBuilder, log_level};
use crate::bookie::journal::{
    GROUP_ALIGNMENT, GROUP_HEADER_BYTES, GroupHeader, JournalFileId, Window,
};
use crate::bookie::record::{RECORD_HEADER_BYTES_MAX, RecordHeader, RecordKind};
use crate::domain::{FormatLevel, LedgerId};
use crate::runtime::{DiskError, IndexError};
use crate::{in_state, reached};

const RUNS_AT_ONCE: usize = 64;

#[derive(Debug, thiserror::Error)]
pub(in crate::bookie) enum RebuildError {
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error(transparent)]
    Index(#[from] IndexError),
}

/// Inserts all records of all logs into the index, older copies first, and returns the number of
/// damaged places. If the number is not 0, entries may be missing from the index, and the caller
/// must not report a missing entry as absent.
pub(in crate::bookie) async fn rebuild<S>(
    logs: &EntryLogs,
    index: &LocationIndex,
    extents: &BTreeMap<u64, u64>,
    skip: S,
) -> Result<u64, RebuildError>
where
    S: Fn(LedgerId) -> bool,
{
    reached!("bookie: index made again");
    let _state = in_state!("bookie: the index is made again");
    let mut damaged_places = 0;
    // A copy in an entry log was made from the journal's, or replaced it.
    let journal_files = extents.range(JournalFileId::FIRST_LOG..);
    for (id, extent) in journal_files.chain(extents.range(..JournalFileId::FIRST_LOG)) {
        let file = logs.open(*id).await?;
        let (window, runs) = (Window::new(&file), BTreeMap::new());
        let mut scan = Scan { log: *id, window, index, skip: &skip, runs, damaged_places: 0 };
        match JournalFileId::of_log(*id) {
            Some(id) => scan.journal_file(id.file, *extent).await?,
            None => scan.entry_log(*extent).await?,
        }
        scan.runs.values_mut().try_for_each(|runs| insert_each(index, runs))?;
        damaged_places += scan.damaged_places;
    }
    Ok(damaged_places)
}

/// The pass over one file.
struct Scan<'a, S> {
    log: u64,
    window: Window<'a>,
    index: &'a LocationIndex,
    skip: &'a S,
    /// Runs that are not in the index yet; at most [`RUNS_AT_ONCE`] for each ledger.
    runs: BTreeMap<LedgerId, RunBuilder>,
    damaged_places: u64,
}

impl<S: Fn(LedgerId) -> bool> Scan<'_, S> {
    async fn entry_log(&mut self, extent: u64) -> Result<(), RebuildError> {
        let level = log_level(&self.window.bytes(0, LOG_HEADER_BYTES).await?, self.log);
        self.damaged_places += u64::from(level.is_none());
        self.records(LOG_HEADER_BYTES as u64..extent, level).await
    }

    async fn journal_file(&mut self, file: u64, extent: u64) -> Result<(), RebuildError> {
        // The end of the last group with a valid header.
        let mut good_end = 0;
        let mut at = 0;
        while at < extent {
            let bytes = self.window.bytes(at, GROUP_HEADER_BYTES).await?;
            let Some(group) = GroupHeader::decode(&bytes, file, at) else {
                at += GROUP_ALIGNMENT as u64;
                continue;
            };
            // Groups with a damaged header are searched for records.
            self.records(good_end..at, None).await?;
            let body = at + GROUP_HEADER_BYTES as u64;
            let end = extent.min(body + u64::from(group.body_length));
            self.records(body..end, Some(group.level)).await?;
            at += group.padded_length();
            good_end = at;
        }
        self.records(good_end..extent, None).await
    }

    /// Reads the records in a part of the file. Anything else in it counts as damage.
    async fn records(
        &mut self,
        part: Range<u64>,
        level: Option<FormatLevel>,
    ) -> Result<(), RebuildError> {
        let decode = |bytes: &[u8]| match level {
            Some(level) => RecordHeader::decode(bytes, level),
            None => RecordHeader::decode_any(bytes),
        };
        let mut at = part.start;
        let mut in_damage = false;
        while at < part.end {
            let bytes = self.window.bytes(at, RECORD_HEADER_BYTES_MAX).await?;
            let whole =
                decode(&bytes).filter(|header| at + header.total_length() as u64 <= part.end);
            let Some(header) = whole else {
                // Search byte by byte for the next valid header.
                self.damaged_places += u64::from(!in_damage);
                in_damage = true;
                at += 1;
                continue;
            };
            in_damage = false;
            let length = header.total_length();
            if header.kind == RecordKind::Entry && !(self.skip)(header.ledger) {
                let length = u32::try_from(length).unwrap_or(u32::MAX);
                let runs = self.runs.entry(header.ledger).or_default();
                runs.record(header.ledger, header.entry, self.log, at, length);
                if runs.closed() >= RUNS_AT_ONCE {
                    insert_each(self.index, runs)?;
                }
            }
            at += length as u64;
        }
        Ok(())
    }
}

/// Inserts runs one by one, because runs of one log overlap if an entry was stored twice.
fn insert_each(index: &LocationIndex, runs: &mut RunBuilder) -> Result<(), IndexError> {
    for run in runs.finish() {
        index.insert(&[run])?;
    }
    Ok(())
}
