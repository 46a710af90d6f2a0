//! Rate limits of a topic. Entries over the publish limit wait here, so the producer's connection
//! goes on serving its neighbours. Deliveries over a dispatch limit wait before their read.

use std::time::Duration;

use super::read::READ_BYTES_MAX;
use super::task::TopicTask;
use crate::broker::managed_ledger::machine::NewEntry;
use crate::broker::messages::{CloseReason, PublishError};
use crate::domain::Instant;
use crate::reached;

/// Entries of one producer that wait. At the limit the producer is closed after them, and sends the
/// rest when it returns: they would fill up the share of its whole connection.
const HELD_OF_PRODUCER_MAX: usize = 500;

/// The size and the earliest time of the next read for a subscription.
pub(super) struct Allowance {
    /// `None`: now.
    pub(super) from: Option<Instant>,
    pub(super) entries: u64,
    pub(super) bytes: usize,
}

/// Returns the number of messages in an entry and their size.
fn size(entry: &NewEntry) -> (u64, u64) {
    let publish = &entry.publish;
    (u64::from(publish.message_count), publish.client_bytes.len() as u64)
}

impl TopicTask {
    /// Takes over the rates of the topic's policies.
    pub(super) fn apply_rates(&mut self) {
        let now = self.now;
        let (publish, dispatch) = (self.policies.publish_rate(), self.policies.dispatch_rate());
        if publish.is_some() || dispatch.is_some() || !self.throttle.is_unused() {
            self.throttle.publish.set(publish, now);
            self.throttle.dispatch.set(dispatch, now);
        }
        if let Some(stored) = &self.shared.stored {
            stored.fetch_limit.lock().set(dispatch, now);
        }
        let rate = self.policies.subscription_dispatch_rate();
        for subscription in self.subscriptions.values_mut() {
            subscription.dispatch_limit.set(rate, now);
        }
    }

    /// Returns whether new entries may have to wait.
    pub(super) fn has_publish_limit(&self) -> bool {
        self.throttle.publish.available(self.now) != (u64::MAX, u64::MAX)
            || self.shared.tenant.has_rate()
            || !self.throttle.held.is_empty()
    }

    /// Lets new entries wait for the publish limit.
    pub(super) fn hold_entries(&mut self, entries: impl Iterator<Item = NewEntry>) {
        let was_waiting = !self.throttle.held.is_empty();
        for mut entry in entries {
            let held = self.throttle.held_of.entry(entry.producer).or_default();
            *held += 1;
            if *held > HELD_OF_PRODUCER_MAX && entry.refused.is_none() {
                reached!("topic: a producer has too many throttled entries");
                entry.refused = Some(PublishError::TooManyPending);
                entry.publish.client_bytes = bytes::Bytes::new();
                // Later entries must not overtake this one.
                self.producers.dismiss(entry.producer, CloseReason::TopicMoved);
            }
            let due = match entry.refused {
                Some(_) => self.now,
                None => {
                    let (messages, bytes) = size(&entry);
                    self.shared.tenant.admit(messages, bytes, self.now)
                }
            };
            self.throttle.held.push_back((due, entry));
            self.release_entries();
        }
        self.throttle.times += u64::from(!was_waiting && !self.throttle.held.is_empty());
    }

    /// Moves waiting entries into the turn's batch as far as the limit allows.
    pub(super) fn release_entries(&mut self) {
        if self.throttle.is_unused() {
            return;
        }
        while let Some((due, entry)) = self.throttle.held.front() {
            if entry.refused.is_none() {
                if (*due > self.now && self.shared.tenant.has_rate())
                    || self.throttle.publish.ready_at(self.now).is_some()
                {
                    return;
                }
                let (messages, bytes) = size(entry);
                self.throttle.publish.take(messages, bytes, self.now);
            }
            if let Some((_, entry)) = self.throttle.held.pop_front() {
                if let Some(held) = self.throttle.held_of.get_mut(&entry.producer) {
                    *held -= 1;
                }
                self.batch.push(entry);
            }
        }
        self.throttle.held_of.clear();
    }

    /// Refuses all waiting entries.
    pub(super) fn refuse_held(&mut self, error: &PublishError) {
        for (_, mut entry) in std::mem::take(&mut self.throttle.held) {
            entry.refused.get_or_insert_with(|| error.clone());
            self.batch.push(entry);
        }
        self.throttle.held_of.clear();
    }

    /// Returns the time at which waiting entries may continue.
    pub(super) fn next_release(&self) -> Option<Instant> {
        let (due, _) = self.throttle.held.front()?;
        let ready = self.throttle.publish.ready_at(self.now).unwrap_or(self.now);
        Some(ready.max(*due).max(self.now + Duration::from_millis(1)))
    }

    /// Returns what the next read for a subscription may deliver.
    pub(super) fn allowance(&self, subscription: &str) -> Allowance {
        let own = self.subscriptions.get(subscription).map(|one| &one.dispatch_limit);
        let limits = || own.into_iter().chain([&self.throttle.dispatch]);
        let from = limits().filter_map(|limit| limit.ready_at(self.now)).max();
        let at = from.unwrap_or(self.now);
        let available = || limits().map(|limit| limit.available(at));
        let entries = available().map(|(messages, _)| messages).min().unwrap_or(u64::MAX);
        let bytes = available().map(|(_, bytes)| bytes).min().unwrap_or(u64::MAX);
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        Allowance { from, entries: entries.max(1), bytes: bytes.clamp(1, READ_BYTES_MAX) }
    }
}
