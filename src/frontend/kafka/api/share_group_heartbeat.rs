//! ShareGroupHeartbeat: gives a member all partitions of its topics.

use crate::broker::group::{Beat, Sender, by_topic};
use crate::frontend::kafka::connection::Call;
use crate::kafka_protocol::messages::share_group_heartbeat::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let Request { group_id, member_id, member_epoch, rack_id, subscribed_topic_names } = request;
    let is_full = subscribed_topic_names.is_some();
    let beat = Beat { is_share: true, rack: rack_id, is_full, ..Beat::default() };
    let sender = Sender { member: &member_id, instance: None, epoch: member_epoch };
    let beating = call.beat(&group_id, sender, (subscribed_topic_names, None), beat);
    let (answer, heartbeat_interval_ms) = match beating.await {
        Ok(answered) => answered,
        Err(error_code) => return Response { error_code, ..Response::default() },
    };
    let topic = |(topic_id, partitions)| TopicPartitions { topic_id, partitions };
    let topics = answer.assignment.map(|all| by_topic(&all).into_iter().map(topic).collect());
    Response {
        member_id: Some(member_id),
        member_epoch: answer.epoch,
        heartbeat_interval_ms,
        assignment: topics.map(|topic_partitions| Assignment { topic_partitions }),
        ..Response::default()
    }
}
