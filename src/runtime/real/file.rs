//! An open file with positioned reads and writes and `fdatasync`.

use std::fs::File;
use std::io::{IoSlice, IoSliceMut};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::{Buf, Bytes};
use rustix::buffer::spare_capacity;
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::ReadWriteFlags;

use super::blocking::{DedicatedThread, run_blocking};
use super::disk::disk_error;
use crate::runtime::{DiskOperation, DiskResult, FileDriver};

/// Buffers per `pwritev`. The kernel allows 1,024.
const VECTORS_MAX: usize = 512;
/// Address, offset and length of a direct write must be multiples of this.
const DIRECT_ALIGNMENT: usize = 4096;
/// Reads up to this size are tried on the caller's thread first. A thread switch costs more than the copy.
const INLINE_READ_MAX: usize = 64 * 1024;

pub(super) struct OpenFile {
    shared: Arc<Shared>,
    thread: Option<DedicatedThread>,
}

struct Shared {
    file: File,
    /// The same file, opened for direct writes. They save a copy into the page cache for data that
    /// is synced immediately and rarely read. `None` if the file system does not support them.
    direct: Option<File>,
    path: PathBuf,
}

impl OpenFile {
    pub(super) fn new(
        file: File,
        direct: Option<File>,
        path: PathBuf,
        thread: Option<DedicatedThread>,
    ) -> Self {
        Self { shared: Arc::new(Shared { file, direct, path }), thread }
    }

    async fn run<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&Shared) -> DiskResult<T> + Send + 'static,
    ) -> DiskResult<T> {
        let shared = Arc::clone(&self.shared);
        let work = move || operation(&shared);
        match &self.thread {
            Some(thread) => thread.run(&self.shared.path, work).await,
            None => run_blocking(&self.shared.path, work).await,
        }
    }
}

impl Shared {
    fn read(&self, offset: u64, length: usize) -> DiskResult<Bytes> {
        let fail = |error| disk_error(DiskOperation::Read, &self.path, error);
        // Limited to the file's length, so that a large `length` does not allocate a large buffer.
        let file_length = self.file.metadata().map_err(fail)?.len();
        let available = usize::try_from(file_length.saturating_sub(offset)).unwrap_or(usize::MAX);
        let length = length.min(available);
        let mut buffer = Vec::with_capacity(length);
        while buffer.len() < length {
            let at = offset + buffer.len() as u64;
            match rustix::io::pread(&self.file, spare_capacity(&mut buffer), at) {
                Ok(0) => break,
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(fail(error.into())),
            }
        }
        buffer.truncate(length);
        Ok(buffer.into())
    }

    /// Fills a buffer from the page cache and never waits for the disk. Returns false if a part is missing.
    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> bool {
        let (length, buffers) = (buffer.len(), &mut [IoSliceMut::new(buffer)]);
        rustix::io::preadv2(&self.file, buffers, offset, ReadWriteFlags::NOWAIT) == Ok(length)
    }

    fn write(&self, mut offset: u64, mut buffers: Vec<Bytes>) -> DiskResult<()> {
        let fail = |error| disk_error(DiskOperation::Write, &self.path, error);
        let mut first = 0;
        loop {
            while first < buffers.len() && buffers[first].is_empty() {
                first += 1;
            }
            if first == buffers.len() {
                return Ok(());
            }
            let last = buffers.len().min(first + VECTORS_MAX);
            let slices: Vec<IoSlice<'_>> =
                buffers[first..last].iter().map(|buffer| IoSlice::new(buffer)).collect();
            let mut written = match rustix::io::pwritev(&self.file, &slices, offset) {
                Ok(0) => return Err(fail(std::io::ErrorKind::WriteZero.into())),
                Ok(written) => written,
                Err(rustix::io::Errno::INTR) => continue,
                Err(error) => return Err(fail(error.into())),
            };
            offset += written as u64;
            while written > 0 {
                let step = written.min(buffers[first].len());
                buffers[first].advance(step);
                written -= step;
                if buffers[first].is_empty() {
                    first += 1;
                }
            }
        }
    }

