//! A consumer that takes as many messages as it gets before it answers. It returns poison messages
//! until their redelivery count sends them to a dead letter topic, as Pulsar's clients do.

use std::time::Duration;

use super::topic_client::{QUIET, TopicClient, number_of};
use crate::broker::SubscriptionType;
use crate::runtime::Random;
use crate::simulator::feature_history::{Feature, FeatureHistory, Purpose, UNACKED_MAX};
use crate::simulator::workloads::session::SessionError;

/// The redelivery count at which a message becomes a dead letter.
const REDELIVERIES_MAX: u32 = 2;

/// Publishes bursts that exceed the limit of unacknowledged messages.
pub(super) async fn publish(client: &TopicClient, random: &Random) -> Result<(), SessionError> {
    let producer = client.producer().await?;
    loop {
        let mut burst = [Purpose::Plain; UNACKED_MAX + 2];
        burst[random.below(UNACKED_MAX as u64 + 2) as usize] = Purpose::Poison;
        client.publish(&producer, &burst).await?;
        client.pause(random, 8000).await;
    }
}

fn is_drained(history: &FeatureHistory) -> bool {
    history.committed(Feature::Poison).all(|(number, _)| history.handled.contains(&number))
}

/// Consumes with the client of the dead letter topic. With a deadline, ends then or once all messages
/// are handled.
pub(super) async fn consume(
    client: &TopicClient,
    deadline: Option<Duration>,
) -> Result<(), SessionError> {
    let source = TopicClient { feature: Feature::Poison, ..client.clone() };
    let mut consumer = source.consumer(SubscriptionType::Shared, true).await?;
    let producer = client.producer().await?;
    let is_over = |end| client.now() > end || client.record(|history| is_drained(history));
    while !deadline.is_some_and(is_over) {
        let mut held = Vec::new();
        while let Some(message) = consumer.receive(QUIET).await? {
            held.push(message);
            client.record(|history| history.held.push(held.len()));
        }
        for message in held {
            let number = number_of(&message).ok_or_else(|| SessionError::new("no number"))?;
            let purpose = client.record(|history| history.sent(Feature::Poison)[number].purpose);
            if purpose == Purpose::Poison {
                if message.redelivery_count < REDELIVERIES_MAX {
                    consumer.redeliver(&[message.id]);
                    continue;
                }
                client.publish(&producer, &[Purpose::CopyOf(number)]).await?;
            }
            client.record(|history| history.handled.insert(number));
            consumer.acknowledge(&[message.id]).await?;
        }
    }
    Ok(())
}
