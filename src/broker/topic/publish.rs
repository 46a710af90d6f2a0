//! Publishing: entries are collected into the turn's batch and appended in one call; outcomes reach
//! each producer in order.

use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::command::Command;
use super::handle::Producer;
use super::job::Finished;
use super::message_rules::MessageRules;
use super::task::TopicTask;
use super::transactions::State;
use crate::broker::managed_ledger::machine::{AppendOutcome, NewEntry};
use crate::broker::messages::{CloseReason, ProducerKey, Publish, PublishError};
use crate::broker::topic_state::{StateError, StateName};
use crate::{invariant, reached};

impl Producer {
    /// Publishes entries in order and never blocks. Each entry's outcome reaches the sink in order,
    /// unless the sink is closed first. Over the topic's limit of pending entries the whole call is
    /// refused with `TooManyPending`.
    pub fn publish(&self, mut entries: Vec<Publish>) {
        let topic = &self.inner.topic;
        let before = topic.pending.fetch_add(entries.len(), Ordering::Relaxed);
        let admitted = before < topic.pending_max;
        if !admitted {
            for entry in &mut entries {
                entry.client_bytes = Bytes::new();
            }
        }
        let producer = self.inner.key;
        topic.executor.execute(Command::Publish { producer, entries, admitted });
    }
}

impl TopicTask {
    /// Executes a publish, or an event of the ledger such as a confirmation.
    pub(super) fn write(&mut self, command: Command) {
        match command {
            _ if self.ended => {}
            Command::Publish { producer, entries, admitted } => {
                self.publish(producer, entries, admitted);
            }
            Command::Ledger(event) => self.appender.take(event),
            _ => invariant!(false, "a command outside the task of {}", self.shared.name),
        }
    }

    fn publish(&mut self, key: ProducerKey, mut entries: Vec<Publish>, admitted: bool) {
        let rules = MessageRules::of(&self.policies, &self.shared.name);
        let Some((place, error)) = rules.first_refused(&entries).filter(|_| admitted) else {
            return self.take_entries(key, entries, admitted, None);
        };
        let later = entries.split_off(place + 1);
        let refused = entries.split_off(place);
        self.take_entries(key, entries, admitted, None);
        self.take_entries(key, refused, admitted, Some(error));
        // The client sends later entries again, so they must not be stored now.
        self.producers.dismiss(key, CloseReason::TopicMoved);
        self.take_entries(key, later, admitted, None);
    }

    /// Queues entries, each with the reason not to store it if there is one.
    fn take_entries(
        &mut self,
        key: ProducerKey,
        mut entries: Vec<Publish>,
        admitted: bool,
        broken_rule: Option<PublishError>,
    ) {
        let terminated = self.is_terminated();
        let Some(producer) = self.producers.get_mut(key) else {
            // The sink was closed, so no outcome may follow.
            self.shared.pending.fetch_sub(entries.len(), Ordering::Relaxed);
            return;
        };
        producer.pending += entries.len();
        let refused = if self.closing.is_some() {
            Some(PublishError::TopicMoved)
        } else if terminated {
            Some(PublishError::Terminated)
        } else if producer.closing {
            Some(PublishError::ProducerClosed)
        } else if !admitted {
            reached!("topic: publish refused, too many pending");
            Some(PublishError::TooManyPending)
        } else {
            broken_rule
        };
        let Some(deduplication) = &mut self.deduplication else {
            if producer.sink.stops_at_failure() {
                for publish in &mut entries {
                    publish.terms.session = Some(producer.session.clone());
                }
            }
            let entry = |publish| NewEntry { producer: key, publish, refused: refused.clone() };
            self.admit_entries(entries.into_iter().map(entry));
            return;
        };
        let mut judged = Vec::with_capacity(entries.len());
        for mut publish in entries {
            let refused =
                deduplication.judge((key, producer), &mut publish, refused.clone(), self.now);
            judged.push(NewEntry { producer: key, publish, refused });
        }
        self.admit_entries(judged.into_iter());
    }

    /// Puts new entries into the turn's batch, unless they must wait.
    pub(super) fn admit_entries(&mut self, entries: impl Iterator<Item = NewEntry>) {
        if self.has_publish_limit() {
            self.hold_entries(entries)
        } else {
            self.batch.extend(entries)
        }
    }

