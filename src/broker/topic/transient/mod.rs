//! Non-persistent topics. A message goes to the consumers that are connected and have permits when it
//! arrives; nobody else ever gets it. Only the topic's name is stored.

mod audience;
mod clients;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use super::command::Command;
use super::handle::{Topic, TopicShared};
use super::load::{LoadError, MAILBOX_MAX};
use super::message_rules::MessageRules;
use super::producers::{ProducerNames, Producers};
use super::subscribe_rate::SubscribeAttempts;
use crate::broker::config::BrokerConfig;
use crate::broker::error::BrokerError;
use crate::broker::managed_ledger::{self, BrokerContext, ManagedLedgerError};
use crate::broker::messages::{
    AckError, CloseReason, ProducerKey, Publish, PublishError, PublishOutcome,
};
use crate::broker::meter::Meter;
use crate::broker::policies::{PolicyLevel, TopicPolicies};
use crate::broker::stats::{Flow, TopicStats};
use crate::broker::traffic::VolumeCounter;
use crate::domain::{EntryId, Instant, LedgerId, Position, TopicName, WallTime};
use crate::metadata::{Expect, Metadata, MetadataError};
use crate::reached;
use crate::runtime::{Mailbox, Runtime, mailbox};
use audience::{Arrival, Audience};

/// The position of an entry that is not stored, -1:-1 for clients.
const NOWHERE: Position = Position::new(LedgerId(u64::MAX), EntryId::NONE);

const NO_TRANSACTIONS: &str = "a non-persistent topic has no transactions";

/// The state of a non-persistent topic.
struct TransientTopic {
    shared: Arc<TopicShared>,
    runtime: Runtime,
    config: Arc<BrokerConfig>,
    policies: TopicPolicies,
    metadata: Metadata,
    names: Arc<ProducerNames>,
    producers: Producers,
    audiences: BTreeMap<Arc<str>, Audience>,
    attempts: SubscribeAttempts,
    next_entry: i64,
    next_consumer: u64,
    inward: Meter,
    last_publish: WallTime,
    /// The last time a client was connected.
    used_at: Instant,
    /// Removes the topic from the broker, so that it can be loaded again.
    on_end: Option<Box<dyn FnOnce() + Send>>,
    /// Clock readings of this turn.
    now: Instant,
    wall: WallTime,
}

