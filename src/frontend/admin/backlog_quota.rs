//! Backlog quotas of namespaces and topics: one by size and one by age.

use std::sync::Arc;

use axum::Json;
use axum::extract::{FromRequestParts, State};
use bytes::Bytes;
use http::StatusCode;
use serde_json::{Map, Value};

use super::AdminState;
use super::paths::{NamespacePath, Query, TopicPath};
use super::refusal::Refusal;
use super::table::{DELETE, GET, POST, Table};
use crate::broker::{BacklogQuota, BrokerError, Policies, PolicyLevel};

pub(super) const EXAMPLE: &str =
    r#"{"limitSize": 1073741824, "limitTime": -1, "policy": "producer_request_hold"}"#;

/// The quotas by their names in Pulsar.
const SIZE: &str = "destination_storage";
const AGE: &str = "message_age";
/// The names with the meaning of each quota.
pub(super) const QUOTAS: &[(&str, &str)] = &[
    (SIZE, "the size of a backlog, and the reaction to a larger one"),
    (AGE, "the age of a backlog, and the reaction to an older one"),
];

/// Returns the routes below a path.
fn routes<P>(base: &str, level: fn(P) -> PolicyLevel) -> Table
where
    P: FromRequestParts<Arc<AdminState>> + Send + 'static,
{
    let read = move |State(state): State<Arc<AdminState>>, path: P, query: Query| {
        get(state, level(path), query.flag("applied"))
    };
    let write = move |State(state): State<Arc<AdminState>>, path: P, query: Query, body: Bytes| {
        set(state, level(path), query, body)
    };
    let remove = move |State(state): State<Arc<AdminState>>, path: P, query: Query| {
        unset(state, level(path), query)
    };
    let kind = "destination_storage, a bound of the size, or message_age, a bound of the age";
    Table::default()
        .add(GET, &format!("{base}/backlogQuotaMap"), "Returns the backlog quotas", read)
        .query("applied", "true: the quotas in force, wherever they are set")
        .add(POST, &format!("{base}/backlogQuota"), "Sets a backlog quota", write)
        .query("backlogQuotaType", kind)
        .body(EXAMPLE)
        .add(DELETE, &format!("{base}/backlogQuota"), "Removes a backlog quota", remove)
        .query("backlogQuotaType", kind)
}

pub(super) fn namespace_routes() -> Table {
    let base = "/admin/v2/namespaces/{tenant}/{namespace}";
    routes(base, |NamespacePath(name)| PolicyLevel::Namespace(name))
}

pub(super) fn topic_routes() -> Table {
    routes("/{tenant}/{namespace}/{topic}", |TopicPath(name)| PolicyLevel::Topic(name))
}

/// Returns the quotas by their names.
pub(super) fn map_of(policies: &Policies) -> Map<String, Value> {
    let quotas = [(SIZE, policies.backlog_size_quota), (AGE, policies.backlog_age_quota)];
    let set = quotas.into_iter().filter_map(|(name, quota)| {
        Some((name.to_owned(), serde_json::to_value(quota?).unwrap_or_default()))
    });
    set.collect()
}

async fn get(
    state: Arc<AdminState>,
    level: PolicyLevel,
    in_force: bool,
) -> Result<Json<Value>, Refusal> {
    let broker = state.broker()?;
    let policies = match in_force {
        true => broker.policies_in_force(&level).await?,
        false => broker.policies(&level).await?,
    };
    Ok(Json(Value::Object(map_of(&policies))))
}

/// Returns the quota that a request is about.
fn quota_of<'a>(
    policies: &'a mut Policies,
    kind: Option<&str>,
) -> Option<&'a mut Option<BacklogQuota>> {
    match kind.unwrap_or(SIZE) {
        SIZE => Some(&mut policies.backlog_size_quota),
        AGE => Some(&mut policies.backlog_age_quota),
        _ => None,
    }
}

/// Sets a quota, or removes it.
pub(super) fn put(
    policies: &mut Policies,
    kind: Option<&str>,
    quota: Option<BacklogQuota>,
) -> Result<(), BrokerError> {
    let unknown = || {
        let rule = "backlogQuotaType must be destination_storage or message_age";
        BrokerError::Invalid(rule.to_owned())
    };
    *quota_of(policies, kind).ok_or_else(unknown)? = quota;
    Ok(())
}

/// Parses a quota. Old clients name the size `limit`, and newer ones send both names.
pub(super) fn parse(mut quota: Value) -> Result<BacklogQuota, Refusal> {
    if quota.get("limitSize").is_none()
        && let Some(limit) = quota.get("limit").cloned()
    {
        quota["limitSize"] = limit;
    }
    // Pulsar also takes numbers in quotes.
    for field in ["limitSize", "limitTime"] {
        if let Some(Ok(number)) = quota.get(field).and_then(Value::as_str).map(str::parse::<i64>) {
            quota[field] = number.into();
        }
    }
    serde_json::from_value(quota).map_err(|error| Refusal::invalid(error.to_string()))
}

async fn set(
    state: Arc<AdminState>,
    level: PolicyLevel,
    query: Query,
    body: Bytes,
) -> Result<StatusCode, Refusal> {
    let quota = serde_json::from_slice(&body)
        .map_err(|error| Refusal::new(StatusCode::BAD_REQUEST, error.to_string()))?;
    let quota = parse(quota)?;
    let kind = query.value("backlogQuotaType");
    let change = |policies: &mut Policies| put(policies, kind, Some(quota));
    state.broker()?.change_policies(&level, change).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn unset(
    state: Arc<AdminState>,
    level: PolicyLevel,
    query: Query,
) -> Result<StatusCode, Refusal> {
    let kind = query.value("backlogQuotaType");
    let change = |policies: &mut Policies| put(policies, kind, None);
    state.broker()?.change_policies(&level, change).await?;
    Ok(StatusCode::NO_CONTENT)
}
