//! Requests to the routes of a broker in this process.

use std::sync::Arc;

use async_trait::async_trait;
use axum::body::Body;
use http::{Request, StatusCode};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tower::ServiceExt;

use crate::broker::{Broker, BrokerConfig, LoadFigures};
use crate::domain::{FormatLevel, Formats};
use crate::frontend::admin::{
    AdminConfig, AdminState, AdvertisedAddresses, Health, openapi, routes,
};
use crate::ledger::testing::{FakeBookies, FakeMetadata};
use crate::ledger::{LedgerClient, LedgerConfig};
use crate::metadata::{Expect, Metadata};
use crate::runtime::real;

struct Ready;

#[async_trait]
impl Health for Ready {
    fn ready(&self) -> Result<(), String> {
        Ok(())
    }

    async fn safe_to_restart(&self) -> Result<(), String> {
        Ok(())
    }
}

/// A broker over metadata and a bookie in memory, and its routes.
pub(in crate::frontend::admin) struct Server {
    pub(super) broker: Broker,
    metadata: Metadata,
    pub(in crate::frontend::admin) router: axum::Router,
}

impl Server {
    pub(in crate::frontend::admin) fn new() -> Self {
        Self::with(BrokerConfig::default(), routes::router)
    }

    /// Returns a server with these settings, and the router that `make` returns.
    pub(super) fn with(
        config: BrokerConfig,
        make: impl FnOnce(Arc<AdminState>) -> axum::Router,
    ) -> Self {
        let runtime = real::runtime();
        let metadata: Metadata = Arc::new(FakeMetadata::default());
        let (pool, limits) = (Arc::new(FakeBookies::new(1)), LedgerConfig::default());
        let ledgers = LedgerClient::new(runtime.clone(), Arc::clone(&metadata), pool, limits);
        let gate = Arc::clone(&config.gate);
        let broker = Broker::new(runtime.clone(), Arc::clone(&metadata), ledgers, config);
        broker.own_everything();
        let config = AdminConfig { gate, ..AdminConfig::new("127.0.0.1:0", "standalone") };
        let state = AdminState::new(runtime, Arc::new(Ready), config);
        let addresses = AdvertisedAddresses {
            host: "here".to_owned(),
            pulsar: "pulsar://here:6650".to_owned(),
            http: "http://here:8080".to_owned(),
            pulsar_tls: None,
            http_tls: None,
            is_guess: false,
        };
        state.set_broker(broker.clone(), addresses);
        Self { broker, metadata, router: make(Arc::new(state)) }
    }

    /// Sends a request for a path below `/admin/v2`; an empty body is none.
    pub(super) async fn send(&self, method: &str, path: &str, body: &str) -> (StatusCode, Value) {
        let request = Request::builder()
            .method(method)
            .uri(format!("/admin/v2{path}"))
            .header("content-type", "application/json")
            .body(Body::from(body.to_owned()))
            .unwrap();
        let response = self.router.clone().oneshot(request).await.unwrap();
        let status = response.status();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        (status, serde_json::from_slice(&body).unwrap_or_default())
    }

    /// Sends a request and checks the status.
    pub(super) async fn expect(&self, status: u16, method: &str, path: &str, body: &str) -> Value {
        let (found, answer) = self.send(method, path, body).await;
        assert_eq!(found.as_u16(), status, "{method} {path} {body}: {answer}");
        answer
    }
}

#[tokio::test]
async fn routes_that_are_not_offered_have_a_reason() {
    let server = Server::new();
    for (method, path) in [
        ("GET", "/persistent/public/default/t/subscription/s/unheard-of"),
        ("PATCH", "/tenants/public"),
        ("GET", "/worker/cluster"),
        ("PUT", "/clusters/other"),
    ] {
        let answer = server.expect(501, method, path, "").await;
        assert!(answer["reason"].as_str().is_some_and(|reason| reason.len() > 10), "{answer}");
    }
}

