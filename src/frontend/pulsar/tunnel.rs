//! Tunnels: a client that cannot reach the broker of its topic names it in CONNECT, and the broker that it
//! can reach passes the bytes on. The other broker checks the client's credentials, too.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf};

use super::connection::{Connection, ConnectionEnd};
use crate::access::Denied;
use crate::connection::{ReceiveBuffer, Use};
use crate::pulsar_protocol::{Command, encode_command, proto};
use crate::reached;
use crate::runtime::ByteStream;

/// The deadline for finding the broker and connecting to it.
const OPEN_LIMIT: Duration = Duration::from_secs(10);
/// The maximum length of a broker's address in the logs, in characters.
const ADDRESS_MAX: usize = 256;
/// A receive buffer is replaced by a small one after a read of less than this. Most tunnels are idle.
const SMALL_READ: usize = 4 * 1024;

/// A connection to another broker for one client.
pub(super) struct Tunnel(ByteStream);

impl Tunnel {
    /// Connects to the broker that a client names in CONNECT, and passes CONNECT on. Returns `None` if that
    /// is this broker. Only registered brokers are connected to.
    pub(super) async fn open(
        connection: &Connection,
        mut command: proto::CommandConnect,
    ) -> Result<Option<Self>, String> {
        let target = match command.proxy_to_broker_url.take() {
            Some(target) if !target.is_empty() => target,
            _ => return Ok(None),
        };
        let text = |error: &dyn std::fmt::Display| error.to_string();
        let broker = &connection.broker;
        if broker.addresses().is_ok_and(|own| own.has_pulsar_address(&target)) {
            return Ok(None);
        }
        let opening = async {
            let brokers = match connection.config.tunnel {
                true => broker.brokers().await.map_err(|error| text(&error))?,
                false => Vec::new(),
            };
            let found = brokers.iter().find(|one| one.addresses.has_pulsar_address(&target));
            let Some(found) = found else {
                reached!("pulsar tunnel: refused");
                let target: String = target.chars().take(ADDRESS_MAX).collect();
                let reason = match connection.config.tunnel {
                    true => "no broker is registered under this address",
                    false => "pulsar.tunnel is false",
                };
                connection.audit_refusal("Connect", &target, &Denied(reason.to_owned()));
                return Err(format!("{target}: {reason}"));
            };
            Ok(Some(Self(connect(connection, &found.addresses.pulsar, command).await?)))
        };
        let opened = connection.runtime.clock.timeout(OPEN_LIMIT, opening).await;
        opened.unwrap_or_else(|late| Err(text(&late)))
    }

    /// Passes bytes in both directions until one side ends. Each direction reads only when its last bytes
    /// are written, so a side that does not read stops the other one.
    pub(super) async fn pass(
        self,
        connection: &Arc<Connection>,
        (client, buffer): (&mut ReadHalf<ByteStream>, &mut ReceiveBuffer),
    ) -> ConnectionEnd {
        // The client has something open at the other broker, or will have.
        connection.open.set_use(Use::Active);
        let (from_broker, to_broker) = tokio::io::split(self.0);
        let stop = connection.open.stop().signal();
        let end = tokio::select! {
            biased;
            () = stop.triggered() => return ConnectionEnd::Stopped,
            end = from_client(connection, (client, buffer), to_broker) => end,
            end = from_other_broker(connection, from_broker) => end,
        };
        end.unwrap_or_else(ConnectionEnd::Broken)
    }
}

/// Connects to the broker with this URL, and passes the client's CONNECT on.
pub(super) async fn connect(
    connection: &Connection,
    url: &str,
    mut command: proto::CommandConnect,
) -> Result<ByteStream, String> {
    connection.describe(&mut command).ok_or_else(|| "the broker is starting".to_owned())?;
    let network = connection.config.brokers.as_ref().unwrap_or(&connection.runtime.network);
    let connected = network.connect(url.trim_start_matches("pulsar://")).await;
    let mut stream = connected.map_err(|error| error.to_string())?;
    let mut frame = BytesMut::new();
    encode_command(&Command::Connect(command), &mut frame);
    write(connection, &mut stream, &frame).await.map_err(|error| error.to_string())?;
    Ok(stream)
}

/// Writes to another broker. Fails if that does not read in time.
pub(super) async fn write(
    connection: &Connection,
    broker: &mut (impl AsyncWrite + Unpin),
    bytes: &[u8],
) -> io::Result<()> {
    let writing = async {
        broker.write_all(bytes).await?;
        broker.flush().await
    };
    let limit = connection.config.write_limit;
    connection.runtime.clock.timeout(limit, writing).await.map_err(io::Error::other)?
}

async fn from_client(
    connection: &Connection,
    (client, buffer): (&mut ReadHalf<ByteStream>, &mut ReceiveBuffer),
    mut broker: WriteHalf<ByteStream>,
) -> io::Result<ConnectionEnd> {
    loop {
        // The first bytes may have arrived with CONNECT.
        let bytes = taken(buffer);
        if !bytes.is_empty() {
            write(connection, &mut broker, &bytes).await?;
        }
        if buffer.read(client, 0).await? == 0 {
            // The other broker notices the end of the stream whether this succeeds or not.
            let _ = connection.runtime.clock.timeout(OPEN_LIMIT, broker.shutdown()).await;
            return Ok(ConnectionEnd::Peer);
        }
    }
}

async fn from_other_broker(
    connection: &Connection,
    mut broker: ReadHalf<ByteStream>,
) -> io::Result<ConnectionEnd> {
    let mut buffer = ReceiveBuffer::new(connection.open.charge());
    // It answers CONNECT at once, and then sends a ping in every interval.
    let mut limit = connection.config.handshake_limit;
    loop {
        let received = buffer.read(&mut broker, 0);
        let received = connection.runtime.clock.timeout(limit, received).await;
        if received.map_err(io::Error::other)?? == 0 {
            return Ok(ConnectionEnd::Stopped);
        }
        connection.outbox.push(taken(&mut buffer));
        connection.outbox.emptied().await;
        limit = connection.config.keep_alive * 2;
    }
}

/// Takes all received bytes.
fn taken(buffer: &mut ReceiveBuffer) -> Bytes {
    let bytes = buffer.take(|bytes| Ok::<_, ()>(Some(bytes.split().freeze())));
    let bytes = bytes.ok().flatten().unwrap_or_default();
    if bytes.len() < SMALL_READ {
        buffer.shrink();
    }
    bytes
}
