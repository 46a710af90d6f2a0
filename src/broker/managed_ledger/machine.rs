//! Decisions about appends: the order of entries, the ledger each one goes to, rollover, and the
//! outcome of entries whose writer failed. Pure: events in, effects out.
//!
//! ```text
//!  Idle --entry--> Creating --opened--> Open --full and drained / writer ended--> Ending --ended--> Idle
//!  any --fenced--> Fenced      any --close--> Closed
//! ```
//! Nothing is sent to a ledger before the record lists it. No entry is sent to the next ledger
//! before the end of the previous one is decided, so an entry with unknown outcome is never stored
//! twice.
//!
//! While ledgers fail without storing anything, new ones are created at growing intervals, and entries
//! that wait too long are refused. If storage is known to be full, messages are refused at once.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::{Bytes, BytesMut};

pub use super::effect::{Effect, MachineLimits};
use super::outage::{
    OUTAGE_LEDGERS_MIN, Outage, RETRY_PAUSE_MAX, RETRY_PAUSE_MIN, STORAGE_WAIT_MAX,
};
pub use super::pending::{AppendOutcome, NewEntry};
use super::pending::{Pending, Span};
use crate::broker::entry_header::EntryHeader;
use crate::broker::messages::PublishError;
use crate::domain::{
    EntryId, FormatLevel, Instant, LedgerId, Position, Priority, StorageFull, WallTime,
};
use crate::{invariant, reached};

/// Entries of one turn share allocations of this size, so an entry kept for long retains no more
/// memory than this.
const SHARED_BYTES_MAX: usize = 64 * 1024;

fn stored_bytes(entry: &NewEntry) -> usize {
    EntryHeader::LENGTH_MAX + entry.publish.client_bytes.len()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Idle,
    Creating,
    Open,
    /// The end of the current ledger is being decided.
    Ending {
        /// True if its writer failed.
        failed: bool,
    },
    Fenced,
    Closed,
}

struct Current {
    ledger: LedgerId,
    /// The sequence number of the ledger's first entry.
    first_number: u64,
    confirmed: EntryId,
    entries: u64,
    bytes: u64,
    opened_at: Instant,
    age_max: Duration,
}

pub struct Machine {
    limits: MachineLimits,
    state: State,
    queue: VecDeque<Pending>,
    /// Entries at the front of the queue that are sent or refused.
    handled: usize,
    current: Option<Current>,
    outage: Option<Outage>,
    /// The priority of messages.
    priority: Priority,
    /// Set while messages are refused on arrival.
    full: Option<StorageFull>,
    /// The next ledger is created even if no entry waits.
    wants_ledger: bool,
    next_index: u64,
    /// The sequence number of the next accepted entry.
    next_number: u64,
    token: u64,
    /// The format level of written headers.
    level: FormatLevel,
    effects: Vec<Effect>,
}

impl Machine {
    /// Creates a machine without a ledger. The first entry makes it request one.
    pub fn new(limits: MachineLimits, next_index: u64) -> Self {
        Self {
            limits,
            state: State::Idle,
            queue: VecDeque::new(),
            handled: 0,
            current: None,
            outage: None,
            priority: Priority::Normal,
            full: None,
            wants_ledger: false,
            next_index,
            next_number: 0,
            token: 0,
            level: FormatLevel::NEWEST,
            effects: Vec::new(),
        }
    }

    /// Sets the format level of written headers.
    pub fn writing(self, level: FormatLevel) -> Self {
        Self { level, ..self }
    }

    /// Sets the next sequence number and the fencing token, as recorded.
    pub fn numbered(self, next_number: u64, token: u64) -> Self {
        Self { next_number, token, ..self }
    }

    pub fn with_priority(self, priority: Priority) -> Self {
        Self { priority, ..self }
    }

    /// Returns the priority of the entries without an outcome. The ends of transactions, and a ledger
    /// without entries, may use the reserve.
    pub fn priority(&self) -> Priority {
        if self.queue.iter().any(Pending::is_message) { self.priority } else { Priority::High }
    }

    /// Raises the fencing token to one already in the record; it never decreases. Returns the
    /// sequence number below which entries may have been accepted under a lower token.
    pub fn raise_token(&mut self, token: u64) -> u64 {
        self.token = self.token.max(token);
        self.next_number
    }

