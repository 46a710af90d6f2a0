//! A connection to the Kafka port of a broker.

use std::fmt::Display;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::kafka_protocol::messages::{api_versions, find_coordinator, metadata};
use crate::kafka_protocol::{
    Api, ErrorCode, RequestHeader, decode_response, encode_request, next_frame,
};
use crate::runtime::ByteStream;
use crate::simulator::workloads::{SessionError, WorkloadContext};

pub(super) const TOPIC: &str = "kafka";
const PORT: u16 = 9092;
const CONNECT_LIMIT: Duration = Duration::from_secs(2);
const ANSWER_LIMIT: Duration = Duration::from_secs(6);

/// Returns the name by which Pulsar's clients know a partition.
pub(super) fn partition_name(partition: i32) -> String {
    format!("persistent://public/default/{TOPIC}-partition-{partition}")
}

fn failed(reason: impl Display) -> SessionError {
    SessionError::new(reason.to_string())
}

/// Returns the error for a response that no fault excuses.
pub(super) fn violation(reason: impl Display) -> SessionError {
    SessionError::violation(reason)
}

pub fn ok(code: ErrorCode) -> Result<(), SessionError> {
    let error = format_args!("Kafka's error {}", code.0);
    match code {
        ErrorCode::NONE => Ok(()),
        // These make real clients give up, lose their position, or repeat records.
        ErrorCode::OFFSET_OUT_OF_RANGE
        | ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
        | ErrorCode::INVALID_PRODUCER_ID_MAPPING
        | ErrorCode::INVALID_RECORD
        | ErrorCode::INVALID_REQUEST
        | ErrorCode::POLICY_VIOLATION => Err(violation(error)),
        _ => Err(failed(error)),
    }
}

/// Returns the result for the one thing that a request named.
pub fn only<T>(mut results: Vec<T>) -> Result<T, SessionError> {
    let last = results.pop().filter(|_| results.is_empty());
    last.ok_or_else(|| violation("a response does not have exactly one result"))
}

/// Sleeps for a random time, and through the lull of the run.
pub(super) async fn pause(context: &WorkloadContext, millis_max: u64) {
    let time = Duration::from_millis(context.runtime.random.below(millis_max));
    context.runtime.clock.sleep(time + context.plan.lull_left(context.clock.now())).await;
}

pub struct Link<'a> {
    pub context: &'a WorkloadContext,
    pub(super) host: String,
    /// The epoch of the partition for whose leader the link was opened.
    pub leader_epoch: i32,
    stream: ByteStream,
    buffer: BytesMut,
    sent: i32,
    answered: i32,
}

impl<'a> Link<'a> {
    pub async fn open(context: &'a WorkloadContext, host: &str) -> Result<Self, SessionError> {
        let (runtime, address) = (&context.runtime, format!("{host}:{PORT}"));
        let connected = runtime.clock.timeout(CONNECT_LIMIT, runtime.network.connect(&address));
        let stream = connected.await.map_err(failed)?.map_err(failed)?;
        let (host, buffer) = (host.to_owned(), BytesMut::new());
        Ok(Self { context, host, leader_epoch: -1, stream, buffer, sent: 0, answered: 0 })
    }

    pub async fn to_any(context: &'a WorkloadContext) -> Result<Self, SessionError> {
        let hosts: Vec<_> =
            context.broker.split(',').filter_map(|one| one.split(':').next()).collect();
        Self::open(context, hosts[context.runtime.random.below(hosts.len() as u64) as usize]).await
    }

    async fn moved_to(self, host: &str) -> Result<Self, SessionError> {
        if host == self.host { Ok(self) } else { Self::open(self.context, host).await }
    }

    pub(super) async fn to_leader(
        context: &'a WorkloadContext,
        partition: i32,
    ) -> Result<Self, SessionError> {
        Self::to_leader_of(context, TOPIC, partition).await
    }

