//! The public interface of a bookie.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::oneshot;

use super::checkpointer::CheckpointerCommand;
use super::journal::{JournalItem, JournalQueue};
use super::ledger_state::{FenceState, LedgerState};
use super::shared::Shared;
use super::{BookieConfig, BookieStep};
use crate::domain::{
    AddBatch, AddSink, BookieId, CreatorToken, Entry, EntryId, LastAddConfirmed, LedgerId,
    ReadError, ReadRequest, Space,
};
use crate::runtime::{DiskError, MailboxSender, Runtime};

/// The state of a ledger according to metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LedgerPresence {
    /// The ledger exists and is stored here: keep it.
    Exists,
    /// The ledger exists, can no longer change, and is not stored on this bookie. Its entries may
    /// be dropped after [`LedgerDirectory::release`] has agreed.
    Elsewhere,
    /// The ledger certainly does not exist: delete its data.
    Gone,
    /// The state could not be determined: keep the ledger.
    Unknown,
}

/// The bookie's view of the ledgers in metadata; implemented by `node`.
#[async_trait]
pub trait LedgerDirectory: Send + Sync {
    /// Returns whether a ledger exists and whether it is stored on this bookie. Any doubt must be
    /// reported as `Unknown`.
    async fn presence(&self, ledger: LedgerId, bookie: BookieId) -> LedgerPresence;

    /// Looks up several ledgers, given in ascending order. Returns one result per ledger.
    async fn presences(&self, ledgers: &[LedgerId], bookie: BookieId) -> Vec<LedgerPresence> {
        let mut answers = Vec::with_capacity(ledgers.len());
        for ledger in ledgers {
            answers.push(self.presence(*ledger, bookie).await);
        }
        answers
    }

    /// Asks for permission to drop the entries of a ledger stored elsewhere. Returns true only if
    /// the ledger is still stored elsewhere and no client that is copying entries to this bookie
    /// can rely on them afterwards. The bookie accepts no copies during the call.
    async fn release(&self, _ledger: LedgerId, _bookie: BookieId) -> bool {
        false
    }
}

/// The reason why a bookie refuses to start.
#[derive(Clone, Debug, thiserror::Error)]
pub enum BookieStartError {
    /// The identity on disk differs from the expected one, or a directory lacks its cookie: the
    /// disk was wiped or swapped.
    #[error("cookie mismatch: {0}")]
    Cookie(String),
    /// A journal or entry log has damage that cannot result from a crash.
    #[error("corrupt data: {0}")]
    Corrupt(String),
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The index failed even after a rebuild.
    #[error("index: {0}")]
    Index(String),
}

/// Counters and state for metrics. All counters start at 0 when the bookie starts.
#[derive(Clone, Debug, Default)]
pub struct BookieStats {
    /// Entries made durable.
    pub entries_added: u64,
    /// Payload bytes made durable.
    pub bytes_added: u64,
    /// One element per journal, in the order of the configuration.
    pub journals: Vec<JournalStats>,
    /// Bytes written to entry logs.
    pub entry_log_bytes: u64,
    /// Free bytes of the ledger directory with the most.
    pub free_bytes: u64,
    /// The bookie accepts no messages because a disk is nearly full.
    pub read_only: bool,
    /// The bookie accepts only recovery and repair adds because an operator is removing it.
    pub draining: bool,
    /// The reason why the journal is poisoned, if it is.
    pub poisoned: Option<String>,
    /// Damaged copies found.
    pub corrupt_found: u64,
    /// Reads, or parts of reads, served from the read cache.
    pub read_cache_hits: u64,
    /// Reads, or parts of reads, served from a disk; 0 if the read cache is disabled.
    pub read_cache_misses: u64,
}

/// Counters of one journal since the start.
#[derive(Clone, Copy, Debug, Default)]
pub struct JournalStats {
    pub syncs: u64,
    /// Bytes written, padding included.
    pub bytes: u64,
    /// The present size of the files that are kept for their entries.
    pub kept_bytes: u64,
}

impl JournalStats {
    fn of(shared: &Shared, number: usize) -> Self {
        let journal = &shared.journals[number];
        Self {
            kept_bytes: shared.kept.lock().bytes(number),
            syncs: journal.syncs.load(Ordering::Relaxed),
            bytes: journal.bytes_written.load(Ordering::Relaxed),
        }
    }
}

