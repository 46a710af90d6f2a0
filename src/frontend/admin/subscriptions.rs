//! Subscriptions of a topic or of all partitions of a partitioned topic.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use bytes::Bytes;
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};

use super::AdminState;
use super::messages::owned;
use super::owner::RequestTarget;
use super::partitioned::{self, Forwarded, Owner, encoded, on_each_part, parts_of};
use super::paths::{Query, SubscriptionPath, TopicPath};
use super::refusal::Refusal;
use super::table::{DELETE, GET, POST, PUT, Table};
use crate::access::Right;
use crate::broker::group::GroupLag;
use crate::broker::{InitialPosition, SeekTarget, SkipTo, Topic};
use crate::domain::{EntryId, LedgerId, Position, TopicName, WallTime};

/// Returns the routes, without `/admin/v2` and the domain.
pub(super) fn routes() -> Table {
    const TOPIC: &str = "/{tenant}/{namespace}/{topic}";
    const ONE: &str = "/{tenant}/{namespace}/{topic}/subscription/{subscription}";
    const MESSAGE: &str = r#"{"ledgerId": 3, "entryId": 17, "partitionIndex": -1}"#;
    let below = |rest: &str| format!("{ONE}/{rest}");
    Table::default()
        .add(GET, &format!("{TOPIC}/subscriptions"), "Lists the subscriptions", list)
        .add(GET, &format!("{TOPIC}/kafka-groups"), "Lists Kafka's groups with their lags", groups)
        .add(PUT, ONE, "Creates a subscription, by default after the last message", create)
        .body(MESSAGE)
        .add(DELETE, ONE, "Deletes a subscription", remove)
        .query("force", "true: delete it while it has consumers")
        .add(GET, &below("why"), "Explains why a subscription receives nothing now", why)
        .add(POST, &below("skip_all"), "Acknowledges all messages", skip_all)
        .add(POST, &below("skip/{count}"), "Acknowledges the oldest entries", skip)
        .add(
            POST,
            &below("resetcursor/{time}"),
            "Moves to the first message published at or after a time, in ms since 1970",
            reset_to_time,
        )
        .add(POST, &below("resetcursor"), "Moves to a message", reset_to_message)
        .body(MESSAGE)
        .add(
            GET,
            &below("resetcursor/{time}"),
            "Counts the entries that would be delivered after moving to a time",
            preview_time,
        )
        .add(
            GET,
            &below("resetcursor"),
            "Counts the entries that would be delivered after moving to a message",
            preview_message,
        )
        .query("message", "ledger:entry; default: the first message")
        .add(
            POST,
            &below("expireMessages/{seconds}"),
            "Acknowledges messages older than this many seconds",
            expire,
        )
        .add(
            POST,
            &below("expireMessages"),
            "Acknowledges messages up to a message",
            expire_to_message,
        )
        .body(MESSAGE)
        .all_need(Right::Consume)
        .add(
            POST,
            &format!("{TOPIC}/all_subscription/expireMessages/{{seconds}}"),
            "Acknowledges messages older than this many seconds in all subscriptions",
            expire_all,
        )
        // It concerns subscriptions that only some roles may use.
        .needs(Right::Administer)
}

/// A message id as clients send it. The largest ledger id stands for the end of the topic, -1 for
/// its beginning.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct MessageId {
    ledger_id: i64,
    entry_id: i64,
    #[serde(default)]
    batch_index: Option<i32>,
    /// True: the message itself is not meant, but the one after it. Java sends `excluded`.
    #[serde(default, alias = "excluded")]
    is_excluded: bool,
    /// The properties of a new subscription.
    #[serde(default)]
    properties: Option<BTreeMap<String, String>>,
}

impl MessageId {
    fn parse(body: &[u8]) -> Result<Option<Self>, Refusal> {
        if body.iter().all(u8::is_ascii_whitespace) {
            return Ok(None);
        }
        serde_json::from_slice(body)
            .map_err(|error| Refusal::new(StatusCode::BAD_REQUEST, error.to_string()))
    }

    fn required(body: &[u8]) -> Result<Self, Refusal> {
        Self::parse(body)?.ok_or_else(|| Refusal::invalid("the body must be a message id"))
    }

