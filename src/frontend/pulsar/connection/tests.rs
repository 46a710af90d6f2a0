//! Tests that receipts keep their order, that a failure stops the producer, and that limits are
//! released.

use std::sync::Arc;

use bytes::BytesMut;

use super::handles::{BeginError, HandleTable, Handles};
use super::outbox::Outbox;
use super::publish_sink::{PublishSink, Refusal};
use crate::broker::{CloseReason, ProducerSink, PublishError, PublishOutcome};
use crate::connection::{InFlight, Outgoing, outbox};
use crate::domain::{EntryId, LedgerId, Position};
use crate::pulsar_protocol::{Command, next_frame, proto};
use crate::runtime::{Mailbox, real};

struct World {
    sink: PublishSink,
    in_flight: Arc<InFlight>,
    handles: Arc<Handles>,
    outgoing: Mailbox<Outgoing>,
}

fn world() -> World {
    let (outbox, outgoing) = outbox(1000);
    let in_flight = Arc::new(InFlight::new(4, 1000));
    let handles = Arc::new(Handles::new(8, 8));
    let sink = PublishSink::new(
        (3, 0),
        1,
        Outbox(Arc::new(outbox)),
        Arc::clone(&in_flight),
        Arc::clone(&handles),
        real::runtime().tasks,
        "test",
    );
    assert!(sink.announce(&Command::Pong(proto::CommandPong {})));
    let mut world = World { sink, in_flight, handles, outgoing };
    world.said();
    world
}

impl World {
    /// Returns the frames sent to the client in a short text form.
    fn said(&mut self) -> Vec<String> {
        let mut buffer = BytesMut::new();
        for item in self.outgoing.take_ready() {
            if let Outgoing::Frames(head, _) = item {
                buffer.extend_from_slice(&head);
            }
        }
        let mut said = Vec::new();
        while let Some(frame) = next_frame(&mut buffer, 1000).unwrap() {
            said.push(match Command::decode(&frame.command).unwrap() {
                Command::SendReceipt(receipt) => format!("receipt {}", receipt.sequence_id),
                Command::SendError(error) => {
                    format!("{:?} {}", error.error(), error.sequence_id)
                }
                other => other.name().to_owned(),
            });
        }
        said
    }

    fn send(&self, sequence_id: u64) {
        self.sink.register((sequence_id, None), 10, None, None);
    }

    fn refuse(&self, sequence_id: u64, error: proto::ServerError) {
        let refusal = Refusal { error, message: String::new() };
        self.sink.register((sequence_id, None), 10, None, Some(refusal));
    }
}

fn outcome(sequence_id: u64, error: Option<PublishError>) -> PublishOutcome {
    let position = Position::new(LedgerId(1), EntryId(sequence_id as i64));
    PublishOutcome {
        number: 0,
        index: 0,
        appended: None,
        sequence_id,
        highest_sequence_id: None,
        result: error.map_or(Ok(position), Err),
    }
}

#[tokio::test]
async fn refusals_wait_for_their_turn() {
    let mut world = world();
    let too_large = proto::ServerError::NotAllowedError;
    world.refuse(0, too_large);
    assert_eq!(world.said(), ["NotAllowedError 0"]);
    world.send(1);
    world.refuse(2, too_large);
    world.refuse(3, too_large);
    world.send(4);
    assert!(world.in_flight.is_over_limit());
    assert!(world.said().is_empty());
    world.sink.published(vec![outcome(1, None)]);
    assert_eq!(world.said(), ["receipt 1", "NotAllowedError 2", "NotAllowedError 3"]);
    assert!(!world.in_flight.is_over_limit());
    world.sink.published(vec![outcome(4, None)]);
    assert_eq!(world.said(), ["receipt 4"]);
}

/// The client sends it again, and a later message must not be stored before it.
#[tokio::test]
async fn nothing_overtakes_a_damaged_message() {
    let mut world = world();
    world.send(0);
    world.refuse(1, proto::ServerError::ChecksumError);
    assert!(!world.sink.register((2, None), 10, None, None));
    assert!(world.said().is_empty());
    world.sink.published(vec![outcome(0, None)]);
    assert_eq!(world.said(), ["receipt 0", "ChecksumError 1", "CloseProducer"]);
}

#[tokio::test]
async fn nothing_overtakes_a_failure() {
    let mut world = world();
    for sequence_id in 0..4 {
        world.send(sequence_id);
    }
    let failure = Some(PublishError::TooManyPending);
    world.sink.published(vec![outcome(0, None), outcome(1, failure), outcome(2, None)]);
    assert_eq!(world.said(), ["receipt 0", "ServiceNotReady 1", "CloseProducer"]);
    world.sink.published(vec![outcome(3, None)]);
    world.sink.closed(CloseReason::TopicMoved);
    world.send(4);
    assert!(world.said().is_empty());
    assert!(world.handles.is_retired_producer(3));
    assert!(!world.in_flight.is_over_limit());
}

/// Those that were closed last are remembered, whatever their ids are.
#[test]
fn sends_to_closed_producers_are_expected() {
    let handles = Handles::new(100, 1);
    for id in (0..3000).rev() {
        handles.retire_producer(id);
    }
    assert!((0..100).all(|id| handles.is_retired_producer(id)));
    assert!(!handles.is_retired_producer(2999));
}

#[tokio::test]
async fn a_moved_topic_is_told_by_closing_the_producer() {
    let mut world = world();
    world.send(0);
    world.sink.published(vec![outcome(0, Some(PublishError::TopicMoved))]);
    world.sink.closed(CloseReason::TopicMoved);
    assert_eq!(world.said(), ["CloseProducer"]);
    assert!(!world.sink.announce(&Command::Pong(proto::CommandPong {})));
}

#[tokio::test]
async fn a_client_that_leaves_gets_its_receipts_and_no_close() {
    let mut world = world();
    world.send(0);
    world.sink.leave();
    world.sink.published(vec![outcome(0, None)]);
    world.sink.closed(CloseReason::Replaced);
    assert_eq!(world.said(), ["receipt 0"]);
}

#[test]
fn a_handle_closed_while_it_opens_is_not_opened() {
    let mut table = HandleTable::new(2);
    let first = table.begin(1).ok().unwrap();
    assert!(matches!(table.begin(1), Err(BeginError::Pending)));
    assert!(table.remove(1).is_none());
    let second = table.begin(1).ok().unwrap();
    assert!(!table.open(1, first, "first"));
    assert!(table.open(1, second, "second"));
    assert!(matches!(table.begin(1), Err(BeginError::Open("second"))));
    table.remove_generation(1, first);
    assert_eq!(table.get(1), Some("second"));
    assert!(table.begin(2).is_ok());
    assert!(matches!(table.begin(3), Err(BeginError::Refused)));
}
