//! Logins and rights, as an attacker would try them.
#![allow(clippy::disallowed_methods, reason = "writes a key for the gate to read")]

use std::sync::Arc;

use serde_json::json;

use super::{
    Close, Writers, admit, create_acls, delete_acls, describe_acls, sasl_authenticate,
    sasl_handshake, served, start, try_all,
};
use crate::access::{
    AccessConfig, Acl, ClusterKey, Credentials, Gate, Operation, Resource, Right, SigningKey,
};
use crate::broker::{Broker, BrokerConfig, Policies, Tenant};
use crate::connection::{Connections, InFlight};
use crate::domain::{NamespaceName, TopicName, WallTime};
use crate::frontend::kafka::connection::{Call, Connection, Shared};
use crate::frontend::kafka::metrics::Metrics;
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::messages::create_acls::AclCreation;
use crate::kafka_protocol::sample::Sample;
use crate::kafka_protocol::{ErrorCode, RequestHeader, messages};
use crate::ledger::testing::{FakeBookies, FakeMetadata};
use crate::ledger::{LedgerClient, LedgerConfig};
use crate::metadata::Metadata;
use crate::runtime::{Shutdown, real};

const SECRET: &[u8] = b"the secret of this test has more than 32 bytes";
/// The end of all tokens, in seconds.
const EXPIRES: u64 = 1 << 33;

fn token(role: &str) -> String {
    let claims = serde_json::from_value(json!({ "sub": role, "exp": EXPIRES })).unwrap();
    SigningKey::parse(SECRET).unwrap().sign(None, &claims).unwrap()
}

pub(super) struct Port(Arc<Shared>, Connections);

impl Port {
    /// Returns a port with a topic `t/n/x`. Role `owner` administers its tenant, and `other` the port's.
    async fn new() -> Self {
        Self::with(BrokerConfig::default()).await
    }

    pub(super) async fn with(limits: BrokerConfig) -> Self {
        let runtime = real::runtime();
        let key = std::env::temp_dir().join(format!("seawall-kafka-{}.key", runtime.random.next()));
        std::fs::write(&key, SECRET).unwrap();
        let superusers = vec!["superuser".to_owned()];
        let config = AccessConfig {
            enabled: true,
            token_keys: key.clone(),
            superusers,
            ..Default::default()
        };
        let gate = Gate::start(&runtime, config, Shutdown::new().signal()).await.unwrap();
        std::fs::remove_file(key).unwrap();
        let metadata: Metadata = Arc::new(FakeMetadata::default());
        let ledgers = LedgerClient::new(
            runtime.clone(),
            Arc::clone(&metadata),
            Arc::new(FakeBookies::new(1)),
            LedgerConfig::default(),
        );
        let broker =
            Broker::new(runtime.clone(), metadata, ledgers, BrokerConfig { gate, ..limits });
        broker.own_everything();
        let of =
            |role: &str| Tenant { admin_roles: [role.to_owned()].into(), ..Default::default() };
        broker.create_tenant("t", of("owner")).await.unwrap();
        broker.update_tenant("public", of("other")).await.unwrap();
        broker
            .create_namespace(&NamespaceName::parse("t/n").unwrap(), None, &Policies::default())
            .await
            .unwrap();
        broker.create_partitioned(&TopicName::parse("t/n/x").unwrap(), 1).await.unwrap();
        let connections = Connections::new("Kafka", &runtime, 100, Default::default());
        let metrics = Arc::new(Metrics::new(connections.clone()));
        Self(Arc::new(Shared::new(runtime, broker, Default::default(), metrics)), connections)
    }

    async fn connect(&self) -> Arc<Connection> {
        let network = &self.0.runtime.network;
        let (listener, stop) = (network.listen("127.0.0.1:0").await.unwrap(), Shutdown::new());
        let _client = network.connect(&listener.local_address()).await.unwrap();
        let (sender, mut accepted) = tokio::sync::mpsc::channel(1);
        let serve = |stream, open| {
            assert!(sender.try_send(Connection::new(Arc::clone(&self.0), &stream, open)).is_ok());
            async {}
        };
        tokio::select! {
            biased;
            connection = accepted.recv() => Arc::new(connection.unwrap()),
            () = self.1.serve(listener, stop.signal(), serve) => unreachable!(),
        }
    }

    pub(super) async fn call_of(&self, role: &str) -> Call {
        let connection = self.connect().await;
        assert!(log_in(&connection, &token(role)).await);
        call(&connection)
    }
}

fn call(connection: &Arc<Connection>) -> Call {
    let header = RequestHeader { key: 17, version: 1, correlation_id: 0, client_id: String::new() };
    admit(connection, header, "Test").ok().unwrap()
}

async fn log_in(connection: &Arc<Connection>, token: &str) -> bool {
    sasl_handshake::handle(&call(connection), Sample::sample("PLAIN")).await;
    assert_eq!(connection.principal(), None);
    let request =
        messages::sasl_authenticate::Request { auth_bytes: format!("\0superuser\0{token}").into() };
    let is_accepted =
        sasl_authenticate::handle(&call(connection), request).await.error_code == ErrorCode::NONE;
    assert_eq!(connection.principal().is_some(), is_accepted);
    is_accepted
}

