//! Relays, for clients that look topics up by HTTP. Those answers cannot name a tunnel, so such a client sends
//! the commands for all brokers over one connection. Each is passed on to the broker of its topic, which
//! checks the client's credentials and rights, and the answers come back unchanged: all ids in them are the
//! client's own. If one of these brokers is lost, the connection ends and the client opens everything again.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{ReadHalf, WriteHalf};
use tokio::sync::{Mutex, oneshot};

use super::connection::{Connection, ConnectionEnd};
use super::tunnel;
use crate::access::{Resource, Right};
use crate::broker::Lookup;
use crate::connection::ReceiveBuffer;
use crate::domain::{Instant, TopicName, TransactionId};
use crate::pulsar_protocol::{Command, Frame, encode_command, missing_bytes, next_frame, proto};
use crate::runtime::ByteStream;

/// The deadline for finding a broker and connecting to it. The client is not read meanwhile.
const OPEN_LIMIT: Duration = Duration::from_secs(2);
/// The time after a missed deadline in which no broker is looked for, so that the client's other topics
/// are served.
const OPEN_PAUSE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Handle {
    Producer(u64),
    Consumer(u64),
}

/// The part of a command that decides which broker gets it.
enum Subject<'a> {
    Opens(Handle, &'a str),
    Uses(Handle),
    Closes(Handle),
    Coordinator(u64),
}

/// Returns `None` for commands that every broker answers.
fn subject(command: &Command) -> Option<Subject<'_>> {
    use Handle::{Consumer, Producer};
    use Subject::{Closes, Coordinator, Opens, Uses};
    Some(match command {
        Command::Producer(command) => Opens(Producer(command.producer_id), &command.topic),
        Command::Send(command) => Uses(Producer(command.producer_id)),
        Command::CloseProducer(command) => Closes(Producer(command.producer_id)),
        Command::Subscribe(command) => Opens(Consumer(command.consumer_id), &command.topic),
        Command::Ack(command) => Uses(Consumer(command.consumer_id)),
        Command::Flow(command) => Uses(Consumer(command.consumer_id)),
        Command::RedeliverUnacknowledgedMessages(command) => Uses(Consumer(command.consumer_id)),
        Command::Seek(command) => Uses(Consumer(command.consumer_id)),
        Command::GetLastMessageId(command) => Uses(Consumer(command.consumer_id)),
        Command::ConsumerStats(command) => Uses(Consumer(command.consumer_id)),
        // The consumer stays if this is refused.
        Command::Unsubscribe(command) => Uses(Consumer(command.consumer_id)),
        Command::CloseConsumer(command) => Closes(Consumer(command.consumer_id)),
        Command::TcClientConnectRequest(command) => Coordinator(command.tc_id),
        Command::NewTxn(command) => Coordinator(command.tc_id()),
        Command::AddPartitionToTxn(command) => Coordinator(command.txnid_most_bits()),
        Command::AddSubscriptionToTxn(command) => Coordinator(command.txnid_most_bits()),
        Command::EndTxn(command) => Coordinator(command.txnid_most_bits()),
        _ => return None,
    })
}

/// The connection to one other broker.
struct Relay {
    url: String,
    stream: Arc<Mutex<WriteHalf<ByteStream>>>,
    /// Frames of one read from the client.
    unwritten: BytesMut,
}

/// The relays of one client; at most one for each broker.
pub(super) struct Relays {
    /// With the client's newest credentials.
    connect: proto::CommandConnect,
    relays: Vec<Relay>,
    /// The index of the relay of each producer and consumer. Those that were refused or have
    /// unsubscribed stay, so the connection ends when there are more than it may have open.
    handles: BTreeMap<Handle, usize>,
    paused_until: Instant,
}

impl Relays {
    /// Returns `None` if tunnels are off or the client uses them itself.
    pub(super) fn new(connection: &Connection, connect: &proto::CommandConnect) -> Option<Self> {
        let is_direct = connect.proxy_to_broker_url().is_empty() && !connection.is_passed_on();
        let new = || Self {
            connect: connect.clone(),
            relays: Vec::new(),
            handles: BTreeMap::new(),
            paused_until: Instant::default(),
        };
        (connection.config.tunnel && is_direct).then(new)
    }

    /// Takes a frame for another broker. Returns false if this broker must handle it.
    pub(super) async fn take(
        &mut self,
        connection: &Arc<Connection>,
        command: &Command,
        frame: &Frame,
    ) -> Result<bool, ConnectionEnd> {
        if let Command::AuthResponse(command) = command {
            let fresh = command.response.clone().unwrap_or_default();
            self.connect.auth_method_name = fresh.auth_method_name;
            self.connect.auth_data = fresh.auth_data;
            self.relays.iter_mut().for_each(|relay| frame.encode(&mut relay.unwritten));
        }
        let relay = match subject(command) {
            None => None,
            Some(Subject::Uses(handle)) => self.handles.get(&handle).copied(),
            Some(Subject::Closes(handle)) => self.handles.remove(&handle),
            Some(Subject::Coordinator(number)) => {
                let topic = connection.broker.coordinator_topic(TransactionId::new(number, 0));
                Box::pin(self.find_owner(connection, topic)).await.flatten()
            }
            Some(Subject::Opens(handle, topic)) => {
                let former = self.handles.remove(&handle);
                let config = &connection.config;
                if self.handles.len() >= config.producers_max + config.consumers_max {
                    return Err(ConnectionEnd::NoTunnel(
                        "too many producers and consumers".to_owned(),
                    ));
                }
                let found =
                    Box::pin(self.find_owner(connection, TopicName::parse(topic).ok())).await;
                // It may still be open at the former broker, which must then get its close.
                let relay = found.unwrap_or(former);
                self.handles.extend(relay.map(|relay| (handle, relay)));
                relay
            }
        };
        Ok(relay.inspect(|relay| frame.encode(&mut self.relays[*relay].unwritten)).is_some())
    }

