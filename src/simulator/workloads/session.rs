//! A client connection of a workload: Seawall's Pulsar client with short time-outs. It gives up
//! instead of reconnecting, so each session has a single history.

use std::fmt::Display;
use std::time::Duration;

use super::WorkloadContext;
use crate::access::CredentialSource;
use crate::broker::SubscriptionType;
use crate::client::{
    ClientError, ClientOptions, Consumer, ConsumerOptions, Message, MessageId, OutgoingMessage,
    Producer, ProducerOptions, PulsarClient, SendError, SendTicket, StartPosition, Transaction,
};
use crate::domain::{Position, TransactionId};
use crate::runtime::sim::Note;
use crate::simulator::history::{DeliveryRecord, Place, Rewind, decode_body};
use crate::simulator::recorded_event::RecordedEvent;

/// Time-out of requests.
const OPERATION_LIMIT: Duration = Duration::from_secs(6);
/// Time after which a send without an answer counts as unknown.
const SEND_LIMIT: Duration = Duration::from_secs(15);

/// Returns the property that every subscription of the workloads has from its creation on.
pub fn property() -> (String, String) {
    ("made-by".to_owned(), "workload".to_owned())
}

/// Returns the options of a consumer that does not reconnect. A new subscription starts at the first message.
pub(super) fn consumer_options(
    subscription_type: SubscriptionType,
    receiver_queue: u32,
) -> ConsumerOptions {
    ConsumerOptions {
        subscription_type,
        start: StartPosition::Earliest,
        receiver_queue,
        subscription_properties: vec![property()],
        reconnect: false,
        ..ConsumerOptions::default()
    }
}

/// The end of a session. The history contains everything observed before.
#[derive(Debug, thiserror::Error)]
#[error("session ended: {reason}")]
pub struct SessionError {
    reason: String,
    /// True if the broker violated the protocol, which no fault excuses.
    pub is_violation: bool,
}

impl SessionError {
    pub fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), is_violation: false }
    }

    /// Returns the error for an answer that no fault excuses.
    pub fn violation(reason: impl Display) -> Self {
        Self { reason: reason.to_string(), is_violation: true }
    }
}

impl From<ClientError> for SessionError {
    fn from(error: ClientError) -> Self {
        let is_violation = matches!(&error, ClientError::Protocol(_) | ClientError::Unreadable(_));
        Self { reason: error.to_string(), is_violation }
    }
}

impl From<SendError> for SessionError {
    fn from(error: SendError) -> Self {
        let is_violation = matches!(&error, SendError::Violation(_));
        Self { reason: error.to_string(), is_violation }
    }
}

impl WorkloadContext {
    /// Records a delivery.
    pub fn delivered(&self, topic: &str, subscription: &str, session: u32, received: &Received) {
        self.history.lock().delivered(DeliveryRecord {
            topic: topic.to_owned(),
            subscription: subscription.to_owned(),
            session,
            number: decode_body(&received.message.payload),
            position: received.place,
            redeliveries: received.message.redelivery_count,
            at: self.stamp(),
        });
    }

    /// Records the end of a session. Its reason matters only if the broker violated the protocol.
    pub fn ended(&self, who: &str, session: Result<(), SessionError>) {
        self.history.lock().note(|| {
            let reason = match &session {
                Ok(()) => "closed".to_owned(),
                Err(error) => error.to_string(),
            };
            Note::from(RecordedEvent::SessionEnded).text(format!("{who}: {reason}"))
        });
        if let Err(error) = session {
            tracing::debug!(who, %error, "client session ended");
            if error.is_violation {
                self.history.lock().protocol_violations.push(format!("{who}: {error}"));
            }
        }
    }
}

pub struct WorkloadClient {
    client: PulsarClient,
    /// Receiver queue of its consumers, messages.
    receiver_queue: u32,
}

/// The pending outcome of a send.
pub struct Receipt(SendTicket);

/// The outcome of a send.
pub enum SendOutcome {
    Committed(Place),
    /// Definitely not stored.
    Rejected,
    /// Not sent: the broker had closed the producer, or the connection was lost.
    Closed,
}

/// A received message and its place.
pub struct Received {
    pub message: Message,
    pub place: Place,
}

