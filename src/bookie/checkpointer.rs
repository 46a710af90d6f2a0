//! The checkpointer: the only task that changes entry logs, index and checkpoint file, so a flush,
//! a compaction and a removal never run at the same time.
//!
//! A checkpoint has this order: capture the marks and freeze the active half of the write cache,
//! write and sync its entries, add their runs to the index and flush it, append changed ledgers to
//! the ledger log, replace the checkpoint file (which records how much of the other files is
//! valid), release journal files. After a failure the half stays frozen, and the next checkpoint
//! starts with the same half and the same marks.
//!
//! Entries of busy ledgers are not written: their runs refer to the journal's files, which the
//! checkpoint file then lists like entry logs (`kept_files.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use super::journal::{JournalFileId, JournalFiles};
use super::reclaim;
use super::shared::Shared;
use super::storage::{
    CheckpointFile, EntryLogWriter, LedgerLogPlace, LedgerLogWriter, LogUse, Pace, Run,
};
use super::write_cache::Half;
use crate::domain::{EntryId, Instant, LedgerId, ReadError};
use crate::runtime::{DiskError, DiskResult, IndexError, Mailbox, ShutdownSignal};
use crate::{in_state, invariant, reached};

/// The delay after a failed checkpoint.
const RETRY_WAIT: Duration = Duration::from_millis(500);
/// A log is compacted when a smaller part of it is in use, in percent.
const COMPACT_BELOW_PERCENT: u64 = 20;
/// The number of bytes copied before the index is updated.
const COMPACT_BYTES: usize = 32 * 1024 * 1024;
/// The time for which compaction leaves a damaged run alone, unless repair changes it. Every read of it asks
/// for a repair, and none replaces a copy that was never confirmed or that belongs to another bookie now.
const DAMAGED_WAIT: Duration = Duration::from_secs(3600);

/// The reason why a checkpoint did not complete.
#[derive(Debug, thiserror::Error)]
pub(super) enum CheckpointError {
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error(transparent)]
    Index(#[from] IndexError),
}

pub(super) enum CheckpointerCommand {
    /// Makes a checkpoint now and sends its result.
    Checkpoint(oneshot::Sender<Result<(), String>>),
    /// Cleans up after deleted ledgers, compacts logs, and then sends the reply.
    Collect(oneshot::Sender<()>),
    /// Makes a last checkpoint, then ends the task.
    Stop(oneshot::Sender<()>),
}

pub(super) struct Checkpointer {
    shared: Arc<Shared>,
    journals: Vec<JournalFiles>,
    writer: EntryLogWriter,
    ledger_log: LedgerLogWriter,
    last: CheckpointFile,
    commands: Mailbox<CheckpointerCommand>,
    /// The frozen half of the write cache is in the entry logs and in the index. If only the checkpoint
    /// file failed, the new one may be in place: a crash would cut off a second copy of the half, and
    /// the index must still have the first.
    is_half_stored: bool,
    /// The index may hold runs that no flush has made durable, for example from replay.
    index_unflushed: bool,
    /// The runs that compaction has found damaged, by log, ledger, first entry and end, each with the time
    /// of its next attempt.
    damaged: BTreeMap<(u64, LedgerId, EntryId, EntryId), Instant>,
    /// The entry logs whose files are longer than their valid length, because a truncation failed.
    untruncated: BTreeSet<u64>,
}

impl Checkpointer {
    /// Creates a checkpointer that continues after checkpoint `last`.
    pub fn new(
        shared: Arc<Shared>,
        journals: Vec<JournalFiles>,
        writer: EntryLogWriter,
        ledger_log: LedgerLogWriter,
        last: CheckpointFile,
        commands: Mailbox<CheckpointerCommand>,
    ) -> Self {
        let (is_half_stored, index_unflushed) = (false, true);
        Self {
            shared,
            journals,
            writer,
            ledger_log,
            last,
            commands,
            is_half_stored,
            index_unflushed,
            damaged: BTreeMap::new(),
            untruncated: BTreeSet::new(),
        }
    }

