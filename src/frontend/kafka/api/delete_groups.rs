//! DeleteGroups: deletes groups without members, and their offsets.

use crate::access::Operation;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::membership::distinct;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::delete_groups::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let mut response = Response::default();
    for group_id in distinct(request.groups_names) {
        let error_code = delete(call, &group_id).await.err().unwrap_or_default();
        response.results.push(DeletableGroupResult { group_id, error_code, error_message: None });
    }
    response
}

async fn delete(call: &Call, name: &str) -> Result<(), ErrorCode> {
    let group = call.group(Operation::Delete, name).await?;
    let shared = group.decide(|group| group.check_empty().map(|()| group.shared_topics().to_vec()));
    for topic in shared.await? {
        match Box::pin(call.unshare(&group, &topic)).await {
            Ok(_) | Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {}
            Err(code) => return Err(code),
        }
    }
    group.prove(|group| group.delete()).await
}
