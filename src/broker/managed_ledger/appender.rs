//! The write side of a managed ledger: performs what the machine decides. Sends entries to the
//! writer of the open ledger and runs at most one rollover step at a time. Owned by the topic,
//! which passes it events and handles the result of each turn.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{AbortHandle, Abortable, BoxFuture};
use tokio::sync::oneshot;

use super::any_ledger::AnyWriter;
use super::machine::{AppendOutcome, Effect, Machine, NewEntry};
use super::outage::FULL_PAUSE;
use super::pending::Span;
use super::roll::{self, RollError};
use super::shared::{LedgerEvent, Shared};
use super::trim;
use crate::broker::policies::Retention;
use crate::broker::reserve::LEDGER_BYTES_WHILE_FULL;
use crate::domain::{EntryId, Instant, LedgerId, Position, Priority, StorageFull, WallTime};
use crate::ledger::{AppendRefused, ClosedLedger, LedgerWriter, WriterEnd};
use crate::runtime::prefetch;
use crate::{invariant, reached};

/// The ledgers of a topic whose ledgers are as long as its retention, with the one that is about to go.
const RETAINED_LEDGERS: usize = 3;

/// The result of a rollover step.
pub(in crate::broker) enum RollStep {
    /// The end of the current ledger is decided.
    Ended(Result<ClosedLedger, RollError>),
    /// The next ledger is listed in the record.
    Created(Result<AnyWriter, RollError>),
}

/// The result of a turn.
#[derive(Default)]
pub(in crate::broker) struct Turn {
    /// Outcomes, in the order of appending. Committed entries are already readable.
    pub(in crate::broker) outcomes: Vec<AppendOutcome>,
    /// True if entries were committed.
    pub(in crate::broker) committed: bool,
    /// A step to run; its result must be passed to [`Appender::stepped`].
    pub(in crate::broker) step: Option<Abortable<BoxFuture<'static, RollStep>>>,
    /// The reason, if another owner took the topic or storage stayed unavailable. The topic must
    /// close.
    pub(in crate::broker) fenced: Option<String>,
}

pub(in crate::broker) struct Appender {
    shared: Arc<Shared>,
    machine: Machine,
    writer: Option<AnyWriter>,
    /// The time at which the last ledger was opened.
    opened_at: Instant,
    /// The last ledger that ended here was written so fast that the next one should be the topic's own.
    is_busy: bool,
    /// The store that has refused a ledger, and the time until which messages are refused for that.
    full: Option<(StorageFull, Instant)>,
    /// Aborts the running step.
    step: Option<AbortHandle>,
    /// Raised tokens that wait for earlier entries: the sequence number to reach, and the reply.
    raising: Vec<(u64, oneshot::Sender<u64>)>,
}

impl Appender {
    pub(super) const fn new(shared: Arc<Shared>, machine: Machine) -> Self {
        Self {
            shared,
            machine,
            writer: None,
            opened_at: Instant(0),
            is_busy: false,
            full: None,
            step: None,
            raising: Vec::new(),
        }
    }

    /// Returns the writer of the open ledger if it is the topic's own, for an ownership check.
    pub(in crate::broker) fn writer(&self) -> Option<Arc<LedgerWriter>> {
        self.writer.as_ref()?.own().cloned()
    }

    /// Returns the time of the next turn that is due without an event.
    pub(in crate::broker) fn next_deadline(&self) -> Option<Instant> {
        self.machine.next_deadline()
    }

    /// Returns the number of entries without an outcome.
    pub(in crate::broker) fn pending(&self) -> usize {
        self.machine.pending()
    }

    pub(in crate::broker) fn append(&mut self, entries: Vec<NewEntry>, wall: WallTime) {
        let context = &self.shared.context;
        self.full.take_if(|(_, until)| context.runtime.clock.now() >= *until);
        // A message that only one bookie accepts would be recovered into the reserves of the others.
        let priority = self.shared.record.claim.store.priority;
        let bookies = match context.ledgers.has_full_bookie() {
            true => context.ledgers.check_space(self.shared.quorum(), priority).err(),
            false => None,
        };
        self.machine.refuse_messages(bookies.or(self.full.map(|(full, _)| full)));
        self.machine.append(entries, wall);
    }

