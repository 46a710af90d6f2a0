//! The topics in the log of a bundle, in pages: for clients, and for brokers that do not own the bundle.

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use bytes::Bytes;
use http::Method;
use serde::Deserialize;

use super::partitioned::encoded;
use super::paths::BundlePath;
use super::refusal::Refusal;
use super::table::{GET, Table};
use super::{AdminState, peer};
use crate::access::Right;
use crate::broker::{Bundle, BundleOwners, TOPIC_PAGE_MAX, TopicPage};

pub(super) fn routes() -> Table {
    const PATH: &str = "/admin/v2/namespaces/{tenant}/{namespace}/{bundle}/loggedTopics";
    Table::default()
        .add(GET, PATH, "Lists a page of the topics in the log of a bundle (format level 7)", page)
        .needs(Right::Use)
        .query("from", "the first name: `next` of the page before")
        .query("limit", "the most topics, up to 5000")
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Asked {
    from: String,
    limit: Option<usize>,
    authoritative: bool,
}

async fn page(
    State(state): State<Arc<AdminState>>,
    path: BundlePath,
    asked: Result<Query<Asked>, QueryRejection>,
) -> Result<Json<TopicPage>, Refusal> {
    let Query(asked) = asked.map_err(|wrong| Refusal::invalid(wrong.body_text()))?;
    let bundle = Bundle::parse(&format!("{}/{}", path.namespace, path.range));
    let bundle = bundle.ok_or_else(|| Refusal::invalid("Invalid bundle range"))?;
    let (from, limit) = (&asked.from, asked.limit.unwrap_or(TOPIC_PAGE_MAX));
    Ok(Json(state.broker()?.topic_page(&bundle, from, limit, asked.authoritative).await?))
}

/// The other brokers, reached at their HTTP ports.
pub(super) struct OverHttp(pub(super) Weak<AdminState>);

#[async_trait]
impl BundleOwners for OverHttp {
    async fn page(
        &self,
        http: &str,
        bundle: &Bundle,
        from: &str,
        limit: usize,
    ) -> Result<TopicPage, String> {
        let state = self.0.upgrade().ok_or("the broker is stopping")?;
        let query = format!("from={}&limit={limit}&authoritative=true", encoded(from));
        let path = format!("/admin/v2/namespaces/{bundle}/loggedTopics?{query}");
        let answer = peer::ask(&state, Method::GET, http, &path, Bytes::new()).await;
        let answer = answer.map_err(|refusal| format!("{bundle}: {}", refusal.reason()))?;
        serde_json::from_slice(&answer).map_err(|error| error.to_string())
    }
}
