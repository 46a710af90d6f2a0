//! Messages of a topic as JSON: lists of them, and publishing one. Batches are taken apart.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::StatusCode;
use prost::Message as _;
use serde::{Deserialize, Serialize};

use super::AdminState;
use super::messages::{PAYLOAD_BYTES_MAX, owned};
use super::owner::RequestTarget;
use super::paths::{Query, TopicPath};
use super::refusal::Refusal;
use super::statistics::MessageIdJson;
use super::table::{GET, POST, Table};
use crate::access::Right;
use crate::broker::{
    AppendTerms, Broker, CloseReason, ConnectionInfo, ProducerOptions, ProducerSink, Publish,
    PublishError, PublishOutcome, StoredEntry, Topic,
};
use crate::domain::{EntryId, LedgerId, Position, TopicName, WallTime};
use crate::pulsar_protocol::{
    BatchMessages, decompress, encode_entry, inspect_entry, proto, split_entry,
};
use crate::runtime::Watched;

/// Entries per list.
const ENTRIES_MAX: usize = 500;
const ENTRIES_DEFAULT: usize = 50;
/// Messages listed of one batch; the others are left out.
const BATCH_MESSAGES_MAX: usize = 1_000;
/// Stored bytes after which a list ends.
const READ_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Bytes of each payload that are returned by default. A request may ask for [`READ_BYTES_MAX`].
const PREVIEW_BYTES: usize = 1024;

/// Returns the routes, without `/admin/v2` and the domain.
pub(super) fn routes() -> Table {
    const MESSAGES: &str = "/{tenant}/{namespace}/{topic}/messages";
    Table::default()
        .add(GET, MESSAGES, "Lists messages, by default the newest ones, newest first", list)
        .needs(Right::Consume)
        .query("before", "ledger:entry: list the messages before this one, newest first")
        .query("after", "ledger:entry: list the messages after this one, oldest first")
        .query("limit", "the number of entries, at most 500; default: 50")
        .query("bytes", "the bytes of each payload to return, at most 8 MiB; default: 1024")
        .add(POST, MESSAGES, "Publishes a message", publish)
        .needs(Right::Produce)
        .body(r#"{"text": "hello", "key": "k", "properties": {"from": "console"}}"#)
}

#[derive(Serialize)]
struct MessageList {
    messages: Vec<ListedMessage>,
    /// The position with which to go on; absent if there is nothing further.
    next: Option<String>,
}

#[derive(Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct ListedMessage {
    /// `ledger:entry`.
    position: String,
    /// The place in a batch, and the size of the batch.
    batch_index: Option<usize>,
    batch_size: Option<u32>,
    publish_time: u64,
    event_time: Option<u64>,
    deliver_at: Option<i64>,
    producer_name: String,
    sequence_id: u64,
    key: Option<String>,
    key_is_base64: bool,
    properties: BTreeMap<String, String>,
    schema_version: Option<u64>,
    /// True if the message has no value, which deletes its key in a compacted topic.
    is_null: bool,
    is_encrypted: bool,
    /// The number of the chunk and the number of all chunks.
    chunk: Option<(i32, i32)>,
    size: usize,
    /// The first bytes, as base64.
    payload: String,
    /// The reason that the message cannot be read.
    problem: Option<String>,
}

async fn list(
    State(state): State<Arc<AdminState>>,
    TopicPath(name): TopicPath,
    query: Query,
    target: RequestTarget,
) -> Result<Json<MessageList>, Refusal> {
    let (before, after) = (query.position("before")?, query.position("after")?);
    let limit = query.number("limit")?.unwrap_or(ENTRIES_DEFAULT).clamp(1, ENTRIES_MAX);
    let preview = query.number("bytes")?.unwrap_or(PREVIEW_BYTES).min(READ_BYTES_MAX);
    let topic = owned(&state, &target, &name).await?;
    let log = topic.log()?;
    let end = Position::new(LedgerId(u64::MAX), EntryId(0));
    let positions = match after {
        Some(after) => log.neighbours(after, false, limit),
        None => log.neighbours(before.unwrap_or(end), true, limit),
    };
    let (mut messages, mut next, mut bytes) = (Vec::new(), None, 0);
    for position in positions {
        // Trimmed meanwhile.
        let Some(entry) = log.entry(position).await? else { continue };
        let (mut found, unpacked) = messages_of(&entry, preview);
        if after.is_none() {
            found.reverse();
        }
        // Unpacking takes the node's time, whatever the entry's stored size.
        bytes += entry.client_bytes.len() + unpacked;
        tokio::task::yield_now().await;
        messages.extend(found);
        next = Some(position.to_string());
        if bytes >= READ_BYTES_MAX {
            break;
        }
    }
    Ok(Json(MessageList { messages, next }))
}

