//! The one consumer through which the members of a share group read a partition's subscription.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::{Bytes, BytesMut};

use super::locks::{Acquired, Appetite, Locks, Verdict};
use crate::broker::error::BrokerError;
use crate::broker::kafka::Partition;
use crate::broker::managed_ledger::NumberedError;
use crate::broker::messages::{
    AckRequest, AckTarget, AckType, CloseReason, ConnectionInfo, ConsumerSink, Delivery,
    InitialPosition, Outline, SubscribeOptions, SubscriptionType,
};
use crate::broker::topic::Consumer;
use crate::domain::TopicName;
use crate::kafka_protocol::ErrorCode;
use crate::runtime::{Clock, Mutex, Runtime, Watched};

pub(super) const CONSUMER_NAME: &str = "Kafka share group";
/// The interval at which locks time out.
const TICK: Duration = Duration::from_secs(1);
/// Ticks without a fetch or a lock after which the records go back to the subscription, for Pulsar's
/// consumers. Counts of deliveries are lost then, so a queue with those waits longer.
const IDLE_TICKS: u32 = 5;
const COUNTING_TICKS: u32 = 120;

#[derive(Default)]
struct State {
    locks: Locks,
    idle_ticks: u32,
    is_closed: bool,
}

impl ConsumerSink for Watched<State> {
    fn wants_outlines(&self) -> bool {
        true
    }

    fn outline(&self, outlines: Vec<Outline>) {
        self.update(|state| outlines.into_iter().for_each(|outline| state.locks.add(outline)));
    }

    fn deliver(&self, _deliveries: Vec<Delivery>) {}

    fn has_room(&self) -> bool {
        true
    }

    fn active_changed(&self, _is_active: bool) {}

    fn closed(&self, _reason: CloseReason) {
        self.set(State { is_closed: true, ..State::default() });
    }
}

struct Queue {
    partition: Partition,
    consumer: Consumer,
    state: Arc<Watched<State>>,
}

impl Queue {
    fn is_closed(&self) -> bool {
        self.state.read(|state| state.is_closed)
    }

    /// Stores acknowledgements. If that fails the queue closes, so that their records are delivered again.
    async fn store(&self, targets: Vec<AckTarget>) -> Result<(), ErrorCode> {
        let request = AckRequest { ack_type: AckType::Individual, targets };
        if request.targets.is_empty() || self.consumer.acknowledge(request).await == Ok(Ok(())) {
            return Ok(());
        }
        self.state.closed(CloseReason::TopicMoved);
        Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)
    }

    async fn run(&self, clock: Clock) {
        while !self.is_closed() {
            clock.sleep(TICK).await;
            let now = clock.now();
            let acks = self.state.update(|State { locks, idle_ticks, is_closed }| {
                locks.release(&|_, until| until <= now);
                *idle_ticks = if locks.has_locks() { 0 } else { *idle_ticks + 1 };
                let limit = if locks.has_deliveries() { COUNTING_TICKS } else { IDLE_TICKS };
                *is_closed |= *idle_ticks > limit;
                locks.take_acks()
            });
            let _ = self.store(acks).await;
        }
        self.consumer.close().await;
    }
}

/// The open queues of a broker, by partition and subscription.
#[derive(Clone, Default)]
pub struct ShareQueues(Arc<Mutex<BTreeMap<QueueName, Weak<Queue>>>>);

type QueueName = (TopicName, String);

