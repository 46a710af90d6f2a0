//! The outbound queue of one connection, limited by bytes, and the task that writes it.

use std::collections::{BTreeSet, VecDeque};
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;

use super::InFlight;
use crate::runtime::{AtomicUsize, Clock, Mailbox, MailboxSender, Mutex, Shutdown, mailbox};
use crate::{invariant, reached};

/// The number of items queued before a sender would wait. Responses to accepted work may exceed it.
const ITEMS_MAX: usize = 4096;
/// Items are combined into writes of up to this many bytes.
const GATHERED_MAX: usize = 128 * 1024;
/// Items of at least this size are written without copying, if they have one part or the stream takes many.
const DIRECT_MIN: usize = 32 * 1024;
/// Parts of one vectored write. The kernel allows 1,024.
const PARTS_MAX: usize = 512;
/// The maximum number of times a write waits for other tasks that are about to queue responses.
const ROUNDS_MAX: usize = 16;
/// The number of consecutive rounds without a new response that ends the wait.
const QUIET_ROUNDS: usize = 2;
/// The time to write queued responses after a request to stop.
const STOP_LIMIT: Duration = Duration::from_secs(5);

/// One item for the writer.
pub enum Outgoing {
    /// Frames, and the bodies that were left out of them, each with its offset there.
    Frames(Bytes, Vec<(usize, Bytes)>),
    /// Call this once everything queued before is written.
    Written(Box<dyn FnOnce() + Send>),
    /// Write everything queued before and close.
    End,
}

impl Outgoing {
    fn length(&self) -> usize {
        match self {
            Self::Frames(frames, bodies) => {
                frames.len() + bodies.iter().map(|(_, body)| body.len()).sum::<usize>()
            }
            Self::Written(_) | Self::End => 0,
        }
    }
}

/// Returns frames and their bodies in the order of the wire.
fn parts<'a>(frames: &'a [u8], bodies: &'a [(usize, Bytes)]) -> impl Iterator<Item = &'a [u8]> {
    let (mut from, last) = (0, bodies.last().map_or(0, |(offset, _)| *offset));
    let pairs = bodies.iter().flat_map(move |(offset, body)| {
        [&frames[std::mem::replace(&mut from, *offset)..*offset], &body[..]]
    });
    pairs.chain([&frames[last..]]).filter(|part| !part.is_empty())
}

/// The sending side of the queue. Deliveries are limited by [`Outbox::has_room`], responses by the
/// limits of requests and publishes, and by not reading the connection while the queue is over
/// twice its limit.
pub struct Outbox {
    sender: MailboxSender<Outgoing>,
    bytes: AtomicUsize,
    bytes_max: usize,
    /// Consumers that were refused room and must be resumed.
    refused: Mutex<BTreeSet<u64>>,
    drained: Notify,
}

/// Returns both ends of the queue of a connection.
pub fn outbox(bytes_max: usize) -> (Outbox, Mailbox<Outgoing>) {
    let (sender, queue) = mailbox(ITEMS_MAX);
    let outbox = Outbox {
        sender,
        bytes: AtomicUsize::new(0),
        bytes_max,
        refused: Mutex::new(BTreeSet::new()),
        drained: Notify::new(),
    };
    (outbox, queue)
}

impl Outbox {
    /// Queues encoded frames. They are dropped if the connection has ended.
    pub fn push(&self, frames: Bytes) {
        self.push_with_bodies(frames, Vec::new());
    }

    /// Queues frames whose bodies were not copied into them. The offsets of the bodies must rise.
    pub fn push_with_bodies(&self, frames: Bytes, bodies: Vec<(usize, Bytes)>) {
        let outgoing = Outgoing::Frames(frames, bodies);
        self.bytes.fetch_add(outgoing.length(), Ordering::SeqCst);
        let _ = self.sender.send_unbounded(outgoing);
    }

    /// Calls a function when everything queued is written, unless the connection ends before.
    pub fn when_written(&self, call: impl FnOnce() + Send + 'static) {
        let _ = self.sender.send_unbounded(Outgoing::Written(Box::new(call)));
    }

    /// Asks the writer to write everything queued and to close the connection.
    pub fn end(&self) {
        let _ = self.sender.send_unbounded(Outgoing::End);
    }

    /// Returns whether a consumer may receive more. If not, the writer resumes it later.
    pub fn has_room(&self, consumer: u64) -> bool {
        if self.bytes.load(Ordering::SeqCst) < self.bytes_max {
            return true;
        }
        let mut refused = self.refused.lock();
        // The writer may have emptied the queue and taken the set after the first check.
        if self.bytes.load(Ordering::SeqCst) <= self.bytes_max / 2 {
            return true;
        }
        reached!("connection: a consumer waits for room in the outbox");
        refused.insert(consumer);
        false
    }

    /// Accounts for written bytes and returns the consumers to resume.
    pub(super) fn written(&self, count: usize) -> BTreeSet<u64> {
        let queued = self.bytes.fetch_sub(count, Ordering::SeqCst);
        invariant!(queued >= count, "{count} bytes of {queued} queued are written");
        let left = queued - count;
        if left > self.bytes_max / 2 {
            return BTreeSet::new();
        }
        self.drained.notify_one();
        std::mem::take(&mut *self.refused.lock())
    }

    /// Returns whether so much is queued that the client must not be read.
    pub fn is_over_limit(&self) -> bool {
        self.bytes.load(Ordering::SeqCst) > self.bytes_max * 2
    }

