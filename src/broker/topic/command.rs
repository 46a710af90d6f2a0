//! Commands to a topic's task.

use std::sync::Arc;

use tokio::sync::oneshot;

use super::handle::{Consumer, Producer};
use crate::broker::dispatch::ConsumerKey;
use crate::broker::error::BrokerError;
use crate::broker::managed_ledger::LedgerEvent;
use crate::broker::messages::{
    AckError, AckRequest, AckType, ConsumerSink, InitialPosition, LastMessage, ProducerKey,
    ProducerOptions, ProducerSink, Publish, SeekTarget, SkipTo, SubscribeOptions, TransactionAck,
};
use crate::broker::quota::Place;
use crate::broker::stats::{ConsumerStats, TopicStats};
use crate::domain::{Position, TransactionId};

/// The receiver of an answer may be gone.
pub(super) type Reply<T> = oneshot::Sender<T>;

#[derive(Clone, Debug)]
pub(super) struct ConsumerAddress {
    pub(super) subscription: Arc<str>,
    pub(super) key: ConsumerKey,
}

pub(super) enum Command {
    /// Entries of a producer. Entries over the limit arrive without payload and are refused in
    /// order.
    Publish {
        producer: ProducerKey,
        entries: Vec<Publish>,
        admitted: bool,
    },
    /// An event for the write side of the managed ledger.
    Ledger(LedgerEvent),
    AddProducer(ProducerRequest),
    CloseProducer {
        producer: ProducerKey,
        reply: Option<Reply<()>>,
    },
    /// Stores the end of a transaction.
    EndTransaction {
        /// The subscription whose acknowledgements in it end; `None` for the messages in it.
        subscription: Option<String>,
        id: TransactionId,
        commits: bool,
        reply: Reply<Result<(), BrokerError>>,
    },
    OldTransactions(Reply<Vec<Old>>),
    Subscribe(SubscribeRequest),
    /// The number of new permits is kept in the consumer's handle.
    Flow(ConsumerAddress),
    Resume(ConsumerAddress),
    Acknowledge {
        consumer: ConsumerAddress,
        request: AckRequest,
        reply: Reply<Result<(), AckError>>,
    },
    /// Acknowledges messages in a transaction.
    AcknowledgeIn {
        consumer: ConsumerAddress,
        id: TransactionId,
        ack_type: AckType,
        acks: Vec<TransactionAck>,
        reply: Reply<Result<(), AckError>>,
    },
    Redeliver {
        consumer: ConsumerAddress,
        positions: Option<Vec<Position>>,
        epoch: Option<u64>,
    },
    Seek {
        consumer: ConsumerAddress,
        target: SeekTarget,
        reply: Reply<Result<(), BrokerError>>,
    },
    LastMessage {
        consumer: ConsumerAddress,
        reply: Reply<Result<LastMessage, BrokerError>>,
    },
    Unsubscribe {
        consumer: ConsumerAddress,
        force: bool,
        reply: Reply<Result<(), BrokerError>>,
    },
    CloseConsumer {
        consumer: ConsumerAddress,
        reply: Option<Reply<()>>,
    },
    ConsumerStats {
        consumer: ConsumerAddress,
        reply: Reply<ConsumerStats>,
    },
    Subscriptions(Reply<Vec<String>>),
    DeleteSubscription {
        name: String,
        force: bool,
        reply: Reply<Result<(), BrokerError>>,
    },
    /// A request of an administrator about a subscription.
    Administer {
        subscription: String,
        request: Administration,
        reply: Reply<Result<(), BrokerError>>,
    },
    /// Explains why a subscription receives nothing.
    Why(String, Reply<Result<String, BrokerError>>),
    Stats(Reply<TopicStats>),
    /// Checks whether the topic may be deleted.
    CheckUnused {
        force: bool,
        reply: Reply<Result<(), BrokerError>>,
    },
    Delete {
        force: bool,
        reply: Reply<Result<(), BrokerError>>,
    },
    Unload(Reply<()>),
    /// Closes the topic if another broker has taken it over.
    CloseIfDeposed(Reply<()>),
    Terminate(Reply<Last>),
}

/// A consumer waiting to join.
pub(super) struct SubscribeRequest {
    pub(super) options: SubscribeOptions,
    pub(super) sink: Arc<dyn ConsumerSink>,
    pub(super) place: Place,
    pub(super) reply: Reply<Result<Consumer, BrokerError>>,
}

/// A request of an administrator about one subscription.
pub(super) enum Administration {
    Create {
        initial: InitialPosition,
        properties: Vec<(String, String)>,
    },
    /// Creates the subscription at the first message kept, unless it exists. Policies may forbid it.
    Ensure,
    /// Moves the subscription in any direction, after closing its consumers.
    Reset(SeekTarget),
    /// Acknowledges entries. Consumers stay connected.
    Skip(SkipTo),
}

/// A transaction that has been open for long, and the subscription with acknowledgements in it; `None`
/// for messages.
pub(in crate::broker) type Old = (TransactionId, Option<String>);

/// The last message; `None` if there is none.
pub(super) type Last = Result<Option<Position>, BrokerError>;

/// A producer to be added.
pub(super) struct ProducerRequest {
    pub(super) options: ProducerOptions,
    pub(super) sink: Arc<dyn ProducerSink>,
    pub(super) place: Place,
    pub(super) reply: Reply<Result<Producer, BrokerError>>,
}
