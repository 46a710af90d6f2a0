//! Policies of namespaces and topics. All are read, set and removed by the same three handlers; the
//! table [`POLICIES`] names their paths and their fields in [`Policies`].

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::{FromRequestParts, State};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::StatusCode;
use serde_json::{Map, Value, json};

use super::paths::{NamespacePath, Query, TopicPath};
use super::policy_table::{
    AUTH_MODE, ENCRYPTION, MESSAGE_SIZE, POLICIES, PROPERTIES, Policy, SCHEMA_AUTO_UPDATE,
    SCHEMA_ENFORCED, SCHEMA_STRATEGY, SNAPSHOT_INTERVAL, TTL,
};
use super::refusal::Refusal;
use super::table::{DELETE, GET, POST, Table};
use super::{AdminState, backlog_quota, permissions};
use crate::access::SubscriptionAuthMode;
use crate::broker::{BrokerError, Policies, PolicyLevel};

/// The strategy with which clients remove theirs.
const UNDEFINED: &str = "UNDEFINED";

/// Fields of a namespace's policies that Pulsar keeps by cluster.
const BY_CLUSTER: &[&str] = &[
    "topicDispatchRate",
    "subscriptionDispatchRate",
    "clusterSubscribeRate",
    "publishMaxMessageRate",
];

/// Returns the routes of all policies of namespaces.
pub(super) fn namespace_routes() -> Table {
    let base = "/admin/v2/namespaces/{tenant}/{namespace}";
    routes(base, |policy| policy.namespace, |NamespacePath(name)| PolicyLevel::Namespace(name))
}

/// Policies of topics that are refused.
const LATER_POLICIES: &[&str] = &["replication", "offloadPolicies"];

/// Returns the routes of all policies of topics.
pub(super) fn topic_routes() -> Table {
    let base = "/{tenant}/{namespace}/{topic}";
    let later = "not supported by this version";
    routes(base, |policy| policy.topic, |TopicPath(name)| PolicyLevel::Topic(name)).refuse_below(
        &[GET, POST, DELETE],
        base,
        LATER_POLICIES,
        later,
    )
}

