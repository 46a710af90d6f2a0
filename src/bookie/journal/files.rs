//! Journal files: names, pre-writing, recycling.
//!
//! Two tasks manage files: the writer takes a new file when the current file is full, the
//! checkpointer releases old files. The list of files is therefore kept in memory under one lock,
//! and read from the directory only once, at start. A later directory listing could be outdated
//! when used: a file renamed in the meantime would be assigned twice.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use super::group::group_again;
use super::{JournalPosition, Replayed};
use crate::domain::FormatLevel;
use crate::invariant;
use crate::runtime::{
    CreateMode, Disk, DiskErrorKind, DiskResult, File, Mutex, MutexGuard, OpenMode,
};

const CHUNK_BYTES: usize = 1024 * 1024;
/// The content of pre-written files; a static needs neither space in the binary nor time to create.
static ZEROS: [u8; CHUNK_BYTES] = [0; CHUNK_BYTES];
/// The number of files kept for reuse by an idle journal.
const SPARES_MAX: usize = 8;
/// The mean size of groups from which kept files are written through the page cache.
const CACHED_GROUP_BYTES_MIN: u64 = 64 * 1024;
const SPARE_NAME: &str = "next.spare";

pub(in crate::bookie) fn journal_file_name(id: u64) -> String {
    format!("{id:016x}.journal")
}

/// Parses the id in a journal file's name.
pub(in crate::bookie) fn journal_file_id(name: &str) -> Option<u64> {
    let id = name.strip_suffix(".journal")?;
    (id.len() == 16).then(|| u64::from_str_radix(id, 16).ok()).flatten()
}

/// All journal files. Each file is in one of the two lists, or is being renamed or removed.
#[derive(Default)]
struct Inventory {
    /// Files that may hold groups not yet covered by a checkpoint or kept entries, and their lengths.
    used: BTreeMap<u64, u64>,
    /// Files available for reuse; bounded by [`JournalFiles::retire`].
    spares: Vec<u64>,
}

/// The way in which a new file gets its zeros.
#[derive(Clone, Copy)]
enum Content {
    /// Overwriting written blocks spares the file system a commit of its own journal at every sync.
    Written,
    /// Makes syncs slower until the file is reused, but takes no bandwidth from a running journal.
    Allocated,
}

/// A journal file open for writing. The operations of one handle run one after the other, so writes
/// that must not wait for a sync have a handle of their own.
#[derive(Clone)]
pub(in crate::bookie) struct OpenJournalFile {
    synced: File,
    ahead: File,
}

impl OpenJournalFile {
    /// Writes these bytes and syncs the file.
    pub async fn write_and_sync(&self, offset: u64, bytes: Bytes) -> DiskResult<()> {
        self.synced.write_and_sync(offset, vec![bytes]).await
    }

    /// Writes these bytes, also while a sync is running. The next sync that starts afterwards makes
    /// them durable.
    pub async fn write_ahead(&self, offset: u64, bytes: Bytes) -> DiskResult<()> {
        self.ahead.write_at(offset, vec![bytes]).await
    }
}

/// The directory of a journal. Cheap to clone.
#[derive(Clone)]
pub(in crate::bookie) struct JournalFiles {
    disk: Disk,
    directory: PathBuf,
    file_bytes: u64,
    inventory: Arc<Mutex<Inventory>>,
    // Held while a spare file is written, so that two tasks never write it at the same time.
    prewriting: Arc<tokio::sync::Mutex<()>>,
}

impl JournalFiles {
    pub fn new(disk: Disk, directory: PathBuf, file_bytes: u64) -> Self {
        Self { disk, directory, file_bytes, inventory: Arc::default(), prewriting: Arc::default() }
    }

    /// The length at which a file is full.
    pub const fn file_bytes(&self) -> u64 {
        self.file_bytes
    }