    /// Returns the relay to the broker of a topic. It is missing if that is this broker. Returns `None` if
    /// anything fails: the command's handler then gives the reason, or makes the client look the topic up again.
    async fn find_owner(
        &mut self,
        connection: &Arc<Connection>,
        topic: Option<TopicName>,
    ) -> Option<Option<usize>> {
        let (broker, topic) = (&connection.broker, topic?);
        broker
            .authorize(&connection.principal(), Right::Use, &Resource::Topic(topic.clone()))
            .ok()?;
        let clock = &connection.runtime.clock;
        if clock.now() < self.paused_until {
            return None;
        }
        let finding = async {
            let owner = match broker.locate(&topic, false).await.ok()? {
                Lookup::Local => return Some(None),
                Lookup::Remote(owner) => owner,
                Lookup::Redirect(_) => return None,
            };
            if let Some(known) = self.relays.iter().position(|relay| relay.url == owner.pulsar) {
                return Some(Some(known));
            }
            let stream = tunnel::connect(connection, &owner.pulsar, self.connect.clone()).await;
            self.relays.push(Relay::start(connection, owner.pulsar, stream.ok()?));
            Some(Some(self.relays.len() - 1))
        };
        let found = clock.timeout(OPEN_LIMIT, finding).await;
        found.inspect_err(|_| self.paused_until = clock.now() + OPEN_PAUSE).ok()?
    }

    /// Writes the frames that were taken. The client is not read meanwhile.
    pub(super) async fn flush(&mut self, connection: &Connection) -> io::Result<()> {
        for relay in self.relays.iter_mut().filter(|relay| !relay.unwritten.is_empty()) {
            let frames = std::mem::take(&mut relay.unwritten);
            tunnel::write(connection, &mut *relay.stream.lock().await, &frames).await?;
        }
        Ok(())
    }
}

impl Relay {
    /// Starts the task that passes the broker's frames to the client until the connection ends.
    fn start(connection: &Arc<Connection>, url: String, stream: ByteStream) -> Self {
        let (answers, stream) = tokio::io::split(stream);
        let stream = Arc::new(Mutex::new(stream));
        let (client, pongs) = (Arc::clone(connection), Arc::clone(&stream));
        connection.runtime.tasks.spawn("pulsar-relay", async move {
            let stop = client.open.stop().signal();
            tokio::select! {
                biased;
                () = stop.triggered() => {}
                end = pass_answers(&client, answers, &pongs) => {
                    tracing::debug!(address = client.open.address(), ?end, "a relay ended");
                    client.open.stop().trigger();
                }
            }
        });
        Self { url, stream, unwritten: BytesMut::new() }
    }
}

/// Passes whole frames on, except those about the connection between the brokers. Reads only when the last
/// ones are written.
async fn pass_answers(
    client: &Connection,
    mut answers: ReadHalf<ByteStream>,
    pongs: &Mutex<WriteHalf<ByteStream>>,
) -> io::Result<()> {
    let mut buffer = ReceiveBuffer::new(client.open.charge());
    let limit = client.config.frame_bytes_max(true);
    loop {
        let missing = missing_bytes(buffer.bytes());
        let read = buffer.read(&mut answers, missing);
        let read = client.runtime.clock.timeout(client.config.keep_alive * 2, read).await;
        if read.map_err(io::Error::other)?? == 0 {
            return Ok(());
        }
        let mut frames = BytesMut::new();
        while let Some(frame) =
            buffer.take(|bytes| next_frame(bytes, limit)).map_err(io::Error::other)?
        {
            match Command::decode(&frame.command) {
                Ok(Command::Connected(_) | Command::AuthChallenge(_)) => {}
                Ok(Command::Ping(_)) => {
                    buffer.shrink();
                    // Otherwise frames of the client are being written, which is as good.
                    if let Ok(mut stream) = pongs.try_lock() {
                        let mut pong = BytesMut::new();
                        encode_command(&Command::Pong(proto::CommandPong {}), &mut pong);
                        tunnel::write(client, &mut *stream, &pong).await?;
                    }
                }
                _ => frame.encode(&mut frames),
            }
        }
        let (done, written) = oneshot::channel::<()>();
        client.outbox.push(frames.freeze());
        client.outbox.when_written(|| drop(done));
        let _ = written.await;
    }
}
