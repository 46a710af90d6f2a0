//! ListGroups: the groups that this broker coordinates.

use std::collections::BTreeSet;

use crate::access::Operation;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::messages::list_groups::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let mut groups = match call.broker.list_groups().await {
        Ok(groups) => groups,
        Err(error_code) => return Response { error_code, ..Response::default() },
    };
    let [states, types] = [request.states_filter, request.types_filter]
        .map(|filter| filter.iter().map(|word| word.to_lowercase()).collect::<BTreeSet<_>>());
    groups.retain(|group| {
        (states.is_empty() || states.contains(&group.group_state.to_lowercase()))
            && (types.is_empty() || types.contains(&group.group_type))
            && call.permits(Operation::Describe, Object::Group(&group.group_id))
    });
    Response { groups, ..Response::default() }
}
