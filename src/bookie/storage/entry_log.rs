//! Entry logs: large files shared by ledgers. Each flush appends one stretch sorted by (ledger,
//! entry).
//!
//! A log starts with a header of 64 bytes (`SWE2` or `SWE1`, zero, u64 id, zeros, CRC-32C of the 60
//! bytes before), followed by records of the level given by the first four bytes
//! (`src/domain/format_level.rs`). A log is only appended to by the run of the bookie that created
//! it; ids are never reused. The checkpoint file records the valid length of each log, and the next
//! start truncates the rest.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{BufMut, BytesMut};

use super::{Run, RunBuilder};
use crate::bookie::journal::{JournalFileId, journal_file_name};
use crate::bookie::record::{RecordHeader, u32_at, u64_at};
use crate::bookie::write_cache::{Half, memory_of};
use crate::domain::{Entry, FormatLevel, LedgerId};
use crate::invariant;
use crate::runtime::{Clock, CreateMode, Disk, DiskResult, File, Mutex, MutexGuard, OpenMode};

pub(in crate::bookie) const LOG_HEADER_BYTES: usize = 64;
/// The size of one write: large enough for the disk, small enough to let journal writes in between.
const WRITE_BYTES: usize = 1024 * 1024;
/// Buffer space for the last record of a write.
const BUFFER_SLACK: usize = WRITE_BYTES / 8;
/// The number of unsynced bytes that triggers a sync. A single sync of a whole half would delay the
/// journal's syncs.
const SYNC_BYTES: u64 = 8 * 1024 * 1024;
/// The same limit while a flush is paced.
const PACED_SYNC_BYTES: u64 = 1024 * 1024;
/// The ratio of a rest to the preceding work.
const REST_FACTOR: u32 = 8;
/// A shorter rest is not worth a timer.
const REST_MIN: Duration = Duration::from_millis(1);
/// The longest rest; a flush finishes soon even without traffic.
const REST_MAX: Duration = Duration::from_millis(20);
const HANDLES_MAX: usize = 128;

pub(in crate::bookie) fn entry_log_name(id: u64) -> String {
    format!("{id:016x}.entries")
}

/// Parses the id in an entry log's name.
pub(in crate::bookie) fn entry_log_id(name: &str) -> Option<u64> {
    let id = name.strip_suffix(".entries")?;
    (id.len() == 16).then(|| u64::from_str_radix(id, 16).ok()).flatten()
}

/// Returns the level of log `id` if `bytes` starts with its header.
pub(in crate::bookie) fn log_level(bytes: &[u8], id: u64) -> Option<FormatLevel> {
    let header = bytes.get(..LOG_HEADER_BYTES)?;
    let level = FormatLevel::NEWEST.known(|formats| header[..4] == formats.entry_log)?;
    let good = u64_at(header, 8) == id && u32_at(header, 60) == crc32c::crc32c(&header[..60]);
    good.then_some(level)
}

fn log_header(id: u64, level: FormatLevel) -> [u8; LOG_HEADER_BYTES] {
    let mut header = [0_u8; LOG_HEADER_BYTES];
    header[0..4].copy_from_slice(&level.stored().entry_log);
    header[8..16].copy_from_slice(&id.to_le_bytes());
    let checksum = crc32c::crc32c(&header[..60]);
    header[60..64].copy_from_slice(&checksum.to_le_bytes());
    header
}

/// The place for a ledger's entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::bookie) struct Placement {
    /// The ledger directory, counted from 0.
    pub directory: usize,
    /// Earlier entries of the ledger are in another directory.
    pub moved: bool,
}

/// The files that the index refers to: entry logs and kept journal files. Ids are unique across all
/// directories.
pub(in crate::bookie) struct EntryLogs {
    disk: Disk,
    directories: Vec<PathBuf>,
    journals: Vec<PathBuf>,
    /// The directory of each log.
    places: Mutex<BTreeMap<u64, usize>>,
    handles: Mutex<BTreeMap<u64, File>>,
}

