//! FindCoordinator: a coordinator runs at the leader of the internal topic that holds its records.

use crate::access::Operation;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::refusal::Node;
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::find_coordinator::*;

const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
/// The first version that asks for several keys.
const BATCHED_FROM: i16 = 4;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let keys =
        if call.version() < BATCHED_FROM { vec![request.key] } else { request.coordinator_keys };
    let (mut coordinators, mut lookups) = (Vec::new(), Lookups::new(call, Operation::Describe));
    for key in keys {
        let none = Coordinator { node_id: -1, port: -1, ..Coordinator::default() };
        coordinators.push(match find(call, &mut lookups, request.key_type, &key).await {
            Ok(Node { id, host, port }) => Coordinator { key, node_id: id, host, port, ..none },
            Err(error_code) => Coordinator { key, error_code, ..none },
        });
    }
    let first = coordinators.first().cloned().unwrap_or_default();
    let Coordinator { node_id, host, port, error_code, .. } = first;
    Response { error_code, node_id, host, port, coordinators, ..Response::default() }
}

async fn find(
    call: &Call,
    lookups: &mut Lookups<'_>,
    kind: i8,
    key: &str,
) -> Result<Node, ErrorCode> {
    let topic = match kind {
        GROUP => {
            call.check(Operation::Describe, Object::Group(key)).map_err(|refusal| refusal.code)?;
            call.broker.topic_of_group(key).await?
        }
        TRANSACTION => {
            call.check(Operation::Describe, Object::TransactionalId(key))
                .map_err(|refusal| refusal.code)?;
            call.broker.topic_of_transactional_id(key).await?
        }
        _ => return Err(ErrorCode::INVALID_REQUEST),
    };
    lookups.leader(&topic).await.map(|(node, _)| node).ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
}
