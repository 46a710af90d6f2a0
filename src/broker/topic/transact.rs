//! Transactions in a topic's turns: messages and acknowledgements are taken or refused, markers end
//! transactions, and snapshots are stored.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;

use super::command::{Old, Reply};
use super::job::Finished;
use super::task::TopicTask;
use super::transactions::{State, Tracked};
use crate::broker::config::BrokerConfig;
use crate::broker::dispatch::Event;
use crate::broker::error::BrokerError;
use crate::broker::managed_ledger::machine::{AppendOutcome, NewEntry};
use crate::broker::managed_ledger::{ManagedLedger, ManagedLedgerError};
use crate::broker::messages::{AppendTerms, CloseReason, ProducerKey, Publish, PublishError};
use crate::broker::topic_state::StateName;
use crate::domain::{EntryAttributes, FormatLevel, Position, TransactionId};
use crate::reached;

/// The producer of markers.
const MARKERS: ProducerKey = ProducerKey(u64::MAX);
/// Entries stored between two snapshots, and their size, which bound what the next owner replays.
const SNAPSHOT_ENTRIES: u64 = 10_000;
const SNAPSHOT_BYTES: u64 = 32 * 1024 * 1024;
/// The age at which an open transaction is checked with its coordinator.
const OLD: Duration = Duration::from_secs(30);

/// Returns the reason why a topic cannot take part in transactions, if there is one.
fn obstacle(config: &BrokerConfig, ledger: &ManagedLedger) -> Option<&'static str> {
    if config.transaction_coordinators == 0 || config.formats.writes < FormatLevel::Three {
        // Older formats cannot name the transaction of an entry.
        return Some("Transactions are not enabled.");
    }
    ledger.is_stream().then_some("the topic is a stream, which has no transactions")
}

impl TopicTask {
    /// Stores the end of a transaction in this topic. Later messages of it are refused.
    pub(super) fn end_transaction(
        &mut self,
        id: TransactionId,
        commits: bool,
        reply: Reply<Result<(), BrokerError>>,
    ) {
        if self.closing.is_some() {
            let _ = reply.send(Err(BrokerError::NotReady("the topic is closing".to_owned())));
            return;
        }
        let has_nothing = match &self.transactions.state {
            State::Unused => true,
            State::Opening => false,
            // A terminated topic takes no messages that could arrive later.
            State::Tracked(own) => self.is_terminated() && !own.isolation.is_open(id),
        };
        if has_nothing {
            let _ = reply.send(Ok(()));
            return;
        }
        self.transactions.ending.push_back(reply);
        self.shared.pending.fetch_add(1, Ordering::Relaxed);
        let attributes = EntryAttributes {
            transaction: Some(id),
            commits: Some(commits),
            ..EntryAttributes::default()
        };
        let publish = Publish {
            sequence_id: 0,
            highest_sequence_id: None,
            message_count: 1,
            is_batch: false,
            publish_time: self.wall,
            attributes,
            client_bytes: Bytes::new(),
            terms: AppendTerms::default(),
        };
        self.batch.push(NewEntry { producer: MARKERS, publish, refused: None });
    }

    /// Ends a transaction in which consumers of a subscription acknowledged messages. After an abort, they
    /// are delivered again.
    pub(super) fn end_acknowledgements(
        &mut self,
        name: &str,
        id: TransactionId,
        commits: bool,
        reply: Reply<Result<(), BrokerError>>,
    ) {
        if self.closing.is_some() {
            let _ = reply.send(Err(BrokerError::NotReady("the topic is closing".to_owned())));
            return;
        }
        let Some(subscription) = self.subscriptions.get(name) else {
            let _ = reply.send(Err(BrokerError::SubscriptionNotFound(name.to_owned())));
            return;
        };
        // The type of the subscription may have changed since.
        let was_in_order = subscription.is_shared() && subscription.cursor.is_cumulative(id);
        let (entries, durable) = subscription.cursor.end_transaction(id, commits);
        if !commits && was_in_order {
            // Any number of messages has to be delivered again.
            let name = Arc::clone(&subscription.name);
            let next = subscription.first_unacked();
            self.close_consumers(&name, &CloseReason::TopicMoved, None);
            self.drive(&name, Event::Reset { next });
        } else if !commits && !entries.is_empty() {
            reached!("topic: acknowledgements undone");
            let first_unacked = subscription.first_unacked();
            self.drive(name, Event::Returned { positions: entries, first_unacked });
        }
        self.jobs.push(Box::pin(async move {
            let ended = durable.await.map_err(|error| error.to_string());
            let ended = ended.and_then(|ended| ended.map_err(|error| error.to_string()));
            let _ = reply.send(ended.map_err(BrokerError::NotReady));
            Finished::Nothing
        }));
    }

    /// Looks for transactions in which subscriptions have acknowledged messages for long.
    pub(super) fn survey_acknowledging(&mut self) {
        let mut seen = BTreeMap::new();
        for subscription in self.subscriptions.values() {
            for id in subscription.cursor.transactions() {
                let key = (Arc::clone(&subscription.name), id);
                let since = self.transactions.acknowledging.get(&key).copied();
                seen.insert(key, since.unwrap_or(self.now));
            }
        }
        self.transactions.acknowledging = seen;
    }

