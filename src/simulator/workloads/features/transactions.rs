//! A client that writes to transactions after their end, or dies while they are open.

use std::time::Duration;

use super::topic_client::TopicClient;
use crate::broker::SubscriptionType;
use crate::client::{MessageId, OutgoingMessage, Producer};
use crate::domain::TransactionId;
use crate::runtime::Random;
use crate::simulator::feature_history::Purpose;
use crate::simulator::workloads::session::SessionError;

/// Time after which brokers abort a transaction.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Uses one transaction. `aborted` is that of the client's last session, if it was aborted.
pub(super) async fn misuse(
    client: &TopicClient,
    random: &Random,
    aborted: &mut Option<TransactionId>,
) -> Result<(), SessionError> {
    let producer = client.producer().await?;
    if let Some(id) = aborted.take() {
        // A new owner of the topic may store this message, but must never show it.
        return send_in(client, &producer, id, Purpose::Uncommitted).await.map(drop);
    }
    client.pause(random, 2000).await;
    let transaction = client.pulsar.begin_transaction(TIMEOUT).await?;
    transaction.add_topic(&client.feature.topic()).await?;
    let id = transaction.id();
    if random.chance(0.4) {
        let sent = send_in(client, &producer, id, Purpose::Plain).await?;
        transaction.commit().await?;
        // A coordinator may confirm its decision before the topic knows of it.
        let reader = client.consumer(SubscriptionType::Exclusive, false).await?;
        if reader.last_message_id().await? >= Some(sent) {
            send_in(client, &producer, id, Purpose::Late).await?;
        }
    } else {
        send_in(client, &producer, id, Purpose::Uncommitted).await?;
        if random.chance(0.5) {
            transaction.abort().await?;
            *aborted = Some(id);
        }
    }
    Ok(())
}

async fn send_in(
    client: &TopicClient,
    producer: &Producer,
    id: TransactionId,
    purpose: Purpose,
) -> Result<MessageId, SessionError> {
    let template = OutgoingMessage { transaction: Some(id), ..OutgoingMessage::default() };
    client.send(producer, vec![client.new_message(purpose)], template).await
}
