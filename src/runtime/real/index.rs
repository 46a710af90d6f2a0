//! sled as the production index. Rules that follow from measurements: sled never flushes by itself;
//! scans with an end are limited here because sled's `range` reads on to the end of the tree;
//! memory grows with the number of keys (about 95 bytes each), so callers keep few; the owner
//! rebuilds an index that fails to open.
//!
//! Damaged metadata can make sled panic (which would end the node) or search for a key forever.
//! Therefore every pair of an index is read before the index is used, and a marker file exists
//! meanwhile. If the next start finds the marker, the previous one did not finish, and the index
//! fails to open. A scan without progress is given up. An opening without progress is waited for,
//! because its thread may still write.

use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use sled::InlineArray;

use crate::runtime::{IndexChange, IndexDriver, IndexError, IndexFactoryDriver, OrderedIndex};

type Database = sled::Db<1024>;

/// The cache size passed to sled. It does not bound sled's memory.
const CACHE_BYTES: usize = 16 * 1024 * 1024;

/// Longest time without progress while an index is opened.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);

pub(super) struct SledIndexes {
    patience: Duration,
}

impl SledIndexes {
    /// Sets the longest time without progress while an index is opened. An index given up because
    /// it was slow is rebuilt, which is always safe.
    pub(super) const fn new(patience: Duration) -> Self {
        Self { patience }
    }
}

struct Opened {
    database: Database,
    /// All keys. To find the key below another one, sled would copy a whole leaf of up to 1,024 pairs.
    keys: BTreeSet<InlineArray>,
}

/// An open database. sled's handle is `Send` but not `Sync`. Calls are short, so one lock suffices;
/// a flush uses a clone.
struct SledIndex(Mutex<Opened>);

fn fail(operation: &'static str) -> impl Fn(std::io::Error) -> IndexError {
    move |error| IndexError { operation, detail: error.to_string() }
}

/// Runs a blocking call of sled on the pool. A panic in sled becomes an error of the index.
async fn blocking<T: Send + 'static>(
    operation: &'static str,
    work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> Result<T, IndexError> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result.map_err(fail(operation)),
        Err(panic) => Err(IndexError { operation, detail: panic.to_string() }),
    }
}

/// Attempts to open an index that is locked, and the pause before each. This process may have closed it a
/// moment ago; no other one can hold it.
const LOCK_ATTEMPTS_MAX: u32 = 50;
const LOCK_PAUSE: Duration = Duration::from_millis(20);

/// Returns the path of the marker file that exists while an index is opened and read.
fn opening_mark(path: &Path) -> PathBuf {
    path.with_extension("opening")
}