impl EntryLogs {
    /// Creates an empty list; [`Self::list`] finds the logs.
    pub fn new(disk: Disk, directories: Vec<PathBuf>, journals: Vec<PathBuf>) -> Self {
        Self { disk, directories, journals, places: Mutex::default(), handles: Mutex::default() }
    }

    /// Returns the path of a log; an unknown log is assumed in the first directory.
    pub fn path(&self, id: u64) -> PathBuf {
        if let Some(JournalFileId { journal, file }) = JournalFileId::of_log(id) {
            // Only a damaged index names a journal that does not exist.
            let directory = self.journals.get(journal).unwrap_or(&self.directories[0]);
            return directory.join(journal_file_name(file));
        }
        let place = self.places().get(&id).copied().unwrap_or(0);
        self.directories[place].join(entry_log_name(id))
    }

    fn places(&self) -> MutexGuard<'_, BTreeMap<u64, usize>> {
        self.places.lock()
    }

    fn handles(&self) -> MutexGuard<'_, BTreeMap<u64, File>> {
        self.handles.lock()
    }

    /// Finds all entry logs. Returns their ids and lengths in id order.
    pub async fn list(&self) -> DiskResult<BTreeMap<u64, u64>> {
        let mut logs = BTreeMap::new();
        for (place, directory) in self.directories.iter().enumerate() {
            for entry in self.disk.list(directory).await? {
                let Some(id) = entry_log_id(&entry.name) else { continue };
                logs.insert(id, entry.length);
                self.places().insert(id, place);
            }
        }
        Ok(logs)
    }

    /// Opens a log or returns the cached handle.
    pub async fn open(&self, id: u64) -> DiskResult<File> {
        let known = self.handles().get(&id).cloned();
        if let Some(file) = known {
            return Ok(file);
        }
        let file = self.disk.open(&self.path(id), CreateMode::Existing, OpenMode::Shared).await?;
        let mut handles = self.handles();
        let closed = if handles.len() >= HANDLES_MAX { handles.pop_first() } else { None };
        handles.insert(id, Arc::clone(&file));
        drop(handles);
        drop(closed);
        Ok(file)
    }

    async fn create(&self, id: u64, directory: usize, level: FormatLevel) -> DiskResult<File> {
        self.places().insert(id, directory);
        let file = self.disk.open(&self.path(id), CreateMode::CreateNew, OpenMode::Shared).await?;
        file.write_at(0, vec![bytes::Bytes::copy_from_slice(&log_header(id, level))]).await?;
        self.disk.sync_directory(&self.directories[directory]).await?;
        self.handles().insert(id, Arc::clone(&file));
        Ok(file)
    }

    /// Drops the cached handle of a log.
    pub fn close(&self, id: u64) {
        let closed = self.handles().remove(&id);
        drop(closed);
    }

    /// Removes an entry log without references.
    pub async fn remove(&self, id: u64) -> DiskResult<()> {
        invariant!(id < JournalFileId::FIRST_LOG, "a journal file is removed like an entry log");
        self.close(id);
        self.disk.remove(&self.path(id)).await?;
        self.places().remove(&id);
        Ok(())
    }
}

/// The pace of a flush. Journal and entry log share a disk, so a flush at full speed delays every
/// acknowledgement. A flush only has to finish before the next half is full.
pub(in crate::bookie) struct Pace<'a> {
    pub clock: &'a Clock,
    /// Returns the fill level of the active half, relative to the level that starts its own flush.
    pub pressure: &'a (dyn Fn() -> f64 + Send + Sync),
}

impl Pace<'_> {
    /// Rests after `worked`, unless the flush is behind. `done` is the finished part of the flush,
    /// from 0 to 1.
    pub async fn rest(&self, worked: Duration, done: f64) {
        // The margin leaves time for the index and the checkpoint file.
        if (self.pressure)() + 0.1 < done {
            let rest = (worked * REST_FACTOR).clamp(REST_MIN, REST_MAX);
            self.clock.sleep(rest).await;
        }
    }
}