    /// Returns the position to begin at: the entry itself, or the next one if it is excluded.
    fn place(&self) -> InitialPosition {
        match u64::try_from(self.ledger_id) {
            Err(_) => InitialPosition::Earliest,
            Ok(ledger) if ledger == i64::MAX as u64 => InitialPosition::Latest,
            Ok(ledger) => {
                let is_whole = self.batch_index.is_none_or(|index| index < 0);
                let skipped = i64::from(self.is_excluded && is_whole);
                let entry = EntryId(self.entry_id.saturating_add(skipped));
                InitialPosition::At(Position::new(LedgerId(ledger), entry))
            }
        }
    }

    /// Returns the target of a reset, which may lie inside a batch.
    async fn target(&self, topic: &Topic) -> Result<SeekTarget, Refusal> {
        let position = match self.place() {
            InitialPosition::Earliest => return Ok(SeekTarget::Earliest),
            InitialPosition::Latest => return Ok(SeekTarget::Latest),
            InitialPosition::At(position) => position,
        };
        let index = self.batch_index.and_then(|index| u32::try_from(index).ok());
        let Some(index) = index else { return Ok(SeekTarget::At(position, None)) };
        let entry = topic.log()?.entry(position).await?;
        let Some(count) = entry.filter(|entry| entry.is_batch).map(|entry| entry.message_count)
        else {
            return Ok(SeekTarget::At(position, None));
        };
        let first = index + u32::from(self.is_excluded);
        if first >= count {
            let next = Position::new(position.ledger, position.entry.next());
            return Ok(SeekTarget::At(next, None));
        }
        let mut words = vec![0_u64; count.div_ceil(64) as usize];
        for bit in first..count {
            words[bit as usize / 64] |= 1 << (bit % 64);
        }
        Ok(SeekTarget::At(position, Some(words)))
    }
}

/// Returns the names of a topic's subscriptions.
async fn list(
    State(state): State<Arc<AdminState>>,
    TopicPath(name): TopicPath,
    target: RequestTarget,
) -> Result<Json<BTreeSet<String>>, Refusal> {
    let count = state.broker()?.partitions(&name, false).await?;
    if count == 0 {
        target.require_owner(&state, &name).await?;
    }
    let mut names = BTreeSet::new();
    for part in parts_of(&name, count) {
        names.extend(names_of(&state, &part).await?);
    }
    Ok(Json(names))
}

/// Returns the subscriptions of one topic or partition, wherever it is served.
pub(super) async fn names_of(state: &AdminState, name: &TopicName) -> Result<Vec<String>, Refusal> {
    let Owner::Remote(http, authoritative) = partitioned::owner_of(state, name).await? else {
        return Ok(state.broker()?.topic(name, false).await?.subscriptions().await?);
    };
    let owner = (http.as_str(), authoritative);
    let answer = partitioned::ask(state, Method::GET, owner, name, "/subscriptions").await?;
    serde_json::from_slice(&answer)
        .map_err(|error| Refusal::new(StatusCode::BAD_GATEWAY, format!("subscriptions: {error}")))
}

