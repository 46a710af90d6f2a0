//! The cursor handle held by subscriptions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Notify, oneshot};

use super::context::CursorContext;
use super::snapshot::{CursorSnapshot, CursorValue};
use super::state::{CursorState, EntryState};
use crate::broker::managed_ledger::{Chain, ManagedLedgerError};
use crate::broker::messages::{AckError, AckRequest, AckType, TransactionAck};
use crate::broker::topic_state::{Change, StateError, StateName, StateValue, TopicState};
use crate::domain::{LedgerId, Position, TransactionId};
use crate::reached;
use crate::runtime::Mutex;

/// Pause after a failed write.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Entries and batches beyond mark-delete up to which the state is always put whole.
const SMALL: u64 = 16;
/// Ranges and partial batches that are stored. Further ranges are stored as bitmaps, further partial
/// batches are redelivered after a restart.
const RANGES_MAX: usize = 10_000;

struct Guarded {
    state: CursorState,
    properties: Vec<(String, String)>,
    waiters: Vec<oneshot::Sender<Result<(), AckError>>>,
    dirty: bool,
    ended: bool,
}

impl Guarded {
    /// Returns the state to store, and whether it is complete.
    fn value(&self) -> (CursorValue, bool) {
        let (snapshot, is_complete) = self.state.snapshot(RANGES_MAX);
        (CursorValue::new(snapshot, self.properties.clone()), is_complete)
    }
}

/// The stored form of the state. Locked from the choice of what to write until that is stored.
#[derive(Default)]
struct Stored {
    exists: bool,
    /// True if the value that was put last was the complete state, so that changes may be added to it.
    is_complete: bool,
    /// Changes were added to it.
    has_additions: bool,
}

struct Inner {
    context: CursorContext,
    name: String,
    /// The cursor in the topic's state; `None` for a reader's cursor, which is never stored.
    value: Option<StateValue>,
    guarded: Mutex<Guarded>,
    work: Notify,
    stored: tokio::sync::Mutex<Stored>,
}

impl Inner {
    /// Stores all changes up to now in one write.
    async fn flush(&self) -> Result<(), StateError> {
        let Some(value) = &self.value else { return Ok(()) };
        let mut stored = self.stored.lock().await;
        let (change, waiters) = {
            let mut guarded = self.guarded.lock();
            if guarded.ended {
                return Ok(());
            }
            guarded.dirty = false;
            let is_small = guarded.state.beyond_mark_delete() <= SMALL;
            let change = guarded.state.take_change();
            let change = change.filter(|_| stored.is_complete && !is_small);
            (change, std::mem::take(&mut guarded.waiters))
        };
        let written = match change {
            Some(change) => self.add(value, &mut stored, change).await,
            None => self.put(value, &mut stored).await,
        };
        if written.is_err() {
            self.guarded.lock().dirty = true;
        }
        for waiter in waiters {
            let answer =
                written.clone().map_err(|error| AckError::OutcomeUnknown(error.to_string()));
            // The receiver may be gone.
            let _ = waiter.send(answer);
        }
        written
    }

    /// Stores the changes since the last write, or the whole state if that is not possible.
    async fn add(
        &self,
        value: &StateValue,
        stored: &mut Stored,
        change: CursorSnapshot,
    ) -> Result<(), StateError> {
        let mark_delete = change.mark_delete;
        stored.has_additions = true;
        match value.write(Change::Add(change.addition()), Some(mark_delete)).await {
            Err(StateError::Refused(_) | StateError::Failed(_)) => self.put(value, stored).await,
            added => added,
        }
    }

    /// Stores the whole state.
    async fn put(&self, value: &StateValue, stored: &mut Stored) -> Result<(), StateError> {
        let (whole, is_complete) = {
            let mut guarded = self.guarded.lock();
            // It is a part of the state.
            let _ = guarded.state.take_change();
            guarded.value()
        };
        // Until it is stored, changes would be added to an older value, which they do not fit.
        *stored = Stored { exists: true, is_complete: false, has_additions: false };
        let mark_delete = whole.snapshot.mark_delete;
        value.write(Change::Put(whole.encode()), Some(mark_delete)).await?;
        stored.is_complete = is_complete;
        Ok(())
    }

    /// Stops accepting and writing changes.
    fn end(&self) {
        let waiters = {
            let mut guarded = self.guarded.lock();
            guarded.ended = true;
            std::mem::take(&mut guarded.waiters)
        };
        for waiter in waiters {
            let _ = waiter.send(Err(AckError::OutcomeUnknown("the cursor ended".to_owned())));
        }
        self.work.notify_one();
    }
}

