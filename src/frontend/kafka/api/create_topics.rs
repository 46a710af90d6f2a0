//! CreateTopics. Replication is a policy of the namespace, so any factor is accepted.

use super::describe_configs::of_topic;
use crate::access::Operation;
use crate::broker::PARTITIONS_MAX;
use crate::broker::kafka::ConfigValues;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::refusal::{Refusal, Repeats, outcome};
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::create_topics::*;

/// Topics of one request. The answer about each takes some kilobytes.
const TOPICS_MAX: usize = 10_000;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let repeats = Repeats::among(&mut request.topics.iter().map(|topic| &*topic.name));
    let mut response = Response::default();
    for topic in &request.topics {
        let created = match repeats.check(&topic.name) {
            Ok(()) if request.topics.len() > TOPICS_MAX => {
                Err(Refusal::new(ErrorCode::POLICY_VIOLATION, "too many topics in one request"))
            }
            Ok(()) => Box::pin(create(call, topic, request.validate_only)).await,
            Err(refusal) => Err(refusal),
        };
        let result = created.unwrap_or_else(|refusal| {
            let (error_code, error_message) = outcome(Some(refusal));
            CreatableTopicResult { error_code, error_message, ..Default::default() }
        });
        response.topics.push(CreatableTopicResult { name: topic.name.clone(), ..result });
    }
    response
}

fn partitions(topic: &CreatableTopic, default: u32) -> Result<u32, Refusal> {
    if !topic.assignments.is_empty() {
        let reason = "brokers hold no data, so partitions cannot be assigned to them";
        return Err(Refusal::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, reason));
    }
    if !matches!(topic.replication_factor, -1 | 1..) {
        return Err(Refusal::new(
            ErrorCode::INVALID_REPLICATION_FACTOR,
            "the replication factor is positive, or -1",
        ));
    }
    match u32::try_from(topic.num_partitions) {
        Ok(count @ 1..=PARTITIONS_MAX) => Ok(count),
        _ if topic.num_partitions == -1 => Ok(default),
        _ => Err(Refusal::new(
            ErrorCode::INVALID_PARTITIONS,
            format!("a topic has 1 to {PARTITIONS_MAX} partitions"),
        )),
    }
}

async fn create(
    call: &Call,
    topic: &CreatableTopic,
    only_validates: bool,
) -> Result<CreatableTopicResult, Refusal> {
    let (broker, name) = (&call.broker, call.new_topic_name(&topic.name)?);
    call.check(Operation::Create, Object::Topic(&name))?;
    let default = broker.partitions_on_first_use(name.namespace()).flatten();
    let count = partitions(topic, default.unwrap_or(call.config.partitions))?;
    let mut configs = broker.default_configs(name.namespace()).await?;
    let mut values = ConfigValues::new();
    for CreatableTopicConfig { name, value } in &topic.configs {
        let value = configs.check(name, value.as_deref());
        values.insert(
            name.clone(),
            value.map_err(|reason| Refusal::new(ErrorCode::INVALID_CONFIG, reason))?,
        );
    }
    let mut result = CreatableTopicResult {
        num_partitions: count as i32,
        replication_factor: 1,
        ..Default::default()
    };
    if only_validates {
        broker.check_new_topic(&name, count).await?;
    } else {
        broker.create_kafka_topic(&name, count, &values).await?;
        result.topic_id = broker.kafka_topic(&name).await?.id;
    }
    configs.set(values);
    let shown = of_topic(&configs).into_iter().map(|one| CreatableTopicConfigs {
        name: one.name,
        value: one.value,
        config_source: one.config_source,
        ..Default::default()
    });
    result.configs = Some(shown.collect());
    Ok(result)
}
