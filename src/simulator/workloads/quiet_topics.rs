//! Clients that visit a topic now and then, so that it falls asleep in between.

use std::time::Duration;

use super::WorkloadContext;
use super::session::{SessionError, WorkloadClient, consumer_options};
use crate::broker::SubscriptionType;
use crate::client::{Consumer, OutgoingMessage, ProducerOptions, PulsarClient};
use crate::domain::Position;
use crate::runtime::Random;
use crate::simulator::quiet_history::QuietTopic;

/// The longest pause between two visits, ms.
const PAUSE_MAX: u64 = 8000;
/// Most messages published, and most acknowledged, in a visit.
const MESSAGES_MAX: u64 = 4;
const ANSWER_LIMIT: Duration = Duration::from_secs(10);
/// Time without a message after which a visit ends.
const QUIET: Duration = Duration::from_millis(300);

struct Visit<'a> {
    context: &'a WorkloadContext,
    topic: String,
    pulsar: PulsarClient,
    consumer: Consumer,
}

impl<'a> Visit<'a> {
    /// Subscribes first, so that every message is kept until it is acknowledged.
    async fn begin(context: &'a WorkloadContext, number: u64) -> Result<Self, SessionError> {
        let topic = format!("persistent://public/default/quiet-{number}");
        let pulsar = WorkloadClient::connect(context).await?.into_inner();
        let options = consumer_options(SubscriptionType::Exclusive, 50);
        let consumer = pulsar.consumer(&topic, "quiet", options).await?;
        Ok(Self { context, topic, pulsar, consumer })
    }

    fn record<T>(&self, change: impl FnOnce(&mut QuietTopic) -> T) -> T {
        change(self.context.history.lock().quiet_topics.entry(self.topic.clone()).or_default())
    }

    /// Returns the position of the last message.
    async fn publish(&self, count: u64) -> Result<Option<Position>, SessionError> {
        let options =
            ProducerOptions { send_limit: ANSWER_LIMIT, reconnect: false, ..Default::default() };
        let (producer, mut last) = (self.pulsar.producer(&self.topic, options).await?, None);
        for _ in 0..count {
            let text = format!("{} {}", self.topic, self.context.stamp());
            let id = producer.send(OutgoingMessage::new(text.clone())).await?.await?;
            self.record(|topic| topic.committed.push((id.position, text.into())));
            last = Some(id.position);
        }
        producer.close().await?;
        Ok(last)
    }

    async fn work(mut self, random: &Random) -> Result<(), SessionError> {
        self.publish(random.below(MESSAGES_MAX + 1)).await?;
        for _ in 0..random.below(MESSAGES_MAX) {
            let Some(message) = self.consumer.receive(QUIET).await? else { break };
            let position = message.id.position;
            self.record(|topic| topic.consumed.insert(position, message.payload.clone()));
            self.consumer.acknowledge(&[message.id]).await?;
            self.record(|topic| topic.acknowledged.push(position));
        }
        self.consumer.close().await;
        Ok(())
    }
}

/// Visits a topic until stopped. The stop interrupts the client wherever it is.
pub async fn visit_quiet_topic(context: WorkloadContext, number: u64) {
    let random = context.runtime.random.fork_numbered("quiet topic", number);
    loop {
        let visit = Box::pin(async {
            context.runtime.clock.sleep(Duration::from_millis(random.below(PAUSE_MAX))).await;
            Visit::begin(&context, number).await?.work(&random).await
        });
        tokio::select! {
            biased;
            () = context.stop.triggered() => return,
            ended = visit => context.ended("quiet topic", ended),
        }
    }
}

/// Records all messages that the subscription still has.
pub async fn read_quiet_topic(context: &WorkloadContext, number: u64) -> Result<(), SessionError> {
    let mut visit = Visit::begin(context, number).await?;
    let (end, mut rest) = (visit.publish(1).await?, Vec::new());
    while rest.last().map(|(position, _)| *position) < end {
        let message = visit.consumer.receive(ANSWER_LIMIT).await?;
        let message = message.ok_or_else(|| SessionError::new("no message arrived"))?;
        rest.push((message.id.position, message.payload));
    }
    visit.record(|topic| topic.rest = Some(rest.into_iter().collect()));
    visit.consumer.close().await;
    Ok(())
}
