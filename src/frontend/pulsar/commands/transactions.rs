//! Commands about transactions: of clients to a coordinator, and of a coordinator to the topics that
//! take part.

use std::sync::Arc;
use std::time::Duration;

use crate::access::Denied;
use crate::broker::BrokerError;
use crate::broker::transaction::{Participant, TransactionError};
use crate::domain::{Domain, TopicName, TransactionId};
use crate::frontend::pulsar::connection::{Connection, ConnectionEnd};
use crate::pulsar_protocol::{Command, proto};

use proto::{ServerError, TxnAction};

/// Returns the transaction that a command names, if it names one.
pub(super) const fn id(most: Option<u64>, least: Option<u64>) -> Option<TransactionId> {
    match (most, least) {
        (Some(coordinator), Some(number)) => Some(TransactionId::new(coordinator, number)),
        (Some(coordinator), None) => Some(TransactionId::new(coordinator, 0)),
        (None, Some(number)) => Some(TransactionId::new(0, number)),
        (None, None) => None,
    }
}

/// Returns code and message of a refused request. Clients that do not find the coordinator look it up
/// again and repeat the request.
fn refusal(error: &TransactionError) -> (ServerError, String) {
    let code = match error {
        TransactionError::NotFound(_) => ServerError::TransactionNotFound,
        TransactionError::Decided { .. } => ServerError::InvalidTxnStatus,
        TransactionError::TooMany(_) => ServerError::TooManyRequests,
        TransactionError::Invalid(_) | TransactionError::Foreign => ServerError::NotAllowedError,
        TransactionError::NotReady(_) => ServerError::TransactionCoordinatorNotFound,
    };
    (code, error.to_string())
}

/// Writes the use of another role's transaction to the audit log.
fn foreign(connection: &Connection, operation: &str, id: TransactionId) -> TransactionError {
    let error = TransactionError::Foreign;
    connection.audit_refusal(operation, &format!("transaction {id}"), &Denied(error.to_string()));
    error
}

/// Fails if another role began a transaction that this broker coordinates.
async fn authorize(
    connection: &Connection,
    operation: &str,
    id: TransactionId,
) -> Result<(), TransactionError> {
    match connection.broker.authorize_transaction(&connection.principal(), id).await {
        Err(TransactionError::Foreign) => Err(foreign(connection, operation, id)),
        result => result,
    }
}

/// Fails if a message or an acknowledgement names another role's transaction.
pub(super) fn authorize_use(
    connection: &Connection,
    operation: &str,
    id: Option<TransactionId>,
) -> Result<(), (ServerError, String)> {
    match id {
        Some(id) if !connection.broker.may_use_transaction(&connection.principal(), id) => {
            Err(refusal(&foreign(connection, operation, id)))
        }
        _ => Ok(()),
    }
}

/// Encodes an answer with the id of the transaction.
macro_rules! answer {
    ($response:ident, $message:ident, $request_id:expr, $id:expr, $result:expr) => {{
        let (error, message) = match $result {
            Ok(()) => (None, None),
            Err((code, message)) => (Some(code.into()), Some(message)),
        };
        Command::$response(proto::$message {
            request_id: $request_id,
            txnid_least_bits: Some($id.number),
            txnid_most_bits: Some($id.coordinator),
            error,
            message,
        })
    }};
}

/// Returns the answer to a command that the client may not send. `None` for commands of other kinds.
pub(super) fn refused(command: &Command, refusal: (ServerError, String)) -> Option<Command> {
    macro_rules! refuse {
        ($command:expr, $response:ident, $message:ident) => {{
            let id = TransactionId::new($command.txnid_most_bits(), $command.txnid_least_bits());
            answer!($response, $message, $command.request_id, id, Err(refusal))
        }};
    }
    Some(match command {
        Command::AddPartitionToTxn(command) => {
            refuse!(command, AddPartitionToTxnResponse, CommandAddPartitionToTxnResponse)
        }
        Command::AddSubscriptionToTxn(command) => {
            refuse!(command, AddSubscriptionToTxnResponse, CommandAddSubscriptionToTxnResponse)
        }
        Command::EndTxnOnPartition(command) => {
            refuse!(command, EndTxnOnPartitionResponse, CommandEndTxnOnPartitionResponse)
        }
        Command::EndTxnOnSubscription(command) => {
            refuse!(command, EndTxnOnSubscriptionResponse, CommandEndTxnOnSubscriptionResponse)
        }
        _ => return None,
    })
}

