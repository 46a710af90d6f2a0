//! Tests of the limits and of the writer.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;

use super::table::host_of;
use super::{
    Connections, InFlight, OpenConnection, Outgoing, ReceiveBudget, ReceiveBuffer, Use, Writer,
    outbox,
};
use crate::domain::Instant;
use crate::runtime::interleaved::{interleave, runtime};
use crate::runtime::{Shutdown, real};

fn connections(count: usize, bytes: usize) -> Connections {
    Connections::new("test", &real::runtime(), count, ReceiveBudget::new(bytes))
}

fn is_stopped(open: &OpenConnection) -> bool {
    open.stop().signal().is_triggered()
}

#[test]
fn a_new_connection_replaces_the_least_used_one() {
    let connections = connections(4, 0);
    let admit = |host: &str| connections.admit(&format!("{host}:1"));
    let busy = admit("a").unwrap();
    let idle = admit("a").unwrap();
    busy.set_use(Use::Active);
    idle.set_use(Use::Idle);
    // Two of four is the share of one address.
    let third = admit("a").unwrap();
    assert!(is_stopped(&idle) && !is_stopped(&busy) && !is_stopped(&third));
    let others = [admit("b").unwrap(), admit("c").unwrap()];
    others[1].set_use(Use::Idle);
    // The port is full: the connection that never completed a request is closed first.
    let fifth = admit("d").unwrap();
    assert!(is_stopped(&third) && !is_stopped(&others[0]));
    fifth.set_use(Use::Active);
    others.iter().for_each(|open| open.set_use(Use::Active));
    assert!(admit("e").is_none());
    assert_eq!(connections.read().connections_refused, 1);
    drop(busy);
    assert!(admit("e").is_some());
}

#[test]
fn a_connection_is_closed_by_its_number() {
    let connections = connections(4, 0);
    let (first, second) = (connections.admit("a:1").unwrap(), connections.admit("b:2").unwrap());
    let rows = connections.list();
    let addresses: Vec<_> = rows.iter().map(|row| row.address.as_str()).collect();
    assert_eq!(addresses, ["a:1", "b:2"]);
    assert!(connections.close(rows[1].number));
    assert!(is_stopped(&second) && !is_stopped(&first));
    drop(second);
    assert!(!connections.close(rows[1].number));
}

#[test]
fn an_address_is_identified_by_its_network() {
    assert_eq!(host_of("10.0.0.1:5"), "10.0.0.1");
    assert_eq!(host_of("client:5"), "client");
    assert_eq!(host_of("[2001:db8:1:2:3:4:5:6]:5"), host_of("[2001:db8:1:2:ffff::1]:6"));
    assert_ne!(host_of("[::ffff:10.0.0.1]:5"), host_of("[::ffff:10.0.0.2]:5"));
}

#[test]
fn the_oldest_unfinished_frames_are_closed_to_free_memory() {
    let connections = connections(100, 1000);
    let admit = |host: &str| connections.admit(&format!("{host}:1")).unwrap();
    let (slow, fast, other) = (admit("a"), admit("b"), admit("b"));
    let mut charges = [slow.charge(), fast.charge(), other.charge()];
    charges[0].set(400, false);
    charges[1].set(300, false);
    charges[2].set(100, false);
    // A new frame counts as younger than the frames of others.
    charges[1].set(200, true);
    charges[0].set(500, false);
    assert!([&slow, &fast, &other].iter().all(|open| !is_stopped(open)));
    // More than half of the budget for one address.
    charges[2].set(301, false);
    assert!(is_stopped(&other) && !is_stopped(&fast) && !is_stopped(&slow));
    charges[1].set(500, false);
    let third = admit("c");
    let mut charge = third.charge();
    charge.set(1, false);
    assert!(is_stopped(&slow) && !is_stopped(&fast) && !is_stopped(&third));
    // The charge of a closed connection has no effect any more.
    charges[0].set(900, false);
    drop((charges, charge));
    assert_eq!(connections.budget().held(), 0);
}

#[tokio::test]
async fn a_buffer_is_charged_for_its_unfinished_frame_only() {
    let connections = connections(100, 1 << 20);
    let open = connections.admit("a:1").unwrap();
    let mut buffer = ReceiveBuffer::new(open.charge());
    let (mut client, mut server) = tokio::io::duplex(1 << 20);
    client.write_all(&[7; 1000]).await.unwrap();
    assert_eq!(buffer.read(&mut server, 0).await.unwrap(), 1000);
    let limit = Duration::from_secs(5);
    assert!(!buffer.is_too_slow(Instant(0), limit));
    buffer.take(|bytes| Ok::<_, ()>(Some(bytes.split_to(900)))).unwrap();
    // Another frame is unfinished than at the check before.
    assert!(!buffer.is_too_slow(Instant(0) + limit, limit));
    client.write_all(&[7; 50]).await.unwrap();
    buffer.read(&mut server, 0).await.unwrap();
    assert_eq!(connections.budget().held(), 100);
    assert!(buffer.is_too_slow(Instant(0) + limit * 2, limit));
    buffer.take(|bytes| Ok::<_, ()>(Some(bytes.split_to(150)))).unwrap();
    buffer.shrink();
    let reading = buffer.read(&mut server, 0);
    assert!(futures_util::future::FutureExt::now_or_never(reading).is_none());
    assert_eq!(connections.budget().held(), 0);
}