    pub(in crate::broker) fn prefetch(&mut self) {
        self.machine.prefetch();
        prefetch(&self.shared.end);
        prefetch(&self.shared.pending);
        prefetch(&*self.shared.chain);
        prefetch(&self.shared.record.next_index);
        self.writer.as_ref().and_then(AnyWriter::own).inspect(|writer| writer.prefetch());
    }

    /// Frees the memory reserved for later entries, which may never come.
    pub(in crate::broker) fn shrink(&mut self) {
        self.machine.shrink();
        self.shared.chain.lock().ledgers.shrink_to_fit();
    }

    /// Rolls the current ledger early if all earlier ones are deleted: then this one will probably be
    /// deleted as soon as it ends.
    pub(in crate::broker) fn roll_early_if_consumed(&mut self) {
        let config = &self.shared.context.config;
        if self.shared.chain.lock().ledgers.len() == 1 {
            self.machine
                .limit_age(config.consumed_ledger_age_max, config.consumed_ledger_bytes_min);
        }
    }

    /// Keeps the current ledger within the limits of retention, unless a subscription holds earlier ones.
    pub(in crate::broker) fn roll_early_for(&mut self, retention: Retention) {
        if self.shared.chain.lock().ledgers.len() <= RETAINED_LEDGERS {
            self.machine.limit_age(retention.time().unwrap_or(Duration::MAX), 0);
            self.machine.limit_age(Duration::ZERO, retention.bytes().unwrap_or(u64::MAX));
        }
    }

    /// Rolls the last ledger while bookies are full, if that may free space. Returns whether the topic should
    /// be trimmed again soon.
    pub(in crate::broker) fn roll_early_if_full(&mut self) -> bool {
        if !self.shared.context.ledgers.space(self.shared.quorum()).is_full() {
            return false;
        }
        let (last, all) = {
            let chain = self.shared.chain.lock();
            let sizes = chain.ledgers.iter().map(|ledger| ledger.bytes);
            (sizes.clone().next_back().unwrap_or(0), sizes.sum::<u64>())
        };
        let rolls =
            last >= LEDGER_BYTES_WHILE_FULL || (last > 0 && trim::needs_no_ledger(&self.shared));
        if rolls {
            reached!("managed ledger: rolled to free space");
            self.machine.roll();
        }
        rolls || all >= LEDGER_BYTES_WHILE_FULL
    }

    /// Fails if bookies have no room even for the state of consumers.
    pub(in crate::broker) fn check_reserve(&self) -> Result<(), StorageFull> {
        let context = &self.shared.context;
        context.ledgers.check_space(context.config.cursor_quorum, Priority::High)
    }

    pub(in crate::broker) fn take(&mut self, event: LedgerEvent) {
        match event {
            LedgerEvent::Confirmed(ledger, up_to) => self.machine.confirmed(ledger, up_to),
            LedgerEvent::WriterEnded(ledger, reason) => {
                self.machine.writer_ended(ledger, reason == WriterEnd::Fenced);
            }
            LedgerEvent::Deposed(reason) => self.machine.fence(&reason),
            // The reply is dropped if the log has ended: the token was not raised here.
            LedgerEvent::TokenRaised(token, reply) if !self.machine.has_ended() => {
                self.raising.push((self.machine.raise_token(token), reply));
            }
            LedgerEvent::TokenRaised(..) => {}
        }
    }