/// Returns the messages of an entry and their size when unpacked. An unreadable one is a message with a
/// problem.
fn messages_of(entry: &StoredEntry, preview: usize) -> (Vec<ListedMessage>, usize) {
    let position = entry.position.to_string();
    decode(entry, preview).unwrap_or_else(|problem| {
        let problem = Some(problem);
        (vec![ListedMessage { position, problem, ..ListedMessage::default() }], READ_BYTES_MAX)
    })
}

fn decode(entry: &StoredEntry, preview: usize) -> Result<(Vec<ListedMessage>, usize), String> {
    let parts = split_entry(&entry.pulsar_bytes()).map_err(|error| error.to_string())?;
    let metadata =
        proto::MessageMetadata::decode(parts.metadata).map_err(|error| error.to_string())?;
    let is_encrypted = !metadata.encryption_keys.is_empty();
    let size = metadata.uncompressed_size() as usize;
    let payload = match is_encrypted {
        true => parts.payload,
        false => decompress(metadata.compression(), parts.payload, size, PAYLOAD_BYTES_MAX)?,
    };
    let unpacked = payload.len();
    let shown = |payload: &Bytes| STANDARD.encode(&payload[..payload.len().min(preview)]);
    let version = metadata.schema_version.as_deref().and_then(|bytes| bytes.try_into().ok());
    let whole = ListedMessage {
        position: entry.position.to_string(),
        publish_time: metadata.publish_time,
        event_time: metadata.event_time.filter(|time| *time > 0),
        deliver_at: metadata.deliver_at_time,
        schema_version: version.map(u64::from_be_bytes),
        is_encrypted,
        chunk: metadata.num_chunks_from_msg.map(|count| (metadata.chunk_id(), count)),
        producer_name: metadata.producer_name.clone(),
        sequence_id: metadata.sequence_id,
        ..ListedMessage::default()
    };
    if !entry.is_batch || is_encrypted {
        let message = ListedMessage {
            is_null: metadata.null_value(),
            key_is_base64: metadata.partition_key_b64_encoded(),
            key: metadata.partition_key,
            properties: map_of(metadata.properties),
            size: payload.len(),
            payload: shown(&payload),
            ..whole
        };
        return Ok((vec![message], unpacked));
    }
    let mut messages = Vec::new();
    let batch = BatchMessages::new(payload, entry.message_count);
    for (index, message) in batch.take(BATCH_MESSAGES_MAX).enumerate() {
        let (single, payload) = message?;
        if single.compacted_out() {
            continue;
        }
        messages.push(ListedMessage {
            batch_index: Some(index),
            batch_size: Some(entry.message_count),
            event_time: single.event_time.filter(|time| *time > 0),
            sequence_id: single.sequence_id.unwrap_or(whole.sequence_id + index as u64),
            is_null: single.null_value(),
            key_is_base64: single.partition_key_b64_encoded(),
            key: single.partition_key,
            properties: map_of(single.properties),
            size: payload.len(),
            payload: shown(&payload),
            ..whole.clone()
        });
    }
    Ok((messages, unpacked))
}

fn map_of(pairs: Vec<proto::KeyValue>) -> BTreeMap<String, String> {
    pairs.into_iter().map(|pair| (pair.key, pair.value)).collect()
}

/// A message to publish.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
struct NewMessage {
    text: Option<String>,
    /// The value as base64, instead of `text`.
    payload: Option<String>,
    key: Option<String>,
    key_is_base64: bool,
    properties: BTreeMap<String, String>,
    /// ms since 1970.
    event_time: Option<u64>,
    /// ms since 1970.
    deliver_at: Option<i64>,
    /// The version of the topic's schema that the value has.
    schema_version: Option<u64>,
}