/// TC_CLIENT_CONNECT_REQUEST: succeeds at the broker that runs the coordinator.
pub(super) async fn connect(
    connection: &Arc<Connection>,
    command: proto::CommandTcClientConnectRequest,
) -> Result<(), ConnectionEnd> {
    let answering = Arc::clone(connection);
    connection
        .spawn_request("pulsar-coordinator", async move {
            let connected = answering.broker.connect_coordinator(command.tc_id).await;
            let refusal = connected.map_err(|error| refusal(&error)).err();
            let (error, message) = refusal.unzip();
            answering.answer(&Command::TcClientConnectResponse(
                proto::CommandTcClientConnectResponse {
                    request_id: command.request_id,
                    error: error.map(Into::into),
                    message,
                },
            ));
        })
        .await
}

/// NEW_TXN: answered with the id once the beginning is stored.
pub(super) async fn begin(
    connection: &Arc<Connection>,
    command: proto::CommandNewTxn,
) -> Result<(), ConnectionEnd> {
    let answering = Arc::clone(connection);
    connection
        .spawn_request("pulsar-transaction", async move {
            let timeout = Duration::from_millis(command.txn_ttl_millis());
            let begun = answering
                .broker
                .begin_transaction(command.tc_id(), timeout, &answering.principal())
                .await;
            let (id, result) = match begun {
                Ok(id) => (id, Ok(())),
                Err(error) => (TransactionId::new(command.tc_id(), 0), Err(refusal(&error))),
            };
            answering.answer(&answer!(
                NewTxnResponse,
                CommandNewTxnResponse,
                command.request_id,
                id,
                result
            ));
        })
        .await
}

/// Checks the names of topics and subscriptions, and returns them as participants.
fn participants(
    connection: &Connection,
    named: impl Iterator<Item = (String, Option<String>)>,
) -> Result<Vec<Participant>, TransactionError> {
    let name_bytes_max = connection.config.name_bytes_max;
    let check = |(topic, subscription): (String, Option<String>)| {
        let name = TopicName::parse(&topic);
        let name = name.map_err(|error| TransactionError::Invalid(error.to_string()))?;
        if name.domain() != Domain::Persistent {
            let reason = "only persistent topics take part in transactions".to_owned();
            return Err(TransactionError::Invalid(reason));
        }
        if subscription.as_ref().is_some_and(|name| name.len() > name_bytes_max) {
            let reason = "the subscription's name is too long".to_owned();
            return Err(TransactionError::Invalid(reason));
        }
        Ok(Participant { topic: name.to_string(), subscription })
    };
    named.map(check).collect()
}

/// Adds topics and subscriptions to a transaction.
async fn join(
    connection: &Connection,
    id: TransactionId,
    named: impl Iterator<Item = (String, Option<String>)>,
) -> Result<(), (ServerError, String)> {
    let joining = async {
        let participants = participants(connection, named)?;
        authorize(connection, "AddToTxn", id).await?;
        connection.broker.join_transaction(id, participants).await
    };
    let joined = joining.await;
    joined.map_err(|error| refusal(&error))
}

/// ADD_PARTITION_TO_TXN: answered once it is stored. Messages of the transaction may follow then.
pub(super) async fn add_topics(
    connection: &Arc<Connection>,
    command: proto::CommandAddPartitionToTxn,
) -> Result<(), ConnectionEnd> {
    let answering = Arc::clone(connection);
    connection
        .spawn_request("pulsar-transaction", async move {
            let id = TransactionId::new(command.txnid_most_bits(), command.txnid_least_bits());
            let topics = command.partitions.into_iter().map(|topic| (topic, None));
            let joined = join(&answering, id, topics).await;
            answering.answer(&answer!(
                AddPartitionToTxnResponse,
                CommandAddPartitionToTxnResponse,
                command.request_id,
                id,
                joined
            ));
        })
        .await
}

