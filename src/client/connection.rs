//! A connection shared by many producers and consumers. It passes responses to the waiting
//! requests, and receipts and messages to their handles.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::oneshot;

use super::consumer::ConsumerEvent;
use super::error::ClientError;
use super::options::ClientOptions;
use super::producer::{ProducerEvent, ProducerInput};
use super::raw::{auth_response, connect_command};
use crate::domain::{EntryId, LedgerId, Position};
use crate::pulsar_protocol::{
    Command, Frame, MAX_MESSAGE_SIZE_DEFAULT, encode_command, next_frame, proto, reserve_for_next,
};
use crate::runtime::{
    ByteStream, Mailbox, MailboxSender, Mutex, MutexGuard, Runtime, Shutdown, mailbox,
};

/// The maximum number of bytes combined into one write.
const GATHERED: usize = 128 * 1024;

/// A producer's inbox and the number of its session, which is attached to its events.
struct ProducerRoute(MailboxSender<ProducerInput>, u64);
struct ConsumerRoute(MailboxSender<(u64, ConsumerEvent)>, u64);

#[derive(Default)]
struct Routes {
    next_request: u64,
    requests: BTreeMap<u64, oneshot::Sender<Command>>,
    producers: BTreeMap<u64, ProducerRoute>,
    consumers: BTreeMap<u64, ConsumerRoute>,
    closed: bool,
}

/// Removes a request from the table of waiting requests when it is dropped.
struct Waiting<'a> {
    connection: &'a Connection,
    request_id: u64,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.connection.routes().requests.remove(&self.request_id);
    }
}

/// The way to a broker, by `host:port`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Way {
    Direct(String),
    /// The broker at `address` passes everything on to `broker`.
    Through {
        address: String,
        broker: String,
    },
}

/// A connection after its handshake.
pub(super) struct Connection {
    runtime: Runtime,
    /// The broker's `host:port`.
    pub(super) address: Arc<str>,
    options: ClientOptions,
    outbound: MailboxSender<Bytes>,
    routes: Mutex<Routes>,
    stop: Shutdown,
    max_message_size: usize,
}

impl Connection {
    /// Connects and performs the handshake.
    pub(super) async fn open(
        runtime: &Runtime,
        way: &Way,
        options: &ClientOptions,
    ) -> Result<Arc<Self>, ClientError> {
        let (address, through_to) = match way {
            Way::Direct(address) => (address, None),
            Way::Through { address, broker } => (address, Some(broker)),
        };
        let failed = |reason: String| ClientError::Connect { address: address.to_owned(), reason };
        let shaking = async {
            let mut stream = runtime
                .network
                .connect(address)
                .await
                .map_err(|error| failed(error.to_string()))?;
            let mut buffer = BytesMut::new();
            encode_command(
                &connect_command(options.token.as_ref(), through_to.map(String::as_str)),
                &mut buffer,
            );
            stream.write_all(&buffer).await.map_err(|error| failed(error.to_string()))?;
            stream.flush().await.map_err(|error| failed(error.to_string()))?;
            buffer.clear();
            let frame = read_frame(&mut stream, &mut buffer, options.frame_bytes_max).await?;
            match Command::decode(&frame.command) {
                Ok(Command::Connected(connected)) => Ok((stream, buffer, connected)),
                Ok(Command::Error(error)) => Err(refused(error.error, error.message)),
                other => Err(failed(format!("no CONNECTED: {other:?}"))),
            }
        };
        let (stream, buffer, connected) = runtime
            .clock
            .timeout(options.operation_limit, shaking)
            .await
            .map_err(|elapsed| failed(elapsed.to_string()))??;
        let (outbound, queue) = mailbox(options.outbound_frames_max);
        let announced = connected.max_message_size.and_then(|size| usize::try_from(size).ok());
        let connection = Arc::new(Self {
            runtime: runtime.clone(),
            address: through_to.unwrap_or(address).as_str().into(),
            options: options.clone(),
            outbound,
            routes: Mutex::new(Routes::default()),
            stop: Shutdown::new(),
            max_message_size: announced.unwrap_or(MAX_MESSAGE_SIZE_DEFAULT),
        });
        let (read_half, write_half) = tokio::io::split(stream);
        runtime.tasks.spawn("client-writer", write(Arc::clone(&connection), queue, write_half));
        runtime.tasks.spawn("client-reader", read(Arc::clone(&connection), read_half, buffer));
        Ok(connection)
    }

