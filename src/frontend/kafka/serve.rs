//! Reads the requests of a connection and answers them in order. Consecutive Produce requests overlap; any
//! other request runs alone, as in Kafka.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::FuturesOrdered;
use futures_util::{FutureExt, StreamExt};
use tokio::io::ReadHalf;

use super::api::{self, Answer, Close, Writers};
use super::connection::{Connection, Shared, UNCHARGED_BYTES_MAX};
use crate::connection::{InFlight, OpenConnection, Outbox, ReceiveBuffer, Writer, outbox};
use crate::domain::Instant;
use crate::kafka_protocol::{frame_length, next_frame};
use crate::runtime::{Accepted, ByteStream};

/// The size of a request before the login, of a Produce request, and of any other. A larger one ends the
/// connection.
const STRANGER_BYTES_MAX: usize = 64 << 10;
const PRODUCE_BYTES_MAX: usize = 40 << 20;
const REQUEST_BYTES_MAX: usize = 8 << 20;
/// Produce requests without an answer, and their size. At the limit the connection is not read.
const PENDING_MAX: usize = 4_000;
const PENDING_BYTES_MAX: usize = 32 << 20;
/// Above twice this size of unwritten responses, no further request begins.
const OUTBOUND_BYTES_MAX: usize = UNCHARGED_BYTES_MAX / 2;
/// The interval at which the following limits are checked. Each ends the connection.
const TICK: Duration = Duration::from_secs(10);
const LOGIN_LIMIT: Duration = Duration::from_secs(10);
const FRAME_LIMIT: Duration = Duration::from_secs(60);
const IDLE_LIMIT: Duration = Duration::from_secs(600);
const WRITE_LIMIT: Duration = Duration::from_secs(60);
/// The silence after which a connection's producers are closed. The protocol has no keep-alive, so its
/// client may be gone.
const WRITERS_LIMIT: Duration = Duration::from_secs(30);
/// The time that running requests have after the end of their connection, so that a change is not cut short.
const DRAIN_LIMIT: Duration = Duration::from_secs(30);

struct Requests {
    connection: Arc<Connection>,
    stream: ReadHalf<ByteStream>,
    buffer: ReceiveBuffer,
    outbox: Arc<Outbox>,
    in_flight: Arc<InFlight>,
    writers: Writers,
    running: FuturesOrdered<Answer>,
    /// The running request is not a Produce request.
    runs_alone: bool,
    /// The time of the last answer to a client that has logged in.
    answered_at: Option<Instant>,
}

/// Serves a connection until it ends.
pub(super) async fn serve(shared: Arc<Shared>, accepted: Accepted, open: Arc<OpenConnection>) {
    let connection = Arc::new(Connection::new(shared, &accepted, Arc::clone(&open)));
    let clock = &connection.runtime.clock;
    let (stream, write_half) = tokio::io::split(accepted.stream);
    let (outbox, queue) = outbox(OUTBOUND_BYTES_MAX);
    let mut requests = Requests {
        connection: Arc::clone(&connection),
        stream,
        buffer: ReceiveBuffer::new(open.charge()),
        outbox: Arc::new(outbox),
        in_flight: Arc::new(InFlight::new(PENDING_MAX, PENDING_BYTES_MAX)),
        writers: Writers::default(),
        running: FuturesOrdered::new(),
        runs_alone: false,
        answered_at: None,
    };
    let writer = Writer {
        stream: write_half,
        outbox: Arc::clone(&requests.outbox),
        in_flight: Arc::clone(&requests.in_flight),
        clock: clock.clone(),
        stop: open.stop().clone(),
        write_limit: WRITE_LIMIT,
        resume: |_| {},
    };
    let mut writer = connection.runtime.tasks.spawn("kafka-writer", writer.run(queue));
    if let Err(Close(reason)) = Box::pin(requests.read()).await {
        let client = connection.facts.lock().client_version.clone();
        open.protocol_error(&format_args!("{reason} (client {client})"));
    }
    connection.attention.update(|attention| attention.has_ended = true);
    let Requests { mut running, outbox, buffer, .. } = requests;
    drop(buffer);
    let draining = async {
        while let Some(Ok(response)) = running.next().await {
            send(&open, &outbox, response);
        }
    };
    let _ = clock.timeout(DRAIN_LIMIT, draining).await;
    connection.leave_groups();
    outbox.end();
    let stop = open.stop().signal();
    tokio::select! {
        biased;
        // The writer ends by itself: it limits the time spent on a client that does not read.
        _ = &mut writer => {}
        // The budget no longer counts the responses of a connection that it has closed.
        () = stop.triggered(), if outbox.is_over_limit() => writer.abort(),
    }
}

