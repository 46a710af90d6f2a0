//! AlterShareGroupOffsets: moves or creates the subscriptions of a share group without members.

use crate::access::Operation;
use crate::broker::share::ShareRequest;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::alter_share_group_offsets::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let refused = |error_code| Response { error_code, ..Response::default() };
    alter(call, request).await.unwrap_or_else(refused)
}

async fn alter(call: &Call, Request { group_id, topics }: Request) -> Result<Response, ErrorCode> {
    let group = call.own_group(&group_id).await?;
    let (mut response, mut lookups) = (Response::default(), Lookups::new(call, Operation::Read));
    for AlterShareGroupOffsetsRequestTopic { topic_name, partitions: wanted } in topics {
        let topic = lookups.group_topic(&TopicKey::named(&topic_name)).await;
        let name = topic.is_ok().then(|| topic_name.clone());
        group.prove(|group| group.share_topics(name.as_slice()).and(group.check_empty())).await?;
        let mut partitions = Vec::new();
        for AlterShareGroupOffsetsRequestPartition { partition_index, start_offset } in wanted {
            let moved = match u64::try_from(start_offset).map(ShareRequest::Move) {
                Ok(request) => call.ask_share(&group_id, &topic, partition_index, request).await,
                Err(_) => Err(ErrorCode::INVALID_REQUEST),
            };
            partitions.push(AlterShareGroupOffsetsResponsePartition {
                partition_index,
                error_code: moved.err().unwrap_or_default(),
                error_message: None,
            });
        }
        let topic_id = topic.map(|topic| topic.id).unwrap_or_default();
        response.responses.push(AlterShareGroupOffsetsResponseTopic {
            topic_name,
            topic_id,
            partitions,
        });
    }
    Ok(response)
}
