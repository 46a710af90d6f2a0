//! The producer by which one connection writes to one partition.

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::sync::oneshot;

use crate::broker::kafka::BatchRules;
use crate::broker::{
    AppendTerms, BrokerError, CloseReason, ConnectionInfo, Producer, ProducerOptions, ProducerSink,
    Publish, PublishOutcome, Topic,
};
use crate::domain::{EntryAttributes, TransactionId, WallTime};
use crate::kafka_protocol::{Batch, ProducerEpoch};
use crate::runtime::Mutex;

/// The batches without outcome, in order; `None` once the producer is closed.
struct Waiting(Mutex<Option<VecDeque<oneshot::Sender<PublishOutcome>>>>);

impl ProducerSink for Waiting {
    fn published(&self, outcomes: Vec<PublishOutcome>) {
        let mut waiting = self.0.lock();
        for outcome in outcomes {
            if let Some(reply) = waiting.as_mut().and_then(VecDeque::pop_front) {
                // The request may have timed out.
                let _ = reply.send(outcome);
            }
        }
    }

    fn closed(&self, _reason: CloseReason) {
        *self.0.lock() = None;
    }
}

pub(super) struct PartitionWriter {
    producer: Producer,
    waiting: Arc<Waiting>,
    batches: u64,
    pub(super) rules: BatchRules,
    /// The last transaction that the partition was added to by a write, which has that epoch to itself.
    pub(super) transaction: Option<(ProducerEpoch, TransactionId)>,
}

impl PartitionWriter {
    pub(super) async fn open(topic: &Topic, client: ConnectionInfo) -> Result<Self, BrokerError> {
        let waiting = Arc::new(Waiting(Mutex::new(Some(VecDeque::new()))));
        let sink: Arc<Waiting> = Arc::clone(&waiting);
        let producer = topic.add_producer(ProducerOptions::shared(0, client), sink).await?;
        Ok(Self { producer, waiting, batches: 0, rules: BatchRules::default(), transaction: None })
    }

    pub(super) fn is_open(&self) -> bool {
        self.waiting.0.lock().is_some()
    }

    /// Appends a batch. If the sender of its outcome is dropped, the outcome is unknown.
    pub(super) fn write(
        &mut self,
        batch: &Batch,
        transaction: Option<TransactionId>,
    ) -> oneshot::Receiver<PublishOutcome> {
        let (reply, outcome) = oneshot::channel();
        match &mut *self.waiting.0.lock() {
            Some(waiting) => waiting.push_back(reply),
            None => return outcome,
        }
        self.batches += 1;
        self.producer.publish(vec![Publish {
            sequence_id: self.batches,
            highest_sequence_id: None,
            message_count: batch.header.count,
            is_batch: true,
            publish_time: WallTime(u64::try_from(batch.header.max_timestamp).unwrap_or(0)),
            attributes: EntryAttributes { transaction, is_kafka: true, ..Default::default() },
            client_bytes: batch.stored.clone(),
            terms: AppendTerms::default(),
        }]);
        outcome
    }
}