    /// Takes the result of a rollover step.
    pub(in crate::broker) fn stepped(&mut self, step: RollStep, now: Instant) {
        self.step = None;
        if self.machine.has_ended() {
            return;
        }
        match step {
            RollStep::Ended(Ok(closed)) => {
                self.writer = None;
                let (entries, age) = (closed.last_entry.next().0 as u64, now.since(self.opened_at));
                self.is_busy =
                    self.shared.context.config.sharing.is_busy(entries, closed.length, age);
                self.machine.ledger_ended(closed.last_entry, now);
                let wall = self.shared.context.runtime.clock.wall();
                let undecided = self.machine.first_undecided();
                let mut chain = self.shared.chain.lock();
                // Consumers could read these entries before their outcomes are handled, so messages in
                // transactions are hidden now.
                chain.undecided = chain.undecided.or(undecided);
                chain.next_index = self.machine.first_pending_index();
                chain.update_last(|last| roll::mark_closed(last, &closed, wall));
            }
            RollStep::Created(Ok(writer)) => {
                self.machine.opened(writer.ledger(), now);
                let listed = self.shared.chain.lock().next_number();
                let begins = self.machine.first_number();
                invariant!(
                    begins.is_none_or(|first| first == listed),
                    "ledger {} is listed from number {listed} and begins with {begins:?}",
                    writer.ledger()
                );
                (self.writer, self.opened_at) = (Some(writer), now);
            }
            RollStep::Created(Err(RollError::Full(full, priority))) => {
                self.machine.storage_full(full, priority, self.shared.context.runtime.clock.wall());
                self.full = Some((full, now + FULL_PAUSE));
            }
            RollStep::Ended(Err(error)) | RollStep::Created(Err(error)) => {
                self.machine.fence(&error.to_string());
            }
        }
    }

    /// Sends appended entries to the open ledger and performs the machine's effects.
    pub(in crate::broker) fn turn(&mut self, now: Instant) -> Turn {
        if let Some(writer) = &mut self.writer {
            let payloads = self.machine.sendable(now);
            let count = payloads.len();
            if count > 0 {
                match writer.append(payloads, self.machine.priority()) {
                    Ok(first) => self.machine.sent(first, count),
                    // Sent after the next confirmation, or the writer's end is already queued.
                    Err(AppendRefused::WindowFull(_) | AppendRefused::Ended(_)) => {}
                }
                if writer.ends_early() {
                    self.machine.limit_age(Duration::ZERO, 0);
                }
            }
        }
        let mut turn = Turn::default();
        for effect in self.machine.poll(now) {
            self.perform(effect, &mut turn);
        }
        self.answer_raised();
        self.shared.pending.store(self.machine.pending() as u64, Ordering::Relaxed);
        let next_index = self.machine.first_pending_index();
        self.shared.record.next_index.store(next_index, Ordering::Relaxed);
        let retry_at = self.machine.outage_retry_at().map_or(0, |at| at.0);
        self.shared.outage_retry_at.store(retry_at, Ordering::Relaxed);
        turn
    }

    /// Answers raised tokens once every earlier entry is committed or refused.
    fn answer_raised(&mut self) {
        if self.machine.has_ended() {
            self.raising.clear();
        }
        if self.raising.is_empty() {
            return;
        }
        let committed = self.shared.chain.lock().next_number();
        for (number, reply) in std::mem::take(&mut self.raising) {
            // Numbers of refused entries are assigned again.
            let number = number.min(self.machine.next_number());
            if number <= committed {
                let _ = reply.send(number);
            } else {
                self.raising.push((number, reply));
            }
        }
    }

    fn perform(&mut self, effect: Effect, turn: &mut Turn) {
        match effect {
            Effect::Committed { ledger, first, payloads, span, undecided } => {
                self.commit(ledger, first, payloads, span, undecided);
                turn.committed = true;
            }
            Effect::Outcomes(outcomes) if turn.outcomes.is_empty() => turn.outcomes = outcomes,
            Effect::Outcomes(outcomes) => turn.outcomes.extend(outcomes),
            Effect::Fenced(reason) => {
                self.shared.close_for_good();
                self.shared.abandon_cursors();
                self.abort_step();
                self.writer = None;
                turn.fenced = Some(reason);
            }
            Effect::CloseLedger(ledger) => self.end_ledger(ledger, self.writer.clone(), turn),
            Effect::RecoverLedger(ledger) => self.end_ledger(ledger, None, turn),
            Effect::Create => {
                let shared = Arc::clone(&self.shared);
                let (first_index, is_busy) = (self.machine.first_pending_index(), self.is_busy);
                let priority = self.machine.priority();
                self.start_step(turn, async move {
                    RollStep::Created(
                        roll::create_next(&shared, first_index, is_busy, priority).await,
                    )
                });
            }
        }
    }

