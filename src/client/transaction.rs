//! Transactions of a client, and requests of a broker to other brokers about them.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::connection::refused;
use super::error::ClientError;
use super::options::ClientOptions;
use super::pulsar_client::{PulsarClient, unexpected};
use crate::access::CredentialSource;
use crate::broker::transaction::{Participant, PeerRequest, Peers, TransactionError};
use crate::domain::{TopicName, TransactionId};
use crate::pulsar_protocol::proto::{ServerError, TxnAction};
use crate::pulsar_protocol::{Command, proto};
use crate::runtime::Runtime;

/// The partitioned topic by which clients find the coordinators.
const COORDINATORS: &str = "persistent://pulsar/system/transaction_coordinator_assign";

/// An open transaction. Messages and acknowledgements name its id.
pub struct Transaction {
    client: PulsarClient,
    coordinator: TopicName,
    id: TransactionId,
}

/// Returns the result of a request: `(error, message)` of its answer.
fn result(error: Option<i32>, message: Option<String>) -> Result<(), ClientError> {
    error.map_or(Ok(()), |error| Err(refused(error, message.unwrap_or_default())))
}

impl PulsarClient {
    /// Begins a transaction, which is aborted after `timeout`.
    pub async fn begin_transaction(&self, timeout: Duration) -> Result<Transaction, ClientError> {
        let count = u64::from(self.partitions(COORDINATORS, true).await?.max(1));
        let number = self.next_id() % count;
        let coordinator = TopicName::parse(COORDINATORS)
            .map_err(|error| ClientError::Invalid(error.to_string()))?
            .with_partition(u32::try_from(number).unwrap_or(0));
        let begin = |request_id| {
            Command::NewTxn(proto::CommandNewTxn {
                request_id,
                txn_ttl_millis: u64::try_from(timeout.as_millis()).ok(),
                tc_id: Some(number),
            })
        };
        let Command::NewTxnResponse(answer) = self.ask_coordinator(&coordinator, begin).await?
        else {
            return Err(ClientError::Protocol("no answer to a new transaction".to_owned()));
        };
        let id = TransactionId::new(answer.txnid_most_bits(), answer.txnid_least_bits());
        Ok(Transaction { client: self.clone(), coordinator, id })
    }

    /// Asks a coordinator; looks it up again while it moves, within the deadline of an operation.
    async fn ask_coordinator(
        &self,
        coordinator: &TopicName,
        command: impl Fn(u64) -> Command,
    ) -> Result<Command, ClientError> {
        let clock = &self.runtime().clock;
        let give_up = clock.now() + self.options().operation_limit;
        let mut attempt = 0;
        loop {
            let asked = async {
                let connection = self.topic_connection(coordinator).await?;
                let answer = connection.request("a transaction", &command).await?;
                let (error, message) = match &answer {
                    Command::NewTxnResponse(one) => (one.error, &one.message),
                    Command::AddPartitionToTxnResponse(one) => (one.error, &one.message),
                    Command::AddSubscriptionToTxnResponse(one) => (one.error, &one.message),
                    Command::EndTxnResponse(one) => (one.error, &one.message),
                    other => return Err(unexpected(other)),
                };
                result(error, message.clone())?;
                Ok(answer)
            };
            match asked.await {
                Err(error) if is_moving(&error) && clock.now() < give_up => {
                    attempt += 1;
                    self.back_off(attempt).await;
                }
                answer => return answer,
            }
        }
    }
}

fn is_moving(error: &ClientError) -> bool {
    let is_lost = matches!(
        error,
        ClientError::Refused { code: ServerError::TransactionCoordinatorNotFound, .. }
    );
    is_lost || error.is_transient()
}

impl Transaction {
    pub const fn id(&self) -> TransactionId {
        self.id
    }

    /// Announces that messages of the transaction go to a topic without partitions or to a partition.
    /// Must succeed before the first is sent.
    pub async fn add_topic(&self, topic: &str) -> Result<(), ClientError> {
        let add = |request_id| {
            Command::AddPartitionToTxn(proto::CommandAddPartitionToTxn {
                request_id,
                txnid_least_bits: Some(self.id.number),
                txnid_most_bits: Some(self.id.coordinator),
                partitions: vec![topic.to_owned()],
            })
        };
        self.client.ask_coordinator(&self.coordinator, add).await.map(drop)
    }

    /// Announces that messages of a subscription are acknowledged in the transaction. Must succeed before
    /// the first is.
    pub async fn add_subscription(
        &self,
        topic: &str,
        subscription: &str,
    ) -> Result<(), ClientError> {
        let add = |request_id| {
            let (topic, subscription) = (topic.to_owned(), subscription.to_owned());
            Command::AddSubscriptionToTxn(proto::CommandAddSubscriptionToTxn {
                request_id,
                txnid_least_bits: Some(self.id.number),
                txnid_most_bits: Some(self.id.coordinator),
                subscription: vec![proto::Subscription { topic, subscription }],
            })
        };
        self.client.ask_coordinator(&self.coordinator, add).await.map(drop)
    }

    /// Commits the transaction. After an error that is no refusal, the outcome is unknown, and the call may
    /// be repeated.
    pub async fn commit(&self) -> Result<(), ClientError> {
        self.end(TxnAction::Commit).await
    }

