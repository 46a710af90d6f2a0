//! CreatePartitions: raises the number of partitions.

use crate::access::Operation;
use crate::broker::PARTITIONS_MAX;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::refusal::{Refusal, Repeats, outcome};
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::create_partitions::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let repeats = Repeats::among(&mut request.topics.iter().map(|topic| &*topic.name));
    let mut response = Response::default();
    for topic in &request.topics {
        let grown = match repeats.check(&topic.name) {
            Ok(()) => Box::pin(grow(call, topic, request.validate_only)).await,
            refused => refused,
        };
        let (name, (error_code, error_message)) = (topic.name.clone(), outcome(grown.err()));
        response.results.push(CreatePartitionsTopicResult { name, error_code, error_message });
    }
    response
}

async fn grow(
    call: &Call,
    wanted: &CreatePartitionsTopic,
    only_validates: bool,
) -> Result<(), Refusal> {
    let topic = Lookups::new(call, Operation::Alter).topic(&TopicKey::named(&wanted.name)).await?;
    if wanted.assignments.as_ref().is_some_and(|all| !all.is_empty()) {
        let reason = "brokers hold no data, so partitions cannot be assigned to them";
        return Err(Refusal::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, reason));
    }
    let count = u32::try_from(wanted.count).unwrap_or(0);
    let reason = if !topic.is_partitioned {
        "the topic was created without partitions by a client of Pulsar's".to_owned()
    } else if count <= topic.partitions || count > PARTITIONS_MAX {
        format!(
            "the topic has {} partitions, and can only grow, up to {PARTITIONS_MAX}",
            topic.partitions
        )
    } else if only_validates {
        return Ok(());
    } else {
        return Ok(call.broker.add_partitions(&topic, count).await?);
    };
    Err(Refusal::new(ErrorCode::INVALID_PARTITIONS, reason))
}
