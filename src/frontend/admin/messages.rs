//! Single messages of a topic. The answer's body is the decompressed payload of an entry; headers
//! carry its metadata. An entry may be a batch, which clients take apart.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::{HeaderName, HeaderValue, StatusCode};
use prost::Message as _;

use super::AdminState;
use super::owner::RequestTarget;
use super::paths::{MessagePath, Query, SubscriptionPath, TopicPath};
use super::refusal::Refusal;
use super::statistics::MessageIdJson;
use super::stats_json::time;
use super::table::{GET, Table};
use crate::access::Right;
use crate::broker::{ManagedLedgerError, StoredEntry, Topic};
use crate::domain::{TopicName, WallTime};
use crate::pulsar_protocol::{decompress, proto, split_entry};

/// The maximum size of a decompressed payload, in bytes. A larger one is refused.
pub(super) const PAYLOAD_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Returns the routes, without `/admin/v2` and the domain.
pub(super) fn routes() -> Table {
    const TOPIC: &str = "/{tenant}/{namespace}/{topic}";
    let below = |rest: &str| format!("{TOPIC}/{rest}");
    Table::default()
        .add(
            GET,
            &below("subscription/{subscription}/position/{place}"),
            "Returns the unacknowledged message at a place, counted from 1",
            peek,
        )
        .add(GET, &below("ledger/{ledger}/entry/{entry}"), "Returns a message by its id", by_id)
        .add(GET, &below("examinemessage"), "Returns a message by its place in the topic", examine)
        .query("initialPosition", "earliest or latest: the end to count from")
        .query("messagePosition", "the place, counted from 1")
        .add(
            GET,
            &below("messageid/{time}"),
            "Returns the id of the first message published at or after a time, in ms since 1970",
            id_by_time,
        )
        .all_need(Right::Consume)
}

/// Returns a topic that this broker serves. Fails for a partitioned topic, which has no messages of
/// its own.
pub(super) async fn owned(
    state: &AdminState,
    target: &RequestTarget,
    name: &TopicName,
) -> Result<Topic, Refusal> {
    let broker = state.broker()?;
    if broker.partitions(name, false).await? > 0 {
        let reason = "this is not allowed on a partitioned topic: name one of its partitions";
        return Err(Refusal::not_offered(reason));
    }
    target.require_owner(state, name).await?;
    Ok(broker.topic(name, false).await?)
}

fn found(entry: Option<StoredEntry>) -> Result<Response, Refusal> {
    answer(&entry.ok_or_else(|| Refusal::missing("Message not found"))?)
}

async fn peek(
    State(state): State<Arc<AdminState>>,
    path: SubscriptionPath,
    target: RequestTarget,
) -> Result<Response, Refusal> {
    let place = path.number("place")?;
    let topic = owned(&state, &target, &path.topic).await?;
    match topic.log()?.unacknowledged(&path.subscription, place).await {
        Err(ManagedLedgerError::NotFound) => Err(Refusal::missing("Subscription not found")),
        entry => found(entry?),
    }
}

async fn by_id(
    State(state): State<Arc<AdminState>>,
    path: MessagePath,
    target: RequestTarget,
) -> Result<Response, Refusal> {
    let topic = owned(&state, &target, &path.topic).await?;
    found(topic.log()?.entry(path.position).await?)
}

async fn examine(
    State(state): State<Arc<AdminState>>,
    TopicPath(name): TopicPath,
    query: Query,
    target: RequestTarget,
) -> Result<Response, Refusal> {
    let topic = owned(&state, &target, &name).await?;
    let place = match query.value("messagePosition").unwrap_or("1").parse::<u64>() {
        Ok(place @ 1..) => place,
        _ => return Err(Refusal::invalid("messagePosition must be a number above 0")),
    };
    let from_end = match query.value("initialPosition").unwrap_or("latest") {
        "earliest" => false,
        "latest" => true,
        _ => return Err(Refusal::invalid("initialPosition must be earliest or latest")),
    };
    found(topic.log()?.entry_at(place, from_end).await?)
}

