//! The work of a Kafka client during an absence. Its topic, its transactional id and its group have the same
//! name, and every step may be repeated.

use bytes::{Bytes, BytesMut};

use crate::kafka_protocol::messages::{
    create_topics, delete_topics, end_txn, fetch, init_producer_id, join_group, leave_group,
    offset_commit, produce, sync_group,
};
use crate::kafka_protocol::{Batch, BatchHeader, ErrorCode, ProducerEpoch, Record};
use crate::simulator::workloads::kafka::link::{Link, ok, only};
use crate::simulator::workloads::{SessionError, WorkloadContext};

const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const TRANSACTION_TIMEOUT_MS: i32 = 20_000;
const FETCH_WAIT_MS: i32 = 3000;

pub(super) async fn use_kafka(context: &WorkloadContext, name: &str) -> Result<(), SessionError> {
    let mut link = Link::to_any(context).await?;
    let topic = create_topics::CreatableTopic {
        name: name.to_owned(),
        num_partitions: 1,
        replication_factor: -1,
        assignments: Vec::new(),
        configs: Vec::new(),
    };
    let request = create_topics::Request { topics: vec![topic], ..Default::default() };
    match only(link.call(7, &request).await?.topics)?.error_code {
        ErrorCode::TOPIC_ALREADY_EXISTS => {}
        code => ok(code)?,
    }
    let mut leader = Link::to_leader_of(context, name, 0).await?;
    let offset = commit_record(&mut leader, name).await?;
    read_committed(&mut leader, name, offset).await?;
    commit_as_member(context, name, offset + 1).await?;
    let topic_names = vec![name.to_owned()];
    let request = delete_topics::Request { topic_names, ..Default::default() };
    ok(only(link.call(5, &request).await?.responses)?.error_code)
}

/// Writes one record in a transaction, and returns its offset.
async fn commit_record(leader: &mut Link<'_>, name: &str) -> Result<i64, SessionError> {
    let mut coordinator = Link::to_coordinator(leader.context, TRANSACTION, name).await?;
    let request = init_producer_id::Request {
        transactional_id: Some(name.to_owned()),
        transaction_timeout_ms: TRANSACTION_TIMEOUT_MS,
        ..Default::default()
    };
    let given = coordinator.call(5, &request).await?;
    ok(given.error_code)?;
    let (producer_id, producer_epoch) = (given.producer_id, given.producer_epoch);
    let header = BatchHeader {
        is_transactional: true,
        producer: ProducerEpoch::given(producer_id, producer_epoch),
        ..BatchHeader::default()
    };
    let timestamp = leader.context.runtime.clock.wall().0 as i64;
    let record = Record { timestamp, value: Some(name.as_bytes()), ..Record::default() };
    let mut set = BytesMut::new();
    Batch::of_records(header, &[record]).map_err(SessionError::violation)?.put(0, -1, &mut set);
    let partition = produce::PartitionProduceData { index: 0, records: Some(set.freeze()) };
    let request = produce::Request {
        transactional_id: Some(name.to_owned()),
        acks: -1,
        topic_data: vec![produce::TopicProduceData {
            name: name.to_owned(),
            partition_data: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    };
    let written = only(only(leader.call(12, &request).await?.responses)?.partition_responses)?;
    ok(written.error_code)?;
    let transactional_id = name.to_owned();
    let request =
        end_txn::Request { transactional_id, producer_id, producer_epoch, committed: true };
    ok(coordinator.call(5, &request).await?.error_code)?;
    Ok(written.base_offset)
}

async fn read_committed(leader: &mut Link<'_>, name: &str, at: i64) -> Result<(), SessionError> {
    let partition = fetch::FetchPartition {
        current_leader_epoch: leader.leader_epoch,
        fetch_offset: at,
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };
    let request = fetch::Request {
        max_wait_ms: FETCH_WAIT_MS,
        min_bytes: 1,
        isolation_level: 1,
        topics: vec![fetch::FetchTopic {
            topic: name.to_owned(),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    };
    let data = only(only(leader.call(12, &request).await?.responses)?.partitions)?;
    ok(data.error_code)?;
    let set = data.records.filter(|set| !set.is_empty());
    let mut set = set.ok_or_else(|| SessionError::new("a committed record is not visible"))?;
    match Batch::take(&mut set).map_err(SessionError::violation)? {
        (base, batch) if base == at && !batch.header.is_control => Ok(()),
        _ => Err(SessionError::violation(format!("{name} lacks its committed record {at}"))),
    }
}

/// Joins the group, commits an offset and leaves.
async fn commit_as_member(
    context: &WorkloadContext,
    name: &str,
    committed_offset: i64,
) -> Result<(), SessionError> {
    let mut link = Link::to_coordinator(context, GROUP, name).await?;
    let protocol =
        join_group::JoinGroupRequestProtocol { name: "bytes".to_owned(), metadata: Bytes::new() };
    let mut request = join_group::Request {
        group_id: name.to_owned(),
        session_timeout_ms: 6000,
        rebalance_timeout_ms: 2000,
        protocol_type: "workload".to_owned(),
        protocols: vec![protocol],
        ..Default::default()
    };
    let mut joined = link.call(9, &request).await?;
    if joined.error_code == ErrorCode::MEMBER_ID_REQUIRED {
        request.member_id = joined.member_id;
        joined = link.call(9, &request).await?;
    }
    ok(joined.error_code)?;
    let (group_id, member_id) = (request.group_id, joined.member_id);
    let request = sync_group::Request {
        group_id: group_id.clone(),
        generation_id: joined.generation_id,
        member_id: member_id.clone(),
        ..Default::default()
    };
    ok(link.call(4, &request).await?.error_code)?;
    let partition =
        offset_commit::OffsetCommitRequestPartition { committed_offset, ..Default::default() };
    let request = offset_commit::Request {
        group_id: group_id.clone(),
        generation_id_or_member_epoch: joined.generation_id,
        member_id: member_id.clone(),
        topics: vec![offset_commit::OffsetCommitRequestTopic {
            name: name.to_owned(),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    };
    ok(only(only(link.call(9, &request).await?.topics)?.partitions)?.error_code)?;
    let request = leave_group::Request { group_id, member_id, members: Vec::new() };
    ok(link.call(2, &request).await?.error_code)
}
