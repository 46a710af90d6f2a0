//! Permissions of roles on namespaces, topics and subscriptions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use bytes::Bytes;
use http::StatusCode;
use serde::de::DeserializeOwned;

use super::AdminState;
use super::paths::{NamespacePath, NamespaceSubscriptionPath, RolePath, TopicPath};
use super::refusal::Refusal;
use super::table::{DELETE, GET, POST, Table};
use crate::access::{Action, Permissions, SubscriptionAuthMode};
use crate::broker::{Policies, PolicyLevel};

const ACTIONS: &str = r#"["produce", "consume"]"#;

type Roles = BTreeMap<String, BTreeSet<Action>>;

pub(super) fn namespace_routes() -> Table {
    let below =
        |rest: &str| format!("/admin/v2/namespaces/{{tenant}}/{{namespace}}/permissions{rest}");
    Table::default()
        .add(GET, &below(""), "Returns the actions that roles are permitted", of_namespace)
        .add(POST, &below("/{role}"), "Sets the actions that a role is permitted", grant_namespace)
        .body(ACTIONS)
        .add(DELETE, &below("/{role}"), "Removes the permissions of a role", revoke_namespace)
        .add(
            GET,
            &below("/subscription"),
            "Returns the roles of subscriptions that only some may use",
            of_subscriptions,
        )
        .add(
            POST,
            &below("/subscription/{subscription}"),
            "Adds roles that may use the subscriptions of one name; others may no longer",
            grant_subscription,
        )
        .body(r#"["billing"]"#)
        .add(
            DELETE,
            &below("/{subscription}/{role}"),
            "Removes a role from those of a subscription",
            revoke_subscription,
        )
}

/// Returns the routes about topics, without `/admin/v2` and the domain.
pub(super) fn topic_routes() -> Table {
    let below = |rest: &str| format!("/{{tenant}}/{{namespace}}/{{topic}}/permissions{rest}");
    Table::default()
        .add(
            GET,
            &below(""),
            "Returns the actions that roles are permitted, here or on the namespace",
            of_topic,
        )
        .add(POST, &below("/{role}"), "Sets the actions that a role is permitted", grant_topic)
        .body(ACTIONS)
        .add(DELETE, &below("/{role}"), "Removes the permissions of a role", revoke_topic)
}

/// Fails as a Pulsar broker without authorization does: the permissions would have no effect.
pub(super) fn require_access_control(state: &AdminState) -> Result<(), Refusal> {
    match state.config.gate.is_enabled() {
        true => Ok(()),
        false => Err(Refusal::not_implemented("Authorization is not enabled")),
    }
}

/// Checks the permissions that a namespace is created with. Without access control, everyone has those of
/// clients that do not log in.
pub(super) fn check_initial(state: &AdminState, policies: &mut Policies) -> Result<(), Refusal> {
    const ANONYMOUS: &str = "anonymous";
    if policies.subscription_mode == Some(SubscriptionAuthMode::Prefix) {
        require_access_control(state)?;
    }
    let Some(permissions) = &policies.permissions else { return Ok(()) };
    let is_restricted = permissions.roles.keys().any(|role| role != ANONYMOUS)
        || !permissions.subscriptions.is_empty();
    if is_restricted {
        return require_access_control(state);
    }
    if !state.config.gate.is_enabled() {
        policies.permissions = None;
    }
    Ok(())
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Refusal> {
    serde_json::from_slice(body)
        .map_err(|error| Refusal::new(StatusCode::BAD_REQUEST, error.to_string()))
}

async fn read(state: &AdminState, level: PolicyLevel) -> Result<Permissions, Refusal> {
    require_access_control(state)?;
    Ok(state.broker()?.policies(&level).await?.permissions.unwrap_or_default())
}

async fn change(
    state: &AdminState,
    level: PolicyLevel,
    change: impl Fn(&mut Permissions),
) -> Result<StatusCode, Refusal> {
    require_access_control(state)?;
    let change = |policies: &mut Policies| {
        let mut permissions = policies.permissions.take().unwrap_or_default();
        change(&mut permissions);
        policies.permissions = (permissions != Permissions::default()).then_some(permissions);
        Ok(())
    };
    state.broker()?.change_policies(&level, change).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn of_namespace(
    State(state): State<Arc<AdminState>>,
    NamespacePath(name): NamespacePath,
) -> Result<Json<Roles>, Refusal> {
    Ok(Json(read(&state, PolicyLevel::Namespace(name)).await?.roles))
}

async fn grant_namespace(
    State(state): State<Arc<AdminState>>,
    NamespacePath(name): NamespacePath,
    RolePath(role): RolePath,
    body: Bytes,
) -> Result<StatusCode, Refusal> {
    grant(&state, PolicyLevel::Namespace(name), role, &body).await
}

async fn grant(
    state: &AdminState,
    level: PolicyLevel,
    role: String,
    body: &[u8],
) -> Result<StatusCode, Refusal> {
    let actions: BTreeSet<Action> = parse(body)?;
    change(state, level, |permissions| {
        permissions.roles.insert(role.clone(), actions.clone());
    })
    .await
}

async fn revoke_namespace(
    State(state): State<Arc<AdminState>>,
    NamespacePath(name): NamespacePath,
    RolePath(role): RolePath,
) -> Result<StatusCode, Refusal> {
    change(&state, PolicyLevel::Namespace(name), |permissions| {
        permissions.roles.remove(&role);
    })
    .await
}

async fn of_subscriptions(
    State(state): State<Arc<AdminState>>,
    NamespacePath(name): NamespacePath,
) -> Result<Json<BTreeMap<String, BTreeSet<String>>>, Refusal> {
    Ok(Json(read(&state, PolicyLevel::Namespace(name)).await?.subscriptions))
}

async fn grant_subscription(
    State(state): State<Arc<AdminState>>,
    path: NamespaceSubscriptionPath,
    body: Bytes,
) -> Result<StatusCode, Refusal> {
    let roles: BTreeSet<String> = parse(&body)?;
    let NamespaceSubscriptionPath { namespace, subscription } = path;
    change(&state, PolicyLevel::Namespace(namespace), |permissions| {
        permissions.subscriptions.entry(subscription.clone()).or_default().extend(roles.clone());
    })
    .await
}

async fn revoke_subscription(
    State(state): State<Arc<AdminState>>,
    path: NamespaceSubscriptionPath,
    RolePath(role): RolePath,
) -> Result<StatusCode, Refusal> {
    let NamespaceSubscriptionPath { namespace, subscription } = path;
    change(&state, PolicyLevel::Namespace(namespace), |permissions| {
        if let Some(roles) = permissions.subscriptions.get_mut(&subscription) {
            roles.remove(&role);
        }
        permissions.subscriptions.retain(|_, roles| !roles.is_empty());
    })
    .await
}

async fn of_topic(
    State(state): State<Arc<AdminState>>,
    TopicPath(name): TopicPath,
) -> Result<Json<Roles>, Refusal> {
    let namespace = PolicyLevel::Namespace(name.namespace().clone());
    let mut roles = read(&state, PolicyLevel::Topic(name)).await?.roles;
    for (role, actions) in read(&state, namespace).await?.roles {
        roles.entry(role).or_default().extend(actions);
    }
    Ok(Json(roles))
}

async fn grant_topic(
    State(state): State<Arc<AdminState>>,
    TopicPath(name): TopicPath,
    RolePath(role): RolePath,
    body: Bytes,
) -> Result<StatusCode, Refusal> {
    grant(&state, PolicyLevel::Topic(name), role, &body).await
}

async fn revoke_topic(
    State(state): State<Arc<AdminState>>,
    TopicPath(name): TopicPath,
    RolePath(role): RolePath,
) -> Result<StatusCode, Refusal> {
    let own = read(&state, PolicyLevel::Topic(name.clone())).await?;
    if !own.roles.contains_key(&role) {
        return Err(Refusal::invalid("Permissions are not set at the topic level"));
    }
    change(&state, PolicyLevel::Topic(name), |permissions| {
        permissions.roles.remove(&role);
    })
    .await
}
