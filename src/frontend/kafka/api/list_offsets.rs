//! ListOffsets: the ends of partitions, and offsets by time.

use crate::access::Operation;
use crate::broker::kafka::{Partition, TimedOffset};
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::refusal::Refusal;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::list_offsets::*;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let (mut response, mut lookups) =
        (Response::default(), Lookups::new(call, Operation::Describe));
    for ListOffsetsTopic { name, partitions: wanted } in request.topics {
        let topic = TopicKey::named(&name);
        let keys: Vec<_> = wanted
            .iter()
            .map(|one| (topic.partition(one.partition_index), one.current_leader_epoch))
            .collect();
        let mut partitions = Vec::new();
        for (wanted, partition) in wanted.iter().zip(lookups.partitions(&keys).await) {
            let found = tokio::select! {
                biased;
                // A search by time may take long.
                () = call.ended() => Err(ErrorCode::REQUEST_TIMED_OUT.into()),
                found = find(partition, wanted.timestamp, request.isolation_level == 1) => found,
            };
            let mut answer = ListOffsetsPartitionResponse {
                partition_index: wanted.partition_index,
                ..Default::default()
            };
            match found {
                Ok(None) => {}
                Ok(Some((TimedOffset { offset, timestamp }, leader_epoch))) => {
                    (answer.offset, answer.timestamp) = (offset as i64, timestamp);
                    answer.leader_epoch = leader_epoch;
                }
                Err(refusal) => answer.error_code = refusal.code,
            }
            partitions.push(answer);
        }
        response.topics.push(ListOffsetsTopicResponse { name, partitions });
    }
    response
}

/// Returns the offset for a timestamp, and the leader epoch.
async fn find(
    partition: Result<Partition, Refusal>,
    timestamp: i64,
    reads_committed: bool,
) -> Result<Option<(TimedOffset, i32)>, Refusal> {
    let partition = partition?;
    let first = partition.log.first_index();
    let limit = partition.limit(partition.log.end(), reads_committed).await?.max(first);
    let found = match timestamp {
        LATEST => Some(TimedOffset { offset: limit, timestamp: -1 }),
        EARLIEST | EARLIEST_LOCAL => Some(TimedOffset { offset: first, timestamp: -1 }),
        LATEST_TIERED | EARLIEST_PENDING_UPLOAD => None,
        MAX_TIMESTAMP | 0.. => {
            let found = partition.search((timestamp >= 0).then_some(timestamp), limit).await;
            // Also if the log was trimmed meanwhile: the client asks again.
            found.map_err(|_| ErrorCode::NOT_LEADER_OR_FOLLOWER)?
        }
        _ => return Err(ErrorCode::UNSUPPORTED_VERSION.into()),
    };
    Ok(found.map(|found| (found, partition.leader_epoch)))
}