    fn inventory(&self) -> MutexGuard<'_, Inventory> {
        self.inventory.lock()
    }

    /// Registers the files of previous runs. Called once, before this run creates or retires a
    /// file.
    pub async fn take_stock(&self) -> DiskResult<()> {
        let files = self.list().await?;
        let mut inventory = self.inventory();
        // A first start has already registered its spares. A second registration would rename them
        // twice.
        let Inventory { used, spares } = &mut *inventory;
        used.extend(files.into_iter().filter(|(id, _)| !spares.contains(id)));
        Ok(())
    }

    /// Records that a group larger than a file has extended file `id`; the file will not be reused.
    pub fn outgrown(&self, id: u64, length: u64) {
        self.inventory().used.insert(id, length);
    }

    fn add_used(&self, id: u64) {
        let earlier = self.inventory().used.insert(id, self.file_bytes);
        invariant!(earlier.is_none(), "journal file {id:016x} was replaced while in use");
    }

    fn path(&self, id: u64) -> PathBuf {
        self.directory.join(journal_file_name(id))
    }

    /// Lists ids and lengths of all journal files in id order.
    pub async fn list(&self) -> DiskResult<Vec<(u64, u64)>> {
        let mut files: Vec<(u64, u64)> = self
            .disk
            .list(&self.directory)
            .await?
            .iter()
            .filter_map(|entry| Some((journal_file_id(&entry.name)?, entry.length)))
            .collect();
        files.sort_unstable();
        Ok(files)
    }

    pub async fn open(&self, id: u64) -> DiskResult<File> {
        self.disk.open(&self.path(id), CreateMode::Existing, OpenMode::Shared).await
    }

    /// Creates a journal in a directory without groups: its first file and the spare files that
    /// steady use needs. An interrupted call can be repeated. Nothing may be written to the journal
    /// before the returned mark is durable.
    pub async fn create(&self, unflushed_bytes_max: u64) -> DiskResult<JournalPosition> {
        let first = self.list().await?.last().map_or(1, |(id, _)| id + 1);
        let first = self.stock(first, unflushed_bytes_max).await?;
        self.begin(first, OpenMode::Dedicated).await?;
        Ok(JournalPosition { sequence: 1, file: first, offset: 0 })
    }

    /// Creates the file that this run of the bookie writes to. Its first group repeats the last
    /// group of the previous run, whose sync may have failed.
    pub async fn resume(
        &self,
        replayed: Replayed,
        level: FormatLevel,
    ) -> DiskResult<(OpenJournalFile, JournalPosition)> {
        let id = replayed.last_file + 1;
        let sequence = replayed.next_sequence;
        let mut position = JournalPosition { sequence, file: id, offset: 0 };
        let file = self.begin(id, OpenMode::Dedicated).await?;
        if let Some(records) = replayed.last_group {
            let bytes = group_again(&records, id, 0, sequence - 1, level);
            position.offset = bytes.len() as u64;
            file.write_and_sync(0, bytes).await?;
            if position.offset > self.file_bytes {
                self.outgrown(id, position.offset);
            }
        }
        Ok((file, position))
    }

    /// Returns how to write the next file, given the number of groups in the last one. Small groups
    /// are synced sooner if they bypass the page cache. Large ones are not, and readers find them
    /// there if the file is kept. One file is never written in both ways, which Linux does not order.
    pub fn mode_after(&self, groups: u64, keeps_files: bool) -> OpenMode {
        let are_large = self.file_bytes >= groups.max(1) * CACHED_GROUP_BYTES_MIN;
        if keeps_files && are_large { OpenMode::Shared } else { OpenMode::Dedicated }
    }

    /// Prepares a file with this id: renames a retired file or an unused spare, or allocates a new
    /// file. The name is durable on return.
    pub async fn begin(&self, id: u64, mode: OpenMode) -> DiskResult<OpenJournalFile> {
        let path = self.path(id);
        let retired = self.inventory().spares.pop();
        if let Some(old) = retired {
            crate::reached!("bookie: journal file recycled");
            invariant!(old < id, "journal file {old:016x} is reused under the lower id {id:016x}");
            self.disk.rename(&self.path(old), &path).await?;
            self.add_used(id);
        } else {
            let _guard = self.prewriting.lock().await;
            let spare = self.directory.join(SPARE_NAME);
            if !self.disk.exists(&spare).await? {
                self.create_spare(Content::Allocated).await?;
            }
            self.disk.rename(&spare, &path).await?;
            self.add_used(id);
        }
        self.disk.sync_directory(&self.directory).await?;
        let synced = self.disk.open(&path, CreateMode::Existing, mode).await?;
        let ahead = self.disk.open(&path, CreateMode::Existing, mode).await?;
        Ok(OpenJournalFile { synced, ahead })
    }

    /// Pre-writes the files that a journal in steady use needs, with ids from `first` on, and
    /// returns the first unused id. Called once in a bookie's life, so that no zeros are written
    /// while the bookie serves requests. The files lie below the mark and are therefore reused.
    /// Stops early if the disk is nearly full.
    pub async fn stock(&self, first: u64, unflushed_bytes_max: u64) -> DiskResult<u64> {
        let _guard = self.prewriting.lock().await;
        let wanted = unflushed_bytes_max.div_ceil(self.file_bytes.max(1)) + 3;
        let wanted = wanted.min(SPARES_MAX as u64);
        for id in first..first + wanted {
            let spare = self.directory.join(SPARE_NAME);
            let written = match self.disk.free_space(&self.directory).await? {
                free if free / 4 < self.file_bytes * wanted => return Ok(id),
                _ => self.create_spare(Content::Written).await,
            };
            match written {
                Err(error) if error.kind == DiskErrorKind::Full => return Ok(id),
                written => written?,
            }
            self.disk.rename(&spare, &self.path(id)).await?;
            self.inventory().spares.push(id);
        }
        Ok(first + wanted)
    }

    async fn create_spare(&self, content: Content) -> DiskResult<()> {
        let unfinished = self.directory.join("next.unfinished");
        let result = self.fill_spare(&unfinished, content).await;
        if result.is_err() {
            // Frees the space if the disk was full. The first error is more useful than an error
            // from this call.
            let _ = self.disk.remove(&unfinished).await;
        }
        result
    }

    async fn fill_spare(&self, unfinished: &Path, content: Content) -> DiskResult<()> {
        let file =
            self.disk.open(unfinished, CreateMode::CreateIfMissing, OpenMode::Shared).await?;
        file.set_length(0).await?;
        match content {
            Content::Written => self.write_zeros(&file).await?,
            Content::Allocated => file.allocate(self.file_bytes).await?,
        }
        file.sync().await?;
        self.disk.rename(unfinished, &self.directory.join(SPARE_NAME)).await
    }

    async fn write_zeros(&self, file: &File) -> DiskResult<()> {
        let zeros = Bytes::from_static(&ZEROS);
        let mut offset = 0;
        while offset < self.file_bytes {
            let length = (self.file_bytes - offset).min(CHUNK_BYTES as u64);
            let part = zeros.slice(..usize::try_from(length).unwrap_or(CHUNK_BYTES));
            file.write_at(offset, vec![part]).await?;
            offset += length;
        }
        Ok(())
    }

    /// Releases the files that are not needed. [`SPARES_MAX`] of them, and `spare_bytes` more, stay
    /// for reuse; the others are removed. Must be called by one task only. Files that could not be
    /// removed are retried by the next call.
    pub async fn retire(
        &self,
        is_needed: impl Fn(u64) -> bool,
        spare_bytes: u64,
    ) -> DiskResult<()> {
        let spares_max = SPARES_MAX + (spare_bytes / self.file_bytes) as usize;
        let mut unwanted = self.sort_out(is_needed, spares_max);
        while let Some((id, _)) = unwanted.first_key_value() {
            match self.disk.remove(&self.path(*id)).await {
                Err(error) if error.kind != DiskErrorKind::NotFound => {
                    self.inventory().used.append(&mut unwanted);
                    return Err(error);
                }
                _ => unwanted.pop_first(),
            };
        }
        Ok(())
    }

    /// Takes the files that are not needed out of use. Returns those that must be removed.
    fn sort_out(&self, is_needed: impl Fn(u64) -> bool, spares_max: usize) -> BTreeMap<u64, u64> {
        let Inventory { used, spares } = &mut *self.inventory();
        let mut unwanted = BTreeMap::new();
        for (id, length) in std::mem::take(used) {
            if is_needed(id) {
                used.insert(id, length);
            } else if length == self.file_bytes {
                spares.push(id);
            } else {
                unwanted.insert(id, length);
            }
        }
        let surplus = spares.drain(spares_max.min(spares.len())..);
        unwanted.extend(surplus.map(|id| (id, self.file_bytes)));
        unwanted
    }
}
