//! Handles of a topic, its producers and its consumers, as held by front ends. They only forward
//! commands.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use tokio::sync::oneshot;

use super::command::{
    Administration, Command, ConsumerAddress, Old, ProducerRequest, Reply, SubscribeRequest,
};
use crate::broker::compaction::{CompactionStats, Compactor};
use crate::broker::error::BrokerError;
use crate::broker::managed_ledger::{ManagedLedgerError, NumberedLog};
use crate::broker::messages::{
    ConsumerSink, InitialPosition, LastMessage, ProducerKey, ProducerOptions, ProducerSink,
    SeekTarget, SkipTo, SubscribeOptions,
};
use crate::broker::quota::TenantUse;
use crate::broker::rate_limit::RateLimit;
use crate::broker::stats::{ConsumerStats, TopicStats};
use crate::broker::traffic::VolumeCounter;
use crate::domain::{Instant, Position, TopicName, TransactionId, WallTime};
use crate::runtime::{MailboxSender, Mutex, prefetch};

/// Access to the messages of a persistent topic.
pub(super) struct Stored {
    pub(super) log: NumberedLog,
    pub(super) compactor: Arc<Compactor>,
    /// The dispatch rate for Kafka's consumers, which read without the topic's task.
    pub(super) fetch_limit: Mutex<RateLimit>,
}

/// The way to a topic for short commands that are bounded elsewhere.
pub(super) trait Executor: Send + Sync {
    /// Executes a command at once or queues it.
    fn execute(&self, command: Command);
}

impl Executor for MailboxSender<Command> {
    fn execute(&self, command: Command) {
        // If the task is gone, it has closed all sinks.
        let _ = self.send_unbounded(command);
    }
}

/// State shared by a topic's handles and its task.
pub(in crate::broker) struct TopicShared {
    pub(super) name: TopicName,
    pub(super) mailbox: MailboxSender<Command>,
    pub(super) executor: Arc<dyn Executor>,
    /// Entries without outcome.
    pub(super) pending: AtomicUsize,
    pub(super) pending_max: usize,
    pub(in crate::broker) tenant: Arc<TenantUse>,
    pub(super) closing: AtomicBool,
    /// A transaction has been open for long.
    pub(super) has_old_transactions: AtomicBool,
    /// Absent if the topic is not persistent.
    pub(super) stored: Option<Stored>,
    /// Traffic since the topic was loaded.
    pub(in crate::broker) published: VolumeCounter,
    pub(in crate::broker) delivered: VolumeCounter,
}

impl TopicShared {
    fn stored(&self) -> Result<&Stored, BrokerError> {
        let missing = || BrokerError::NotAllowed(format!("{} keeps no messages", self.name));
        self.stored.as_ref().ok_or_else(missing)
    }

    pub(super) fn compaction(&self) -> CompactionStats {
        self.stored.as_ref().map_or_else(Default::default, |stored| stored.compactor.stats())
    }

    /// Returns whether the topic is closing or closed; it must be loaded again.
    pub(in crate::broker) fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Acquire) || self.mailbox.is_closed()
    }

    pub(super) async fn ask<T>(
        &self,
        command: impl FnOnce(Reply<T>) -> Command,
    ) -> Result<T, BrokerError> {
        let gone = || BrokerError::NotReady("the topic is closing".to_owned());
        let (reply, answer) = oneshot::channel();
        self.mailbox.send(command(reply)).await.map_err(|_| gone())?;
        answer.await.map_err(|_| gone())
    }
}

/// A loaded topic. Cheap to clone.
#[derive(Clone)]
pub struct Topic {
    pub(super) inner: Arc<TopicShared>,
}

impl Topic {
    pub fn name(&self) -> &TopicName {
        &self.inner.name
    }

    /// Returns access to the log by sequence number. Fails if the topic is not persistent.
    pub fn log(&self) -> Result<&NumberedLog, BrokerError> {
        self.inner.stored().map(|stored| &stored.log)
    }