    /// Appends the turn's batch, continues what waited for outcomes, and sends them.
    pub(super) fn end_turn(&mut self) {
        if !self.ended {
            self.release_entries();
            self.write_log();
            self.follow_deduplication_policy();
            self.advance_access();
            self.advance_termination();
            self.close_when_drained();
        }
        self.send_outcomes();
    }

    /// Returns whether every entry has its outcome.
    pub(super) fn is_quiet(&self) -> bool {
        self.batch.is_empty() && self.throttle.held.is_empty() && self.appender.pending() == 0
    }

    /// Appends the entries of this turn to the managed ledger in one call, and handles everything
    /// that has happened to it: receipts, new data for consumers, rollover, the loss of the topic.
    pub(super) fn write_log(&mut self) {
        if !self.batch.is_empty() && !self.awaits_idempotence() {
            // Without transactions (`transact.rs`) and Kafka's batches (`sequence.rs`), all pass unchanged.
            let mut entries = self.take_batch();
            self.judge_sequences(&mut entries);
            self.storing.begin(entries.len(), self.now);
            self.appender.append(entries, self.wall);
        }
        let turn = self.appender.turn(self.now);
        if let Some(step) = turn.step {
            self.jobs.push(Box::pin(async move {
                step.await.map_or(Finished::Nothing, Finished::Rolled)
            }));
        }
        // Receipts are sent before deliveries.
        self.collect_outcomes(turn.outcomes);
        self.store_snapshot(false);
        self.store_transactions(false);
        self.send_outcomes();
        self.has_new_data |= turn.committed && !self.subscriptions.is_empty();
        if let Some(reason) = turn.fenced {
            self.fenced(&reason);
        }
    }

    pub(super) fn snapshot_stored(&mut self, name: &StateName, result: &Result<(), StateError>) {
        if let Err(error) = result {
            tracing::warn!(topic = %self.shared.name, ?name, %error, "snapshot not stored; will retry");
        }
        match (name, &mut self.transactions.state, &mut self.deduplication) {
            (StateName::Delays, ..) => self.delays_stored(),
            (StateName::Transactions, State::Tracked(own), _) => own.snapshots.stored(result),
            (StateName::Producers, _, Some(own)) => own.snapshots.stored(result),
            (StateName::Sequences, ..) => {
                self.idempotence.iter_mut().for_each(|own| own.snapshots.stored(result));
            }
            // Its state has ended meanwhile.
            _ => {}
        }
    }

    fn collect_outcomes(&mut self, mut outcomes: Vec<AppendOutcome>) {
        self.shared.pending.fetch_sub(outcomes.len(), Ordering::Relaxed);
        self.storing.end(&mut outcomes, self.now);
        self.track(&outcomes);
        self.settle_sequences(&mut outcomes);
        for mut appended in outcomes {
            if self.answer_marker(&appended) {
                continue;
            }
            self.settle(appended.producer, &mut appended.outcome);
            let AppendOutcome { producer: key, messages, bytes, outcome, .. } = appended;
            let committed = outcome.result.is_ok();
            if committed {
                self.last_publish = self.wall;
                self.inward.add(u64::from(messages), bytes, self.now);
                self.shared.published.add(u64::from(messages), bytes);
            }
            if let Err(PublishError::Full(full)) = outcome.result {
                self.producers.note_full(key, full, self.now);
            }
            let Some(producer) = self.producers.get_mut(key) else { continue };
            invariant!(producer.pending > 0, "an outcome of {} without a publish", producer.name);
            producer.pending -= 1;
            if committed {
                producer.inward.add(u64::from(messages), bytes, self.now);
            }
            if producer.outbox.is_empty() {
                self.touched.push(key);
            }
            producer.outbox.push(outcome);
        }
    }

    /// Sends the collected outcomes, with one call per producer.
    pub(super) fn send_outcomes(&mut self) {
        for key in std::mem::take(&mut self.touched) {
            if let Some(producer) = self.producers.get_mut(key) {
                let outcomes = std::mem::take(&mut producer.outbox);
                if !outcomes.is_empty() {
                    producer.sink.published(outcomes);
                }
                self.producers.finish_close(key);
            }
        }
    }
}
