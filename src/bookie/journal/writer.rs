//! The journal's writer task. It takes everything queued, writes it as one group with one sync,
//! applies the group to the cache and the ledgers, and then answers. Items that arrive in the
//! meantime form the next group, so groups grow under load and an idle journal adds no delay.
//!
//! Under load the next group is written while a group is synced, except for its first page, which
//! holds its header. That page is written only after the sync has succeeded. A group's header on
//! disk therefore proves that the previous group was synced, which replay relies on (`replay.rs`).
//!
//! A failed write or sync poisons the journal: nothing is acknowledged afterwards, whatever later
//! calls return.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use super::files::OpenJournalFile;
use super::group::GroupBuilder;
use super::{
    GROUP_ALIGNMENT, JournalFileId, JournalFiles, JournalItem, JournalPosition, JournalQueue,
};
use crate::bookie::BookieStep;
use crate::bookie::ledger_state::FenceState;
use crate::bookie::record::RecordKind;
use crate::bookie::shared::Shared;
use crate::domain::{AddError, EntryId};
use crate::runtime::{DiskError, DiskErrorKind, DiskResult, Mailbox, OpenMode};
use crate::{invariant, reached};

/// The longest time that queued adds wait for room in the write cache before they are refused.
const CACHE_WAIT: Duration = Duration::from_secs(2);

/// Extra buffer space for the item that exceeds the group limit. For a larger item the buffer is
/// reallocated.
const LARGE_ITEM_BYTES: usize = 1280 * 1024;

/// The next group is written ahead once this part of a full group is queued. For less, the
/// additional write of the first page takes longer than what is saved.
const AHEAD_PART: usize = 4;

enum WriteFailure {
    /// The disk is full, and nothing has been written.
    NoRoom(DiskError),
    /// Any other error; poisons the journal.
    Disk(DiskError),
}

/// A disk operation that proceeds while the writer does other things.
struct Operation {
    future: BoxFuture<'static, DiskResult<()>>,
    result: Option<DiskResult<()>>,
}

impl Operation {
    fn new(future: impl Future<Output = DiskResult<()>> + Send + 'static) -> Self {
        Self { future: Box::pin(future), result: None }
    }

    /// Waits for the result. Cancellation safe, and may be called again.
    async fn wait(&mut self) -> DiskResult<()> {
        if let Some(result) = &self.result {
            return result.clone();
        }
        let result = (&mut self.future).await;
        self.result = Some(result.clone());
        result
    }

    /// Starts the operation without waiting for its result. Returns whether it has ended.
    async fn start(&mut self) -> bool {
        let mut wait = std::pin::pin!(self.wait());
        futures_util::poll!(wait.as_mut()).is_ready()
    }
}

/// An encoded group whose items are not yet answered.
struct Group {
    items: Vec<JournalItem>,
    start: JournalPosition,
    end: JournalPosition,
    /// The part that is written together with the sync: the first page if the rest is written
    /// ahead, otherwise the whole group.
    last_write: Bytes,
    /// The write of the other pages.
    ahead: Option<Operation>,
}

impl Group {
    /// Returns the bytes that the group's items take of the queue's limit.
    fn queued_bytes(&self) -> usize {
        self.items.iter().map(JournalItem::queued_bytes).sum()
    }
}

/// The writer task's state.
pub(in crate::bookie) struct JournalWriter {
    shared: Arc<Shared>,
    /// The index of this journal in the bookie's configuration.
    number: usize,
    files: JournalFiles,
    mailbox: Mailbox<JournalItem>,
    /// Items taken from the mailbox and not yet encoded.
    pending: VecDeque<JournalItem>,
    file: OpenJournalFile,
    /// The start of the next group to encode.
    position: JournalPosition,
    /// The sequence number of the next group to sync: the groups before it are durable.
    next_sync: u64,
    /// The sequence number of the file's first group.
    first_of_file: u64,
    /// Encodes the next group.
    builder: GroupBuilder,
    /// Holds the memory of the previous group, which may still be in use.
    previous_builder: GroupBuilder,
    /// The last group holds records, and no later group proves yet that it was synced.
    needs_marker: bool,
    /// The next file, prepared in the background.
    next: Option<oneshot::Receiver<DiskResult<OpenJournalFile>>>,
    /// Receives a message once everything queued before the stop is answered.
    stop: Option<oneshot::Sender<()>>,
}

