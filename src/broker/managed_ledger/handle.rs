//! The handle of a managed ledger: reads, cursors, trims, statistics. Writing is up to
//! [`super::Appender`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::chain::Chain;
use super::compare_and_set::CasError;
use super::error::ManagedLedgerError;
use super::hidden::Hidden;
use super::numbered::NumberedLog;
use super::read::{self, StoredEntry};
use super::shared::{LedgerEvent, Shared};
use super::{browse, trim};
use crate::broker::cursor::Cursor;
use crate::broker::messages::InitialPosition;
use crate::broker::topic_state::{StateName, TopicState};
use crate::domain::{EntryAttributes, LedgerId, Position, WallTime};
use crate::ledger::{FenceCheck, LedgerWriter};
use crate::reached;
use crate::runtime::MutexGuard;

/// Figures for statistics.
#[derive(Clone, Debug, Default)]
pub struct ManagedLedgerStats {
    /// Bytes of payload in all ledgers of the chain.
    pub storage_bytes: u64,
    pub entries: u64,
    /// `(ledger, entries, bytes)` in chain order.
    pub ledgers: Vec<(LedgerId, u64, u64)>,
    /// The index of the next message: messages ever sent to storage.
    pub next_message_index: u64,
    /// Entries appended and not yet confirmed.
    pub pending: u64,
}

/// The log of a topic owned by this broker. Cheap to clone.
#[derive(Clone)]
pub struct ManagedLedger {
    shared: Arc<Shared>,
}

impl ManagedLedger {
    pub(super) const fn new(shared: Arc<Shared>) -> Self {
        Self { shared }
    }

