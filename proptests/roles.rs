//! Every Pulsar command and every gRPC method with every role. `src/frontend/admin/tests/access.rs` does the
//! same for HTTP.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http_body_util::{BodyExt, Full};
use seawall::broker::Tenant;
use seawall::client::{OutgoingMessage, RawConnection, publish_frame};
use seawall::pulsar_protocol::{Command, Frame, next_frame, proto};
use seawall::rpc::{TaskExecutor, stream_io};

use crate::logins::{HOUR, on_secured_node, token};
use crate::node_place::Place;

type Roles = &'static [&'static str];

/// `neighbour` administers another tenant.
const EVERYONE: Roles = &["superuser", "admin", "producer", "consumer", "neighbour", "stranger"];
const USERS: Roles = &["superuser", "admin", "producer", "consumer"];
const PRODUCERS: Roles = &["superuser", "admin", "producer"];
const CONSUMERS: Roles = &["superuser", "admin", "consumer"];
const ADMINS: Roles = &["superuser", "admin"];
const SUPERUSERS: Roles = &["superuser"];

/// Commands that name nothing but their connection, or something that was opened on it.
const OF_CONNECTION: &str = "Connect AuthResponse Ping Pong Send CloseProducer Ack Flow Seek Unsubscribe \
    RedeliverUnacknowledgedMessages GetLastMessageId ConsumerStats CloseConsumer WatchTopicListClose";
/// Commands for clients, besides responses.
const FOR_CLIENTS: &str = "Connected SendReceipt SendError Message Success Error ProducerSuccess \
    ReachedEndOfTopic ActiveConsumerChange AuthChallenge WatchTopicListSuccess WatchTopicUpdate TopicMigrated";

macro_rules! command {
    ($name:ident, $message:ident $(, $field:ident: $value:expr)*) => {
        Command::$name(proto::$message { $($field: $value,)* ..Default::default() })
    };
}

/// Returns the other commands, with the roles that may send each.
#[rustfmt::skip]
fn requests() -> Vec<(Roles, Command)> {
    let (topic, namespace, name) = (|| "t".to_owned(), || "public/default".to_owned(), || "s".to_owned());
    let subscription = proto::Subscription { topic: topic(), subscription: name() };
    vec![
        (USERS, command!(Lookup, CommandLookupTopic, topic: topic())),
        (USERS, command!(PartitionedMetadata, CommandPartitionedTopicMetadata, topic: topic())),
        (USERS, command!(GetSchema, CommandGetSchema, topic: topic())),
        (USERS, command!(GetTopicsOfNamespace, CommandGetTopicsOfNamespace, namespace: namespace())),
        (USERS, command!(WatchTopicList, CommandWatchTopicList, namespace: namespace())),
        (PRODUCERS, command!(GetOrCreateSchema, CommandGetOrCreateSchema, topic: topic())),
        (PRODUCERS, command!(Producer, CommandProducer, topic: topic())),
        (ADMINS, command!(Producer, CommandProducer, topic: topic(), initial_subscription_name: Some(name()))),
        (CONSUMERS, command!(Subscribe, CommandSubscribe, topic: topic(), subscription: name())),
        (PRODUCERS, command!(AddPartitionToTxn, CommandAddPartitionToTxn, partitions: vec![topic()])),
        (CONSUMERS, command!(AddSubscriptionToTxn, CommandAddSubscriptionToTxn, subscription: vec![subscription])),
        (SUPERUSERS, command!(EndTxnOnPartition, CommandEndTxnOnPartition)),
        (SUPERUSERS, command!(EndTxnOnSubscription, CommandEndTxnOnSubscription)),
        (EVERYONE, command!(TcClientConnectRequest, CommandTcClientConnectRequest)),
        (EVERYONE, command!(NewTxn, CommandNewTxn)),
        (EVERYONE, command!(EndTxn, CommandEndTxn)),
    ]
}

async fn appoint_admins(place: &Place) {
    let tenant = |role: &str| Tenant { admin_roles: [role.to_owned()].into(), ..Tenant::default() };
    place.broker.update_tenant("public", tenant("admin")).await.unwrap();
    place.broker.create_tenant("other", tenant("neighbour")).await.unwrap();
}