/// Loads a non-persistent topic.
pub(super) async fn load(
    context: &BrokerContext,
    name: &TopicName,
    create: bool,
    names: Arc<ProducerNames>,
    on_end: impl FnOnce(&Topic) + Send + 'static,
) -> Result<Topic, LoadError> {
    if context.metadata.get(&managed_ledger::key(&name.to_string())).await?.is_none() {
        if !create {
            return Err(ManagedLedgerError::NotFound);
        }
        let now = context.runtime.clock.wall();
        match managed_ledger::create(&context.metadata, &name.to_string(), now).await {
            Ok(()) | Err(MetadataError::VersionMismatch { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let (sender, receiver) = mailbox(MAILBOX_MAX);
    let executor = Arc::new(sender.clone());
    let shared = Arc::new(TopicShared {
        name: name.clone(),
        mailbox: sender,
        executor,
        pending: AtomicUsize::new(0),
        pending_max: context.config.topic_pending_max,
        tenant: context.quotas.of(&name.namespace().tenant),
        closing: AtomicBool::new(false),
        has_old_transactions: AtomicBool::new(false),
        stored: None,
        published: VolumeCounter::default(),
        delivered: VolumeCounter::default(),
    });
    let topic = Topic { inner: Arc::clone(&shared) };
    let ended = topic.clone();
    let now = context.runtime.clock.now();
    let task = TransientTopic {
        policies: TopicPolicies::new(Arc::clone(&context.policies), name.clone()),
        shared,
        runtime: context.runtime.clone(),
        config: Arc::clone(&context.config),
        metadata: Arc::clone(&context.metadata),
        names,
        producers: Producers::default(),
        audiences: BTreeMap::new(),
        attempts: SubscribeAttempts::default(),
        next_entry: 0,
        next_consumer: 0,
        inward: Meter::new(now),
        last_publish: WallTime::default(),
        used_at: now,
        on_end: Some(Box::new(move || on_end(&ended))),
        now,
        wall: context.runtime.clock.wall(),
    };
    context.runtime.tasks.spawn("non-persistent topic", task.serve(receiver));
    Ok(topic)
}

fn not_offered() -> BrokerError {
    BrokerError::NotAllowed("a non-persistent topic keeps no messages".to_owned())
}

impl TransientTopic {
    async fn serve(mut self, mut mailbox: Mailbox<Command>) {
        let interval = self.config.trim_interval.max(Duration::from_millis(1));
        loop {
            let woken = self.runtime.clock.timeout(interval, mailbox.woken()).await;
            self.now = self.runtime.clock.now();
            self.wall = self.runtime.clock.wall();
            if self.policies.refresh() {
                MessageRules::of(&self.policies, &self.shared.name)
                    .dismiss_refused(&mut self.producers);
            }
            self.attempts.forget_old(&self.policies, self.now);
            for command in mailbox.take_ready() {
                match command {
                    Command::Unload(reply) => {
                        self.end(&CloseReason::TopicMoved);
                        let _ = reply.send(());
                        return;
                    }
                    Command::Delete { force, reply } => {
                        let deleted = match self.check_unused(force) {
                            Ok(()) => self.delete().await,
                            refused => refused,
                        };
                        let is_deleted = deleted.is_ok();
                        if is_deleted {
                            self.end(&CloseReason::TopicDeleted);
                        }
                        let _ = reply.send(deleted);
                        if is_deleted {
                            return;
                        }
                    }
                    command => self.execute(command),
                }
            }
            if self.producers.open_count() > 0 || !self.audiences.is_empty() {
                self.used_at = self.now;
            }
            let is_idle = woken.is_err() && self.is_expired();
            if is_idle && self.delete().await.is_ok() {
                self.end(&CloseReason::TopicDeleted);
                return;
            }
        }
    }

    fn execute(&mut self, command: Command) {
        match command {
            Command::Publish { producer, entries, admitted } => {
                self.publish(producer, entries, admitted);
            }
            Command::AddProducer(request) => self.add_producer(request),
            Command::CloseProducer { producer, reply } => {
                self.producers.begin_close(producer, reply);
            }
            Command::Subscribe(request) => self.subscribe(request),
            Command::Flow(consumer) => self.flow(&consumer),
            Command::Resume(consumer) => self.resume(&consumer),
            Command::Acknowledge { consumer, reply, .. } => {
                let is_open = self.consumer(&consumer).is_some();
                let _ = reply.send(if is_open { Ok(()) } else { Err(AckError::ConsumerClosed) });
            }
            Command::AcknowledgeIn { reply, .. } => {
                let _ = reply.send(Err(AckError::Conflict(NO_TRANSACTIONS)));
            }
            Command::Unsubscribe { consumer, force, reply } => {
                let _ = reply.send(self.unsubscribe(&consumer, force));
            }
            Command::CloseConsumer { consumer, reply } => {
                self.close_consumer(&consumer);
                if let Some(reply) = reply {
                    let _ = reply.send(());
                }
            }
            Command::ConsumerStats { consumer, reply } => {
                let _ = reply.send(self.consumer_stats(&consumer));
            }
            Command::Subscriptions(reply) => {
                let _ = reply.send(self.audiences.keys().map(|name| name.to_string()).collect());
            }
            Command::DeleteSubscription { name, force, reply } => {
                let _ = reply.send(self.delete_subscription(&name, force));
            }
            Command::Why(name, reply) => {
                let _ = reply.send(self.why(&name));
            }
            Command::Stats(reply) => {
                let _ = reply.send(self.stats());
            }
            Command::CheckUnused { force, reply } => {
                let _ = reply.send(self.check_unused(force));
            }
            Command::Seek { reply, .. } | Command::Administer { reply, .. } => {
                let _ = reply.send(Err(not_offered()));
            }
            Command::EndTransaction { reply, .. } => drop(reply.send(Err(not_offered()))),
            Command::OldTransactions(reply) => drop(reply.send(Vec::new())),
            Command::LastMessage { reply, .. } => drop(reply.send(Err(not_offered()))),
            Command::Terminate(reply) => drop(reply.send(Err(not_offered()))),
            // Nothing is kept that could be delivered again. The others are handled in `serve`.
            Command::Redeliver { .. }
            | Command::Ledger(_)
            | Command::CloseIfDeposed(_)
            | Command::Unload(_)
            | Command::Delete { .. } => {}
        }
    }

    fn publish(&mut self, key: ProducerKey, mut entries: Vec<Publish>, admitted: bool) {
        self.shared.pending.fetch_sub(entries.len(), Ordering::Relaxed);
        let Some(producer) = self.producers.get_mut(key) else { return };
        let rules = MessageRules::of(&self.policies, &self.shared.name);
        let broken = rules.first_refused(&entries).filter(|_| admitted);
        // Later entries get no outcome: the producer is closed, and sends them again.
        let broken =
            broken.and_then(|(place, error)| Some((entries.drain(place..).next()?, error)));
        let is_refused = |entry: &Publish| entry.attributes.transaction.is_some();
        let outcome = |entry: &Publish| PublishOutcome {
            sequence_id: entry.sequence_id,
            highest_sequence_id: entry.highest_sequence_id,
            number: 0,
            index: 0,
            appended: None,
            result: match admitted {
                false => Err(PublishError::TooManyPending),
                true if is_refused(entry) => Err(PublishError::TransactionRefused(NO_TRANSACTIONS)),
                true => Ok(NOWHERE),
            },
        };
        let mut outcomes: Vec<_> = entries.iter().map(outcome).collect();
        if let Some((entry, error)) = &broken {
            outcomes.push(PublishOutcome { result: Err(error.clone()), ..outcome(entry) });
        }
        entries.retain(|entry| !is_refused(entry));
        if admitted {
            let messages = entries.iter().map(|entry| u64::from(entry.message_count)).sum();
            let bytes = entries.iter().map(|entry| entry.client_bytes.len() as u64).sum();
            producer.inward.add(messages, bytes, self.now);
            self.inward.add(messages, bytes, self.now);
            self.shared.published.add(messages, bytes);
            self.last_publish = self.wall;
            if self.shared.tenant.admit(messages, bytes, self.now) > self.now {
                reached!("topic: a message over its tenant's rate dropped");
                entries.clear();
            }
            let arrival = Arrival { first: self.next_entry, entries };
            self.next_entry += arrival.entries.len() as i64;
            for audience in self.audiences.values_mut() {
                audience.arrive(&arrival, (self.now, self.wall));
            }
        }
        producer.sink.published(outcomes);
        if broken.is_some() {
            self.producers.dismiss(key, CloseReason::TopicMoved);
        }
    }

    fn stats(&self) -> TopicStats {
        let subscriptions: Vec<_> =
            self.audiences.values().map(|audience| audience.stats(self.now)).collect();
        let inward = self.inward.flow(self.now);
        TopicStats {
            inward,
            outward: Flow::sum(subscriptions.iter().map(|one| one.outward)),
            average_message_bytes: inward.mean_bytes(),
            last_publish: self.last_publish,
            publishers: self.producers.stats(self.now),
            subscriptions,
            ..TopicStats::default()
        }
    }

    fn check_unused(&self, force: bool) -> Result<(), BrokerError> {
        let (producers, subscriptions) = (self.producers.open_count(), self.audiences.len());
        if force || producers + subscriptions == 0 {
            return Ok(());
        }
        Err(BrokerError::InUse(format!(
            "topic {} has {producers} producers and {subscriptions} subscriptions",
            self.shared.name
        )))
    }

    /// Returns whether the topic's policies demand its deletion.
    fn is_expired(&self) -> bool {
        let rule = self.policies.inactive_topics.filter(|rule| rule.is_on);
        let is_over = |seconds| self.now.since(self.used_at) >= Duration::from_secs(seconds);
        rule.is_some_and(|rule| is_over(u64::from(rule.seconds)))
    }

    async fn delete(&mut self) -> Result<(), BrokerError> {
        let name = &self.shared.name;
        self.metadata.delete(&managed_ledger::key(&name.to_string()), Expect::Any).await?;
        if name.partition().is_none()
            && let Err(error) =
                self.policies.store().delete(&PolicyLevel::Topic(name.clone())).await
        {
            tracing::warn!(%error, "policies of a deleted topic are left");
        }
        Ok(())
    }

    /// Closes all clients.
    fn end(&mut self, reason: &CloseReason) {
        self.shared.closing.store(true, Ordering::Release);
        // Runs before clients are notified: a client that looks the topic up again must be able to
        // load it.
        if let Some(on_end) = self.on_end.take() {
            on_end();
        }
        for audience in std::mem::take(&mut self.audiences).into_values() {
            audience.close(reason, None);
        }
        for producer in self.producers.take_all() {
            producer.sink.closed(reason.clone());
        }
    }
}