    fn routes(&self) -> MutexGuard<'_, Routes> {
        self.routes.lock()
    }

    /// Returns whether the connection is known to be closed.
    pub(super) fn is_closed(&self) -> bool {
        self.routes().closed
    }

    /// Returns the broker's maximum size of a message's metadata plus payload, in bytes.
    pub(super) const fn max_message_size(&self) -> usize {
        self.max_message_size
    }

    /// Closes the connection. Queued frames are still written if the broker accepts them.
    pub(super) fn close(&self) {
        self.stop.trigger();
        let (producers, consumers) = {
            let mut routes = self.routes();
            routes.closed = true;
            routes.requests.clear();
            (std::mem::take(&mut routes.producers), std::mem::take(&mut routes.consumers))
        };
        // A dropped handle needs no event.
        for (_, ProducerRoute(sender, session)) in producers {
            let _ = sender.send_unbounded(ProducerInput::Event(session, ProducerEvent::Lost));
        }
        for (_, ConsumerRoute(sender, session)) in consumers {
            let _ = sender.send_unbounded((session, ConsumerEvent::Lost));
        }
    }

    /// Routes the events of a producer to an inbox.
    pub(super) fn route_producer(
        &self,
        id: u64,
        sender: MailboxSender<ProducerInput>,
        session: u64,
    ) -> Result<(), ClientError> {
        let mut routes = self.routes();
        if routes.closed {
            return Err(ClientError::Disconnected("connection closed".to_owned()));
        }
        routes.producers.insert(id, ProducerRoute(sender, session));
        Ok(())
    }

    /// Routes the events of a consumer to an inbox.
    pub(super) fn route_consumer(
        &self,
        id: u64,
        sender: MailboxSender<(u64, ConsumerEvent)>,
        session: u64,
    ) -> Result<(), ClientError> {
        let mut routes = self.routes();
        if routes.closed {
            return Err(ClientError::Disconnected("connection closed".to_owned()));
        }
        routes.consumers.insert(id, ConsumerRoute(sender, session));
        Ok(())
    }

    pub(super) fn forget_producer(&self, id: u64) {
        self.routes().producers.remove(&id);
    }

    pub(super) fn forget_consumer(&self, id: u64) {
        self.routes().consumers.remove(&id);
    }

    /// Queues a frame, and waits while the queue is full.
    pub(super) async fn send(&self, frame: Bytes) -> Result<(), ClientError> {
        let limit = self.options.operation_limit;
        match self.runtime.clock.timeout(limit, self.outbound.send(frame)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(ClientError::Disconnected("connection closed".to_owned())),
            Err(_) => Err(ClientError::Elapsed { operation: "a write" }),
        }
    }

    /// Queues a command without waiting. It is dropped if the connection is closed.
    pub(super) fn push_command(&self, command: &Command) {
        let mut frame = BytesMut::new();
        encode_command(command, &mut frame);
        // A closed connection loses the command, as it would lose one in transit.
        let _ = self.outbound.send_unbounded(frame.freeze());
    }

    /// Sends a request and waits for the response. An ERROR response becomes `Refused`.
    pub(super) async fn request(
        &self,
        operation: &'static str,
        command: impl FnOnce(u64) -> Command,
    ) -> Result<Command, ClientError> {
        let (sender, answer) = oneshot::channel();
        let request_id = {
            let mut routes = self.routes();
            if routes.closed {
                return Err(ClientError::Disconnected("connection closed".to_owned()));
            }
            let request_id = routes.next_request;
            routes.next_request += 1;
            routes.requests.insert(request_id, sender);
            request_id
        };
        let mut frame = BytesMut::new();
        encode_command(&command(request_id), &mut frame);
        let asking = async {
            self.send(frame.freeze()).await?;
            answer.await.map_err(|_| ClientError::Disconnected("connection lost".to_owned()))
        };
        let _waiting = Waiting { connection: self, request_id };
        match self.runtime.clock.timeout(self.options.operation_limit, asking).await {
            Err(_) => Err(ClientError::Elapsed { operation }),
            Ok(Err(error)) => Err(error),
            Ok(Ok(Command::Error(error))) => Err(refused(error.error, error.message)),
            Ok(Ok(command)) => Ok(command),
        }
    }

    fn handle(&self, frame: Frame) -> Result<(), ClientError> {
        let command = Command::decode(&frame.command)
            .map_err(|error| ClientError::Protocol(error.to_string()))?;
        match command {
            Command::SendReceipt(receipt) => {
                let id = receipt.message_id.unwrap_or_default();
                let entry = EntryId(i64::try_from(id.entry_id).unwrap_or(-1));
                let position = Position::new(LedgerId(id.ledger_id), entry);
                let event = ProducerEvent::Receipt { sequence_id: receipt.sequence_id, position };
                self.notify_producer(receipt.producer_id, event);
            }
            // A second answer follows once the producer has exclusive access.
            Command::ProducerSuccess(answer) if answer.producer_ready == Some(false) => {}
            Command::SendError(error) => {
                let refusal = refused(error.error, error.message);
                let event =
                    ProducerEvent::Refused { sequence_id: error.sequence_id, error: refusal };
                self.notify_producer(error.producer_id, event);
            }
            Command::Message(message) => {
                let id = message.consumer_id;
                let event = ConsumerEvent::Message { message, entry: frame.payload };
                self.notify_consumer(id, event);
            }
            Command::CloseProducer(close) => {
                self.notify_producer(close.producer_id, ProducerEvent::Lost);
                self.forget_producer(close.producer_id);
            }
            Command::CloseConsumer(close) => {
                self.notify_consumer(close.consumer_id, ConsumerEvent::Lost);
                self.forget_consumer(close.consumer_id);
            }
            Command::ActiveConsumerChange(change) => {
                let event = ConsumerEvent::Active(change.is_active());
                self.notify_consumer(change.consumer_id, event);
            }
            Command::Ping(_) => self.push_command(&Command::Pong(proto::CommandPong {})),
            Command::AuthChallenge(_) => {
                if let Some(response) = auth_response(self.options.token.as_ref()) {
                    self.push_command(&response);
                }
            }
            Command::ReachedEndOfTopic(end) => {
                self.notify_consumer(end.consumer_id, ConsumerEvent::Ended);
            }
            Command::Pong(_) => {}
            answer => match request_id(&answer) {
                Some(u64::MAX) => {
                    return Err(ClientError::Protocol(format!("the broker says {answer:?}")));
                }
                Some(request_id) => {
                    if let Some(waiting) = self.routes().requests.remove(&request_id) {
                        // The caller may have given up.
                        let _ = waiting.send(answer);
                    }
                }
                None => {
                    return Err(ClientError::Protocol(format!("unexpected {}", answer.name())));
                }
            },
        }
        Ok(())
    }

    fn notify_producer(&self, id: u64, event: ProducerEvent) {
        if let Some(ProducerRoute(sender, session)) = self.routes().producers.get(&id) {
            let _ = sender.send_unbounded(ProducerInput::Event(*session, event));
        }
    }

    fn notify_consumer(&self, id: u64, event: ConsumerEvent) {
        if let Some(ConsumerRoute(sender, session)) = self.routes().consumers.get(&id) {
            // Bounded by the permits granted.
            let _ = sender.send_unbounded((*session, event));
        }
    }
}