impl JournalWriter {
    /// Creates the writer of journal `number`, which continues at `position` of an open file.
    pub fn new(
        shared: Arc<Shared>,
        number: usize,
        files: JournalFiles,
        mailbox: Mailbox<JournalItem>,
        file: OpenJournalFile,
        position: JournalPosition,
    ) -> Self {
        let level = shared.config.formats.writes;
        Self {
            shared,
            number,
            files,
            mailbox,
            pending: VecDeque::new(),
            file,
            position,
            next_sync: position.sequence,
            first_of_file: position.sequence,
            builder: GroupBuilder::new(level),
            previous_builder: GroupBuilder::new(level),
            needs_marker: false,
            next: None,
            stop: None,
        }
    }

    fn queue(&self) -> &JournalQueue {
        &self.shared.journals[self.number]
    }

    /// Writes groups until stopped.
    pub async fn run(mut self) {
        self.make_next_ready(OpenMode::Dedicated);
        while let Some(group) = self.next_group().await {
            self.commit(group).await;
        }
        if let Some(stop) = self.stop.take() {
            // The requester may have gone away.
            let _ = stop.send(());
        }
    }

    /// Waits for items and encodes them as a group. Returns `None` once stopped.
    async fn next_group(&mut self) -> Option<Group> {
        while self.stop.is_none() {
            if self.pending.is_empty() {
                self.pending = self.next_items().await?;
            } else {
                self.pending.extend(self.mailbox.take_ready());
            }
            let cache_full = !self.wait_for_room().await;
            let mut items = self.fill_group(cache_full);
            if self.builder.is_empty() {
                continue;
            }
            match self.roll_if_full().await {
                Ok(()) => return Some(self.finish_group(items)),
                Err(WriteFailure::NoRoom(error)) => self.refuse_for_space(&error, &mut items),
                Err(WriteFailure::Disk(error)) => self.poison(error.to_string(), &mut items),
            }
        }
        None
    }

    /// Syncs a group, and all groups written ahead in the meantime, and answers their items in
    /// order.
    async fn commit(&mut self, group: Group) {
        let mut next = Some(group);
        // A durable group whose items are not yet answered.
        let mut synced = None;
        while let Some(mut group) = next.take() {
            if let Some(mut ahead) = group.ahead.take() {
                if !ahead.start().await {
                    self.complete(synced.take());
                }
                if let Err(error) = ahead.wait().await {
                    self.complete(synced.take());
                    return self.poison(error.to_string(), &mut group.items);
                }
            }
            if let Some(reason) = self.shared.poison.reason() {
                self.complete(synced.take());
                return self.refuse_all(&reason, &mut group.items);
            }
            let mut sync = self.begin_sync(&group);
            // The disk works while the previous group is answered.
            sync.start().await;
            self.complete(synced.take());
            next = self.write_ahead(&mut sync, group.queued_bytes()).await;
            if let Err(error) = sync.wait().await {
                self.poison(error.to_string(), &mut group.items);
                let mut behind = next.map(|next| next.items).unwrap_or_default();
                return self.refuse_all(&error.to_string(), &mut behind);
            }
            self.note_synced(&group);
            synced = Some(group);
        }
        self.complete(synced);
    }

    /// Starts the write that includes the group's header, and the sync.
    fn begin_sync(&self, group: &Group) -> Operation {
        // Replay takes a group's header as proof that the previous group was synced.
        invariant!(
            group.start.sequence == self.next_sync,
            "journal group {} is synced before group {}",
            group.start.sequence,
            self.next_sync
        );
        let (file, start, bytes) = (self.file.clone(), group.start, group.last_write.clone());
        Operation::new(async move { file.write_and_sync(start.offset, bytes).await })
    }

    fn note_synced(&mut self, group: &Group) {
        self.next_sync = group.end.sequence;
        self.queue().syncs.fetch_add(1, Ordering::Relaxed);
        let length = group.end.offset - group.start.offset;
        self.queue().bytes_written.fetch_add(length, Ordering::Relaxed);
        *self.queue().synced_at.lock() = Some(self.shared.runtime.clock.now());
    }