    /// Returns the bytes that Kafka's consumers may read now.
    pub fn fetch_allowance(&self, now: Instant) -> usize {
        match self.inner.stored.as_ref().map(|stored| stored.fetch_limit.lock().available(now)) {
            None | Some((0, _)) => 0,
            Some((_, bytes)) => usize::try_from(bytes).unwrap_or(usize::MAX),
        }
    }

    /// Counts what Kafka's consumers have read, for the dispatch rate and the broker's load.
    pub fn count_fetched(&self, messages: u64, bytes: u64, now: Instant) {
        self.inner.delivered.add(messages, bytes);
        if let Some(stored) = &self.inner.stored {
            stored.fetch_limit.lock().take(messages, bytes, now);
        }
    }

    pub(in crate::broker) fn shared(&self) -> &Arc<TopicShared> {
        &self.inner
    }

    pub async fn add_producer(
        &self,
        options: ProducerOptions,
        sink: Arc<dyn ProducerSink>,
    ) -> Result<Producer, BrokerError> {
        let place = self.inner.tenant.add_producer(&options.connection.address)?;
        let request = |reply| Command::AddProducer(ProducerRequest { options, sink, place, reply });
        self.inner.ask(request).await?
    }

    /// Adds a consumer and creates the subscription if it is new.
    pub async fn subscribe(
        &self,
        options: SubscribeOptions,
        sink: Arc<dyn ConsumerSink>,
    ) -> Result<Consumer, BrokerError> {
        let place = self.inner.tenant.add_consumer(&options.connection.address)?;
        let request = |reply| Command::Subscribe(SubscribeRequest { options, sink, place, reply });
        self.inner.ask(request).await?
    }

    pub async fn subscriptions(&self) -> Result<Vec<String>, BrokerError> {
        self.inner.ask(Command::Subscriptions).await
    }

    /// Deletes a subscription. Without `force`, fails while it has consumers.
    pub async fn delete_subscription(&self, name: &str, force: bool) -> Result<(), BrokerError> {
        let name = name.to_owned();
        self.inner.ask(|reply| Command::DeleteSubscription { name, force, reply }).await?
    }

    /// Creates a subscription without consumers.
    pub async fn create_subscription(
        &self,
        name: &str,
        initial: InitialPosition,
        properties: Vec<(String, String)>,
    ) -> Result<(), BrokerError> {
        self.administer(name, Administration::Create { initial, properties }).await
    }

    /// Creates a subscription for a client that needs it later, unless it exists.
    pub async fn ensure_subscription(&self, name: &str) -> Result<(), BrokerError> {
        match self.administer(name, Administration::Ensure).await {
            Err(BrokerError::Exists(_)) => Ok(()),
            done => done,
        }
    }

    /// Moves a subscription, after closing all its consumers with `Seek`.
    pub async fn reset_subscription(
        &self,
        name: &str,
        target: SeekTarget,
    ) -> Result<(), BrokerError> {
        self.administer(name, Administration::Reset(target)).await
    }