/// Converts a message id.
pub fn place_of(id: MessageId) -> Place {
    let batch_index = id.batch_index.map_or(-1, |index| i32::try_from(index).unwrap_or(i32::MAX));
    Place { position: id.position, batch_index }
}

impl Received {
    /// Returns whether this is the last message of its batch, or not in a batch.
    pub fn is_last_of_entry(&self) -> bool {
        self.message.id.batch_index.is_none_or(|index| index + 1 >= self.message.id.batch_size)
    }
}

impl WorkloadClient {
    /// Connects to one of the run's brokers.
    pub async fn connect(context: &WorkloadContext) -> Result<Self, SessionError> {
        Self::connect_as(context, None).await
    }

    /// Connects to one of the run's brokers and logs in, if there is a token.
    pub async fn connect_as(
        context: &WorkloadContext,
        token: Option<CredentialSource>,
    ) -> Result<Self, SessionError> {
        let options = ClientOptions {
            token,
            operation_limit: OPERATION_LIMIT,
            keep_alive: Duration::from_secs(5),
            ..ClientOptions::default()
        };
        // Clients list the brokers in different orders.
        let mut brokers: Vec<&str> = context.broker.split(',').collect();
        let first = context.runtime.random.below(brokers.len() as u64) as usize;
        brokers.rotate_left(first);
        let brokers = brokers.join(",");
        let client = PulsarClient::connect(&context.runtime, &brokers, options).await?;
        Ok(Self { client, receiver_queue: context.plan.receiver_queue })
    }

    pub const fn pulsar(&self) -> &PulsarClient {
        &self.client
    }

    /// Returns the client itself, for workloads that choose their own options.
    pub fn into_inner(self) -> PulsarClient {
        self.client
    }

    pub async fn producer(
        &self,
        topic: &str,
        batch: u32,
    ) -> Result<WorkloadProducer, SessionError> {
        let options = ProducerOptions {
            batch_messages_max: batch as usize,
            linger: if batch > 1 { Duration::from_millis(20) } else { Duration::ZERO },
            send_limit: SEND_LIMIT,
            reconnect: false,
            ..ProducerOptions::default()
        };
        Ok(WorkloadProducer(self.client.producer(topic, options).await?))
    }

    /// Joins a subscription, which starts at the first message if it is new.
    pub async fn consumer(
        &self,
        topic: &str,
        subscription: &str,
        subscription_type: SubscriptionType,
    ) -> Result<WorkloadConsumer, SessionError> {
        self.consumer_from(topic, subscription, subscription_type, StartPosition::Earliest).await
    }

    /// Joins a subscription, which starts at `start` if it is new.
    pub async fn consumer_from(
        &self,
        topic: &str,
        subscription: &str,
        subscription_type: SubscriptionType,
        start: StartPosition,
    ) -> Result<WorkloadConsumer, SessionError> {
        let options =
            ConsumerOptions { start, ..consumer_options(subscription_type, self.receiver_queue) };
        Ok(WorkloadConsumer(self.client.consumer(topic, subscription, options).await?))
    }

    /// Begins a transaction, which is aborted after `timeout`.
    pub async fn begin_transaction(&self, timeout: Duration) -> Result<Transaction, SessionError> {
        Ok(self.client.begin_transaction(timeout).await?)
    }

    /// Opens a reader at the first message.
    pub async fn reader(&self, topic: &str) -> Result<WorkloadConsumer, SessionError> {
        self.open_reader(topic, false).await
    }

    /// Opens a reader that begins with the newest message of each key.
    pub async fn compacted_reader(&self, topic: &str) -> Result<WorkloadConsumer, SessionError> {
        self.open_reader(topic, true).await
    }

    async fn open_reader(
        &self,
        topic: &str,
        read_compacted: bool,
    ) -> Result<WorkloadConsumer, SessionError> {
        let options = ConsumerOptions {
            read_compacted,
            start: StartPosition::Earliest,
            durable: false,
            reconnect: false,
            ..ConsumerOptions::default()
        };
        Ok(WorkloadConsumer(self.client.consumer(topic, "reader", options).await?))
    }
}

pub struct WorkloadProducer(Producer);

impl WorkloadProducer {
    /// Returns the address of the broker that accepted the producer.
    pub fn broker(&self) -> String {
        self.0.broker().to_owned()
    }

