//! A client that adds schemas at two brokers at the same moment, and reads their versions back.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures_util::future::join;
use serde_json::json;

use super::topic_client::TopicClient;
use crate::client::RawConnection;
use crate::pulsar_protocol::{Command, proto};
use crate::runtime::Random;
use crate::simulator::workloads::requests::{ask, connect_to_any, refused};
use crate::simulator::workloads::session::SessionError;

/// Different schemas. They are few, so that some are added again.
const SCHEMAS: u64 = 12;

pub(super) async fn race(client: &TopicClient, random: &Random) -> Result<(), SessionError> {
    let mut one = connect_to_any(&client.context).await?;
    let mut other = connect_to_any(&client.context).await?;
    loop {
        client.pause(random, 14_000).await;
        let added = join(add(client, &mut one, random), add(client, &mut other, random)).await;
        let (version, _) = (added.0?, added.1?);
        read(client, &mut other, version).await?;
    }
}

/// Adds a schema that is compatible with all others. Records and returns its version.
async fn add(
    client: &TopicClient,
    connection: &mut RawConnection,
    random: &Random,
) -> Result<Bytes, SessionError> {
    let name = format!("f{}", random.below(SCHEMAS));
    let fields = json!([{ "name": name, "type": "int", "default": 0 }]);
    let text = Bytes::from(json!({ "type": "record", "name": "R", "fields": fields }).to_string());
    let schema = proto::Schema {
        r#type: proto::schema::Type::Avro.into(),
        schema_data: text.clone(),
        ..Default::default()
    };
    let topic = client.feature.topic();
    let request = proto::CommandGetOrCreateSchema { topic, schema, ..Default::default() };
    match ask(connection, Command::GetOrCreateSchema(request)).await? {
        Command::GetOrCreateSchemaResponse(answer) if answer.error_code.is_none() => {
            let version = answer.schema_version.unwrap_or_default();
            client.record(|history| history.schemas.push((version.clone(), Some(text))));
            Ok(version)
        }
        other => Err(refused(&other)),
    }
}

/// Records the schema of a confirmed version, or that the broker denies it.
async fn read(
    client: &TopicClient,
    connection: &mut RawConnection,
    version: Bytes,
) -> Result<(), SessionError> {
    let (topic, schema_version) = (client.feature.topic(), Some(version.clone()));
    let request = proto::CommandGetSchema { topic, schema_version, ..Default::default() };
    let missing = i32::from(proto::ServerError::TopicNotFound);
    match ask(connection, Command::GetSchema(request)).await? {
        Command::GetSchemaResponse(answer) if answer.error_code.is_none_or(|it| it == missing) => {
            let text = answer.schema.map(|schema| schema.schema_data);
            client.record(|history| history.schemas.push((version, text)));
            Ok(())
        }
        other => Err(refused(&other)),
    }
}

/// Reads every confirmed version again.
pub(super) async fn read_all(client: &TopicClient) -> Result<(), SessionError> {
    let mut connection = connect_to_any(&client.context).await?;
    let versions: BTreeSet<Bytes> =
        client.record(|history| history.schemas.iter().map(|one| one.0.clone()).collect());
    for version in versions {
        read(client, &mut connection, version).await?;
    }
    Ok(())
}
