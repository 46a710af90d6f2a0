//! SyncGroup: answers when the leader of a classic group has assigned.

use crate::broker::group::Answer;
use crate::frontend::kafka::connection::Call;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::sync_group::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let syncing = async {
        let group = call.own_group(&request.group_id).await?;
        group.wait(&|group, ticket| group.sync(&request, ticket), Box::pin(call.ended())).await
    };
    let error_code = match syncing.await {
        Ok(Answer::Synced(response)) => return response,
        other => other.err().unwrap_or(ErrorCode::REBALANCE_IN_PROGRESS),
    };
    Response { error_code, ..Response::default() }
}
