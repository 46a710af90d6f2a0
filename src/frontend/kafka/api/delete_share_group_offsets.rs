//! DeleteShareGroupOffsets: deletes subscriptions of a share group without members.

use crate::access::Operation;
use crate::broker::group::Kind;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::membership::distinct;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::delete_share_group_offsets::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let refused = |error_code| Response { error_code, ..Response::default() };
    delete(call, request).await.unwrap_or_else(refused)
}

async fn delete(call: &Call, request: Request) -> Result<Response, ErrorCode> {
    let group = call.group(Operation::Delete, &request.group_id).await?;
    group.prove(|group| group.check_kind(Kind::Share).and(group.check_empty())).await?;
    let mut response = Response::default();
    for topic_name in distinct(request.topics.into_iter().map(|one| one.topic_name).collect()) {
        let deleted = call.unshare(&group, &topic_name).await;
        response.responses.push(DeleteShareGroupOffsetsResponseTopic {
            topic_name,
            topic_id: deleted.unwrap_or_default(),
            error_code: deleted.err().unwrap_or_default(),
            error_message: None,
        });
    }
    Ok(response)
}
