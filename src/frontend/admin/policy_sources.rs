//! All policies of a topic or namespace in one answer, each with the level that sets it.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use serde::Serialize;
use serde_json::{Map, Value};

use super::paths::{NamespacePath, TopicPath};
use super::policies::fields_of;
use super::policy_table::{POLICIES, Policy};
use super::refusal::Refusal;
use super::table::{GET, Table};
use super::{AdminState, backlog_quota};
use crate::broker::{Policies, PolicyLevel};

const SUMMARY: &str = "Returns all policies in force, each with the level that sets it";

pub(super) fn namespace_routes() -> Table {
    let path = "/admin/v2/namespaces/{tenant}/{namespace}/policies";
    Table::default().add(GET, path, SUMMARY, of_namespace)
}

/// Returns the routes, without `/admin/v2` and the domain.
pub(super) fn topic_routes() -> Table {
    Table::default().add(GET, "/{tenant}/{namespace}/{topic}/policies", SUMMARY, of_topic)
}

#[derive(Serialize)]
struct PolicyRow {
    /// The path below the topic or namespace that sets and removes the policy.
    path: String,
    /// The method that sets it.
    method: &'static str,
    summary: &'static str,
    example: Value,
    /// Absent if the policy is set nowhere.
    value: Option<Value>,
    source: Option<&'static str>,
}

/// The name of a level and the policies that it sets.
type Level = (&'static str, Map<String, Value>);

/// Returns all policies by name, with the backlog quotas as Pulsar names them.
fn named(policies: &Policies) -> Map<String, Value> {
    let mut fields = fields_of(policies);
    fields.extend(backlog_quota::map_of(policies));
    fields
}

/// Returns the rows of all policies that have a path. The first level that sets a policy decides.
fn rows(levels: &[Level], path: fn(&Policy) -> &'static str) -> Vec<PolicyRow> {
    let row = |field: &str, path: String, method, summary, example: &str| {
        let found = levels.iter().find_map(|(level, set)| Some((*level, set.get(field)?.clone())));
        let (source, value) = found.unzip();
        // Examples are checked by a test.
        let example = serde_json::from_str(example).unwrap_or_default();
        PolicyRow { path, method, summary, example, value, source }
    };
    let offered = POLICIES.iter().filter(|policy| !path(policy).is_empty());
    let policies = offered
        .map(|one| row(one.field, path(one).to_owned(), one.write.name, one.summary, one.example));
    let quotas = backlog_quota::QUOTAS.iter().map(|(name, summary)| {
        let path = format!("backlogQuota?backlogQuotaType={name}");
        row(name, path, "POST", summary, backlog_quota::EXAMPLE)
    });
    policies.chain(quotas).collect()
}

async fn levels_of(
    state: &AdminState,
    own: (&'static str, PolicyLevel),
    above: Option<PolicyLevel>,
) -> Result<Vec<Level>, Refusal> {
    let broker = state.broker()?;
    let mut levels = vec![(own.0, named(&broker.policies(&own.1).await?))];
    if let Some(above) = above {
        levels.push(("namespace", named(&broker.policies(&above).await?)));
    }
    levels.push(("broker", named(&broker.policies_in_force(&own.1).await?)));
    Ok(levels)
}

async fn of_topic(
    State(state): State<Arc<AdminState>>,
    TopicPath(name): TopicPath,
) -> Result<Json<Vec<PolicyRow>>, Refusal> {
    let namespace = PolicyLevel::Namespace(name.namespace().clone());
    let own = ("topic", PolicyLevel::Topic(name));
    Ok(Json(rows(&levels_of(&state, own, Some(namespace)).await?, |policy| policy.topic)))
}

async fn of_namespace(
    State(state): State<Arc<AdminState>>,
    NamespacePath(name): NamespacePath,
) -> Result<Json<Vec<PolicyRow>>, Refusal> {
    let own = ("namespace", PolicyLevel::Namespace(name));
    Ok(Json(rows(&levels_of(&state, own, None).await?, |policy| policy.namespace)))
}
