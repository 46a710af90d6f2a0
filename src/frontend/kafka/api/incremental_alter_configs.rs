//! IncrementalAlterConfigs: makes all changes to a resource, or none.

use super::describe_configs::{GROUP, TOPIC};
use crate::access::Operation;
use crate::broker::kafka::config_table::{Config, Kind, words};
use crate::broker::kafka::{ConfigValues, GroupConfigs, TopicConfigs};
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::refusal::{Refusal, Repeats, outcome};
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::incremental_alter_configs::*;

pub(super) const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

#[derive(Clone, Copy)]
pub(super) struct Manner {
    pub(super) only_validates: bool,
    /// Configs that are not named return to their defaults.
    pub(super) replaces_all: bool,
}

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let manner = Manner { only_validates: request.validate_only, replaces_all: false };
    let mut response = Response::default();
    for AlterConfigsResource { resource_type, resource_name, configs } in request.resources {
        let altered = Box::pin(alter(call, resource_type, &resource_name, &configs, manner)).await;
        let (error_code, error_message) = outcome(altered.err());
        response.responses.push(AlterConfigsResourceResponse {
            error_code,
            error_message,
            resource_type,
            resource_name,
        });
    }
    response
}

pub(super) async fn alter(
    call: &Call,
    kind: i8,
    name: &str,
    changes: &[AlterableConfig],
    manner: Manner,
) -> Result<(), Refusal> {
    let repeats = Repeats::among(&mut changes.iter().map(|change| &*change.name));
    changes.iter().try_for_each(|change| repeats.check(&change.name))?;
    match kind {
        TOPIC => {
            let topic =
                Lookups::new(call, Operation::AlterConfigs).topic(&TopicKey::named(name)).await?;
            let change = |configs: &TopicConfigs| changed(configs, changes, manner);
            let tried = change(&call.broker.topic_configs(&topic.name).await?);
            tried.map_err(|reason| Refusal::new(ErrorCode::INVALID_CONFIG, reason))?;
            if !manner.only_validates {
                call.broker.configure(&topic.name, &change).await?;
            }
            Ok(())
        }
        GROUP => {
            call.check(Operation::AlterConfigs, Object::Group(name))?;
            let set = set_on_group(changes);
            let set = set.map_err(|reason| Refusal::new(ErrorCode::INVALID_CONFIG, reason))?;
            let keeps =
                |name: &str| !manner.replaces_all && changes.iter().all(|it| it.name != name);
            if !manner.only_validates {
                call.broker.configure_group(name, set, &keeps).await?;
            }
            Ok(())
        }
        _ => {
            call.check(Operation::AlterConfigs, Object::Cluster)?;
            let reason =
                "brokers are configured by their files, and defaults by the policies of namespaces";
            Err(Refusal::new(ErrorCode::INVALID_REQUEST, reason))
        }
    }
}

fn set_on_group(changes: &[AlterableConfig]) -> Result<ConfigValues, String> {
    let mut values = ConfigValues::new();
    for AlterableConfig { name, config_operation, value } in changes {
        let config = GroupConfigs::config(name)?;
        match *config_operation {
            SET => drop(values.insert(name.clone(), config.check(value.as_deref())?)),
            DELETE => {}
            other => return Err(format!("operation {other} is not possible on {name}")),
        }
    }
    Ok(values)
}

/// Returns the values that a topic sets after the changes.
fn changed(
    configs: &TopicConfigs,
    changes: &[AlterableConfig],
    manner: Manner,
) -> Result<ConfigValues, String> {
    let mut values = if manner.replaces_all { ConfigValues::new() } else { configs.values() };
    for AlterableConfig { name, config_operation, value } in changes {
        let config = Config::named(name)?;
        match (*config_operation, config.kind) {
            (SET, _) => values.insert(name.clone(), configs.check(name, value.as_deref())?),
            (DELETE, _) => values.remove(name),
            (operation @ (APPEND | SUBTRACT), Kind::List(_)) => {
                let (before, given) = (configs.value(name), config.check(value.as_deref())?);
                let (mut list, given) = (words(&before), words(&given));
                list.retain(|word| !given.contains(word));
                if operation == APPEND {
                    list.extend(given);
                }
                values.insert(name.clone(), config.check(Some(&list.join(",")))?)
            }
            (operation, _) => {
                return Err(format!("operation {operation} is not possible on {name}"));
            }
        };
    }
    Ok(values)
}