fn send(open: &OpenConnection, outbox: &Outbox, response: Bytes) {
    let bytes = response.len();
    outbox.push(response);
    if bytes > UNCHARGED_BYTES_MAX {
        let mut charge = open.charge();
        charge.set(bytes, true);
        outbox.when_written(move || drop(charge));
    }
}

impl Requests {
    /// Serves requests until the client or the broker closes the connection.
    async fn read(&mut self) -> Result<(), Close> {
        let (clock, stop) =
            (self.connection.runtime.clock.clone(), self.connection.open.stop().signal());
        let (since, mut tick) = (clock.now(), clock.sleep(TICK));
        loop {
            let missing = self.start_requests().await?;
            tokio::select! {
                biased;
                () = stop.triggered() => return Ok(()),
                () = &mut tick => {
                    if self.is_idle(since, missing > 0)? {
                        return Ok(());
                    }
                    tick = clock.sleep(TICK);
                }
                Some(answer) = self.running.next() => self.answer(answer)?,
                () = self.outbox.half_free(), if missing == 0 && self.running.is_empty() => {}
                read = self.buffer.read(&mut self.stream, missing), if missing > 0 => {
                    if !read.is_ok_and(|count| count > 0) {
                        return Ok(());
                    }
                }
            }
        }
    }

    /// Starts the received requests that may run now. Returns the number of bytes that the next one lacks.
    async fn start_requests(&mut self) -> Result<usize, Close> {
        loop {
            let received = self.buffer.bytes();
            let Some(length) = frame_length(received) else { return Ok(4) };
            let is_produce = received.get(4..6).is_none_or(|key| key == [0, 0]);
            let limit = if is_produce { PRODUCE_BYTES_MAX } else { REQUEST_BYTES_MAX };
            let is_stranger = || self.connection.principal().is_none();
            if length > limit || (length > STRANGER_BYTES_MAX && is_stranger()) {
                return Err(Close(format!("a request of {length} bytes is too large")));
            }
            if length > received.len() {
                return Ok(length - received.len());
            }
            let overlaps = is_produce && !self.runs_alone && !self.in_flight.is_over_limit();
            let has_next = !(overlaps || self.running.is_empty()) || self.outbox.is_over_limit();
            self.connection.attention.update(|attention| attention.has_next = has_next);
            if has_next {
                return Ok(0);
            }
            let frame = self.buffer.take(|bytes| Ok::<_, Close>(next_frame(bytes)))?;
            let frame = frame.unwrap_or_default();
            self.runs_alone = !is_produce;
            let answer = match is_produce {
                true => {
                    api::produce(&self.connection, frame, &mut self.writers, &self.in_flight)
                        .await?
                }
                false => api::start(&self.connection, frame)?,
            };
            self.running.push_back(answer);
            // A refusal is ready at once, and must not wait while later requests look up their leaders.
            while is_produce && let Some(answer) = self.running.next().now_or_never().flatten() {
                self.answer(answer)?;
            }
        }
    }

    fn answer(&mut self, answer: Result<Bytes, Close>) -> Result<(), Close> {
        // No later response may take the place of the missing one.
        let response = answer.inspect_err(|_| self.running = FuturesOrdered::new())?;
        if !response.is_empty() {
            send(&self.connection.open, &self.outbox, response);
        }
        if self.connection.login.lock().has_failed() {
            return Err(Close("the login has failed".to_owned()));
        }
        // A client would keep asking a broker to which it is connected.
        if self.connection.is_used.get().is_some() && self.connection.broker.is_isolated() {
            return Err(Close(api::ISOLATED.to_owned()));
        }
        if self.connection.principal().is_some() {
            self.answered_at = Some(self.connection.runtime.clock.now());
        }
        Ok(())
    }

    /// Returns whether the client has not used the connection for long. Fails if it is too slow.
    fn is_idle(&mut self, since: Instant, awaits_bytes: bool) -> Result<bool, Close> {
        let now = self.connection.runtime.clock.now();
        if awaits_bytes && self.buffer.is_too_slow(now, FRAME_LIMIT) {
            return Err(Close("a request was not completed in time".to_owned()));
        }
        self.buffer.shrink();
        self.writers.forget_closed();
        if self.running.is_empty() && now >= self.answered_at.unwrap_or(since) + WRITERS_LIMIT {
            self.writers = Writers::default();
        }
        self.connection.partitions.lock().retain(|_, partition| !partition.is_closed());
        let deadline = match self.answered_at {
            None if self.connection.principal().is_none() => return Ok(now >= since + LOGIN_LIMIT),
            answered_at => answered_at.unwrap_or(since) + IDLE_LIMIT,
        };
        Ok(self.running.is_empty() && now >= deadline)
    }
}
