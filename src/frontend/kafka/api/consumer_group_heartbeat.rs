//! ConsumerGroupHeartbeat: the one request of a member in KIP-848.

use crate::broker::group::{Beat, Sender, Slot, by_topic};
use crate::frontend::kafka::connection::Call;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::consumer_group_heartbeat::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let refused = |error_code| Response { error_code, ..Response::default() };
    beat(call, request).await.unwrap_or_else(refused)
}

fn slots(topics: Vec<TopicPartitions>) -> Vec<Slot> {
    let mut slots = Vec::new();
    for TopicPartitions { topic_id, partitions } in topics {
        slots.extend(partitions.into_iter().map(|index| Slot::new(topic_id, index)));
    }
    slots.sort();
    slots
}

async fn beat(call: &Call, request: Request) -> Result<Response, ErrorCode> {
    let (mut member_id, epoch) = (request.member_id, request.member_epoch);
    let instance = request.instance_id.as_deref();
    let rebalance_millis = u32::try_from(request.rebalance_timeout_ms).ok();
    let owned = request.topic_partitions.map(slots);
    let owns = owned.as_ref().is_some_and(|owned| !owned.is_empty());
    if instance == Some("") || (epoch == 0 && (owns || rebalance_millis.is_none())) {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    if member_id.is_empty() && epoch == 0 && call.version() == 0 {
        member_id = call.new_member_id(instance);
    }
    let beat = Beat {
        rack: request.rack_id,
        rebalance_millis,
        assignor: request.server_assignor,
        is_full: rebalance_millis.is_some(),
        owned,
        ..Beat::default()
    };
    let sender = Sender { member: &member_id, instance, epoch };
    let wanted = (request.subscribed_topic_names, request.subscribed_topic_regex);
    let (answer, heartbeat_interval_ms) =
        call.beat(&request.group_id, sender, wanted, beat).await?;
    let topic = |(topic_id, partitions)| TopicPartitionsResult { topic_id, partitions };
    let topics = answer.assignment.map(|all| by_topic(&all).into_iter().map(topic).collect());
    Ok(Response {
        member_id: Some(member_id),
        member_epoch: answer.epoch,
        heartbeat_interval_ms,
        assignment: topics.map(|topic_partitions| Assignment { topic_partitions }),
        ..Response::default()
    })
}
