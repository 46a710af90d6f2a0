//! ElectLeaders: the leader is the only replica, and so the preferred one.

use crate::access::Operation;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::refusal::outcome;
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::elect_leaders::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let refusal = call.check(Operation::Alter, Object::Cluster).err();
    let mut response = Response { error_code: outcome(refusal.clone()).0, ..Response::default() };
    let mut lookups = Lookups::new(call, Operation::Describe);
    for TopicPartitions { topic, partitions } in request.topic_partitions.unwrap_or_default() {
        let (key, mut partition_result) = (TopicKey::named(&topic), Vec::new());
        for partition_id in partitions {
            let refusal = match &refusal {
                None => lookups.partition_name(&key.partition(partition_id)).await.err(),
                refused => refused.clone(),
            };
            let (error_code, _) = outcome(refusal.or(Some(ErrorCode::ELECTION_NOT_NEEDED.into())));
            partition_result.push(PartitionResult {
                partition_id,
                error_code,
                error_message: None,
            });
        }
        response.replica_election_results.push(ReplicaElectionResult { topic, partition_result });
    }
    response
}