#[test]
fn a_refused_consumer_is_resumed_when_half_is_written() {
    let (outbox, _queue) = outbox(100);
    assert!(outbox.has_room(1));
    outbox.push(vec![0; 120].into());
    assert!(!outbox.has_room(1));
    assert!(outbox.written(60).is_empty());
    assert!(outbox.has_room(2));
    outbox.push(vec![0; 140].into());
    assert!(!outbox.has_room(2));
    assert!(!outbox.is_over_limit());
    assert_eq!(outbox.written(160).into_iter().collect::<Vec<_>>(), [1, 2]);
    assert!(outbox.has_room(1));
}

/// Counts writes.
struct Sink(Arc<AtomicUsize>);

impl AsyncWrite for Sink {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<std::io::Result<usize>> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// Returns the number of writes for receipts of `topics` tasks that one journal sync wakes.
async fn writes_for(topics: usize) -> usize {
    let runtime = real::runtime();
    let (outbox, queue) = outbox(1 << 20);
    let (outbox, in_flight) = (Arc::new(outbox), Arc::new(InFlight::new(1000, 1000)));
    let writes = Arc::new(AtomicUsize::new(0));
    let writer = Writer {
        stream: Sink(Arc::clone(&writes)),
        outbox: Arc::clone(&outbox),
        in_flight: Arc::clone(&in_flight),
        clock: runtime.clock.clone(),
        stop: Shutdown::new(),
        write_limit: Duration::from_secs(5),
        resume: |_| {},
    };
    let writing = runtime.tasks.spawn("writer", writer.run(queue));
    let (synced, _) = tokio::sync::broadcast::channel::<()>(1);
    let mut tasks = Vec::new();
    for _ in 0..topics {
        in_flight.add(1);
        let (mut synced, outbox, in_flight) =
            (synced.subscribe(), Arc::clone(&outbox), Arc::clone(&in_flight));
        tasks.push(runtime.tasks.spawn("topic", async move {
            synced.recv().await.unwrap();
            tokio::task::yield_now().await;
            in_flight.remove(1, 1);
            outbox.push(vec![0; 30].into());
        }));
    }
    tokio::task::yield_now().await;
    synced.send(()).unwrap();
    for task in tasks {
        task.await.unwrap();
    }
    outbox.end();
    writing.await.unwrap();
    writes.load(Ordering::Relaxed)
}

#[tokio::test]
async fn receipts_of_many_topics_are_written_together() {
    assert_eq!(writes_for(1).await, 1);
    let writes = writes_for(500).await;
    assert!(writes < 20, "{writes} writes for the receipts of 500 topics");
}

/// The pipe takes a few bytes at a time, so writes end within parts.
#[tokio::test]
async fn bodies_are_written_at_their_places_in_the_frames() {
    let runtime = real::runtime();
    let (stream, mut client) = tokio::io::duplex(777);
    let (outbox, queue) = outbox(1 << 20);
    let (outbox, mut expected) = (Arc::new(outbox), Vec::new());
    for count in [0, 3, 700, 1, 2] {
        let (mut frames, mut bodies) = (Vec::new(), Vec::new());
        for number in 0..count {
            let (head, body) =
                (format!("<{number}>"), vec![number as u8; 40_000 / count / count + 60]);
            frames.extend(head.bytes());
            expected.extend(head.bytes().chain(body.iter().copied()));
            bodies.push((frames.len(), body.into()));
        }
        for end in [&mut frames, &mut expected].into_iter().filter(|_| count % 2 == 0) {
            end.push(b'.');
        }
        outbox.push_with_bodies(frames.into(), bodies);
    }
    outbox.end();
    let writer = Writer {
        stream,
        outbox: Arc::clone(&outbox),
        in_flight: Arc::new(InFlight::new(1000, 1000)),
        clock: runtime.clock.clone(),
        stop: Shutdown::new(),
        write_limit: Duration::from_secs(60),
        resume: |_| {},
    };
    runtime.tasks.spawn("writer", writer.run(queue));
    let mut received = Vec::new();
    tokio::io::AsyncReadExt::read_to_end(&mut client, &mut received).await.unwrap();
    assert!(received == expected);
    outbox.emptied().await;
}

/// A consumer that finds the outbox full waits until the writer resumes it.
#[test]
fn a_consumer_without_room_is_always_resumed() {
    interleave(2000, || async {
        let (outbox, mut queue) = outbox(100);
        let outbox = Arc::new(outbox);
        let resumed = Arc::new(Notify::new());
        let (sending, woken) = (Arc::clone(&outbox), Arc::clone(&resumed));
        let consumer = runtime().tasks.spawn("consumer", async move {
            for _ in 0..6 {
                while !sending.has_room(7) {
                    woken.notified().await;
                }
                sending.push(Bytes::from_static(&[0; 60]));
            }
            sending.end();
        });
        'written: while let Some(items) = queue.take_all().await {
            for item in items {
                let Outgoing::Frames(head, _) = item else { break 'written };
                if outbox.written(head.len()).contains(&7) {
                    resumed.notify_one();
                }
            }
        }
        consumer.await.expect("done");
    });
}

#[test]
fn a_reader_over_the_limit_always_continues() {
    interleave(2000, || async {
        let in_flight = Arc::new(InFlight::new(2, 100));
        let answers: Vec<_> = (0..4)
            .map(|_| {
                in_flight.add(30);
                let in_flight = Arc::clone(&in_flight);
                runtime().tasks.spawn("answer", async move { in_flight.remove(1, 30) })
            })
            .collect();
        in_flight.half_free().await;
        for answer in answers {
            answer.await.expect("done");
        }
        assert!(in_flight.is_empty());
    });
}
