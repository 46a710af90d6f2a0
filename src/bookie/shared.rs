//! The state shared by the tasks of one bookie.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use super::journal::JournalQueue;
use super::kept_files::KeptFiles;
use super::ledger_state::{LedgerInfo, LedgerState, LedgerTable};
use super::read_cache::ReadCache;
use super::read_pace::JournalLoad;
use super::space::Spaces;
use super::storage::{EntryLogs, LocationIndex, Placement};
use super::write_cache::WriteCache;
use super::{BookieConfig, BookieStep};
use crate::domain::{BookieId, CreatorToken, LedgerId};
use crate::reached;
use crate::runtime::{DiskLock, IndexError, Mutex, MutexGuard, Runtime, Shutdown, Watched};

#[derive(Default)]
pub(super) struct Counters {
    pub entries_added: AtomicU64,
    pub bytes_added: AtomicU64,
    pub entry_log_bytes: Arc<AtomicU64>,
    pub corrupt_found: AtomicU64,
}

/// The first failure of a journal or of the index. It ends all writing until the next start.
#[derive(Default)]
pub(super) struct Poison(Watched<Option<String>>);

impl Poison {
    /// Records a failure. Only the first reason is kept.
    pub fn set(&self, reason: String) {
        self.0.update(|first| {
            first.get_or_insert(reason);
        });
    }

    pub fn reason(&self) -> Option<String> {
        self.0.get()
    }

    /// Waits for a failure and returns its reason.
    pub async fn wait(&self) -> String {
        self.0.wait_until(|reason| reason.clone()).await
    }
}

/// The number of damaged ledgers remembered until the next report.
const DAMAGED_MAX: usize = 10_000;

/// The ledgers whose entries are being dropped because they are stored elsewhere.
#[derive(Default)]
pub(super) struct LedgersBeingDropped {
    /// The size of the set; lets adds and reads skip the lock while the set is empty.
    count: AtomicUsize,
    ledgers: Mutex<BTreeSet<LedgerId>>,
}

impl LedgersBeingDropped {
    /// Stops the bookie from accepting and reading copies of this ledger.
    pub fn insert(&self, ledger: LedgerId) {
        let mut ledgers = self.ledgers.lock();
        ledgers.insert(ledger);
        self.count.store(ledgers.len(), Ordering::SeqCst);
    }

    /// Allows copies of this ledger again.
    pub fn remove(&self, ledger: LedgerId) {
        let mut ledgers = self.ledgers.lock();
        ledgers.remove(&ledger);
        self.count.store(ledgers.len(), Ordering::SeqCst);
    }

    pub fn contains(&self, ledger: LedgerId) -> bool {
        self.count.load(Ordering::SeqCst) > 0 && self.ledgers.lock().contains(&ledger)
    }
}

/// The parts of a bookie that its start creates.
pub(super) struct Parts {
    pub runtime: Runtime,
    pub config: BookieConfig,
    pub id: BookieId,
    /// This start initialized empty directories.
    pub fresh: bool,
    pub ledgers: LedgerTable,
    pub cache: WriteCache,
    /// One queue per journal directory; at least one.
    pub journals: Vec<JournalQueue>,
    pub logs: Arc<EntryLogs>,
    /// Changed by the checkpointer only.
    pub kept: Mutex<KeptFiles>,
    pub index: LocationIndex,
    pub counters: Counters,
    /// Held until the stop, so that no second process uses the directories.
    pub locks: Mutex<Vec<Box<dyn DiskLock>>>,
    pub spaces: Arc<Spaces>,
}

/// The state shared by the tasks of one bookie.
pub(super) struct Shared {
    parts: Parts,
    pub read_cache: ReadCache,
    pub poison: Poison,
    pub shutdown: Shutdown,
    /// Ledgers whose entries must be removed from cache and index. Bounded by the number of
    /// ledgers.
    pub gone: Mutex<BTreeSet<LedgerId>>,
    pub being_dropped: LedgersBeingDropped,
    /// Only recovery and repair adds are accepted.
    pub draining: AtomicBool,
    damaged: Mutex<BTreeSet<LedgerId>>,
    /// The ledgers that may be incomplete were already reported by `take_damaged`.
    pub reported_incomplete: AtomicBool,
    pub stopped: AtomicBool,
    /// The number of callers waiting for last add confirmed to change.
    pub waiting_readers: AtomicUsize,
    /// Held while the free space is measured, so that no result replaces a newer one.
    measuring: tokio::sync::Mutex<()>,
}

impl Deref for Shared {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.parts
    }
}