impl ShareQueues {
    /// Lets a holder read a subscription, which begins at `initial_position` if it is new.
    pub async fn lease(
        &self,
        runtime: &Runtime,
        partition: Partition,
        (subscription, initial_position): (String, InitialPosition),
        (holder, connection): (u64, ConnectionInfo),
    ) -> Result<Lease, BrokerError> {
        let name = (partition.topic.name().clone(), subscription.clone());
        let open = |known: Option<&Weak<Queue>>| known?.upgrade().filter(|it| !it.is_closed());
        if let Some(queue) = open(self.0.lock().get(&name)) {
            return Ok(Lease { queue, holder });
        }
        let options = SubscribeOptions {
            consumer_id: holder,
            consumer_name: CONSUMER_NAME.to_owned(),
            connection,
            ..SubscribeOptions::durable(subscription, SubscriptionType::Shared, initial_position)
        };
        let state = Arc::new(Watched::default());
        let sink: Arc<Watched<State>> = Arc::clone(&state);
        let consumer = partition.topic.subscribe(options, sink).await?;
        let mut all = self.0.lock();
        if let Some(queue) = open(all.get(&name)) {
            return Ok(Lease { queue, holder });
        }
        let queue = Arc::new(Queue { partition, consumer, state });
        all.insert(name.clone(), Arc::downgrade(&queue));
        let (own, all, clock) = (Arc::clone(&queue), self.clone(), runtime.clock.clone());
        runtime.tasks.spawn("share queue", async move {
            own.run(clock).await;
            let mut all = all.0.lock();
            if open(all.get(&name)).is_none() {
                all.remove(&name);
            }
        });
        Ok(Lease { queue, holder })
    }
}

/// One holder's use of a queue. Dropping it releases the holder's locks.
pub struct Lease {
    queue: Arc<Queue>,
    holder: u64,
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.queue.state.update(|state| state.locks.release(&|holder, _| holder == self.holder));
    }
}

impl Lease {
    pub fn is_closed(&self) -> bool {
        self.queue.is_closed()
    }

    /// Waits until records are available, and keeps up to `wanted` coming. Returns false if the queue
    /// closes.
    pub async fn ready(&self, wanted: u64) -> bool {
        let check = |state: &mut State| {
            state.idle_ticks = 0;
            if let permits @ 1.. = state.locks.order(wanted) {
                self.queue.consumer.flow(permits);
            }
            (state.is_closed || state.locks.available > 0).then_some(!state.is_closed)
        };
        self.queue.state.wait_until(check).await
    }

    /// Locks available records, and returns them with their batches.
    pub async fn acquire(
        &self,
        appetite: &mut Appetite,
    ) -> Result<(Acquired, Bytes), NumberedError> {
        let Queue { partition, state, .. } = &*self.queue;
        let (first, room) = (partition.log.first_index(), appetite.bytes);
        let mut acquired = state.update(|state| {
            state.locks.skip_to(first);
            state.locks.acquire(self.holder, appetite)
        });
        // Converted entries and messages in chunks may be larger than expected.
        let (mut batches, mut next, mut result) = (BytesMut::new(), first, Ok(()));
        'reading: for (offsets, bytes) in &acquired.reads {
            next = next.max(offsets.start);
            while next < offsets.end {
                let fetched = match partition.fetch(next..offsets.end, *bytes, false).await {
                    Ok(fetched) => fetched,
                    Err(error) => {
                        (next, result) = (0, Err(error));
                        break 'reading;
                    }
                };
                for (offset, batch) in &fetched.batches {
                    batch.put(*offset as i64, partition.leader_epoch, &mut batches);
                }
                next = fetched.next;
                if batches.len() >= room {
                    break 'reading;
                }
            }
        }
        for (offsets, _) in acquired.records.iter_mut().filter(|(offsets, _)| offsets.end > next) {
            let unsent = offsets.start.max(next)..offsets.end;
            state.update(|state| state.locks.take_back(self.holder, &unsent));
            offsets.end = unsent.start;
        }
        acquired.records.retain(|(offsets, _)| !offsets.is_empty());
        appetite.bytes = room.saturating_sub(batches.len());
        result.map(|()| (acquired, batches.freeze()))
    }

    /// Applies verdicts about ascending ranges, and answers when the finished records are on disk.
    pub async fn judge(&self, verdicts: &[(Range<u64>, Verdict)]) -> Result<(), ErrorCode> {
        let acks = self.queue.state.update(|State { locks, .. }| {
            locks.judge(self.holder, verdicts).map(|()| locks.take_acks())
        });
        self.queue.store(acks?).await
    }
}
