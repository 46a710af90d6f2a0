//! Namespaces: create, list, delete.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use bytes::Bytes;
use http::{Method, StatusCode};
use serde_json::Value;

use super::partitioned::{Forwarded, encoded, on_topics};
use super::paths::{NamespacePath, NamespaceSubscriptionPath, Query, TenantPath};
use super::refusal::Refusal;
use super::table::{DELETE, GET, POST, PUT, Table};
use super::{
    AdminState, backlog_quota, bundles, partitions, permissions, policies, policy_sources,
    subscriptions, topics,
};
use crate::access::Right;
use crate::broker::ownership::bundle::BUNDLES_OF_NAMESPACE_MAX;
use crate::broker::{PolicyLevel, SkipTo};
use crate::domain::{Domain, NamespaceName, TopicName};

pub(super) fn routes() -> Table {
    const BASE: &str = "/admin/v2/namespaces/{tenant}/{namespace}";
    let below = |rest: &str| format!("{BASE}/{rest}");
    let later = "not supported by this version";
    Table::default()
        .add(GET, "/admin/v2/namespaces/{tenant}", "Lists the namespaces of a tenant", list)
        .add(GET, BASE, "Returns the policies of a namespace", get)
        .add(PUT, BASE, "Creates a namespace", create)
        .body(r#"{"bundles": {"numBundles": 4}}"#)
        .add(DELETE, BASE, "Deletes a namespace", remove)
        .query("force", "true: delete its topics too")
        .add(GET, &below("topics"), "Lists the topics, partitions included", topics_of)
        .needs(Right::Use)
        .query("mode", "PERSISTENT, NON_PERSISTENT or ALL")
        .add(POST, &below("clearBacklog"), "Acknowledges all messages of all topics", clear)
        .add(
            POST,
            &below("clearBacklog/{subscription}"),
            "Acknowledges all messages of the subscriptions of one name",
            clear_of,
        )
        .needs(Right::Consume)
        .add(
            POST,
            &below("unsubscribe/{subscription}"),
            "Deletes the subscriptions of one name",
            unsubscribe,
        )
        .needs(Right::Consume)
        .refuse_below(&[GET, POST, DELETE], BASE, LATER_POLICIES, later)
        .merge(bundles::routes())
        .merge(permissions::namespace_routes())
        .merge(policies::namespace_routes())
        .merge(policy_sources::namespace_routes())
        .merge(backlog_quota::namespace_routes())
}

/// Policies of namespaces that are refused.
const LATER_POLICIES: &[&str] = &["replicatorDispatchRate", "replication", "offloadPolicies"];

/// Returns the namespaces of a tenant.
async fn list(
    State(state): State<Arc<AdminState>>,
    TenantPath(tenant): TenantPath,
) -> Result<Json<Vec<String>>, Refusal> {
    state.broker()?.tenant(&tenant).await?;
    let mut names = state.broker()?.namespaces().await?;
    names.retain(|name| name.tenant == tenant);
    Ok(Json(names.iter().map(ToString::to_string).collect()))
}

/// Returns all policies of a namespace.
async fn get(
    State(state): State<Arc<AdminState>>,
    NamespacePath(name): NamespacePath,
) -> Result<Json<Value>, Refusal> {
    let own = state.broker()?.policies(&PolicyLevel::Namespace(name.clone())).await?;
    let bundles = serde_json::to_value(bundles::answer(&state, &name).await?).unwrap_or_default();
    Ok(Json(policies::to_pulsar(&own, &state.config.cluster, bundles)))
}

async fn create(
    State(state): State<Arc<AdminState>>,
    NamespacePath(name): NamespacePath,
    body: Bytes,
) -> Result<StatusCode, Refusal> {
    let (bundles, mut policies) = policies::from_pulsar(&body, &state.config.cluster)?;
    permissions::check_initial(&state, &mut policies)?;
    if bundles.is_some_and(|count| count > BUNDLES_OF_NAMESPACE_MAX) {
        let rule = format!("Number of bundles has to be at most {BUNDLES_OF_NAMESPACE_MAX}");
        return Err(Refusal::invalid(rule));
    }
    state.broker()?.create_namespace(&name, bundles, &policies).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Deletes a namespace; with `force`, its topics too.
async fn remove(
    State(state): State<Arc<AdminState>>,
    NamespacePath(name): NamespacePath,
    query: Query,
) -> Result<StatusCode, Refusal> {
    let broker = state.broker()?;
    if query.flag("force") {
        for topic in topics::partitioned_of(&state, Domain::Persistent, &name).await? {
            let count = broker.partitions(&topic, false).await?;
            partitions::delete(&state, &topic, count, true).await?;
        }
        for topic in broker.topics(&name).await? {
            topics::delete(&state, &topic, true).await?;
        }
    }
    broker.delete_namespace(&name).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns the topics that keep messages.
async fn persistent(state: &AdminState, name: &NamespaceName) -> Result<Vec<TopicName>, Refusal> {
    let mut topics = state.broker()?.topics(name).await?;
    topics.retain(|topic| topic.domain() == Domain::Persistent);
    Ok(topics)
}

async fn clear(
    State(state): State<Arc<AdminState>>,
    NamespacePath(name): NamespacePath,
) -> Result<StatusCode, Refusal> {
    for topic in persistent(&state, &name).await? {
        for subscription in subscriptions::names_of(&state, &topic).await? {
            skip_all(&state, vec![topic.clone()], &subscription).await?;
        }
    }
    Ok(StatusCode::NO_CONTENT)
}

async fn clear_of(
    State(state): State<Arc<AdminState>>,
    path: NamespaceSubscriptionPath,
) -> Result<StatusCode, Refusal> {
    let topics = persistent(&state, &path.namespace).await?;
    skip_all(&state, topics, &path.subscription).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn skip_all(
    state: &AdminState,
    topics: Vec<TopicName>,
    subscription: &str,
) -> Result<(), Refusal> {
    let rest = format!("/subscription/{}/skip_all", encoded(subscription));
    on_topics(state, topics, &Forwarded::new(Method::POST, rest), |topic| {
        let name = subscription.to_owned();
        async move { Ok(topic.skip(&name, SkipTo::End).await?) }
    })
    .await
}

async fn unsubscribe(
    State(state): State<Arc<AdminState>>,
    path: NamespaceSubscriptionPath,
) -> Result<StatusCode, Refusal> {
    let topics = state.broker()?.topics(&path.namespace).await?;
    let rest = format!("/subscription/{}", encoded(&path.subscription));
    on_topics(&state, topics, &Forwarded::new(Method::DELETE, rest), |topic| {
        let name = path.subscription.clone();
        async move { Ok(topic.delete_subscription(&name, false).await?) }
    })
    .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns the full names of a namespace's topics, partitions included.
async fn topics_of(
    State(state): State<Arc<AdminState>>,
    NamespacePath(name): NamespacePath,
    query: Query,
) -> Result<Json<Vec<String>>, Refusal> {
    state.broker()?.require_namespace(&name).await?;
    let domain = match query.value("mode").unwrap_or("PERSISTENT") {
        "PERSISTENT" => Some(Domain::Persistent),
        "NON_PERSISTENT" => Some(Domain::NonPersistent),
        "ALL" => None,
        _ => return Err(Refusal::invalid("mode must be PERSISTENT, NON_PERSISTENT or ALL")),
    };
    let mut topics = state.broker()?.topics(&name).await?;
    topics.retain(|topic| domain.is_none_or(|domain| topic.domain() == domain));
    Ok(Json(topics.iter().map(ToString::to_string).collect()))
}
