//! ShareAcknowledge: finishes, releases or keeps locked records.

use std::collections::{BTreeMap, BTreeSet};

use super::share_fetch::{acks_of, endpoints, hint};
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::share_session::{CLOSES, OPENS};
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::share_acknowledge::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let session = match request.share_session_epoch {
        OPENS => Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH),
        epoch => call.take_share_session(request.group_id, request.member_id, epoch).await,
    };
    let session = match session {
        Ok(session) => session,
        Err(error_code) => return Response { error_code, ..Response::default() },
    };
    let (mut topics, mut leaders) = (BTreeMap::<TopicKey, Vec<_>>::new(), BTreeSet::new());
    for (key, outcome) in call.acknowledge(&session, acks_of(request.topics)).await {
        topics.entry(key.topic).or_default().push(PartitionData {
            partition_index: key.index,
            error_code: outcome.code,
            current_leader: hint(&outcome, &mut leaders),
            error_message: outcome.message,
        });
    }
    let acquisition_lock_timeout_ms = session.configs.lock_time().as_millis() as i32;
    if request.share_session_epoch != CLOSES {
        *call.share_session.lock() = session;
    }
    let topics = topics.into_iter();
    let topics = topics
        .map(|(key, partitions)| ShareAcknowledgeTopicResponse { topic_id: key.id, partitions });
    let (responses, node_endpoints) = (topics.collect(), endpoints(leaders));
    Response { acquisition_lock_timeout_ms, responses, node_endpoints, ..Response::default() }
}
