//! OffsetDelete: deletes offsets in topics that no member reads.

use std::collections::BTreeSet;

use super::offset_commit::offset;
use crate::access::Operation;
use crate::broker::group::Slot;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::offset_delete::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let refused = |error_code| Response { error_code, ..Response::default() };
    delete(call, request).await.unwrap_or_else(refused)
}

async fn delete(call: &Call, request: Request) -> Result<Response, ErrorCode> {
    let group = call.group(Operation::Delete, &request.group_id).await?;
    let (mut response, mut lookups) = (Response::default(), Lookups::new(call, Operation::Read));
    let (mut topics, mut slots) = (Vec::new(), BTreeSet::<Slot>::new());
    for OffsetDeleteRequestTopic { name, partitions } in request.topics {
        let topic = lookups.group_topic(&TopicKey::named(&name)).await;
        topics.push((topic.as_ref().map(|topic| topic.id).unwrap_or_default(), name.clone()));
        let results = partitions.iter().map(|&OffsetDeleteRequestPartition { partition_index }| {
            let added =
                offset(&topic, (partition_index, 0, 0), None).map(|it| slots.insert(it.slot));
            let error_code = added.err().unwrap_or_default();
            OffsetDeleteResponsePartition { partition_index, error_code }
        });
        response.topics.push(OffsetDeleteResponseTopic { name, partitions: results.collect() });
    }
    let read = group.prove(|group| group.delete_offsets(&topics, &slots)).await?;
    for (topic, (id, _)) in response.topics.iter_mut().zip(topics) {
        for result in &mut topic.partitions {
            if read.contains(&id) && result.error_code == ErrorCode::NONE {
                result.error_code = ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC;
            }
        }
    }
    Ok(response)
}