fn bad_tokens(place: &Place) -> [Option<String>; 3] {
    [None, Some("nonsense".to_owned()), Some(token(place, "superuser", 0))]
}

/// Returns a new connection, and the answer to its CONNECT.
async fn connect(place: &Place, client: &str, token: Option<String>) -> (RawConnection, Command) {
    let address = place.node.pulsar_address().unwrap();
    let connected = RawConnection::connect(&place.runtime, address, Duration::from_secs(60)).await;
    let mut connection = connected.unwrap();
    let connect = proto::CommandConnect {
        client_version: client.to_owned(),
        auth_method_name: token.as_ref().map(|_| "token".to_owned()),
        auth_data: token.map(Bytes::from),
        ..Default::default()
    };
    let answer = ask(&mut connection, &Command::Connect(connect)).await;
    (connection, answer)
}

async fn log_in(place: &Place, role: &str) -> RawConnection {
    connect(place, "test", Some(token(place, role, HOUR))).await.0
}

async fn ask(connection: &mut RawConnection, command: &Command) -> Command {
    connection.send_command(command).await.unwrap();
    connection.next_command().await.unwrap()
}

/// Returns whether an answer has this code or text in any field.
fn says(answer: &Command, words: &str) -> bool {
    format!("{answer:?}").contains(words)
}

#[test]
fn every_command_is_listed() {
    let mut listed: BTreeSet<_> = requests().iter().map(|(_, command)| command.name()).collect();
    listed.extend(OF_CONNECTION.split(' ').chain(FOR_CLIENTS.split(' ')));
    for number in 2..128 {
        let mut envelope = vec![8, number];
        prost::encoding::bytes::encode(u32::from(number), &Vec::new(), &mut envelope);
        if let Ok(name) = Command::decode(&envelope.into()).map(|command| command.name()) {
            assert!(listed.remove(name) || name.ends_with("Response"), "{name} is not listed");
        }
    }
    assert_eq!(listed, BTreeSet::new());
}

#[test]
fn each_command_is_for_its_roles_only() {
    on_secured_node(async |place| {
        appoint_admins(place).await;
        for (roles, command) in requests() {
            for role in EVERYONE {
                let answer = ask(&mut log_in(place, role).await, &command).await;
                let is_refused = says(&answer, "AuthorizationError");
                assert_eq!(is_refused, !roles.contains(role), "{role}: {command:?}: {answer:?}");
            }
            for bad in bad_tokens(place) {
                let (mut connection, answer) = connect(place, "test", bad.clone()).await;
                assert!(
                    says(&answer, "AuthenticationError")
                        && connection.next_command().await.is_err()
                );
                // This client is told with the answer to its first request.
                let (mut connection, _) = connect(place, "Pulsar-CPP-v4", bad).await;
                connection.send_command(&command).await.unwrap();
                match connection.next_command().await {
                    Ok(answer) => assert!(says(&answer, "AuthenticationError"), "{answer:?}"),
                    Err(_) => assert_eq!(roles, EVERYONE),
                }
                assert!(connection.next_command().await.is_err());
            }
        }
    });
}

