//! ListPartitionReassignments: there never is one.

use crate::access::Operation;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::refusal::outcome;
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::messages::list_partition_reassignments::*;

pub(super) async fn handle(call: &Call, _: Request) -> Response {
    let (error_code, error_message) =
        outcome(call.check(Operation::Describe, Object::Cluster).err());
    Response { error_code, error_message, ..Response::default() }
}