    /// Makes checkpoints and handles commands until stopped.
    pub async fn run(mut self) {
        let shared = Arc::clone(&self.shared);
        let clock = &shared.runtime.clock;
        let interval = shared.config.checkpoint_interval;
        let mut has_just_made_one = false;
        loop {
            shared.note_free_space().await;
            if !std::mem::take(&mut has_just_made_one)
                && let Err(error) = self.upkeep().await
            {
                reached!("bookie: checkpoint failed");
                tracing::warn!(%error, "the checkpoint failed");
                clock.sleep(RETRY_WAIT).await;
            }
            let commands = tokio::select! {
                biased;
                commands = self.commands.take_all() => commands,
                () = shared.cache.flush_wanted.notified() => None,
                () = clock.sleep(interval) => None,
            };
            for command in commands.into_iter().flatten() {
                match command {
                    CheckpointerCommand::Checkpoint(done) => {
                        let result =
                            self.checkpoint(false).await.map_err(|error| error.to_string());
                        // The caller may continue at once, and entries added from then on are not
                        // covered by this checkpoint's marks.
                        has_just_made_one = result.is_ok();
                        let _ = done.send(result);
                    }
                    CheckpointerCommand::Collect(done) => {
                        has_just_made_one = false;
                        if let Err(error) = self.collect(&shared.shutdown.signal()).await {
                            tracing::warn!(%error, "garbage collection failed");
                        }
                        let _ = done.send(());
                    }
                    CheckpointerCommand::Stop(done) => {
                        if let Err(error) = self.checkpoint_if_due(false).await {
                            tracing::warn!(%error, "the last checkpoint failed; the next start replays the journal");
                        }
                        let _ = done.send(());
                        return;
                    }
                }
            }
        }
    }

    /// Performs the periodic work.
    async fn upkeep(&mut self) -> Result<(), CheckpointError> {
        // First, because on a full disk the checkpoint needs the space of spare files.
        let retired = self.retire().await;
        self.checkpoint_if_due(true).await?;
        self.settle().await?;
        Ok(retired?)
    }

    /// Settles the journal files that are due. To bound its rate, one call copies about as much as a
    /// checkpoint.
    async fn settle(&mut self) -> Result<(), CheckpointError> {
        let shared = Arc::clone(&self.shared);
        let (config, now) = (&shared.config, shared.runtime.clock.now());
        let due = shared.kept.lock().due(now);
        let mut copied = 0;
        for log in due {
            if copied >= config.write_cache_bytes as u64 {
                break;
            }
            // Copies must leave the space that checkpoints need to free any. Those of a file with
            // much garbage may go further, because they free more than they take.
            let bytes = shared.index.log_use(log).bytes;
            let is_sparse = bytes < config.journal_file_bytes / 4 * 3;
            // If the journal's disk is full too, a deletion frees space only through this copy.
            let is_urgent = JournalFileId::of_log(log)
                .is_some_and(|id| shared.spaces.of_journal(id.journal).is_full());
            let share = match (is_sparse, is_urgent) {
                (true, true) => reclaim::STEP_PART,
                (true, false) => 2,
                (false, _) => 1,
            };
            if shared.spaces.free_bytes() < config.free_space_low_bytes / share + copied + bytes {
                continue;
            }
            reached!("bookie: journal file settled");
            copied += bytes;
            self.compact(log, true).await?;
            if shared.index.log_use(log).runs > 0 {
                shared.kept.lock().postpone(log, now);
            }
        }
        self.release_unused_files().await
    }

    /// Releases the kept journal files that the index does not refer to.
    async fn release_unused_files(&mut self) -> Result<(), CheckpointError> {
        let shared = Arc::clone(&self.shared);
        let mut unused: Vec<u64> = shared.kept.lock().extents().map(|(log, _)| log).collect();
        unused.retain(|log| shared.index.log_use(*log).runs == 0);
        for log in &unused {
            shared.kept.lock().release(*log);
            shared.logs.close(*log);
        }
        // Also true if an earlier call could not replace the checkpoint file.
        let mut listed = self.last.extents.range(JournalFileId::FIRST_LOG..);
        if listed.any(|(log, _)| !shared.kept.lock().holds(*log)) {
            invariant!(!self.index_unflushed, "the index on disk may refer to a released file");
            shared.read_cache.forget_logs(&unused);
            self.replace_file(self.last.clone()).await?;
            self.retire().await?;
        }
        Ok(())
    }

