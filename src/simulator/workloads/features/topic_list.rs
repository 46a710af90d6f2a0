//! A client that creates and deletes topics, and a watcher of their list.

use std::collections::BTreeSet;
use std::time::Duration;

use http::Method;

use super::topic_client::TopicClient;
use crate::client::ClientError;
use crate::pulsar_protocol::{Command, proto};
use crate::runtime::Random;
use crate::simulator::feature_history::Feature;
use crate::simulator::workloads::WorkloadContext;
use crate::simulator::workloads::requests::{administer, ask, connect_to_any, receive, refused};
use crate::simulator::workloads::session::SessionError;

const NAMESPACE: &str = "public/default";
/// Topics that come and go.
const TOPICS: u64 = 2;
/// Pause between two comparisons after recovery.
const LOOK_PAUSE: Duration = Duration::from_secs(1);

/// Returns the topics that the watcher must know.
async fn existing(client: &TopicClient) -> Result<BTreeSet<String>, SessionError> {
    let (all, prefix) = (client.pulsar.topics(NAMESPACE).await?, client.feature.topic());
    Ok(all.into_iter().filter(|name| name.starts_with(&prefix)).collect())
}

pub(super) async fn change(client: &TopicClient, random: &Random) -> Result<(), SessionError> {
    loop {
        client.pause(random, 8000).await;
        let topic = format!("{}-{}", client.feature.topic(), random.below(TOPICS));
        let exists = existing(client).await?.contains(&topic);
        administer(
            &client.context,
            &client.pulsar,
            if exists { Method::DELETE } else { Method::PUT },
            &topic,
            "",
        )
        .await?;
    }
}

/// Keeps the history's view current for one session. `hash` is the broker's hash of that view.
pub(super) async fn watch(
    context: &WorkloadContext,
    hash: &mut Option<String>,
) -> Result<(), SessionError> {
    let mut connection = connect_to_any(context).await?;
    let request = Command::WatchTopicList(proto::CommandWatchTopicList {
        namespace: NAMESPACE.to_owned(),
        topics_pattern: format!("{}.*", Feature::TopicList.topic()),
        topics_hash: hash.clone(),
        ..Default::default()
    });
    let mut news = ask(&mut connection, request).await?;
    loop {
        match news {
            Command::WatchTopicListSuccess(list) if hash.as_ref() != Some(&list.topics_hash) => {
                context.history.lock().features.watched = list.topic.into_iter().collect();
                *hash = Some(list.topics_hash);
            }
            Command::WatchTopicUpdate(update) => {
                let view = &mut context.history.lock().features.watched;
                view.retain(|name| !update.deleted_topics.contains(name));
                view.extend(update.new_topics);
                *hash = Some(update.topics_hash);
            }
            Command::WatchTopicListSuccess(_) | Command::Pong(_) => {}
            other => return Err(refused(&other)),
        }
        news = match receive(&mut connection).await {
            // The session must last while the broker lives: a new one would repair a stale view.
            Err(ClientError::Elapsed { .. }) => {
                ask(&mut connection, Command::Ping(proto::CommandPing {})).await?
            }
            news => news?,
        };
    }
}

/// Records the watcher's view with the true list, once they agree or at the deadline.
pub(super) async fn compare(client: &TopicClient, deadline: Duration) -> Result<(), SessionError> {
    loop {
        // Listed each time: a request with an unknown outcome may still take effect.
        let existing = existing(client).await?;
        let watched = client.record(|history| history.watched.clone());
        if watched == existing || client.now() > deadline {
            client.record(|history| history.final_lists = (watched, existing));
            return Ok(());
        }
        client.context.runtime.clock.sleep(LOOK_PAUSE).await;
    }
}
