//! An idempotent producer with five batches in flight, and a Pulsar producer on the same partition.

use std::collections::VecDeque;

use bytes::BytesMut;

use super::link::{Link, TOPIC, ok, only, partition_name, pause, violation};
use crate::domain::StorageFull;
use crate::kafka_protocol::messages::{init_producer_id, produce};
use crate::kafka_protocol::{Batch, BatchHeader, Compression, ProducerEpoch, Record};
use crate::runtime::{Random, mix};
use crate::simulator::kafka_history::Write;
use crate::simulator::workloads::{SendOutcome, SessionError, WorkloadClient, WorkloadContext};

/// The last version that names topics, and the first in which a write joins a transaction.
pub(super) const VERSION: i16 = 12;
const WINDOW: usize = 5;

/// A batch that is sent until it is acknowledged.
pub(super) struct Pending {
    pub(super) request: produce::Request,
    writes: Vec<usize>,
}

impl Pending {
    /// Records writes to one partition, and returns them as a batch.
    pub(super) fn new(
        context: &WorkloadContext,
        header: BatchHeader,
        writes: Vec<Write>,
    ) -> Result<Self, SessionError> {
        let index = writes.first().map_or(0, |write| write.partition);
        let history = &mut context.history.lock().kafka;
        let writes: Vec<_> = writes.into_iter().map(|write| history.add_write(write)).collect();
        let values: Vec<_> = writes.iter().map(usize::to_string).collect();
        let records =
            (0..).zip(&values).zip(&writes).map(|((offset_delta, value), &number)| Record {
                offset_delta,
                // They rise on the whole, but often go back.
                timestamp: (number as u64 + mix(number as u64) % 50) as i64,
                value: Some(value.as_bytes()),
                ..Record::default()
            });
        let header = BatchHeader { last_offset_delta: writes.len() as u32 - 1, ..header };
        let mut set = BytesMut::new();
        Batch::of_records(header, &records.collect::<Vec<_>>())
            .map_err(violation)?
            .put(0, -1, &mut set);
        let topic = produce::TopicProduceData {
            name: TOPIC.to_owned(),
            partition_data: vec![produce::PartitionProduceData {
                index,
                records: Some(set.freeze()),
            }],
            ..Default::default()
        };
        let request = produce::Request { acks: -1, topic_data: vec![topic], ..Default::default() };
        Ok(Self { request, writes })
    }

    pub(super) async fn write(
        &self,
        link: &mut Link<'_>,
        version: i16,
    ) -> Result<(), SessionError> {
        link.send(version, &self.request).await?;
        self.receive(link, version).await
    }

    async fn receive(&self, link: &mut Link<'_>, version: i16) -> Result<(), SessionError> {
        let response = link.receive::<produce::Request>(version).await?;
        let result = only(only(response.responses)?.partition_responses)?;
        if result.error_message == Some(StorageFull::Bookies.to_string()) {
            return Err(SessionError::new(StorageFull::Bookies.to_string()));
        }
        ok(result.error_code)?;
        let history = &mut link.context.history.lock().kafka;
        for (offset, &number) in (result.base_offset..).zip(&self.writes) {
            let write = &mut history.writes[number];
            write.is_acknowledged = true;
            if write.offset.replace(offset).is_some_and(|former| former != offset) {
                return Err(violation(format!("write {number} is acknowledged at two offsets")));
            }
        }
        Ok(())
    }
}

struct Producer {
    write: Write,
    header: BatchHeader,
    /// The last batches. After a reconnection all are repeated, as if their responses were lost.
    window: VecDeque<Pending>,
}

/// Writes under one producer id, over any number of connections.
pub(super) async fn produce(
    context: &WorkloadContext,
    random: &Random,
    partition: i32,
) -> Result<(), SessionError> {
    let request = init_producer_id::Request::default();
    let given = Link::to_any(context).await?.call(5, &request).await?;
    ok(given.error_code)?;
    let header = BatchHeader {
        producer: ProducerEpoch::given(given.producer_id, given.producer_epoch),
        compression: if random.chance(0.3) { Compression::Snappy } else { Compression::None },
        ..BatchHeader::default()
    };
    let producer = context.history.lock().new_producer();
    let write = Write { partition, producer, ..Write::default() };
    let mut producer = Producer { write, header, window: VecDeque::new() };
    loop {
        match producer.use_connection(context, random).await {
            Ok(()) if random.chance(0.5) => return Ok(()),
            ended => context.ended("kafka producer", ended),
        }
        pause(context, 600).await;
    }
}

impl Producer {
    async fn use_connection(
        &mut self,
        context: &WorkloadContext,
        random: &Random,
    ) -> Result<(), SessionError> {
        let mut link = Link::to_leader(context, self.write.partition).await?;
        self.send_last(self.window.len(), &mut link).await?;
        while random.chance(0.9) {
            let batches = 1 + random.below(WINDOW as u64) as usize;
            for _ in 0..batches {
                let count = 1 + random.below(3) as usize;
                let writes = vec![self.write.clone(); count];
                self.window.push_back(Pending::new(context, self.header, writes)?);
                self.header.base_sequence += count as i32;
            }
            self.window.drain(..self.window.len().saturating_sub(WINDOW));
            self.send_last(batches, &mut link).await?;
            pause(context, 1000).await;
        }
        Ok(())
    }

    async fn send_last(&self, count: usize, link: &mut Link<'_>) -> Result<(), SessionError> {
        let batches = self.window.range(self.window.len() - count..);
        for batch in batches.clone() {
            link.send(VERSION, &batch.request).await?;
        }
        for batch in batches {
            batch.receive(link, VERSION).await?;
        }
        Ok(())
    }
}

/// Writes through Pulsar's protocol until a message fails.
pub(super) async fn publish(context: &WorkloadContext, partition: i32) -> Result<(), SessionError> {
    let client = WorkloadClient::connect(context).await?;
    let pulsar = client.producer(&partition_name(partition), context.plan.batch_messages).await?;
    let producer = context.history.lock().new_producer();
    loop {
        let mut receipts = Vec::new();
        for _ in 0..=context.runtime.random.below(3) {
            let write = Write { partition, producer, ..Write::default() };
            let number = context.history.lock().kafka.add_write(write);
            receipts.push((number, pulsar.send(number.to_string().into_bytes()).await?));
        }
        for (number, receipt) in receipts {
            let SendOutcome::Committed(_) = receipt.outcome().await? else { return Ok(()) };
            context.history.lock().kafka.writes[number].is_acknowledged = true;
        }
        pause(context, 1500).await;
    }
}