    async fn checkpoint_if_due(&mut self, paced: bool) -> Result<(), CheckpointError> {
        let due = {
            let cache = self.shared.cache.lock();
            *cache.synced() != self.last.marks || !cache.is_empty() || self.index_unflushed
        };
        if due { self.checkpoint(paced).await } else { Ok(()) }
    }

    /// Makes a checkpoint. `paced` spreads the work over time and is set when no caller waits for
    /// the result.
    async fn checkpoint(&mut self, paced: bool) -> Result<(), CheckpointError> {
        let _state = in_state!("bookie: checkpoint");
        let shared = Arc::clone(&self.shared);
        let frozen = shared.cache.freeze();
        let marks = frozen.marks.clone();
        let stored =
            if self.is_half_stored { Ok(()) } else { self.store(&frozen.half, paced).await };
        drop(frozen);
        stored?;
        self.is_half_stored = true;
        let ledger_log = self.store_ledgers().await?;
        invariant!(marks.is_nowhere_behind(&self.last.marks), "a journal's mark goes back");
        self.replace_file(CheckpointFile { marks, ledger_log, ..self.last.clone() }).await?;
        shared.cache.flushed();
        self.is_half_stored = false;
        self.retire().await?;
        self.ledger_log.named(ledger_log).await?;
        Ok(())
    }

    /// Gives up the journal files that the checkpoint file does not need. A failure in one journal
    /// does not affect the others.
    async fn retire(&self) -> DiskResult<()> {
        let mut result = Ok(());
        let now = self.shared.runtime.clock.now();
        for (journal, files) in self.journals.iter().enumerate() {
            let spare_bytes = self.shared.kept.lock().spare_bytes(journal, now);
            let is_needed = |file| self.last.needs(journal, file);
            result = result.and(files.retire(is_needed, spare_bytes).await);
        }
        result
    }

    /// Keeps or writes a half's entries, then adds their runs to the index and flushes it.
    async fn store(&mut self, half: &Half, paced: bool) -> Result<(), CheckpointError> {
        if half.is_empty() && !self.index_unflushed {
            return Ok(());
        }
        let mut runs = self.keep(half);
        let kept = runs.iter().map(|run| run.ledger).collect();
        runs.extend(self.write(half, &kept, paced).await?);
        self.put_in_index(&runs).await
    }

    /// Chooses the entries of a half that stay in the journal, and returns their runs.
    fn keep(&self, half: &Half) -> Vec<Run> {
        let shared = &self.shared;
        let (config, now) = (&shared.config, shared.runtime.clock.now());
        let mut busy = half.journal_runs(config.journal_run_bytes_min, config.formats.writes);
        busy.retain(|runs| {
            let ledger = runs.first().and_then(|run| shared.ledgers.find(run.ledger));
            ledger.is_some_and(|ledger| !ledger.info().deleted)
                && shared.kept.lock().keep(runs, now)
        });
        busy.into_iter().flatten().collect()
    }

    /// Writes and syncs the entries of a half, except those of the `kept` ledgers.
    async fn write(
        &mut self,
        half: &Half,
        kept: &BTreeSet<LedgerId>,
        paced: bool,
    ) -> DiskResult<Vec<Run>> {
        let shared = &self.shared;
        let pressure = || shared.cache.pressure();
        let pace = Pace { clock: &shared.runtime.clock, pressure: &pressure };
        let place = |ledger| if kept.contains(&ledger) { None } else { shared.place(ledger) };
        self.writer.write_half(half, place, paced.then_some(&pace)).await
    }

    /// Writes the ledgers that changed to the ledger log and syncs it. It then covers every journal
    /// record below the marks, because a ledger's state changes before the synced position moves.
    async fn store_ledgers(&mut self) -> Result<LedgerLogPlace, CheckpointError> {
        let ledgers = &self.shared.ledgers;
        let place = if self.ledger_log.wants_all(ledgers.len()) {
            self.ledger_log.write_all(&ledgers.take_all()).await?
        } else {
            reached!("bookie: changed ledgers appended");
            self.ledger_log.append(&ledgers.take_changed()).await?
        };
        Ok(place)
    }

