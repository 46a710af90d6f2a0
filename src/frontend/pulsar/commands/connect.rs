//! CONNECT and AUTH_RESPONSE: the handshake and the renewal of credentials.

use std::sync::Arc;

use crate::access::LoginError;
use crate::frontend::pulsar::connection::{Connection, ConnectionEnd, Sent};
use crate::frontend::pulsar::relay::Relays;
use crate::frontend::pulsar::tunnel::Tunnel;
use crate::pulsar_protocol::{Command, proto};

/// The supported protocol version.
const PROTOCOL_VERSION: i32 = 20;
/// The maximum length of a client's version string kept for statistics, in characters.
const CLIENT_VERSION_MAX: usize = 256;

/// The answer to a failed login. The reason would help to guess credentials, so it stays in the log.
const NOT_LOGGED_IN: &str = "Unable to authenticate";
/// The beginning of the versions of the C++ client, and of those for Python and Node.js built on it.
const CPP_CLIENT: &str = "Pulsar-CPP";

/// The use of a connection after CONNECT.
pub(in crate::frontend::pulsar) enum Handshake {
    /// This broker serves the client, with relays if it may ask for topics of other brokers.
    Served(Option<Box<Relays>>),
    /// Another broker answers the client.
    Tunnel(Tunnel),
    /// The login failed. The connection ends after [`refuse_request`] has answered the next command.
    Refused(ConnectionEnd),
}

/// CONNECT: logs the client in.
pub(in crate::frontend::pulsar) async fn handle(
    connection: &Arc<Connection>,
    command: proto::CommandConnect,
) -> Result<Handshake, ConnectionEnd> {
    let protocol_version = command.protocol_version().clamp(0, PROTOCOL_VERSION);
    let version = command.client_version.chars().take(CLIENT_VERSION_MAX).collect();
    connection.set_client_version(version);
    let flags = command.feature_flags.as_ref();
    let can_refresh = flags.is_some_and(|flags| flags.supports_auth_refresh());
    let method = command.auth_method_name().to_owned();
    let sent = Sent { method, data: command.auth_data.clone().unwrap_or_default() };
    let origin = connection.note_origin(&command);
    let logged_in = match command.original_principal.as_deref() {
        _ if origin.is_err() => origin,
        None | Some("") => connection.log_in(sent, can_refresh).await,
        Some(_) if !connection.broker.gate().is_enabled() => {
            connection.log_in(sent, can_refresh).await
        }
        // The client behind a proxy would have the rights of the proxy.
        Some(_) => Err(LoginError("proxies that speak for their clients are not supported".into())),
    };
    if let Err(error) = logged_in {
        let end = ConnectionEnd::LoggedOut(error.to_string());
        // This client takes any other answer for a network error, and repeats until its time is over.
        if command.client_version.starts_with(CPP_CLIENT) {
            connection.answer(&connected(connection, protocol_version));
            return Ok(Handshake::Refused(end));
        }
        let reason = NOT_LOGGED_IN.to_owned();
        connection.outbox.error(u64::MAX, proto::ServerError::AuthenticationError, reason);
        return Err(end);
    }
    let relays = Relays::new(connection, &command).map(Box::new);
    match Tunnel::open(connection, command).await {
        Ok(None) => {}
        Ok(Some(tunnel)) => return Ok(Handshake::Tunnel(tunnel)),
        Err(reason) => {
            let code = proto::ServerError::ServiceNotReady;
            connection.outbox.error(u64::MAX, code, reason.clone());
            return Err(ConnectionEnd::NoTunnel(reason));
        }
    }
    connection.answer(&connected(connection, protocol_version));
    Ok(Handshake::Served(relays))
}

/// Answers the first request of a client whose login failed.
pub(in crate::frontend::pulsar) fn refuse_request(connection: &Connection, command: &Command) {
    let refusal = (proto::ServerError::AuthenticationError, NOT_LOGGED_IN.to_owned());
    super::access::refuse(connection, command, refusal);
}

fn connected(connection: &Connection, protocol_version: i32) -> Command {
    let max = i32::try_from(connection.config.message_bytes_max).unwrap_or(i32::MAX);
    Command::Connected(proto::CommandConnected {
        server_version: concat!("Seawall-", env!("CARGO_PKG_VERSION")).to_owned(),
        protocol_version: Some(protocol_version),
        max_message_size: Some(max),
        feature_flags: Some(proto::FeatureFlags {
            supports_topic_watchers: Some(true),
            supports_get_partitioned_metadata_without_auto_creation: Some(true),
            ..Default::default()
        }),
    })
}

/// AUTH_RESPONSE: fresh credentials, after the broker asked for them.
pub(super) async fn refresh(
    connection: &Arc<Connection>,
    command: proto::CommandAuthResponse,
) -> Result<(), ConnectionEnd> {
    let sent = command.response.unwrap_or_default();
    let method = sent.auth_method_name.unwrap_or_default();
    connection.refresh(Sent { method, data: sent.auth_data.unwrap_or_default() }).await
}