impl NewMessage {
    fn value(&self) -> Result<Vec<u8>, Refusal> {
        match (&self.text, &self.payload) {
            (Some(text), None) => Ok(text.clone().into_bytes()),
            (None, Some(payload)) => STANDARD
                .decode(payload)
                .map_err(|error| Refusal::invalid(format!("payload: {error}"))),
            _ => Err(Refusal::invalid("a message has either a text or a payload")),
        }
    }

    fn metadata(&self, producer_name: &str, now: WallTime, size: usize) -> proto::MessageMetadata {
        let properties = self.properties.iter();
        proto::MessageMetadata {
            producer_name: producer_name.to_owned(),
            publish_time: now.0,
            properties: properties
                .map(|(key, value)| proto::KeyValue { key: key.clone(), value: value.clone() })
                .collect(),
            partition_key: self.key.clone(),
            partition_key_b64_encoded: self.key_is_base64.then_some(true),
            event_time: self.event_time,
            deliver_at_time: self.deliver_at,
            schema_version: self
                .schema_version
                .map(|version| version.to_be_bytes().to_vec().into()),
            uncompressed_size: u32::try_from(size).ok(),
            ..Default::default()
        }
    }
}

/// The outcome of a producer's only message.
#[derive(Default)]
struct Receipt(Watched<Option<Result<Position, PublishError>>>);

impl ProducerSink for Receipt {
    fn published(&self, outcomes: Vec<PublishOutcome>) {
        if let Some(outcome) = outcomes.into_iter().next() {
            self.0.set(Some(outcome.result));
        }
    }

    fn closed(&self, _reason: CloseReason) {
        self.0.update(|known| *known = known.take().or(Some(Err(PublishError::ProducerClosed))));
    }
}

async fn publish(
    State(state): State<Arc<AdminState>>,
    TopicPath(name): TopicPath,
    target: RequestTarget,
    body: Bytes,
) -> Result<Json<MessageIdJson>, Refusal> {
    let message: NewMessage = serde_json::from_slice(&body)
        .map_err(|error| Refusal::new(StatusCode::BAD_REQUEST, error.to_string()))?;
    let value = message.value()?;
    let topic = owned(&state, &target, &name).await?;
    check_schema(state.broker()?, &name, message.schema_version).await?;
    let position = publish_one(&topic, &message, &value, state.runtime.clock.wall()).await?;
    Ok(Json(MessageIdJson::new(&name, Some(position))))
}

/// Fails if the topic has no such schema, or requires one and none is named.
async fn check_schema(
    broker: &Broker,
    name: &TopicName,
    version: Option<u64>,
) -> Result<(), Refusal> {
    let schemas = broker.schemas();
    let Some(version) = version else {
        schemas.version_for_producer(name, None, broker.schema_rules(name)).await?;
        return Ok(());
    };
    let found = schemas.get(name, version).await?;
    let missing = || Refusal::invalid(format!("{name} has no schema of version {version}"));
    found.map(drop).ok_or_else(missing)
}

async fn publish_one(
    topic: &Topic,
    message: &NewMessage,
    value: &[u8],
    now: WallTime,
) -> Result<Position, Refusal> {
    let connection = ConnectionInfo {
        client_version: "http".to_owned(),
        connected_since: now,
        ..ConnectionInfo::default()
    };
    let options = ProducerOptions::shared(0, connection);
    let receipt = Arc::new(Receipt::default());
    let producer = topic.add_producer(options, Arc::<Receipt>::clone(&receipt)).await?;
    let entry = encode_entry(&message.metadata(producer.name(), now, value.len()), value);
    let entry = inspect_entry(&entry).map_err(|error| Refusal::invalid(error.to_string()))?;
    producer.publish(vec![Publish {
        sequence_id: 0,
        highest_sequence_id: None,
        message_count: 1,
        is_batch: false,
        publish_time: now,
        attributes: entry.attributes,
        client_bytes: entry.stored,
        terms: AppendTerms::default(),
    }]);
    receipt.0.wait_until(Option::take).await.map_err(refusal_of)
}

fn refusal_of(error: PublishError) -> Refusal {
    let status = match error {
        PublishError::Terminated | PublishError::NotEncrypted => StatusCode::METHOD_NOT_ALLOWED,
        PublishError::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
        PublishError::OutcomeUnknown(_) => StatusCode::INTERNAL_SERVER_ERROR,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    Refusal::new(status, error.to_string())
}
