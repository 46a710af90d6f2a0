//! Tests of unexpected receipts, with a scripted broker.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::client::scripted_broker::{self, BROKER, Open};
use crate::client::{ClientOptions, OutgoingMessage, ProducerOptions, PulsarClient, SendError};
use crate::pulsar_protocol::{Command, proto};
use crate::runtime::sim::{World, WorldSettings};

const LEDGER: u64 = 7;

/// Returns the sequence ids that get a receipt when a message with the given id arrives.
type Receipts = fn(u64) -> Vec<u64>;

/// Returns receipts in which the entry id equals the sequence id.
fn receipts_for(command: &Command, receipts: Receipts) -> Option<Vec<Command>> {
    let Command::Send(send) = command else { return None };
    let receipt = |sequence_id| {
        let id =
            proto::MessageIdData { ledger_id: LEDGER, entry_id: sequence_id, ..Default::default() };
        Command::SendReceipt(proto::CommandSendReceipt {
            producer_id: send.producer_id,
            sequence_id,
            message_id: Some(id),
            ..Default::default()
        })
    };
    Some(receipts(send.sequence_id).into_iter().map(receipt).collect())
}

/// Sends messages one by one, each after the outcome of the previous one. Returns the entry ids or
/// errors.
fn outcomes(messages: usize, receipts: Receipts) -> Vec<Result<i64, SendError>> {
    outcomes_of_script(messages, move |command| receipts_for(command, receipts))
}

fn outcomes_of_script(
    messages: usize,
    script: impl Fn(&Command) -> Option<Vec<Command>> + Clone + Send + Sync + 'static,
) -> Vec<Result<i64, SendError>> {
    World::run(1, WorldSettings::default(), move |world| async move {
        let node = world.create_node("broker", "broker");
        node.start(move |runtime| scripted_broker::serve(runtime, script.clone(), Open::default()));
        let client_node = world.create_node("client", "client");
        let runtime = client_node.runtime();
        let sending = async move {
            let client = PulsarClient::connect(&runtime, BROKER, ClientOptions::default());
            let client = client.await.unwrap();
            let options = ProducerOptions {
                batch_messages_max: 1,
                send_limit: Duration::from_secs(1),
                ..ProducerOptions::default()
            };
            let producer = client.producer("topic", options).await.unwrap();
            let mut outcomes = Vec::new();
            for _ in 0..messages {
                let sent = producer.send(OutgoingMessage::new(vec![1])).await.unwrap();
                outcomes.push(sent.await.map(|id| id.position.entry.0));
            }
            outcomes
        };
        client_node.spawn("client", sending).await.unwrap()
    })
}

/// The first message has timed out when its receipt arrives, and the second one is waiting.
#[test]
fn a_late_receipt_is_for_no_other_message() {
    let results = outcomes(2, |sequence_id| match sequence_id {
        0 => Vec::new(),
        other => vec![other - 1, other],
    });
    assert!(matches!(results[..], [Err(SendError::Unknown(_)), Ok(1)]), "{results:?}");
}

/// A receipt for a message that was not sent yet: nothing this broker sends can be trusted.
#[test]
fn a_receipt_from_nowhere_ends_the_producer() {
    let results = outcomes(2, |sequence_id| vec![sequence_id + 5]);
    assert!(
        matches!(results[..], [Err(SendError::Violation(_)), Err(SendError::Rejected(_))]),
        "{results:?}"
    );
}

#[test]
fn a_refused_repetition_leaves_the_outcome_unknown() {
    let has_failed = Arc::new(AtomicBool::new(false));
    let results = outcomes_of_script(2, move |command| {
        let Command::Send(send) = command else { return None };
        let error = match has_failed.swap(true, Ordering::Relaxed) {
            false => proto::ServerError::PersistenceError,
            true => proto::ServerError::NotAllowedError,
        };
        Some(vec![Command::SendError(proto::CommandSendError {
            producer_id: send.producer_id,
            sequence_id: send.sequence_id,
            error: error.into(),
            message: String::new(),
        })])
    });
    assert!(
        matches!(results[..], [Err(SendError::Unknown(_)), Err(SendError::Rejected(_))]),
        "{results:?}"
    );
}
