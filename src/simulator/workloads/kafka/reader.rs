//! Reads of partitions, by offset and by time, and through Pulsar's protocol.

use std::time::Duration;

use super::link::{Link, TOPIC, ok, only, partition_name, pause, violation};
use super::producer::{self, Pending};
use crate::kafka_protocol::messages::{fetch, list_offsets};
use crate::kafka_protocol::{Batch, BatchHeader};
use crate::runtime::Random;
use crate::simulator::kafka_history::{FinalLog, PARTITIONS, Read, SOURCES, Slot, Write};
use crate::simulator::workloads::{SessionError, WorkloadClient, WorkloadContext};

/// The last version that names topics.
const VERSION: i16 = 12;
const LATEST: i64 = -1;
const SEARCHES: usize = 4;
/// Time without a message after which an incomplete read is retried.
const READ_PAUSE_MAX: Duration = Duration::from_secs(10);

/// The place of a consumer.
#[derive(Clone, Copy)]
pub(super) struct Cursor {
    pub(super) partition: i32,
    pub(super) reads_committed: bool,
    pub(super) next: i64,
}

fn number_of(value: &[u8]) -> Result<usize, SessionError> {
    String::from_utf8_lossy(value)
        .parse()
        .map_err(|_| violation(format!("a foreign value: {value:?}")))
}

impl Cursor {
    /// Fetches once, records the response, and moves past it.
    pub(super) async fn fetch(
        &mut self,
        link: &mut Link<'_>,
        max_wait_ms: i32,
    ) -> Result<Read, SessionError> {
        let Self { partition, reads_committed, next: from } = *self;
        let sizes = [1, 300, 3000, 1 << 20];
        let wanted = fetch::FetchPartition {
            partition,
            current_leader_epoch: link.leader_epoch,
            fetch_offset: from,
            partition_max_bytes: sizes[link.context.runtime.random.below(4) as usize],
            ..Default::default()
        };
        let topic = fetch::FetchTopic {
            topic: TOPIC.to_owned(),
            partitions: vec![wanted],
            ..Default::default()
        };
        let request = fetch::Request {
            max_wait_ms,
            min_bytes: 1,
            isolation_level: reads_committed.into(),
            topics: vec![topic],
            ..Default::default()
        };
        let data = only(only(link.call(VERSION, &request).await?.responses)?.partitions)?;
        ok(data.error_code)?;
        let (mut set, mut slots) = (data.records.unwrap_or_default(), Vec::new());
        while !set.is_empty() {
            let (base, batch) = Batch::take(&mut set).map_err(violation)?;
            for record in batch.records().map_err(violation)?.iter() {
                let record = record.map_err(violation)?;
                let value = (!batch.header.is_control).then(|| record.value.unwrap_or_default());
                let (offset, write) = (base + i64::from(record.offset_delta), value.map(number_of));
                slots.push(Slot { offset, timestamp: record.timestamp, write: write.transpose()? });
            }
        }
        slots.retain(|slot| slot.offset >= from);
        let limit = if reads_committed { data.last_stable_offset } else { data.high_watermark };
        if slots.is_empty() && from < limit {
            return Err(violation(format!("no record at offset {from}, before {limit}")));
        }
        let (broker, leader_epoch, high_watermark) =
            (link.host.clone(), link.leader_epoch, data.high_watermark);
        let read =
            Read { partition, reads_committed, from, slots, broker, leader_epoch, high_watermark };
        self.next = read.next();
        link.context.history.lock().kafka.reads.push(read.clone());
        Ok(read)
    }
}

/// Follows a partition from where any reader has got to, and goes back at times.
pub(super) async fn follow(
    context: &WorkloadContext,
    random: &Random,
    partition: i32,
) -> Result<(), SessionError> {
    let mut link = Link::to_leader(context, partition).await?;
    let mut cursor = Cursor { partition, reads_committed: random.chance(0.7), next: 0 };
    while random.chance(0.95) {
        let furthest = {
            let reads = &context.history.lock().kafka.reads;
            reads.iter().filter(|read| read.partition == partition).map(Read::next).max()
        };
        cursor.next = furthest.unwrap_or(0);
        if random.chance(0.2) {
            cursor.next = random.below(cursor.next as u64 + 1) as i64;
        }
        cursor.fetch(&mut link, 1000).await?;
        pause(context, 400).await;
    }
    Ok(())
}

