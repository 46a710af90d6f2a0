//! A connection to the topic of one feature, which numbers and records its messages.

use std::time::Duration;

use crate::broker::{AccessMode, SubscriptionType};
use crate::client::{
    Consumer, ConsumerOptions, Message, MessageId, OutgoingMessage, Producer, ProducerOptions,
    PulsarClient,
};
use crate::runtime::Random;
use crate::simulator::feature_history::{Feature, FeatureHistory, Purpose, Sent, Stored};
use crate::simulator::workloads::WorkloadContext;
use crate::simulator::workloads::session::{SessionError, WorkloadClient, consumer_options};

/// Size of every payload. It is much larger than an entry's headers, so that quotas can be counted in
/// messages.
pub(super) const PAYLOAD_BYTES: usize = 1000;
/// Time after which a client stops waiting for a receipt or a message.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);
/// Time without a message after which a consumer turns to other work.
pub(super) const QUIET: Duration = Duration::from_millis(300);
/// The name of each topic's durable subscription.
pub(super) const DURABLE: &str = "durable";
/// The shortest pause, ms. It exceeds the correction of a client's clock, so publish times only grow.
const PAUSE_MIN: u64 = 100;

#[derive(Clone)]
pub(super) struct TopicClient {
    pub(super) context: WorkloadContext,
    pub(super) pulsar: PulsarClient,
    pub(super) feature: Feature,
}

/// Returns the number of a message, or `None` for one that marks the end of a log.
pub(super) fn number_of(message: &Message) -> Option<usize> {
    std::str::from_utf8(&message.payload).ok()?.trim().parse().ok()
}

/// Returns the record of a numbered message in a log.
pub(super) fn stored(message: &Message) -> Option<Stored> {
    Some(Stored { number: number_of(message)?, id: message.id, publish_time: message.publish_time })
}

/// Returns the next message, which must exist.
pub(super) async fn next_message(consumer: &mut Consumer) -> Result<Message, SessionError> {
    consumer.receive(ANSWER_LIMIT).await?.ok_or_else(|| SessionError::new("no message arrived"))
}

impl TopicClient {
    pub(super) async fn connect(
        context: &WorkloadContext,
        feature: Feature,
    ) -> Result<Self, SessionError> {
        let pulsar = WorkloadClient::connect(context).await?.into_inner();
        Ok(Self { context: context.clone(), pulsar, feature })
    }

    pub(super) fn now(&self) -> Duration {
        self.context.clock.now()
    }

    /// Reads or changes the history.
    pub(super) fn record<T>(&self, access: impl FnOnce(&mut FeatureHistory) -> T) -> T {
        access(&mut self.context.history.lock().features)
    }

    /// Sleeps for up to about `max_ms`, and through the run's lull.
    pub(super) async fn pause(&self, random: &Random, max_ms: u64) {
        let pause = Duration::from_millis(PAUSE_MIN + random.below(max_ms));
        self.context.runtime.clock.sleep(pause + self.context.plan.lull_left(self.now())).await;
    }

    pub(super) async fn producer(&self) -> Result<Producer, SessionError> {
        self.producer_with(ProducerOptions::default()).await
    }

    /// Opens a producer that does not reconnect and sends only full batches.
    pub(super) async fn producer_with(
        &self,
        options: ProducerOptions,
    ) -> Result<Producer, SessionError> {
        let (send_limit, linger) = (ANSWER_LIMIT, ANSWER_LIMIT);
        let options = ProducerOptions { send_limit, linger, reconnect: false, ..options };
        Ok(self.pulsar.producer(&self.feature.topic(), options).await?)
    }

    /// Joins the topic's durable subscription, or else a new one that begins at the first message.
    pub(super) async fn consumer(
        &self,
        subscription_type: SubscriptionType,
        durable: bool,
    ) -> Result<Consumer, SessionError> {
        let name = if durable { DURABLE.to_owned() } else { self.new_name() };
        self.subscribe(&name, subscription_type, durable).await
    }

    /// Returns the name of a subscription that no consumer of a dead connection can occupy.
    pub(super) fn new_name(&self) -> String {
        format!("new-{}", self.context.stamp())
    }

    pub(super) async fn subscribe(
        &self,
        name: &str,
        subscription_type: SubscriptionType,
        durable: bool,
    ) -> Result<Consumer, SessionError> {
        let options = ConsumerOptions { durable, ..consumer_options(subscription_type, 10) };
        self.consumer_with(name, options).await
    }

    pub(super) async fn consumer_with(
        &self,
        name: &str,
        options: ConsumerOptions,
    ) -> Result<Consumer, SessionError> {
        Ok(self.pulsar.consumer(&self.feature.topic(), name, options).await?)
    }

    /// Records a new message and returns its number.
    pub(super) fn new_message(&self, purpose: Purpose) -> usize {
        self.record(|history| {
            let sends = history.sends.entry(self.feature).or_default();
            sends.push(Sent { at: self.now(), purpose, receipt: None });
            sends.len() - 1
        })
    }

    /// Sends messages at once and records their receipts. Returns the id of the first. All fields but
    /// the payload are those of `template`.
    pub(super) async fn send(
        &self,
        producer: &Producer,
        numbers: Vec<usize>,
        template: OutgoingMessage,
    ) -> Result<MessageId, SessionError> {
        let mut tickets = Vec::new();
        for number in numbers {
            let payload = format!("{number:PAYLOAD_BYTES$}").into();
            let message = OutgoingMessage { payload, ..template.clone() };
            tickets.push((number, producer.send(message).await?));
        }
        let mut first = None;
        for (number, ticket) in tickets {
            let id = ticket.await?;
            self.record(|history| {
                history.sends.entry(self.feature).or_default()[number].receipt.get_or_insert(id);
            });
            first.get_or_insert(id);
        }
        first.ok_or_else(|| SessionError::new("nothing was sent"))
    }

    /// Sends new messages at once. Returns the id of the first.
    pub(super) async fn publish(
        &self,
        producer: &Producer,
        purposes: &[Purpose],
    ) -> Result<MessageId, SessionError> {
        let numbers = purposes.iter().map(|purpose| self.new_message(*purpose)).collect();
        self.send(producer, numbers, OutgoingMessage::default()).await
    }

    /// Fences all producers, marks the end of the log, and records the log up to that mark.
    pub(super) async fn read_log(&self) -> Result<(), SessionError> {
        let access = AccessMode::ExclusiveWithFencing;
        let producer = self.producer_with(ProducerOptions { access, ..Default::default() }).await?;
        let end = producer.send(OutgoingMessage::new("end")).await?.await?;
        let mut reader = self.consumer(SubscriptionType::Exclusive, false).await?;
        let mut log = Vec::new();
        loop {
            let message = next_message(&mut reader).await?;
            if message.id.position >= end.position {
                self.record(|history| history.logs.insert(self.feature, log));
                return Ok(());
            }
            log.extend(stored(&message));
        }
    }
}