    /// Returns the sequence number of the current ledger's first entry.
    pub fn first_number(&self) -> Option<u64> {
        self.current.as_ref().map(|current| current.first_number)
    }

    fn first_unsent(&self) -> Option<&Pending> {
        self.queue.range(self.handled..).find(|pending| pending.entry.refused.is_none())
    }

    /// Returns the sequence number of the first unsent entry, where the next ledger begins.
    fn first_pending_number(&self) -> u64 {
        self.first_unsent().map_or(self.next_number, |pending| pending.number)
    }

    /// Returns the index of the first unsent message, where the next ledger begins.
    pub fn first_pending_index(&self) -> u64 {
        self.first_unsent().map_or(self.next_index, |pending| pending.first_index)
    }

    /// Returns the index of the next message.
    pub fn next_index(&self) -> u64 {
        self.next_index
    }

    /// Returns the sequence number of the next accepted entry.
    pub fn next_number(&self) -> u64 {
        self.next_number
    }

    /// Returns the number of entries without an outcome.
    pub fn pending(&self) -> usize {
        self.queue.len()
    }

    /// Returns whether the log was fenced or closed.
    pub fn has_ended(&self) -> bool {
        matches!(self.state, State::Fenced | State::Closed)
    }

    /// Returns the time at which [`Self::poll`] must be called even without an event.
    pub fn next_deadline(&self) -> Option<Instant> {
        let outage = self.outage.filter(|_| self.state == State::Idle && !self.queue.is_empty());
        outage.map(|outage| outage.retry_at)
    }

    /// Returns the time of the next attempt if several ledgers in a row have stored nothing.
    pub fn outage_retry_at(&self) -> Option<Instant> {
        let outage = self.outage.filter(|outage| outage.ledgers >= OUTAGE_LEDGERS_MIN)?;
        Some(outage.retry_at)
    }

    pub fn shrink(&mut self) {
        self.queue.shrink_to_fit();
    }

    pub fn prefetch(&mut self) {
        crate::runtime::prefetch_queue(&mut self.queue);
    }

    /// Accepts or refuses entries. `wall` is the broker time written to their headers.
    pub fn append(&mut self, entries: Vec<NewEntry>, wall: WallTime) {
        let level = self.level;
        let mut memory = BytesMut::new();
        let mut left: usize = entries.iter().map(stored_bytes).sum();
        for mut entry in entries {
            let stored = stored_bytes(&entry);
            let refusal = self.refusal(&entry);
            if let Some(refusal) = refusal {
                if let Some(session) = &entry.publish.terms.session {
                    session.break_off();
                }
                entry.refused = Some(refusal);
                left -= stored;
                self.queue.push_back(Pending::new(entry));
                continue;
            }
            if memory.capacity() < stored {
                memory = BytesMut::with_capacity(left.min(SHARED_BYTES_MAX).max(stored));
            }
            left -= stored;
            let header = EntryHeader {
                is_batch: entry.publish.is_batch,
                message_count: entry.publish.message_count.max(1),
                first_index: self.next_index,
                broker_time: wall,
                publish_time: entry.publish.publish_time,
                attributes: entry.publish.attributes,
            };
            let payload = header.store_in(&mut memory, &entry.publish.client_bytes, level);
            self.queue.push_back(Pending {
                number: self.next_number,
                first_index: self.next_index,
                payload,
                ..Pending::new(entry)
            });
            self.next_index += u64::from(header.message_count);
            self.next_number += 1;
        }
    }

    /// Returns the reason to refuse an entry, if any. The refusal is answered in order, so that a
    /// reported end of the log is committed by the time the client learns it.
    fn refusal(&self, entry: &NewEntry) -> Option<PublishError> {
        if entry.refused.is_some() {
            return entry.refused.clone();
        }
        if self.has_ended() {
            return Some(PublishError::TopicMoved);
        }
        if self.queue.len() >= self.limits.pending_max {
            reached!("managed ledger: too many entries pending");
            return Some(PublishError::TooManyPending);
        }
        if let Some(full) = self.full.filter(|_| entry.publish.attributes.commits.is_none()) {
            return Some(PublishError::Full(full));
        }
        let terms = &entry.publish.terms;
        if terms.session.as_ref().is_some_and(|session| session.is_broken()) {
            return Some(PublishError::SessionBroken);
        }
        if terms.token.is_some_and(|token| token != self.token) {
            reached!("managed ledger: an append with another token");
            return Some(PublishError::StaleToken { current: self.token });
        }
        let next = self.next_number;
        if terms.expected.is_some_and(|expected| expected != next) {
            return Some(PublishError::WrongNumber { next });
        }
        None
    }