    /// Waits until `sync` has ended or enough is queued for another group, in addition to the group
    /// being synced. In the second case encodes and returns the next group. While the sync lasts, writes
    /// all of it but the first page.
    async fn write_ahead(&mut self, sync: &mut Operation, syncing: usize) -> Option<Group> {
        let part = self.shared.config.journal_group_bytes / AHEAD_PART;
        tokio::select! {
            biased;
            // First: answering many topics can outlast a sync, and the disk must not wait for it.
            () = self.wait_for_items(syncing + part.max(GROUP_ALIGNMENT)) => {}
            _ = sync.wait() => return None,
        }
        let queued = self.queue().bytes().saturating_sub(syncing) as u64;
        let length = queued.min(self.shared.config.journal_group_bytes as u64);
        let fits = self.position.offset + length <= self.files.file_bytes();
        // The first group of a file, and a group that has to wait for the cache, are written after
        // the sync.
        if !fits || self.stop.is_some() || !self.shared.cache.has_room() {
            return None;
        }
        let items = self.fill_group(false);
        if self.builder.is_empty() {
            return None;
        }
        let mut group = self.finish_group(items);
        if group.last_write.len() > GROUP_ALIGNMENT && !sync.start().await {
            reached!("bookie: journal group written ahead");
            let rest = group.last_write.split_off(GROUP_ALIGNMENT);
            let (file, offset) = (self.file.clone(), group.start.offset + GROUP_ALIGNMENT as u64);
            let mut ahead = Operation::new(async move { file.write_ahead(offset, rest).await });
            tokio::select! {
                biased;
                _ = sync.wait() => {}
                _ = ahead.wait() => {}
            }
            group.ahead = Some(ahead);
        }
        Some(group)
    }

    /// Waits until this many bytes are queued or unanswered and there is an item to encode.
    async fn wait_for_items(&mut self, bytes: usize) {
        self.shared.journals[self.number].reaches(bytes).await;
        if !self.pending.is_empty() {
            self.pending.extend(self.mailbox.take_ready());
        } else if let Some(items) = self.mailbox.take_all().await {
            self.pending = items;
        }
    }

    /// Returns the next queued items, or `None` if the queue is closed. While the queue is idle,
    /// writes a sync marker after the last group.
    async fn next_items(&mut self) -> Option<VecDeque<JournalItem>> {
        let delay = self.shared.config.journal_marker_delay;
        let clock = self.shared.runtime.clock.clone();
        while self.needs_marker {
            if let Ok(items) = clock.timeout(delay, self.mailbox.take_all()).await {
                return items;
            }
            self.write_marker().await;
        }
        self.mailbox.take_all().await
    }

    /// Writes a group without records. If the disk is full, the next idle period retries.
    async fn write_marker(&mut self) {
        if self.shared.poison.reason().is_some() {
            self.needs_marker = false;
            return;
        }
        self.builder.begin(GROUP_ALIGNMENT);
        match self.roll_if_full().await {
            Ok(()) => {}
            Err(WriteFailure::NoRoom(_)) => return,
            Err(WriteFailure::Disk(error)) => {
                return self.poison(error.to_string(), &mut Vec::new());
            }
        }
        let group = self.finish_group(Vec::new());
        match self.begin_sync(&group).wait().await {
            Ok(()) => {
                reached!("bookie: sync marker written");
                self.note_synced(&group);
                self.needs_marker = false;
                self.shared.cache.lock().set_synced(self.number, group.end);
            }
            Err(error) => self.poison(error.to_string(), &mut Vec::new()),
        }
    }

    /// Returns false if the write cache stayed full for the whole wait.
    async fn wait_for_room(&self) -> bool {
        if self.shared.cache.has_room() {
            return true;
        }
        reached!("bookie: journal waits for room in the write cache");
        let room = self.shared.cache.wait_for_room(self.number);
        self.shared.runtime.clock.timeout(CACHE_WAIT, room).await.is_ok()
    }

    /// Encodes queued items until the group is large enough. Items that cannot be written are
    /// answered.
    fn fill_group(&mut self, cache_full: bool) -> Vec<JournalItem> {
        // The limit leaves room for at least one record: a group that accepts nothing would be
        // retried forever.
        let limit = self.shared.config.journal_group_bytes.max(GROUP_ALIGNMENT);
        self.builder.begin(limit + LARGE_ITEM_BYTES);
        let poisoned = self.shared.poison.reason();
        let mut group = Vec::new();
        while self.builder.length() < limit
            && let Some(item) = self.pending.pop_front()
        {
            match item {
                JournalItem::Stop(stop) => {
                    self.stop = Some(stop);
                    break;
                }
                item if poisoned.is_some() => {
                    self.refuse(item, poisoned.clone().unwrap_or_default());
                }
                JournalItem::Add(item) if cache_full => {
                    reached!("bookie: add refused, write cache full");
                    self.queue().left(item.bytes);
                    item.answer(self.shared.id, Err(AddError::Overloaded));
                }
                mut item => {
                    self.pending.get(2).inspect(|later| later.prefetch());
                    self.encode(&mut item);
                    group.push(item);
                }
            }
        }
        group
    }

