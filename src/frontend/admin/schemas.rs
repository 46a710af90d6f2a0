//! Schemas of topics. Any broker answers, whoever serves the topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use bytes::Bytes;
use http::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::AdminState;
use super::paths::{Query, SchemaPath, TopicPath};
use super::refusal::Refusal;
use super::table::{DELETE, GET, POST, Table};
use crate::access::Right;
use crate::broker::{BrokerError, Schema, SchemaRules, SchemaType, StoredSchema};

/// Returns the routes, without `/admin/v2/schemas`.
pub(super) fn routes() -> Table {
    const TOPIC: &str = "/{tenant}/{namespace}/{topic}";
    const SCHEMA: &str = r#"{"type": "STRING", "schema": "", "properties": {}}"#;
    let below = |rest: &str| format!("{TOPIC}/{rest}");
    Table::default()
        .add(GET, &below("schema"), "Returns the newest schema", newest)
        .needs(Right::Use)
        .add(POST, &below("schema"), "Adds a schema", add)
        .body(SCHEMA)
        .add(DELETE, &below("schema"), "Deletes the schemas", remove)
        .add(GET, &below("schema/{version}"), "Returns one version", version)
        .needs(Right::Use)
        .add(GET, &below("schemas"), "Returns all versions", all)
        .needs(Right::Use)
        .add(POST, &below("compatibility"), "Checks whether a schema could be added", compatibility)
        .body(SCHEMA)
        .add(POST, &below("version"), "Returns the version of a schema", version_of)
        .body(SCHEMA)
}