    /// Returns the entries to append now. The first message in a transaction and all entries after it
    /// wait until the topic can restore its transactions.
    pub(super) fn take_batch(&mut self) -> Vec<NewEntry> {
        let is_concerned = |entry: &NewEntry| {
            entry.refused.is_none() && entry.publish.attributes.transaction.is_some()
        };
        match &mut self.transactions.state {
            State::Opening => return Vec::new(),
            State::Unused if !self.batch.iter().any(is_concerned) => {}
            State::Unused if self.closing.is_some() => self.refuse_batch(&PublishError::TopicMoved),
            State::Unused => {
                if let Some(reason) = obstacle(&self.config, &self.ledger) {
                    for entry in self.batch.iter_mut().filter(|entry| is_concerned(entry)) {
                        entry.refused = Some(PublishError::TransactionRefused(reason));
                    }
                    return std::mem::take(&mut self.batch);
                }
                self.transactions.state = State::Opening;
                let (ledger, now) = (self.ledger.clone(), self.now);
                self.jobs.push(Box::pin(async move {
                    let opened = Tracked::open(&ledger, now).await;
                    Finished::TransactionsOpened(opened.map(Box::new))
                }));
                return Vec::new();
            }
            State::Tracked(own) => {
                for entry in self.batch.iter_mut().filter(|entry| is_concerned(entry)) {
                    let Some(id) = entry.publish.attributes.transaction else { continue };
                    if entry.publish.attributes.commits.is_some() {
                        own.isolation.refuse_later(id);
                    } else if let Some(reason) = obstacle(&self.config, &self.ledger) {
                        entry.refused = Some(PublishError::TransactionRefused(reason));
                    } else if let Some(refusal) = own.isolation.refusal(id) {
                        reached!("topic: a message refused by its transaction");
                        entry.refused = Some(refusal);
                    }
                }
            }
        }
        std::mem::take(&mut self.batch)
    }

    /// Refuses the entries that wait to be appended.
    pub(super) fn refuse_batch(&mut self, error: &PublishError) {
        for entry in &mut self.batch {
            entry.refused.get_or_insert_with(|| error.clone());
        }
    }

    /// Refuses the entries that wait for a value of the topic's state, which was not stored.
    pub(super) fn refuse_batch_after(&mut self, error: &ManagedLedgerError) {
        self.refuse_batch(&match error {
            ManagedLedgerError::Full(full) => PublishError::Full(*full),
            _ => PublishError::StorageUnavailable,
        });
    }

    /// Refuses entries that wait for the topic's transactions, because the topic closes.
    pub(super) fn refuse_waiting(&mut self) {
        if matches!(self.transactions.state, State::Opening) {
            self.transactions.state = State::Unused;
            self.refuse_batch(&PublishError::TopicMoved);
        }
    }

    pub(super) fn transactions_opened(&mut self, opened: Result<Box<Tracked>, ManagedLedgerError>) {
        if self.closing.is_some() {
            return;
        }
        match opened {
            Ok(own) => self.transactions.state = State::Tracked(own),
            Err(error) => {
                tracing::warn!(topic = %self.shared.name, %error, "the state of transactions could not be opened; waiting messages are refused");
                self.transactions.state = State::Unused;
                self.refuse_batch_after(&error);
            }
        }
    }

    /// Applies the outcomes of a turn to the transactions, before producers get them.
    pub(super) fn track(&mut self, outcomes: &[AppendOutcome]) {
        let State::Tracked(own) = &mut self.transactions.state else { return };
        let stored = outcomes.iter().filter_map(|one| {
            one.outcome.result.as_ref().ok().map(|at| (*at, one.attributes, one.bytes))
        });
        own.stored(&self.ledger, stored, self.now);
    }

    /// Answers the request for a marker with its outcome. Returns false if the entry is no marker.
    pub(super) fn answer_marker(&mut self, appended: &AppendOutcome) -> bool {
        if appended.producer != MARKERS {
            return false;
        }
        if let Some(reply) = self.transactions.ending.pop_front() {
            let ended = appended.outcome.result.clone().map(drop);
            let _ = reply.send(ended.map_err(|error| BrokerError::NotReady(error.to_string())));
        }
        true
    }

    /// Stores a snapshot if enough was stored since the last one, or anything if `is_regular`. Called
    /// when the outcomes of all committed entries are taken.
    pub(super) fn store_transactions(&mut self, is_regular: bool) {
        let State::Tracked(own) = &mut self.transactions.state else { return };
        if !own.snapshots.is_due(is_regular, SNAPSHOT_ENTRIES, SNAPSHOT_BYTES) {
            return;
        }
        let content = own.change(&self.ledger, |isolation, hidden| {
            isolation.trimmed(hidden);
            isolation.snapshot(hidden)
        });
        let stored = own.snapshots.store(self.ledger.last_confirmed(), content);
        self.jobs.push(Box::pin(async move {
            Finished::SnapshotStored(StateName::Transactions, stored.await)
        }));
    }

    /// Returns the transactions that have been open in the topic for long.
    pub(super) fn old_transactions(&self) -> Vec<Old> {
        let publishing = match &self.transactions.state {
            State::Tracked(own) => own.isolation.open_for(OLD, self.now),
            State::Unused | State::Opening => Vec::new(),
        };
        let acknowledging = self.transactions.acknowledging.iter();
        let acknowledging = acknowledging.filter(|(_, since)| self.now.since(**since) >= OLD);
        let acknowledging = acknowledging.map(|((name, id), _)| (*id, Some(name.to_string())));
        publishing.into_iter().map(|id| (id, None)).chain(acknowledging).collect()
    }

    /// Returns the first message of the oldest open transaction.
    pub(super) fn first_undecided(&self) -> Option<(Position, TransactionId)> {
        match &self.transactions.state {
            State::Tracked(own) => own.isolation.oldest_open(),
            State::Unused | State::Opening => None,
        }
    }

    /// Returns whether the topic holds undecided messages.
    pub(super) fn has_open_transactions(&self) -> bool {
        matches!(self.transactions.state, State::Opening) || self.first_undecided().is_some()
    }
}
