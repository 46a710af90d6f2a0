//! DeleteRecords: moves the start of partitions forward.

use crate::access::Operation;
use crate::broker::kafka::Partition;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::refusal::Refusal;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::delete_records::*;

const HIGH_WATERMARK: i64 = -1;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let (mut response, mut lookups) = (Response::default(), Lookups::new(call, Operation::Delete));
    for DeleteRecordsTopic { name, partitions: wanted } in request.topics {
        let topic = TopicKey::named(&name);
        let keys: Vec<_> =
            wanted.iter().map(|one| (topic.partition(one.partition_index), -1)).collect();
        let mut partitions = Vec::new();
        for (wanted, partition) in wanted.iter().zip(lookups.partitions(&keys).await) {
            let (low_watermark, error_code) = match delete(call, partition, wanted.offset).await {
                Ok(first) => (first as i64, ErrorCode::NONE),
                Err(refusal) => (-1, refusal.code),
            };
            let partition_index = wanted.partition_index;
            partitions.push(DeleteRecordsPartitionResult {
                partition_index,
                low_watermark,
                error_code,
            });
        }
        response.topics.push(DeleteRecordsTopicResult { name, partitions });
    }
    response
}

/// Returns the new start of the log.
async fn delete(
    call: &Call,
    partition: Result<Partition, Refusal>,
    offset: i64,
) -> Result<u64, Refusal> {
    let Partition { topic, log, .. } = partition?;
    if call.broker.is_only_compacted(topic.name()).await? {
        return Err(ErrorCode::POLICY_VIOLATION.into());
    }
    let before = match offset {
        HIGH_WATERMARK => log.end().index,
        offset => u64::try_from(offset).map_err(|_| ErrorCode::OFFSET_OUT_OF_RANGE)?,
    };
    log.delete_before(before).await?;
    Ok(log.first_index())
}