#[test]
fn a_transaction_is_for_the_role_that_began_it() {
    on_secured_node(async |place| {
        appoint_admins(place).await;
        let owner = &mut log_in(place, "both").await;
        let coordinators = "persistent://pulsar/system/transaction_coordinator_assign";
        ask(owner, &command!(PartitionedMetadata, CommandPartitionedTopicMetadata, topic: coordinators.to_owned())).await;
        ask(
            owner,
            &command!(Lookup, CommandLookupTopic, topic: format!("{coordinators}-partition-0")),
        )
        .await;
        let begun =
            ask(owner, &command!(NewTxn, CommandNewTxn, txn_ttl_millis: Some(600_000))).await;
        let Command::NewTxnResponse(proto::CommandNewTxnResponse {
            txnid_least_bits: id,
            error: None,
            ..
        }) = begun
        else {
            panic!("{begun:?}")
        };
        for (role, is_refused) in [("admin", true), ("both", false)] {
            let client = &mut log_in(place, role).await;
            let check = |answer| {
                assert_eq!(says(&answer, "another role"), is_refused, "{role}: {answer:?}")
            };
            ask(client, &command!(Lookup, CommandLookupTopic, topic: "t".to_owned())).await;
            ask(client, &command!(Producer, CommandProducer, topic: "t".to_owned())).await;
            let frame = publish_frame(0, 0, role, 1, &OutgoingMessage::new("a"));
            let frame = next_frame(&mut frame.into(), usize::MAX).unwrap().unwrap();
            let (mut send, mut bytes) = (BytesMut::new(), BytesMut::new());
            command!(Send, CommandSend, txnid_least_bits: id).encode(&mut send);
            Frame { command: send.freeze(), ..frame }.encode(&mut bytes);
            client.send_bytes(&bytes).await.unwrap();
            check(client.next_command().await.unwrap());
            for command in [
                command!(Ack, CommandAck, txnid_least_bits: id, request_id: Some(1)),
                command!(AddPartitionToTxn, CommandAddPartitionToTxn, txnid_least_bits: id),
                command!(AddSubscriptionToTxn, CommandAddSubscriptionToTxn, txnid_least_bits: id),
                command!(EndTxn, CommandEndTxn, txnid_least_bits: id, txn_action: Some(0)),
            ] {
                check(ask(client, &command).await);
            }
        }
    });
}

/// Calls a method and returns its status; `None` if it answers with a message.
async fn call(place: &Place, method: &str, token: Option<String>) -> Option<tonic::Code> {
    // The name of a stream is in the first field of the first field. Ledgers get an empty message.
    let message: &[u8] = match method {
        "Streams/Append" => b"\n\x05\n\x03\n\x01t",
        // A read of an existing stream would wait for records.
        "Streams/ReadStream" => b"\n\x03\n\x01u",
        _ if method.starts_with("Streams") => b"\n\x03\n\x01t",
        _ => b"",
    };
    let (runtime, address) = (&place.runtime, place.node.grpc_address().unwrap());
    let stream = stream_io(runtime.network.connect(address).await.unwrap());
    let opened =
        hyper::client::conn::http2::handshake(TaskExecutor::new(runtime.tasks.clone()), stream);
    let (mut connection, driver) = opened.await.unwrap();
    runtime.tasks.spawn("grpc client", driver);
    let mut request = http::Request::post(format!("http://{address}/seawall.v1.{method}"));
    if let Some(token) = token {
        request = request.header("authorization", format!("Bearer {token}"));
    }
    let body = Full::new(Bytes::from([&[0, 0, 0, 0, message.len() as u8], message].concat()));
    let request = request.header("content-type", "application/grpc").body(body).unwrap();
    let mut response = connection.send_request(request).await.unwrap();
    let status = match tonic::Status::from_header_map(response.headers()) {
        Some(status) => status,
        None => tonic::Status::from_header_map(response.frame().await?.unwrap().trailers_ref()?)?,
    };
    Some(status.code())
}

#[test]
fn each_grpc_method_is_for_its_roles_only() {
    on_secured_node(async |place| {
        appoint_admins(place).await;
        for (service, source) in [
            ("Streams", include_str!("../proto/seawall/v1/streams.proto")),
            ("Ledgers", include_str!("../proto/seawall/v1/ledgers.proto")),
        ] {
            for (name, _) in
                source.split("\n  rpc ").skip(1).filter_map(|rest| rest.split_once('('))
            {
                let roles = match name {
                    _ if service == "Ledgers" => SUPERUSERS,
                    "DescribeStream" => USERS,
                    "CreateStream" | "Append" | "FenceStream" => PRODUCERS,
                    "ReadStream" => CONSUMERS,
                    "TrimStream" => ADMINS,
                    _ => panic!("{name} is not listed"),
                };
                let method = format!("{service}/{name}");
                for bad in bad_tokens(place) {
                    assert_eq!(call(place, &method, bad).await, Some(tonic::Code::Unauthenticated));
                }
                for role in EVERYONE {
                    let status = call(place, &method, Some(token(place, role, HOUR))).await;
                    let is_refused = status == Some(tonic::Code::PermissionDenied);
                    assert_eq!(is_refused, !roles.contains(role), "{role}: {method}: {status:?}");
                }
            }
        }
    });
}
