//! A client that publishes batches and seeks: into a batch, to a time, and beyond the end of the log.

use super::topic_client::{TopicClient, next_message};
use crate::broker::{AccessMode, SubscriptionType};
use crate::client::{MessageId, ProducerOptions, StartPosition};
use crate::domain::{EntryId, Position};
use crate::runtime::Random;
use crate::simulator::feature_history::{Purpose, Sought};
use crate::simulator::workloads::session::SessionError;

const BATCH: [Purpose; 3] = [Purpose::Plain; 3];

pub(super) async fn seek(client: &TopicClient, random: &Random) -> Result<(), SessionError> {
    // Fencing keeps messages of earlier sessions from arriving in between.
    let options = ProducerOptions {
        access: AccessMode::ExclusiveWithFencing,
        batch_messages_max: BATCH.len(),
        ..ProducerOptions::default()
    };
    let producer = client.producer_with(options).await?;
    let mut consumer = client.consumer(SubscriptionType::Exclusive, true).await?;
    let mut seen_time: Option<u64> = None;
    loop {
        let last = client.publish(&producer, &BATCH).await?;
        let sought = match (random.below(3), seen_time) {
            (0, _) => {
                let Position { ledger, entry } = last.position;
                let beyond = Position::new(ledger, EntryId(entry.0 + 2));
                consumer.seek(StartPosition::At(MessageId::entry(beyond))).await?;
                client.pause(random, 1).await;
                let next = client.publish(&producer, &BATCH).await?;
                // A cursor that skips the first batch delivers this one.
                client.pause(random, 1).await;
                client.publish(&producer, &BATCH).await?;
                Sought::BeyondEnd(next)
            }
            (1, Some(seen)) => {
                let time = seen + random.below(2);
                consumer.seek_time(time).await?;
                Sought::Time(time)
            }
            _ => {
                let id = client.record(|history| {
                    let sent = history.sent(client.feature);
                    sent[random.below(sent.len() as u64) as usize].receipt.unwrap_or(last)
                });
                consumer.seek(StartPosition::At(id)).await?;
                Sought::Message(id)
            }
        };
        // The topic may move meanwhile.
        client.pause(random, 1500).await;
        consumer = client.consumer(SubscriptionType::Exclusive, true).await?;
        let first = next_message(&mut consumer).await?;
        // A deposed owner, which need not know of the seek, cannot confirm this.
        consumer.acknowledge(&[first.id]).await?;
        client.record(|history| history.seeks.push((sought, first.id)));
        seen_time = Some(first.publish_time);
    }
}
