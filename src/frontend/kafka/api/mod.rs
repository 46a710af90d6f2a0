//! The table of APIs. Each has a file with its handler, which checks the client's rights, calls the broker
//! and returns the response.

mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod alter_client_quotas;
mod alter_configs;
mod alter_partition_reassignments;
mod alter_share_group_offsets;
mod alter_user_scram_credentials;
mod api_versions;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod create_acls;
mod create_partitions;
mod create_topics;
mod delete_acls;
mod delete_groups;
mod delete_records;
mod delete_share_group_offsets;
mod delete_topics;
mod describe_acls;
mod describe_client_quotas;
mod describe_cluster;
mod describe_configs;
mod describe_groups;
mod describe_log_dirs;
mod describe_share_group_offsets;
mod describe_transactions;
mod describe_user_scram_credentials;
mod elect_leaders;
mod end_txn;
mod fetch;
mod find_coordinator;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
mod join_group;
mod leave_group;
mod list_config_resources;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod list_transactions;
mod metadata;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod produce;
mod sasl_authenticate;
mod sasl_handshake;
mod share_acknowledge;
mod share_fetch;
mod share_group_describe;
mod share_group_heartbeat;
mod sync_group;
mod txn_offset_commit;

#[cfg(test)]
mod behaviour_tests;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::connection::{Call, Connection};
use crate::access::{Denied, Principal};
use crate::connection::{InFlight, Use};
use crate::kafka_protocol::messages::api_versions::ApiVersion;
use crate::kafka_protocol::{Api, RequestHeader, decode_request, encode_response, messages};

pub(super) use produce::Writers;

/// The APIs that a client may use before it has logged in.
const FOR_STRANGERS: &[i16] = &[
    messages::api_versions::Request::KEY,
    messages::sasl_handshake::Request::KEY,
    messages::sasl_authenticate::Request::KEY,
];

/// The reason for closing the connections of an isolated broker.
pub(super) const ISOLATED: &str = "the broker is cut off from the cluster";

/// The reason to close a connection, which is the only answer to a request that is not understood.
pub(super) struct Close(pub(super) String);

/// The frame of a response; empty if the request gets none.
pub(super) type Answer = BoxFuture<'static, Result<Bytes, Close>>;

macro_rules! handlers {
    ($($api:ident,)*) => {
        /// Returns the versions of all APIs.
        fn served() -> Vec<ApiVersion> {
            vec![
                // Older versions of librdkafka do not compress unless version 0 is listed.
                ApiVersion { min_version: 0, ..versions::<messages::produce::Request>() },
                versions::<messages::api_versions::Request>(),
                $(versions::<messages::$api::Request>(),)*
            ]
        }

        /// Sends each handler a request about one name. Returns the responses as text.
        #[cfg(test)]
        async fn try_all(call: &Call, name: &str) -> Vec<(&'static str, String)> {
            use crate::kafka_protocol::sample::Sample;
            let mut all = Vec::new();
            $(
                let response = Box::pin($api::handle(call, Sample::sample(name))).await;
                all.push((messages::$api::Request::NAME, format!("{response:?}")));
            )*
            all
        }

        /// Starts a request other than Produce.
        pub(super) fn start(connection: &Arc<Connection>, frame: Bytes) -> Result<Answer, Close> {
            let (header, body) = split(frame)?;
            match header.key {
                messages::api_versions::Request::KEY => negotiate(connection, header, body),
                $(messages::$api::Request::KEY => {
                    let (call, request) = decode(connection, header, body)?;
                    Ok(Box::pin(async move {
                        let response = $api::handle(&call, request).await;
                        if let Some(reason) = call.hung_up.get() {
                            return Err(Close(reason.clone()));
                        }
                        Ok(encode_response::<messages::$api::Request>(&call.header, &response))
                    }))
                })*
                key => Err(Close(format!("API {key} is not supported"))),
            }
        }
    };
}