async fn id_by_time(
    State(state): State<Arc<AdminState>>,
    path: TopicPath,
    target: RequestTarget,
    uri: http::Uri,
) -> Result<Json<MessageIdJson>, Refusal> {
    let time = uri.path().rsplit('/').next().and_then(|text| text.parse().ok());
    let time = time.ok_or_else(|| Refusal::invalid("the time must be a number"))?;
    let topic = owned(&state, &target, &path.0).await?;
    let position = topic.log()?.position_since(WallTime(time)).await?;
    Ok(Json(MessageIdJson::new(&path.0, Some(position))))
}

/// Returns a stored entry as Pulsar's clients read it.
fn answer(entry: &StoredEntry) -> Result<Response, Refusal> {
    let unreadable = |reason: String| Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, reason);
    let parts =
        split_entry(&entry.pulsar_bytes()).map_err(|error| unreadable(error.to_string()))?;
    let metadata = proto::MessageMetadata::decode(parts.metadata)
        .map_err(|error| unreadable(error.to_string()))?;
    let is_encrypted = !metadata.encryption_keys.is_empty();
    let payload = if is_encrypted {
        parts.payload
    } else {
        let size = metadata.uncompressed_size() as usize;
        decompress(metadata.compression(), parts.payload, size, PAYLOAD_BYTES_MAX)
            .map_err(unreadable)?
    };
    let mut response = payload.into_response();
    let mut add = |name: &str, value: String| {
        // A text that cannot be a header is left out.
        let name = HeaderName::try_from(name.to_ascii_lowercase());
        if let (Ok(name), Ok(value)) = (name, HeaderValue::try_from(value)) {
            response.headers_mut().insert(name, value);
        }
    };
    add("X-Pulsar-Message-ID", entry.position.to_string());
    add("X-Pulsar-publish-time", time(WallTime(metadata.publish_time)));
    add("X-Pulsar-producer-name", metadata.producer_name.clone());
    add("X-Pulsar-sequence-id", metadata.sequence_id.to_string());
    add("X-Pulsar-Is-Encrypted", is_encrypted.to_string());
    let properties: BTreeMap<&str, &str> =
        metadata.properties.iter().map(|pair| (pair.key.as_str(), pair.value.as_str())).collect();
    if !properties.is_empty() {
        add("X-Pulsar-PROPERTY", serde_json::to_string(&properties).unwrap_or_default());
    }
    for (key, value) in properties {
        add(&format!("X-Pulsar-PROPERTY-{key}"), value.to_owned());
    }
    let optional = [
        (
            "X-Pulsar-event-time",
            metadata.event_time.filter(|at| *at > 0).map(|at| time(WallTime(at))),
        ),
        (
            "X-Pulsar-deliver-at-time",
            metadata.deliver_at_time.map(|at| time(WallTime(u64::try_from(at).unwrap_or(0)))),
        ),
        ("X-Pulsar-partition-key", metadata.partition_key.clone()),
        (
            "X-Pulsar-partition-key-b64-encoded",
            metadata.partition_key_b64_encoded.map(|is_encoded| is_encoded.to_string()),
        ),
        (
            "X-Pulsar-num-batch-message",
            metadata.num_messages_in_batch.map(|count| count.to_string()),
        ),
        (
            "X-Pulsar-batch-size",
            metadata.num_messages_in_batch.map(|_| entry.client_bytes.len().to_string()),
        ),
        ("X-Pulsar-uuid", metadata.uuid.clone()),
        ("X-Pulsar-chunk-id", metadata.chunk_id.map(|id| id.to_string())),
        (
            "X-Pulsar-num-chunks-from-msg",
            metadata.num_chunks_from_msg.map(|count| count.to_string()),
        ),
        (
            "X-Pulsar-total-chunk-msg-size",
            metadata.total_chunk_msg_size.map(|size| size.to_string()),
        ),
    ];
    for (name, value) in optional {
        if let Some(value) = value {
            add(name, value);
        }
    }
    Ok(response)
}
