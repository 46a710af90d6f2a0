//! PRODUCER: opens a producer.

use bytes::Bytes;

use std::sync::Arc;

use super::schema;
use crate::access::{Denied, Resource, Right};
use crate::broker::{AccessMode, BrokerError, Producer, ProducerOptions};
use crate::domain::TopicName;
use crate::frontend::pulsar::connection::{
    BeginError, Connection, ConnectionEnd, OpenProducer, PublishSink,
};
use crate::pulsar_protocol::{Command, proto};
use crate::reached;

use proto::{ProducerAccessMode, ServerError};

pub(super) async fn handle(
    connection: &Arc<Connection>,
    command: proto::CommandProducer,
) -> Result<(), ConnectionEnd> {
    let request_id = command.request_id;
    let name = match connection.topic_name(&command.topic) {
        Ok(name) => name,
        Err(error) => {
            connection.refuse_name(request_id, &error);
            return Ok(());
        }
    };
    let name_max = connection.config.name_bytes_max;
    if command.producer_name().len() > name_max {
        let reason = "the producer's name is too long".to_owned();
        connection.outbox.error(request_id, ServerError::NotAllowedError, reason);
        return Ok(());
    }
    let begun = connection.handles.producers().begin(command.producer_id);
    let generation = match begun {
        Ok(generation) => generation,
        Err(BeginError::Open(open)) => {
            open.sink.announce(&success(request_id, &open.producer, open.schema_version));
            return Ok(());
        }
        Err(BeginError::Pending) => {
            let reason = "the producer is being opened or closed".to_owned();
            connection.outbox.error(request_id, ServerError::ServiceNotReady, reason);
            return Ok(());
        }
        Err(BeginError::Refused) => {
            let reason = "too many producers on this connection".to_owned();
            connection.outbox.error(request_id, ServerError::NotAllowedError, reason);
            return Ok(());
        }
    };
    let opening = Arc::clone(connection);
    let is_patient = command.producer_access_mode() == ProducerAccessMode::WaitForExclusive;
    let work = async move { open(&opening, &name, command, generation).await };
    if is_patient {
        // May wait for days, and must not keep other requests from being read meanwhile. The number
        // of producers is limited.
        connection.runtime.tasks.spawn("pulsar-producer", work);
        return Ok(());
    }
    connection.spawn_request("pulsar-producer", work).await
}

async fn open(
    connection: &Arc<Connection>,
    name: &TopicName,
    command: proto::CommandProducer,
    generation: u64,
) {
    let (id, request_id) = (command.producer_id, command.request_id);
    let sink = Arc::new(PublishSink::new(
        (id, request_id),
        generation,
        connection.outbox.clone(),
        Arc::clone(&connection.in_flight),
        Arc::clone(&connection.handles),
        connection.runtime.tasks.clone(),
        &connection.facts().client_version,
    ));
    let given_up = connection.handles.producers().given_up(id, generation);
    let added = tokio::select! {
        biased;
        () = given_up.triggered() => Err(BrokerError::NotReady("the producer was closed".to_owned())),
        added = add(connection, name, command, Arc::clone(&sink)) => added,
    };
    let (producer, schema_version) = match added {
        Ok(added) => added,
        Err(error) => {
            connection.handles.producers().remove_generation(id, generation);
            connection.refuse(request_id, &error);
            return;
        }
    };
    // It may have waited for long, and only open producers are checked again.
    let topic = Resource::Topic(producer.topic().clone());
    if let Err(Denied(reason)) = connection.authorize("Producer", Right::Produce, &topic) {
        connection.handles.producers().remove_generation(id, generation);
        connection.outbox.error(request_id, ServerError::AuthorizationError, reason);
        return producer.close().await;
    }
    let answer = success(request_id, &producer, schema_version);
    let open = OpenProducer { producer: producer.clone(), sink: Arc::clone(&sink), schema_version };
    if !connection.handles.producers().open(id, generation, open) {
        reached!("pulsar producer: closed while it was being opened");
        producer.close().await;
    } else if sink.announce(&answer) {
        return;
    } else {
        connection.handles.producers().remove_generation(id, generation);
    }
    let reason = "the producer was closed meanwhile".to_owned();
    connection.outbox.error(request_id, ServerError::ServiceNotReady, reason);
}

async fn add(
    connection: &Arc<Connection>,
    name: &TopicName,
    mut command: proto::CommandProducer,
    sink: Arc<PublishSink>,
) -> Result<(Producer, Option<u64>), BrokerError> {
    let schema = schema::of_wire(command.schema.take())?;
    let topic = connection.broker.topic(name, true).await?;
    let (schemas, rules) = (connection.broker.schemas(), connection.broker.schema_rules(name));
    let schema_version = schemas.version_for_producer(name, schema.as_ref(), rules).await?;
    // Dead letter topics get a subscription before their first message, so none is trimmed unread.
    if let Some(name) = command.initial_subscription_name.as_deref().filter(|name| !name.is_empty())
    {
        topic.ensure_subscription(name).await?;
    }
    let access = match command.producer_access_mode() {
        ProducerAccessMode::Shared => AccessMode::Shared,
        ProducerAccessMode::Exclusive => AccessMode::Exclusive,
        ProducerAccessMode::WaitForExclusive => AccessMode::WaitForExclusive,
        ProducerAccessMode::ExclusiveWithFencing => AccessMode::ExclusiveWithFencing,
    };
    let options = ProducerOptions {
        producer_id: command.producer_id,
        // Clients send an empty name to let the broker choose one.
        name: command.producer_name.filter(|name| !name.is_empty()),
        epoch: command.epoch.unwrap_or(0),
        access,
        topic_epoch: command.topic_epoch,
        encrypts: command.encrypted.unwrap_or(false),
        metadata: super::message_id::pairs(command.metadata),
        connection: connection.facts(),
    };
    Ok((topic.add_producer(options, sink).await?, schema_version))
}

fn success(request_id: u64, producer: &Producer, schema_version: Option<u64>) -> Command {
    Command::ProducerSuccess(proto::CommandProducerSuccess {
        request_id,
        producer_name: producer.name().to_owned(),
        last_sequence_id: Some(producer.last_stored().map_or(-1, |last| last as i64)),
        // Empty without a schema. Java clients before 4.2 refuse an answer without this field.
        schema_version: Some(schema_version.map_or_else(Bytes::new, schema::version_bytes)),
        topic_epoch: producer.topic_epoch(),
        producer_ready: Some(true),
    })
}

/// CLOSE_PRODUCER: receipts of pending publishes are sent first. Closing an unknown producer
/// succeeds.
pub(super) async fn close(
    connection: &Arc<Connection>,
    command: &proto::CommandCloseProducer,
) -> Result<(), ConnectionEnd> {
    let request_id = command.request_id;
    let removed = connection.handles.producers().remove(command.producer_id);
    let Some(open) = removed else {
        connection.outbox.success(request_id);
        return Ok(());
    };
    // The Go and C++ clients may have sends in transit when they close.
    connection.handles.retire_producer(command.producer_id);
    open.sink.leave();
    let closing = Arc::clone(connection);
    connection
        .spawn_request("pulsar-close-producer", async move {
            open.producer.close().await;
            closing.outbox.success(request_id);
        })
        .await
}
