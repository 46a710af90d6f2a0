//! DescribeConfigs: all configs of topics and groups, and those of a broker that tools look for.

use std::collections::BTreeSet;

use crate::access::Operation;
use crate::broker::kafka::config_table::{self, Kind};
use crate::broker::kafka::{ShownConfig, TopicConfigs};
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::refusal::{Refusal, outcome};
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::describe_configs::*;

/// Types of resources.
pub(super) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;
pub(super) const GROUP: i8 = 32;
/// Sources of values.
const SET_ON_TOPIC: i8 = 1;
const SET_AT_START: i8 = 4;
const DEFAULT: i8 = 5;
const SET_ON_GROUP: i8 = 8;
/// Resources of one request; further ones are refused. The answer about each takes some kilobytes.
const RESOURCES_MAX: usize = 10_000;

type Described = DescribeConfigsResourceResult;

pub(super) async fn handle(call: &Call, mut request: Request) -> Response {
    // Repetitions would multiply the size of the response.
    let mut seen = BTreeSet::new();
    request.resources.retain(|one| seen.insert((one.resource_type, one.resource_name.clone())));
    let mut response = Response::default();
    for DescribeConfigsResource { resource_type, resource_name, configuration_keys } in
        request.resources
    {
        let described = match response.results.len() {
            ..RESOURCES_MAX => Box::pin(describe(call, resource_type, &resource_name)).await,
            _ => {
                Err(Refusal::new(ErrorCode::POLICY_VIOLATION, "too many resources in one request"))
            }
        };
        let (error_code, error_message) = outcome(described.as_ref().err().cloned());
        let (mut configs, keys) =
            (described.unwrap_or_default(), configuration_keys.unwrap_or_default());
        configs.retain(|config| keys.is_empty() || keys.contains(&config.name));
        for config in &mut configs {
            config.documentation.take_if(|_| !request.include_documentation);
            if !request.include_synonyms {
                config.synonyms = Vec::new();
            }
        }
        response.results.push(DescribeConfigsResult {
            error_code,
            error_message,
            resource_type,
            resource_name,
            configs,
        });
    }
    response
}

async fn describe(call: &Call, kind: i8, name: &str) -> Result<Vec<Described>, Refusal> {
    match kind {
        TOPIC => {
            let topic = Lookups::new(call, Operation::DescribeConfigs)
                .topic(&TopicKey::named(name))
                .await?;
            Ok(of_topic(&call.broker.topic_configs(&topic.name).await?))
        }
        GROUP => {
            call.check(Operation::DescribeConfigs, Object::Group(name))?;
            Ok(of_table(call.broker.group_configs(name).await?.shown(), SET_ON_GROUP))
        }
        BROKER | BROKER_LOGGER => {
            call.check(Operation::DescribeConfigs, Object::Cluster)?;
            // Without a name, the request is for what was changed while the cluster ran.
            if kind == BROKER && !name.is_empty() {
                of_broker(call, name).await
            } else {
                Ok(Vec::new())
            }
        }
        _ => Err(Refusal::new(
            ErrorCode::INVALID_REQUEST,
            format!("resources of type {kind} have no configs"),
        )),
    }
}

/// Returns a config with its values and their sources, the one in force first.
fn described(name: &str, values: &[(Option<String>, i8)]) -> Described {
    let set = values.iter().filter(|(value, _)| value.is_some()).cloned();
    let synonyms: Vec<_> = set
        .map(|(value, source)| DescribeConfigsSynonym { name: name.to_owned(), value, source })
        .collect();
    let DescribeConfigsSynonym { name, value, source } =
        synonyms.first().cloned().unwrap_or_default();
    Described { name, value, config_source: source, synonyms, ..Default::default() }
}

pub(super) fn of_topic(configs: &TopicConfigs) -> Vec<Described> {
    of_table(configs.shown(), SET_ON_TOPIC)
}

fn of_table(configs: Vec<ShownConfig>, source: i8) -> Vec<Described> {
    let describe = |ShownConfig { config, own, default }| Described {
        config_type: match config.kind {
            Kind::Boolean | Kind::Never => 1,
            Kind::Word(_) => 2,
            Kind::Int(..) => 3,
            Kind::Long(_) => 5,
            Kind::Ratio => 6,
            Kind::List(_) => 7,
        },
        documentation: Some(config.effect.to_owned()),
        ..described(config.name, &[(own, source), (Some(default), DEFAULT)])
    };
    configs.into_iter().map(describe).collect()
}

async fn of_broker(call: &Call, name: &str) -> Result<Vec<Described>, Refusal> {
    let topic = call.broker.default_configs(&call.namespace).await?;
    let on_first_use = call.broker.partitions_on_first_use(&call.namespace);
    let id = call.broker.node_id().await?;
    if name.parse() != Ok(id) {
        let reason = format!("this is broker {id}, which describes only itself");
        return Err(Refusal::new(ErrorCode::INVALID_REQUEST, reason));
    }
    let all = [
        ("auto.create.topics.enable", on_first_use.is_some().to_string()),
        ("broker.id", id.to_string()),
        ("default.replication.factor", "1".to_owned()),
        ("delete.topic.enable", "true".to_owned()),
        ("log.cleanup.policy", topic.value(config_table::CLEANUP_POLICY)),
        ("log.message.timestamp.type", topic.value(config_table::TIMESTAMP_TYPE)),
        ("log.retention.bytes", topic.value(config_table::RETENTION_BYTES)),
        ("log.retention.ms", topic.value(config_table::RETENTION_MS)),
        ("message.max.bytes", call.config.batch_bytes_max.to_string()),
        ("min.insync.replicas", "1".to_owned()),
        ("node.id", id.to_string()),
        ("num.partitions", on_first_use.flatten().unwrap_or(call.config.partitions).to_string()),
    ];
    let describe = |(name, value)| Described {
        read_only: true,
        ..described(name, &[(Some(value), SET_AT_START)])
    };
    Ok(all.into_iter().map(describe).collect())
}
