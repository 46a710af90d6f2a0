//! ACK: answered with ACK_RESPONSE once durable if the client asked for a receipt.

use std::sync::Arc;

use crate::broker::{AckRequest, AckTarget, AckType, TransactionAck};
use crate::frontend::pulsar::commands::{message_id, transactions};
use crate::frontend::pulsar::connection::{Connection, ConnectionEnd};
use crate::frontend::pulsar::error_map;
use crate::pulsar_protocol::{Command, ENTRY_MESSAGES_MAX, proto};
use crate::reached;

use proto::ServerError;
use proto::command_ack::AckType as Wire;

pub(super) async fn handle(
    connection: &Arc<Connection>,
    command: proto::CommandAck,
) -> Result<(), ConnectionEnd> {
    let (consumer_id, receipt) = (command.consumer_id, command.request_id);
    let transaction = transactions::id(command.txnid_most_bits, command.txnid_least_bits);
    if let Err(refusal) = transactions::authorize_use(connection, "Ack", transaction) {
        respond(connection, consumer_id, receipt, Some(refusal));
        return Ok(());
    }
    let request = match request(&command) {
        Ok(request) => request,
        Err((error, reason)) => {
            respond(connection, consumer_id, receipt, Some((error, reason.to_owned())));
            return Ok(());
        }
    };
    if let Some(error) = command.validation_error {
        reached!("pulsar ack: a client discarded a damaged message");
        tracing::warn!(consumer_id, error, "a client found a message damaged");
    }
    let Some(consumer) = connection.handles.consumer(consumer_id) else {
        let reason = "the consumer does not exist".to_owned();
        respond(connection, consumer_id, receipt, Some((ServerError::ConsumerNotFound, reason)));
        return Ok(());
    };
    let durable = match transaction {
        None => consumer.acknowledge(request),
        Some(id) => {
            let acks = request.targets.into_iter().zip(&command.message_id);
            let acks = acks.map(|(target, id)| in_transaction(target, id)).collect();
            consumer.acknowledge_in(id, request.ack_type, acks)
        }
    };
    if receipt.is_none() {
        return Ok(());
    }
    let answering = Arc::clone(connection);
    connection
        .spawn_request("pulsar-ack", async move {
            let error = match durable.await {
                Ok(Ok(())) => None,
                Ok(Err(error)) => Some((error_map::of_ack(&error), error.to_string())),
                Err(_) => Some((ServerError::ServiceNotReady, "the topic was closed".to_owned())),
            };
            respond(&answering, consumer_id, receipt, error);
        })
        .await
}

fn request(command: &proto::CommandAck) -> Result<AckRequest, (ServerError, &'static str)> {
    let refuse = |reason| Err((ServerError::NotAllowedError, reason));
    let ack_type = match Wire::try_from(command.ack_type) {
        Ok(Wire::Individual) => AckType::Individual,
        Ok(Wire::Cumulative) => AckType::Cumulative,
        Err(_) => return refuse("unknown kind of acknowledgement"),
    };
    if ack_type == AckType::Cumulative && command.message_id.len() != 1 {
        return refuse("a cumulative acknowledgement names one message");
    }
    let mut targets = Vec::with_capacity(command.message_id.len());
    for id in &command.message_id {
        match (message_id::position(id), message_id::ack_set(id)) {
            (Some(position), Ok(ack_set)) => targets.push(AckTarget { position, ack_set }),
            _ => return refuse("an acknowledged id names no message"),
        }
    }
    Ok(AckRequest { ack_type, targets })
}

fn in_transaction(target: AckTarget, id: &proto::MessageIdData) -> TransactionAck {
    let left = target.ack_set.unwrap_or_default();
    // Without its size, every place in the set counts as a message. Clients omit words at the end of which
    // nothing is left.
    let places = u32::try_from(left.len() * 64).unwrap_or(u32::MAX);
    let size = id.batch_size.and_then(|size| u32::try_from(size).ok());
    let batch_size = size.map_or(places, |size| size.min(ENTRY_MESSAGES_MAX));
    TransactionAck { position: target.position, left, batch_size }
}

/// Sends the response if the client asked for one. On success code and message stay unset: the Go
/// client treats any message as a failure.
fn respond(
    connection: &Connection,
    consumer_id: u64,
    receipt: Option<u64>,
    error: Option<(ServerError, String)>,
) {
    if let Some(request_id) = receipt {
        let (error, message) = match error {
            Some((error, message)) => (Some(error.into()), Some(message)),
            None => (None, None),
        };
        connection.answer(&Command::AckResponse(proto::CommandAckResponse {
            consumer_id,
            error,
            message,
            request_id: Some(request_id),
            ..Default::default()
        }));
    }
}