    /// Returns the payloads that may be sent to the current ledger now.
    pub fn sendable(&self, now: Instant) -> Vec<Bytes> {
        let Some(current) = &self.current else { return Vec::new() };
        if self.state != State::Open || self.is_full(now) {
            return Vec::new();
        }
        let (mut entries, mut bytes) = (current.entries, current.bytes);
        let mut payloads = Vec::with_capacity(self.queue.len() - self.handled);
        for pending in self.queue.range(self.handled..) {
            if entries >= self.limits.entries_max || bytes >= self.limits.bytes_max {
                break;
            }
            if pending.entry.refused.is_none() {
                entries += 1;
                bytes += pending.payload.len() as u64;
                payloads.push(pending.payload.clone());
            }
        }
        payloads
    }

    /// Records that the first `count` sendable entries were sent; `first` is the id of the first.
    pub fn sent(&mut self, first: EntryId, count: usize) {
        let Some(current) = &mut self.current else { return };
        invariant!(
            first.0 == current.entries as i64,
            "ledger {} numbers entry {first} where {} is next",
            current.ledger,
            current.entries
        );
        let mut entry = first;
        let end = EntryId(first.0 + count as i64);
        for pending in self.queue.range_mut(self.handled..) {
            if pending.entry.refused.is_none() {
                if entry == end {
                    break;
                }
                pending.sent = Some(entry);
                current.entries += 1;
                current.bytes += pending.payload.len() as u64;
                entry = entry.next();
            }
            self.handled += 1;
        }
    }

    /// Starts using a new ledger that the record lists.
    pub fn opened(&mut self, ledger: LedgerId, now: Instant) {
        if self.state != State::Creating {
            return;
        }
        (self.state, self.wants_ledger) = (State::Open, false);
        self.current = Some(Current {
            ledger,
            first_number: self.first_pending_number(),
            confirmed: EntryId::NONE,
            entries: 0,
            bytes: 0,
            opened_at: now,
            age_max: self.limits.age_max,
        });
    }

    /// Commits entries up to `up_to`. Late confirmations of former ledgers are ignored.
    pub fn confirmed(&mut self, ledger: LedgerId, up_to: EntryId) {
        let is_current = self.current.as_ref().is_some_and(|current| current.ledger == ledger);
        if !is_current {
            reached!("managed ledger: late news of a former ledger");
            return;
        }
        if matches!(self.state, State::Open | State::Ending { .. }) {
            self.commit(up_to);
        }
    }

    fn commit(&mut self, up_to: EntryId) {
        let Some(current) = &mut self.current else { return };
        let (ledger, first_number) = (current.ledger, current.first_number);
        let first = current.confirmed.next();
        current.confirmed = current.confirmed.max(up_to);
        let count = usize::try_from(up_to.0 - first.0 + 1).unwrap_or(0).min(self.queue.len());
        let mut outcomes = Vec::with_capacity(count);
        let mut payloads = Vec::with_capacity(count);
        let mut span = Span::EMPTY;
        let mut undecided = None;
        while let Some(head) = self.queue.front() {
            let committed = head.sent.filter(|entry| *entry <= up_to);
            if committed.is_none() && head.entry.refused.is_none() {
                break;
            }
            let Some(mut head) = self.queue.pop_front() else { break };
            self.handled = self.handled.saturating_sub(1);
            let result = match (head.entry.refused.take(), committed) {
                (None, Some(entry)) => {
                    invariant!(
                        first_number + entry.0 as u64 == head.number,
                        "entry {entry} of ledger {ledger}, which begins at {first_number}, is number {}",
                        head.number
                    );
                    span.add(&head);
                    payloads.push(std::mem::take(&mut head.payload));
                    let attributes = &head.entry.publish.attributes;
                    if attributes.transaction.is_some() && attributes.commits.is_none() {
                        undecided.get_or_insert(entry);
                    }
                    Ok(Position::new(ledger, entry))
                }
                (refused, _) => Err(refused.unwrap_or(PublishError::TopicMoved)),
            };
            outcomes.push(head.outcome(result));
        }
        if !payloads.is_empty() {
            self.outage = None;
            let committed = Effect::Committed { ledger, first, payloads, span, undecided };
            self.effects.push(committed);
        }
        if !outcomes.is_empty() {
            self.effects.push(Effect::Outcomes(outcomes));
        }
    }

