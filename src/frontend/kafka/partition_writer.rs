//! The producer by which one connection writes to one partition.

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::sync::oneshot;

use crate::broker::kafka::BatchRules;
use crate::broker::{
    AppendTerms, BrokerError, CloseReason, ConnectionInfo, Producer, ProducerOptions, ProducerSink,
    Publish, PublishError, PublishOutcome, Topic,
};
use crate::domain::{EntryAttributes, TransactionId, WallTime};
use crate::kafka_protocol::{Batch, ProducerEpoch};
use crate::runtime::Mutex;

/// A batch without outcome.
struct Pending {
    reply: oneshot::Sender<PublishOutcome>,
    /// The id of a producer that the partition may not know yet, and the signal that it does.
    newcomer: Option<(i64, oneshot::Sender<()>)>,
}

#[derive(Default)]
struct State {
    pending: VecDeque<Pending>,
    is_closed: bool,
    /// The id of the last idempotent producer that the partition has shown to know.
    known: Option<i64>,
    /// The last transaction that the partition was added to by a write, until it refuses one.
    transaction: Option<(ProducerEpoch, TransactionId)>,
}

impl ProducerSink for Mutex<State> {
    fn published(&self, outcomes: Vec<PublishOutcome>) {
        let mut state = self.lock();
        for outcome in outcomes {
            let Some(Pending { reply, newcomer }) = state.pending.pop_front() else { return };
            if let Ok(_) | Err(PublishError::Duplicate | PublishError::OutOfSequence { .. }) =
                outcome.result
                && let Some((id, known)) = newcomer
            {
                state.known = Some(id);
                let _ = known.send(());
            }
            if let Err(PublishError::TransactionEnded | PublishError::TransactionRefused(_)) =
                outcome.result
            {
                state.transaction = None;
            }
            // The request may have timed out.
            let _ = reply.send(outcome);
        }
    }

    fn closed(&self, _reason: CloseReason) {
        *self.lock() = State { is_closed: true, ..State::default() };
    }
}

pub(super) struct PartitionWriter {
    producer: Producer,
    state: Arc<Mutex<State>>,
    batches: u64,
    pub(super) rules: BatchRules,
}

impl PartitionWriter {
    pub(super) async fn open(topic: &Topic, client: ConnectionInfo) -> Result<Self, BrokerError> {
        let state = Arc::new(Mutex::default());
        let sink: Arc<Mutex<State>> = Arc::clone(&state);
        let producer = topic.add_producer(ProducerOptions::shared(0, client), sink).await?;
        Ok(Self { producer, state, batches: 0, rules: BatchRules::default() })
    }

    pub(super) fn is_open(&self) -> bool {
        !self.state.lock().is_closed
    }

    pub(super) fn transaction(&self) -> Option<(ProducerEpoch, TransactionId)> {
        self.state.lock().transaction
    }

    pub(super) fn set_transaction(&self, transaction: Option<(ProducerEpoch, TransactionId)>) {
        self.state.lock().transaction = transaction;
    }

    /// Appends a batch. If the sender of its outcome is dropped, the outcome is unknown. If the partition may
    /// not know the producer yet, also returns the signal that it does, which is dropped if the batch fails.
    pub(super) fn write(
        &mut self,
        batch: &Batch,
        transaction: Option<TransactionId>,
    ) -> (oneshot::Receiver<PublishOutcome>, Option<oneshot::Receiver<()>>) {
        let ((reply, outcome), mut state) = (oneshot::channel(), self.state.lock());
        let id = batch.header.producer.map(|producer| producer.id);
        let newcomer = id.filter(|id| state.known != Some(*id)).map(|id| {
            let (sender, known) = oneshot::channel();
            ((id, sender), known)
        });
        let (newcomer, known) = newcomer.unzip();
        if state.is_closed {
            return (outcome, known);
        }
        state.pending.push_back(Pending { reply, newcomer });
        drop(state);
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
        (outcome, known)
    }
}
