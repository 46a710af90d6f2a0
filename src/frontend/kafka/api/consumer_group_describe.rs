//! ConsumerGroupDescribe: the members of groups of KIP-848.

use crate::access::Operation;
use crate::broker::group::Kind;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::membership::distinct;
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::consumer_group_describe::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    Response { groups: describe_all(call, request, Kind::Consumer).await, ..Response::default() }
}

pub(super) async fn describe_all(call: &Call, request: Request, kind: Kind) -> Vec<DescribedGroup> {
    let mut groups = Vec::new();
    for group_id in distinct(request.group_ids) {
        let refused = |error_code| DescribedGroup { error_code, ..Default::default() };
        let found = describe(call, &group_id, kind).await.unwrap_or_else(refused);
        let authorized_operations =
            call.operations(Object::Group(&group_id), request.include_authorized_operations);
        groups.push(DescribedGroup { group_id, authorized_operations, ..found });
    }
    groups
}

async fn describe(call: &Call, name: &str, kind: Kind) -> Result<DescribedGroup, ErrorCode> {
    let group = call.group(Operation::Describe, name).await?;
    let found = group.prove(|group| group.describe(kind)).await?;
    let all = found.members.iter().flat_map(|one| [&one.assignment, &one.target_assignment]);
    for topic in all.flat_map(|assignment| &assignment.topic_partitions) {
        let name = call.topic_name(&topic.topic_name);
        let checked = name.and_then(|name| call.check(Operation::Describe, Object::Topic(&name)));
        checked.map_err(|refusal| refusal.code)?;
    }
    Ok(found)
}