#[derive(Serialize)]
pub(crate) struct SchemaAnswer {
    version: u64,
    #[serde(rename = "type")]
    schema_type: SchemaType,
    /// ms since 1970.
    timestamp: u64,
    data: String,
    properties: BTreeMap<String, String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SchemasAnswer {
    get_schema_responses: Vec<SchemaAnswer>,
}

#[derive(Deserialize)]
struct SchemaBody {
    #[serde(rename = "type")]
    schema_type: SchemaType,
    #[serde(default)]
    schema: String,
    #[serde(default)]
    properties: Option<BTreeMap<String, String>>,
}

impl From<StoredSchema> for SchemaAnswer {
    fn from(stored: StoredSchema) -> Self {
        let StoredSchema { version, created, schema } = stored;
        let data = match schema.schema_type {
            SchemaType::KeyValue => parts_text(&schema.definition),
            _ => String::from_utf8_lossy(&schema.definition).into_owned(),
        };
        let (schema_type, properties) = (schema.schema_type, schema.properties);
        Self { version, schema_type, timestamp: created.0, data, properties }
    }
}

/// Returns a key-value definition as JSON text with both parts.
fn parts_text(definition: &[u8]) -> String {
    let mut rest = definition;
    let mut part = || {
        let length = rest.split_off(..4).and_then(|four| four.try_into().ok());
        let length = length.map_or(0, |four| i32::from_be_bytes(four).max(0) as usize);
        let text = rest.split_off(..length.min(rest.len())).unwrap_or_default();
        serde_json::from_slice(text)
            .unwrap_or_else(|_| Value::String(String::from_utf8_lossy(text).into_owned()))
    };
    let (key, value) = (part(), part());
    json!({ "key": key, "value": value }).to_string()
}

/// Returns the definition of a key-value schema from its JSON text.
fn parts_definition(text: &str) -> Result<Bytes, Refusal> {
    let parts: Value = serde_json::from_str(text).map_err(|error| malformed(&error))?;
    let mut definition = Vec::new();
    for side in ["key", "value"] {
        let part = match parts.get(side) {
            None | Some(Value::Null) => String::new(),
            Some(Value::String(text)) => text.clone(),
            Some(schema) => schema.to_string(),
        };
        // The body's size is limited.
        definition.extend_from_slice(&(part.len() as u32).to_be_bytes());
        definition.extend_from_slice(part.as_bytes());
    }
    Ok(definition.into())
}

fn malformed(error: &serde_json::Error) -> Refusal {
    Refusal::new(StatusCode::UNPROCESSABLE_ENTITY, error.to_string())
}

fn parse(body: &[u8]) -> Result<Schema, Refusal> {
    let body: SchemaBody = serde_json::from_slice(body).map_err(|error| malformed(&error))?;
    let definition = match body.schema_type {
        SchemaType::KeyValue => parts_definition(&body.schema)?,
        _ => body.schema.into(),
    };
    let properties = body.properties.unwrap_or_default();
    Ok(Schema { schema_type: body.schema_type, definition, properties })
}

/// Returns the newest schema of a topic.
async fn newest(
    State(state): State<Arc<AdminState>>,
    TopicPath(name): TopicPath,
) -> Result<Json<SchemaAnswer>, Refusal> {
    let found = state.broker()?.schemas().newest(&name).await?;
    found.map(|found| Json(found.into())).ok_or_else(|| Refusal::missing("Schema not found"))
}

/// Returns one version, unless it was deleted.
async fn version(
    State(state): State<Arc<AdminState>>,
    SchemaPath { topic, version }: SchemaPath,
) -> Result<Json<SchemaAnswer>, Refusal> {
    let kept = state.broker()?.schemas().all(&topic).await?;
    let found = kept.into_iter().find(|stored| stored.version == version);
    found.map(|found| Json(found.into())).ok_or_else(|| Refusal::missing("Schema not found"))
}

/// Returns all versions that are not deleted.
async fn all(
    State(state): State<Arc<AdminState>>,
    TopicPath(name): TopicPath,
) -> Result<Json<SchemasAnswer>, Refusal> {
    let found = state.broker()?.schemas().all(&name).await?;
    let get_schema_responses = found.into_iter().map(SchemaAnswer::from).collect();
    Ok(Json(SchemasAnswer { get_schema_responses }))
}

/// Adds a schema, or finds the version of an equal one. Administrators may add schemas even where
/// producers may not.
async fn add(
    State(state): State<Arc<AdminState>>,
    TopicPath(name): TopicPath,
    body: Bytes,
) -> Result<Json<Value>, Refusal> {
    let broker = state.broker()?;
    let rules = SchemaRules { may_add: true, ..broker.schema_rules(&name) };
    let version = broker.schemas().find_or_add(&name, &parse(&body)?, rules).await?;
    Ok(Json(json!({ "version": { "version": version } })))
}

/// Deletes the schemas of a topic. With `force` messages that carry them cannot be decoded any more.
async fn remove(
    State(state): State<Arc<AdminState>>,
    TopicPath(name): TopicPath,
    query: Query,
) -> Result<Json<Value>, Refusal> {
    let (broker, force) = (state.broker()?, query.flag("force"));
    let schemas = broker.schemas();
    let deleted =
        if force { schemas.delete_all(&name).await? } else { schemas.delete(&name).await? };
    let version = deleted.ok_or_else(|| Refusal::missing("Schema not found"))?;
    // Without a topic, no message needs the definitions.
    let topic = name.partitioned();
    if force || matches!(broker.partitions(&topic, false).await, Err(BrokerError::TopicNotFound(_)))
    {
        schemas.forget_below(&name, deleted).await?;
    }
    Ok(Json(json!({ "version": version })))
}

/// Tests if a schema could be added.
async fn compatibility(
    State(state): State<Arc<AdminState>>,
    TopicPath(name): TopicPath,
    body: Bytes,
) -> Result<(StatusCode, Json<Value>), Refusal> {
    let broker = state.broker()?;
    let strategy = broker.schema_rules(&name).strategy;
    let compatibility = match broker.schemas().check(&name, &parse(&body)?, strategy).await {
        Ok(()) => true,
        Err(BrokerError::IncompatibleSchema(_)) => false,
        Err(error) => return Err(error.into()),
    };
    let answer = json!({
        "compatibility": compatibility, "schemaCompatibilityStrategy": strategy,
    });
    Ok((StatusCode::ACCEPTED, Json(answer)))
}

/// Returns the version of a schema, -1 if the topic does not have it.
async fn version_of(
    State(state): State<Arc<AdminState>>,
    TopicPath(name): TopicPath,
    body: Bytes,
) -> Result<Json<Value>, Refusal> {
    let found = state.broker()?.schemas().version_of(&name, &parse(&body)?).await?;
    let version = found.map_or(json!(-1), |version| json!(version));
    Ok(Json(json!({ "version": version })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_value_text_is_read_back() {
        let text = r#"{"key":{"type":"string"},"value":"plain"}"#;
        let definition = parts_definition(text).unwrap();
        assert_eq!(parts_text(&definition), text);
        for hostile in [&[][..], &[0xff; 3], &[0x7f, 0xff, 0xff, 0xff, 1], &[0xff; 9]] {
            assert!(parts_text(hostile).contains("key"), "{hostile:?}");
        }
    }
}
