//! AddPartitionsToTxn: adds all partitions to the producer's transaction, or none.

use crate::access::Operation;
use crate::broker::transaction::{Enlistment, Participant};
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::refusal::fenced_as_epoch;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::add_partitions_to_txn::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let (mut response, mut lookups) = (Response::default(), Lookups::new(call, Operation::Write));
    let mut participants = Some(Vec::new());
    for AddPartitionsToTxnTopic { name, partitions } in &request.topics {
        let (key, mut results_by_partition) = (TopicKey::named(name), Vec::new());
        for &partition_index in partitions {
            let found = lookups.partition_name(&key.partition(partition_index)).await;
            let partition_error_code = match found.as_ref().map_err(|refusal| refusal.code) {
                Ok(_) => ErrorCode::NONE,
                Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) => ErrorCode::COORDINATOR_NOT_AVAILABLE,
                Err(code) => code,
            };
            match (found, &mut participants) {
                (Ok(topic), Some(all)) => {
                    all.push(Participant { topic: topic.to_string(), subscription: None })
                }
                _ => participants = None,
            }
            results_by_partition
                .push(AddPartitionsToTxnPartitionResult { partition_index, partition_error_code });
        }
        let name = name.clone();
        response
            .results_by_topic
            .push(AddPartitionsToTxnTopicResult { name, results_by_partition });
    }
    let added = async {
        let participants = participants.ok_or(ErrorCode::OPERATION_NOT_ATTEMPTED)?;
        let Request { transactional_id, producer_id, producer_epoch, .. } = &request;
        let sender = call.transactor(transactional_id, *producer_id, *producer_epoch)?;
        call.broker.enlist_here(&Enlistment { sender, participants, adds: true }).await
    };
    if let Err(code) = added.await {
        let all =
            response.results_by_topic.iter_mut().flat_map(|one| &mut one.results_by_partition);
        for result in all.filter(|result| result.partition_error_code == ErrorCode::NONE) {
            result.partition_error_code = fenced_as_epoch(code, call.version() >= 2);
        }
    }
    response
}