struct OpenLog {
    id: u64,
    file: File,
    written: u64,
    synced: u64,
}

/// Appends to the newest log of each directory. There is one writer per bookie.
///
/// If a ledger moves to another directory, its entries go to a new log there. The logs of a ledger
/// thus have ascending ids, and of two copies of an entry the copy in the later log is the newer
/// one.
pub(in crate::bookie) struct EntryLogWriter {
    logs: Arc<EntryLogs>,
    log_bytes_max: u64,
    next_id: u64,
    /// The current log of each directory.
    open: Vec<Option<OpenLog>>,
    /// The synced length of each log.
    extents: BTreeMap<u64, u64>,
    bytes_written: Arc<AtomicU64>,
    /// The format level of new logs.
    level: FormatLevel,
}

impl EntryLogWriter {
    /// Creates a writer that starts a new log with its first flush.
    pub fn new(
        logs: Arc<EntryLogs>,
        log_bytes_max: u64,
        next_id: u64,
        extents: BTreeMap<u64, u64>,
        bytes_written: Arc<AtomicU64>,
        level: FormatLevel,
    ) -> Self {
        let open = logs.directories.iter().map(|_| None).collect();
        Self { logs, log_bytes_max, next_id, open, extents, bytes_written, level }
    }

    /// Returns the valid length of each log.
    pub const fn extents(&self) -> &BTreeMap<u64, u64> {
        &self.extents
    }

    /// Returns the id of the next new log.
    pub const fn next_id(&self) -> u64 {
        self.next_id
    }

    /// Returns whether the log is being appended to.
    pub fn is_current(&self, id: u64) -> bool {
        self.open.iter().flatten().any(|open| open.id == id)
    }

    /// Appends no more to a log. Everything written to it is synced already.
    pub fn close(&mut self, id: u64) {
        for open in &mut self.open {
            open.take_if(|open| open.id == id);
        }
    }

    /// Lowers the valid length of a closed log. Returns false if it is not longer.
    pub fn shorten(&mut self, id: u64, length: u64) -> bool {
        invariant!(!self.is_current(id), "entry log {id:016x} is truncated while it is written");
        let longer = self.extents.get_mut(&id).filter(|extent| **extent > length);
        longer.map(|extent| *extent = length).is_some()
    }

    /// Removes a log from the list of valid lengths.
    pub fn forget(&mut self, id: u64) {
        self.extents.remove(&id);
    }

    /// Writes and syncs the entries of a half, each ledger's at its `place`. Ledgers without a
    /// place are skipped. After an error the current logs are abandoned and the next call starts
    /// new logs.
    pub async fn write_half<P>(
        &mut self,
        half: &Half,
        place: P,
        pace: Option<&Pace<'_>>,
    ) -> DiskResult<Vec<Run>>
    where
        P: Fn(LedgerId) -> Option<Placement>,
    {
        let mut directories: Vec<Vec<_>> = self.open.iter().map(|_| Vec::new()).collect();
        for (ledger, entries) in &half.ledgers {
            let Some(Placement { directory, moved }) = place(*ledger) else { continue };
            if moved {
                self.open[directory] = None;
            }
            directories[directory].push((*ledger, entries));
        }
        let result = self.write_entries(&directories, pace).await;
        if result.is_err() {
            self.open.fill_with(|| None);
        }
        result
    }

