//! Requests that Seawall's client does not offer: raw Pulsar commands, and calls of the admin interface.

use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, header};

use super::WorkloadContext;
use super::session::SessionError;
use crate::client::{ClientError, PulsarClient, RawConnection};
use crate::connection::exchange;
use crate::pulsar_protocol::{Command, proto};
use crate::simulator::plan::HTTP_PORT;

/// Time after which a client stops waiting for an answer.
const REQUEST_LIMIT: Duration = Duration::from_secs(6);
const BODY_BYTES_MAX: usize = 64 * 1024;

/// Connects to the broker at `host:port`.
pub async fn connect(
    context: &WorkloadContext,
    broker: &str,
) -> Result<RawConnection, ClientError> {
    let mut connection = RawConnection::connect(&context.runtime, broker, REQUEST_LIMIT).await?;
    connection.handshake().await?;
    Ok(connection)
}

pub(super) async fn connect_to_any(
    context: &WorkloadContext,
) -> Result<RawConnection, ClientError> {
    let brokers: Vec<&str> = context.broker.split(',').collect();
    connect(context, brokers[context.runtime.random.below(brokers.len() as u64) as usize]).await
}

/// Returns the next command, and answers pings on the way.
pub async fn receive(connection: &mut RawConnection) -> Result<Command, ClientError> {
    loop {
        match connection.next_command().await? {
            Command::Ping(_) => {
                connection.send_command(&Command::Pong(proto::CommandPong {})).await?
            }
            command => return Ok(command),
        }
    }
}

/// Sends a command and returns the next one that arrives.
pub async fn ask(connection: &mut RawConnection, command: Command) -> Result<Command, ClientError> {
    connection.send_command(&command).await?;
    receive(connection).await
}

/// Returns the end of a session that got another answer than it needs.
pub(super) fn refused(answer: &Command) -> SessionError {
    SessionError::new(format!("the broker says {answer:?}"))
}

/// Calls the admin interface of a topic's owner; `rest` follows the topic's path. Returns the body of a
/// success. After an error the outcome is unknown.
pub async fn administer(
    context: &WorkloadContext,
    pulsar: &PulsarClient,
    method: Method,
    topic: &str,
    rest: &str,
) -> Result<Bytes, SessionError> {
    let owner = pulsar.lookup(topic).await?;
    let host = owner.split(':').next().unwrap_or_default();
    let path = format!("/admin/v2/{}{rest}", topic.replace("://", "/"));
    call_admin(context, host, method, &path, REQUEST_LIMIT).await
}

/// Sends a request without a body to the HTTP port of a node. Returns the body of a success.
pub async fn call_admin(
    context: &WorkloadContext,
    host: &str,
    method: Method,
    path: &str,
    limit: Duration,
) -> Result<Bytes, SessionError> {
    let address = format!("{host}:{HTTP_PORT}");
    let failed = |reason: String| SessionError::new(format!("{method} {path}: {reason}"));
    let request = Request::builder().method(&method).uri(path).header(header::HOST, &address);
    let request = request.body(Bytes::new()).map_err(|error| failed(error.to_string()))?;
    let runtime = &context.runtime;
    let asking = exchange(&runtime.network, &address, request, BODY_BYTES_MAX);
    match runtime.clock.timeout(limit, asking).await {
        Ok(Ok(response)) if response.status().is_success() => Ok(response.into_body()),
        Ok(Ok(response)) => Err(failed(format!("{} {:?}", response.status(), response.body()))),
        Ok(Err(reason)) => Err(failed(reason)),
        Err(elapsed) => Err(failed(elapsed.to_string())),
    }
}