    fn commit(
        &self,
        ledger: LedgerId,
        first: EntryId,
        payloads: Vec<bytes::Bytes>,
        Span { publish_min, publish_max, end_index }: Span,
        undecided: Option<EntryId>,
    ) {
        let bytes: usize = payloads.iter().map(bytes::Bytes::len).sum();
        let count = payloads.len() as u64;
        // Inserted before the entries become readable, so that readers at the tail find them in
        // the cache.
        if self.shared.has_readers.load(Ordering::Relaxed) {
            self.shared.context.cache.insert(ledger, first, payloads);
        }
        let mut chain = self.shared.chain.lock();
        if let Some(entry) = undecided {
            chain.undecided.get_or_insert(Position::new(ledger, entry));
        }
        chain.update_last(|last| {
            if last.id != ledger {
                return;
            }
            if !last.closed {
                last.entries = first.0 as u64 + count;
                last.bytes += bytes as u64;
            }
            last.publish_min = Some(last.publish_min.map_or(publish_min, |m| m.min(publish_min)));
            last.publish_max = last.publish_max.max(Some(publish_max));
        });
        chain.next_index = chain.next_index.max(end_index);
        let next_number = chain.next_number();
        drop(chain);
        self.shared.end.update(|end| *end = end.and(Some(next_number)));
    }

    fn end_ledger(&mut self, ledger: LedgerId, writer: Option<AnyWriter>, turn: &mut Turn) {
        let shared = Arc::clone(&self.shared);
        self.start_step(turn, async move {
            RollStep::Ended(roll::end_ledger(&shared, ledger, writer).await)
        });
    }

    fn start_step(
        &mut self,
        turn: &mut Turn,
        step: impl Future<Output = RollStep> + Send + 'static,
    ) {
        invariant!(self.step.is_none(), "two rollover steps of {} at once", self.shared.name);
        let (abort, registration) = AbortHandle::new_pair();
        self.step = Some(abort);
        let step: BoxFuture<'static, RollStep> = Box::pin(step);
        turn.step = Some(Abortable::new(step, registration));
    }

    fn abort_step(&mut self) {
        if let Some(step) = self.step.take() {
            step.abort();
        }
    }

    /// Returns whether the next message index is certain. With pending entries only the next owner learns
    /// which of them are stored.
    fn is_next_index_known(&self) -> bool {
        self.machine.pending() == 0
    }

    /// Accepts no more entries. The next turn returns the outcomes of all pending ones. The returned
    /// job closes the current ledger, so that the next owner need not recover it, and stores the
    /// cursors.
    pub(in crate::broker) fn close(&mut self) -> impl Future<Output = ()> + Send + use<> {
        self.shared.close_for_good();
        self.abort_step();
        let fenced = self.machine.has_ended();
        let is_known = self.is_next_index_known();
        self.machine.close();
        let writer = self.writer.take().filter(|_| !fenced);
        let shared = Arc::clone(&self.shared);
        async move {
            if let Some(writer) = writer {
                roll::close_last(&shared, &writer, is_known).await;
            }
            let cursors: Vec<_> = shared.cursors.lock().values().cloned().collect();
            for cursor in cursors {
                cursor.close().await;
            }
            shared.state.close().await;
            if let Some(share) = shared.share() {
                share.store_note().await;
            }
        }
    }
}

impl Drop for Appender {
    /// Ends the cursors' tasks with the topic.
    fn drop(&mut self) {
        self.shared.abandon_cursors();
    }
}