/// Returns the routes below a path, for the policies that have a name there.
fn routes<P>(base: &str, name: fn(&Policy) -> &'static str, level: fn(P) -> PolicyLevel) -> Table
where
    P: FromRequestParts<Arc<AdminState>> + Send + 'static,
{
    let mut table = Table::default();
    for policy in POLICIES.iter().filter(|policy| !name(policy).is_empty()) {
        let path = format!("{base}/{}", name(policy));
        let Policy { field, write, summary, example, .. } = *policy;
        let read = move |State(state): State<Arc<AdminState>>, path: P, query: Query| {
            get(state, level(path), field, query.flag("applied"))
        };
        let change =
            move |State(state): State<Arc<AdminState>>, path: P, query: Query, body: Bytes| {
                set(state, level(path), field, query, body)
            };
        let remove = move |State(state): State<Arc<AdminState>>, path: P, query: Query| {
            unset(state, level(path), field, query)
        };
        table = table
            .add(GET, &path, format!("Returns {summary}"), read)
            .query("applied", "true: the policy in force, wherever it is set")
            .add(write, &path, format!("Sets {summary}"), change)
            .body(example)
            .add(DELETE, &path, format!("Removes {summary}"), remove);
    }
    table
}

pub(super) fn fields_of(policies: &Policies) -> Map<String, Value> {
    match serde_json::to_value(policies) {
        Ok(Value::Object(fields)) => fields,
        _ => Map::new(),
    }
}

/// Returns what Pulsar answers for a policy that is not set; `None`: nothing.
fn unset_value(field: &str) -> Option<Value> {
    match field {
        PROPERTIES => Some(json!({})),
        SCHEMA_STRATEGY => Some(json!(UNDEFINED)),
        SCHEMA_AUTO_UPDATE => Some(json!(true)),
        SCHEMA_ENFORCED | ENCRYPTION => Some(json!(false)),
        AUTH_MODE => Some(json!(SubscriptionAuthMode::None)),
        _ => None,
    }
}

/// Returns a policy; 204 if it is not set.
async fn get(
    state: Arc<AdminState>,
    level: PolicyLevel,
    field: &'static str,
    in_force: bool,
) -> Result<Response, Refusal> {
    let broker = state.broker()?;
    let policies = match in_force {
        true => broker.policies_in_force(&level).await?,
        false => broker.policies(&level).await?,
    };
    Ok(match fields_of(&policies).remove(field).or_else(|| unset_value(field)) {
        Some(value) => Json(value).into_response(),
        None => StatusCode::NO_CONTENT.into_response(),
    })
}

async fn set(
    state: Arc<AdminState>,
    level: PolicyLevel,
    field: &'static str,
    query: Query,
    body: Bytes,
) -> Result<StatusCode, Refusal> {
    // Some clients send this number in the query.
    let in_query = query.value("messageTTL").filter(|_| field == TTL && body.is_empty());
    let mut value: Value = match in_query {
        Some(text) => serde_json::from_str(text),
        // Pulsar has no DELETE for it on namespaces: clients set nothing instead.
        None if field == SNAPSHOT_INTERVAL && body.is_empty() => Ok(Value::Null),
        None => serde_json::from_slice(&body),
    }
    .map_err(|error| Refusal::new(StatusCode::BAD_REQUEST, error.to_string()))?;
    check_value(field, &mut value)?;
    check_honoured(&state, field, &value)?;
    let change = |policies: &mut Policies| put_field(policies, field, value.clone());
    state.broker()?.change_policies(&level, change).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Refuses values that would have no effect with the settings of this node.
fn check_honoured(state: &AdminState, field: &str, value: &Value) -> Result<(), Refusal> {
    let bytes_max = state.config.message_bytes_max as u64;
    match field {
        AUTH_MODE
            if serde_json::from_value(value.clone()).ok() == Some(SubscriptionAuthMode::Prefix) =>
        {
            permissions::require_access_control(state)
        }
        MESSAGE_SIZE if value.as_u64().is_some_and(|bytes| bytes > bytes_max) => {
            Err(Refusal::invalid(format!("maxMessageSize is at most the broker's, {bytes_max}")))
        }
        _ => Ok(()),
    }
}

/// Refuses values in the words that tools for Pulsar know.
fn check_value(field: &str, value: &mut Value) -> Result<(), Refusal> {
    let is_negative = value.as_i64().is_some_and(|number| number < 0);
    match field {
        "subscription_expiration_time_minutes" if is_negative => {
            Err(Refusal::invalid("Invalid value for subscription expiration time"))
        }
        "max_topics_per_namespace" if is_negative => {
            Err(Refusal::invalid("maxTopicsPerNamespace must be 0 or more"))
        }
        "autoTopicCreationOverride" => check_topic_creation(value),
        _ => Ok(()),
    }
}

fn check_topic_creation(value: &mut Value) -> Result<(), Refusal> {
    let Some(fields) = value.as_object_mut() else { return Ok(()) };
    // Go's client sends an empty type if no topics are created.
    if fields.get("topicType").is_some_and(|kind| kind == "") {
        fields.remove("topicType");
    }
    let count = fields.get("defaultNumPartitions").filter(|count| !count.is_null());
    let detail = match fields.get("topicType").and_then(Value::as_str) {
        Some("partitioned") if count.is_none() => "cannot be null when the type is partitioned.",
        Some("partitioned") if count.and_then(Value::as_i64).is_none_or(|count| count < 1) => {
            "cannot be less than 1 for partition type."
        }
        Some("non-partitioned") if count.is_some() => {
            "is not allowed to be set when the type is non-partition."
        }
        _ => return Ok(()),
    };
    Err(Refusal::invalid(format!(
        "Invalid configuration for autoTopicCreationOverride. the detail is [defaultNumPartitions] {detail}"
    )))
}

fn put_field(policies: &mut Policies, field: &str, value: Value) -> Result<(), BrokerError> {
    let mut fields = fields_of(policies);
    match (fields.get_mut(field), value) {
        (Some(Value::Object(known)), Value::Object(more)) if field == PROPERTIES => {
            known.extend(more);
        }
        (_, Value::String(text)) if text == UNDEFINED => drop(fields.remove(field)),
        (_, value) => drop(fields.insert(field.to_owned(), value)),
    }
    *policies = serde_json::from_value(Value::Object(fields))
        .map_err(|error| BrokerError::Invalid(format!("{field}: {error}")))?;
    Ok(())
}

async fn unset(
    state: Arc<AdminState>,
    level: PolicyLevel,
    field: &'static str,
    query: Query,
) -> Result<StatusCode, Refusal> {
    let key = query.value("key").filter(|_| field == PROPERTIES);
    let change = |policies: &mut Policies| {
        match (key, &mut policies.properties) {
            (Some(key), Some(properties)) => drop(properties.remove(key)),
            (Some(_), None) => {}
            (None, _) => {
                let mut fields = fields_of(policies);
                fields.remove(field);
                *policies = serde_json::from_value(Value::Object(fields)).unwrap_or_default();
            }
        }
        Ok(())
    };
    state.broker()?.change_policies(&level, change).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns a namespace's policies in Pulsar's form.
pub(super) fn to_pulsar(policies: &Policies, cluster: &str, bundles: Value) -> Value {
    let mut answer = json!({
        "auth_policies": {
            "namespace_auth": {}, "destination_auth": {}, "subscription_auth_roles": {},
        },
        "replication_clusters": [cluster],
        "bundles": bundles,
        "backlog_quota_map": backlog_quota::map_of(policies),
        "latency_stats_sample_rate": {},
        "deleted": false,
        "encryption_required": false,
        "subscription_auth_mode": "None",
        "offload_threshold": -1,
        "schema_compatibility_strategy": UNDEFINED,
        "schema_validation_enforced": false,
        "subscription_types_enabled": [],
        "properties": {},
    });
    for field in BY_CLUSTER {
        answer[*field] = json!({});
    }
    for (field, value) in fields_of(policies) {
        if field.starts_with("backlog_") {
            continue;
        }
        if let ("auth_policies", Some(permissions)) = (field.as_str(), value.as_object()) {
            for (kind, roles) in permissions {
                answer[&field][kind] = roles.clone();
            }
            continue;
        }
        let by_cluster = BY_CLUSTER.contains(&field.as_str());
        answer[field] = if by_cluster { json!({ cluster: value }) } else { value };
    }
    answer
}

/// Reads the policies that a client sends with a new namespace. Returns the number of bundles too.
/// Clients send every field; those without a setting have a neutral value.
pub(super) fn from_pulsar(body: &[u8], cluster: &str) -> Result<(Option<u32>, Policies), Refusal> {
    let mut policies = Policies::default();
    let mut bundles = None;
    if body.iter().all(u8::is_ascii_whitespace) {
        return Ok((bundles, policies));
    }
    let sent: Option<Map<String, Value>> = serde_json::from_slice(body)
        .map_err(|error| Refusal::new(StatusCode::BAD_REQUEST, error.to_string()))?;
    for (field, mut value) in sent.unwrap_or_default() {
        if is_unset(&field, &value) {
            continue;
        }
        match field.as_str() {
            "bundles" => {
                let count = value.get("numBundles").and_then(Value::as_u64);
                bundles = count.and_then(|count| u32::try_from(count).ok());
            }
            "backlog_quota_map" => {
                let quotas: BTreeMap<String, Value> = serde_json::from_value(value)
                    .map_err(|error| Refusal::invalid(format!("{field}: {error}")))?;
                for (kind, quota) in quotas {
                    let quota = backlog_quota::parse(quota)?;
                    backlog_quota::put(&mut policies, Some(&kind), Some(quota))?;
                }
            }
            "replication_clusters" | "allowed_clusters" => {
                if value != json!([cluster]) {
                    return Err(Refusal::invalid("there is no other cluster to replicate to"));
                }
            }
            MESSAGE_SIZE | "kafka" => {
                return Err(Refusal::invalid(format!("{field} is a policy of topics")));
            }
            known if Policies::NAMES.contains(&known) => {
                if BY_CLUSTER.contains(&known) {
                    let other =
                        || Refusal::invalid(format!("{known} must name the cluster {cluster}"));
                    value = value.get_mut(cluster).map(Value::take).ok_or_else(other)?;
                }
                check_value(known, &mut value)?;
                put_field(&mut policies, known, value)?;
            }
            unknown => {
                let reason = format!("the policy {unknown} is not supported by this version");
                return Err(Refusal::not_implemented(reason));
            }
        }
    }
    Ok((bundles, policies))
}

/// Returns whether a field of a new namespace sets nothing. In most policies 0, -1 and false mean
/// something: no limit, for ever, forbidden.
fn is_unset(field: &str, value: &Value) -> bool {
    let is_always_sent =
        [SCHEMA_STRATEGY, SCHEMA_ENFORCED, ENCRYPTION, AUTH_MODE, "auth_policies", "persistence"];
    if is_always_sent.contains(&field) || !Policies::NAMES.contains(&field) {
        return is_neutral(value);
    }
    value.is_null() || *value == json!(-1) || *value == json!({})
}

fn is_neutral(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::Bool(true) => false,
        Value::Number(number) => matches!(number.as_i64(), Some(0 | -1)),
        Value::String(text) => ["", "None", "UNDEFINED", "Full"].contains(&text.as_str()),
        Value::Array(list) => list.is_empty(),
        Value::Object(fields) => fields.values().all(is_neutral),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frontend::admin::policy_table::DISPATCH_RATE;

    #[test]
    fn a_new_namespace_keeps_policies_that_look_neutral() {
        let sent = json!({
            "retention_policies": { "retentionTimeInMinutes": -1, "retentionSizeInMB": -1 },
            "autoTopicCreationOverride": { "allowAutoTopicCreation": false },
            "autoSubscriptionCreationOverride": { "allowAutoSubscriptionCreation": false },
            "message_ttl_in_seconds": 0,
            "max_producers_per_topic": 0,
            "deduplicationEnabled": false,
        });
        let (_, policies) = from_pulsar(sent.to_string().as_bytes(), "one").unwrap();
        assert_eq!(Value::Object(fields_of(&policies)), sent);
        let elsewhere = format!(r#"{{"topicDispatchRate": {{"two": {DISPATCH_RATE}}}}}"#);
        assert!(from_pulsar(elsewhere.as_bytes(), "one").is_err());
    }

    #[test]
    fn a_namespace_is_created_from_what_clients_send() {
        let body = r#"{"auth_policies": {"namespace_auth": {}}, "replication_clusters": ["one"],
            "bundles": {"boundaries": null, "numBundles": 8}, "offload_threshold": -1,
            "max_producers_per_topic": 3, "schema_compatibility_strategy": "UNDEFINED"}"#;
        let (bundles, policies) = from_pulsar(body.as_bytes(), "one").unwrap();
        assert_eq!((bundles, policies.producers_max), (Some(8), Some(3)));
        for nothing in ["", "null", "{}"] {
            assert_eq!(from_pulsar(nothing.as_bytes(), "one").unwrap().0, None);
        }
        assert!(from_pulsar(br#"{"offload_threshold": 5}"#, "one").is_err());
        assert!(from_pulsar(br#"{"replication_clusters": ["two"]}"#, "one").is_err());
        let (_, closed) = from_pulsar(br#"{"is_allow_auto_update_schema": false}"#, "one").unwrap();
        assert_eq!(closed.schema_auto_update, Some(false));
        let answer = to_pulsar(&policies, "one", json!(null));
        assert_eq!(answer["max_producers_per_topic"], 3);
        assert!(POLICIES.iter().all(|policy| Policies::NAMES.contains(&policy.field)));
    }
}
