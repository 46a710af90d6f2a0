//! OffsetCommit: answers when the offsets are on disk.

use crate::access::Operation;
use crate::broker::group::{Offset, Sender, Slot};
use crate::broker::kafka::KafkaTopic;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::offset_commit::*;

const METADATA_BYTES_MAX: usize = 4096;
/// The first version that knows the errors of KIP-848.
const EPOCHS_FROM: i16 = 9;

/// Returns the offset for a partition: its index, offset, leader epoch and metadata.
pub(super) fn offset(
    topic: &Result<KafkaTopic, ErrorCode>,
    (index, offset, leader_epoch): (i32, i64, i32),
    metadata: Option<String>,
) -> Result<Offset, ErrorCode> {
    let (topic, metadata) = (topic.as_ref().map_err(|code| *code)?, metadata.unwrap_or_default());
    if !(0..topic.partitions as i32).contains(&index) {
        return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    }
    if metadata.len() > METADATA_BYTES_MAX {
        return Err(ErrorCode::OFFSET_METADATA_TOO_LARGE);
    }
    let (slot, topic) = (Slot::new(topic.id, index), topic.name.to_string());
    Ok(Offset { slot, topic, offset, leader_epoch, metadata, ..Offset::default() })
}

/// Replaces the errors of KIP-848 for a request that does not know them.
pub(super) fn epoch_as_generation(code: ErrorCode, is_known: bool) -> ErrorCode {
    match code {
        ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::STALE_MEMBER_EPOCH if !is_known => {
            ErrorCode::ILLEGAL_GENERATION
        }
        code => code,
    }
}

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let group = call.group(Operation::Read, &request.group_id).await;
    let (mut response, mut offsets) = (Response::default(), Vec::new());
    let mut lookups = Lookups::new(call, Operation::Read);
    for OffsetCommitRequestTopic { name, topic_id, partitions } in request.topics {
        let topic = match &group {
            Ok(_) => lookups.group_topic(&TopicKey::new(&name, topic_id)).await,
            Err(code) => Err(*code),
        };
        let results = partitions.into_iter().map(|one| {
            let numbers = (one.partition_index, one.committed_offset, one.committed_leader_epoch);
            let added = offset(&topic, numbers, one.committed_metadata).map(|it| offsets.push(it));
            let error_code = added.err().unwrap_or_default();
            OffsetCommitResponsePartition { partition_index: one.partition_index, error_code }
        });
        let partitions = results.collect();
        response.topics.push(OffsetCommitResponseTopic { name, topic_id, partitions });
    }
    let kept_millis = request.retention_time_ms.try_into().unwrap_or(0);
    offsets.iter_mut().for_each(|offset| offset.kept_millis = kept_millis);
    let (member, instance) = (request.member_id.as_str(), request.group_instance_id.as_deref());
    let sender = Sender { member, instance, epoch: request.generation_id_or_member_epoch };
    if let Ok(group) = group
        && let Err(code) = group.prove(|group| group.commit(sender, offsets, None)).await
    {
        let all = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        for result in all.filter(|result| result.error_code == ErrorCode::NONE) {
            result.error_code = epoch_as_generation(code, call.version() >= EPOCHS_FROM);
        }
    }
    response
}