    /// Sends a message without key and delay. The returned receipt resolves to its outcome.
    pub async fn send(&self, body: Vec<u8>) -> Result<Receipt, SessionError> {
        self.send_message(OutgoingMessage::new(body)).await
    }

    /// Sends a message. The returned receipt resolves to its outcome.
    pub async fn send_message(&self, message: OutgoingMessage) -> Result<Receipt, SessionError> {
        Ok(Receipt(self.0.send(message).await?))
    }

    /// Sends a message for a key.
    pub async fn send_keyed(&self, key: String, value: String) -> Result<Receipt, SessionError> {
        let message = OutgoingMessage { key: Some(key), ..OutgoingMessage::new(value) };
        Ok(Receipt(self.0.send(message).await?))
    }

    /// Sends a message in a transaction.
    pub async fn send_in(&self, id: TransactionId, body: Vec<u8>) -> Result<Receipt, SessionError> {
        let message = OutgoingMessage { transaction: Some(id), ..OutgoingMessage::new(body) };
        Ok(Receipt(self.0.send(message).await?))
    }

    pub async fn close(&self) -> Result<(), SessionError> {
        Ok(self.0.close().await?)
    }
}

impl Receipt {
    /// Waits for the outcome. Returns an error if it stays unknown.
    pub async fn outcome(self) -> Result<SendOutcome, SessionError> {
        match self.0.await {
            Ok(id) => Ok(SendOutcome::Committed(place_of(id))),
            Err(SendError::Rejected(ClientError::Closed)) => Ok(SendOutcome::Closed),
            Err(SendError::Rejected(_)) => Ok(SendOutcome::Rejected),
            Err(error) => Err(error.into()),
        }
    }
}

/// An open consumer or reader.
pub struct WorkloadConsumer(Consumer);

impl WorkloadConsumer {
    /// Returns the next message, or `None` if none arrived within `limit`.
    pub async fn receive(&mut self, limit: Duration) -> Result<Option<Received>, SessionError> {
        let message = self.0.receive(limit).await?;
        Ok(message.map(|message| Received { place: place_of(message.id), message }))
    }

    /// Sends an acknowledgement. The returned future completes with its receipt and does not block
    /// the consumer.
    pub fn acknowledge(
        &self,
        received: &Received,
    ) -> impl Future<Output = Result<(), SessionError>> + Send + use<> {
        let receipt = self.0.acknowledgement(&[received.message.id]);
        async move { Ok(receipt.await?) }
    }

    /// Acknowledges messages in a transaction and waits for the receipt.
    pub async fn acknowledge_in(
        &self,
        id: TransactionId,
        received: &[Received],
    ) -> Result<(), SessionError> {
        let ids: Vec<_> = received.iter().map(|one| one.message.id).collect();
        Ok(self.0.acknowledge_in(id, &ids).await?)
    }

    /// Acknowledges everything up to this message and waits for the receipt.
    pub async fn acknowledge_cumulative(&self, received: &Received) -> Result<(), SessionError> {
        Ok(self.0.acknowledge_cumulative(received.message.id).await?)
    }

    /// Requests redelivery of one message.
    pub fn redeliver(&self, received: &Received) {
        self.0.redeliver(&[received.message.id]);
    }

    /// Requests redelivery of everything unacknowledged.
    pub fn redeliver_all(&mut self) {
        self.0.redeliver_all();
    }

    /// Moves the subscription. The broker then disconnects its consumers.
    pub async fn seek(&mut self, to: Rewind) -> Result<(), SessionError> {
        let to = match to {
            Rewind::Earliest => StartPosition::Earliest,
            Rewind::To(position) => StartPosition::At(MessageId::entry(position)),
        };
        Ok(self.0.seek(to).await?)
    }

    /// Returns the place of the last message of the topic.
    pub async fn last_place(&self) -> Result<Option<Place>, SessionError> {
        Ok(self.0.last_message_id().await?.map(place_of))
    }

    /// Returns the last entry of the topic.
    pub async fn last_entry(&self) -> Result<Option<Position>, SessionError> {
        Ok(self.0.last_message_id().await?.map(|id| id.position))
    }

    /// Closes the consumer. The broker redelivers its unacknowledged messages to others.
    pub async fn close(self) {
        self.0.close().await;
    }
}