/// A cursor. Cheap to clone.
#[derive(Clone)]
pub struct Cursor {
    inner: Arc<Inner>,
}

impl Cursor {
    fn new(
        context: CursorContext,
        value: Option<StateValue>,
        name: &str,
        state: CursorState,
        (properties, stored): (Vec<(String, String)>, Stored),
    ) -> Self {
        let guarded =
            Guarded { state, properties, waiters: Vec::new(), dirty: false, ended: false };
        let inner = Arc::new(Inner {
            context,
            name: name.to_owned(),
            value,
            guarded: Mutex::new(guarded),
            work: Notify::new(),
            stored: tokio::sync::Mutex::new(stored),
        });
        if inner.value.is_some() {
            inner.context.broker.runtime.tasks.detach("cursor", store_changes(Arc::clone(&inner)));
        }
        Self { inner }
    }

    /// Creates a durable cursor that is not stored yet.
    pub(in crate::broker) fn fresh(
        context: CursorContext,
        value: StateValue,
        name: &str,
        mark_delete: Position,
        properties: Vec<(String, String)>,
    ) -> Self {
        let state = CursorState::new(mark_delete);
        Self::new(context, Some(value), name, state, (properties, Stored::default()))
    }

    /// Creates a reader's cursor, which is never stored.
    pub(in crate::broker) fn transient(
        context: CursorContext,
        name: &str,
        mark_delete: Position,
    ) -> Self {
        let state = CursorState::new(mark_delete);
        Self::new(context, None, name, state, (Vec::new(), Stored::default()))
    }

    /// Stores a new cursor, unless it is stored already.
    pub(in crate::broker) async fn ensure_stored(&self) -> Result<(), ManagedLedgerError> {
        let inner = &self.inner;
        let Some(value) = &inner.value else { return Ok(()) };
        let mut stored = inner.stored.lock().await;
        if stored.exists {
            return Ok(());
        }
        let (first, is_complete) = inner.guarded.lock().value();
        let found = value.create(first.encode(), first.snapshot.mark_delete).await?;
        *stored = Stored { exists: true, is_complete, has_additions: false };
        if let Some(found) = found {
            let restored = restore(&inner.context, &inner.name, &found)?;
            let mut guarded = inner.guarded.lock();
            (guarded.state, guarded.properties, *stored) = restored;
        }
        Ok(())
    }

    /// Stops without writing because the topic is lost.
    pub(in crate::broker) fn abandon(&self) {
        self.inner.end();
    }

    /// Stops after storing the state.
    pub(in crate::broker) async fn close(&self) {
        let inner = &self.inner;
        let is_changed = {
            let guarded = inner.guarded.lock();
            guarded.dirty || !guarded.waiters.is_empty()
        };
        // If this fails, the acknowledgements are answered with an error and their messages are
        // redelivered.
        if is_changed {
            let _ = inner.flush().await;
        }
        let mut stored = inner.stored.lock().await;
        if let Some(value) = &inner.value
            && stored.has_additions
            && !inner.guarded.lock().ended
        {
            // The next owner reads a whole state faster.
            let _ = inner.put(value, &mut stored).await;
        }
        inner.end();
    }

    /// Deletes the stored state.
    pub(in crate::broker) async fn delete(&self) -> Result<(), ManagedLedgerError> {
        let inner = &self.inner;
        let _stored = inner.stored.lock().await;
        if let Some(value) = &inner.value {
            value.write(Change::Remove, None).await?;
        }
        inner.end();
        Ok(())
    }

    pub fn name(&self) -> &str {
        &self.inner.name
    }

    /// Returns whether the cursor is stored; false for readers.
    pub fn is_durable(&self) -> bool {
        self.inner.value.is_some()
    }

    /// Returns the position up to which everything is acknowledged.
    pub fn mark_delete(&self) -> Position {
        self.inner.guarded.lock().state.mark_delete()
    }

    /// Returns whether the cursor lies before the first ledger that is kept.
    pub(in crate::broker) fn precedes_log(&self) -> bool {
        let chain = self.inner.context.chain.lock();
        self.inner.guarded.lock().state.mark_delete() < chain.before_first()
    }

    /// Returns whether an entry still needs delivery.
    pub fn entry_state(&self, position: Position) -> EntryState {
        self.inner.guarded.lock().state.entry_state(position)
    }