/// ADD_SUBSCRIPTION_TO_TXN: the same for acknowledgements.
pub(super) async fn add_subscriptions(
    connection: &Arc<Connection>,
    command: proto::CommandAddSubscriptionToTxn,
) -> Result<(), ConnectionEnd> {
    let answering = Arc::clone(connection);
    connection
        .spawn_request("pulsar-transaction", async move {
            let id = TransactionId::new(command.txnid_most_bits(), command.txnid_least_bits());
            let named = command.subscription.into_iter();
            let named = named.map(|one| (one.topic, Some(one.subscription)));
            let joined = join(&answering, id, named).await;
            answering.answer(&answer!(
                AddSubscriptionToTxnResponse,
                CommandAddSubscriptionToTxnResponse,
                command.request_id,
                id,
                joined
            ));
        })
        .await
}

/// Returns whether a command commits its transaction.
fn commits(action: Option<i32>) -> Result<bool, TransactionError> {
    let Some(Ok(action)) = action.map(TxnAction::try_from) else {
        let reason = "the request names neither commit nor abort".to_owned();
        return Err(TransactionError::Invalid(reason));
    };
    Ok(action == TxnAction::Commit)
}

/// END_TXN: commits or aborts everywhere.
pub(super) async fn end(
    connection: &Arc<Connection>,
    command: proto::CommandEndTxn,
) -> Result<(), ConnectionEnd> {
    let answering = Arc::clone(connection);
    connection
        .spawn_request("pulsar-transaction", async move {
            let id = TransactionId::new(command.txnid_most_bits(), command.txnid_least_bits());
            let ending = async {
                let commits = commits(command.txn_action)?;
                authorize(&answering, "EndTxn", id).await?;
                answering.broker.end_transaction(id, commits).await
            };
            let ended = ending.await;
            answering.answer(&answer!(
                EndTxnResponse,
                CommandEndTxnResponse,
                command.request_id,
                id,
                ended.map_err(|error| refusal(&error))
            ));
        })
        .await
}

async fn end_here(
    connection: &Connection,
    participant: Participant,
    id: TransactionId,
    action: Option<i32>,
) -> Result<(), (ServerError, String)> {
    let commits = commits(action).map_err(|error| refusal(&error))?;
    let ended = connection.broker.end_participant(&participant, id, commits).await;
    ended.map_err(|error: BrokerError| (ServerError::ServiceNotReady, error.to_string()))
}

/// END_TXN_ON_PARTITION: a coordinator on another broker ends a transaction in a topic served here.
pub(super) async fn end_in_topic(
    connection: &Arc<Connection>,
    command: proto::CommandEndTxnOnPartition,
) -> Result<(), ConnectionEnd> {
    let answering = Arc::clone(connection);
    connection
        .spawn_request("pulsar-transaction", async move {
            let id = TransactionId::new(command.txnid_most_bits(), command.txnid_least_bits());
            let topic = command.topic.unwrap_or_default();
            let participant = Participant { topic, subscription: None };
            let ended = end_here(&answering, participant, id, command.txn_action).await;
            answering.answer(&answer!(
                EndTxnOnPartitionResponse,
                CommandEndTxnOnPartitionResponse,
                command.request_id,
                id,
                ended
            ));
        })
        .await
}

/// END_TXN_ON_SUBSCRIPTION: the same for acknowledgements.
pub(super) async fn end_in_subscription(
    connection: &Arc<Connection>,
    command: proto::CommandEndTxnOnSubscription,
) -> Result<(), ConnectionEnd> {
    let answering = Arc::clone(connection);
    connection
        .spawn_request("pulsar-transaction", async move {
            let id = TransactionId::new(command.txnid_most_bits(), command.txnid_least_bits());
            let named = command.subscription.unwrap_or_default();
            let participant =
                Participant { topic: named.topic, subscription: Some(named.subscription) };
            let ended = end_here(&answering, participant, id, command.txn_action).await;
            answering.answer(&answer!(
                EndTxnOnSubscriptionResponse,
                CommandEndTxnOnSubscriptionResponse,
                command.request_id,
                id,
                ended
            ));
        })
        .await
}