    pub(super) fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    fn chain(&self) -> MutexGuard<'_, Chain> {
        self.shared().chain.lock()
    }

    /// Returns access to the log by sequence number. Does not keep the log open.
    pub fn numbered(&self) -> NumberedLog {
        NumberedLog::new(Arc::clone(self.shared()))
    }

    /// Returns the last committed position; before the first entry, the position just before it.
    pub fn last_confirmed(&self) -> Position {
        self.chain().last_confirmed()
    }

    /// Returns the last position that consumers may read: no transaction is open before it.
    pub fn visible_end(&self) -> Position {
        self.chain().visible_end()
    }

    /// Changes what consumers may read. `change` returns a result and the first message of the oldest
    /// open transaction.
    pub(in crate::broker) fn change_visible<T>(
        &self,
        change: impl FnOnce(&mut Hidden) -> (T, Option<Position>),
    ) -> T {
        let mut chain = self.chain();
        let (result, undecided) = change(&mut chain.hidden);
        chain.undecided = undecided;
        drop(chain);
        // Wakes those who read by index.
        self.shared.end.update(|_| ());
        result
    }

    /// Removes entries that consumers may not read yet. Returns those of the others that they never
    /// get.
    pub(in crate::broker) fn isolate(&self, entries: &mut Vec<StoredEntry>) -> BTreeSet<Position> {
        let chain = self.chain();
        if let Some(first) = chain.undecided {
            entries.truncate(entries.partition_point(|entry| entry.position < first));
        }
        let hidden = entries.iter().filter(|one| chain.hidden.hides(one.position, &one.attributes));
        hidden.map(|one| one.position).collect()
    }

    /// Returns whether no consumer ever gets an entry up to `visible_end`.
    pub(in crate::broker) fn hides(&self, at: Position, attributes: &EntryAttributes) -> bool {
        attributes.transaction.is_some() && self.chain().hidden.hides(at, attributes)
    }

    /// Reads up to `entries_max` committed entries at or after `from`, in order, across ledgers;
    /// returns none if there are none yet. Stops after `bytes_max` bytes, and may stop earlier in a
    /// virtual ledger, but returns at least one entry.
    pub async fn read(
        &self,
        from: Position,
        entries_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<StoredEntry>, ManagedLedgerError> {
        read::read(self.shared(), from, entries_max, bytes_max).await
    }

    /// Returns the first entries at or after `from` that consumers may read, up to the first one that
    /// is not as asked for.
    pub(in crate::broker) fn run_from(
        &self,
        from: Position,
        entries_max: usize,
        is_asked: impl Fn(&Position) -> bool,
    ) -> Vec<Position> {
        let chain = self.chain();
        let end = chain.visible_end();
        let before = Position::new(from.ledger, from.entry.previous());
        let entries = std::iter::successors(chain.next_entry(before), |at| chain.next_entry(*at));
        let asked = entries.take_while(|at| *at <= end && is_asked(at));
        asked.take(entries_max).collect()
    }

    /// Returns the position of the first entry kept, or the position the first entry will get.
    pub fn first_position(&self) -> Position {
        self.chain().first_position()
    }

    /// Returns the position after `position`: the next entry, or the first of the next ledger.
    pub fn next_position(&self, position: Position) -> Position {
        self.chain().next_position(position)
    }

    /// Counts committed entries in `(after, up_to]`.
    pub fn entries_between(&self, after: Position, up_to: Position) -> u64 {
        self.chain().entries_between(after, up_to)
    }

    /// Returns the last entry published before `time`. Clients set publish times, so they need not
    /// increase: earlier entries may have a later time.
    pub async fn last_before(
        &self,
        time: WallTime,
    ) -> Result<Option<Position>, ManagedLedgerError> {
        read::last_before(self.shared(), time).await
    }

    /// Returns the names of the stored subscriptions, in order.
    pub fn subscription_names(&self) -> Vec<String> {
        self.shared().cursors.lock().keys().cloned().collect()
    }

    /// Returns the durable state of the topic.
    pub(in crate::broker) fn state(&self) -> &TopicState {
        &self.shared().state
    }

    /// Opens a stored cursor, or creates it at `initial`. A new cursor takes its position and
    /// starts holding back trims in one step.
    pub async fn open_cursor(
        &self,
        name: &str,
        initial: InitialPosition,
        properties: Vec<(String, String)>,
    ) -> Result<Cursor, ManagedLedgerError> {
        let shared = self.shared();
        let cursor = {
            let mut cursors = shared.cursors.lock();
            if shared.record.closed.load(Ordering::Acquire) {
                return Err(ManagedLedgerError::Fenced);
            }
            match cursors.get(name) {
                Some(cursor) => cursor.clone(),
                None => {
                    let start = initial_mark_delete(&shared.chain.lock(), initial);
                    let value = shared.state.value(StateName::Cursor(name.to_owned()));
                    shared.expect_readers();
                    let context = shared.cursor_context();
                    let cursor = Cursor::fresh(context, value, name, start, properties);
                    cursors.insert(name.to_owned(), cursor.clone());
                    cursor
                }
            }
        };
        match cursor.ensure_stored().await {
            Ok(()) => Ok(cursor),
            Err(error) => {
                reached!("managed ledger: a new cursor could not be stored");
                shared.cursors.lock().remove(name);
                cursor.abandon();
                Err(error)
            }
        }
    }

    /// Opens a cursor for a reader: it is not stored and does not hold back trims.
    pub fn open_transient_cursor(&self, name: &str, initial: InitialPosition) -> Cursor {
        let start = initial_mark_delete(&self.chain(), initial);
        self.shared().expect_readers();
        Cursor::transient(self.shared().cursor_context(), name, start)
    }

    /// Deletes a stored cursor.
    pub async fn delete_cursor(&self, name: &str) -> Result<(), ManagedLedgerError> {
        let Some(cursor) = self.shared().cursors.lock().get(name).cloned() else {
            return Err(ManagedLedgerError::NotFound);
        };
        cursor.delete().await?;
        self.shared().cursors.lock().remove(name);
        Ok(())
    }

    /// Estimates the bytes of the committed entries after a position.
    pub fn bytes_after(&self, position: Position) -> u64 {
        self.chain().bytes_after(position)
    }

    /// Returns the last entry before the newest entries of about `bytes` together.
    pub fn end_before_last_bytes(&self, bytes: u64) -> Position {
        self.chain().end_before_last_bytes(bytes)
    }

    /// Returns the last of the oldest entries after `after` that the broker received before `time`.
    pub async fn received_before(
        &self,
        after: Position,
        time: WallTime,
    ) -> Result<Option<Position>, ManagedLedgerError> {
        browse::received_before(self.shared(), after, time).await
    }

    /// Deletes ledgers that every stored cursor has consumed and that retention does not keep.
    /// Without stored cursors only the current ledger is needed.
    pub async fn trim(&self) -> Result<(), ManagedLedgerError> {
        let trimmed = trim::trim(self.shared(), false).await;
        if trimmed == Err(ManagedLedgerError::Fenced) {
            self.shared().record_lost();
        }
        trimmed
    }

    pub fn stats(&self) -> ManagedLedgerStats {
        let chain = self.chain();
        ManagedLedgerStats {
            storage_bytes: chain.ledgers.iter().map(|ledger| ledger.bytes).sum(),
            entries: chain.ledgers.iter().map(|ledger| ledger.entries).sum(),
            ledgers: chain.ledgers.iter().map(|l| (l.id, l.entries, l.bytes)).collect(),
            next_message_index: self.shared().record.next_index.load(Ordering::Relaxed),
            pending: self.shared().pending.load(Ordering::Relaxed),
        }
    }

    /// Returns whether the topic is a stream.
    pub fn is_stream(&self) -> bool {
        self.chain().stream.is_some()
    }

    /// Returns whether the topic takes no more messages.
    pub fn is_terminated(&self) -> bool {
        self.chain().terminated
    }

    /// Stores that the topic takes no more messages. Nothing may be pending. If the outcome is
    /// unknown, the log is given up here, and the next owner finds out.
    pub async fn terminate(&self) -> Result<(), ManagedLedgerError> {
        let shared = self.shared();
        let mut held = shared.record.lock().await;
        if shared.record.closed.load(Ordering::Acquire) {
            return Err(ManagedLedgerError::Fenced);
        }
        let mut chain = self.chain().clone();
        chain.terminated = true;
        match shared.record.write(&mut held, &chain).await {
            Ok(()) => {
                self.chain().terminated = true;
                Ok(())
            }
            Err(CasError::Conflict) => {
                shared.record_lost();
                Err(ManagedLedgerError::Fenced)
            }
            Err(CasError::Unknown(error)) => {
                let reason = format!("the topic may be terminated or not: {error}");
                shared.events.send(LedgerEvent::Deposed(reason));
                Err(ManagedLedgerError::Metadata(error))
            }
        }
    }

    /// Fails if another broker had taken the topic over before this call; the log is then fenced
    /// here too. A broker cut off from metadata does not learn of a takeover, and would serve new
    /// consumers messages that are acknowledged elsewhere. Asks the bookies of the open ledger
    /// through its writer, which needs no metadata. Without an open ledger, or if too few bookies
    /// answer, asks metadata.
    pub async fn check_owned(
        &self,
        writer: Option<Arc<LedgerWriter>>,
    ) -> Result<(), ManagedLedgerError> {
        let proof = match writer {
            Some(writer) => writer.check_fenced().await,
            None => FenceCheck::Unknown,
        };
        let owned = match proof {
            FenceCheck::NotFenced => Ok(true),
            FenceCheck::Fenced => Ok(false),
            FenceCheck::Unknown => self.shared().record.claim.is_recorded().await,
        };
        if owned == Ok(false) {
            reached!("managed ledger: a new consumer found another owner");
            let reason = "another owner has taken the topic".to_owned();
            self.shared().events.send(LedgerEvent::Deposed(reason));
            return Err(ManagedLedgerError::Fenced);
        }
        owned.map(drop)
    }

    /// Deletes a closed log: first its record, then its state and ledgers.
    pub async fn delete(&self) -> Result<(), ManagedLedgerError> {
        let shared = self.shared();
        if shared.share().is_some() {
            shared.state.delete_from_metadata().await?;
        }
        let mut ledgers = {
            let held = shared.record.lock().await;
            shared.record.claim.delete_record(held.version).await?
        };
        shared.abandon_cursors();
        shared.state.delete().await;
        ledgers.extend(self.chain().ledgers.iter().map(|ledger| ledger.id));
        ledgers.extend(shared.compaction.lock().all());
        ledgers.sort_unstable();
        ledgers.dedup();
        shared.delete_ledgers(&ledgers).await;
        Ok(())
    }
}

fn initial_mark_delete(chain: &Chain, initial: InitialPosition) -> Position {
    match initial {
        InitialPosition::Latest => chain.visible_end(),
        InitialPosition::Earliest => chain.previous_position(chain.first_position()),
        InitialPosition::At(next) => {
            chain.before(next.min(chain.next_position(chain.last_confirmed())))
        }
    }
}
