//! The cluster and its brokers.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use serde::Serialize;
use serde_json::{Value, json};

use super::paths::{BrokerPath, ClusterPath};
use super::refusal::Refusal;
use super::table::{DELETE, GET, POST, PUT, Table};
use super::{AdminState, health};
use crate::access::Right;

pub(super) fn routes() -> Table {
    const CLUSTER: &str = "/admin/v2/clusters/{cluster}";
    const BROKERS: &str = "/admin/v2/brokers";
    let below = |rest: &str| format!("{BROKERS}/{rest}");
    let fixed = "settings are read from the configuration file when the node starts";
    Table::default()
        .add(GET, "/admin/v2/clusters", "Lists the cluster", clusters)
        .needs(Right::LoggedIn)
        .add(GET, CLUSTER, "Returns the addresses of the cluster", cluster)
        .refuse(&[PUT, POST, DELETE], CLUSTER, "there is no replication between clusters")
        .add(GET, BROKERS, "Lists the brokers by host:port of their HTTP port", brokers)
        .add(GET, &below("health"), "Answers ok while the broker can serve clients", health::broker)
        .needs(Right::Public)
        .add(GET, &below("ready"), "Answers ok while the broker can serve clients", health::broker)
        .needs(Right::Public)
        .add(GET, &below("version"), "Returns the version", version)
        .needs(Right::LoggedIn)
        .add(GET, &below("leaderBroker"), "Returns the oldest broker; there is no leader", leader)
        .add(GET, &below("{cluster}"), "Lists the brokers of a cluster", brokers_of)
        .add(GET, &below("configuration"), "Lists the settings that can be changed: none", none)
        .add(GET, &below("configuration/values"), "Returns the changed settings: none", no_values)
        .add(
            GET,
            &below("configuration/runtime"),
            "Returns the name of the cluster; `seawall config show` prints all settings",
            runtime_values,
        )
        .refuse(&[POST], &below("configuration/{name}/{value}"), fixed)
        .refuse(&[DELETE], &below("configuration/{name}"), fixed)
        .refuse(
            &[GET],
            &below("internal-configuration"),
            "there is no metadata store to connect to",
        )
        .add(
            GET,
            &below("{cluster}/{broker}/ownedNamespaces"),
            "Lists the bundles that a broker owns",
            owned_bundles,
        )
}

/// No setting can be changed while a broker runs.
async fn none() -> Json<Vec<String>> {
    Json(Vec::new())
}

/// `pulsar-admin clusters list` marks the cluster named here.
async fn runtime_values(State(state): State<Arc<AdminState>>) -> Json<BTreeMap<String, String>> {
    Json(BTreeMap::from([("clusterName".to_owned(), state.config.cluster.clone())]))
}

async fn no_values() -> Json<BTreeMap<String, String>> {
    Json(BTreeMap::new())
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ClusterAnswer {
    service_url: String,
    broker_service_url: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct LeaderAnswer {
    broker_id: String,
    service_url: String,
}

async fn clusters(State(state): State<Arc<AdminState>>) -> Json<Vec<String>> {
    Json(vec![state.config.cluster.clone()])
}

async fn cluster(
    State(state): State<Arc<AdminState>>,
    ClusterPath(name): ClusterPath,
) -> Result<Json<ClusterAnswer>, Refusal> {
    known_cluster(&state, &name)?;
    let addresses = state.addresses()?;
    Ok(Json(ClusterAnswer {
        service_url: addresses.http.clone(),
        broker_service_url: addresses.pulsar.clone(),
    }))
}

/// Returns brokers by `host:port` of their HTTP front end.
async fn brokers(State(state): State<Arc<AdminState>>) -> Result<Json<Vec<String>>, Refusal> {
    let brokers = state.broker()?.brokers().await?;
    Ok(Json(brokers.iter().map(|broker| broker_id(&broker.addresses.http)).collect()))
}

/// Returns the brokers of one cluster.
async fn brokers_of(
    State(state): State<Arc<AdminState>>,
    ClusterPath(name): ClusterPath,
) -> Result<Json<Vec<String>>, Refusal> {
    known_cluster(&state, &name)?;
    brokers(State(state)).await
}

/// Returns the bundles of a broker. No broker is reserved for a namespace, so all have the same status.
async fn owned_bundles(
    State(state): State<Arc<AdminState>>,
    ClusterPath(cluster): ClusterPath,
    BrokerPath(id): BrokerPath,
) -> Result<Json<BTreeMap<String, Value>>, Refusal> {
    known_cluster(&state, &cluster)?;
    let bundles = state.broker()?.owned_by(&format!("http://{id}")).await?;
    let bundles = bundles.ok_or_else(|| Refusal::missing(format!("there is no broker {id}")))?;
    let status =
        json!({ "broker_assignment": "shared", "is_controlled": false, "is_active": true });
    Ok(Json(bundles.iter().map(|bundle| (bundle.to_string(), status.clone())).collect()))
}

/// Returns the leading broker. Seawall has no leader among brokers, but Pulsar's tools expect one,
/// so the oldest broker is returned.
async fn leader(State(state): State<Arc<AdminState>>) -> Result<Json<LeaderAnswer>, Refusal> {
    let brokers = state.broker()?.brokers().await?;
    let oldest = brokers.first().map_or(&state.addresses()?.http, |broker| &broker.addresses.http);
    Ok(Json(LeaderAnswer { broker_id: broker_id(oldest), service_url: oldest.clone() }))
}

async fn version() -> &'static str {
    env!("CARGO_PKG_VERSION")
}

/// Returns the `host:port` by which lists of brokers name one.
pub(super) fn broker_id(http: &str) -> String {
    http.trim_start_matches("http://").to_owned()
}

fn known_cluster(state: &AdminState, name: &str) -> Result<(), Refusal> {
    if name == state.config.cluster {
        Ok(())
    } else {
        Err(Refusal::missing("Cluster does not exist"))
    }
}
