//! Small clients, each of which uses one feature of brokers on a topic of its own.

mod access;
mod chunks;
mod deduplication;
mod delays;
mod expiry;
mod key_ranges;
mod poison;
mod schemas;
mod seeks;
mod termination;
mod topic_client;
mod topic_list;
mod transactions;

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::try_join_all;
use serde_json::{Value, json};

use super::WorkloadContext;
use super::session::SessionError;
use crate::broker::{Broker, BrokerError, Policies, PolicyLevel};
use crate::domain::TopicName;
use crate::simulator::feature_history::{ExpiryRule, Feature, UNACKED_MAX};
use topic_client::TopicClient;

/// The clients that work during the faults. Two compete for exclusive access.
pub const FEATURE_CLIENTS: [Feature; 14] = [
    Feature::Deduplication,
    Feature::Access,
    Feature::Access,
    Feature::Transactions,
    Feature::Delays,
    Feature::Expiry,
    Feature::Seeks,
    Feature::Poison,
    Feature::DeadLetters,
    Feature::Termination,
    Feature::TopicList,
    Feature::KeyRanges,
    Feature::Chunks,
    Feature::Schemas,
];
/// Pause before a new session.
const RECONNECT_PAUSE: Duration = Duration::from_millis(500);

/// Returns the policies of a feature's topic.
fn policies(feature: Feature, rule: ExpiryRule) -> Value {
    let all = json!({ "retentionTimeInMinutes": -1, "retentionSizeInMB": -1 });
    match feature {
        Feature::Expiry => expiry::policies(rule),
        Feature::Deduplication => {
            json!({ "retention_policies": all, "deduplicationEnabled": true })
        }
        Feature::Poison => {
            json!({ "retention_policies": all, "max_unacked_messages_per_consumer": UNACKED_MAX })
        }
        _ => json!({ "retention_policies": all }),
    }
}

/// Creates the topics with their policies.
pub async fn create_features(context: WorkloadContext, broker: Broker) -> Result<(), String> {
    for feature in Feature::ALL {
        let name = TopicName::parse(&feature.topic()).map_err(|error| error.to_string())?;
        let wanted: Policies = serde_json::from_value(policies(feature, context.plan.expiry_rule))
            .map_err(|error| error.to_string())?;
        match broker.create_topic(&name).await {
            Ok(_) | Err(BrokerError::TopicExists(_)) => {}
            Err(error) => return Err(error.to_string()),
        }
        let set = |policies: &mut Policies| {
            policies.clone_from(&wanted);
            Ok(())
        };
        let level = PolicyLevel::Topic(name);
        broker.change_policies(&level, set).await.map_err(|error| error.to_string())?;
    }
    expiry::subscribe(&context).await.map_err(|error| error.to_string())
}

/// Uses a feature until stopped. The stop interrupts the client wherever it is.
pub async fn use_feature(context: WorkloadContext, feature: Feature, number: u64) {
    let random = context.runtime.random.fork_numbered("feature", number);
    let (mut epoch, mut aborted) = (None, None);
    loop {
        let session = async {
            let client = TopicClient::connect(&context, feature).await?;
            let work = match feature {
                Feature::Deduplication => deduplication::resend(&client, &random).boxed(),
                Feature::Access => access::compete(&client, &random, &mut epoch).boxed(),
                Feature::Transactions => {
                    transactions::misuse(&client, &random, &mut aborted).boxed()
                }
                Feature::Delays => delays::publish(&client, &random).boxed(),
                Feature::Expiry => expiry::watch(&client, &random).boxed(),
                Feature::Seeks => seeks::seek(&client, &random).boxed(),
                Feature::Poison => poison::publish(&client, &random).boxed(),
                Feature::DeadLetters => poison::consume(&client, None).boxed(),
                Feature::Termination => termination::run(&client, &random).boxed(),
                Feature::TopicList => topic_list::change(&client, &random).boxed(),
                Feature::KeyRanges => key_ranges::run(&client, &random).boxed(),
                Feature::Chunks => chunks::run(&client, &random).boxed(),
                Feature::Schemas => schemas::race(&client, &random).boxed(),
            };
            work.await
        };
        tokio::select! {
            biased;
            () = context.stop.triggered() => return,
            ended = session => context.ended(&feature.topic(), ended),
        }
        context.runtime.clock.sleep(RECONNECT_PAUSE).await;
    }
}

/// Watches the topics of [`Feature::TopicList`] until stopped, which must be after [`finish_features`].
pub async fn watch_topic_list(context: WorkloadContext) {
    let mut hash = None;
    loop {
        tokio::select! {
            biased;
            () = context.stop.triggered() => return,
            ended = topic_list::watch(&context, &mut hash) => context.ended("watcher", ended),
        }
        context.runtime.clock.sleep(RECONNECT_PAUSE).await;
    }
}

/// Completes the history after recovery. Fails if a client has not succeeded within `limit`.
pub async fn finish_features(context: WorkloadContext, limit: Duration) -> Result<(), String> {
    let (context, since) = (&context, context.clock.now());
    let finishing = Feature::ALL.into_iter().map(|feature| async move {
        while let Err(error) = Box::pin(finish(context, feature, since)).await {
            if error.is_violation || context.clock.now() > since + limit {
                return Err(format!("{} after the heal: {error}", feature.topic()));
            }
            context.runtime.clock.sleep(RECONNECT_PAUSE).await;
        }
        Ok(())
    });
    try_join_all(finishing).await?;
    context.history.lock().features.is_complete = true;
    Ok(())
}

/// Makes one attempt to complete a feature's history. The first attempt began at `since`.
async fn finish(
    context: &WorkloadContext,
    feature: Feature,
    since: Duration,
) -> Result<(), SessionError> {
    let client = TopicClient::connect(context, feature).await?;
    let deadline = since + client.record(|history| history.patience());
    match feature {
        Feature::Deduplication | Feature::Access | Feature::Seeks => client.read_log().await,
        Feature::Transactions => {
            let read = client.read_log().await;
            client.record(|history| history.held_back = client.now() - since);
            if client.now() > deadline { Ok(()) } else { read }
        }
        Feature::Delays => delays::receive(&client).await,
        Feature::Expiry => expiry::await_removal(&client, deadline).await,
        Feature::Termination => termination::finish(&client, deadline).await,
        Feature::TopicList => topic_list::compare(&client, deadline).await,
        Feature::KeyRanges => key_ranges::finish(&client, deadline).await,
        Feature::Chunks => chunks::finish(&client, deadline).await,
        Feature::Schemas => schemas::read_all(&client).await,
        Feature::Poison => Ok(()),
        Feature::DeadLetters => {
            poison::consume(&client, Some(deadline)).await?;
            client.read_log().await
        }
    }
}
