//! Files and directories, and the possible effects of a crash on them.
//!
//! # Guarantees of every runtime
//! - Written bytes become durable with the next successful [`File::sync`] of the file that
//!   **starts** after the write returned. Before that, a power loss may keep, lose or tear (by
//!   512-byte sector) each write, in any order.
//! - A created, renamed or removed name becomes durable with the next successful
//!   [`Disk::sync_directory`] of its directory. Before that, a power loss may undo it.
//! - `sync` makes content and length durable (fdatasync), not the name.
//! - After a failed sync it is unknown which bytes are durable, and a later success does not
//!   change that: the caller must treat the file as lost (poisoned).
//! - Reads return all writes that completed before, through any handle of the same process.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

/// The behaviour of `open` for existing and missing files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CreateMode {
    /// The file must exist.
    Existing,
    /// Creates the file if it is missing.
    CreateIfMissing,
    /// The file must not exist.
    CreateNew,
}

/// The intended use of an open file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// An ordinary file.
    Shared,
    /// A file whose latency delays every acknowledgement. Its operations run on a separate thread,
    /// in the order of the calls. A write of one buffer may bypass the
    /// page cache if its address, offset and length are multiples of 4096.
    Dedicated,
}

/// An entry of a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectoryEntry {
    /// The last component of the path.
    pub name: String,
    /// The length in bytes; 0 for directories.
    pub length: u64,
    pub is_directory: bool,
}

/// The interface a runtime implements for an open file. Dropping it closes the file without a sync.
#[async_trait]
pub trait FileDriver: Send + Sync {
    /// Reads up to `length` bytes from `offset`; fewer only at the end of the file.
    async fn read_at(&self, offset: u64, length: usize) -> DiskResult<Bytes>;
    /// Returns whether a byte is known to be readable without the disk. Only a hint, which may start
    /// loading it.
    fn is_cached(&self, _offset: u64) -> bool {
        false
    }
    /// Writes all buffers, one after the other, from `offset` on. A gap before `offset` is filled
    /// with zeros.
    async fn write_at(&self, offset: u64, buffers: Vec<Bytes>) -> DiskResult<()>;
    /// Makes all completed writes durable.
    async fn sync(&self) -> DiskResult<()>;
    /// Combines `write_at` and `sync` in one call on the file's thread.
    async fn write_and_sync(&self, offset: u64, buffers: Vec<Bytes>) -> DiskResult<()>;
    /// Returns the length in bytes.
    async fn length(&self) -> DiskResult<u64>;
    /// Truncates the file or extends it with zeros. Durable after the next sync.
    async fn set_length(&self, length: u64) -> DiskResult<()>;
    /// Extends an empty file with zeros without writing them, and reserves their space if the file
    /// system can. Durable after the next sync.
    async fn allocate(&self, length: u64) -> DiskResult<()> {
        self.set_length(length).await
    }
}

/// A lock on a directory for one process. Released when dropped or when the process dies.
pub trait DiskLock: Send + Sync {}

/// The interface a runtime implements for a node's disk.
#[async_trait]
pub trait DiskDriver: Send + Sync {
    /// Opens a file for reading and writing.
    async fn open(&self, path: &Path, create: CreateMode, mode: OpenMode) -> DiskResult<File>;
    /// Renames a file or directory and replaces an existing target.
    async fn rename(&self, from: &Path, to: &Path) -> DiskResult<()>;
    async fn remove(&self, path: &Path) -> DiskResult<()>;
    /// Removes a directory and its content. Succeeds if it is missing.
    async fn remove_directory(&self, path: &Path) -> DiskResult<()>;
    /// Creates a directory and its parents. Succeeds if it exists.
    async fn create_directory(&self, path: &Path) -> DiskResult<()>;
    /// Returns the entries of a directory in name order.
    async fn list(&self, path: &Path) -> DiskResult<Vec<DirectoryEntry>>;
    /// Makes the names in a directory durable.
    async fn sync_directory(&self, path: &Path) -> DiskResult<()>;
    /// Returns the number of bytes that can still be written below `path`.
    async fn free_space(&self, path: &Path) -> DiskResult<u64>;
    /// Locks the directory for this process. Fails with `Locked` if another process holds it.
    async fn lock(&self, path: &Path) -> DiskResult<Box<dyn DiskLock>>;
}

/// An open file.
pub type File = Arc<dyn FileDriver>;

/// A handle to a node's disk.
#[derive(Clone)]
pub struct Disk(Arc<dyn DiskDriver>);

impl Disk {
    pub fn new(driver: Arc<dyn DiskDriver>) -> Self {
        Self(driver)
    }

    /// Returns whether the path exists. All errors except "not found" are returned.
    pub async fn exists(&self, path: &Path) -> DiskResult<bool> {
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else { return Ok(true) };
        match self.0.list(parent).await {
            Ok(entries) => Ok(entries.iter().any(|entry| name.to_str() == Some(&entry.name))),
            Err(error) if error.kind == super::DiskErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Reads a small file completely. Returns `None` if it does not exist.
    pub async fn read_file(&self, path: &Path) -> DiskResult<Option<Bytes>> {
        match self.0.open(path, CreateMode::Existing, OpenMode::Shared).await {
            Ok(file) => {
                let length = usize::try_from(file.length().await?).unwrap_or(usize::MAX);
                file.read_at(0, length).await.map(Some)
            }
            Err(error) if error.kind == super::DiskErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Replaces a small file atomically: a crash leaves either the old or the new content. Writes
    /// `<path>.new`, syncs it, renames it and syncs the directory.
    pub async fn replace_file(&self, path: &Path, content: Bytes) -> DiskResult<()> {
        let mut temporary = path.as_os_str().to_owned();
        temporary.push(".new");
        let temporary = PathBuf::from(temporary);
        let file = self.0.open(&temporary, CreateMode::CreateIfMissing, OpenMode::Shared).await?;
        file.set_length(0).await?;
        file.write_and_sync(0, vec![content]).await?;
        self.0.rename(&temporary, path).await?;
        match path.parent() {
            Some(parent) => self.0.sync_directory(parent).await,
            None => Ok(()),
        }
    }
}

impl std::ops::Deref for Disk {
    type Target = dyn DiskDriver;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}

/// The operation that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskOperation {
    Open,
    Read,
    Write,
    Sync,
    SetLength,
    Rename,
    Remove,
    /// Listing or creating a directory, or reading metadata.
    Directory,
    Lock,
}

/// The kind of a disk error, for decisions of the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskErrorKind {
    /// The file or directory does not exist.
    NotFound,
    AlreadyExists,
    /// No space is left.
    Full,
    /// Another process holds the lock.
    Locked,
    /// The device or the file system failed. The operation may or may not have taken effect.
    Failed,
}

/// A failed disk operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{operation:?} of {path}: {detail}", path = path.display())]
pub struct DiskError {
    pub operation: DiskOperation,
    pub path: PathBuf,
    pub kind: DiskErrorKind,
    /// The message of the operating system.
    pub detail: String,
}

pub type DiskResult<T> = Result<T, DiskError>;

impl DiskError {
    pub fn new(
        operation: DiskOperation,
        path: &Path,
        kind: DiskErrorKind,
        detail: impl Into<String>,
    ) -> Self {
        Self { operation, path: path.to_owned(), kind, detail: detail.into() }
    }
}
