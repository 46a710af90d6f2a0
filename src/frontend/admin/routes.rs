//! All routes. Other paths below `/admin` are Pulsar's routes that this version does not offer, and
//! are answered 501: clients take 404 for a missing topic. Anything else is answered 404.

use std::sync::Arc;

use axum::extract::{DefaultBodyLimit, Request};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use http::{Method, Uri};

use super::paths::Query;
use super::refusal::Refusal;
use super::table::Table;
use super::{
    AdminState, backlog_quota, bookies, cluster, console, health, logged_topics, lookup,
    message_list, messages, metadata, metrics, namespaces, node, openapi, partitions, pass_on,
    permissions, policies, policy_sources, schemas, statistics, subscriptions, tenants,
    topic_figures, topics, transactions, websocket,
};

/// Returns the router of all endpoints.
pub(crate) fn router(state: Arc<AdminState>) -> Router {
    let table = table();
    let endpoints = table.endpoints();
    let follow = from_fn_with_state(Arc::clone(&state), pass_on::follow_redirections);
    let refuse = from_fn_with_state(Arc::clone(&state), console::refuse_foreign_pages);
    let description = move || async move { Json(openapi::describe(&endpoints)) };
    table
        .router(&state)
        .route(openapi::PATH, axum::routing::get(description))
        .merge(console::router())
        .fallback(unknown)
        .method_not_allowed_fallback(wrong_method)
        // The connection limits bodies.
        .layer(DefaultBodyLimit::disable())
        .layer(from_fn(refuse_parameters))
        .layer(follow)
        .layer(refuse)
        .with_state(state)
}

/// Returns the table of all routes but the one that describes them. Each subject has its own.
pub(super) fn table() -> Table {
    Table::default()
        .merge(metrics::routes())
        .merge(health::routes())
        .merge(lookup::routes())
        .merge(cluster::routes())
        .merge(tenants::routes())
        .merge(namespaces::routes())
        .merge(logged_topics::routes())
        .merge(bookies::routes())
        .merge(metadata::routes())
        .merge(transactions::routes())
        .merge(node::routes())
        .merge(topic_figures::routes())
        .merge(websocket::routes())
        .merge_below("/admin/v2/schemas", schemas::routes())
        .merge_topics(topics::routes())
        .merge_topics(partitions::routes())
        .merge_topics(statistics::routes())
        .merge_topics(subscriptions::routes())
        .merge_topics(messages::routes())
        .merge_topics(permissions::topic_routes())
        .merge_topics(message_list::routes())
        .merge_topics(policies::topic_routes())
        .merge_topics(policy_sources::topic_routes())
        .merge_topics(backlog_quota::topic_routes())
}

/// Query parameters that change the meaning of a request in Pulsar, with the reason to refuse them.
const REFUSED_PARAMETERS: [(&str, &str); 4] = [
    ("isGlobal", "there is no other cluster to share policies with"),
    ("bundle", "topics cannot be listed by bundle"),
    ("destinationBroker", "the next owner of a bundle cannot be chosen"),
    ("listenerName", "named listeners are for lookups by the binary protocol"),
];

async fn refuse_parameters(query: Query, request: Request, next: Next) -> Response {
    for (name, reason) in REFUSED_PARAMETERS {
        if query.value(name).is_some_and(|value| !["", "false"].contains(&value)) {
            return Refusal::not_implemented(format!("{name}: {reason}")).into_response();
        }
    }
    next.run(request).await
}

/// Returns the refusal of a route that may be Pulsar's.
fn not_supported(method: &Method, uri: &Uri) -> Option<Refusal> {
    let path = uri.path();
    let reason = format!("{method} {path} is not supported by this version");
    path.starts_with("/admin/").then(|| Refusal::not_implemented(reason))
}

async fn unknown(method: Method, uri: Uri) -> Refusal {
    let nothing = || Refusal::missing(format!("nothing is served at {}", uri.path()));
    not_supported(&method, &uri).unwrap_or_else(nothing)
}

async fn wrong_method(method: Method, uri: Uri) -> Refusal {
    let other = || Refusal::not_offered(format!("{method} is not offered at {}", uri.path()));
    not_supported(&method, &uri).unwrap_or_else(other)
}
