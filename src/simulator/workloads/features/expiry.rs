//! A client that publishes, never acknowledges, and records the oldest message that a policy has left.

use std::time::Duration;

use serde_json::{Value, json};

use super::topic_client::{PAYLOAD_BYTES, TopicClient, next_message};
use crate::broker::SubscriptionType;
use crate::client::Consumer;
use crate::domain::{EntryId, Position};
use crate::runtime::Random;
use crate::simulator::feature_history::{
    EXPIRY_AGE, ExpiryRule, Feature, Purpose, QUOTA_MESSAGES, RETENTION,
};
use crate::simulator::workloads::WorkloadContext;
use crate::simulator::workloads::session::SessionError;

/// Pause between two looks after recovery.
const LOOK_PAUSE: Duration = Duration::from_secs(1);

pub(super) fn policies(rule: ExpiryRule) -> Value {
    let (seconds, bytes) = (EXPIRY_AGE.as_secs(), QUOTA_MESSAGES * PAYLOAD_BYTES);
    let (minutes, evict) = (RETENTION.as_secs() / 60, "consumer_backlog_eviction");
    match rule {
        ExpiryRule::TimeToLive => json!({ "message_ttl_in_seconds": seconds }),
        ExpiryRule::AgeQuota => {
            json!({ "backlog_age_quota": { "limitTime": seconds, "policy": evict } })
        }
        ExpiryRule::SizeQuota => {
            json!({ "backlog_size_quota": { "limitSize": bytes, "policy": evict } })
        }
        ExpiryRule::Retention => json!({
            "retention_policies": { "retentionTimeInMinutes": minutes, "retentionSizeInMB": -1 }
        }),
    }
}

/// Opens a consumer. Retention concerns only messages that no durable subscription needs.
async fn open(client: &TopicClient) -> Result<Consumer, SessionError> {
    let durable = client.context.plan.expiry_rule != ExpiryRule::Retention;
    client.consumer(SubscriptionType::Exclusive, durable).await
}

/// Creates the subscription before the first message.
pub(super) async fn subscribe(context: &WorkloadContext) -> Result<(), SessionError> {
    open(&TopicClient::connect(context, Feature::Expiry).await?).await?.close().await;
    Ok(())
}

/// Records and returns the position of the oldest message.
async fn look(client: &TopicClient) -> Result<Position, SessionError> {
    let mut consumer = open(client).await?;
    let oldest = next_message(&mut consumer).await?.id.position;
    client.record(|history| history.oldest.push((client.now(), oldest)));
    consumer.close().await;
    Ok(oldest)
}

pub(super) async fn watch(client: &TopicClient, random: &Random) -> Result<(), SessionError> {
    let producer = client.producer().await?;
    loop {
        client.publish(&producer, &[Purpose::Plain]).await?;
        look(client).await?;
        client.pause(random, 1500).await;
    }
}

/// Publishes until the messages from before the recovery are gone, or their time is over.
pub(super) async fn await_removal(
    client: &TopicClient,
    mut deadline: Duration,
) -> Result<(), SessionError> {
    let producer = client.producer().await?;
    let mut end = client.publish(&producer, &[Purpose::Plain]).await?.position;
    if client.context.history.lock().clocks_ahead > EXPIRY_AGE {
        // Messages that a broker has dated in the future stay until then.
        return look(client).await.map(drop);
    }
    if client.context.plan.expiry_rule == ExpiryRule::Retention {
        // Only closed ledgers are deleted.
        end.entry = EntryId(0);
        deadline += RETENTION;
    }
    let end = client.record(|history| *history.expires_before.get_or_insert(end));
    while look(client).await? < end && client.now() < deadline {
        client.context.runtime.clock.sleep(LOOK_PAUSE).await;
        client.publish(&producer, &[Purpose::Plain]).await?;
    }
    Ok(())
}
