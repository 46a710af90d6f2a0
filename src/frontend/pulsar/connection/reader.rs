//! Reads frames, passes the publishes of each read to the broker in batches, and all other commands
//! to their handlers.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::io::ReadHalf;

use super::handles::OpenProducer;
use super::{Connection, ConnectionEnd};
use crate::broker::Publish;
use crate::connection::{ReceiveBuffer, Use};
use crate::frontend::pulsar::commands::{self, Handshake};
use crate::frontend::pulsar::relay::Relays;
use crate::pulsar_protocol::{Command, missing_bytes, next_frame, proto};
use crate::reached;
use crate::runtime::ByteStream;

/// The publishes of one read, by producer.
#[derive(Default)]
pub(in crate::frontend::pulsar) struct PublishBatches {
    by_producer: BTreeMap<u64, (OpenProducer, Vec<Publish>)>,
}

impl PublishBatches {
    /// Returns the producer's batch. Creates it with `open` if there is none.
    pub(in crate::frontend::pulsar) fn of(
        &mut self,
        producer_id: u64,
        open: impl FnOnce() -> Option<OpenProducer>,
    ) -> Option<&mut (OpenProducer, Vec<Publish>)> {
        use std::collections::btree_map::Entry;
        match self.by_producer.entry(producer_id) {
            Entry::Occupied(entry) => Some(entry.into_mut()),
            Entry::Vacant(entry) => open().map(|open| entry.insert((open, Vec::new()))),
        }
    }

    /// Passes all batches to the broker.
    pub(in crate::frontend::pulsar) fn publish(&mut self) {
        self.by_producer.values().for_each(|(open, _)| open.producer.prefetch());
        for (open, publishes) in std::mem::take(&mut self.by_producer).into_values() {
            if !publishes.is_empty() {
                open.producer.publish(publishes);
            }
        }
    }
}

struct Reader<'a> {
    connection: &'a Arc<Connection>,
    stream: ReadHalf<ByteStream>,
    buffer: ReceiveBuffer,
    is_connected: bool,
    relays: Option<Box<Relays>>,
    /// Completes when the client's liveness must be checked.
    tick: BoxFuture<'static, ()>,
    /// Completes when the client's login needs attention.
    login: BoxFuture<'static, ()>,
    /// True if anything was received since the last check.
    heard: bool,
}

/// Reads until the connection ends.
pub(super) async fn read(
    connection: &Arc<Connection>,
    stream: ReadHalf<ByteStream>,
) -> ConnectionEnd {
    let tick = connection.runtime.clock.sleep(connection.config.handshake_limit);
    let mut reader = Reader {
        connection,
        stream,
        buffer: ReceiveBuffer::new(connection.open.charge()),
        is_connected: false,
        relays: None,
        tick,
        login: Box::pin(pending()),
        heard: true,
    };
    let mut batches = PublishBatches::default();
    loop {
        let result = reader.handle_frames(&mut batches).await;
        batches.publish();
        let result = match result {
            Ok(()) => reader.receive().await,
            Err(end) => Err(end),
        };
        if let Err(end) = result {
            return end;
        }
    }
}

