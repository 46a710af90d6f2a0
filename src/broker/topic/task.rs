//! The state of a topic and its turns. `inbox.rs` runs them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::access::Access;
use super::command::{Command, Last, Reply, SubscribeRequest};
use super::deduplication::Deduplication;
use super::delays::Delays;
use super::handle::TopicShared;
use super::idempotence::Idempotence;
use super::job::{Finished, Job};
use super::producers::{ProducerNames, Producers};
use super::read::PendingReads;
use super::storing::Storing;
use super::transactions::Transactions;
use super::waiting::Throttle;
use crate::broker::config::BrokerConfig;
use crate::broker::error::BrokerError;
use crate::broker::managed_ledger::machine::NewEntry;
use crate::broker::managed_ledger::{Appender, BrokerContext, ManagedLedger};
use crate::broker::messages::{CloseReason, ProducerKey};
use crate::broker::meter::Meter;
use crate::broker::policies::{QuotaReaction, TopicPolicies};
use crate::broker::shrink::shrink_map;
use crate::broker::sparse::Sparse;
use crate::broker::subscription::Subscription;
use crate::domain::{Instant, WallTime};
use crate::runtime::{Clock, prefetch};

/// Boxed, because a node of the map has room for eleven.
pub(super) type Subscriptions = BTreeMap<Arc<str>, Box<Subscription>>;

/// The state of a closing topic.
pub(super) struct Closing {
    pub(super) reason: CloseReason,
    pub(super) unload_replies: Vec<Reply<()>>,
    pub(super) delete_reply: Option<Reply<Result<(), BrokerError>>>,
    /// The managed ledger is still open, until every entry has its outcome or this time is reached.
    pub(super) drain_until: Option<Instant>,
}

/// Progress of a topic's termination.
#[derive(Default)]
pub(super) enum Termination {
    #[default]
    No,
    /// New messages are refused, earlier ones have no outcome yet.
    Draining,
    /// The termination is being stored.
    Storing,
    Done,
}

/// The state of a topic.
pub(super) struct TopicTask {
    pub(super) shared: Arc<TopicShared>,
    pub(super) clock: Clock,
    pub(super) config: Arc<BrokerConfig>,
    pub(super) policies: TopicPolicies,
    pub(super) ledger: ManagedLedger,
    pub(super) appender: Appender,
    pub(super) names: Arc<ProducerNames>,
    pub(super) producers: Producers,
    pub(super) access: Sparse<Access>,
    pub(super) deduplication: Option<Box<Deduplication>>,
    /// Deduplication is being switched on or off.
    pub(super) is_changing_deduplication: bool,
    /// Absent until the first batch of an idempotent Kafka producer.
    pub(super) idempotence: Option<Box<Idempotence>>,
    pub(super) is_opening_idempotence: bool,
    pub(super) transactions: Transactions,
    pub(super) delays: Delays,
    pub(super) subscriptions: Subscriptions,
    /// Subscriptions whose cursor is being opened, with the consumers waiting for each.
    pub(super) opening: BTreeMap<String, Vec<SubscribeRequest>>,
    /// Jobs that the topic's task must start.
    pub(super) jobs: Vec<Job>,
    /// Consumers waiting for proof that this broker still owns the topic.
    pub(super) proving: usize,
    /// Entries of this turn, appended at its end.
    pub(super) batch: Vec<NewEntry>,
    /// Set if entries were committed that subscriptions have not been notified of.
    pub(super) has_new_data: bool,
    /// Producers with outcomes to send in this turn.
    pub(super) touched: Vec<ProducerKey>,
    pub(super) reads: PendingReads,
    pub(super) throttle: Sparse<Throttle>,
    /// Counter for subscriptions and consumers.
    pub(super) next_number: u64,
    pub(super) inward: Meter,
    pub(super) storing: Storing,
    pub(super) created: WallTime,
    pub(super) last_publish: WallTime,
    pub(super) trim_at: Instant,
    /// The upkeep is running.
    pub(super) keeping: bool,
    /// The last time a client was connected, as seen by the upkeep.
    pub(super) used_at: Instant,
    /// The reaction to a message that exceeds the backlog quota by age.
    pub(super) overdue: Option<QuotaReaction>,
    pub(super) termination: Termination,
    pub(super) termination_replies: Vec<Reply<Last>>,
    pub(super) closing: Option<Box<Closing>>,
    pub(super) ended: bool,
    /// Removes the topic from the broker, so that it can be loaded again.
    pub(super) on_end: Option<Box<dyn FnOnce() + Send>>,
    /// Set while a backlog is read from memory without waiting, so that other tasks get to run.
    pub(super) yield_wanted: bool,
    /// The time at which the topic's task wakes up by itself.
    pub(super) wake_at: Instant,
    /// Clock readings of this turn.
    pub(super) now: Instant,
    pub(super) wall: WallTime,
}

