//! LeaveGroup: removes members, on their own request or an administrator's.

use crate::broker::group::MEMBERS_MAX;
use crate::frontend::kafka::connection::Call;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::leave_group::*;

/// The first version that names several members.
const BATCHED_FROM: i16 = 3;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let refused = |error_code| Response { error_code, ..Response::default() };
    leave(call, request).await.unwrap_or_else(refused)
}

async fn leave(call: &Call, request: Request) -> Result<Response, ErrorCode> {
    if request.members.len() > MEMBERS_MAX {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    let group = call.own_group(&request.group_id).await?;
    let leaving = group.prove(|group| {
        if call.version() < BATCHED_FROM {
            group.leave(&request.member_id, None)?;
        }
        let mut members = Vec::new();
        for MemberIdentity { member_id, group_instance_id, .. } in request.members {
            let left = group.leave(&member_id, group_instance_id.as_deref());
            let error_code = left.err().unwrap_or_default();
            members.push(MemberResponse { member_id, group_instance_id, error_code });
        }
        Ok(Response { members, ..Response::default() })
    });
    leaving.await
}