    /// Completes when nothing is queued. Only the reader may wait.
    pub async fn emptied(&self) {
        while self.bytes.load(Ordering::SeqCst) > 0 {
            self.drained.notified().await;
        }
    }

    /// Completes when at most half of the limit is queued. Only the reader may wait.
    pub async fn half_free(&self) {
        while self.bytes.load(Ordering::SeqCst) > self.bytes_max / 2 {
            self.drained.notified().await;
        }
    }
}

/// Writes the queue in as few writes as possible.
pub struct Writer<S, R> {
    pub stream: S,
    pub outbox: Arc<Outbox>,
    pub in_flight: Arc<InFlight>,
    pub clock: Clock,
    /// Triggered by the writer when it ends, and by others to end the connection.
    pub stop: Shutdown,
    /// The connection ends if the client reads nothing for this long.
    pub write_limit: Duration,
    /// Called with consumers that may receive again.
    pub resume: R,
}

impl<S: AsyncWrite + Unpin, R: Fn(u64)> Writer<S, R> {
    /// Writes until the end of the queue, or until the client does not read any more.
    pub async fn run(mut self, mut queue: Mailbox<Outgoing>) {
        while let Some(items) = queue.take_all().await {
            let items = collect(&self.outbox, &self.in_flight, items, &mut queue).await;
            match self.write_items(items).await {
                Ok(true) => {}
                Ok(false) => break,
                Err(_) => {
                    reached!("connection: the client does not read or is gone");
                    break;
                }
            }
        }
        self.stop.trigger();
        // The connection is closed whether this succeeds or not.
        let _ = self.clock.timeout(STOP_LIMIT, self.stream.shutdown()).await;
    }

    /// Returns false when the end of the queue was reached.
    async fn write_items(&mut self, items: VecDeque<Outgoing>) -> io::Result<bool> {
        let length: usize = items.iter().map(Outgoing::length).sum();
        let mut gathered = BytesMut::with_capacity(length.min(GATHERED_MAX + DIRECT_MIN));
        let mut calls = Vec::new();
        let mut has_more = true;
        for item in items {
            let length = item.length();
            let (frames, bodies) = match item {
                Outgoing::Frames(frames, bodies) => (frames, bodies),
                Outgoing::Written(call) => {
                    calls.push(call);
                    continue;
                }
                Outgoing::End => {
                    has_more = false;
                    break;
                }
            };
            if length >= DIRECT_MIN && self.stream.is_write_vectored() {
                self.write_gathered(&mut gathered).await?;
                let mut slices: Vec<_> = parts(&frames, &bodies).map(IoSlice::new).collect();
                for slices in slices.chunks_mut(PARTS_MAX) {
                    self.write(slices).await?;
                }
                continue;
            }
            for part in parts(&frames, &bodies) {
                if part.len() >= DIRECT_MIN {
                    self.write_gathered(&mut gathered).await?;
                    self.write(&mut [IoSlice::new(part)]).await?;
                    continue;
                }
                gathered.extend_from_slice(part);
                if gathered.len() >= GATHERED_MAX {
                    self.write_gathered(&mut gathered).await?;
                }
            }
        }
        self.write_gathered(&mut gathered).await?;
        calls.into_iter().for_each(|call| call());
        Ok(has_more)
    }

    async fn write_gathered(&mut self, gathered: &mut BytesMut) -> io::Result<()> {
        if !gathered.is_empty() {
            self.write(&mut [IoSlice::new(gathered)]).await?;
            gathered.clear();
        }
        Ok(())
    }

    async fn write(&mut self, mut parts: &mut [IoSlice<'_>]) -> io::Result<()> {
        let (stream, length) = (&mut self.stream, parts.iter().map(|part| part.len()).sum());
        let mut writing = std::pin::pin!(async {
            while !parts.is_empty() {
                let written = match &*parts {
                    [only] => stream.write(only).await?,
                    several => stream.write_vectored(several).await?,
                };
                if written == 0 {
                    return Err(io::ErrorKind::WriteZero.into());
                }
                IoSlice::advance_slices(&mut parts, written);
            }
            stream.flush().await
        });
        match futures_util::poll!(writing.as_mut()) {
            Poll::Ready(result) => result?,
            Poll::Pending => {
                let (clock, stop) = (&self.clock, self.stop.signal());
                tokio::select! {
                    biased;
                    result = writing => result?,
                    () = clock.sleep(self.write_limit) => {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                    () = async { stop.triggered().await; clock.sleep(STOP_LIMIT).await } => {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                }
            }
        }
        for consumer in self.outbox.written(length) {
            (self.resume)(consumer);
        }
        Ok(())
    }
}

/// Adds the responses that other tasks are about to queue. One synced journal group answers
/// publishes to many topics, one after another; without this wait every receipt would be a write
/// of its own. A client without further pending publishes is answered at once.
async fn collect(
    outbox: &Outbox,
    in_flight: &InFlight,
    mut items: VecDeque<Outgoing>,
    queue: &mut Mailbox<Outgoing>,
) -> VecDeque<Outgoing> {
    let mut quiet_rounds = 0;
    for _ in 0..ROUNDS_MAX {
        let is_enough = outbox.bytes.load(Ordering::SeqCst) >= GATHERED_MAX;
        if is_enough || quiet_rounds == QUIET_ROUNDS || in_flight.is_empty() {
            break;
        }
        tokio::task::yield_now().await;
        let more = queue.take_ready();
        quiet_rounds = if more.is_empty() { quiet_rounds + 1 } else { 0 };
        items.extend(more);
    }
    items
}
