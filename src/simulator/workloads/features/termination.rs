//! A client that terminates its topic while messages are in flight, and then keeps trying to publish.

use std::time::Duration;

use futures_util::future::join;
use http::Method;
use serde_json::Value;

use super::topic_client::{QUIET, TopicClient, next_message, number_of, stored};
use crate::broker::SubscriptionType;
use crate::client::Consumer;
use crate::domain::{EntryId, LedgerId, Position};
use crate::runtime::Random;
use crate::simulator::feature_history::Purpose;
use crate::simulator::workloads::requests::administer;
use crate::simulator::workloads::session::SessionError;

/// The share of rounds that terminate the topic.
const TERMINATES: f64 = 0.4;
/// The share of rounds after which a terminated topic is loaded again.
const UNLOADS: f64 = 0.3;
/// Messages that race with a termination, one after the other.
const RACING: usize = 5;

pub(super) async fn run(client: &TopicClient, random: &Random) -> Result<(), SessionError> {
    let mut consumer = client.consumer(SubscriptionType::Shared, true).await?;
    loop {
        let was_terminated = client.record(|history| !history.termination.ends.is_empty());
        client.pause(random, if was_terminated { 12_000 } else { 5000 }).await;
        if random.chance(TERMINATES) {
            join(try_publish(client, RACING), terminate(client)).await.1?;
        } else {
            try_publish(client, 1).await;
        }
        consume(client, &mut consumer).await?;
        if was_terminated && random.chance(UNLOADS) {
            return administer(
                &client.context,
                &client.pulsar,
                Method::PUT,
                &client.feature.topic(),
                "/unload",
            )
            .await
            .map(drop);
        }
    }
}

/// Publishes with a new producer. A refusal does not end the session.
async fn try_publish(client: &TopicClient, count: usize) {
    let publishing = async {
        let producer = client.producer().await?;
        for _ in 0..count {
            client.publish(&producer, &[Purpose::Plain]).await?;
        }
        Ok(producer.close().await?)
    };
    client.context.ended(&client.feature.topic(), publishing.await);
}

/// Terminates the topic and records the last position that the broker names.
async fn terminate(client: &TopicClient) -> Result<(), SessionError> {
    client.record(|history| history.termination.is_requested = true);
    let body = administer(
        &client.context,
        &client.pulsar,
        Method::POST,
        &client.feature.topic(),
        "/terminate",
    )
    .await?;
    let id: Value = serde_json::from_slice(&body).unwrap_or_default();
    // An empty topic has the entry -1.
    let end = id["ledgerId"].as_u64().zip(id["entryId"].as_i64().filter(|entry| *entry >= 0));
    let end = end.map(|(ledger, entry)| Position::new(LedgerId(ledger), EntryId(entry)));
    client.record(|history| history.termination.ends.push(end));
    Ok(())
}

/// Acknowledges messages until none arrives, and records the end of the topic if it is announced.
async fn consume(client: &TopicClient, consumer: &mut Consumer) -> Result<(), SessionError> {
    loop {
        let message = consumer.receive(QUIET).await?;
        client.record(|history| {
            let own = &mut history.termination;
            if consumer.has_ended() {
                own.first_notice
                    .get_or_insert_with(|| (own.is_requested, own.acknowledged.clone()));
            }
            own.acknowledged.extend(message.as_ref().and_then(number_of));
        });
        let Some(message) = message else { return Ok(()) };
        consumer.acknowledge(&[message.id]).await?;
    }
}

/// Terminates the topic, records its log, and consumes until the end is announced.
pub(super) async fn finish(client: &TopicClient, deadline: Duration) -> Result<(), SessionError> {
    try_publish(client, 1).await;
    terminate(client).await?;
    let mut reader = client.consumer(SubscriptionType::Exclusive, false).await?;
    let last = reader.last_message_id().await?.map(|id| id.position);
    let (mut log, mut read) = (Vec::new(), None);
    while read < last {
        let message = next_message(&mut reader).await?;
        read = Some(message.id.position);
        log.extend(stored(&message));
    }
    client.record(|history| history.logs.insert(client.feature, log));
    let mut consumer = client.consumer(SubscriptionType::Shared, true).await?;
    while !consumer.has_ended() && client.now() < deadline {
        consume(client, &mut consumer).await?;
    }
    client.record(|history| history.termination.is_announced = consumer.has_ended());
    Ok(())
}
