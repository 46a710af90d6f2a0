//! Start-up: reads cookies and checkpoint file, truncates entry logs to their valid length, opens
//! the index, replays the journals and starts the tasks. No request is answered before all of it
//! has completed, so no answer is based on partial data.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::checkpointer::{Checkpointer, CheckpointerCommand};
use super::cookie::{
    Identified, Identity, adopt, begin_stamping, finish_stamping, folders, identify, raise,
};
use super::journal::{
    JournalFileId, JournalFiles, JournalPositions, JournalQueue, JournalWriter, ReplayError, replay,
};
use super::kept_files::KeptFiles;
use super::ledger_state::LedgerTable;
use super::read_back::ReadBack;
use super::shared::{Counters, Parts, Shared};
use super::space::Spaces;
use super::storage::{
    CheckpointFile, EntryLogWriter, EntryLogs, LedgerLogError, LedgerLogPlace, LedgerLogWriter,
    LocationIndex, read_ledger_log, rebuild,
};
use super::write_cache::{Half, WriteCache};
use super::{
    BookieConfig, BookieStartError, JOURNAL_DIRECTORIES_MAX, LEDGER_DIRECTORIES_MAX,
    LedgerDirectory,
};
use crate::domain::{BookieId, LedgerId};
use crate::runtime::{
    CreateMode, Disk, DiskError, IndexError, MailboxSender, Mutex, OpenMode, Runtime, mailbox,
};
use crate::{in_state, invariant, reached};

const CHECKPOINTER_QUEUE_ITEMS: usize = 16;

impl From<ReplayError> for BookieStartError {
    fn from(error: ReplayError) -> Self {
        match error {
            ReplayError::Corrupt(detail) => Self::Corrupt(detail),
            ReplayError::Disk(error) => Self::Disk(error),
            ReplayError::Index(detail) => Self::Index(detail),
        }
    }
}

impl From<LedgerLogError> for BookieStartError {
    fn from(error: LedgerLogError) -> Self {
        match error {
            LedgerLogError::Damaged(detail) => Self::Corrupt(detail),
            LedgerLogError::Disk(error) => Self::Disk(error),
        }
    }
}

impl From<IndexError> for BookieStartError {
    fn from(error: IndexError) -> Self {
        Self::Index(error.to_string())
    }
}

