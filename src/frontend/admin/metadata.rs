//! The metadata group: members, leader, membership changes and backups. Only members answer; only the
//! leader changes the membership.

use std::convert::Infallible;
use std::sync::Arc;

use async_trait::async_trait;
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use serde::Serialize;

use super::AdminState;
use super::paths::{MemberPath, Query};
use super::refusal::Refusal;
use super::table::{DELETE, GET, POST, PUT, Table};
use crate::metadata::MetadataError;

pub(super) fn routes() -> Table {
    const MEMBER: &str = "/admin/v2/metadata/members/{member}";
    const LEADER: &str = "/admin/v2/metadata/leader/{member}";
    Table::default()
        .add(GET, "/admin/v2/metadata", "Returns the members of the metadata group", group)
        .add(PUT, LEADER, "Transfers the leadership", transfer)
        .add(PUT, MEMBER, "Adds a member, or gives a learner a vote", add)
        .query("address", "host:port of its node-to-node port")
        .query("learner", "true: without a vote")
        .add(DELETE, MEMBER, "Removes a member permanently", remove)
        .add(POST, "/admin/v2/metadata/backup", "Returns a backup of all metadata", back_up)
        .add(
            DELETE,
            "/admin/v2/metadata/lost",
            "Deletes the ledgers that restored metadata does not know",
            discard_lost,
        )
}

#[derive(Clone, Debug, Serialize)]
pub struct MemberRow {
    /// The member's id, which is never reused.
    pub member: u64,
    /// The node-to-node address.
    pub address: Option<String>,
    /// `voter`, `learner`, or `leaving` while the set of voters changes.
    pub role: &'static str,
    /// True if the answering member considers this member the leader.
    pub leads: bool,
}

/// The group as seen by one member.
#[derive(Clone, Debug, Serialize)]
pub struct GroupView {
    /// The answering member's id.
    pub own: u64,
    /// The highest term the member has seen.
    pub term: u64,
    /// The index of the last committed log entry.
    pub committed: u64,
    /// The index of the last log entry.
    pub last: u64,
    /// The size of the store.
    pub bytes: u64,
    /// The size at which it is full.
    pub limit: u64,
    pub members: Vec<MemberRow>,
}

/// The reason a request about the group was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupRefusal {
    /// The member is not the leader.
    #[error("{}", match .0 {
        Some(leader) => format!("member {leader} leads: ask its node"),
        None => "nobody is known to lead now".to_owned(),
    })]
    NotLeader(Option<u64>),
    /// The request is invalid.
    #[error("{0}")]
    Senseless(String),
    #[error(transparent)]
    Metadata(#[from] MetadataError),
}

/// Port to this node's member of the metadata group, implemented by `node`.
#[async_trait]
pub trait GroupAdmin: Send + Sync {
    fn group(&self) -> GroupView;
    /// Asks another voter to take over leadership. Returns before the transfer has completed.
    async fn transfer_leadership(&self, to: u64) -> Result<(), GroupRefusal>;
    /// Adds a member, or promotes a learner to voter.
    async fn add(&self, member: u64, address: &str, is_learner: bool) -> Result<(), GroupRefusal>;
    /// Removes a member permanently.
    async fn remove(&self, member: u64) -> Result<(), GroupRefusal>;
    /// Returns a backup of the whole state, part by part.
    async fn back_up(&self) -> Result<Box<dyn Iterator<Item = Bytes> + Send>, GroupRefusal>;
    /// Lets bookies delete what metadata restored from a backup does not know.
    async fn discard_lost(&self) -> Result<(), GroupRefusal>;
}

impl From<GroupRefusal> for Refusal {
    fn from(refusal: GroupRefusal) -> Self {
        let status = match &refusal {
            GroupRefusal::NotLeader(_)
            | GroupRefusal::Senseless(_)
            | GroupRefusal::Metadata(MetadataError::Refused(_)) => StatusCode::CONFLICT,
            GroupRefusal::Metadata(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, refusal.to_string())
    }
}

/// `GET /admin/v2/metadata`.
async fn group(State(state): State<Arc<AdminState>>) -> Result<Json<GroupView>, Refusal> {
    Ok(Json(state.group()?.group()))
}

/// `PUT /admin/v2/metadata/leader/{member}`.
async fn transfer(
    State(state): State<Arc<AdminState>>,
    MemberPath(member): MemberPath,
) -> Result<StatusCode, Refusal> {
    state.group()?.transfer_leadership(member).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// `PUT /admin/v2/metadata/members/{member}?address=host:port&learner=true`.
async fn add(
    State(state): State<Arc<AdminState>>,
    MemberPath(member): MemberPath,
    query: Query,
) -> Result<StatusCode, Refusal> {
    let address = query.value("address").unwrap_or_default();
    if !address.contains(':') {
        return Err(Refusal::invalid(
            "address=host:port is needed, the member's node-to-node port",
        ));
    }
    state.group()?.add(member, address, query.flag("learner")).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// `DELETE /admin/v2/metadata/members/{member}`.
async fn remove(
    State(state): State<Arc<AdminState>>,
    MemberPath(member): MemberPath,
) -> Result<StatusCode, Refusal> {
    state.group()?.remove(member).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// `POST /admin/v2/metadata/backup`. Not a GET, so that the audit log has it: the backup contains the
/// cluster's secret.
async fn back_up(State(state): State<Arc<AdminState>>) -> Result<Response, Refusal> {
    let parts = state.group()?.back_up().await?;
    let body = Body::from_stream(stream::iter(parts.map(Ok::<_, Infallible>)));
    Ok(([(CONTENT_TYPE, "application/octet-stream")], body).into_response())
}

/// `DELETE /admin/v2/metadata/lost`.
async fn discard_lost(State(state): State<Arc<AdminState>>) -> Result<StatusCode, Refusal> {
    state.group()?.discard_lost().await?;
    Ok(StatusCode::NO_CONTENT)
}