impl Reader<'_> {
    async fn handle_frames(&mut self, batches: &mut PublishBatches) -> Result<(), ConnectionEnd> {
        loop {
            let limit = self.connection.config.frame_bytes_max(self.is_connected);
            let frame = self.buffer.take(|bytes| next_frame(bytes, limit))?;
            let Some(frame) = frame else { return Ok(()) };
            let command = Command::decode(&frame.command)?;
            match (&command, self.is_connected) {
                (Command::Connect(_), true) => {
                    return Err(ConnectionEnd::Violation("a second CONNECT"));
                }
                (Command::Connect(_), false) => {}
                (_, false) => return Err(ConnectionEnd::Violation("a command before CONNECT")),
                (Command::Producer(_) | Command::Subscribe(_), true) => {
                    self.connection.open.set_use(Use::Active);
                }
                (_, true) => {}
            }
            if let Some(relays) = &mut self.relays
                && relays.take(self.connection, &command, &frame).await?
            {
                continue;
            }
            if let Command::Send(send) = &command {
                commands::send(self.connection, send, &frame.payload, batches)?;
                continue;
            }
            if !frame.payload.is_empty() {
                return Err(ConnectionEnd::Violation("bytes after a simple command"));
            }
            let command = match command {
                Command::Connect(command) => {
                    self.connect(command).await?;
                    continue;
                }
                other => other,
            };
            let is_login = matches!(command, Command::AuthResponse(_));
            commands::dispatch(self.connection, command, batches).await?;
            if is_login {
                self.login = self.next_login_check();
            }
        }
    }

    async fn connect(&mut self, command: proto::CommandConnect) -> Result<(), ConnectionEnd> {
        match commands::connect(self.connection, command).await? {
            Handshake::Served(relays) => self.relays = relays,
            Handshake::Tunnel(tunnel) => {
                let client = (&mut self.stream, &mut self.buffer);
                return Err(tunnel.pass(self.connection, client).await);
            }
            Handshake::Refused(end) => {
                if let Ok(request) = self.command_of_stranger().await {
                    commands::refuse_request(self.connection, &request);
                }
                return Err(end);
            }
        }
        self.is_connected = true;
        self.connection.open.set_use(Use::Idle);
        self.tick = self.next_tick();
        self.login = self.next_login_check();
        Ok(())
    }

    /// Reads one command within the limits of the handshake.
    async fn command_of_stranger(&mut self) -> Result<Command, ConnectionEnd> {
        let limit = self.connection.config.frame_bytes_max(false);
        loop {
            if let Some(frame) = self.buffer.take(|bytes| next_frame(bytes, limit))? {
                return Ok(Command::decode(&frame.command)?);
            }
            self.receive().await?;
        }
    }

    fn next_tick(&self) -> BoxFuture<'static, ()> {
        self.connection.runtime.clock.sleep(self.connection.config.keep_alive)
    }

    fn next_login_check(&self) -> BoxFuture<'static, ()> {
        match self.connection.login_rest() {
            Some(rest) => self.connection.runtime.clock.sleep(rest),
            None => Box::pin(pending()),
        }
    }

    /// Waits while a limit is exceeded, then reads once.
    async fn receive(&mut self) -> Result<(), ConnectionEnd> {
        let connection = Arc::clone(self.connection);
        let stop = connection.stop_signal();
        if let Some(relays) = &mut self.relays {
            tokio::select! {
                biased;
                () = stop.triggered() => return Err(ConnectionEnd::Stopped),
                written = relays.flush(&connection) => written.map_err(ConnectionEnd::Broken)?,
            }
        }
        if connection.in_flight.is_over_limit() {
            reached!("pulsar connection: too many publishes in flight");
            tokio::select! {
                biased;
                () = stop.triggered() => return Err(ConnectionEnd::Stopped),
                () = connection.in_flight.half_free() => self.heard = true,
            }
        }
        if connection.outbox.is_over_limit() {
            reached!("pulsar connection: the client is not read until it reads");
            tokio::select! {
                biased;
                () = stop.triggered() => return Err(ConnectionEnd::Stopped),
                () = connection.outbox.half_free() => self.heard = true,
            }
        }
        let missing = missing_bytes(self.buffer.bytes());
        tokio::select! {
            biased;
            () = stop.triggered() => Err(ConnectionEnd::Stopped),
            // Before the read: a client that never stops sending must not keep what it has lost.
            () = &mut self.login => {
                self.connection.attend_login()?;
                self.login = self.next_login_check();
                Ok(())
            }
            () = &mut self.tick => self.check_liveness(),
            read = self.buffer.read(&mut self.stream, missing) => match read {
                Ok(0) => Err(ConnectionEnd::Peer),
                Ok(_) => {
                    self.heard = true;
                    Ok(())
                }
                Err(error) => Err(ConnectionEnd::Broken(error)),
            },
        }
    }

    fn check_liveness(&mut self) -> Result<(), ConnectionEnd> {
        if !self.is_connected {
            return Err(ConnectionEnd::Handshake);
        }
        // A live client has at least answered the last ping.
        if !self.heard {
            return Err(ConnectionEnd::Silent);
        }
        let now = self.connection.runtime.clock.now();
        if self.buffer.is_too_slow(now, self.connection.config.frame_limit) {
            return Err(ConnectionEnd::SlowFrame);
        }
        self.connection.check_rights()?;
        self.buffer.shrink();
        self.heard = false;
        self.connection.outbox.command(&Command::Ping(proto::CommandPing {}));
        self.tick = self.next_tick();
        Ok(())
    }
}
