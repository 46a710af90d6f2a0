//! JoinGroup: answers when the next generation of a classic group begins.

use std::time::Duration;

use crate::broker::group::{Answer, Interest, Joining, Kind, Subscription};
use crate::frontend::kafka::connection::Call;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::join_group::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let fresh_id = call.new_member_id(request.group_instance_id.as_deref());
    let (version, client) = (call.version(), call.client());
    let mut joining = Joining { request, version, client, fresh_id, interest: None };
    let error_code = match join(call, &mut joining).await {
        Ok(Answer::Joined(response)) => return response,
        other => other.err().unwrap_or(ErrorCode::REBALANCE_IN_PROGRESS),
    };
    let member_id = match error_code {
        ErrorCode::MEMBER_ID_REQUIRED => joining.fresh_id,
        _ => joining.request.member_id,
    };
    Response { error_code, member_id, ..Response::default() }
}

async fn join(call: &Call, joining: &mut Joining) -> Result<Answer, ErrorCode> {
    let group = call.own_group(&joining.request.group_id).await?;
    if group.peek(|group| group.kind()) == Kind::Consumer
        && let Some(Subscription { topics: names, .. }) = Subscription::of(&joining.request)
    {
        let wanted = Interest { names, ..Interest::default() };
        joining.interest = Some(call.resolve(wanted, Duration::ZERO).await?);
    }
    group.wait(&|group, ticket| group.join(joining, ticket), Box::pin(call.ended())).await
}