handlers! {
    add_offsets_to_txn,
    add_partitions_to_txn,
    alter_client_quotas,
    alter_configs,
    alter_partition_reassignments,
    alter_share_group_offsets,
    alter_user_scram_credentials,
    consumer_group_describe,
    consumer_group_heartbeat,
    create_acls,
    create_partitions,
    create_topics,
    delete_acls,
    delete_groups,
    delete_records,
    delete_share_group_offsets,
    delete_topics,
    describe_acls,
    describe_client_quotas,
    describe_cluster,
    describe_configs,
    describe_groups,
    describe_log_dirs,
    describe_share_group_offsets,
    describe_transactions,
    describe_user_scram_credentials,
    elect_leaders,
    end_txn,
    fetch,
    find_coordinator,
    heartbeat,
    incremental_alter_configs,
    init_producer_id,
    join_group,
    leave_group,
    list_config_resources,
    list_groups,
    list_offsets,
    list_partition_reassignments,
    list_transactions,
    metadata,
    offset_commit,
    offset_delete,
    offset_fetch,
    offset_for_leader_epoch,
    sasl_authenticate,
    sasl_handshake,
    share_acknowledge,
    share_fetch,
    share_group_describe,
    share_group_heartbeat,
    sync_group,
    txn_offset_commit,
}

fn versions<A: Api>() -> ApiVersion {
    let (min_version, max_version) = A::VERSIONS.into_inner();
    ApiVersion { api_key: A::KEY, min_version, max_version }
}

fn split(frame: Bytes) -> Result<(RequestHeader, Bytes), Close> {
    RequestHeader::split(frame).map_err(|error| Close(format!("malformed header: {error}")))
}

fn admit(
    connection: &Arc<Connection>,
    header: RequestHeader,
    name: &'static str,
) -> Result<Call, Close> {
    let stranger = || FOR_STRANGERS.contains(&header.key).then(Principal::nobody);
    let principal = connection.principal().or_else(stranger);
    let Some(principal) = principal else {
        let denied = Denied(format!("{name} without a valid login"));
        let (who, now) = (("", connection.open.address()), connection.runtime.clock.now());
        connection.broker.gate().audit(now, who, name, "", Err(&denied));
        return Err(Close(denied.0));
    };
    connection.metrics.count_request(name);
    if !FOR_STRANGERS.contains(&header.key) {
        connection.is_used.get_or_init(|| connection.open.set_use(Use::Active));
        if header.key != messages::metadata::Request::KEY && connection.broker.is_isolated() {
            return Err(Close(ISOLATED.to_owned()));
        }
    }
    Ok(Call { connection: Arc::clone(connection), header, name, principal })
}

fn decode<A: Api>(
    connection: &Arc<Connection>,
    header: RequestHeader,
    body: Bytes,
) -> Result<(Call, A), Close> {
    let call = admit(connection, header, A::NAME)?;
    match decode_request(body, call.version()) {
        Ok(request) => Ok((call, request)),
        Err(error) => Err(Close(format!("{} version {}: {error}", A::NAME, call.version()))),
    }
}

/// Answers ApiVersions. A client with too high a version learns ours from a response of version 0.
fn negotiate(
    connection: &Arc<Connection>,
    mut header: RequestHeader,
    body: Bytes,
) -> Result<Answer, Close> {
    type Request = messages::api_versions::Request;
    let response = if Request::VERSIONS.contains(&header.version) {
        let (call, request) = decode(connection, header.clone(), body)?;
        api_versions::handle(&call, &request, served())
    } else {
        header.version = 0;
        api_versions::unsupported(versions::<Request>())
    };
    Ok(Box::pin(std::future::ready(Ok(encode_response::<Request>(&header, &response)))))
}

/// Appends the batches of a Produce request, and returns before they are stored.
pub(super) async fn produce(
    connection: &Arc<Connection>,
    frame: Bytes,
    writers: &mut Writers,
    in_flight: &Arc<InFlight>,
) -> Result<Answer, Close> {
    type Request = messages::produce::Request;
    let (header, body) = split(frame)?;
    let received = body.len();
    let (call, request) = decode::<Request>(connection, header, body)?;
    let wants_response = request.acks != 0;
    let appended = produce::append(&call, request, writers).await;
    let (in_flight, bytes) = (Arc::clone(in_flight), received + appended.memory());
    in_flight.add(bytes);
    Ok(Box::pin(async move {
        let response = appended.response(&call).await;
        in_flight.remove(1, bytes);
        if wants_response {
            return Ok(encode_response::<Request>(&call.header, &response));
        }
        // Closing is the only way to make such a client look for the leader again.
        let mut results = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        match results.find(|result| result.base_offset < 0) {
            Some(failed) => Err(Close(format!("error {} with acks=0", failed.error_code.0))),
            None => Ok(Bytes::new()),
        }
    }))
}