    /// Acknowledges the entries of a stored subscription that the broker received before `time`.
    pub async fn expire(&self, subscription: &str, time: WallTime) -> Result<(), BrokerError> {
        match self.log()?.received_before(subscription, time).await {
            Ok(Some(last)) => self.skip(subscription, SkipTo::Position(last)).await,
            Ok(None) => Ok(()),
            Err(ManagedLedgerError::NotFound) => {
                Err(BrokerError::SubscriptionNotFound(subscription.to_owned()))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Acknowledges the oldest entries of a subscription.
    pub async fn skip(&self, subscription: &str, to: SkipTo) -> Result<(), BrokerError> {
        self.administer(subscription, Administration::Skip(to)).await
    }

    /// Starts a compaction. Returns false if one is running.
    pub fn compact(&self) -> Result<bool, BrokerError> {
        match self.inner.is_closing() {
            true => Err(BrokerError::NotReady("the topic is closing".to_owned())),
            false => self.inner.stored()?.compactor.start(),
        }
    }

    /// Returns statistics of the topic's compactions.
    pub fn compaction(&self) -> CompactionStats {
        self.inner.compaction()
    }

    /// Terminates the topic and returns the position of its last message. Idempotent.
    pub async fn terminate(&self) -> Result<Option<Position>, BrokerError> {
        self.inner.ask(Command::Terminate).await?
    }

    /// Ends a transaction in this topic, durably and idempotently: its messages become visible together,
    /// or never; or the acknowledgements of a subscription in it count, or are undone.
    pub async fn end_transaction(
        &self,
        subscription: Option<String>,
        id: TransactionId,
        commits: bool,
    ) -> Result<(), BrokerError> {
        let end = |reply| Command::EndTransaction { subscription, id, commits, reply };
        self.inner.ask(end).await?
    }

    /// Returns the transactions that have been open in this topic for long.
    pub(in crate::broker) async fn old_transactions(&self) -> Vec<Old> {
        if !self.inner.has_old_transactions.load(Ordering::Relaxed) {
            return Vec::new();
        }
        self.inner.ask(Command::OldTransactions).await.unwrap_or_default()
    }

    async fn administer(
        &self,
        subscription: &str,
        request: Administration,
    ) -> Result<(), BrokerError> {
        let subscription = subscription.to_owned();
        self.inner.ask(|reply| Command::Administer { subscription, request, reply }).await?
    }

    /// Explains in one sentence why a subscription receives nothing at the moment.
    pub async fn why(&self, subscription: &str) -> Result<String, BrokerError> {
        let name = subscription.to_owned();
        self.inner.ask(|reply| Command::Why(name, reply)).await?
    }

    /// Returns statistics; all zero once the topic is closed.
    pub async fn stats(&self) -> TopicStats {
        self.inner.ask(Command::Stats).await.unwrap_or_default()
    }

    /// Returns whether the topic has no message, producer or subscription and never had a message.
    pub async fn is_unused(&self) -> Result<bool, BrokerError> {
        let has_messages = self.log().is_ok_and(|log| log.info().next_number > 0);
        match self.check_unused(false).await {
            Ok(()) => Ok(!has_messages),
            Err(BrokerError::InUse(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Closes the topic on this broker. Clients look it up and load it again.
    pub async fn unload(&self) {
        // Fails only if the topic is closed already.
        let _ = self.inner.ask(Command::Unload).await;
    }

    /// Closes the topic if the bookies show that another broker has taken it over.
    pub(in crate::broker) async fn close_if_deposed(&self) {
        // Fails if the topic is closed already, or stores nothing.
        let _ = self.inner.ask(Command::CloseIfDeposed).await;
    }

    /// Fails if the topic may not be deleted now.
    pub(in crate::broker) async fn check_unused(&self, force: bool) -> Result<(), BrokerError> {
        self.inner.ask(|reply| Command::CheckUnused { force, reply }).await?
    }

    /// Closes all handles and deletes the stored data.
    pub(in crate::broker) async fn delete(&self, force: bool) -> Result<(), BrokerError> {
        self.inner.ask(|reply| Command::Delete { force, reply }).await?
    }
}

pub(super) struct ProducerShared {
    pub(super) key: ProducerKey,
    pub(super) name: String,
    pub(super) topic_epoch: Option<u64>,
    pub(super) last_stored: Option<u64>,
    pub(super) topic: Arc<TopicShared>,
}

impl Drop for ProducerShared {
    fn drop(&mut self) {
        // A front end that drops its handle must not leave a producer behind.
        let _ = self
            .topic
            .mailbox
            .send_unbounded(Command::CloseProducer { producer: self.key, reply: None });
    }
}

/// A connected producer. Closed when its last handle is dropped.
#[derive(Clone)]
pub struct Producer {
    pub(super) inner: Arc<ProducerShared>,
}

impl Producer {
    /// Returns the name, given by the client or generated.
    pub fn name(&self) -> &str {
        &self.inner.name
    }

    pub fn topic(&self) -> &TopicName {
        &self.inner.topic.name
    }

    /// Returns the epoch of the topic's last exclusive producer, which is this one if it asked for
    /// exclusive access.
    pub fn topic_epoch(&self) -> Option<u64> {
        self.inner.topic_epoch
    }

    /// Returns the highest sequence id that was stored under the producer's name, if the topic has
    /// deduplication.
    pub fn last_stored(&self) -> Option<u64> {
        self.inner.last_stored
    }

    /// Starts loading the topic's state for a later publish.
    pub fn prefetch(&self) {
        let topic = &*self.inner.topic;
        prefetch(topic);
        prefetch(&*topic.executor);
        topic.mailbox.prefetch();
    }

    /// Closes the producer after the outcomes of all pending entries are sent.
    pub async fn close(&self) {
        let producer = self.inner.key;
        let command = |reply| Command::CloseProducer { producer, reply: Some(reply) };
        let _ = self.inner.topic.ask(command).await;
    }
}

pub(super) struct ConsumerShared {
    pub(super) address: ConsumerAddress,
    pub(super) topic: Arc<TopicShared>,
    /// Permits granted and not yet seen by the task.
    pub(super) permits: Arc<AtomicU64>,
}

impl Drop for ConsumerShared {
    fn drop(&mut self) {
        let consumer = self.address.clone();
        let _ = self.topic.mailbox.send_unbounded(Command::CloseConsumer { consumer, reply: None });
    }
}

/// A connected consumer. Closed when its last handle is dropped.
#[derive(Clone)]
pub struct Consumer {
    pub(super) inner: Arc<ConsumerShared>,
}

impl Consumer {
    pub fn topic(&self) -> &TopicName {
        &self.inner.topic.name
    }

    pub fn subscription(&self) -> &str {
        &self.inner.address.subscription
    }

    /// Grants permits for this many more messages.
    pub fn flow(&self, permits: u32) {
        // Queues at most one command, however often this is called before the task handles it.
        if self.inner.permits.fetch_add(u64::from(permits), Ordering::AcqRel) == 0 {
            let _ =
                self.inner.topic.mailbox.send_unbounded(Command::Flow(self.inner.address.clone()));
        }
    }

    /// Resumes dispatch after the sink has room again.
    pub fn resume(&self) {
        let _ =
            self.inner.topic.mailbox.send_unbounded(Command::Resume(self.inner.address.clone()));
    }

    /// Requests redelivery of these entries, or of everything this consumer has not acknowledged.
    /// Dropped if the topic's queue is full: clients repeat the request after their time-out.
    pub fn redeliver(&self, positions: Option<Vec<Position>>, consumer_epoch: Option<u64>) {
        let consumer = self.inner.address.clone();
        let command = Command::Redeliver { consumer, positions, epoch: consumer_epoch };
        let _ = self.inner.topic.mailbox.try_send(command);
    }

    /// Returns statistics; all zero once the consumer is closed.
    pub async fn stats(&self) -> ConsumerStats {
        let consumer = self.inner.address.clone();
        let command = |reply| Command::ConsumerStats { consumer, reply };
        self.inner.topic.ask(command).await.unwrap_or_default()
    }

    /// Moves the subscription, after closing all its consumers with `Seek`.
    pub async fn seek(&self, target: SeekTarget) -> Result<(), BrokerError> {
        let consumer = self.inner.address.clone();
        self.inner.topic.ask(|reply| Command::Seek { consumer, target, reply }).await?
    }

    /// Returns the last message of the topic.
    pub async fn last_message(&self) -> Result<LastMessage, BrokerError> {
        let consumer = self.inner.address.clone();
        self.inner.topic.ask(|reply| Command::LastMessage { consumer, reply }).await?
    }

    /// Deletes the subscription. Without `force`, fails while other consumers are connected.
    pub async fn unsubscribe(&self, force: bool) -> Result<(), BrokerError> {
        let consumer = self.inner.address.clone();
        self.inner.topic.ask(|reply| Command::Unsubscribe { consumer, force, reply }).await?
    }

    /// Closes the consumer; its unacknowledged messages go to others.
    pub async fn close(&self) {
        let consumer = self.inner.address.clone();
        let command = |reply| Command::CloseConsumer { consumer, reply: Some(reply) };
        let _ = self.inner.topic.ask(command).await;
    }
}
