//! The queue in front of a journal's writer, and counters of the writer's work. Each journal has a
//! bound of its own, so a stalled journal fills only its own queue.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::{Notify, oneshot};

use super::GROUP_HEADER_BYTES;
use crate::bookie::ledger_state::LedgerState;
use crate::bookie::record::{RECORD_HEADER_BYTES_MAX, RecordKind};
use crate::domain::{AddAnswer, AddBatch, AddError, AddSink, BookieId, Instant};
use crate::invariant;
use crate::runtime::{AtomicUsize, Mailbox, MailboxSender, Mutex, mailbox, prefetch};

/// The limit on queued items, in addition to the limit on bytes.
const QUEUE_ITEMS: usize = 64 * 1024;

/// A batch of entries to store.
pub(in crate::bookie) struct AddItem {
    pub ledger: Arc<LedgerState>,
    /// The entries; already checked.
    pub batch: AddBatch,
    /// Payload and header bytes, as counted against the queue's bound.
    pub bytes: usize,
    /// The offset of the first entry in its group, once it is encoded.
    pub offset: usize,
    /// The receiver of the answer.
    pub sink: Arc<dyn AddSink>,
}

impl AddItem {
    /// Sends the answer.
    pub fn answer(self, bookie: BookieId, result: Result<(), AddError>) {
        let entries = self.batch.entries.iter().map(|entry| entry.entry).collect();
        self.sink.answered(AddAnswer { bookie, ledger: self.batch.ledger, entries, result });
    }
}

/// A fence or a tombstone.
pub(in crate::bookie) struct LedgerItem {
    pub ledger: Arc<LedgerState>,
    /// `Fence` or `Tombstone`.
    pub kind: RecordKind,
    /// Receives the result once the record is durable or has failed.
    pub done: oneshot::Sender<Result<(), String>>,
}

pub(in crate::bookie) enum JournalItem {
    Add(AddItem),
    Ledger(LedgerItem),
    /// Ends the writer after all items queued earlier.
    Stop(oneshot::Sender<()>),
}

impl JournalItem {
    pub fn prefetch(&self) {
        if let Self::Add(item) = self {
            prefetch(&*item.ledger);
            prefetch(&*item.sink);
            prefetch(&item.batch.entries[..]);
        }
    }

    /// Returns the bytes that the item takes of the queue's limit.
    pub const fn queued_bytes(&self) -> usize {
        match self {
            Self::Add(item) => item.bytes,
            Self::Ledger(_) | Self::Stop(_) => 0,
        }
    }
}

/// Returns an upper bound of the bytes that a batch takes in a group.
pub(in crate::bookie) fn batch_bytes(batch: &AddBatch) -> usize {
    let payloads: usize = batch.entries.iter().map(|entry| entry.payload.len()).sum();
    payloads + batch.entries.len() * RECORD_HEADER_BYTES_MAX + GROUP_HEADER_BYTES
}

pub(in crate::bookie) struct JournalQueue {
    items: MailboxSender<JournalItem>,
    bytes: AtomicUsize,
    bytes_max: usize,
    /// The number of bytes for which the writer waits in [`Self::reaches`].
    awaited: AtomicUsize,
    reached: Notify,
    /// Syncs since start.
    pub syncs: AtomicU64,
    /// Bytes written since start, padding included.
    pub bytes_written: AtomicU64,
    /// The end of the last sync.
    pub synced_at: Mutex<Option<Instant>>,
}

impl JournalQueue {
    /// Creates an empty queue with this limit on bytes. Returns the queue and the writer's
    /// receiving end.
    pub fn new(bytes_max: usize) -> (Self, Mailbox<JournalItem>) {
        let (items, writer) = mailbox(QUEUE_ITEMS);
        let queue = Self {
            items,
            bytes: AtomicUsize::new(0),
            bytes_max,
            awaited: AtomicUsize::new(usize::MAX),
            reached: Notify::new(),
            syncs: AtomicU64::new(0),
            bytes_written: AtomicU64::new(0),
            synced_at: Mutex::new(None),
        };
        (queue, writer)
    }

    /// Reserves space for a batch. Returns false if the limit would be exceeded. A batch larger
    /// than the limit is accepted when the queue is empty.
    pub fn enter(&self, bytes: usize) -> bool {
        let before = self.bytes.fetch_add(bytes, Ordering::SeqCst);
        let fits = before == 0 || before + bytes <= self.bytes_max;
        if !fits {
            self.left(bytes);
            return false;
        }
        let awaited = self.awaited.load(Ordering::SeqCst);
        if before < awaited && before + bytes >= awaited {
            self.reached.notify_one();
        }
        true
    }

    /// Returns the bytes of all batches that are queued or not yet answered.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::SeqCst)
    }

    /// Waits until this many bytes are queued or not yet answered. Wakes the caller once, not for
    /// every batch. Only the journal's writer may call this.
    pub async fn reaches(&self, bytes: usize) {
        // Stored before the count is read, so that a batch added in between wakes the writer.
        self.awaited.store(bytes, Ordering::SeqCst);
        while self.bytes() < bytes {
            self.reached.notified().await;
        }
    }

    /// Releases the space of an answered batch.
    pub fn left(&self, bytes: usize) {
        let before = self.bytes.fetch_sub(bytes, Ordering::SeqCst);
        invariant!(before >= bytes, "{bytes} bytes left a journal queue of {before}");
    }

    /// Queues an item. Fails if the queue is full or the writer has ended.
    pub fn try_send(&self, item: JournalItem) -> Result<(), JournalItem> {
        self.items.try_send(item)
    }

    /// Queues an item regardless of the limits. Fails only if the writer has ended.
    pub fn push(&self, item: JournalItem) -> Result<(), JournalItem> {
        self.items.send_unbounded(item)
    }

    /// Returns whether the writer has ended.
    pub fn is_closed(&self) -> bool {
        self.items.is_closed()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::JournalQueue;
    use crate::runtime::interleaved::{interleave, runtime};

    #[test]
    fn the_writer_wakes_when_enough_is_queued() {
        interleave(2000, || async {
            let (queue, _items) = JournalQueue::new(200);
            let queue = Arc::new(queue);
            for _ in 0..3 {
                let queue = Arc::clone(&queue);
                runtime().tasks.spawn("add", async move {
                    while !queue.enter(60) {}
                    // Refused, since there are 120 bytes or more.
                    while queue.enter(150) {
                        queue.left(150);
                    }
                });
            }
            queue.reaches(180).await;
        });
    }
}