    async fn put_in_index(&mut self, runs: &[Run]) -> Result<(), CheckpointError> {
        let shared = &self.shared;
        let index = &shared.index;
        self.index_unflushed = true;
        shared.poison_on_error(index.insert(runs))?;
        let number = self.last.number + 1;
        invariant!(
            number >= self.last.index_number,
            "the index goes back from checkpoint {} to {number}",
            self.last.index_number
        );
        shared.poison_on_error(index.set_number(number))?;
        index.flush().await?;
        self.last.index_number = number;
        self.index_unflushed = false;
        Ok(())
    }

    async fn replace_file(&mut self, mut next: CheckpointFile) -> Result<(), CheckpointError> {
        next.number = self.last.number + 1;
        next.index_number = self.last.index_number;
        next.extents = self.writer.extents().clone();
        next.next_log = self.writer.next_id();
        invariant!(
            next.index_number <= next.number,
            "the index is ahead of checkpoint {}",
            next.number
        );
        invariant!(
            next.extents.last_key_value().is_none_or(|(log, _)| *log < next.next_log),
            "the id of an entry log would be used again"
        );
        next.extents.extend(self.shared.kept.lock().extents());
        let disk = &self.shared.runtime.disk;
        next.write(disk, &self.shared.config.ledger_directory).await?;
        self.last = next;
        Ok(())
    }

    /// Drops the data of deleted ledgers, removes unused logs and compacts logs of which little is
    /// in use.
    async fn collect(&mut self, stop: &ShutdownSignal) -> Result<(), CheckpointError> {
        // This checkpoint also records tombstones and the newest logs.
        self.checkpoint(false).await?;
        let shared = Arc::clone(&self.shared);
        let gone: BTreeSet<LedgerId> = shared.gone().clone();
        for ledger in &gone {
            shared.cache.lock().forget(*ledger);
            shared.poison_on_error(shared.index.remove_ledger(*ledger))?;
            shared.read_cache.forget_ledger(*ledger);
        }
        if !gone.is_empty() {
            shared.poison_on_error(shared.index.note_runs())?;
            shared.index.flush().await?;
            shared.gone().retain(|ledger| !gone.contains(ledger));
        }
        self.release_unused_files().await?;
        if shared.spaces.is_short() {
            return self.reclaim(stop).await;
        }
        let logs = self.writer.extents().clone();
        for (log, extent) in &logs {
            if self.writer.is_current(*log) {
                continue;
            }
            let LogUse { runs, bytes } = shared.index.log_use(*log);
            let little = bytes.saturating_mul(100) < extent * COMPACT_BELOW_PERCENT;
            if runs > 0 && little && !stop.is_triggered() {
                reached!("bookie: entry log compacted");
                self.compact(*log, false).await?;
            }
        }
        self.remove_unused_logs().await
    }

    /// Frees space on a disk that is nearly full. Unlike the usual compaction this includes the current logs
    /// and those with little garbage, and needs only a little free space itself.
    async fn reclaim(&mut self, stop: &ShutdownSignal) -> Result<(), CheckpointError> {
        let shared = Arc::clone(&self.shared);
        for log in self.untruncated.clone() {
            if let Err(error) = self.truncate(log).await {
                tracing::warn!(%error, "an entry log was not truncated; will retry");
            }
        }
        let used = |(log, extent): (&u64, &u64)| (*log, *extent, shared.index.log_use(*log).bytes);
        let logs = self.writer.extents().iter().map(used);
        let is_full = shared.spaces.bookie().is_full();
        let wasteful = reclaim::wasteful(logs, is_full, shared.config.free_space_low_bytes);
        wasteful.iter().for_each(|log| self.writer.close(*log));
        self.remove_unused_logs().await?;
        // Checkpoints wait meanwhile, so a round copies about one log.
        let mut copied = 0;
        for log in wasteful {
            shared.note_free_space().await;
            let is_done = copied >= shared.config.entry_log_bytes || !shared.spaces.is_short();
            if is_done || stop.is_triggered() {
                break;
            }
            if self.writer.extents().contains_key(&log) {
                copied += shared.index.log_use(log).bytes;
                self.compact_from_end(log, stop).await?;
                self.remove_unused_logs().await?;
            }
        }
        Ok(())
    }

