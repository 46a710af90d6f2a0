//! The node's health: whether it lives, can serve clients, and can be stopped.

use std::sync::Arc;

use axum::extract::State;
use http::StatusCode;

use super::AdminState;
use super::paths::Query;
use super::refusal::Refusal;
use super::table::{GET, Table};
use crate::access::Right;

pub(super) fn routes() -> Table {
    let ready_summary = "Answers 200 while the node can serve clients";
    Table::default()
        .add(GET, "/health/live", "Answers while the process runs", live)
        .add(GET, "/health/ready", ready_summary, ready)
        .query("allowReadOnly", "true: also while bookies are too full to take messages")
        .add(
            GET,
            "/health/safe-to-restart",
            "Answers 200 if ledgers and metadata can do without this node now",
            safe_to_restart,
        )
        .add(GET, "/status.html", ready_summary, status_page)
        .all_need(Right::Public)
}

/// Answers as long as the process can serve HTTP.
async fn live() -> &'static str {
    "ok"
}

/// Answers 200 when the node is ready, else 503 with the reason.
async fn ready(
    State(state): State<Arc<AdminState>>,
    query: Query,
) -> Result<&'static str, Refusal> {
    match state.health.ready() {
        Ok(()) => Ok("ok"),
        Err(_) if query.flag("allowReadOnly") && state.health.is_read_only() => Ok("read-only"),
        Err(reason) => Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, reason)),
    }
}

/// Answers 200 if the node can be stopped now, else 503 with the reason.
async fn safe_to_restart(State(state): State<Arc<AdminState>>) -> Result<&'static str, Refusal> {
    match state.health.safe_to_restart().await {
        Ok(()) => Ok("ok"),
        Err(reason) => Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, reason)),
    }
}

/// Serves Pulsar's path for readiness, which answers 500 when the broker is not ready.
pub(crate) async fn broker(State(state): State<Arc<AdminState>>) -> Result<&'static str, Refusal> {
    match state.health.ready() {
        Ok(()) => Ok("ok"),
        Err(reason) => Err(Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, reason)),
    }
}

/// Serves the path that load balancers poll on Pulsar.
async fn status_page(State(state): State<Arc<AdminState>>) -> Result<&'static str, Refusal> {
    match state.health.ready() {
        Ok(()) => Ok("OK"),
        Err(reason) => Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, reason)),
    }
}