pub(super) async fn start(
    runtime: Runtime,
    config: BookieConfig,
    directory: Arc<dyn LedgerDirectory>,
) -> Result<(Arc<Shared>, MailboxSender<CheckpointerCommand>), BookieStartError> {
    let _state = in_state!("bookie: start");
    let disk = runtime.disk.clone();
    let mut locks = Vec::new();
    for folder in &folders(&config) {
        let folder = &folder.path;
        disk.create_directory(folder).await?;
        // The names of the directory and of its parent must be durable, or a power loss removes the
        // directory with all synced data in it.
        for parent in folder.ancestors().skip(1).take(2) {
            if !parent.as_os_str().is_empty() {
                disk.sync_directory(parent).await?;
            }
        }
        locks.push(disk.lock(folder).await?);
    }
    let journal_files =
        |directory| JournalFiles::new(disk.clone(), directory, config.journal_file_bytes);
    let journals: Vec<_> = config.journal_directories().into_iter().map(journal_files).collect();
    // Their numbers are stored in one byte each.
    invariant!(journals.len() <= JOURNAL_DIRECTORIES_MAX, "{} journals", journals.len());
    let directories = config.ledger_directories().len();
    invariant!(directories <= LEDGER_DIRECTORIES_MAX, "{directories} ledger directories");
    let Identified { identity, format, behind } = identify(&runtime, &config).await?;
    let (id, fresh) = match identity {
        Identity::Known(id) => (id, false),
        Identity::Grown(id, added) => {
            adopt(&runtime, &config, id, &added, format).await?;
            (id, false)
        }
        Identity::Fresh => (first_start(&runtime, &config, &journals).await?, true),
    };
    raise(&runtime, &config, id, format, &behind).await?;
    // A killed process may have renamed the checkpoint file without syncing the directory. The
    // files that the new checkpoint file no longer names, and journal files below its marks, are
    // removed soon. It may also have removed an entry log whose id is now used in another directory.
    for directory in config.ledger_directories() {
        disk.sync_directory(&directory).await?;
    }
    let mut last = read_checkpoint(&disk, &config).await?;
    begin_added_journals(&disk, &config, &journals, &mut last).await?;
    let ledgers = LedgerTable::default();
    let ledger_log = read_ledger_log(&disk, &config.ledger_directory, last.ledger_log).await;
    for (ledger, known) in ledger_log? {
        if usize::from(known.journal) >= journals.len() {
            let journal = known.journal;
            return Err(BookieStartError::Corrupt(format!(
                "ledger {ledger} belongs to journal {journal}, which is not configured"
            )));
        }
        ledgers.find_or_create(ledger, known);
    }
    let mut ledger_log =
        LedgerLogWriter::new(&disk, &config.ledger_directory, last.ledger_log).await?;
    let counters = Counters::default();
    let logs =
        EntryLogs::new(disk.clone(), config.ledger_directories(), config.journal_directories());
    let logs = Arc::new(logs);
    let mut extents = last.extents.clone();
    let kept = extents.split_off(&JournalFileId::FIRST_LOG);
    check_kept_files(&journals, &kept).await?;
    let kept = Mutex::new(KeptFiles::new(&config, kept, runtime.clock.now()));
    let highest_log = cut_back(&disk, &logs, &extents).await?;
    let index =
        open_index(&runtime, &config, &logs, &mut last, &mut ledger_log, &ledgers, &counters)
            .await?;
    let writer = EntryLogWriter::new(
        Arc::clone(&logs),
        config.entry_log_bytes,
        last.next_log.max(highest_log + 1),
        extents,
        Arc::clone(&counters.entry_log_bytes),
        config.formats.writes,
    );
    let half_bytes_max = config.write_cache_bytes;
    let spaces = Spaces::new(journals.len(), directories, config.free_space_low_bytes);
    let spaces = Arc::new(spaces);
    let mut target = ReadBack {
        ledgers,
        index,
        writer,
        spaces: Arc::clone(&spaces),
        half: Half::default(),
        half_bytes_max,
        journal: 0,
    };
    let mut replayed = Vec::new();
    for (files, mark) in journals.iter().zip(last.marks.iter()) {
        replayed.push(replay(files, mark, &mut target).await?);
        target.journal += 1;
    }
    let ReadBack { ledgers, index, writer, half, .. } = target;
    let mut begun = Vec::new();
    for ((journal, files), replayed) in journals.iter().enumerate().zip(replayed) {
        files.take_stock().await?;
        // Removing spare files takes time and is left to the checkpointer.
        files.retire(|file| last.needs(journal, file), config.journal_keep_bytes).await?;
        begun.push(files.resume(replayed, config.formats.writes).await?);
    }
    let positions = begun.iter().map(|(_, position)| *position).collect();
    let positions = JournalPositions::new(positions);
    invariant!(positions.is_nowhere_behind(&last.marks), "a journal continues below its mark");
    let mut cache = WriteCache::new(config.write_cache_bytes, positions);
    cache.fill(half);
    let queues = journals.iter().map(|_| JournalQueue::new(config.journal_queue_bytes));
    let (queues, mailboxes): (Vec<_>, Vec<_>) = queues.unzip();
    let (checkpointer, commands) = mailbox(CHECKPOINTER_QUEUE_ITEMS);
    let shared = Arc::new(Shared::new(Parts {
        runtime: runtime.clone(),
        config,
        id,
        fresh,
        ledgers,
        cache,
        journals: queues,
        logs,
        kept,
        index,
        counters,
        locks: Mutex::new(locks),
        spaces,
    }));
    let gone = shared.ledgers.all();
    let gone = gone.iter().filter(|ledger| ledger.info().deleted).map(|ledger| ledger.id);
    shared.gone().extend(gone);
    // Before the first add: a bookie that was full must not give its reserve to messages.
    shared.note_free_space().await;
    let ends = begun.into_iter().zip(mailboxes).zip(&journals).enumerate();
    for (number, (((file, position), mailbox), files)) in ends {
        let (shared, files) = (Arc::clone(&shared), files.clone());
        let writer = JournalWriter::new(shared, number, files, mailbox, file, position);
        runtime.tasks.spawn("bookie-journal", writer.run());
    }
    let task = Checkpointer::new(Arc::clone(&shared), journals, writer, ledger_log, last, commands);
    runtime.tasks.spawn("bookie-checkpointer", task.run());
    let collector = super::garbage::run(Arc::clone(&shared), directory, checkpointer.clone());
    runtime.tasks.spawn("bookie-garbage", collector);
    runtime.tasks.spawn("bookie-space", Arc::clone(&shared).watch_free_space());
    runtime.tasks.spawn("bookie-scrubber", super::scrub::run(Arc::clone(&shared)));
    Ok((shared, checkpointer))
}

