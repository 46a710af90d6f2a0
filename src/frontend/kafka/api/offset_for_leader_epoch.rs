//! OffsetForLeaderEpoch: consumers ask after a change of the leader whether the log was truncated. It never
//! is, and batches carry the epoch of the leader that serves them, so every epoch reaches to the end.

use crate::access::Operation;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::kafka_protocol::messages::offset_for_leader_epoch::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let (mut response, mut lookups) =
        (Response::default(), Lookups::new(call, Operation::Describe));
    for OffsetForLeaderTopic { topic, partitions: wanted } in request.topics {
        let key = TopicKey::named(&topic);
        let keys: Vec<_> = wanted
            .iter()
            .map(|one| (key.partition(one.partition), one.current_leader_epoch))
            .collect();
        let found = lookups.partitions(&keys).await;
        let answers = wanted.iter().zip(found).map(|(wanted, partition)| {
            let OffsetForLeaderPartition { leader_epoch, .. } = *wanted;
            let unknown = EpochEndOffset { partition: wanted.partition, ..Default::default() };
            match partition {
                Ok(own) if (0..=own.leader_epoch).contains(&leader_epoch) => EpochEndOffset {
                    leader_epoch,
                    end_offset: own.log.end().index as i64,
                    ..unknown
                },
                Ok(_) => unknown,
                Err(refusal) => EpochEndOffset { error_code: refusal.code, ..unknown },
            }
        });
        response.topics.push(OffsetForLeaderTopicResult { topic, partitions: answers.collect() });
    }
    response
}