/// Creates an ACL for all operations on topics with a prefix.
async fn create_acl(call: &Call, prefix: &str, role: &str, allows: bool) -> bool {
    let creation = AclCreation {
        resource_type: Acl::TOPIC,
        resource_name: prefix.to_owned(),
        resource_pattern_type: 4,
        principal: format!("User:{role}"),
        host: "*".to_owned(),
        operation: 2,
        permission_type: 2 + i8::from(allows),
    };
    let request = messages::create_acls::Request { creations: vec![creation] };
    create_acls::handle(call, request).await.results[0].error_code == ErrorCode::NONE
}

#[tokio::test]
async fn a_stranger_can_only_negotiate_and_log_in() {
    let connection = Port::new().await.connect().await;
    for key in served().into_iter().map(|api| api.api_key).filter(|key| ![17, 18, 36].contains(key))
    {
        let frame = [&key.to_be_bytes()[..], &[0; 8]].concat().into();
        let started = match key {
            0 => {
                super::produce(
                    &connection,
                    frame,
                    &mut Writers::default(),
                    &Arc::new(InFlight::new(1, 1)),
                )
                .await
            }
            _ => start(&connection, frame),
        };
        assert!(
            matches!(started, Err(Close(reason)) if reason.ends_with("without a valid login")),
            "{key}"
        );
    }
}

#[tokio::test]
async fn every_api_is_refused_without_rights_in_the_tenant() {
    // These are for every role, or leave out what it may not see.
    let open = [
        "SaslHandshake",
        "SaslAuthenticate",
        "DescribeCluster",
        "DescribeLogDirs",
        "ListTransactions",
        "ListGroups",
    ];
    let port = Port::new().await;
    for role in ["nobody", "other"] {
        let call = port.call_of(role).await;
        let mut all = Box::pin(try_all(&call, "t/n/x")).await;
        let appended =
            super::produce::append(&call, Sample::sample("t/n/x"), &mut Writers::default()).await;
        all.push(("Produce", format!("{:?}", appended.response(&call).await)));
        all.retain(|(api, response)| {
            match open.contains(api) || (role == "other" && api.ends_with("Acls")) {
                true => response.contains("name: \"t/n/x"),
                false => ![29, 30, 31, 53]
                    .iter()
                    .any(|code| response.contains(&format!("ErrorCode({code})"))),
            }
        });
        assert!(all.is_empty(), "{role}: {all:#?}");
    }
}

#[tokio::test]
async fn a_login_keeps_its_role_and_ends_with_its_token() {
    let port = Port::new().await;
    let Call { connection, principal, .. } = port.call_of("owner").await;
    assert_eq!(principal.role(), "owner");
    let broker = &connection.broker;
    assert_eq!(
        connection.login.lock().principal(broker, Credentials::Nothing, WallTime(EXPIRES * 1000)),
        None
    );
    assert!(log_in(&connection, &token("owner")).await);
    assert!(!log_in(&connection, &token("other")).await);
    assert!(!log_in(&connection, &token("owner")).await, "a second attempt");
    broker.gate().set_cluster_key(ClusterKey::new([7; 32]));
    let of_node =
        broker.gate().node_token("transactions", connection.runtime.clock.wall()).unwrap();
    assert!(!log_in(&port.connect().await, &of_node).await);
}

#[tokio::test]
async fn acls_stay_in_their_namespace_and_denials_hold_at_every_port() {
    let (port, topic) = (Port::new().await, TopicName::parse("t/n/x-partition-0").unwrap());
    let (owner, other) = (port.call_of("owner").await, port.call_of("other").await);
    assert!(!create_acl(&other, "t/n/", "other", true).await);
    assert!(
        create_acl(&other, "t", "other", true).await
            && create_acl(&other, "x", "other", true).await
    );
    assert!(!other.permits(Operation::Read, Object::Topic(&topic)));
    assert!(create_acl(&owner, "t/n/", "other", true).await);
    assert!(other.permits(Operation::Read, Object::Topic(&topic)));

    let consumes = |call: &Call| {
        call.broker
            .authorize(&call.principal, Right::Consume, &Resource::Topic(topic.clone()))
            .is_ok()
    };
    assert!(consumes(&owner) && !consumes(&other));
    assert!(create_acl(&owner, "t/n/x", "owner", false).await);
    let all = messages::delete_acls::DeleteAclsFilter {
        resource_type_filter: 1,
        pattern_type_filter: 1,
        operation: 1,
        permission_type: 1,
        ..Default::default()
    };
    delete_acls::handle(&other, messages::delete_acls::Request { filters: vec![all] }).await;
    assert!(!consumes(&owner));
    let all = messages::describe_acls::Request {
        resource_type_filter: 1,
        pattern_type_filter: 1,
        operation: 1,
        permission_type: 1,
        ..Default::default()
    };
    assert_eq!(describe_acls::handle(&other, all.clone()).await.resources.len(), 0);
    assert_eq!(describe_acls::handle(&owner, all).await.resources.len(), 2);
}