async fn offset_at(
    link: &mut Link<'_>,
    partition_index: i32,
    timestamp: i64,
) -> Result<i64, SessionError> {
    let current_leader_epoch = link.leader_epoch;
    let partitions = vec![list_offsets::ListOffsetsPartition {
        partition_index,
        current_leader_epoch,
        timestamp,
    }];
    let topics = vec![list_offsets::ListOffsetsTopic { name: TOPIC.to_owned(), partitions }];
    let request = list_offsets::Request { replica_id: -1, topics, ..Default::default() };
    let found = only(only(link.call(11, &request).await?.topics)?.partitions)?;
    ok(found.error_code).map(|()| found.offset)
}

/// Writes to each source while a fetch waits at its end. Fails if the fetch returns nothing.
pub(super) async fn await_write(context: &WorkloadContext) -> Result<(), SessionError> {
    for partition in SOURCES {
        let mut reading = Link::to_leader(context, partition).await?;
        let mut writing = Link::to_leader(context, partition).await?;
        let next = offset_at(&mut reading, partition, LATEST).await?;
        let mut cursor = Cursor { partition, reads_committed: true, next };
        let producer = context.history.lock().new_producer();
        let writes = vec![Write { partition, producer, ..Write::default() }];
        let write = async {
            context.runtime.clock.sleep(Duration::from_millis(200)).await;
            let batch = Pending::new(context, BatchHeader::default(), writes)?;
            batch.write(&mut writing, producer::VERSION).await
        };
        let (read, ()) =
            futures_util::future::try_join(cursor.fetch(&mut reading, 5000), write).await?;
        if read.slots.is_empty() {
            return Err(SessionError::new("a write did not end a waiting fetch"));
        }
    }
    Ok(())
}

/// Reads every partition in every way. Fails while a transaction is open.
pub(super) async fn read_all(context: &WorkloadContext) -> Result<(), SessionError> {
    let (pulsar, mut logs) = (WorkloadClient::connect(context).await?, Vec::new());
    for partition in 0..PARTITIONS {
        let (mut link, mut log) = (Link::to_leader(context, partition).await?, FinalLog::default());
        let end = offset_at(&mut link, partition, LATEST).await?;
        for (reads_committed, slots) in [(true, &mut log.committed), (false, &mut log.all)] {
            let mut cursor = Cursor { partition, reads_committed, next: 0 };
            while cursor.next < end {
                let read = cursor.fetch(&mut link, 3000).await?;
                if read.slots.is_empty() {
                    return Err(SessionError::new(format!(
                        "a transaction blocks partition {partition}"
                    )));
                }
                slots.extend(read.slots);
            }
        }
        for slot in log.all.iter().step_by(log.all.len() / SEARCHES + 1) {
            log.searches
                .push((slot.timestamp, offset_at(&mut link, partition, slot.timestamp).await?));
        }
        let mut reader = pulsar.reader(&partition_name(partition)).await?;
        let (last, mut read_to) = (reader.last_entry().await?, None);
        while read_to < last {
            let received = reader.receive(READ_PAUSE_MAX).await?;
            let received =
                received.ok_or_else(|| SessionError::new("Pulsar's reader received nothing"))?;
            log.read_by_pulsar.push(number_of(&received.message.payload)?);
            read_to = received.is_last_of_entry().then_some(received.place.position);
        }
        if offset_at(&mut link, partition, LATEST).await? != end {
            return Err(SessionError::new("the partition has grown meanwhile"));
        }
        logs.push(log);
    }
    context.history.lock().kafka.logs = logs;
    Ok(())
}