/// Initializes empty directories. The journals' first files and the checkpoint file are written
/// before the cookies, so a directory with a cookie has all of them.
async fn first_start(
    runtime: &Runtime,
    config: &BookieConfig,
    journals: &[JournalFiles],
) -> Result<BookieId, DiskError> {
    // The directories' own names must be as durable as the cookies in them.
    for folder in &folders(config) {
        for above in folder.path.ancestors().skip(1).take(2) {
            if !above.as_os_str().is_empty() {
                runtime.disk.sync_directory(above).await?;
            }
        }
    }
    begin_stamping(runtime, config).await?;
    // An interrupted first start may have left an index with a higher number than the new
    // checkpoint file.
    let _ = runtime.indexes.destroy(&config.index_directory()).await;
    // Two bookies of one process share the runtime and must draw different ids.
    let id = BookieId(runtime.random.fork_numbered("bookie id", runtime.random.next()).next());
    let mut marks = Vec::new();
    for files in journals {
        marks.push(files.create(unflushed_bytes_max(config)).await?);
    }
    let checkpoint = CheckpointFile {
        number: 1,
        index_number: 0,
        marks: JournalPositions::new(marks),
        next_log: 1,
        extents: BTreeMap::new(),
        ledger_log: LedgerLogPlace::default(),
    };
    checkpoint.write(&runtime.disk, &config.ledger_directory).await?;
    finish_stamping(runtime, config, id).await?;
    Ok(id)
}

const fn unflushed_bytes_max(config: &BookieConfig) -> u64 {
    2 * config.write_cache_bytes as u64
}

async fn read_checkpoint(
    disk: &Disk,
    config: &BookieConfig,
) -> Result<CheckpointFile, BookieStartError> {
    let bytes = disk.read_file(&CheckpointFile::path(&config.ledger_directory)).await?;
    let bytes = bytes
        .ok_or_else(|| BookieStartError::Corrupt("the checkpoint file is missing".to_owned()))?;
    CheckpointFile::decode(&bytes).map_err(BookieStartError::Corrupt)
}

/// Initializes added journals and records their marks before anything is written to them. A journal
/// without a mark is therefore empty, even after an interrupted adoption.
async fn begin_added_journals(
    disk: &Disk,
    config: &BookieConfig,
    journals: &[JournalFiles],
    last: &mut CheckpointFile,
) -> Result<(), BookieStartError> {
    let Some(added) = journals.get(last.marks.len()..) else {
        let marks = last.marks.len();
        let message = format!("the checkpoint file has marks of {marks} journals");
        return Err(BookieStartError::Corrupt(message));
    };
    if added.is_empty() {
        return Ok(());
    }
    reached!("bookie: journal added");
    for files in added {
        last.marks.push(files.create(unflushed_bytes_max(config)).await?);
    }
    last.number += 1;
    Ok(last.write(disk, &config.ledger_directory).await?)
}