/// A running bookie. Cheap to clone. Stops on request or with its node.
#[derive(Clone)]
pub struct Bookie {
    pub(super) shared: Arc<Shared>,
    checkpointer: MailboxSender<CheckpointerCommand>,
}

impl Bookie {
    /// Checks the cookies, replays the journals and opens or rebuilds the index. A first start, on
    /// empty directories, draws a new id and writes it to each directory; see [`Bookie::is_fresh`].
    pub async fn start(
        runtime: Runtime,
        config: BookieConfig,
        directory: Arc<dyn LedgerDirectory>,
    ) -> Result<Self, BookieStartError> {
        let (shared, checkpointer) =
            Box::pin(super::start::start(runtime, config, directory)).await?;
        shared.tell(BookieStep::Started);
        Ok(Self { shared, checkpointer })
    }

    /// Returns the id of this incarnation.
    pub fn id(&self) -> BookieId {
        self.shared.id
    }

    /// Returns whether this start initialized empty directories. If metadata already holds a cookie
    /// for this address, the disks were lost, and the node must not register this bookie under the
    /// old identity.
    pub fn is_fresh(&self) -> bool {
        self.shared.fresh
    }

    /// Stores entries; see `ledger::BookieClient::add`. The answer may arrive before this call
    /// returns.
    pub fn add(&self, batch: AddBatch, sink: Arc<dyn AddSink>) {
        super::add::add(&self.shared, batch, sink);
    }

    /// Reads consecutive entries; see `ledger::BookieClient::read`.
    pub async fn read(&self, request: ReadRequest) -> Result<Vec<Entry>, ReadError> {
        let answer = self.find_entries(request).await;
        self.shared.tell(BookieStep::Read(&request, &answer));
        if request.fence && matches!(answer, Ok(_) | Err(ReadError::Absent)) {
            self.shared.tell(BookieStep::Fenced(request.ledger, request.creator));
        }
        answer
    }

    async fn find_entries(&self, request: ReadRequest) -> Result<Vec<Entry>, ReadError> {
        let shared = &self.shared;
        let known =
            super::fence::find_ledger(shared, request.ledger, request.creator, request.fence)?;
        let Some(ledger) = known else { return Err(ReadError::Absent) };
        if shared.being_dropped.contains(request.ledger) {
            return Err(ReadError::Unknown("the ledger's entries are being dropped".to_owned()));
        }
        if request.fence {
            super::fence::fence(shared, &ledger).await?;
        }
        super::read::read(shared, &ledger, &request).await
    }

    /// Returns the end of a ledger, after fencing the ledger durably if requested.
    pub async fn last_add_confirmed(
        &self,
        ledger: LedgerId,
        creator: CreatorToken,
        fence: bool,
    ) -> Result<LastAddConfirmed, ReadError> {
        let known = super::fence::find_ledger(&self.shared, ledger, creator, fence)?;
        if let (true, Some(state)) = (fence, &known) {
            super::fence::fence(&self.shared, state).await?;
            self.shared.tell(BookieStep::Fenced(ledger, creator));
        }
        let end = end_of(known.as_deref())?;
        self.shared.tell(BookieStep::End(ledger, &end));
        Ok(end)
    }

    /// Waits until last add confirmed exceeds `beyond`, the ledger is fenced, or `patience` (at
    /// most 30 s) has passed, then returns the end of the ledger. Returns immediately if too many
    /// callers are waiting.
    pub async fn wait_last_add_confirmed(
        &self,
        ledger: LedgerId,
        creator: CreatorToken,
        beyond: EntryId,
        patience: Duration,
    ) -> Result<LastAddConfirmed, ReadError> {
        super::wait::wait_last_add_confirmed(&self.shared, ledger, creator, beyond, patience).await
    }

    /// Updates last add confirmed without an entry. The value is kept in memory until the next
    /// checkpoint. It is ignored if the ledger is unknown or fenced.
    pub async fn write_lac(
        &self,
        ledger: LedgerId,
        creator: CreatorToken,
        last_add_confirmed: EntryId,
    ) -> Result<(), ReadError> {
        let known = super::fence::find_ledger(&self.shared, ledger, creator, false)?;
        if let Some(state) = known {
            let mut info = state.info();
            if info.fence == FenceState::Open {
                info.last_add_confirmed = info.last_add_confirmed.max(last_add_confirmed);
            }
        }
        Ok(())
    }