/// Converts an error response.
pub(super) fn refused(code: i32, message: String) -> ClientError {
    let code = proto::ServerError::try_from(code).unwrap_or(proto::ServerError::UnknownError);
    ClientError::Refused { code, message }
}

/// Returns the id of the request that a response belongs to.
fn request_id(command: &Command) -> Option<u64> {
    match command {
        Command::Success(answer) => Some(answer.request_id),
        Command::Error(answer) => Some(answer.request_id),
        Command::ProducerSuccess(answer) => Some(answer.request_id),
        Command::PartitionedMetadataResponse(answer) => Some(answer.request_id),
        Command::LookupResponse(answer) => Some(answer.request_id),
        Command::ConsumerStatsResponse(answer) => Some(answer.request_id),
        Command::GetLastMessageIdResponse(answer) => Some(answer.request_id),
        Command::GetTopicsOfNamespaceResponse(answer) => Some(answer.request_id),
        Command::GetSchemaResponse(answer) => Some(answer.request_id),
        Command::GetOrCreateSchemaResponse(answer) => Some(answer.request_id),
        Command::NewTxnResponse(answer) => Some(answer.request_id),
        Command::AddPartitionToTxnResponse(answer) => Some(answer.request_id),
        Command::AddSubscriptionToTxnResponse(answer) => Some(answer.request_id),
        Command::EndTxnResponse(answer) => Some(answer.request_id),
        Command::EndTxnOnPartitionResponse(answer) => Some(answer.request_id),
        Command::EndTxnOnSubscriptionResponse(answer) => Some(answer.request_id),
        Command::PeerCall(answer) => Some(answer.request_id),
        Command::AckResponse(answer) => answer.request_id,
        _ => None,
    }
}