    /// Compacts a closed log in steps: copies its last runs, and truncates it before them.
    async fn compact_from_end(
        &mut self,
        log: u64,
        stop: &ShutdownSignal,
    ) -> Result<(), CheckpointError> {
        let shared = Arc::clone(&self.shared);
        let low = shared.config.free_space_low_bytes;
        let mut runs = shared.poison_on_error(shared.index.runs_in(log))?;
        runs.sort_by_key(Run::end_offset);
        while let Some(end) = runs.last().map(Run::end_offset) {
            // A damaged run was not copied, and holds everything before it.
            if shared.index.log_use(log).runs > runs.len() as u64 || stop.is_triggered() {
                break;
            }
            if self.writer.shorten(log, end) {
                reached!("bookie: entry log truncated");
                invariant!(!self.index_unflushed, "the index on disk may refer beyond the new end");
                self.untruncated.insert(log);
                self.truncate(log).await?;
            }
            shared.note_free_space().await;
            let step = reclaim::take_step(&mut runs, shared.spaces.free_bytes(), low);
            if step.is_empty() {
                break;
            }
            self.copy(log, step, false).await?;
        }
        Ok(())
    }

    /// Truncates a shortened log, unless it was removed. The checkpoint file has the new length first: after
    /// a crash in between, the next start truncates the log.
    async fn truncate(&mut self, log: u64) -> Result<(), CheckpointError> {
        let shared = Arc::clone(&self.shared);
        let extent = self.writer.extents().get(&log).copied();
        if let Some(end) = extent {
            self.replace_file(self.last.clone()).await?;
            shared.logs.open(log).await?.set_length(end).await?;
        }
        self.untruncated.remove(&log);
        Ok(())
    }

    async fn remove_unused_logs(&mut self) -> Result<(), CheckpointError> {
        let unused: Vec<u64> = self
            .writer
            .extents()
            .keys()
            .copied()
            .filter(|log| {
                !self.writer.is_current(*log) && self.shared.index.log_use(*log).runs == 0
            })
            .collect();
        if unused.is_empty() {
            return Ok(());
        }
        reached!("bookie: entry log removed");
        self.remove_logs(unused).await
    }

    /// Removes logs from the checkpoint file first and from the disk second: after a crash in
    /// between, the next start deletes the files.
    async fn remove_logs(&mut self, logs: Vec<u64>) -> Result<(), CheckpointError> {
        for log in &logs {
            invariant!(
                self.shared.index.log_use(*log).runs == 0 && !self.writer.is_current(*log),
                "entry log {log:016x} is removed while in use"
            );
            self.writer.forget(*log);
        }
        self.replace_file(self.last.clone()).await?;
        self.shared.read_cache.forget_logs(&logs);
        for log in logs {
            self.shared.logs.remove(log).await?;
        }
        Ok(())
    }

    /// Copies the used part of an entry log or journal file to the current log. The old file remains
    /// until no run refers to it, and the new log is in the checkpoint file before the index refers to it.
    async fn compact(&mut self, log: u64, paced: bool) -> Result<(), CheckpointError> {
        let runs = self.shared.poison_on_error(self.shared.index.runs_in(log))?;
        self.copy(log, runs, paced).await
    }

    async fn copy(&mut self, log: u64, runs: Vec<Run>, paced: bool) -> Result<(), CheckpointError> {
        let _state = in_state!("bookie: compaction");
        let shared = Arc::clone(&self.shared);
        let mut runs = runs.into_iter().peekable();
        let now = shared.runtime.clock.now();
        self.damaged.retain(|_, due| *due > now);
        while runs.peek().is_some() {
            let mut half = Half::default();
            while half.bytes() < COMPACT_BYTES
                && let Some(run) = runs.next()
            {
                let place = (log, run.ledger, run.first, run.end);
                if self.damaged.contains_key(&place) {
                    continue;
                }
                match super::read::read_whole_run(&shared, &run).await {
                    Ok(entries) => half.insert(run.ledger, &entries),
                    // A damaged or unreadable run stays in the old file.
                    Err(error) => {
                        tracing::warn!(%error, "a damaged run was not copied");
                        if matches!(error, ReadError::Corrupt(_)) {
                            self.damaged.insert(place, now + DAMAGED_WAIT);
                        }
                    }
                }
            }
            if !half.is_empty() {
                let copies = self.write(&half, &BTreeSet::new(), paced).await?;
                self.replace_file(self.last.clone()).await?;
                self.put_in_index(&copies).await?;
            }
        }
        Ok(())
    }
}