    async fn write_entries(
        &mut self,
        directories: &[Vec<(LedgerId, &Vec<Entry>)>],
        pace: Option<&Pace<'_>>,
    ) -> DiskResult<Vec<Run>> {
        let written = directories.iter().flatten().map(|(_, entries)| memory_of(entries));
        let whole = written.sum::<usize>().max(1);
        let mut handled = 0;
        let mut began = pace.map(|pace| pace.clock.now());
        let mut runs = RunBuilder::default();
        // Small, frequent flushes do not need a buffer of `WRITE_BYTES`.
        let mut buffer = BytesMut::with_capacity(whole.min(WRITE_BYTES) + BUFFER_SLACK);
        for (directory, ledgers) in directories.iter().enumerate() {
            for (ledger, entries) in ledgers {
                for entry in *entries {
                    let (id, end) = self.begin_record(directory, &mut buffer).await?;
                    let header = RecordHeader::of_entry(entry, self.level);
                    let length = u32::try_from(header.total_length()).unwrap_or(u32::MAX);
                    runs.record(*ledger, entry.entry, id, end, length);
                    header.encode(&mut buffer);
                    buffer.put_slice(&entry.payload);
                    if buffer.len() >= WRITE_BYTES {
                        handled += buffer.len();
                        self.write(directory, &mut buffer).await?;
                        buffer.reserve(WRITE_BYTES + BUFFER_SLACK);
                        if let (Some(pace), Some(since)) = (pace, began) {
                            self.sync_beyond(directory, PACED_SYNC_BYTES).await?;
                            let worked = pace.clock.now().since(since);
                            pace.rest(worked, handled as f64 / whole as f64).await;
                            began = Some(pace.clock.now());
                        }
                    }
                }
            }
            handled += buffer.len();
            self.write(directory, &mut buffer).await?;
            self.sync(directory).await?;
        }
        Ok(runs.finish())
    }

    /// Returns log and offset of the next record. Starts a new log if the current one is full.
    async fn begin_record(
        &mut self,
        directory: usize,
        buffer: &mut BytesMut,
    ) -> DiskResult<(u64, u64)> {
        let full =
            |open: &OpenLog, buffered: usize| open.written + buffered as u64 >= self.log_bytes_max;
        if self.open[directory].as_ref().is_some_and(|open| full(open, buffer.len())) {
            self.write(directory, buffer).await?;
            self.sync(directory).await?;
            self.open[directory] = None;
        }
        let open = match self.open[directory].take() {
            Some(open) => open,
            None => {
                let id = self.next_id;
                invariant!(
                    self.extents.last_key_value().is_none_or(|(newest, _)| *newest < id),
                    "entry log {id:016x} is not the newest"
                );
                // The id is used up even if creating the file fails, because the name may exist.
                self.next_id += 1;
                let file = self.logs.create(id, directory, self.level).await?;
                OpenLog { id, file, written: LOG_HEADER_BYTES as u64, synced: 0 }
            }
        };
        let place = (open.id, open.written + buffer.len() as u64);
        self.open[directory] = Some(open);
        Ok(place)
    }

    async fn write(&mut self, directory: usize, buffer: &mut BytesMut) -> DiskResult<()> {
        let Some(open) = &mut self.open[directory] else { return Ok(()) };
        let bytes = buffer.split().freeze();
        let length = bytes.len() as u64;
        if length > 0 {
            open.file.write_at(open.written, vec![bytes]).await?;
        }
        open.written += length;
        self.bytes_written.fetch_add(length, Ordering::Relaxed);
        self.sync_beyond(directory, SYNC_BYTES).await
    }

    /// Syncs the current log if at least `bytes` bytes are not synced.
    async fn sync_beyond(&mut self, directory: usize, bytes: u64) -> DiskResult<()> {
        let open = self.open[directory].as_ref();
        let due = open.is_some_and(|open| open.written - open.synced >= bytes);
        if due { self.sync(directory).await } else { Ok(()) }
    }

    async fn sync(&mut self, directory: usize) -> DiskResult<()> {
        let Some(open) = &mut self.open[directory] else { return Ok(()) };
        if open.written > open.synced {
            open.file.sync().await?;
            open.synced = open.written;
        }
        let earlier = self.extents.insert(open.id, open.synced);
        invariant!(
            earlier.is_none_or(|earlier| earlier <= open.synced),
            "entry log {:016x} becomes shorter",
            open.id
        );
        Ok(())
    }
}
