//! Requests of connected consumers: permits, acknowledgements, redelivery, last message, leaving.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::command::{Command, ConsumerAddress, Reply};
use super::compacted::acknowledge_in_order;
use super::dispatching::identity;
use super::handle::Consumer;
use super::job::Finished;
use super::task::TopicTask;
use crate::broker::dispatch::Event;
use crate::broker::error::BrokerError;
use crate::broker::messages::{
    AckError, AckRequest, AckType, CloseReason, LastMessage, TransactionAck,
};
use crate::broker::subscription::{ConnectedConsumer, Subscription};
use crate::domain::{Position, TransactionId};

impl Consumer {
    /// Acknowledges messages. The answer arrives once the acknowledgement is durable; the receiver
    /// may be dropped. If the topic's queue is full, the acknowledgement is dropped and the answer
    /// reports it.
    pub fn acknowledge(&self, request: AckRequest) -> oneshot::Receiver<Result<(), AckError>> {
        self.send_ack(|consumer, reply| Command::Acknowledge { consumer, request, reply })
    }

    /// Acknowledges messages in a transaction, which must have been announced to its coordinator. No
    /// consumer gets them before it ends.
    pub fn acknowledge_in(
        &self,
        id: TransactionId,
        ack_type: AckType,
        acks: Vec<TransactionAck>,
    ) -> oneshot::Receiver<Result<(), AckError>> {
        self.send_ack(|consumer, reply| Command::AcknowledgeIn {
            consumer,
            id,
            ack_type,
            acks,
            reply,
        })
    }

    fn send_ack(
        &self,
        command: impl FnOnce(ConsumerAddress, Reply<Result<(), AckError>>) -> Command,
    ) -> oneshot::Receiver<Result<(), AckError>> {
        let (reply, answer) = oneshot::channel();
        let mailbox = &self.inner.topic.mailbox;
        let refused = mailbox.try_send(command(self.inner.address.clone(), reply));
        if let Err(Command::Acknowledge { reply, .. } | Command::AcknowledgeIn { reply, .. }) =
            refused
        {
            let error = if mailbox.is_closed() {
                AckError::ConsumerClosed
            } else {
                AckError::OutcomeUnknown("the topic's queue is full".to_owned())
            };
            let _ = reply.send(Err(error));
        }
        answer
    }
}

impl TopicTask {
    /// Returns the subscription of a consumer that is still connected.
    pub(super) fn subscription_of(
        &mut self,
        consumer: &ConsumerAddress,
    ) -> Option<&mut Subscription> {
        self.subscriptions
            .get_mut(&consumer.subscription)
            .map(Box::as_mut)
            .filter(|subscription| subscription.consumers.contains_key(&consumer.key))
    }

    pub(super) fn flow(&mut self, address: &ConsumerAddress) {
        let wall = self.wall;
        let Some(subscription) = self.subscription_of(address) else { return };
        subscription.seen.flow = wall;
        let Some(consumer) = subscription.consumers.get_mut(&address.key) else { return };
        consumer.seen.flow = wall;
        let permits = consumer.permits.swap(0, Ordering::AcqRel);
        let permits = u32::try_from(permits).unwrap_or(u32::MAX);
        self.drive(&address.subscription, Event::Flow { consumer: address.key, permits });
    }

    pub(super) fn resume(&mut self, address: &ConsumerAddress) {
        let Some(subscription) = self.subscription_of(address) else { return };
        let Some(consumer) = subscription.consumers.get(&address.key) else { return };
        let has_room = consumer.sink.has_room();
        if has_room != subscription.machine.consumer_has_room(address.key) {
            let consumer = address.key;
            self.drive(&address.subscription, Event::Room { consumer, has_room });
        }
    }

    pub(super) fn acknowledge(
        &mut self,
        address: &ConsumerAddress,
        request: AckRequest,
        reply: Reply<Result<(), AckError>>,
    ) {
        let positions = request.targets.iter().map(|target| target.position).collect();
        let ack_type = request.ack_type;
        let apply = |subscription: &mut Subscription| {
            let request = acknowledge_in_order(subscription, request);
            subscription.cursor.acknowledge(request)
        };
        self.apply_acks(address, (ack_type, positions), apply, reply);
    }

    pub(super) fn acknowledge_in(
        &mut self,
        address: &ConsumerAddress,
        id: TransactionId,
        ack_type: AckType,
        acks: Vec<TransactionAck>,
        reply: Reply<Result<(), AckError>>,
    ) {
        let positions = acks.iter().map(|ack| ack.position).collect();
        let apply = |subscription: &mut Subscription| {
            if subscription.compacted.is_some() {
                let (answer, refused) = oneshot::channel();
                let reason = "a consumer that reads compacted acknowledges without transactions";
                drop(answer.send(Err(AckError::Conflict(reason))));
                return refused;
            }
            subscription.cursor.acknowledge_in(id, ack_type, acks)
        };
        self.apply_acks(address, (ack_type, positions), apply, reply);
    }

