//! Clients of Pulsar, Kafka and the admin interface.

use std::time::Duration;

use bytes::BytesMut;
use seawall::client::{
    ClientOptions, ConsumerOptions, OutgoingMessage, Producer, ProducerOptions, PulsarClient,
    StartPosition,
};
use seawall::kafka_protocol::messages::{offset_commit, offset_fetch, produce};
use seawall::kafka_protocol::{
    Api, Batch, BatchHeader, ErrorCode, Record, RequestHeader, decode_response, encode_request,
    next_frame,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::Stage;

/// The time within which a publisher gets a receipt or the reason why not.
const ANSWER_LIMIT: Duration = Duration::from_secs(3);
const KAFKA_TOPIC: &str = "kafka";
const GROUP: &str = "group";

pub async fn connect(stage: &mut Stage) -> PulsarClient {
    let (runtime, address) = (stage.client_runtime(), stage.cluster.broker_address());
    let connecting =
        async move { PulsarClient::connect(&runtime, &address, ClientOptions::default()).await };
    stage.client(connecting).await.unwrap()
}

/// Opens a producer that reconnects, like those of Pulsar's clients.
pub async fn producer(stage: &mut Stage, topic: &'static str) -> Producer {
    let client = connect(stage).await;
    let opening = async move { client.producer(topic, ProducerOptions::default()).await };
    stage.client(opening).await.unwrap()
}

/// Sends a message. Returns false if it is refused because storage is full.
pub async fn send(stage: &mut Stage, producer: &Producer, bytes: usize) -> bool {
    let (producer, began) = (producer.clone(), stage.world.now());
    let sending = async move {
        producer.send(OutgoingMessage::new(vec![7; bytes])).await.expect("it goes on").await
    };
    let sent = stage.client(sending).await;
    assert!(stage.world.now() - began < ANSWER_LIMIT, "the publisher stalled: {sent:?}");
    if let Err(error) = &sent {
        assert!(error.to_string().contains(" full: "), "{error}");
    }
    sent.is_ok()
}

/// Checks that a producer is served again within a minute.
pub async fn resumes(stage: &mut Stage, producer: &Producer) {
    let until = stage.world.now() + Duration::from_secs(60);
    while !send(stage, producer, 10).await {
        assert!(stage.world.now() < until, "no space is freed");
        stage.pass(Duration::from_secs(1)).await;
    }
}

/// Receives up to `count` messages of the subscription `s`, acknowledges each durably, and returns their
/// number.
pub async fn consume(stage: &mut Stage, topic: &'static str, count: u64) -> u64 {
    let client = connect(stage).await;
    let consuming = async move {
        let options = ConsumerOptions { start: StartPosition::Earliest, ..Default::default() };
        let mut consumer = client.consumer(topic, "s", options).await.unwrap();
        let mut received = 0;
        while received < count
            && let Some(message) = consumer.receive(Duration::from_secs(2)).await.unwrap()
        {
            consumer.acknowledge(&[message.id]).await.unwrap();
            received += 1;
        }
        consumer.close().await;
        received
    };
    stage.client(consuming).await
}

/// Sends a request for a path below `/admin/v2` and follows redirections. Returns status and body.
pub async fn http(stage: &mut Stage, method: &str, path: &str, body: &str) -> (u16, String) {
    let mut target = format!("{}:8080/admin/v2{path}", stage.cluster.nodes[0].machine.host());
    loop {
        let (address, path) = target.split_once('/').unwrap();
        let request = format!(
            "{method} /{path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\
             content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        let (runtime, address) = (stage.client_runtime(), address.to_owned());
        let asking = async move {
            let mut stream = runtime.network.connect(&address).await.unwrap();
            stream.write_all(request.as_bytes()).await.unwrap();
            let mut answer = String::new();
            stream.read_to_string(&mut answer).await.unwrap();
            answer
        };
        let answer = stage.client(asking).await;
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        match head.lines().find_map(|line| line.strip_prefix("location: http://")) {
            Some(location) => target = location.to_owned(),
            None => return (head[9..12].parse().unwrap(), body.to_owned()),
        }
    }
}

/// Sends a request that must succeed, and returns the body of the answer.
pub async fn admin(stage: &mut Stage, method: &str, path: &str, body: &str) -> String {
    let (status, answer) = http(stage, method, path, body).await;
    assert!(status < 300, "{method} {path}: {status} {answer}");
    answer
}

pub async fn create_kafka_topic(stage: &mut Stage) {
    admin(stage, "PUT", &format!("/persistent/public/default/{KAFKA_TOPIC}/partitions"), "1").await;
}

/// Asks the brokers in turn, until one is the leader or the coordinator.
async fn kafka<A: Api>(
    stage: &mut Stage,
    version: i16,
    request: &A,
    code_of: fn(&A::Response) -> ErrorCode,
) -> A::Response {
    let header =
        RequestHeader { key: A::KEY, version, correlation_id: 1, client_id: String::new() };
    for node in (0..stage.cluster.nodes.len()).cycle().take(30) {
        let address = format!("{}:9092", stage.cluster.nodes[node].machine.host());
        let (runtime, frame) = (stage.client_runtime(), encode_request(&header, request));
        let asking = async move {
            let mut stream = runtime.network.connect(&address).await.unwrap();
            stream.write_all(&frame).await.unwrap();
            let mut buffer = BytesMut::new();
            loop {
                if let Some(frame) = next_frame(&mut buffer) {
                    return frame;
                }
                assert!(stream.read_buf(&mut buffer).await.unwrap() > 0);
            }
        };
        let (_, response) = decode_response::<A>(stage.client(asking).await, version).unwrap();
        let elsewhere = [ErrorCode::NOT_LEADER_OR_FOLLOWER, ErrorCode::NOT_COORDINATOR];
        if !elsewhere.contains(&code_of(&response)) {
            return response;
        }
    }
    panic!("no broker answers Kafka's request {}", A::KEY);
}

/// Produces a record. Returns false if it is refused because storage is full.
pub async fn kafka_send(stage: &mut Stage) -> bool {
    let (record, mut set) = (Record { value: Some(b"x"), ..Record::default() }, BytesMut::new());
    Batch::of_records(BatchHeader::default(), &[record]).unwrap().put(0, -1, &mut set);
    let partition = produce::PartitionProduceData { index: 0, records: Some(set.freeze()) };
    let topic = produce::TopicProduceData {
        name: KAFKA_TOPIC.to_owned(),
        partition_data: vec![partition],
        ..Default::default()
    };
    let request = produce::Request { acks: -1, topic_data: vec![topic], ..Default::default() };
    let code_of = |all: &produce::Response| all.responses[0].partition_responses[0].error_code;
    let response = kafka(stage, 12, &request, code_of).await;
    let result = &response.responses[0].partition_responses[0];
    let message = result.error_message.clone().unwrap_or_default();
    let is_full = result.error_code == ErrorCode::POLICY_VIOLATION && message.contains(" full: ");
    assert!(is_full || result.error_code == ErrorCode::NONE, "{:?} {message}", result.error_code);
    !is_full
}

pub async fn kafka_commit(stage: &mut Stage, committed_offset: i64) {
    let partition =
        offset_commit::OffsetCommitRequestPartition { committed_offset, ..Default::default() };
    let topic = offset_commit::OffsetCommitRequestTopic {
        name: KAFKA_TOPIC.to_owned(),
        partitions: vec![partition],
        ..Default::default()
    };
    let request = offset_commit::Request {
        group_id: GROUP.to_owned(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
        ..Default::default()
    };
    let code_of = |all: &offset_commit::Response| all.topics[0].partitions[0].error_code;
    assert_eq!(code_of(&kafka(stage, 9, &request, code_of).await), ErrorCode::NONE);
}

pub async fn kafka_committed(stage: &mut Stage) -> i64 {
    let request =
        offset_fetch::Request { group_id: GROUP.to_owned(), topics: None, ..Default::default() };
    let response = kafka(stage, 7, &request, |all| all.error_code).await;
    response.topics[0].partitions[0].committed_offset
}
