//! The rights that each command needs.

use std::sync::Arc;

use super::{schema, topics, transactions};
use crate::access::{Denied, Resource, Right};
use crate::broker::BrokerError;
use crate::domain::{NamespaceName, TopicName};
use crate::frontend::pulsar::connection::Connection;
use crate::frontend::pulsar::error_map;
use crate::pulsar_protocol::{Command, proto::ServerError};

/// Returns the rights that a command needs. Names that cannot be parsed need none: the handler refuses
/// them.
fn needs(command: &Command) -> Vec<(Right, Resource)> {
    let topic = |right, name: &str| {
        let object = TopicName::parse(name).map(Resource::Topic);
        object.map(|object| (right, object)).into_iter().collect()
    };
    let subscription = |topic: &str, name: &str| {
        let object =
            TopicName::parse(topic).map(|topic| Resource::Subscription(topic, name.to_owned()));
        object.map(|object| (Right::Consume, object)).into_iter().collect::<Vec<_>>()
    };
    let namespace = |name: &str| {
        let object = NamespaceName::parse(name).map(Resource::Namespace);
        object.map(|object| (Right::Use, object)).into_iter().collect()
    };
    match command {
        Command::Lookup(command) => topic(Right::Use, &command.topic),
        Command::PartitionedMetadata(command) => topic(Right::Use, &command.topic),
        Command::GetSchema(command) => topic(Right::Use, &command.topic),
        Command::GetOrCreateSchema(command) => topic(Right::Produce, &command.topic),
        Command::GetTopicsOfNamespace(command) => namespace(&command.namespace),
        Command::WatchTopicList(command) => namespace(&command.namespace),
        Command::Producer(command) => {
            let mut needs = topic(Right::Produce, &command.topic);
            let name = command.initial_subscription_name.as_ref();
            // Go clients send an empty name if there is none.
            if let Some(name) = name.filter(|name| !name.is_empty()) {
                needs.extend(subscription(&command.topic, name));
            }
            needs
        }
        Command::Subscribe(command) => subscription(&command.topic, &command.subscription),
        Command::AddPartitionToTxn(command) => {
            command.partitions.iter().flat_map(|name| topic(Right::Produce, name)).collect()
        }
        Command::AddSubscriptionToTxn(command) => {
            let all = command.subscription.iter();
            all.flat_map(|one| subscription(&one.topic, &one.subscription)).collect()
        }
        // Only brokers send these.
        Command::PeerCall(_) | Command::EndTxnOnPartition(_) | Command::EndTxnOnSubscription(_) => {
            vec![(Right::Operate, Resource::Cluster)]
        }
        // The coordinator checks who began the transaction.
        Command::TcClientConnectRequest(_) | Command::NewTxn(_) | Command::EndTxn(_) => Vec::new(),
        // These are about the connection, or about a producer or consumer that was checked when it was
        // opened and is checked again from time to time.
        Command::Connect(_)
        | Command::AuthResponse(_)
        | Command::Ping(_)
        | Command::Pong(_)
        | Command::Send(_)
        | Command::CloseProducer(_)
        | Command::Ack(_)
        | Command::Flow(_)
        | Command::RedeliverUnacknowledgedMessages(_)
        | Command::Seek(_)
        | Command::GetLastMessageId(_)
        | Command::ConsumerStats(_)
        | Command::Unsubscribe(_)
        | Command::CloseConsumer(_)
        | Command::WatchTopicListClose(_) => Vec::new(),
        // Only clients receive these.
        Command::Connected(_)
        | Command::SendReceipt(_)
        | Command::SendError(_)
        | Command::Message(_)
        | Command::Success(_)
        | Command::Error(_)
        | Command::ProducerSuccess(_)
        | Command::PartitionedMetadataResponse(_)
        | Command::LookupResponse(_)
        | Command::ConsumerStatsResponse(_)
        | Command::ReachedEndOfTopic(_)
        | Command::GetLastMessageIdResponse(_)
        | Command::ActiveConsumerChange(_)
        | Command::GetTopicsOfNamespaceResponse(_)
        | Command::GetSchemaResponse(_)
        | Command::AuthChallenge(_)
        | Command::AckResponse(_)
        | Command::GetOrCreateSchemaResponse(_)
        | Command::NewTxnResponse(_)
        | Command::AddPartitionToTxnResponse(_)
        | Command::AddSubscriptionToTxnResponse(_)
        | Command::EndTxnResponse(_)
        | Command::EndTxnOnPartitionResponse(_)
        | Command::EndTxnOnSubscriptionResponse(_)
        | Command::TcClientConnectResponse(_)
        | Command::WatchTopicListSuccess(_)
        | Command::WatchTopicUpdate(_)
        | Command::TopicMigrated(_) => Vec::new(),
    }
}

const fn is_between_brokers(command: &Command) -> bool {
    matches!(
        command,
        Command::AddPartitionToTxn(_)
            | Command::AddSubscriptionToTxn(_)
            | Command::EndTxnOnPartition(_)
            | Command::EndTxnOnSubscription(_)
            | Command::PeerCall(_)
    )
}

/// Returns whether the client may send a command. If not, the command is answered.
pub(super) async fn admit(connection: &Arc<Connection>, command: &Command) -> bool {
    if !connection.broker.gate().is_enabled() {
        return true;
    }
    let needs = needs(command);
    let is_node = connection.principal().purpose().is_some();
    if is_node && !needs.is_empty() && !is_between_brokers(command) {
        let reason = "a node's token is for transactions only".to_owned();
        refuse(connection, command, (ServerError::AuthorizationError, reason));
        return false;
    }
    let check =
        |(right, object): &(Right, Resource)| connection.authorize(command.name(), *right, object);
    let Err(Denied(reason)) = needs.iter().try_for_each(check) else { return true };
    let mut refusal = (ServerError::AuthorizationError, reason);
    // As in Pulsar, nobody has rights in a namespace that does not exist, and clients learn which of the
    // two it is.
    if let Some(namespace) = needs.first().and_then(|(_, object)| object.namespace())
        && let Err(error @ BrokerError::NamespaceNotFound(_)) =
            connection.broker.require_namespace(namespace).await
    {
        refusal = (error_map::of_broker(&error), error.to_string());
    }
    refuse(connection, command, refusal);
    false
}

/// Answers a command with an error in the form that its clients expect.
pub(super) fn refuse(
    connection: &Connection,
    command: &Command,
    (code, reason): (ServerError, String),
) {
    let request_id = match command {
        Command::Lookup(command) => {
            return connection.answer(&topics::lookup_failed(command.request_id, code, reason));
        }
        Command::PartitionedMetadata(command) => {
            return connection.answer(&topics::partitions_failed(command.request_id, code, reason));
        }
        Command::GetSchema(command) => {
            let refused = Err((code, reason));
            return connection.answer(&schema::get_response(command.request_id, refused));
        }
        Command::GetOrCreateSchema(command) => {
            let refused = Err((code, reason));
            return connection.answer(&schema::add_response(command.request_id, refused));
        }
        Command::PeerCall(command) => command.request_id,
        Command::Producer(command) => command.request_id,
        Command::Subscribe(command) => command.request_id,
        Command::GetTopicsOfNamespace(command) => command.request_id,
        Command::WatchTopicList(command) => command.request_id,
        other => {
            if let Some(answer) = transactions::refused(other, (code, reason)) {
                connection.answer(&answer);
            }
            return;
        }
    };
    connection.outbox.error(request_id, code, reason);
}