    fn encode(&mut self, item: &mut JournalItem) {
        match item {
            JournalItem::Add(item) => {
                let mut info = item.ledger.info();
                if !info.bind_logged {
                    info.bind_logged = true;
                    let ledger = item.batch.ledger;
                    self.builder.push_ledger(RecordKind::Bind, ledger, info.creator);
                }
                drop(info);
                item.offset = self.builder.length();
                for entry in &item.batch.entries {
                    self.builder.push_entry(entry);
                }
            }
            JournalItem::Ledger(item) => {
                let mut info = item.ledger.info();
                info.bind_logged = true;
                let creator = info.creator;
                drop(info);
                self.builder.push_ledger(item.kind, item.ledger.id, creator);
            }
            JournalItem::Stop(_) => {}
        }
    }

    /// Continues in a new file if the encoded group does not fit in the current one.
    async fn roll_if_full(&mut self) -> Result<(), WriteFailure> {
        let padded = self.builder.length().next_multiple_of(GROUP_ALIGNMENT) as u64;
        if self.position.offset == 0 || self.position.offset + padded <= self.files.file_bytes() {
            return Ok(());
        }
        self.roll().await.map_err(|error| match error.kind {
            DiskErrorKind::Full => WriteFailure::NoRoom(error),
            _ => WriteFailure::Disk(error),
        })
    }

    /// Completes the encoded group for the current position.
    fn finish_group(&mut self, items: Vec<JournalItem>) -> Group {
        let start = self.position;
        let bytes = self.builder.finish(start.file, start.offset, start.sequence);
        // The group's memory is reused for the next group but one.
        std::mem::swap(&mut self.builder, &mut self.previous_builder);
        self.position.sequence += 1;
        self.position.offset += bytes.len() as u64;
        if self.position.offset > self.files.file_bytes() {
            self.files.outgrown(start.file, self.position.offset);
        }
        Group { items, start, end: self.position, last_write: bytes, ahead: None }
    }

    /// Continues in a new file. Everything in the old file is synced.
    async fn roll(&mut self) -> Result<(), DiskError> {
        let id = self.position.file + 1;
        let keeps_files = self.shared.kept.lock().bytes(self.number) > 0;
        let mode = self.files.mode_after(self.position.sequence - self.first_of_file, keeps_files);
        let ready = match self.next.take() {
            Some(next) => next.await.ok(),
            None => None,
        };
        self.file = match ready {
            Some(ready) => ready?,
            None => self.files.begin(id, mode).await?,
        };
        self.position.file = id;
        self.position.offset = 0;
        self.first_of_file = self.position.sequence;
        self.make_next_ready(mode);
        Ok(())
    }

    /// Prepares the next file in the background, because renaming, syncing the directory and
    /// opening take milliseconds. A file that is prepared but never used holds no groups, and its
    /// id is not used again.
    fn make_next_ready(&mut self, mode: OpenMode) {
        let (sender, next) = oneshot::channel();
        let (files, id) = (self.files.clone(), self.position.file + 1);
        self.next = Some(next);
        self.shared.runtime.tasks.spawn("bookie-journal-next", async move {
            // The writer may have ended.
            let _ = sender.send(files.begin(id, mode).await);
        });
    }

