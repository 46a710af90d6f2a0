//! Requests of other brokers that Pulsar's protocol has no command for.

use std::sync::Arc;

use crate::frontend::pulsar::connection::{Connection, ConnectionEnd};
use crate::pulsar_protocol::Command;
use crate::pulsar_protocol::proto::CommandPeerCall;

pub(super) async fn handle(
    connection: &Arc<Connection>,
    CommandPeerCall { request_id, body }: CommandPeerCall,
) -> Result<(), ConnectionEnd> {
    let answering = Arc::clone(connection);
    let work = async move {
        match answering.broker.answer_peer(&body).await {
            Ok(body) => answering.answer(&Command::PeerCall(CommandPeerCall { request_id, body })),
            Err(error) => answering.refuse(request_id, &error),
        }
    };
    connection.spawn_request("pulsar-peer", work).await
}
