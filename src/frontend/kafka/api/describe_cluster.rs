//! DescribeCluster: the brokers.

use crate::broker::BrokerError;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::refusal::Node;
use crate::frontend::kafka::rights::Object;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::describe_cluster::*;

const BROKERS: i8 = 1;

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let refused = |error_code, reason: String| Response {
        error_code,
        error_message: Some(reason),
        ..Response::default()
    };
    if request.endpoint_type != BROKERS {
        let reason = "there are no controllers; use --bootstrap-server".to_owned();
        return refused(ErrorCode::MISMATCHED_ENDPOINT_TYPE, reason);
    }
    let described = describe(call, &request).await;
    described.unwrap_or_else(|error| refused(ErrorCode::REQUEST_TIMED_OUT, error.to_string()))
}

async fn describe(call: &Call, request: &Request) -> Result<Response, BrokerError> {
    let broker = |Node { id, host, port }| DescribeClusterBroker {
        broker_id: id,
        host,
        port,
        ..Default::default()
    };
    Ok(Response {
        cluster_id: call.cluster_id().await?,
        controller_id: call.broker.node_id().await?,
        cluster_authorized_operations: call
            .operations(Object::Cluster, request.include_cluster_authorized_operations),
        brokers: call.nodes().await?.into_iter().map(broker).collect(),
        ..Response::default()
    })
}
