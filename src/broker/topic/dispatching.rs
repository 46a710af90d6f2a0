//! Performs the effects of the dispatch machines: reads, deliveries, retries.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{AbortHandle, Abortable, BoxFuture, FutureExt};

use super::job::Finished;
use super::read::{
    PendingRead, ReadAnswer, SubscriptionIdentity, read_compacted, read_new, read_replay,
};
use super::task::TopicTask;
use super::throttle::Allowance;
use crate::broker::cursor::EntryState;
use crate::broker::dispatch::{Assigned, ConsumerKey, Effect, EntryInfo, Event, Part, ReadId};
use crate::broker::managed_ledger::{ManagedLedgerError, StoredEntry};
use crate::broker::messages::{AckRequest, AckTarget, AckType, Delivery, Outline};
use crate::broker::subscription::Subscription;
use crate::domain::{Instant, WallTime};
use crate::reached;

/// Time limit of a read; after that it is cancelled and requested again.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause after a failed read.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The longest wait for delayed messages without a look at the wall clock, which may be set forward.
const CLOCK_CHECK: Duration = Duration::from_secs(10);
/// Reads completed from memory within one turn, per event of a subscription.
const INLINE_READS_MAX: usize = 4;

/// The content of a subscription's last read, until it is delivered.
#[derive(Default)]
struct ReadContent {
    entries: Vec<StoredEntry>,
    /// Bit sets of partly acknowledged batches, by index of the entry.
    ack_sets: BTreeMap<usize, Vec<u64>>,
}

impl TopicTask {
    /// Passes an event to every subscription.
    pub(super) fn drive_all(&mut self, event: &Event) {
        let names: Vec<Arc<str>> = self.subscriptions.keys().cloned().collect();
        for name in names {
            self.drive(&name, event.clone());
        }
    }

    /// Passes an event to a subscription's machine and performs the effects; continues as long as
    /// reads complete from memory.
    pub(super) fn drive(&mut self, name: &str, event: Event) {
        self.drive_with(name, event, ReadContent::default());
    }

    fn drive_with(&mut self, name: &str, mut event: Event, mut content: ReadContent) {
        for round in 0..=INLINE_READS_MAX {
            let Some(read) = self.perform(name, event, &mut content) else { return };
            let inline = round < INLINE_READS_MAX;
            let Some((id, result)) = self.start_read(name, read, inline) else { return };
            (event, content) = self.read_event(name, id, result);
        }
    }

    /// Performs an event's effects and returns the read to start, if any.
    fn perform(&mut self, name: &str, event: Event, content: &mut ReadContent) -> Option<Effect> {
        let wall = self.wall;
        let subscription = self.subscriptions.get_mut(name)?;
        let mut effects = VecDeque::from(subscription.machine.on(event, wall));
        let mut held = None;
        while let Some(effect) = effects.pop_front() {
            let subscription = self.subscriptions.get_mut(name)?;
            match effect {
                Effect::Read { .. } | Effect::ReadReplay { .. } => held = Some(effect),
                Effect::CancelRead { id } => {
                    // Cancelled before it was started, because a delivery filled the last
                    // connection.
                    if held.as_ref().is_some_and(|read| read_id(read) == Some(id)) {
                        held = None;
                    } else {
                        let identity = identity(subscription);
                        self.reads.abort(&identity, id);
                    }
                }
                Effect::Deliver { consumer, epoch, entries } => {
                    let now = self.now;
                    let (has_room, messages, bytes) =
                        deliver(subscription, consumer, epoch, &entries, content, (now, wall));
                    self.shared.delivered.add(messages, bytes);
                    subscription.dispatch_limit.take(messages, bytes, now);
                    if let Some(throttle) = self.throttle.used() {
                        throttle.dispatch.take(messages, bytes, now);
                    }
                    if !has_room {
                        let event = Event::Room { consumer, has_room };
                        effects.extend(subscription.machine.on(event, wall));
                    }
                }
                Effect::Acknowledge { positions } => {
                    let target = |position| AckTarget { position, ack_set: None };
                    let targets = positions.into_iter().map(target).collect();
                    let request = AckRequest { ack_type: AckType::Individual, targets };
                    drop(subscription.cursor.acknowledge(request));
                }
                Effect::ActiveChanged { consumer, is_active } => {
                    if let Some(consumer) = subscription.consumers.get(&consumer) {
                        consumer.sink.active_changed(is_active);
                    }
                }
                Effect::RetryLater => subscription.retry_at = Some(self.now + RETRY_DELAY),
            }
        }
        held
    }