    /// Completes a durable group: makes its entries readable, moves the synced position, then
    /// answers. The order matters: a task that reads the synced position must find everything
    /// before it in the cache.
    fn complete(&mut self, group: Option<Group>) {
        let Some(Group { items: mut group, start, end, .. }) = group else { return };
        if let Some(reason) = self.shared.poison.reason() {
            reached!("bookie: a group synced while another journal failed");
            return self.refuse_all(&reason, &mut group);
        }
        self.needs_marker = true;
        let shared = &self.shared;
        let (mut entries_added, mut bytes_added) = (0, 0);
        let log = JournalFileId { journal: self.number, file: start.file }.log();
        group.iter().for_each(JournalItem::prefetch);
        let mut cache = shared.cache.lock();
        for item in &group {
            match item {
                JournalItem::Add(item) => {
                    let mut last_add_confirmed = EntryId::NONE;
                    let mut last_entry = EntryId::NONE;
                    for entry in &item.batch.entries {
                        last_add_confirmed = last_add_confirmed.max(entry.last_add_confirmed);
                        last_entry = last_entry.max(entry.entry);
                        bytes_added += entry.payload.len() as u64;
                    }
                    entries_added += item.batch.entries.len() as u64;
                    cache.insert(&item.batch, log, start.offset + item.offset as u64);
                    let mut info = item.ledger.info();
                    invariant!(
                        item.batch.recovery || info.fence != FenceState::Durable,
                        "an add to ledger {} is acknowledged after its fence",
                        item.batch.ledger
                    );
                    invariant!(
                        info.bind_logged,
                        "entries of ledger {} are acknowledged without a record of its creator",
                        item.batch.ledger
                    );
                    info.last_add_confirmed = info.last_add_confirmed.max(last_add_confirmed);
                    info.last_entry = info.last_entry.max(last_entry);
                }
                JournalItem::Ledger(item) if item.kind == RecordKind::Fence => {
                    let mut info = item.ledger.info();
                    invariant!(
                        info.fence != FenceState::Open,
                        "a fence was lost on its way to the journal"
                    );
                    info.fence = FenceState::Durable;
                }
                JournalItem::Ledger(item) => {
                    invariant!(item.ledger.info().deleted, "a ledger outlives its tombstone");
                }
                JournalItem::Stop(_) => {}
            }
        }
        let wake_checkpointer = cache.set_synced(self.number, end);
        drop(cache);
        if wake_checkpointer {
            shared.cache.flush_wanted.notify_one();
        }
        shared.counters.entries_added.fetch_add(entries_added, Ordering::Relaxed);
        shared.counters.bytes_added.fetch_add(bytes_added, Ordering::Relaxed);
        for item in group {
            match item {
                JournalItem::Add(item) => {
                    self.queue().left(item.bytes);
                    shared.tell(BookieStep::Stored(&item.batch));
                    item.answer(shared.id, Ok(()));
                }
                JournalItem::Ledger(item) => {
                    // The requester may have gone away.
                    let _ = item.done.send(Ok(()));
                }
                JournalItem::Stop(_) => {}
            }
        }
    }

    /// Refuses a group because there is no room for another journal file. Nothing was written, so
    /// the outcome is certain, and the items can be retried once a checkpoint has released files.
    fn refuse_for_space(&self, error: &DiskError, group: &mut Vec<JournalItem>) {
        reached!("bookie: no room for another journal file");
        tracing::warn!(%error, "the disk has no space for another journal file");
        for item in group.drain(..) {
            match item {
                JournalItem::Add(item) => {
                    // The ledger's bind record may have been in this group.
                    item.ledger.info().bind_logged = false;
                    self.queue().left(item.bytes);
                    item.answer(self.shared.id, Err(AddError::ReadOnly));
                }
                JournalItem::Ledger(item) => {
                    item.ledger.info().bind_logged = false;
                    let _ = item.done.send(Err(error.to_string()));
                }
                JournalItem::Stop(_) => {}
            }
        }
        self.shared.cache.flush_wanted.notify_one();
    }

    fn poison(&self, reason: String, group: &mut Vec<JournalItem>) {
        reached!("bookie: journal poisoned");
        tracing::error!(reason, "the journal failed and accepts no more writes");
        self.shared.poison.set(reason.clone());
        self.refuse_all(&reason, group);
    }

    fn refuse_all(&self, reason: &str, group: &mut Vec<JournalItem>) {
        for item in group.drain(..) {
            self.refuse(item, reason.to_owned());
        }
    }

    fn refuse(&self, item: JournalItem, reason: String) {
        match item {
            JournalItem::Add(item) => {
                self.queue().left(item.bytes);
                item.answer(self.shared.id, Err(AddError::Poisoned(reason)));
            }
            JournalItem::Ledger(item) => {
                let _ = item.done.send(Err(format!("the journal is poisoned: {reason}")));
            }
            JournalItem::Stop(_) => {}
        }
    }
}
