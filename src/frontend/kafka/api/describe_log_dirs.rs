//! DescribeLogDirs: the sizes of the partitions that this broker leads and the client may see.

use crate::access::Operation;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::refusal::{Refusal, outcome};
use crate::kafka_protocol::messages::describe_log_dirs::*;

/// The name of the only directory. The data is on the bookies.
const DIRECTORY: &str = "/seawall";

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let mut result = DescribeLogDirsResult { log_dir: DIRECTORY.to_owned(), ..Default::default() };
    match sizes(call, request).await {
        Ok(topics) => result.topics = topics,
        Err(refusal) => (result.error_code, _) = outcome(Some(refusal)),
    }
    Response { results: vec![result], ..Response::default() }
}

async fn sizes(call: &Call, request: Request) -> Result<Vec<DescribeLogDirsTopic>, Refusal> {
    let (mut lookups, mut wanted) = (Lookups::new(call, Operation::Describe), Vec::new());
    if request.topics.is_none() {
        for topic in lookups.all().await? {
            wanted.push((
                call.kafka_name(&topic.name),
                (0..topic.partitions as i32).collect(),
                topic,
            ));
        }
    }
    for DescribableLogDirTopic { topic: name, partitions } in request.topics.unwrap_or_default() {
        if let Ok(topic) = lookups.topic(&TopicKey::named(&name)).await {
            wanted.push((name, partitions, topic));
        }
    }
    let (own, mut topics) = (call.broker.node_id().await?, Vec::new());
    for (name, indexes, topic) in wanted {
        let mut partitions = Vec::new();
        for partition_index in indexes {
            // A partition that moves meanwhile is left out.
            if let Some(partition) = topic.partition(partition_index)
                && lookups.leader(&partition).await.is_some_and(|(leader, _)| leader.id == own)
                && let Ok(bytes) = Box::pin(call.broker.partition_bytes(&partition)).await
            {
                partitions.push(DescribeLogDirsPartition {
                    partition_index,
                    partition_size: bytes as i64,
                    ..Default::default()
                });
            }
        }
        if !partitions.is_empty() {
            topics.push(DescribeLogDirsTopic { name, partitions });
        }
    }
    Ok(topics)
}