async fn read_frame(
    stream: &mut ByteStream,
    buffer: &mut BytesMut,
    limit: usize,
) -> Result<Frame, ClientError> {
    loop {
        let frame =
            next_frame(buffer, limit).map_err(|error| ClientError::Protocol(error.to_string()))?;
        if let Some(frame) = frame {
            return Ok(frame);
        }
        reserve_for_next(buffer);
        let read = stream
            .read_buf(buffer)
            .await
            .map_err(|error| ClientError::Disconnected(error.to_string()))?;
        if read == 0 {
            return Err(ClientError::Disconnected("end of stream".to_owned()));
        }
    }
}

async fn write(
    connection: Arc<Connection>,
    mut queue: Mailbox<Bytes>,
    mut stream: WriteHalf<ByteStream>,
) {
    let stop = connection.stop.signal();
    let mut gathered = BytesMut::with_capacity(GATHERED);
    let mut is_sound = true;
    while is_sound && !stop.is_triggered() {
        let frames = tokio::select! {
            biased;
            frames = queue.take_all() => frames,
            () = stop.triggered() => None,
        };
        let frames = frames.unwrap_or_default();
        is_sound = write_all(&connection, &mut stream, &mut gathered, frames).await.is_ok();
    }
    connection.close();
    if is_sound {
        let last = queue.take_ready();
        // The caller of close does not wait for the result.
        let _ = write_all(&connection, &mut stream, &mut gathered, last).await;
    }
    let limit = connection.options.operation_limit;
    // The connection is closed regardless of the result.
    let _ = connection.runtime.clock.timeout(limit, stream.shutdown()).await;
}

async fn write_all(
    connection: &Connection,
    stream: &mut WriteHalf<ByteStream>,
    gathered: &mut BytesMut,
    frames: VecDeque<Bytes>,
) -> Result<(), ClientError> {
    for frame in frames {
        gathered.extend_from_slice(&frame);
        if gathered.len() >= GATHERED {
            write_part(connection, stream, gathered).await?;
        }
    }
    write_part(connection, stream, gathered).await
}

async fn write_part(
    connection: &Connection,
    stream: &mut WriteHalf<ByteStream>,
    gathered: &mut BytesMut,
) -> Result<(), ClientError> {
    if gathered.is_empty() {
        return Ok(());
    }
    let limit = connection.options.operation_limit;
    let writing = async {
        stream.write_all(gathered).await?;
        stream.flush().await
    };
    let written = connection.runtime.clock.timeout(limit, writing).await;
    gathered.clear();
    match written {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(ClientError::Disconnected(error.to_string())),
        Err(_) => Err(ClientError::Elapsed { operation: "a write" }),
    }
}

async fn read(connection: Arc<Connection>, mut stream: ReadHalf<ByteStream>, mut buffer: BytesMut) {
    let stop = connection.stop.signal();
    let clock = &connection.runtime.clock;
    let mut tick = clock.sleep(connection.options.keep_alive);
    let mut heard = true;
    loop {
        loop {
            match next_frame(&mut buffer, connection.options.frame_bytes_max) {
                Ok(Some(frame)) => {
                    if let Err(error) = connection.handle(frame) {
                        tracing::warn!(%error, "closing Pulsar connection");
                        return connection.close();
                    }
                }
                Ok(None) => break,
                Err(error) => {
                    tracing::warn!(%error, "closing Pulsar connection");
                    return connection.close();
                }
            }
        }
        reserve_for_next(&mut buffer);
        tokio::select! {
            biased;
            () = stop.triggered() => return connection.close(),
            read = stream.read_buf(&mut buffer) => match read {
                Ok(count) if count > 0 => heard = true,
                _ => return connection.close(),
            },
            () = &mut tick => {
                if !heard {
                    return connection.close();
                }
                heard = false;
                connection.push_command(&Command::Ping(proto::CommandPing {}));
                tick = clock.sleep(connection.options.keep_alive);
            }
        }
    }
}
