//! AlterClientQuotas: refused with the reason.

use crate::access::Operation;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::refusal::Refusal;
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::alter_client_quotas::*;

const REASON: &str = "rates are limited for tenants, namespaces and topics, not for clients";

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let denied = call.check(Operation::AlterConfigs, Object::Cluster).err();
    let refusal = denied.unwrap_or_else(|| Refusal::new(ErrorCode::INVALID_REQUEST, REASON));
    let echo =
        |EntityData { entity_type, entity_name }| EntityDataResult { entity_type, entity_name };
    let entries = request.entries.into_iter().map(|entry| EntryDataResult {
        error_code: refusal.code,
        error_message: refusal.message.clone(),
        entity: entry.entity.into_iter().map(echo).collect(),
    });
    Response { entries: entries.collect(), ..Response::default() }
}
