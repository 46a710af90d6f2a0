//! DescribeShareGroupOffsets: the first offsets that share groups have not finished.

use std::collections::BTreeSet;

use crate::access::Operation;
use crate::broker::share::ShareRequest;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::describe_share_group_offsets::*;

type Wanted = DescribeShareGroupOffsetsRequestTopic;
type Topic = DescribeShareGroupOffsetsResponseTopic;
type Partition = DescribeShareGroupOffsetsResponsePartition;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let (mut response, mut seen) = (Response::default(), BTreeSet::new());
    for DescribeShareGroupOffsetsRequestGroup { group_id, topics } in request.groups {
        if seen.insert(group_id.clone()) {
            let found = describe(call, &group_id, topics).await;
            response.groups.push(DescribeShareGroupOffsetsResponseGroup {
                group_id,
                error_code: found.as_ref().err().copied().unwrap_or_default(),
                error_message: None,
                topics: found.unwrap_or_default(),
            });
        }
    }
    response
}

async fn describe(
    call: &Call,
    name: &str,
    wanted: Option<Vec<Wanted>>,
) -> Result<Vec<Topic>, ErrorCode> {
    let group = call.group(Operation::Describe, name).await?;
    let all = group.prove(|group| Ok(group.shared_topics().to_vec())).await?.into_iter();
    let all = all.map(|topic_name| Wanted { topic_name, partitions: Vec::new() }).collect();
    let (mut topics, mut lookups) = (Vec::new(), Lookups::new(call, Operation::Describe));
    let is_for_all = wanted.is_none();
    for Wanted { topic_name, partitions: mut indexes } in wanted.unwrap_or(all) {
        let topic = lookups.group_topic(&TopicKey::named(&topic_name)).await;
        match &topic {
            Err(code @ ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) => return Err(*code),
            Err(_) if is_for_all => continue,
            Ok(topic) if is_for_all => indexes.extend(0..topic.partitions as i32),
            _ => {}
        }
        let mut partitions = Vec::new();
        for partition_index in indexes {
            let none = Partition { partition_index, start_offset: -1, ..Partition::default() };
            let found = call.ask_share(name, &topic, partition_index, ShareRequest::Describe).await;
            partitions.push(match found {
                Ok(it) => Partition {
                    start_offset: it.start,
                    lag: it.lag,
                    leader_epoch: it.leader_epoch,
                    ..none
                },
                Err(code @ ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) => return Err(code),
                Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => none,
                Err(error_code) => Partition { error_code, ..none },
            });
        }
        let topic_id = topic.map(|topic| topic.id).unwrap_or_default();
        topics.push(Topic { topic_name, topic_id, partitions });
    }
    Ok(topics)
}
