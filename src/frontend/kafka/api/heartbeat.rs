//! Heartbeat: keeps a classic member, and tells it when to join again.

use crate::broker::group::Sender;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::membership::Patience;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::heartbeat::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let error_code = beat(call, &request).await.err().unwrap_or_default();
    Response { error_code, ..Response::default() }
}

async fn beat(call: &Call, request: &Request) -> Result<(), ErrorCode> {
    let (member, instance) = (request.member_id.as_str(), request.group_instance_id.as_deref());
    let sender = Sender { member, instance, epoch: request.generation_id };
    let group = call.own_group(&request.group_id).await?;
    let connection = call.open.number();
    let beat = |interest| group.decide(move |group| group.heartbeat(sender, connection, interest));
    let mut must_join = beat(call.refresh(&group, member).await).await?;
    if !must_join && call.patience() != Patience::None {
        call.hold(&group, member, group.peek(|group| group.hold_time(member))).await?;
        must_join = beat(None).await?;
    }
    if must_join { Err(ErrorCode::REBALANCE_IN_PROGRESS) } else { Ok(()) }
}