/// Fails if a kept journal file is missing or too short.
async fn check_kept_files(
    journals: &[JournalFiles],
    kept: &BTreeMap<u64, u64>,
) -> Result<(), BookieStartError> {
    let mut lengths = BTreeMap::new();
    for (journal, files) in journals.iter().enumerate() {
        for (file, length) in files.list().await? {
            lengths.insert((journal, file), length);
        }
    }
    for (log, extent) in kept {
        let Some(JournalFileId { journal, file }) = JournalFileId::of_log(*log) else { continue };
        let length = lengths.get(&(journal, file)).copied().unwrap_or(0);
        if length < *extent {
            return Err(BookieStartError::Corrupt(format!(
                "file {file:016x} of journal {} has {length} bytes, {extent} were synced",
                journal + 1
            )));
        }
    }
    Ok(())
}

/// Truncates entry logs to the length recorded in the checkpoint file. Data beyond it belongs to an
/// incomplete checkpoint and is still in the journal. Returns the highest log id found.
async fn cut_back(
    disk: &Disk,
    logs: &EntryLogs,
    extents: &BTreeMap<u64, u64>,
) -> Result<u64, BookieStartError> {
    let listed = logs.list().await?;
    for (log, extent) in extents {
        let length = listed.get(log).copied().unwrap_or(0);
        if length < *extent {
            return Err(BookieStartError::Corrupt(format!(
                "entry log {log:016x} has {length} bytes, {extent} were synced"
            )));
        }
        if length > *extent {
            reached!("bookie: entry log cut back");
            let file = disk.open(&logs.path(*log), CreateMode::Existing, OpenMode::Shared).await?;
            file.set_length(*extent).await?;
            file.sync().await?;
        }
    }
    for log in listed.keys().filter(|log| !extents.contains_key(log)) {
        reached!("bookie: entry log of an unfinished checkpoint removed");
        logs.remove(*log).await?;
    }
    Ok(listed.keys().last().copied().unwrap_or(0))
}

async fn open_index(
    runtime: &Runtime,
    config: &BookieConfig,
    logs: &EntryLogs,
    last: &mut CheckpointFile,
    ledger_log: &mut LedgerLogWriter,
    ledgers: &LedgerTable,
    counters: &Counters,
) -> Result<LocationIndex, BookieStartError> {
    let folder = config.index_directory();
    if let Ok(index) = runtime.indexes.open(&folder).await {
        let index = LocationIndex::new(index);
        let complete = index.number().is_ok_and(|number| number >= last.index_number);
        if complete && index.scan(&last.extents).is_ok() {
            return Ok(index);
        }
    }
    runtime.indexes.destroy(&folder).await?;
    let index = LocationIndex::new(runtime.indexes.open(&folder).await?);
    let is_deleted =
        |ledger: LedgerId| ledgers.find(ledger).is_some_and(|ledger| ledger.info().deleted);
    let damaged = rebuild(logs, &index, &last.extents, is_deleted)
        .await
        .map_err(|error| BookieStartError::Index(error.to_string()))?;
    if damaged > 0 {
        reached!("bookie: damage met while the index was made again");
        tracing::error!(
            damaged,
            "entry logs are damaged: missing entries will be reported as unknown, not absent"
        );
        counters.corrupt_found.fetch_add(damaged, std::sync::atomic::Ordering::Relaxed);
        for ledger in ledgers.all() {
            ledger.info().maybe_incomplete = true;
        }
        // An index with a number is trusted by the next start, which must know what it may lack.
        let place = ledger_log.write_all(&ledgers.take_all()).await?;
        last.number += 1;
        last.ledger_log = place;
        last.write(&runtime.disk, &config.ledger_directory).await?;
        ledger_log.named(place).await?;
    }
    index.set_number(last.index_number)?;
    index.flush().await?;
    Ok(index)
}
