//! ListConfigResources: the topics, the brokers, and the groups that set a config.

use super::describe_configs::{BROKER, GROUP, TOPIC};
use crate::access::Operation;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::refusal::{Refusal, outcome};
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::messages::list_config_resources::*;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    match list(call, &request.resource_types).await {
        Ok(config_resources) => Response { config_resources, ..Response::default() },
        Err(refusal) => Response { error_code: outcome(Some(refusal)).0, ..Response::default() },
    }
}

async fn list(call: &Call, types: &[i8]) -> Result<Vec<ConfigResource>, Refusal> {
    call.check(Operation::DescribeConfigs, Object::Cluster)?;
    // Version 0 asks for subscriptions to the metrics of clients.
    let wants = |kind| call.version() > 0 && (types.is_empty() || types.contains(&kind));
    let mut all = Vec::new();
    if wants(TOPIC) {
        for topic in Lookups::new(call, Operation::Describe).all().await? {
            all.push(ConfigResource {
                resource_name: call.kafka_name(&topic.name),
                resource_type: TOPIC,
            });
        }
    }
    if wants(BROKER) {
        for node in call.nodes().await? {
            all.push(ConfigResource { resource_name: node.id.to_string(), resource_type: BROKER });
        }
    }
    if wants(GROUP) {
        for resource_name in call.broker.configured_groups().await? {
            all.push(ConfigResource { resource_name, resource_type: GROUP });
        }
    }
    Ok(all)
}
