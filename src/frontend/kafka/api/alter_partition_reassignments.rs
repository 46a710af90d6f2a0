//! AlterPartitionReassignments: refused with the reason.

use crate::access::Operation;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::refusal::Refusal;
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::alter_partition_reassignments::*;

const REASON: &str = "brokers hold no data, and balance partitions by themselves";

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    if let Err(Refusal { code, message, .. }) = call.check(Operation::Alter, Object::Cluster) {
        return Response { error_code: code, error_message: message, ..Response::default() };
    }
    let refuse =
        |ReassignablePartition { partition_index, replicas }| ReassignablePartitionResponse {
            partition_index,
            error_code: match replicas {
                Some(_) => ErrorCode::INVALID_REPLICA_ASSIGNMENT,
                None => ErrorCode::NO_REASSIGNMENT_IN_PROGRESS,
            },
            error_message: Some(REASON.to_owned()),
        };
    let responses = request.topics.into_iter().map(|ReassignableTopic { name, partitions }| {
        ReassignableTopicResponse { name, partitions: partitions.into_iter().map(refuse).collect() }
    });
    Response { responses: responses.collect(), ..Response::default() }
}