/// Performs an operation on a subscription of a topic, or of each partition. `rest` is the path
/// below the subscription's, for partitions of other brokers.
async fn on_each<F>(
    state: &AdminState,
    target: &RequestTarget,
    path: &SubscriptionPath,
    (method, rest, body): (Method, String, Bytes),
    operation: impl Fn(Topic) -> F,
) -> Result<StatusCode, Refusal>
where
    F: Future<Output = Result<(), Refusal>>,
{
    let rest = format!("/subscription/{}{rest}", encoded(&path.subscription));
    let forwarded = Forwarded { method, rest, body };
    on_each_part(state, target, &path.topic, &forwarded, operation).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn create(
    State(state): State<Arc<AdminState>>,
    path: SubscriptionPath,
    query: Query,
    target: RequestTarget,
    body: Bytes,
) -> Result<StatusCode, Refusal> {
    if query.flag("replicated") {
        return Err(Refusal::invalid("there is no other cluster to replicate to"));
    }
    let start = MessageId::parse(&body)?;
    let initial = start.as_ref().map_or(InitialPosition::Latest, MessageId::place);
    let properties: Vec<_> =
        start.and_then(|start| start.properties).unwrap_or_default().into_iter().collect();
    on_each(&state, &target, &path, (Method::PUT, String::new(), body), |topic| {
        let (name, properties) = (path.subscription.clone(), properties.clone());
        async move { Ok(topic.create_subscription(&name, initial, properties).await?) }
    })
    .await
}

/// Deletes a subscription. On a partitioned topic, partitions without the subscription are skipped,
/// so that a partially completed deletion can be repeated.
async fn remove(
    State(state): State<Arc<AdminState>>,
    path: SubscriptionPath,
    query: Query,
    target: RequestTarget,
) -> Result<StatusCode, Refusal> {
    let force = query.flag("force");
    let request = (Method::DELETE, format!("?force={force}"), Bytes::new());
    on_each(&state, &target, &path, request, |topic| {
        let name = path.subscription.clone();
        async move { Ok(topic.delete_subscription(&name, force).await?) }
    })
    .await
}

async fn skip_all(
    State(state): State<Arc<AdminState>>,
    path: SubscriptionPath,
    target: RequestTarget,
) -> Result<StatusCode, Refusal> {
    let request = (Method::POST, "/skip_all".to_owned(), Bytes::new());
    on_each(&state, &target, &path, request, |topic| {
        let name = path.subscription.clone();
        async move { Ok(topic.skip(&name, SkipTo::End).await?) }
    })
    .await
}

async fn skip(
    State(state): State<Arc<AdminState>>,
    path: SubscriptionPath,
    target: RequestTarget,
) -> Result<StatusCode, Refusal> {
    let count = path.number("count")?;
    if state.broker()?.partitions(&path.topic, false).await? > 0 {
        let reason = "Skip messages on a partitioned topic is not allowed";
        return Err(Refusal::not_offered(reason));
    }
    let request = (Method::POST, format!("/skip/{count}"), Bytes::new());
    on_each(&state, &target, &path, request, |topic| {
        let name = path.subscription.clone();
        async move {
            let to = if count == 0 { return Ok(()) } else { SkipTo::Entries(count) };
            Ok(topic.skip(&name, to).await?)
        }
    })
    .await
}

async fn reset_to_time(
    State(state): State<Arc<AdminState>>,
    path: SubscriptionPath,
    target: RequestTarget,
) -> Result<StatusCode, Refusal> {
    let time = path.number("time")?;
    let request = (Method::POST, format!("/resetcursor/{time}"), Bytes::new());
    on_each(&state, &target, &path, request, |topic| {
        let name = path.subscription.clone();
        async move { Ok(topic.reset_subscription(&name, SeekTarget::Time(WallTime(time))).await?) }
    })
    .await
}

async fn reset_to_message(
    State(state): State<Arc<AdminState>>,
    path: SubscriptionPath,
    target: RequestTarget,
    body: Bytes,
) -> Result<StatusCode, Refusal> {
    let message = MessageId::required(&body)?;
    let request = (Method::POST, "/resetcursor".to_owned(), body);
    on_each(&state, &target, &path, request, |topic| {
        let (name, message) = (path.subscription.clone(), message.clone());
        async move {
            let to = message.target(&topic).await?;
            Ok(topic.reset_subscription(&name, to).await?)
        }
    })
    .await
}

/// The extent of a reset that is not performed.
#[derive(Serialize, Deserialize)]
struct ResetPreview {
    entries: u64,
}

async fn preview_time(
    State(state): State<Arc<AdminState>>,
    path: SubscriptionPath,
    target: RequestTarget,
) -> Result<Json<ResetPreview>, Refusal> {
    let time = path.number("time")?;
    let rest = format!("/subscription/{}/resetcursor/{time}", encoded(&path.subscription));
    let mut entries = 0;
    let count = state.broker()?.partitions(&path.topic, false).await?;
    if count == 0 {
        target.require_owner(&state, &path.topic).await?;
    }
    for part in parts_of(&path.topic, count) {
        let counted = match partitioned::owner_of(&state, &part).await? {
            Owner::Local => {
                let topic = state.broker()?.topic(&part, false).await?;
                let log = topic.log()?;
                log.entries_since(log.position_since(WallTime(time)).await?)
            }
            Owner::Remote(http, authoritative) => {
                let owner = (http.as_str(), authoritative);
                let answer = partitioned::ask(&state, Method::GET, owner, &part, &rest).await?;
                let preview: ResetPreview = serde_json::from_slice(&answer)
                    .map_err(|error| Refusal::new(StatusCode::BAD_GATEWAY, error.to_string()))?;
                preview.entries
            }
        };
        entries += counted;
    }
    Ok(Json(ResetPreview { entries }))
}

async fn preview_message(
    State(state): State<Arc<AdminState>>,
    path: SubscriptionPath,
    query: Query,
    target: RequestTarget,
) -> Result<Json<ResetPreview>, Refusal> {
    let message = query.position("message")?;
    let topic = owned(&state, &target, &path.topic).await?;
    let first = Position::new(LedgerId(0), EntryId(0));
    let entries = topic.log()?.entries_since(message.unwrap_or(first));
    Ok(Json(ResetPreview { entries }))
}

async fn expire(
    State(state): State<Arc<AdminState>>,
    path: SubscriptionPath,
    target: RequestTarget,
) -> Result<StatusCode, Refusal> {
    let seconds = path.number("seconds")?;
    let time = state.runtime.clock.wall().before(Duration::from_secs(seconds));
    let request = (Method::POST, format!("/expireMessages/{seconds}"), Bytes::new());
    on_each(&state, &target, &path, request, |topic| {
        let name = path.subscription.clone();
        async move { Ok(topic.expire(&name, time).await?) }
    })
    .await
}

async fn expire_to_message(
    State(state): State<Arc<AdminState>>,
    path: SubscriptionPath,
    target: RequestTarget,
    body: Bytes,
) -> Result<StatusCode, Refusal> {
    let message = MessageId::required(&body)?;
    let to = match (message.place(), message.is_excluded) {
        (InitialPosition::Earliest, _) => return Ok(StatusCode::NO_CONTENT),
        (InitialPosition::Latest, _) => SkipTo::End,
        // The place after an excluded message is two after the last one to expire.
        (InitialPosition::At(next), true) => {
            SkipTo::Position(Position::new(next.ledger, EntryId(next.entry.0 - 2)))
        }
        (InitialPosition::At(last), false) => SkipTo::Position(last),
    };
    let request = (Method::POST, "/expireMessages".to_owned(), body);
    on_each(&state, &target, &path, request, |topic| {
        let name = path.subscription.clone();
        async move { Ok(topic.skip(&name, to).await?) }
    })
    .await
}

async fn expire_all(
    State(state): State<Arc<AdminState>>,
    path: TopicPath,
    target: RequestTarget,
    uri: http::Uri,
) -> Result<StatusCode, Refusal> {
    let seconds = uri.path().rsplit('/').next().and_then(|text| text.parse().ok());
    let seconds = seconds.ok_or_else(|| Refusal::invalid("seconds must be a number"))?;
    let time = state.runtime.clock.wall().before(Duration::from_secs(seconds));
    let rest = format!("/all_subscription/expireMessages/{seconds}");
    let forwarded = Forwarded::new(Method::POST, rest);
    on_each_part(&state, &target, &path.0, &forwarded, |topic| async move {
        for name in topic.subscriptions().await? {
            topic.expire(&name, time).await?;
        }
        Ok(())
    })
    .await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn groups(
    State(state): State<Arc<AdminState>>,
    TopicPath(name): TopicPath,
) -> Result<Json<Vec<GroupLag>>, Refusal> {
    Ok(Json(Box::pin(state.broker()?.group_lags(&name)).await?))
}

/// The explanation of one partition.
#[derive(Serialize, Deserialize)]
struct Explanation {
    topic: String,
    why: String,
}

async fn why(
    State(state): State<Arc<AdminState>>,
    path: SubscriptionPath,
    target: RequestTarget,
) -> Result<Json<Vec<Explanation>>, Refusal> {
    let count = state.broker()?.partitions(&path.topic, false).await?;
    if count == 0 {
        target.require_owner(&state, &path.topic).await?;
    }
    let mut explanations = Vec::new();
    for part in parts_of(&path.topic, count) {
        let topic = part.to_string();
        let Owner::Remote(http, authoritative) = partitioned::owner_of(&state, &part).await? else {
            let why = state.broker()?.topic(&part, false).await?.why(&path.subscription).await?;
            explanations.push(Explanation { topic, why });
            continue;
        };
        let rest = format!("/subscription/{}/why", encoded(&path.subscription));
        let owner = (http.as_str(), authoritative);
        let answer = partitioned::ask(&state, Method::GET, owner, &part, &rest).await?;
        let answer: Vec<Explanation> = serde_json::from_slice(&answer)
            .map_err(|error| Refusal::new(StatusCode::BAD_GATEWAY, error.to_string()))?;
        explanations.extend(answer);
    }
    Ok(Json(explanations))
}