impl TopicTask {
    pub(super) fn new(
        shared: Arc<TopicShared>,
        context: &BrokerContext,
        (ledger, appender): (ManagedLedger, Appender),
        names: Arc<ProducerNames>,
        subscriptions: Subscriptions,
        on_end: Box<dyn FnOnce() + Send>,
    ) -> Self {
        let now = context.runtime.clock.now();
        let is_terminated = ledger.is_terminated();
        let termination = if is_terminated { Termination::Done } else { Termination::No };
        let policies = TopicPolicies::new(Arc::clone(&context.policies), shared.name.clone());
        let mut task = Self {
            shared,
            policies,
            clock: context.runtime.clock.clone(),
            config: Arc::clone(&context.config),
            ledger,
            appender,
            names,
            producers: Producers::default(),
            access: Sparse::default(),
            deduplication: None,
            is_changing_deduplication: false,
            idempotence: None,
            is_opening_idempotence: false,
            transactions: Transactions::default(),
            delays: Delays::default(),
            next_number: subscriptions.len() as u64,
            subscriptions,
            opening: BTreeMap::new(),
            jobs: Vec::new(),
            proving: 0,
            batch: Vec::new(),
            has_new_data: false,
            touched: Vec::new(),
            reads: PendingReads::default(),
            throttle: Sparse::default(),
            inward: Meter::new(now),
            storing: Storing::new(Arc::clone(&context.latencies), now),
            created: WallTime::default(),
            last_publish: WallTime::default(),
            trim_at: now + context.config.trim_interval,
            keeping: false,
            used_at: now,
            overdue: None,
            termination,
            termination_replies: Vec::new(),
            closing: None,
            ended: false,
            on_end: Some(on_end),
            yield_wanted: false,
            wake_at: now,
            now,
            wall: context.runtime.clock.wall(),
        };
        task.apply_rates();
        task
    }

    /// Starts loading what a publish and its confirmation use.
    pub(super) fn prefetch(&mut self) {
        prefetch(self);
        prefetch(&*self.shared);
        self.storing.prefetch();
        self.appender.prefetch();
        self.producers.prefetch();
    }

    /// Frees the memory reserved for clients and entries that may never come.
    fn shrink(&mut self) {
        self.appender.shrink();
        self.producers.shrink();
        self.storing.shrink();
        shrink_map(&mut self.opening);
        shrink_map(&mut self.reads.0);
        self.subscriptions.values_mut().for_each(|subscription| subscription.shrink());
    }

    pub(super) fn next_deadline(&self) -> Instant {
        let subscriptions = self.subscriptions.values();
        let due = subscriptions.flat_map(|one| one.retry_at.into_iter().chain(one.expires_at));
        due.chain(self.reads.first_deadline())
            .chain(self.next_due())
            .chain(self.appender.next_deadline())
            .chain(self.next_release())
            .chain(self.closing.as_ref().and_then(|closing| closing.drain_until))
            .fold(self.trim_at, Instant::min)
    }

