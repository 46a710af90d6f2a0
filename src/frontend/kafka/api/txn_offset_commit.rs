//! TxnOffsetCommit: stores offsets that count when the producer's transaction is committed.

use super::offset_commit::{epoch_as_generation, offset};
use crate::access::Operation;
use crate::broker::group::Sender;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::refusal::fenced_as_epoch;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::txn_offset_commit::*;

/// The first versions that add the group to the transaction, and that know the errors of KIP-848.
const ADDS_FROM: i16 = 5;
const EPOCHS_FROM: i16 = 6;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let opening = async {
        let (id, epoch) = (request.producer_id, request.producer_epoch);
        let producer = call.transactor(&request.transactional_id, id, epoch)?;
        let group = call.group(Operation::Read, &request.group_id).await?;
        Ok::<_, ErrorCode>((group, (producer, call.version() >= ADDS_FROM)))
    };
    let opened = opening.await;
    let (mut response, mut offsets) = (Response::default(), Vec::new());
    let mut lookups = Lookups::new(call, Operation::Read);
    for TxnOffsetCommitRequestTopic { name, topic_id, partitions } in request.topics {
        let topic = match &opened {
            Ok(_) => lookups.group_topic(&TopicKey::new(&name, topic_id)).await,
            Err(code) => Err(*code),
        };
        let results = partitions.into_iter().map(|one| {
            let numbers = (one.partition_index, one.committed_offset, one.committed_leader_epoch);
            let added = offset(&topic, numbers, one.committed_metadata).map(|it| offsets.push(it));
            let error_code = added.err().unwrap_or_default();
            TxnOffsetCommitResponsePartition { partition_index: one.partition_index, error_code }
        });
        let partitions = results.collect();
        response.topics.push(TxnOffsetCommitResponseTopic { name, topic_id, partitions });
    }
    let (member, instance) = (request.member_id.as_str(), request.group_instance_id.as_deref());
    let sender = Sender { member, instance, epoch: request.generation_id_or_member_epoch };
    if let Ok((group, producer)) = opened
        && let Err(code) =
            call.broker.commit_in_transaction(&group, producer, sender, offsets).await
    {
        let code = epoch_as_generation(code, call.version() >= EPOCHS_FROM);
        let all = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        for result in all.filter(|result| result.error_code == ErrorCode::NONE) {
            result.error_code = fenced_as_epoch(code, false);
        }
    }
    response
}