fn there_or_not(removed: std::io::Result<()>) -> std::io::Result<()> {
    match removed {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

/// Opens an index on a separate thread. If the thread makes no progress it is abandoned: it cannot
/// be stopped, and the executor would wait for a thread of its pool at shutdown.
async fn open_in_time(path: PathBuf, patience: Duration) -> Result<Box<Opened>, IndexError> {
    let progress = Arc::new(AtomicU64::new(0));
    let (sender, mut opened) = tokio::sync::oneshot::channel();
    let steps = Arc::clone(&progress);
    let mark = opening_mark(&path);
    let opening = move || {
        if let Err(late) = sender.send(open_whole(&path, &steps)) {
            // Another index has replaced this one, which must not write anything when it is
            // dropped.
            std::mem::forget(late);
        }
    };
    std::thread::Builder::new()
        .name("index-open".to_owned())
        .spawn(opening)
        .map_err(fail("open"))?;
    let mut steps_before = 0;
    loop {
        match tokio::time::timeout(patience, &mut opened).await {
            Ok(Ok(result)) => {
                let database = result.map_err(fail("open"))?;
                blocking("open", move || there_or_not(std::fs::remove_file(mark))).await?;
                return Ok(database);
            }
            Ok(Err(_)) => {
                return Err(IndexError { operation: "open", detail: "it panicked".to_owned() });
            }
            Err(_) => {
                let steps = progress.load(Ordering::Relaxed);
                if steps == 0 {
                    // The thread may still write files, which could damage another index in the
                    // same place. If the process is restarted, the next start finds the marker and
                    // rebuilds the index.
                    tracing::warn!("an index is being opened for long");
                } else if steps == steps_before {
                    tracing::error!(
                        "an index stands still; its thread works until the process ends"
                    );
                    return Err(IndexError {
                        operation: "open",
                        detail: "it stands still".to_owned(),
                    });
                }
                steps_before = steps;
            }
        }
    }
}

/// Opens the index and reads every pair, so that damage is found now and not by a later read.
fn open_whole(path: &Path, steps: &AtomicU64) -> std::io::Result<Box<Opened>> {
    let mark = opening_mark(path);
    if mark.exists() {
        return Err(std::io::Error::other("the last start did not get through it"));
    }
    std::fs::File::create(&mark)?;
    let config =
        sled::Config::new().path(path).cache_capacity_bytes(CACHE_BYTES).flush_every_ms(None);
    let mut database: std::io::Result<Database> = config.open();
    for _ in 0..LOCK_ATTEMPTS_MAX {
        let is_locked = |error: &std::io::Error| error.kind() == std::io::ErrorKind::WouldBlock;
        if !database.as_ref().is_err_and(is_locked) {
            break;
        }
        std::thread::sleep(LOCK_PAUSE);
        database = config.open();
    }
    let database = database?;
    steps.fetch_add(1, Ordering::Relaxed);
    let mut keys = Vec::new();
    for pair in database.iter() {
        let (key, _) = pair?;
        if keys.last().is_some_and(|last| *last >= key) {
            return Err(std::io::Error::other("keys do not rise"));
        }
        keys.push(key);
        steps.fetch_add(1, Ordering::Relaxed);
    }
    Ok(Box::new(Opened { database, keys: keys.into_iter().collect() }))
}

#[async_trait]
impl IndexFactoryDriver for SledIndexes {
    async fn open(&self, path: &Path) -> Result<OrderedIndex, IndexError> {
        let opened = open_in_time(path.to_owned(), self.patience).await?;
        Ok(Arc::new(SledIndex(Mutex::new(*opened))))
    }

    async fn destroy(&self, path: &Path) -> Result<(), IndexError> {
        let path = path.to_owned();
        blocking("destroy", move || {
            there_or_not(std::fs::remove_dir_all(&path))?;
            there_or_not(std::fs::remove_file(opening_mark(&path)))
        })
        .await
    }
}

#[async_trait]
impl IndexDriver for SledIndex {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, IndexError> {
        let value = self.0.lock().database.get(key).map_err(fail("get"))?;
        Ok(value.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn at_or_below(&self, key: &[u8]) -> Result<Option<(Bytes, Bytes)>, IndexError> {
        let Opened { database, keys } = &*self.0.lock();
        let below = keys.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back();
        let Some(key) = below else { return Ok(None) };
        let value = database.get(key).and_then(|value| {
            value.ok_or_else(|| std::io::Error::other(format!("{key:?} has vanished")))
        });
        let value = value.map_err(fail("get below"))?;
        Ok(Some((Bytes::copy_from_slice(key), Bytes::copy_from_slice(&value))))
    }

    fn range(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, IndexError> {
        let mut pairs = Vec::new();
        if from >= to {
            return Ok(pairs);
        }
        // Without an upper bound, because with one sled reads every later leaf after the last hit.
        for pair in self.0.lock().database.range(from..) {
            let (key, value) = pair.map_err(fail("range"))?;
            if &key[..] >= to || pairs.len() >= limit {
                break;
            }
            pairs.push((Bytes::copy_from_slice(&key), Bytes::copy_from_slice(&value)));
        }
        Ok(pairs)
    }

    fn apply(&self, changes: Vec<IndexChange>) -> Result<(), IndexError> {
        let (mut batch, mut changed) = (sled::Batch::default(), Vec::new());
        for change in changes {
            let (IndexChange::Put { key, .. } | IndexChange::Remove { key }) = &change;
            let key = InlineArray::from(&key[..]);
            changed.push((key.clone(), matches!(change, IndexChange::Put { .. })));
            match change {
                IndexChange::Put { value, .. } => batch.insert(key, &value[..]),
                IndexChange::Remove { .. } => batch.remove(key),
            }
        }
        let Opened { database, keys } = &mut *self.0.lock();
        database.apply_batch(batch).map_err(fail("apply"))?;
        for (key, exists) in changed {
            _ = if exists { keys.insert(key) } else { keys.remove(&key) };
        }
        Ok(())
    }

    async fn flush(&self) -> Result<(), IndexError> {
        let database = Box::new(self.0.lock().database.clone());
        blocking("flush", move || database.flush().map(|_| ())).await
    }
}
