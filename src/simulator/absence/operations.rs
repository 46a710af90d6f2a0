//! The operations that the remaining nodes must complete. Each is repeated after a failure, as clients do,
//! until its time limit. A wrong answer ends it at once.

use std::ops::Range;
use std::time::Duration;

use futures_util::future::BoxFuture;
use http::Method;

use super::kafka::use_kafka;
use crate::broker::SubscriptionType::Exclusive;
use crate::client::PulsarClient;
use crate::simulator::workloads::{
    Received, SendOutcome, SessionError, WorkloadClient, WorkloadConsumer, WorkloadContext,
    WorkloadProducer, administer, publish_one,
};

const NAMESPACE: &str = "public/default";
const SUBSCRIPTION: &str = "absence";
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Time after which a client that only publishes starts again, so that a wait for an absent node does not
/// hide the moment from which the others serve.
const PUBLISH_PATIENCE: Duration = Duration::from_secs(2);
const RECEIVE_LIMIT: Duration = Duration::from_secs(10);
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(20);
/// Messages before and after an unload: enough to fill the smallest ledgers of topics and cursors, and the
/// smallest segments of bundle logs.
const MESSAGES: usize = 12;
const MESSAGE_BYTES: usize = 1024;

#[derive(Clone, Debug)]
pub(super) enum Operation {
    /// A message to this topic of the run's producers. It enters the history.
    Publish(String),
    /// A topic is created, written, consumed, unloaded and deleted.
    Lifecycle,
    /// A transaction of a Pulsar client is committed.
    Transaction,
    /// A Kafka client commits a transaction, and joins a group and commits an offset.
    Kafka,
}

impl Operation {
    /// Repeats the operation until it succeeds. At the limit, returns its last error.
    pub(super) async fn complete(
        self,
        context: WorkloadContext,
        limit: Duration,
    ) -> Result<(), String> {
        let (clock, name) = (&context.runtime.clock, fresh_name(&context));
        let mut last = "no answer".to_owned();
        let attempts = async {
            while let Err(error) = self.attempt(&context, &name).await {
                if error.is_violation {
                    return Err(format!("{self:?}: {error}"));
                }
                last = error.to_string();
                context.ended("absence", Err(error));
                clock.sleep(RETRY_PAUSE).await;
            }
            Ok(())
        };
        let ended = clock.timeout(limit, attempts).await;
        ended.unwrap_or_else(|_| Err(format!("{self:?} does not succeed within {limit:?}: {last}")))
    }

    fn attempt<'a>(
        &'a self,
        context: &'a WorkloadContext,
        name: &'a str,
    ) -> BoxFuture<'a, Result<(), SessionError>> {
        // A new topic for each attempt, so that its content is known.
        let topic = || format!("persistent://{NAMESPACE}/{}", fresh_name(context));
        match self {
            Self::Publish(topic) => Box::pin(async move {
                let sent = publish_one(context, topic);
                let sent = context.runtime.clock.timeout(PUBLISH_PATIENCE, sent).await;
                sent.map_err(|elapsed| SessionError::new(elapsed.to_string()))?
            }),
            Self::Lifecycle => Box::pin(lifecycle(context, topic())),
            Self::Transaction => Box::pin(transaction(context, topic())),
            Self::Kafka => Box::pin(use_kafka(context, name)),
        }
    }
}

fn fresh_name(context: &WorkloadContext) -> String {
    format!("absence-{:012x}", context.runtime.random.below(1 << 48))
}

async fn lifecycle(context: &WorkloadContext, topic: String) -> Result<(), SessionError> {
    let client = WorkloadClient::connect(context).await?;
    administer(context, client.pulsar(), Method::PUT, &topic, "").await?;
    let mut consumer = client.consumer(&topic, SUBSCRIPTION, Exclusive).await?;
    publish(&client.producer(&topic, 1).await?, 0..MESSAGES).await?;
    for number in 0..MESSAGES - 1 {
        let received = expect(&mut consumer, &topic, number).await?;
        consumer.acknowledge(&received).await?;
    }
    administer(context, client.pulsar(), Method::PUT, &topic, "/unload").await?;
    publish(&client.producer(&topic, 1).await?, MESSAGES..2 * MESSAGES).await?;
    // The cursor was stored, so only the message that was not acknowledged comes again.
    let mut consumer = client.consumer(&topic, SUBSCRIPTION, Exclusive).await?;
    for number in MESSAGES - 1..2 * MESSAGES {
        expect(&mut consumer, &topic, number).await?;
    }
    delete(context, client.pulsar(), &topic).await
}

async fn transaction(context: &WorkloadContext, topic: String) -> Result<(), SessionError> {
    let client = WorkloadClient::connect(context).await?;
    let mut consumer = client.consumer(&topic, SUBSCRIPTION, Exclusive).await?;
    let producer = client.producer(&topic, 1).await?;
    let transaction = client.begin_transaction(TRANSACTION_TIMEOUT).await?;
    transaction.add_topic(&topic).await?;
    committed(&producer.send_in(transaction.id(), body(0)).await?.outcome().await?)?;
    transaction.commit().await?;
    expect(&mut consumer, &topic, 0).await?;
    delete(context, client.pulsar(), &topic).await
}

fn body(number: usize) -> Vec<u8> {
    format!("{number:MESSAGE_BYTES$}").into_bytes()
}

fn committed(outcome: &SendOutcome) -> Result<(), SessionError> {
    match outcome {
        SendOutcome::Committed(_) => Ok(()),
        SendOutcome::Rejected | SendOutcome::Closed => {
            Err(SessionError::new("a message was refused"))
        }
    }
}

async fn publish(producer: &WorkloadProducer, numbers: Range<usize>) -> Result<(), SessionError> {
    for number in numbers {
        committed(&producer.send(body(number)).await?.outcome().await?)?;
    }
    Ok(())
}

/// Receives the next message, which must be this one.
async fn expect(
    consumer: &mut WorkloadConsumer,
    topic: &str,
    number: usize,
) -> Result<Received, SessionError> {
    let received = consumer.receive(RECEIVE_LIMIT).await?;
    let missing = || SessionError::new(format!("message {number} of {topic} is not delivered"));
    let received = received.ok_or_else(missing)?;
    if received.message.payload == body(number) {
        return Ok(received);
    }
    let other = String::from_utf8_lossy(received.message.payload.trim_ascii());
    Err(SessionError::violation(format!("{topic} delivers message {other} instead of {number}")))
}

async fn delete(
    context: &WorkloadContext,
    pulsar: &PulsarClient,
    topic: &str,
) -> Result<(), SessionError> {
    administer(context, pulsar, Method::DELETE, topic, "?force=true").await?;
    match pulsar.topics(NAMESPACE).await?.iter().any(|listed| listed == topic) {
        true => Err(SessionError::new(format!("{topic} is listed after its deletion"))),
        false => Ok(()),
    }
}