impl Shared {
    pub fn new(parts: Parts) -> Self {
        Self {
            read_cache: ReadCache::new(parts.config.read_cache_bytes),
            parts,
            poison: Poison::default(),
            shutdown: Shutdown::new(),
            gone: Mutex::default(),
            being_dropped: LedgersBeingDropped::default(),
            draining: AtomicBool::new(false),
            damaged: Mutex::default(),
            reported_incomplete: AtomicBool::new(false),
            stopped: AtomicBool::new(false),
            waiting_readers: AtomicUsize::new(0),
            measuring: tokio::sync::Mutex::default(),
        }
    }

    /// Returns a ledger's state. A new ledger is created and assigned to a journal.
    pub fn find_or_create(&self, ledger: LedgerId, creator: CreatorToken) -> Arc<LedgerState> {
        if let Some(known) = self.ledgers.find(ledger) {
            return known;
        }
        let journal = self.spaces.choose_journal(ledger);
        self.ledgers.find_or_create(ledger, LedgerInfo::new(creator, journal))
    }

    /// Reports a step to the observer, if there is one.
    pub fn tell(&self, step: BookieStep<'_>) {
        self.config.observer.tell(self.id, step);
    }

    /// Returns the queue of a ledger's journal.
    pub fn journal_of(&self, ledger: &LedgerState) -> &JournalQueue {
        &self.journals[ledger.journal]
    }

    pub fn journal_load(&self) -> JournalLoad {
        let (journals, now) = (self.journals.iter(), self.runtime.clock.now());
        let synced_at = journals.clone().filter_map(|one| *one.synced_at.lock()).max();
        JournalLoad {
            written: journals.clone().map(|one| one.bytes_written.load(Ordering::Relaxed)).sum(),
            has_work: journals.clone().any(|one| one.bytes() > 0),
            idle: synced_at.map_or(Duration::MAX, |at| now.since(at)),
        }
    }

    /// Measures the free space. Entries that are accepted and not yet in an entry log count as written.
    pub async fn note_free_space(&self) {
        let _measuring = self.measuring.lock().await;
        let queued: usize = self.journals.iter().map(JournalQueue::bytes).sum();
        let unwritten = (queued + self.cache.lock().bytes()) as u64;
        let disk = &self.runtime.disk;
        let mut ledgers = Vec::new();
        for directory in self.config.ledger_directories() {
            let Ok(free) = disk.free_space(&directory).await else { return };
            ledgers.push(free.saturating_sub(unwritten));
        }
        let mut journals = Vec::new();
        for directory in self.config.journal_directories() {
            let Ok(free) = disk.free_space(&directory).await else { return };
            journals.push(free);
        }
        self.spaces.note(&journals, &ledgers);
        self.kept.lock().note_free_space(&journals);
    }

    /// Measures the free space whenever adds have taken a part of it, until the bookie stops.
    pub async fn watch_free_space(self: Arc<Self>) {
        let stop = self.shutdown.signal();
        loop {
            tokio::select! {
                biased;
                () = stop.triggered() => return,
                () = self.spaces.check_wanted.notified() => self.note_free_space().await,
            }
        }
    }

    /// Returns the place for a ledger's entries, or `None` if the ledger is deleted.
    pub fn place(&self, ledger: LedgerId) -> Option<Placement> {
        let Some(state) = self.ledgers.find(ledger) else { return Some(Placement::default()) };
        let deleted = state.info().deleted;
        (!deleted).then(|| self.spaces.place(&state))
    }

    /// Poisons the bookie if the index has failed, and returns the result. The next start rebuilds
    /// the index; until then the bookie accepts no writes, and reads continue as far as the index
    /// works.
    pub fn poison_on_error<T>(&self, result: Result<T, IndexError>) -> Result<T, IndexError> {
        if let Err(error) = &result
            && self.poison.reason().is_none()
        {
            reached!("bookie: the index failed while running");
            tracing::error!(%error, "the index failed");
            self.poison.set(format!("the index must be rebuilt: {error}"));
        }
        result
    }

    /// Remembers that a copy of this ledger is damaged.
    pub fn note_damaged(&self, ledger: LedgerId) {
        let mut damaged = self.damaged.lock();
        if damaged.len() < DAMAGED_MAX {
            damaged.insert(ledger);
        }
    }

    /// Returns the damaged ledgers found since the last call.
    pub fn take_damaged(&self) -> BTreeSet<LedgerId> {
        let mut damaged = self.damaged.lock();
        std::mem::take(&mut *damaged)
    }

    /// Allows another process to use the directories.
    pub fn release_locks(&self) {
        let locks = {
            let mut locks = self.locks.lock();
            std::mem::take(&mut *locks)
        };
        drop(locks);
    }

    /// Locks the set of ledgers whose entries must be removed.
    pub fn gone(&self) -> MutexGuard<'_, BTreeSet<LedgerId>> {
        self.gone.lock()
    }
}
