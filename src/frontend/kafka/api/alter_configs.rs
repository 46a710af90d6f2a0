//! AlterConfigs: replaces all configs of a resource.

use super::incremental_alter_configs::{Manner, SET, alter};
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::refusal::outcome;
use crate::kafka_protocol::messages::alter_configs::*;
use crate::kafka_protocol::messages::incremental_alter_configs::AlterableConfig as Change;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let manner = Manner { only_validates: request.validate_only, replaces_all: true };
    let mut response = Response::default();
    for AlterConfigsResource { resource_type, resource_name, configs } in request.resources {
        let set = |AlterableConfig { name, value }| Change { name, config_operation: SET, value };
        let changes: Vec<_> = configs.into_iter().map(set).collect();
        let altered = Box::pin(alter(call, resource_type, &resource_name, &changes, manner)).await;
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
