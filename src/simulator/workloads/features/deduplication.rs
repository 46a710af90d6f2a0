//! A producer that resends. Each session begins with some messages that have a receipt already,
//! followed by all that have none. The number of a message is its sequence id.

use super::topic_client::TopicClient;
use crate::client::{OutgoingMessage, ProducerOptions};
use crate::runtime::Random;
use crate::simulator::feature_history::Purpose;
use crate::simulator::workloads::session::SessionError;

/// Most entries in flight, and most confirmed entries that are repeated.
const ENTRIES_MAX: u64 = 4;
/// Most bursts of a session.
const BURSTS_MAX: u64 = 20;

pub(super) async fn resend(client: &TopicClient, random: &Random) -> Result<(), SessionError> {
    // Batches keep their bounds: one with old and new messages would be stored as a whole.
    let batch = client.context.plan.batch_messages.min(2) as usize;
    let confirmed = client.record(|history| history.committed(client.feature).count()) / batch;
    let mut next = confirmed.saturating_sub(random.below(ENTRIES_MAX + 1) as usize) * batch;
    let options = ProducerOptions {
        name: Some("resender".to_owned()),
        first_sequence_id: Some(next as u64),
        batch_messages_max: batch,
        ..ProducerOptions::default()
    };
    let producer = client.producer_with(options).await?;
    for _ in 0..=random.below(BURSTS_MAX) {
        let end = next + (1 + random.below(ENTRIES_MAX) as usize) * batch;
        for _ in client.record(|history| history.sent(client.feature).len())..end {
            client.new_message(Purpose::Plain);
        }
        client.send(&producer, (next..end).collect(), OutgoingMessage::default()).await?;
        next = end;
        client.pause(random, 500).await;
    }
    Ok(producer.close().await?)
}