    pub async fn to_leader_of(
        context: &'a WorkloadContext,
        topic: &str,
        partition: i32,
    ) -> Result<Self, SessionError> {
        let name = Some(topic.to_owned());
        let topics = Some(vec![metadata::MetadataRequestTopic { name, ..Default::default() }]);
        let request =
            metadata::Request { topics, allow_auto_topic_creation: false, ..Default::default() };
        let mut link = Self::to_any(context).await?;
        let response = link.call(13, &request).await?;
        let topic = only(response.topics)?;
        ok(topic.error_code)?;
        let found = topic.partitions.get(partition as usize);
        let found = found.ok_or_else(|| violation("a partition is missing"))?;
        ok(found.error_code)?;
        let leader = response.brokers.iter().find(|broker| broker.node_id == found.leader_id);
        let leader = leader.ok_or_else(|| violation("a leader is not among the brokers"))?;
        Ok(Self { leader_epoch: found.leader_epoch, ..link.moved_to(&leader.host).await? })
    }

    pub async fn to_coordinator(
        context: &'a WorkloadContext,
        key_type: i8,
        key: &str,
    ) -> Result<Self, SessionError> {
        let coordinator_keys = vec![key.to_owned()];
        let request =
            find_coordinator::Request { key_type, coordinator_keys, ..Default::default() };
        let mut link = Self::to_any(context).await?;
        let found = only(link.call(6, &request).await?.coordinators)?;
        ok(found.error_code)?;
        link.moved_to(&found.host).await
    }

    /// Connects to the coordinator of a group, sometimes as a client whose heartbeats are held.
    pub(super) async fn to_group(
        context: &'a WorkloadContext,
        group: &str,
    ) -> Result<Self, SessionError> {
        let mut link = Self::to_coordinator(context, 0, group).await?;
        if context.runtime.random.chance(0.3) {
            let request = api_versions::Request {
                client_software_name: "kgo".to_owned(),
                client_software_version: "1".to_owned(),
                ..Default::default()
            };
            ok(link.call(3, &request).await?.error_code)?;
        }
        Ok(link)
    }

    pub async fn call<A: Api>(
        &mut self,
        version: i16,
        request: &A,
    ) -> Result<A::Response, SessionError> {
        self.send(version, request).await?;
        self.receive::<A>(version).await
    }

    pub(super) async fn send<A: Api>(
        &mut self,
        version: i16,
        request: &A,
    ) -> Result<(), SessionError> {
        self.sent += 1;
        let client_id = "workload".to_owned();
        let header = RequestHeader { key: A::KEY, version, correlation_id: self.sent, client_id };
        self.write(encode_request(&header, request)).await
    }

    /// Returns the response to the oldest request without one.
    pub(super) async fn receive<A: Api>(
        &mut self,
        version: i16,
    ) -> Result<A::Response, SessionError> {
        let (id, response) =
            decode_response::<A>(self.read().await?, version).map_err(violation)?;
        self.answered += 1;
        if id == self.answered {
            Ok(response)
        } else {
            Err(violation("responses are out of order"))
        }
    }

    /// Completes when the broker has closed the connection, on which no response is due.
    pub async fn closed(mut self) {
        while self.stream.read_buf(&mut self.buffer).await.is_ok_and(|count| count > 0) {}
    }

    async fn write(&mut self, frame: Bytes) -> Result<(), SessionError> {
        let written =
            self.context.runtime.clock.timeout(ANSWER_LIMIT, self.stream.write_all(&frame));
        written.await.map_err(failed)?.map_err(failed)
    }

    async fn read(&mut self) -> Result<Bytes, SessionError> {
        loop {
            if let Some(frame) = next_frame(&mut self.buffer) {
                return Ok(frame);
            }
            self.buffer.reserve(4096);
            let read = self.stream.read_buf(&mut self.buffer);
            let read = self.context.runtime.clock.timeout(ANSWER_LIMIT, read).await;
            if read.map_err(failed)?.map_err(failed)? == 0 {
                return Err(failed("the broker closed the connection"));
            }
        }
    }
}