    /// Starts a read and returns its result if it completes at once.
    fn start_read(
        &mut self,
        name: &str,
        read: Effect,
        inline: bool,
    ) -> Option<(ReadId, Result<ReadAnswer, ManagedLedgerError>)> {
        let identity = identity(self.subscriptions.get(name)?);
        let ledger = self.ledger.clone();
        let unread = self.unread(name, &read);
        let Allowance { from, entries, bytes } = self.allowance(name);
        let allowed_from = from.filter(|_| unread.is_empty());
        let (id, mut work): (_, BoxFuture<'static, _>) = match read {
            _ if !unread.is_empty() => {
                reached!("topic: messages passed over without reading them");
                let answer = ReadAnswer { unread, ..ReadAnswer::default() };
                (read_id(&read)?, Box::pin(std::future::ready(Ok(answer))))
            }
            Effect::Read { id, from, entries_max } => {
                let count = entries_max.min(entries);
                (
                    id,
                    match self.compacted_source(name, from) {
                        None => Box::pin(read_new(ledger, from, count, bytes)),
                        Some(begun) => Box::pin(read_compacted(ledger, begun, from, count, bytes)),
                    },
                )
            }
            Effect::ReadReplay { id, mut positions } => {
                positions.truncate(usize::try_from(entries).unwrap_or(usize::MAX));
                (id, Box::pin(read_replay(ledger, positions, bytes)))
            }
            _ => return None,
        };
        if let Some(at) = allowed_from {
            reached!("topic: a delivery waits for the rate limit");
            let waiting = self.clock.sleep_until(at);
            work = Box::pin(async move {
                waiting.await;
                work.await
            });
        } else if inline {
            if let Some(result) = (&mut work).now_or_never() {
                return Some((id, result));
            }
        } else {
            self.yield_wanted = true;
        }
        let (abort, registration) = AbortHandle::new_pair();
        let deadline = allowed_from.unwrap_or(self.now) + READ_TIMEOUT;
        self.reads.0.insert((identity.clone(), id), PendingRead { deadline, abort });
        self.jobs.push(Box::pin(async move {
            match Abortable::new(work, registration).await {
                Ok(result) => Finished::Read { subscription: identity, id, result },
                Err(_) => Finished::Nothing,
            }
        }));
        None
    }

    /// Handles a read that had to wait.
    pub(super) fn read_finished(
        &mut self,
        subscription: &SubscriptionIdentity,
        id: ReadId,
        result: Result<ReadAnswer, ManagedLedgerError>,
    ) {
        self.reads.0.remove(&(subscription.clone(), id));
        if !self.is_current(subscription) {
            return;
        }
        let name = Arc::clone(&subscription.name);
        let (event, content) = self.read_event(&name, id, result);
        self.drive_with(&name, event, content);
    }

    /// Returns whether the subscription still exists, and not a later one of the same name.
    pub(super) fn is_current(&self, subscription: &SubscriptionIdentity) -> bool {
        self.subscriptions
            .get(&subscription.name)
            .is_some_and(|current| current.number == subscription.number)
    }

    fn read_event(
        &mut self,
        name: &str,
        id: ReadId,
        result: Result<ReadAnswer, ManagedLedgerError>,
    ) -> (Event, ReadContent) {
        let mut answer = match result {
            Ok(answer) => answer,
            Err(error) => {
                reached!("topic: a read for dispatch failed");
                tracing::warn!(topic = %self.shared.name, subscription = name, %error, "read failed");
                return (Event::ReadFailed { id }, ReadContent::default());
            }
        };
        if !answer.gone.is_empty() {
            tracing::warn!(
                topic = %self.shared.name, subscription = name, entries = answer.gone.len(),
                "entries to redeliver are no longer stored"
            );
        }
        StoredEntry::limit_conversion(&mut answer.entries);
        self.storing.read.add(answer.entries.len() as u64, 0, self.now);
        let mut content = ReadContent { entries: answer.entries, ack_sets: BTreeMap::new() };
        let hidden = self.ledger.isolate(&mut content.entries);
        let mut infos = Vec::with_capacity(content.entries.len());
        let delays = self.policies.delays();
        if let Some(subscription) = self.subscriptions.get(name) {
            let unread = answer.unread.iter().map(|at| self.describe_unread(subscription, *at));
            infos.extend(unread);
            let positions = content.entries.iter().map(|entry| entry.position);
            let states = subscription.cursor.entry_states(positions);
            let mut times = self.delays.times.lock();
            for (index, (entry, state)) in content.entries.iter().zip(states).enumerate() {
                let mut remaining = Subscription::remaining(&state, entry.message_count);
                let kept = answer.kept.remove(&index);
                if let Some(open) = open_messages(state, kept) {
                    // Clients count only these messages against their permits.
                    remaining = remaining.min(open.iter().map(|word| word.count_ones()).sum());
                    content.ack_sets.insert(index, open);
                }
                let attributes = entry.attributes;
                let deliver_at = attributes.deliver_at.filter(|_| delays).map(WallTime);
                if let Some(due) = deliver_at.filter(|due| *due > self.wall)
                    && remaining > 0
                    && subscription.is_shared()
                {
                    times.insert(entry.position, due);
                }
                infos.push(EntryInfo {
                    position: entry.position,
                    remaining,
                    // All parts of a message without a key go to one consumer.
                    key_hash: attributes.key_hash.or(attributes.part_of),
                    deliver_at,
                    part: Part::of(attributes),
                    is_hidden: hidden.contains(&entry.position),
                });
            }
        }
        self.store_delays(false);
        (Event::ReadDone { id, entries: infos, gone: answer.gone }, content)
    }

