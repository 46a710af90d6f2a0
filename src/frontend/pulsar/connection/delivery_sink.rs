//! Encodes the messages delivered to one consumer.

use std::sync::Arc;

use bytes::BytesMut;

use super::handles::Handles;
use super::outbox::Outbox;
use crate::broker::{CloseReason, ConsumerSink, Delivery};
use crate::pulsar_protocol::{Command, MessageHead, encode_message_head, proto};
use crate::runtime::{Mutex, MutexGuard};
use crate::traces::DeliveryTraces;

/// The request id of a notification that answers no request.
const UNASKED: u64 = u64::MAX;
/// Entries up to this size are copied behind their frame header; larger entries are queued without
/// copying.
const COPIED_MAX: usize = 512;

#[derive(Default)]
struct State {
    /// True if the client has been notified that the consumer is open.
    announced: bool,
    /// True if the broker has closed the consumer. Nothing more is sent about it.
    closed: bool,
    /// A change of the active consumer that occurred before `announced`.
    active: Option<bool>,
    /// True if the end of a terminated topic was reached before `announced`.
    at_end: bool,
}

/// The receiver of the entries for one consumer.
pub(in crate::frontend::pulsar) struct DeliverySink {
    consumer_id: u64,
    generation: u64,
    partition: Option<u32>,
    outbox: Outbox,
    handles: Arc<Handles>,
    traces: Option<DeliveryTraces>,
    state: Mutex<State>,
}

impl DeliverySink {
    pub(in crate::frontend::pulsar) fn new(
        consumer_id: u64,
        generation: u64,
        partition: Option<u32>,
        outbox: Outbox,
        handles: Arc<Handles>,
        traces: Option<DeliveryTraces>,
    ) -> Self {
        let state = Mutex::new(State::default());
        Self { consumer_id, generation, partition, outbox, handles, traces, state }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Answers the SUBSCRIBE request, unless the broker has closed the consumer in the meantime.
    pub(in crate::frontend::pulsar) fn announce(&self, request_id: u64) -> bool {
        let mut state = self.state();
        if state.closed {
            return false;
        }
        state.announced = true;
        self.outbox.success(request_id);
        if let Some(is_active) = state.active.take() {
            self.send_active(is_active);
        }
        if std::mem::take(&mut state.at_end) {
            self.send_end();
        }
        true
    }

    /// Returns the partition index if the topic is a partition.
    pub(in crate::frontend::pulsar) const fn partition(&self) -> Option<u32> {
        self.partition
    }

    /// Suppresses notifications until [`DeliverySink::speak_again`]. The client is closing the
    /// consumer itself and would reopen it if it were notified of the close.
    pub(in crate::frontend::pulsar) fn silence(&self) {
        self.state().announced = false;
    }

    /// Ends [`DeliverySink::silence`] and sends the notification of a close that happened in the
    /// meantime.
    pub(in crate::frontend::pulsar) fn speak_again(&self) {
        let mut state = self.state();
        state.announced = true;
        if state.closed {
            self.send_closed();
        }
    }

    fn send_closed(&self) {
        self.outbox.command(&Command::CloseConsumer(proto::CommandCloseConsumer {
            consumer_id: self.consumer_id,
            request_id: UNASKED,
            ..Default::default()
        }));
    }

    fn send_end(&self) {
        let consumer_id = self.consumer_id;
        let end = proto::CommandReachedEndOfTopic { consumer_id };
        self.outbox.command(&Command::ReachedEndOfTopic(end));
    }

    fn send_active(&self, is_active: bool) {
        self.outbox.command(&Command::ActiveConsumerChange(proto::CommandActiveConsumerChange {
            consumer_id: self.consumer_id,
            is_active: Some(is_active),
        }));
    }
}

impl ConsumerSink for DeliverySink {
    fn deliver(&self, deliveries: Vec<Delivery>) {
        // Locked to the end of the function so that nothing is delivered after the close.
        let state = self.state();
        if state.closed {
            return;
        }
        let written = self.traces.as_ref().and_then(|traces| traces.begin(&deliveries));
        let copied = |delivery: &Delivery| delivery.client_bytes.len() <= COPIED_MAX;
        let bytes = deliveries
            .iter()
            .map(|delivery| if copied(delivery) { delivery.client_bytes.len() + 64 } else { 64 })
            .sum();
        let (mut buffer, mut bodies) = (BytesMut::with_capacity(bytes), Vec::new());
        for delivery in deliveries {
            let head = MessageHead {
                consumer_id: self.consumer_id,
                position: delivery.position,
                partition: self.partition,
                redelivery_count: delivery.redelivery_count,
                ack_set: delivery.ack_set.as_deref().unwrap_or_default(),
                consumer_epoch: delivery.consumer_epoch,
            };
            encode_message_head(&head, delivery.client_bytes.len(), &mut buffer);
            if copied(&delivery) {
                buffer.extend_from_slice(&delivery.client_bytes);
            } else {
                bodies.push((buffer.len(), delivery.client_bytes));
            }
        }
        if !buffer.is_empty() {
            self.outbox.push_with_bodies(buffer.freeze(), bodies);
        }
        if let Some(written) = written {
            self.outbox.when_written(written);
        }
    }

    fn has_room(&self) -> bool {
        self.outbox.has_room(self.consumer_id)
    }

    fn active_changed(&self, is_active: bool) {
        let mut state = self.state();
        if state.announced && !state.closed {
            self.send_active(is_active);
        } else {
            state.active = Some(is_active);
        }
    }

    fn reached_end(&self) {
        let mut state = self.state();
        if state.announced && !state.closed {
            self.send_end();
        } else {
            state.at_end = true;
        }
    }

    fn closed(&self, _reason: CloseReason) {
        {
            let mut state = self.state();
            if state.closed {
                return;
            }
            state.closed = true;
            if state.announced {
                self.send_closed();
            }
        }
        self.handles.consumers().remove_generation(self.consumer_id, self.generation);
    }
}
