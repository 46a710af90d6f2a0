//! OffsetFetch: the committed offsets of groups, from a broker that proves to be their coordinator.

use std::collections::BTreeSet;

use crate::access::Operation;
use crate::broker::group::{Group, Kind, Sender, Slot};
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::offset_fetch::*;

/// The first version that asks for several groups.
const BATCHED_FROM: i16 = 8;

type Partition = OffsetFetchResponsePartitions;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let mut lookups = Lookups::new(call, Operation::Describe);
    if call.version() < BATCHED_FROM {
        return of_one_group(call, &mut lookups, request).await;
    }
    let (mut response, mut seen) = (Response::default(), BTreeSet::new());
    for wanted in request.groups {
        if seen.insert(wanted.group_id.clone()) {
            let found = fetch(call, &mut lookups, &wanted, request.require_stable).await;
            response.groups.push(OffsetFetchResponseGroup {
                group_id: wanted.group_id,
                error_code: found.as_ref().err().copied().unwrap_or_default(),
                topics: found.unwrap_or_default(),
            });
        }
    }
    response
}

async fn of_one_group(call: &Call, lookups: &mut Lookups<'_>, request: Request) -> Response {
    let topic = |OffsetFetchRequestTopic { name, partition_indexes }| OffsetFetchRequestTopics {
        name,
        partition_indexes,
        ..Default::default()
    };
    let topics = request.topics.map(|all| all.into_iter().map(topic).collect());
    let wanted =
        OffsetFetchRequestGroup { group_id: request.group_id, topics, ..Default::default() };
    let mut response = Response::default();
    let found =
        fetch(call, lookups, &wanted, request.require_stable).await.unwrap_or_else(|code| {
            response.error_code = code;
            // Version 1 has errors only for partitions, and some clients look only there.
            wanted.topics.iter().flatten().map(|topic| without_offsets(topic, code)).collect()
        });
    for OffsetFetchResponseTopics { name, partitions, .. } in found {
        let partitions = partitions.into_iter().map(|one| OffsetFetchResponsePartition {
            partition_index: one.partition_index,
            committed_offset: one.committed_offset,
            committed_leader_epoch: one.committed_leader_epoch,
            metadata: one.metadata,
            error_code: one.error_code,
        });
        response.topics.push(OffsetFetchResponseTopic { name, partitions: partitions.collect() });
    }
    response
}

fn no_offset(partition_index: i32, error_code: ErrorCode) -> Partition {
    let metadata = Some(String::new());
    Partition { partition_index, committed_offset: -1, metadata, error_code, ..Default::default() }
}

fn without_offsets(topic: &OffsetFetchRequestTopics, code: ErrorCode) -> OffsetFetchResponseTopics {
    let partitions = topic.partition_indexes.iter().map(|index| no_offset(*index, code)).collect();
    OffsetFetchResponseTopics { name: topic.name.clone(), topic_id: topic.topic_id, partitions }
}

fn partition(group: &Group, slot: Slot, wants_stable: bool) -> Partition {
    match group.committed(slot) {
        _ if wants_stable && group.is_unstable(slot) => {
            no_offset(slot.index, ErrorCode::UNSTABLE_OFFSET_COMMIT)
        }
        None => no_offset(slot.index, ErrorCode::NONE),
        Some(offset) => Partition {
            committed_offset: offset.offset,
            committed_leader_epoch: offset.leader_epoch,
            metadata: Some(offset.metadata.clone()),
            ..no_offset(slot.index, ErrorCode::NONE)
        },
    }
}

async fn fetch(
    call: &Call,
    lookups: &mut Lookups<'_>,
    wanted: &OffsetFetchRequestGroup,
    wants_stable: bool,
) -> Result<Vec<OffsetFetchResponseTopics>, ErrorCode> {
    let group = call.group(Operation::Describe, &wanted.group_id).await?;
    let is_for_all = wanted.topics.is_none();
    let topics = wanted.topics.clone().unwrap_or_else(|| {
        let all = group.peek(|group| group.offset_topics()).into_iter();
        all.map(|(_, name)| OffsetFetchRequestTopics { name, ..Default::default() }).collect()
    });
    let mut found = Vec::new();
    for topic in topics {
        match lookups.group_topic(&TopicKey::new(&topic.name, topic.topic_id)).await {
            Err(code @ ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) => return Err(code),
            Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => found.push((topic, Err(ErrorCode::NONE))),
            known => found.push((topic, known)),
        }
    }
    let reading = group.prove(|group| {
        if group.kind() == Kind::Consumer && wanted.member_epoch >= 0 {
            let member = wanted.member_id.as_deref().unwrap_or_default();
            group.check_owner(Sender { member, instance: None, epoch: wanted.member_epoch })?;
        }
        let (mut answers, mut seen) = (Vec::new(), BTreeSet::new());
        for (topic, known) in found {
            let mut answer = without_offsets(&topic, known.clone().err().unwrap_or_default());
            if let Ok(known) = known {
                let mut indexes = topic.partition_indexes;
                if is_for_all {
                    (answer.name, answer.topic_id) = (call.kafka_name(&known.name), known.id);
                    indexes.extend(group.committed_in(known.id).map(|one| one.slot.index));
                }
                let slots = indexes.into_iter().map(|index| Slot::new(known.id, index));
                let slots = slots.filter(|slot| seen.insert(*slot));
                answer.partitions =
                    slots.map(|slot| partition(group, slot, wants_stable)).collect();
            }
            if !(is_for_all && answer.partitions.is_empty()) {
                answers.push(answer);
            }
        }
        Ok(answers)
    });
    reading.await
}
