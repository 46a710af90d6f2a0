//! DescribeGroups: the members of classic groups.

use crate::access::Operation;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::membership::distinct;
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::describe_groups::*;

/// The first version in which a missing group is an error.
const MISSING_FROM: i16 = 6;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let mut response = Response::default();
    for group_id in distinct(request.groups) {
        let describing = async {
            let group = call.group(Operation::Describe, &group_id).await?;
            group.prove(|group| group.describe_classic()).await
        };
        let found = describing.await.unwrap_or_else(|error_code| match error_code {
            ErrorCode::GROUP_ID_NOT_FOUND => DescribedGroup {
                error_code: if call.version() < MISSING_FROM {
                    ErrorCode::NONE
                } else {
                    error_code
                },
                error_message: Some(format!("Group {group_id} not found.")),
                group_state: "Dead".to_owned(),
                ..Default::default()
            },
            _ => DescribedGroup { error_code, ..Default::default() },
        });
        let authorized_operations =
            call.operations(Object::Group(&group_id), request.include_authorized_operations);
        response.groups.push(DescribedGroup { group_id, authorized_operations, ..found });
    }
    response
}