    /// Writes the aligned prefix of `buffer` directly, as far as the kernel accepts it. Returns the
    /// number of bytes written; [`Shared::write`] writes the rest.
    fn write_direct(&self, offset: u64, buffer: &Bytes) -> DiskResult<usize> {
        let Some(direct) = &self.direct else { return Ok(0) };
        let aligned = |number: usize| number.is_multiple_of(DIRECT_ALIGNMENT);
        let mut done = 0;
        while done < buffer.len() {
            let rest = &buffer[done..];
            let at = offset + done as u64;
            let fits = aligned(rest.as_ptr().addr())
                && aligned(rest.len())
                && at.is_multiple_of(DIRECT_ALIGNMENT as u64);
            if !fits {
                break;
            }
            match direct.write_at(rest, at) {
                Ok(0) => break,
                Ok(written) => done += written,
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                // The file system requires a larger alignment or does not support direct writes.
                Err(error) if error.kind() == std::io::ErrorKind::InvalidInput => break,
                Err(error) => return Err(disk_error(DiskOperation::Write, &self.path, error)),
            }
        }
        Ok(done)
    }

    /// Writes past the page cache as far as possible, and the rest through it.
    fn write_all(&self, mut offset: u64, mut buffers: Vec<Bytes>) -> DiskResult<()> {
        if let [buffer] = &mut buffers[..] {
            let written = self.write_direct(offset, buffer)?;
            offset += written as u64;
            buffer.advance(written);
        }
        self.write(offset, buffers)
    }

    fn sync(&self) -> DiskResult<()> {
        self.file.sync_data().map_err(|error| disk_error(DiskOperation::Sync, &self.path, error))
    }
}

#[async_trait]
impl FileDriver for OpenFile {
    async fn read_at(&self, offset: u64, length: usize) -> DiskResult<Bytes> {
        // A dedicated thread may still have writes to perform.
        if self.thread.is_none() && length <= INLINE_READ_MAX {
            let mut buffer = vec![0; length];
            if self.shared.read_cached(offset, &mut buffer) {
                // Lets other tasks run while the caller reads in a loop.
                tokio::task::coop::consume_budget().await;
                return Ok(buffer.into());
            }
        }
        self.run(move |shared| shared.read(offset, length)).await
    }

    fn is_cached(&self, offset: u64) -> bool {
        self.shared.read_cached(offset, &mut [0])
    }

    async fn write_at(&self, offset: u64, buffers: Vec<Bytes>) -> DiskResult<()> {
        self.run(move |shared| shared.write_all(offset, buffers)).await
    }

    async fn sync(&self) -> DiskResult<()> {
        self.run(Shared::sync).await
    }

    async fn write_and_sync(&self, offset: u64, buffers: Vec<Bytes>) -> DiskResult<()> {
        self.run(move |shared| {
            shared.write_all(offset, buffers)?;
            shared.sync()
        })
        .await
    }

    async fn length(&self) -> DiskResult<u64> {
        self.run(|shared| {
            let metadata = shared.file.metadata();
            let metadata = metadata
                .map_err(|error| disk_error(DiskOperation::Directory, &shared.path, error))?;
            Ok(metadata.len())
        })
        .await
    }

    async fn allocate(&self, length: u64) -> DiskResult<()> {
        self.run(move |shared| {
            let result = match fallocate(&shared.file, FallocateFlags::empty(), 0, length) {
                Err(rustix::io::Errno::OPNOTSUPP) => shared.file.set_len(length),
                result => result.map_err(Into::into),
            };
            result.map_err(|error| disk_error(DiskOperation::SetLength, &shared.path, error))
        })
        .await
    }

    async fn set_length(&self, length: u64) -> DiskResult<()> {
        self.run(move |shared| {
            shared
                .file
                .set_len(length)
                .map_err(|error| disk_error(DiskOperation::SetLength, &shared.path, error))
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_read_is_complete_if_only_a_part_is_in_the_page_cache() {
        let path = std::env::temp_dir().join(format!("seawall-half-cached-{}", std::process::id()));
        let content: Vec<u8> = (0..INLINE_READ_MAX).map(|at| (at % 251) as u8 + 1).collect();
        let file = File::options().read(true).write(true).create_new(true).open(&path).unwrap();
        std::fs::remove_file(&path).unwrap();
        // Written page by page, so that the kernel can drop single pages.
        for (page, bytes) in (0..).zip(content.chunks(4096)) {
            file.write_all_at(bytes, page * 4096).unwrap();
        }
        file.sync_data().unwrap();
        let half = INLINE_READ_MAX / 2;
        rustix::fs::fadvise(&file, half as u64, None, rustix::fs::Advice::DontNeed).unwrap();
        let file = OpenFile::new(file, None, path, None);
        assert_eq!(file.read_at(0, INLINE_READ_MAX).await.unwrap(), content);
        // The end of the file makes a read short in the same way.
        assert_eq!(file.read_at(half as u64, INLINE_READ_MAX).await.unwrap(), content[half..]);
        assert!(!file.is_cached(INLINE_READ_MAX as u64));
    }
}