    pub fn stats(&self) -> BookieStats {
        let counters = &self.shared.counters;
        let (read_cache_hits, read_cache_misses) = self.shared.read_cache.hits_and_misses();
        BookieStats {
            entries_added: counters.entries_added.load(Ordering::Relaxed),
            bytes_added: counters.bytes_added.load(Ordering::Relaxed),
            journals: (0..self.shared.journals.len())
                .map(|number| JournalStats::of(&self.shared, number))
                .collect(),
            entry_log_bytes: counters.entry_log_bytes.load(Ordering::Relaxed),
            free_bytes: self.shared.spaces.free_bytes(),
            read_only: self.shared.spaces.bookie() != Space::Enough,
            draining: self.shared.draining.load(Ordering::Relaxed),
            poisoned: self.shared.poison.reason(),
            corrupt_found: counters.corrupt_found.load(Ordering::Relaxed),
            read_cache_hits,
            read_cache_misses,
        }
    }

    /// Returns the space left on the bookie's disks.
    pub fn space(&self) -> Space {
        self.shared.spaces.bookie()
    }

    /// Waits until [`Self::space`] is not `known`.
    pub async fn space_changed(&self, known: Space) {
        self.shared.spaces.changed(known).await;
    }

    /// Starts or ends draining. A draining bookie accepts only recovery and repair adds; writers
    /// choose other bookies.
    pub fn set_draining(&self, draining: bool) {
        self.shared.draining.store(draining, Ordering::Relaxed);
    }

    /// Returns the ledgers with copies found damaged or possibly lost since the last call. A ledger
    /// that exceeds the limit is reported again after the next scrub.
    pub fn take_damaged(&self) -> Vec<LedgerId> {
        let mut damaged = self.shared.take_damaged();
        if !self.shared.reported_incomplete.swap(true, Ordering::Relaxed) {
            let ledgers = self.shared.ledgers.all();
            damaged.extend(
                ledgers.iter().filter(|l| l.info().maybe_incomplete).map(|ledger| ledger.id),
            );
        }
        damaged.into_iter().collect()
    }

    /// Completes when the journal is poisoned.
    pub async fn poisoned(&self) -> String {
        self.shared.poison.wait().await
    }

    /// Flushes the write cache and moves the journals' marks.
    pub async fn checkpoint(&self) -> Result<(), String> {
        let (done, completed) = oneshot::channel();
        if self.checkpointer.send(CheckpointerCommand::Checkpoint(done)).await.is_err() {
            return Err("the bookie has stopped".to_owned());
        }
        completed.await.unwrap_or_else(|_| Err("the bookie has stopped".to_owned()))
    }

    /// Compares all ledgers with metadata and reclaims space now, in addition to the periodic run
    /// every `garbage_interval`.
    pub async fn collect_garbage(&self, directory: &dyn LedgerDirectory) {
        super::garbage::collect(&self.shared, directory, &self.checkpointer).await;
    }

    /// Flushes, makes a checkpoint and stops. Later calls are answered `Unreachable`.
    pub async fn stop(&self) {
        if self.shared.stopped.swap(true, Ordering::SeqCst) {
            return;
        }
        self.shared.shutdown.trigger();
        let stopping: Vec<_> = self.shared.journals.iter().map(ask_to_stop).collect();
        for stopped in stopping {
            // An error means that the task has ended with its node.
            let _ = stopped.await;
        }
        let (done, checkpointer_done) = oneshot::channel();
        if self.checkpointer.send(CheckpointerCommand::Stop(done)).await.is_ok() {
            let _ = checkpointer_done.await;
        }
        self.shared.release_locks();
    }
}

fn ask_to_stop(journal: &JournalQueue) -> oneshot::Receiver<()> {
    let (done, stopped) = oneshot::channel();
    // If the writer has ended, the sender is dropped.
    let _ = journal.push(JournalItem::Stop(done));
    stopped
}

/// Returns the end of a ledger; an unknown ledger is empty.
pub(super) fn end_of(ledger: Option<&LedgerState>) -> Result<LastAddConfirmed, ReadError> {
    let Some(state) = ledger else {
        return Ok(LastAddConfirmed {
            last_add_confirmed: EntryId::NONE,
            last_entry: EntryId::NONE,
            fenced: false,
        });
    };
    let info = *state.info();
    if info.maybe_incomplete {
        let detail = "entries may have been lost to damage".to_owned();
        return Err(ReadError::Unknown(detail));
    }
    Ok(LastAddConfirmed {
        last_add_confirmed: info.last_add_confirmed,
        last_entry: info.last_entry,
        fenced: info.fence == FenceState::Durable,
    })
}
