//! Handlers of client commands, one file for each group of commands. A handler decodes
//! the request, calls the broker and encodes the result.

mod access;
mod ack;
mod connect;
mod consumer;
mod message_id;
mod peer_call;
mod producer;
mod schema;
mod send;
mod subscribe;
mod topic_list;
mod topics;
mod transactions;

use std::sync::Arc;

use super::connection::{Connection, ConnectionEnd, PublishBatches};
use crate::pulsar_protocol::{Command, proto};

pub(super) use connect::{Handshake, handle as connect, refuse_request};
pub(super) use send::handle as send;

/// Calls the handler of a command other than CONNECT and SEND. An error ends the connection.
pub(super) async fn dispatch(
    connection: &Arc<Connection>,
    command: Command,
    batches: &mut PublishBatches,
) -> Result<(), ConnectionEnd> {
    if !access::admit(connection, &command).await {
        return Ok(());
    }
    match command {
        Command::Ack(command) => ack::handle(connection, command).await,
        Command::Flow(command) => {
            consumer::flow(connection, &command);
            Ok(())
        }
        Command::Ping(_) => {
            connection.answer(&Command::Pong(proto::CommandPong {}));
            Ok(())
        }
        Command::Pong(_) => Ok(()),
        Command::AuthResponse(command) => connect::refresh(connection, command).await,
        Command::PartitionedMetadata(command) => topics::partitions(connection, command).await,
        Command::Lookup(command) => topics::lookup(connection, &command).await,
        Command::Producer(command) => producer::handle(connection, command).await,
        Command::CloseProducer(command) => {
            batches.publish();
            producer::close(connection, &command).await
        }
        Command::Subscribe(command) => subscribe::handle(connection, command).await,
        Command::CloseConsumer(command) => consumer::close(connection, &command).await,
        Command::Unsubscribe(command) => consumer::unsubscribe(connection, &command).await,
        Command::RedeliverUnacknowledgedMessages(command) => {
            consumer::redeliver(connection, &command);
            Ok(())
        }
        Command::Seek(command) => consumer::seek(connection, &command).await,
        Command::GetLastMessageId(command) => consumer::last_message_id(connection, &command).await,
        Command::ConsumerStats(command) => consumer::stats(connection, &command).await,
        Command::GetTopicsOfNamespace(command) => topic_list::get(connection, command).await,
        Command::GetSchema(command) => schema::get(connection, command).await,
        Command::GetOrCreateSchema(command) => schema::get_or_create(connection, command).await,
        Command::WatchTopicList(command) => {
            topic_list::watch(connection, command);
            Ok(())
        }
        Command::WatchTopicListClose(command) => {
            topic_list::close(connection, &command);
            Ok(())
        }
        Command::TcClientConnectRequest(command) => {
            transactions::connect(connection, command).await
        }
        Command::NewTxn(command) => transactions::begin(connection, command).await,
        Command::AddPartitionToTxn(command) => transactions::add_topics(connection, command).await,
        Command::AddSubscriptionToTxn(command) => {
            transactions::add_subscriptions(connection, command).await
        }
        Command::EndTxn(command) => transactions::end(connection, command).await,
        Command::EndTxnOnPartition(command) => {
            transactions::end_in_topic(connection, command).await
        }
        Command::EndTxnOnSubscription(command) => {
            transactions::end_in_subscription(connection, command).await
        }
        Command::PeerCall(command) => peer_call::handle(connection, command).await,
        other => Err(ConnectionEnd::Unexpected(other.name())),
    }
}
