//! DescribeClientQuotas: there are none. `kafka-configs` asks before it shows a user.

use crate::access::Operation;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::refusal::outcome;
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::messages::describe_client_quotas::*;

pub(super) async fn handle(call: &Call, _: Request) -> Response {
    let (error_code, error_message) =
        outcome(call.check(Operation::DescribeConfigs, Object::Cluster).err());
    Response { error_code, error_message, entries: Some(Vec::new()), ..Response::default() }
}