    /// Returns the first message in a transaction among the committed entries whose outcomes have not been
    /// taken.
    pub fn first_undecided(&self) -> Option<Position> {
        self.effects.iter().find_map(|effect| match effect {
            Effect::Committed { ledger, undecided, .. } => {
                undecided.map(|entry| Position::new(*ledger, entry))
            }
            _ => None,
        })
    }

    /// Answers refusals at the front of the queue: everything before them is committed.
    fn answer_refused(&mut self) {
        let mut outcomes = Vec::new();
        while let Some(head) = self.queue.front_mut()
            && let Some(refused) = head.entry.refused.take()
            && let Some(head) = self.queue.pop_front()
        {
            outcomes.push(head.outcome(Err(refused)));
            self.handled = self.handled.saturating_sub(1);
        }
        if !outcomes.is_empty() {
            self.effects.push(Effect::Outcomes(outcomes));
        }
    }

    /// Handles the end of the current ledger's writer.
    pub fn writer_ended(&mut self, ledger: LedgerId, fenced: bool) {
        let is_current = self.current.as_ref().is_some_and(|current| current.ledger == ledger);
        if !is_current || self.state != State::Open {
            return;
        }
        if fenced {
            self.fence("the ledger was fenced by another owner");
        } else {
            reached!("managed ledger: a writer failed");
            self.state = State::Ending { failed: true };
            self.effects.push(Effect::RecoverLedger(ledger));
        }
    }

    /// Applies the decided end of the current ledger: entries up to it are stored, the others
    /// certainly not.
    pub fn ledger_ended(&mut self, last_entry: EntryId, now: Instant) {
        let State::Ending { failed } = self.state else { return };
        self.commit(last_entry);
        if let Some(current) = &self.current {
            invariant!(
                current.confirmed <= last_entry,
                "ledger {} closed at {last_entry} below confirmed {}",
                current.ledger,
                current.confirmed
            );
        }
        for pending in self.queue.iter_mut().take(self.handled) {
            if pending.sent.take().is_some() {
                reached!("managed ledger: entries moved to the next ledger");
            }
        }
        self.handled = 0;
        self.current = None;
        self.state = State::Idle;
        if failed && last_entry == EntryId::NONE {
            self.ledger_stored_nothing(now);
        }
    }

    /// Delays the next ledger, and refuses the waiting entries if the outage has lasted too long.
    fn ledger_stored_nothing(&mut self, now: Instant) {
        let outage = self.outage.get_or_insert(Outage { since: now, ledgers: 0, retry_at: now });
        let pause = RETRY_PAUSE_MIN * 2_u32.pow(outage.ledgers.min(8));
        outage.ledgers += 1;
        outage.retry_at = now + pause.min(RETRY_PAUSE_MAX);
        if now.since(outage.since) >= STORAGE_WAIT_MAX {
            reached!("managed ledger: entries refused in an outage");
            // None is stored, so later entries get their numbers and indexes.
            self.next_index = self.first_pending_index();
            self.next_number = self.first_pending_number();
            self.drop_queue(&PublishError::StorageUnavailable, &PublishError::StorageUnavailable);
        }
    }

