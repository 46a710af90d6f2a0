//! The bundles of a namespace: list, unload, split, merge.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use bytes::Bytes;
use http::{Method, StatusCode};
use serde::Serialize;

use super::partitioned::encoded;
use super::paths::{BundlePath, NamespacePath, Query};
use super::refusal::Refusal;
use super::table::{GET, PUT, Table};
use super::{AdminState, peer};
use crate::access::Right;
use crate::broker::{Bundle, Reshape};
use crate::domain::NamespaceName;

const HALVES: &str = "range_equally_divide";
const POSITIONS: &str = "specified_positions_divide";

pub(super) fn routes() -> Table {
    let below = |rest: &str| format!("/admin/v2/namespaces/{{tenant}}/{{namespace}}/{rest}");
    Table::default()
        .add(GET, &below("bundles"), "Returns the division into bundles", bundles)
        .needs(Right::Use)
        .add(PUT, &below("unload"), "Closes all topics and releases their bundles", unload)
        .add(PUT, &below("{bundle}/unload"), "Releases one bundle", unload_bundle)
        .add(PUT, &below("{bundle}/split"), "Splits a bundle (format level 7)", split)
        .query("splitAlgorithmName", "range_equally_divide or specified_positions_divide")
        .query("splitBoundaries", "a hash at which to split; may be repeated")
        .add(PUT, &below("{bundle}/merge"), "Joins a bundle and the next one (level 7)", merge)
}

/// The division of a namespace into bundles.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BundlesAnswer {
    boundaries: Vec<String>,
    num_bundles: usize,
}

pub(super) async fn answer(
    state: &AdminState,
    name: &NamespaceName,
) -> Result<BundlesAnswer, Refusal> {
    let bundles = state.broker()?.bundles(name).await?;
    let bounds = bundles.iter().map(|bundle| bundle.bounds().0).chain([u32::MAX]);
    let boundaries = bounds.map(|bound| format!("0x{bound:08x}")).collect();
    Ok(BundlesAnswer { boundaries, num_bundles: bundles.len() })
}

async fn bundles(
    State(state): State<Arc<AdminState>>,
    NamespacePath(name): NamespacePath,
) -> Result<Json<BundlesAnswer>, Refusal> {
    Ok(Json(answer(&state, &name).await?))
}

async fn existing(state: &AdminState, path: BundlePath) -> Result<Bundle, Refusal> {
    let BundlePath { namespace, range } = path;
    let mut bundles = state.broker()?.bundles(&namespace).await?.into_iter();
    let missing = || Refusal::missing(format!("{namespace} has no bundle {range}"));
    bundles.find(|bundle| bundle.range() == range).ok_or_else(missing)
}

/// Unloads every bundle of a namespace on all brokers: topics are closed and clients repeat their
/// lookup.
async fn unload(
    State(state): State<Arc<AdminState>>,
    NamespacePath(name): NamespacePath,
) -> Result<StatusCode, Refusal> {
    for bundle in state.broker()?.bundles(&name).await? {
        give_up(&state, &bundle).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

async fn unload_bundle(
    State(state): State<Arc<AdminState>>,
    path: BundlePath,
) -> Result<StatusCode, Refusal> {
    give_up(&state, &existing(&state, path).await?).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn give_up(state: &AdminState, bundle: &Bundle) -> Result<(), Refusal> {
    let Some(owner) = state.broker()?.other_owner(bundle).await? else {
        return Ok(state.broker()?.release(bundle).await?);
    };
    let (tenant, namespace) =
        (encoded(&bundle.namespace.tenant), encoded(&bundle.namespace.namespace));
    let path = format!("/admin/v2/namespaces/{tenant}/{namespace}/{}/unload", bundle.range());
    peer::ask(state, Method::PUT, &owner.http, &path, Bytes::new()).await.map(drop)
}

/// Splits a bundle. Its topics are always reopened, whatever Pulsar's parameter `unload` says.
async fn split(
    State(state): State<Arc<AdminState>>,
    path: BundlePath,
    query: Query,
) -> Result<StatusCode, Refusal> {
    let bundle = existing(&state, path).await?;
    let given = query.values("splitBoundaries").filter(|text| !text.is_empty());
    let at: Result<Vec<u32>, _> = given.map(str::parse).collect();
    let mut at = at.map_err(|_| Refusal::invalid("splitBoundaries must be decimal hashes"))?;
    at.sort_unstable();
    match query.value("splitAlgorithmName").filter(|name| !name.is_empty()).unwrap_or(HALVES) {
        HALVES if at.is_empty() => at.push(bundle.middle()),
        HALVES => return Err(Refusal::invalid(format!("splitBoundaries needs {POSITIONS}"))),
        POSITIONS => {}
        _ => {
            let offered = format!("splitAlgorithmName: only {HALVES} and {POSITIONS} are offered");
            return Err(Refusal::not_implemented(offered));
        }
    }
    state.broker()?.reshape(&Reshape::Split { bundle, at, is_automatic: false }).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn merge(
    State(state): State<Arc<AdminState>>,
    path: BundlePath,
) -> Result<StatusCode, Refusal> {
    state.broker()?.reshape(&Reshape::Merge(existing(&state, path).await?)).await?;
    Ok(StatusCode::NO_CONTENT)
}