    /// Aborts the transaction.
    pub async fn abort(&self) -> Result<(), ClientError> {
        self.end(TxnAction::Abort).await
    }

    async fn end(&self, action: TxnAction) -> Result<(), ClientError> {
        let end = |request_id| {
            Command::EndTxn(proto::CommandEndTxn {
                request_id,
                txnid_least_bits: Some(self.id.number),
                txnid_most_bits: Some(self.id.coordinator),
                txn_action: Some(action.into()),
            })
        };
        self.client.ask_coordinator(&self.coordinator, end).await.map(drop)
    }
}

/// A broker's connections to other brokers.
pub struct BrokerPeers {
    client: PulsarClient,
    /// A request was sent since the last rest.
    is_used: AtomicBool,
}

impl BrokerPeers {
    /// Creates the peers without connecting to any. `token` proves this broker to them.
    pub fn new(runtime: &Runtime, token: Option<CredentialSource>) -> Self {
        let options = ClientOptions { token, ..ClientOptions::default() };
        let client = PulsarClient::unconnected(runtime, options);
        Self { client, is_used: AtomicBool::new(false) }
    }
}

impl Peers for BrokerPeers {
    fn ask(
        &self,
        address: String,
        request: PeerRequest,
    ) -> BoxFuture<'static, Result<(), TransactionError>> {
        self.is_used.store(true, Ordering::Relaxed);
        let client = self.client.clone();
        Box::pin(async move {
            let asked = ask(&client, &address, request).await;
            asked.map_err(|error| match error {
                ClientError::Refused { code: ServerError::TransactionNotFound, .. } => {
                    TransactionError::NotFound(0)
                }
                ClientError::Refused { code: ServerError::NotAllowedError, message } => {
                    TransactionError::Invalid(message)
                }
                error => TransactionError::NotReady(error.to_string()),
            })
        })
    }

    fn call(&self, address: String, body: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        self.is_used.store(true, Ordering::Relaxed);
        let client = self.client.clone();
        let calling = async move {
            let call = |request_id| Command::PeerCall(proto::CommandPeerCall { request_id, body });
            match client.broker_connection(&address).await?.request("a peer", call).await? {
                Command::PeerCall(answer) => Ok(answer.body),
                other => Err(unexpected(&other)),
            }
        };
        Box::pin(async move { calling.await.map_err(|error| error.to_string()) })
    }

    fn rest(&self) -> BoxFuture<'static, ()> {
        let is_used = self.is_used.swap(false, Ordering::Relaxed);
        let client = self.client.clone();
        Box::pin(async move {
            if !is_used {
                client.close().await;
            }
        })
    }
}

fn end(request_id: u64, participant: Participant, id: TransactionId, action: i32) -> Command {
    let Participant { topic, subscription } = participant;
    let (txnid_least_bits, txnid_most_bits) = (Some(id.number), Some(id.coordinator));
    match subscription {
        None => Command::EndTxnOnPartition(proto::CommandEndTxnOnPartition {
            request_id,
            txnid_least_bits,
            txnid_most_bits,
            topic: Some(topic),
            txn_action: Some(action),
            ..Default::default()
        }),
        Some(subscription) => Command::EndTxnOnSubscription(proto::CommandEndTxnOnSubscription {
            request_id,
            txnid_least_bits,
            txnid_most_bits,
            subscription: Some(proto::Subscription { topic, subscription }),
            txn_action: Some(action),
            ..Default::default()
        }),
    }
}

fn join(request_id: u64, participant: Participant, id: TransactionId) -> Command {
    let Participant { topic, subscription } = participant;
    let (txnid_least_bits, txnid_most_bits) = (Some(id.number), Some(id.coordinator));
    match subscription {
        None => Command::AddPartitionToTxn(proto::CommandAddPartitionToTxn {
            request_id,
            txnid_least_bits,
            txnid_most_bits,
            partitions: vec![topic],
        }),
        Some(subscription) => Command::AddSubscriptionToTxn(proto::CommandAddSubscriptionToTxn {
            request_id,
            txnid_least_bits,
            txnid_most_bits,
            subscription: vec![proto::Subscription { topic, subscription }],
        }),
    }
}

async fn ask(
    client: &PulsarClient,
    address: &str,
    request: PeerRequest,
) -> Result<(), ClientError> {
    let connection = client.broker_connection(address).await?;
    let command = |request_id| match request {
        PeerRequest::End { participant, id, commits } => {
            let action = if commits { TxnAction::Commit } else { TxnAction::Abort };
            end(request_id, participant, id, action.into())
        }
        PeerRequest::Join { participant, id } => join(request_id, participant, id),
    };
    match connection.request("a transaction", command).await? {
        Command::EndTxnOnPartitionResponse(answer) => result(answer.error, answer.message),
        Command::EndTxnOnSubscriptionResponse(answer) => result(answer.error, answer.message),
        Command::AddSubscriptionToTxnResponse(answer) => result(answer.error, answer.message),
        Command::AddPartitionToTxnResponse(answer) => result(answer.error, answer.message),
        other => Err(unexpected(&other)),
    }
}
