//! SEND: publishes an entry. The entry is checked here and stored by the broker; the producer's
//! sink sends the receipt.

use std::sync::Arc;

use bytes::Bytes;

use super::transactions;
use crate::broker::{AppendTerms, Publish};
use crate::domain::WallTime;
use crate::frontend::pulsar::connection::{Connection, ConnectionEnd, PublishBatches, Refusal};
use crate::pulsar_protocol::{EntryError, EntryInfo, inspect_entry, proto};
use crate::reached;
use crate::runtime::prefetch;
use crate::traces::PublishTrace;

use proto::ServerError;

pub(in crate::frontend::pulsar) fn handle(
    connection: &Arc<Connection>,
    command: &proto::CommandSend,
    payload: &Bytes,
    batches: &mut PublishBatches,
) -> Result<(), ConnectionEnd> {
    let id = command.producer_id;
    let Some((open, publishes)) = batches.of(id, || connection.handles.producers().get(id)) else {
        if connection.handles.is_retired_producer(id) {
            reached!("pulsar send: to a producer closed by the broker");
            return Ok(());
        }
        return Err(ConnectionEnd::Violation("a SEND to an unknown producer"));
    };
    prefetch(&*open.sink);
    let numbers = (command.sequence_id, command.highest_sequence_id);
    match inspect(connection, command, payload) {
        Ok(facts) => {
            let tracer = connection.config.tracer.as_ref();
            let trace = tracer
                .and_then(|tracer| PublishTrace::begin(tracer, open.producer.topic(), &facts));
            if open.sink.register(numbers, payload.len(), trace, None) {
                publishes.push(Publish {
                    sequence_id: command.sequence_id,
                    highest_sequence_id: command.highest_sequence_id,
                    message_count: facts.message_count,
                    is_batch: facts.is_batch,
                    publish_time: WallTime(facts.publish_time),
                    attributes: facts.attributes,
                    client_bytes: facts.stored,
                    terms: AppendTerms::default(),
                });
            }
        }
        Err(refusal) => {
            open.sink.register(numbers, payload.len(), None, Some(refusal));
        }
    }
    Ok(())
}

fn inspect(
    connection: &Connection,
    command: &proto::CommandSend,
    payload: &Bytes,
) -> Result<EntryInfo, Refusal> {
    /// The allowance above the maximum message size: magic, checksum and metadata size (10 bytes),
    /// and the metadata that a client adds to a chunk after splitting the message at the maximum
    /// size (chunk numbers, and an id made from the producer's name).
    const ROOM: usize = 10 + 2048;
    let refuse = |error, message: String| Refusal { error, message };
    let not_allowed = |message: &str| refuse(ServerError::NotAllowedError, message.to_owned());
    if payload.len() > connection.config.message_bytes_max + ROOM {
        return Err(not_allowed("the message is larger than the maximum message size"));
    }
    if command.highest_sequence_id.is_some_and(|highest| highest < command.sequence_id) {
        let reason = "the highest sequence id is below the first".to_owned();
        return Err(refuse(ServerError::MetadataError, reason));
    }
    let transaction = transactions::id(command.txnid_most_bits, command.txnid_least_bits);
    let allowed = transactions::authorize_use(connection, "Send", transaction);
    allowed.map_err(|(error, message)| refuse(error, message))?;
    let mut facts = inspect_entry(payload).map_err(|error| match error {
        EntryError::Checksum { .. } => refuse(ServerError::ChecksumError, error.to_string()),
        _ => refuse(ServerError::NotAllowedError, error.to_string()),
    })?;
    facts.attributes.transaction = transaction;
    Ok(facts)
}