    pub(super) fn execute(&mut self, command: Command) {
        if self.ended {
            // Dropping the replies notifies the callers.
            return;
        }
        match command {
            Command::Publish { .. } | Command::Ledger(_) => self.write(command),
            Command::AddProducer(request) => self.add_producer(request),
            Command::CloseProducer { producer, reply } => {
                self.producers.begin_close(producer, reply);
            }
            Command::EndTransaction { subscription: None, id, commits, reply } => {
                self.end_transaction(id, commits, reply);
            }
            Command::EndTransaction { subscription: Some(name), id, commits, reply } => {
                self.end_acknowledgements(&name, id, commits, reply);
            }
            Command::OldTransactions(reply) => {
                let _ = reply.send(self.old_transactions());
            }
            Command::Subscribe(request) => self.subscribe(request),
            Command::Flow(consumer) => self.flow(&consumer),
            Command::Resume(consumer) => self.resume(&consumer),
            Command::Acknowledge { consumer, request, reply } => {
                self.acknowledge(&consumer, request, reply);
            }
            Command::AcknowledgeIn { consumer, id, ack_type, acks, reply } => {
                self.acknowledge_in(&consumer, id, ack_type, acks, reply);
            }
            Command::Redeliver { consumer, positions, epoch } => {
                self.redeliver(&consumer, positions, epoch);
            }
            Command::Seek { consumer, target, reply } => self.seek(&consumer, target, reply),
            Command::LastMessage { consumer, reply } => self.last_message(&consumer, reply),
            Command::Unsubscribe { consumer, force, reply } => {
                self.unsubscribe(&consumer, force, reply);
            }
            Command::CloseConsumer { consumer, reply } => {
                self.remove_consumer(&consumer);
                if let Some(reply) = reply {
                    let _ = reply.send(());
                }
            }
            Command::ConsumerStats { consumer, reply } => self.consumer_stats(&consumer, reply),
            Command::Subscriptions(reply) => {
                let names = self.subscriptions.keys().map(|name| name.to_string()).collect();
                let _ = reply.send(names);
            }
            Command::DeleteSubscription { name, force, reply } => {
                self.delete_subscription(&name, force, reply);
            }
            Command::Administer { subscription, request, reply } => {
                self.administer(subscription, request, reply);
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
            Command::Delete { force, reply } => self.delete(force, reply),
            Command::Unload(reply) => self.unload(reply),
            Command::CloseIfDeposed(reply) => self.close_if_deposed(reply),
            Command::Terminate(reply) => self.terminate(reply),
        }
    }

    pub(super) fn finish(&mut self, done: Finished) {
        match done {
            Finished::Nothing => {}
            Finished::Read { subscription, id, result } => {
                self.read_finished(&subscription, id, result);
            }
            Finished::Proven { request, result } => self.proven(request, result),
            Finished::Claimed { request, epoch, result } => self.claimed(request, epoch, result),
            Finished::DeduplicationChecked { is_over } => self.deduplication_checked(is_over),
            Finished::DeduplicationChanged(begun) => self.deduplication_changed(begun),
            Finished::SnapshotStored(name, result) => self.snapshot_stored(&name, &result),
            Finished::CursorOpened { name, result } => self.cursor_opened(&name, result),
            Finished::SubscriptionCreated { name, result, reply } => {
                self.subscription_created(&name, result, reply);
            }
            Finished::Sought { subscription, result, reply } => {
                self.sought(&subscription, result, reply);
            }
            Finished::SubscriptionDeleted { subscription, result, reply } => {
                self.subscription_deleted(&subscription, result, reply);
            }
            Finished::Terminated(result) => self.terminated(result),
            Finished::Kept { upkeep, trimmed } => self.kept(upkeep, trimmed),
            Finished::TransactionsOpened(opened) => self.transactions_opened(opened),
            Finished::IdempotenceOpened(opened) => self.idempotence_opened(opened),
            Finished::Rolled(step) => self.appender.stepped(step, self.now),
            Finished::LedgerClosed(result) => self.ledger_closed(result),
        }
    }

    pub(super) fn on_time(&mut self) {
        if self.closing.is_some() || self.ended {
            // Only the close is pending now.
            self.trim_at = self.now + self.config.trim_interval.max(Duration::from_secs(1));
            return;
        }
        if self.now >= self.trim_at {
            self.trim_at = self.now + self.config.trim_interval.max(Duration::from_millis(1));
            self.shrink();
            if !self.keeping {
                self.keeping = true;
                self.store_snapshot(true);
                self.store_delays(true);
                self.store_sequences(true);
                self.begin_upkeep();
            }
        }
        self.dispatch_on_time();
        self.expire_subscriptions();
    }
}