    pub fn entry_states(&self, positions: impl Iterator<Item = Position>) -> Vec<EntryState> {
        let guarded = self.inner.guarded.lock();
        positions.map(|position| guarded.state.entry_state(position)).collect()
    }

    /// Returns the first ranges acknowledged beyond mark-delete, up to `max`, and the number of all.
    pub fn acknowledged_ranges(&self, max: usize) -> (Vec<(LedgerId, u32, u32)>, u64) {
        self.inner.guarded.lock().state.ranges(max)
    }

    /// Counts committed entries that are not acknowledged.
    pub fn backlog(&self) -> u64 {
        let chain = self.inner.context.chain.lock();
        self.inner.guarded.lock().state.backlog(&chain)
    }

    /// Estimates the bytes of the committed entries after mark-delete.
    pub fn backlog_bytes(&self) -> u64 {
        let chain = self.inner.context.chain.lock();
        let mark_delete = self.inner.guarded.lock().state.mark_delete();
        chain.bytes_after(mark_delete)
    }

    /// Returns the unacknowledged entry at a place, counted from 1, or the last one if there are
    /// fewer.
    pub fn unacknowledged(&self, place: u64) -> Option<Position> {
        let chain = self.inner.context.chain.lock();
        self.inner.guarded.lock().state.unacknowledged(&chain, place)
    }

    /// Acknowledges in memory at once; the answer arrives when the change is durable. An empty bit
    /// set means the whole entry.
    pub fn acknowledge(&self, request: AckRequest) -> oneshot::Receiver<Result<(), AckError>> {
        self.change(|state, chain| state.acknowledge(chain, &request))
    }

    /// Acknowledges messages in a transaction: they are held back until it ends. The answer arrives when
    /// that is durable.
    pub fn acknowledge_in(
        &self,
        id: TransactionId,
        ack_type: AckType,
        acks: Vec<TransactionAck>,
    ) -> oneshot::Receiver<Result<(), AckError>> {
        self.change(|state, chain| state.acknowledge_in(chain, id, ack_type, acks))
    }

    /// Ends a transaction. Returns the entries acknowledged in it at once, and an answer when the change
    /// is durable.
    pub fn end_transaction(
        &self,
        id: TransactionId,
        commits: bool,
    ) -> (Vec<Position>, oneshot::Receiver<Result<(), AckError>>) {
        let mut entries = Vec::new();
        let durable = self.change(|state, chain| {
            entries = state.end_transaction(chain, id, commits);
            Ok(!entries.is_empty())
        });
        (entries, durable)
    }

    /// Returns whether everything up to a message is acknowledged in a transaction.
    pub fn is_cumulative(&self, id: TransactionId) -> bool {
        self.inner.guarded.lock().state.is_cumulative(id)
    }

    /// Returns the open transactions with acknowledgements.
    pub fn transactions(&self) -> BTreeSet<TransactionId> {
        self.inner.guarded.lock().state.transactions()
    }

    fn change(
        &self,
        change: impl FnOnce(&mut CursorState, &Chain) -> Result<bool, AckError>,
    ) -> oneshot::Receiver<Result<(), AckError>> {
        let (sender, receiver) = oneshot::channel();
        {
            let chain = self.inner.context.chain.lock();
            let mut guarded = self.inner.guarded.lock();
            if guarded.ended {
                drop(sender.send(Err(AckError::ConsumerClosed)));
                return receiver;
            }
            let changed = match change(&mut guarded.state, &chain) {
                Ok(changed) => changed,
                Err(error) => {
                    drop(sender.send(Err(error)));
                    return receiver;
                }
            };
            if self.inner.value.is_none() {
                drop(sender.send(Ok(())));
                return receiver;
            }
            guarded.dirty |= changed;
            // Waits even if nothing changed: the acknowledgement it repeats may not be durable yet.
            guarded.waiters.push(sender);
        }
        self.inner.work.notify_one();
        receiver
    }

    /// Moves the cursor, forwards or backwards, so that `next` is the first entry to deliver (with
    /// a bit set, only those messages of it). Durable on return. Keeps the properties.
    pub async fn reset(
        &self,
        next: Position,
        ack_set: Option<Vec<u64>>,
    ) -> Result<(), ManagedLedgerError> {
        let (sender, receiver) = oneshot::channel();
        {
            // The chain's lock keeps a trim from overtaking the move.
            let chain = self.inner.context.chain.lock();
            let mut guarded = self.inner.guarded.lock();
            if guarded.ended {
                return Err(ManagedLedgerError::Fenced);
            }
            guarded.state.reset(&chain, next, ack_set);
            if self.inner.value.is_none() {
                return Ok(());
            }
            guarded.dirty = true;
            guarded.waiters.push(sender);
        }
        self.inner.work.notify_one();
        match receiver.await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(ManagedLedgerError::Storage(error.to_string())),
            Err(_) => Err(ManagedLedgerError::Fenced),
        }
    }

    /// Returns the properties stored with the cursor.
    pub fn properties(&self) -> Vec<(String, String)> {
        self.inner.guarded.lock().properties.clone()
    }
}