    /// Handles a ledger of this priority that was not created because storage is full. Refuses the
    /// waiting messages.
    pub fn storage_full(&mut self, full: StorageFull, priority: Priority, wall: WallTime) {
        invariant!(self.state == State::Creating, "a ledger is refused in {:?}", self.state);
        reached!("managed ledger: storage is full");
        (self.state, self.outage, self.full) = (State::Idle, None, Some(full));
        // No entry was sent, so later ones get their numbers and indexes.
        (self.next_index, self.next_number) =
            (self.first_pending_index(), self.first_pending_number());
        if priority > Priority::Normal {
            self.wants_ledger = false;
            return self.drop_queue(&PublishError::Full(full), &PublishError::Full(full));
        }
        let mut entries: Vec<_> = self.queue.drain(..).map(|pending| pending.entry).collect();
        for entry in &mut entries {
            // The reported end of the log will not be committed.
            entry.refused.take_if(|refused| matches!(refused, PublishError::WrongNumber { .. }));
        }
        self.handled = 0;
        // This keeps only the ends of transactions, which have no payload.
        self.append(entries, wall);
    }

    /// Sets the reason for which new messages are refused, or accepts them again.
    pub fn refuse_messages(&mut self, full: Option<StorageFull>) {
        self.full = full;
    }

    /// Continues in a new ledger even if no entry waits, because the last ledger is never deleted.
    pub fn roll(&mut self) {
        self.wants_ledger = true;
        self.limit_age(Duration::ZERO, 0);
    }

    /// Ends the log: another owner took it, or storage stayed unavailable.
    pub fn fence(&mut self, reason: &str) {
        if self.has_ended() {
            return;
        }
        self.state = State::Fenced;
        self.abandon(reason);
        self.effects.push(Effect::Fenced(reason.to_owned()));
    }

    /// Closes the log. Entries in flight get an unknown outcome.
    pub fn close(&mut self) {
        if !self.has_ended() {
            self.state = State::Closed;
            self.abandon("the topic was closed");
        }
    }

    fn abandon(&mut self, reason: &str) {
        self.current = None;
        let unknown = PublishError::OutcomeUnknown(reason.to_owned());
        self.drop_queue(&PublishError::TopicMoved, &unknown);
    }

    /// Answers every queued entry with an error, depending on whether it was sent to a ledger.
    fn drop_queue(&mut self, unsent: &PublishError, sent: &PublishError) {
        self.handled = 0;
        let mut outcomes = Vec::with_capacity(self.queue.len());
        for mut pending in std::mem::take(&mut self.queue) {
            if let Some(session) = &pending.entry.publish.terms.session {
                session.break_off();
            }
            let error = match (pending.entry.refused.take(), pending.sent) {
                // The reported end of the log may never be committed.
                (Some(PublishError::WrongNumber { .. }), _) => unsent.clone(),
                (Some(refused), _) => refused,
                (None, Some(_)) => sent.clone(),
                (None, None) => unsent.clone(),
            };
            outcomes.push(pending.outcome(Err(error)));
        }
        if !outcomes.is_empty() {
            self.effects.push(Effect::Outcomes(outcomes));
        }
    }

    /// Lowers the age at which the current ledger is rolled over, if it has `bytes_min` bytes.
    pub fn limit_age(&mut self, age_max: Duration, bytes_min: u64) {
        if let Some(current) = self.current.as_mut().filter(|current| current.bytes >= bytes_min) {
            current.age_max = current.age_max.min(age_max);
        }
    }

    fn is_full(&self, now: Instant) -> bool {
        self.current.as_ref().is_some_and(|current| {
            current.entries > 0
                && (current.entries >= self.limits.entries_max
                    || current.bytes >= self.limits.bytes_max
                    || now.since(current.opened_at) >= current.age_max)
        })
    }

    /// Ends a turn and returns the effects to perform now.
    pub fn poll(&mut self, now: Instant) -> Vec<Effect> {
        self.answer_refused();
        let waiting = !self.queue.is_empty() || self.wants_ledger;
        match (self.state, &self.current) {
            (State::Idle, _)
                if waiting && self.outage.is_none_or(|outage| now >= outage.retry_at) =>
            {
                self.state = State::Creating;
                self.effects.push(Effect::Create);
            }
            (State::Open, Some(current))
                if waiting
                    && self.is_full(now)
                    && current.confirmed.next().0 == current.entries as i64 =>
            {
                self.effects.push(Effect::CloseLedger(current.ledger));
                self.state = State::Ending { failed: false };
            }
            _ => {}
        }
        std::mem::take(&mut self.effects)
    }
}