    /// Returns the time of the next look at delayed messages.
    pub(super) fn next_due(&self) -> Option<Instant> {
        let due = self.subscriptions.values().filter_map(|one| one.machine.next_due()).min()?;
        let ahead = Duration::from_millis(due.0.saturating_sub(self.wall.0));
        Some(self.now + ahead.min(CLOCK_CHECK))
    }

    /// Cancels reads past their deadline, retries failed ones and delivers what is due.
    pub(super) fn dispatch_on_time(&mut self) {
        let now = self.now;
        let late: Vec<_> = self
            .reads
            .0
            .iter()
            .filter(|(_, read)| read.deadline <= now)
            .map(|(key, _)| key.clone())
            .collect();
        for (subscription, id) in late {
            reached!("topic: a read for dispatch timed out");
            self.reads.abort(&subscription, id);
            if self.is_current(&subscription) {
                self.drive(&subscription.name, Event::ReadFailed { id });
            }
        }
        let due: Vec<_> = self
            .subscriptions
            .values_mut()
            .filter(|one| one.retry_at.is_some_and(|at| at <= now))
            .map(|one| {
                one.retry_at = None;
                Arc::clone(&one.name)
            })
            .collect();
        for name in due {
            self.drive(&name, Event::Retry);
        }
        let wall = self.wall;
        let all = self.subscriptions.values();
        let due = all.filter(|one| one.machine.next_due().is_some_and(|at| at <= wall));
        let due: Vec<_> = due.map(|one| Arc::clone(&one.name)).collect();
        for name in due {
            self.drive(&name, Event::Due);
        }
    }
}

/// Returns the messages of a batch to deliver, as a bit set; `None` for all. `kept`: those that
/// compaction has left.
fn open_messages(state: EntryState, kept: Option<Vec<u64>>) -> Option<Vec<u64>> {
    match (state, kept) {
        (EntryState::Partly(open), Some(kept)) => {
            Some(open.iter().zip(&kept).map(|(open, kept)| open & kept).collect())
        }
        (EntryState::Partly(open), None) => Some(open),
        (_, kept) => kept,
    }
}

pub(super) fn identity(subscription: &Subscription) -> SubscriptionIdentity {
    SubscriptionIdentity { name: Arc::clone(&subscription.name), number: subscription.number }
}

const fn read_id(read: &Effect) -> Option<ReadId> {
    match read {
        Effect::Read { id, .. } | Effect::ReadReplay { id, .. } => Some(*id),
        _ => None,
    }
}

/// Delivers entries to a consumer's sink. Returns whether its connection has room for more, and the
/// number of messages and bytes delivered.
fn deliver(
    subscription: &mut Subscription,
    key: ConsumerKey,
    epoch: Option<u64>,
    entries: &[Assigned],
    content: &mut ReadContent,
    (now, wall): (Instant, WallTime),
) -> (bool, u64, u64) {
    let Some(consumer) = subscription.consumers.get_mut(&key) else { return (true, 0, 0) };
    let (mut messages, mut bytes, mut redelivered) = (0_u64, 0_u64, 0_u64);
    let mut deliveries = Vec::with_capacity(entries.len());
    let mut outlines = consumer.sink.wants_outlines().then(Vec::new);
    for assigned in entries {
        let Some(entry) = content.entries.get_mut(assigned.index) else { continue };
        messages += u64::from(entry.message_count);
        bytes += entry.client_bytes.len() as u64;
        if assigned.redelivery_count > 0 {
            redelivered += u64::from(entry.message_count);
        }
        let ack_set = content.ack_sets.remove(&assigned.index);
        if let Some(compacted) = subscription.compacted.as_mut().filter(|_| subscription.durable) {
            compacted.order.delivered(entry.position, ack_set.as_ref());
        }
        if let Some(outlines) = &mut outlines {
            let StoredEntry { position, attributes, .. } = *entry;
            let (indexes, bytes) = (entry.first_index..entry.end_index(), entry.client_bytes.len());
            outlines.push(Outline { position, indexes, ack_set, attributes, bytes });
            continue;
        }
        deliveries.push(Delivery {
            position: entry.position,
            redelivery_count: assigned.redelivery_count,
            ack_set,
            message_count: entry.message_count,
            consumer_epoch: epoch,
            client_bytes: entry.take_pulsar_bytes(),
        });
    }
    consumer.entries += outlines.as_ref().map_or(deliveries.len(), Vec::len) as u64;
    consumer.outward.add(messages, bytes, now);
    consumer.seen.consumed = wall;
    if redelivered > 0 {
        consumer.redelivered.add(redelivered, 0, now);
        subscription.redelivered.add(redelivered, 0, now);
    }
    match outlines {
        Some(outlines) => consumer.sink.outline(outlines),
        None => consumer.sink.deliver(deliveries),
    }
    let has_room = consumer.sink.has_room();
    subscription.note_delivered(messages, bytes, now, wall);
    (has_room, messages, bytes)
}