#[tokio::test]
async fn tenants_and_namespaces_exist_before_they_are_used() {
    let server = Server::new();
    let topic = "/persistent/acme/orders/t";
    server.expect(404, "PUT", topic, "").await;
    server.expect(404, "PUT", &format!("{topic}/partitions"), "3").await;
    server.expect(404, "GET", "/namespaces/acme/orders", "").await;
    server.expect(404, "PUT", "/namespaces/acme/orders", "").await;
    server.expect(404, "GET", "/tenants/acme", "").await;
    server.expect(412, "PUT", "/tenants/acme", r#"{"allowedClusters": ["elsewhere"]}"#).await;
    let settings = r#"{"adminRoles": ["r"], "allowedClusters": ["standalone"]}"#;
    server.expect(204, "PUT", "/tenants/acme", settings).await;
    server.expect(409, "PUT", "/tenants/acme", settings).await;
    assert_eq!(server.expect(200, "GET", "/tenants/acme", "").await["adminRoles"], json!(["r"]));
    assert_eq!(server.expect(200, "GET", "/tenants", "").await, json!(["acme", "public"]));
    let body = r#"{"bundles": {"numBundles": 8}, "max_topics_per_namespace": 2}"#;
    server.expect(204, "PUT", "/namespaces/acme/orders", body).await;
    server.expect(409, "PUT", "/namespaces/acme/orders", "{}").await;
    let policies = server.expect(200, "GET", "/namespaces/acme/orders", "").await;
    assert_eq!(
        (&policies["bundles"]["numBundles"], &policies["max_topics_per_namespace"]),
        (&json!(8), &json!(2))
    );
    assert_eq!(server.expect(200, "GET", "/namespaces/acme", "").await, json!(["acme/orders"]));
    server.expect(204, "PUT", topic, r#"{"owner": "me"}"#).await;
    let properties = server.expect(200, "GET", &format!("{topic}/properties"), "").await;
    assert_eq!(properties, json!({"owner": "me"}));
    server.expect(412, "PUT", "/persistent/acme/orders/p/partitions", "2").await;
    server.expect(409, "DELETE", "/namespaces/acme/orders", "").await;
    server.expect(409, "DELETE", "/tenants/acme", "").await;
}

#[tokio::test]
async fn policies_are_set_read_and_removed() {
    let server = Server::new();
    let topic = "/persistent/public/default/t";
    server.expect(404, "GET", &format!("{topic}/maxProducers"), "").await;
    server.expect(204, "PUT", topic, "").await;
    for (path, value) in [
        ("/namespaces/public/default/maxProducersPerTopic".to_owned(), "5"),
        (format!("{topic}/maxProducers"), "1"),
    ] {
        server.expect(204, "GET", &path, "").await;
        server.expect(412, "POST", &path, "\"many\"").await;
        server.expect(204, "POST", &path, value).await;
        assert_eq!(server.expect(200, "GET", &path, "").await.to_string(), value);
    }
    // Clients send the size under its old name too.
    let quota = r#"{"limit": 7, "limitSize": 7, "limitTime": -1, "policy": "producer_exception"}"#;
    server.expect(204, "POST", &format!("{topic}/backlogQuota"), quota).await;
    let quotas = server.expect(200, "GET", &format!("{topic}/backlogQuotaMap"), "").await;
    assert_eq!(quotas["destination_storage"]["limitSize"], 7);
    let applied = format!("{topic}/maxProducers?applied=true");
    assert_eq!(server.expect(200, "GET", &applied, "").await, 1);
    server.expect(204, "DELETE", &format!("{topic}/maxProducers"), "").await;
    assert_eq!(server.expect(200, "GET", &applied, "").await, 5);
    server.expect(204, "DELETE", "/namespaces/public/default/maxProducersPerTopic", "").await;
    assert_eq!(server.expect(200, "GET", &applied, "").await, 0, "the broker's setting");
}

#[tokio::test]
async fn rules_for_clients_are_honoured_or_refused() {
    let server = Server::new();
    let of_namespace = |rest: &str| format!("/namespaces/public/default{rest}");
    let of_topic = |rest: &str| format!("/persistent/public/default/t{rest}");
    let message = r#"{"text": "x"}"#;
    let rate = r#"{"subscribeThrottlingRatePerConsumer": 2}"#;
    server.expect(204, "PUT", &of_topic(""), "").await;
    assert_eq!(server.expect(200, "GET", &of_namespace("/encryptionRequired"), "").await, false);
    assert_eq!(server.expect(200, "GET", &of_namespace("/subscriptionAuthMode"), "").await, "None");
    for (status, path, body) in [
        (412, of_topic("/maxMessageSize"), "-1"),
        (412, of_topic("/maxMessageSize"), "1000000000"),
        (204, of_topic("/maxMessageSize"), "5"),
        (413, of_topic("/messages"), message),
        (204, of_topic("/maxMessageSize"), "0"),
        (200, of_topic("/messages"), message),
        (204, of_namespace("/encryptionRequired"), "true"),
        (405, of_topic("/messages"), message),
        (501, of_namespace("/subscriptionAuthMode"), r#""Prefix""#),
        (204, of_namespace("/subscriptionAuthMode"), r#""None""#),
        (204, of_namespace("/subscribeRate"), rate),
        (204, of_namespace("/deduplicationSnapshotInterval"), ""),
        (204, of_namespace("/deduplicationSnapshotInterval"), "60"),
        (412, of_topic("/deduplicationSnapshotInterval"), "-1"),
    ] {
        server.expect(status, "POST", &path, body).await;
    }
    let all = server.expect(200, "GET", &of_namespace(""), "").await;
    assert_eq!(all["clusterSubscribeRate"]["standalone"]["ratePeriodInSecond"], 30);
    assert_eq!(all["encryption_required"], true);
    let copy = "/namespaces/public/copy";
    server.expect(501, "PUT", copy, r#"{"subscription_auth_mode": "Prefix"}"#).await;
    server.expect(204, "PUT", copy, &all.to_string()).await;
    assert_eq!(server.expect(200, "GET", copy, "").await, all);
}

#[tokio::test]
async fn the_bundles_of_a_broker_are_listed() {
    let server = Server::new();
    let load = LoadFigures::default();
    let broker = json!({ "format": 1, "pulsar": "", "http": "http://here:8080", "leaving": false, "load": load });
    let owner = |owner: Option<u64>| json!({ "format": 1, "owner": owner, "epoch": 1 });
    for (key, record) in [
        ("/brokers/0000000000000007", broker),
        ("/ownership/t/free/0x00000000_0xffffffff", owner(None)),
        ("/ownership/t/own/0x00000000_0xffffffff", owner(Some(7))),
        ("/ownership/t/theirs/0x00000000_0xffffffff", owner(Some(6))),
    ] {
        server.metadata.put(key, record.to_string().into(), Expect::Any, None).await.unwrap();
    }
    let owned =
        server.expect(200, "GET", "/brokers/standalone/here:8080/ownedNamespaces", "").await;
    let status =
        json!({ "broker_assignment": "shared", "is_controlled": false, "is_active": true });
    assert_eq!(owned, json!({ "t/own/0x00000000_0xffffffff": status }));
    server.expect(404, "GET", "/brokers/standalone/there:8080/ownedNamespaces", "").await;
}

#[tokio::test]
async fn bundles_are_split_and_merged_from_level_7_on() {
    let path = |rest: &str| format!("/namespaces/public/default/{rest}");
    let first = path("0x00000000_0x40000000/split");
    let refusal = Server::new().expect(405, "PUT", &first, "").await;
    assert!(refusal["reason"].as_str().is_some_and(|reason| reason.contains("level 7")));
    let formats = Formats::writing(FormatLevel::Seven);
    let server = Server::with(BrokerConfig { formats, ..BrokerConfig::default() }, routes::router);
    let at = "splitAlgorithmName=specified_positions_divide&splitBoundaries";
    for (status, rest) in [
        (404, "0x00000000_0x30000000/split".to_owned()),
        (
            501,
            "0x00000000_0x40000000/split?splitAlgorithmName=topic_count_equally_divide".to_owned(),
        ),
        (412, "0x00000000_0x40000000/split?splitBoundaries=5".to_owned()),
        (412, format!("0x00000000_0x40000000/split?{at}=0")),
        (412, format!("0x00000000_0x40000000/split?{at}=x")),
        (412, "0xc0000000_0xffffffff/merge".to_owned()),
        (204, format!("0x00000000_0x40000000/split?{at}=32&splitBoundaries=16")),
        (204, "0x40000000_0x80000000/split?unload=false".to_owned()),
        (503, "0x40000000_0x60000000/merge".to_owned()),
        (204, "0x80000000_0xc0000000/merge".to_owned()),
    ] {
        server.expect(status, "PUT", &path(&rest), "").await;
    }
    let bounds = [0, 16, 32, 0x4000_0000, 0x6000_0000, 0x8000_0000, u32::MAX];
    let boundaries = bounds.map(|bound| format!("0x{bound:08x}"));
    let bundles = server.expect(200, "GET", &path("bundles"), "").await;
    assert_eq!(bundles, json!({ "boundaries": boundaries, "numBundles": 6 }));
}

#[tokio::test]
async fn messages_are_published_and_listed() {
    let server = Server::new();
    let topic = "/persistent/public/default/t";
    server.expect(404, "GET", &format!("{topic}/messages"), "").await;
    server.expect(204, "PUT", topic, "").await;
    server.expect(204, "PUT", &format!("{topic}/subscription/s"), "").await;
    for (status, body) in [
        (400, "text"),
        (400, r#"{"text": "x", "unheardOf": 1}"#),
        (412, "{}"),
        (412, r#"{"payload": "?"}"#),
        (412, r#"{"text": "x", "schemaVersion": 3}"#),
        (200, r#"{"text": "one", "key": "k", "properties": {"a": "b"}}"#),
        (200, r#"{"payload": "dHdv"}"#),
        (200, r#"{"text": "three"}"#),
    ] {
        server.expect(status, "POST", &format!("{topic}/messages"), body).await;
    }
    let newest = server.expect(200, "GET", &format!("{topic}/messages?limit=2&bytes=3"), "").await;
    let payloads = |list: &Value| -> Vec<Value> {
        list["messages"].as_array().unwrap().iter().map(|one| one["payload"].clone()).collect()
    };
    assert_eq!(payloads(&newest), ["dGhy", "dHdv"]);
    assert_eq!(newest["messages"][0]["size"], 5);
    let next = newest["next"].as_str().unwrap();
    let older = server.expect(200, "GET", &format!("{topic}/messages?before={next}"), "").await;
    assert_eq!(
        (&older["messages"][0]["key"], older["messages"][0]["properties"]["a"].as_str()),
        (&json!("k"), Some("b"))
    );
    let first = older["next"].as_str().unwrap();
    let later = server.expect(200, "GET", &format!("{topic}/messages?after={first}"), "").await;
    assert_eq!(payloads(&later), ["dHdv", "dGhyZWU="]);
    server.expect(412, "GET", &format!("{topic}/messages?after=x"), "").await;
    let reset = format!("{topic}/subscription/s/resetcursor");
    for (path, entries) in
        [("/0", 3), ("", 3), (&*format!("?message={next}"), 2), ("/99999999999999", 0)]
    {
        let preview = server.expect(200, "GET", &format!("{reset}{path}"), "").await;
        assert_eq!(preview["entries"], entries, "{path}");
    }
    let stats = server
        .expect(200, "GET", &format!("{topic}/stats?getEarliestTimeInBacklog=true"), "")
        .await;
    assert!(stats["subscriptions"]["s"]["earliestMsgPublishTimeInBacklog"].as_u64() > Some(0));
    let (ledger, entry) = next.split_once(':').unwrap();
    for (excluded, backlog) in [("excluded", 1), ("other", 2), ("isExcluded", 1)] {
        let id = format!(r#"{{"ledgerId": {ledger}, "entryId": {entry}, "{excluded}": true}}"#);
        server.expect(204, "POST", &reset, &id).await;
        let stats = server.expect(200, "GET", &format!("{topic}/stats"), "").await;
        assert_eq!(stats["subscriptions"]["s"]["msgBacklog"], backlog, "{excluded}");
    }
    server.expect(204, "POST", &format!("{topic}/maxProducers?isGlobal=false"), "1").await;
    server.expect(501, "POST", &format!("{topic}/maxProducers?isGlobal=true"), "1").await;
    let quota = r#"{"limit": "10240", "policy": "producer_request_hold"}"#;
    server.expect(204, "POST", &format!("{topic}/backlogQuota"), quota).await;
}

#[tokio::test]
async fn topics_are_listed_with_their_figures() {
    let server = Server::new();
    server.expect(204, "PUT", "/persistent/public/default/p/partitions", "3").await;
    server.expect(204, "PUT", "/persistent/public/default/t", "").await;
    server.expect(204, "PUT", "/persistent/public/default/t/subscription/s", "").await;
    let topics = server.expect(200, "GET", "/topics", "").await;
    assert_eq!(
        (&topics[0]["topic"], &topics[0]["partitions"], &topics[0]["figures"]),
        (&json!("persistent://public/default/p"), &json!(3), &Value::Null)
    );
    assert_eq!(topics[1]["figures"]["subscriptions"], 1);
    let subscriptions = server.expect(200, "GET", "/subscriptions", "").await;
    assert_eq!(subscriptions["persistent://public/default/t"][0]["subscription"], "s");
    server.expect(404, "GET", "/node/history?broker=elsewhere:1", "").await;
    assert_eq!(server.expect(200, "GET", "/node", "").await["cluster"], "standalone");
}

#[tokio::test]
async fn policies_name_the_level_that_sets_them() {
    let server = Server::new();
    let topic = "/persistent/public/default/t";
    server.expect(204, "PUT", topic, "").await;
    server.expect(204, "POST", "/namespaces/public/default/messageTTL", "60").await;
    server.expect(204, "POST", &format!("{topic}/maxProducers"), "1").await;
    let policies = server.expect(200, "GET", &format!("{topic}/policies"), "").await;
    let find = |path: &str| {
        let found = policies.as_array().unwrap().iter().find(|one| one["path"] == path);
        found.map(|one| (one["source"].clone(), one["value"].clone())).unwrap()
    };
    assert_eq!(find("messageTTL"), (json!("namespace"), json!(60)));
    assert_eq!(find("maxProducers"), (json!("topic"), json!(1)));
    assert_eq!(find("maxConsumers").0, json!("broker"));
    for policy in policies.as_array().unwrap() {
        assert!(!policy["example"].is_null(), "{policy}");
    }
}

#[tokio::test]
async fn the_description_names_every_route() {
    let server = Server::new();
    let description = server.expect(200, "GET", "/openapi.json", "").await;
    let endpoints = routes::table().endpoints();
    for endpoint in &endpoints {
        let operation = &description["paths"][&endpoint.path][endpoint.method.to_lowercase()];
        assert_eq!(operation["summary"], endpoint.summary, "{}", endpoint.path);
        if let Some(example) = endpoint.body {
            serde_json::from_str::<Value>(example).expect(example);
        }
        let parameters = operation["parameters"].as_array().map_or(0, Vec::len);
        let in_path = endpoint.path.matches('{').count();
        assert_eq!(parameters, in_path + endpoint.query.len(), "{}", endpoint.path);
    }
    assert_eq!(description, openapi::describe(&endpoints));
}