    fn apply_acks(
        &mut self,
        address: &ConsumerAddress,
        (ack_type, positions): (AckType, Vec<Position>),
        apply: impl FnOnce(&mut Subscription) -> oneshot::Receiver<Result<(), AckError>>,
        reply: Reply<Result<(), AckError>>,
    ) {
        let (now, wall) = (self.now, self.wall);
        let Some(subscription) = self.subscription_of(address) else {
            let _ = reply.send(Err(AckError::ConsumerClosed));
            return;
        };
        let shared = subscription.is_shared();
        if shared && ack_type == AckType::Cumulative {
            let _ = reply.send(Err(AckError::NotAllowed));
            return;
        }
        // Rates count entries: the number of messages in an entry is not known here.
        let acked = positions.len() as u64;
        let mut answer = apply(subscription);
        subscription.acked.add(acked, 0, now);
        subscription.seen.acked = wall;
        if let Some(consumer) = subscription.consumers.get_mut(&address.key) {
            consumer.acked.add(acked, 0, now);
            consumer.seen.acked = wall;
        }
        if shared {
            let entries = unacked(subscription, positions);
            let event = Event::Acked { consumer: address.key, entries };
            self.drive(&address.subscription, event);
        }
        if reply.is_closed() {
            return;
        }
        match answer.try_recv() {
            Ok(result) => {
                let _ = reply.send(result);
            }
            Err(TryRecvError::Closed) => {
                let _ = reply.send(Err(AckError::ConsumerClosed));
            }
            Err(TryRecvError::Empty) => self.jobs.push(Box::pin(async move {
                let _ = reply.send(answer.await.unwrap_or(Err(AckError::ConsumerClosed)));
                Finished::Nothing
            })),
        }
    }

    pub(super) fn redeliver(
        &mut self,
        address: &ConsumerAddress,
        positions: Option<Vec<Position>>,
        epoch: Option<u64>,
    ) {
        let Some(subscription) = self.subscription_of(address) else { return };
        let first_unacked = subscription.first_unacked();
        let consumer = address.key;
        let event = Event::Redeliver { consumer, positions, epoch, first_unacked };
        self.drive(&address.subscription, event);
    }

    pub(super) fn last_message(
        &mut self,
        address: &ConsumerAddress,
        reply: Reply<Result<LastMessage, BrokerError>>,
    ) {
        let Some(subscription) = self.subscription_of(address) else {
            let _ = reply.send(Err(BrokerError::NotReady("the consumer is closed".to_owned())));
            return;
        };
        let cursor = subscription.cursor.clone();
        let consumer = subscription.consumers.get(&address.key);
        let reads_compacted = consumer.is_some_and(|consumer| consumer.options.read_compacted);
        let ledger = self.ledger.clone();
        self.jobs.push(Box::pin(async move {
            let found = ledger.last_entry(reads_compacted).await;
            let _ = reply.send(found.map_err(BrokerError::from).map(|last| LastMessage {
                position: last.map(|(position, _)| position),
                batch_size: last.and_then(|(_, size)| size),
                // Behind the last message there may be ends of transactions, which are acknowledged too.
                mark_delete: match last {
                    Some((last, _)) if !reads_compacted => cursor.mark_delete().min(last),
                    _ => cursor.mark_delete(),
                },
            }));
            Finished::Nothing
        }));
    }

    /// Removes a consumer if it is still connected; its unacknowledged messages go to others. A
    /// reader's subscription ends with its last consumer.
    pub(super) fn remove_consumer(
        &mut self,
        address: &ConsumerAddress,
    ) -> Option<Box<ConnectedConsumer>> {
        let subscription = self.subscription_of(address)?;
        let first_unacked = subscription.first_unacked();
        let removed = subscription.consumers.remove(&address.key);
        let ends = !subscription.durable
            && subscription.consumers.is_empty()
            && subscription.fenced.is_none();
        if ends {
            let identity = identity(subscription);
            self.reads.abort_of(&identity);
            self.subscriptions.remove(&address.subscription);
        } else {
            self.drive(&address.subscription, Event::Left { consumer: address.key, first_unacked });
        }
        let topic = &self.shared.name;
        tracing::debug!(%topic, subscription = %address.subscription, consumer = address.key.0, "consumer left");
        removed
    }

    /// Removes all consumers of a subscription and notifies all but `but_not`, which closed itself.
    pub(super) fn close_consumers(
        &mut self,
        name: &Arc<str>,
        reason: &CloseReason,
        but_not: Option<&ConsumerAddress>,
    ) {
        let Some(subscription) = self.subscriptions.get_mut(name) else { return };
        let first_unacked = subscription.first_unacked();
        for (key, consumer) in std::mem::take(&mut subscription.consumers) {
            if but_not.is_none_or(|address| address.key != key) {
                consumer.sink.closed(reason.clone());
            }
            self.drive(name, Event::Left { consumer: key, first_unacked });
        }
    }
}

/// Returns the messages still unacknowledged in each entry.
fn unacked(subscription: &Subscription, positions: Vec<Position>) -> Vec<(Position, u32)> {
    let open = |position| {
        let state = subscription.cursor.entry_state(position);
        (position, Subscription::remaining(&state, u32::MAX))
    };
    positions.into_iter().map(open).collect()
}
