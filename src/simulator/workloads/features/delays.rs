//! Delayed messages that are published during the faults and received after recovery, when clocks are
//! right and nothing excuses a late delivery.

use std::collections::BTreeMap;
use std::time::Duration;

use super::topic_client::{TopicClient, number_of};
use crate::broker::SubscriptionType;
use crate::client::{OutgoingMessage, Producer};
use crate::runtime::Random;
use crate::simulator::feature_history::{Purpose, Wait};
use crate::simulator::workloads::session::SessionError;

/// The longest delay, ms.
const DELAY_MAX: u64 = 15_000;
/// The delay of the message that is published after recovery, ms.
const LAST_DELAY: u64 = 1500;

pub(super) async fn publish(client: &TopicClient, random: &Random) -> Result<(), SessionError> {
    let producer = client.producer().await?;
    loop {
        send(client, &producer, random.below(DELAY_MAX)).await?;
        client.pause(random, 3000).await;
    }
}

async fn send(
    client: &TopicClient,
    producer: &Producer,
    delay_ms: u64,
) -> Result<(), SessionError> {
    let number = client.new_message(Purpose::Due(client.now() + Duration::from_millis(delay_ms)));
    let deliver_at = Some(client.context.runtime.clock.wall().0 + delay_ms);
    let template = OutgoingMessage { deliver_at, ..OutgoingMessage::default() };
    client.send(producer, vec![number], template).await.map(drop)
}

/// Receives all committed messages and records each wait. Gives up when one is far too late.
pub(super) async fn receive(client: &TopicClient) -> Result<(), SessionError> {
    send(client, &client.producer().await?, LAST_DELAY).await?;
    let mut missing = BTreeMap::new();
    let lateness_max = client.record(|history| {
        for (number, sent) in history.committed(client.feature) {
            if let Purpose::Due(due) = sent.purpose {
                missing.insert(number, due);
            }
        }
        history.lateness_max()
    });
    // Durable, because a reader drops messages that arrive out of order.
    let mut consumer = client.subscribe(&client.new_name(), SubscriptionType::Shared, true).await?;
    while let Some(first_due) = missing.values().min().copied() {
        let since = client.now();
        let message = consumer.receive(first_due.saturating_sub(since) + 2 * lateness_max).await?;
        let received_due =
            message.as_ref().and_then(|message| missing.remove(&number_of(message)?));
        let wait = Wait { since, until: client.now(), first_due, received_due };
        client.record(|history| history.waits.push(wait));
        if message.is_none() {
            break;
        }
    }
    Ok(())
}