/// Stores the cursor's state until the cursor ends. Acknowledgements that arrive during a write
/// are stored together by the next one.
async fn store_changes(inner: Arc<Inner>) {
    loop {
        let (dirty, awaited, ended) = {
            let mut guarded = inner.guarded.lock();
            guarded.waiters.retain(|waiter| !waiter.is_closed());
            (guarded.dirty, !guarded.waiters.is_empty(), guarded.ended)
        };
        if ended {
            return;
        }
        if !dirty && !awaited {
            inner.work.notified().await;
            continue;
        }
        if !awaited {
            // No acknowledgement waits for a receipt: collect more for a while, until one does.
            let clock = &inner.context.broker.runtime.clock;
            let deadline = clock.now() + inner.context.broker.config.cursor_flush_interval;
            let mut due = clock.sleep_until(deadline);
            loop {
                tokio::select! {
                    biased;
                    () = &mut due => break,
                    () = inner.work.notified() => {
                        let guarded = inner.guarded.lock();
                        if guarded.ended || guarded.waiters.last().is_some_and(|w| !w.is_closed()) {
                            break;
                        }
                    }
                }
            }
        }
        // Boxed, so that the task of an idle cursor is small.
        match Box::pin(inner.flush()).await {
            Ok(()) => {}
            Err(StateError::Ended) => {
                inner.end();
                return;
            }
            Err(error) => {
                tracing::warn!(
                    cursor = inner.name,
                    topic = &*inner.context.topic,
                    %error,
                    "cursor state not stored; retrying"
                );
                inner.context.broker.runtime.clock.sleep(RETRY_PAUSE).await;
            }
        }
    }
}

type Restored = (CursorState, Vec<(String, String)>, Stored);

/// Restores a cursor from what is stored.
fn restore(
    context: &CursorContext,
    name: &str,
    found: &[Bytes],
) -> Result<Restored, ManagedLedgerError> {
    let failed = |error| ManagedLedgerError::Storage(format!("cursor {name}: {error}"));
    let CursorValue { snapshot, properties, .. } = CursorValue::decode(found).map_err(failed)?;
    let (state, is_beyond) = CursorState::restore(&context.chain.lock(), &snapshot);
    if is_beyond {
        reached!("cursor: a position beyond the log's end was repaired");
        tracing::warn!(
            cursor = name,
            topic = &*context.topic,
            stored = %snapshot.mark_delete,
            repaired = %state.mark_delete(),
            "the cursor pointed beyond the log's end: acknowledged entries were lost"
        );
    }
    // The next write puts the whole state: a part of it may have been lost with the log's end.
    let stored = Stored { exists: true, is_complete: false, has_additions: found.len() > 1 };
    Ok((state, properties, stored))
}

/// Recovers all stored cursors of a topic.
pub(in crate::broker) async fn recover_cursors(
    context: &CursorContext,
    topic: &TopicState,
) -> Result<BTreeMap<String, Cursor>, ManagedLedgerError> {
    let mut cursors = BTreeMap::new();
    match recover_into(&mut cursors, context, topic).await {
        Ok(()) => Ok(cursors),
        Err(error) => {
            // The cursors' tasks must not outlive the attempt.
            cursors.values().for_each(Cursor::abandon);
            Err(error)
        }
    }
}

async fn recover_into(
    cursors: &mut BTreeMap<String, Cursor>,
    context: &CursorContext,
    topic: &TopicState,
) -> Result<(), ManagedLedgerError> {
    for state_name in topic.names() {
        let StateName::Cursor(name) = state_name.clone() else { continue };
        let value = topic.value(state_name);
        if let Some(found) = value.read().await? {
            let (state, properties, stored) = restore(context, &name, &found)?;
            let stored = (properties, stored);
            let cursor = Cursor::new(context.clone(), Some(value), &name, state, stored);
            cursors.insert(name, cursor);
        }
    }
    Ok(())
}
