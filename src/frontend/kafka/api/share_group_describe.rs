//! ShareGroupDescribe: the members of share groups.

use super::consumer_group_describe::describe_all;
use crate::broker::group::Kind;
use crate::frontend::kafka::connection::Call;
use crate::kafka_protocol::messages::consumer_group_describe;
use crate::kafka_protocol::messages::share_group_describe::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let Request { group_ids, include_authorized_operations } = request;
    let request = consumer_group_describe::Request { group_ids, include_authorized_operations };
    let groups = describe_all(call, request, Kind::Share).await.into_iter();
    let groups = groups.map(|group| DescribedGroup {
        error_code: group.error_code,
        error_message: group.error_message,
        group_id: group.group_id,
        group_state: group.group_state,
        group_epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: "simple".to_owned(),
        members: group.members.into_iter().map(member).collect(),
        authorized_operations: group.authorized_operations,
    });
    Response { groups: groups.collect(), ..Response::default() }
}

fn member(member: consumer_group_describe::Member) -> Member {
    Member {
        member_id: member.member_id,
        rack_id: member.rack_id,
        member_epoch: member.member_epoch,
        client_id: member.client_id,
        client_host: member.client_host,
        subscribed_topic_names: member.subscribed_topic_names,
        assignment: member.assignment,
    }
}
