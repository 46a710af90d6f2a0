//! Appending to a stream: the stored records of one call are a prefix of the records sent.

use std::collections::VecDeque;
use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use tokio::sync::OwnedSemaphorePermit;
use tonic::{Code, Status, Streaming};

use super::{facts, owner, raise_token, record};
use crate::access::Resource;
use crate::broker::{
    AppendSession, AppendTerms, CloseReason, ConnectionInfo, Producer, ProducerOptions,
    ProducerSink, Publish, PublishError, PublishOutcome,
};
use crate::domain::{EntryAttributes, WallTime};
use crate::frontend::grpc::GrpcConfig;
use crate::frontend::grpc::caller::Caller;
use crate::frontend::grpc::refusal::Refusal;
use crate::frontend::grpc::write_call::{self, Finish, Pending, Progress, Writer};
use crate::pulsar_protocol::key_hash;
use crate::reached;
use crate::rpc::generated::public::{self as wire, Reason, append_answer, append_request};
use crate::runtime::{Clock, Watched};

/// Results from the broker that are not sent yet: at most the outcomes of the pending records.
#[derive(Default)]
struct Events(Watched<PublishProgress>);

#[derive(Default)]
struct PublishProgress {
    outcomes: VecDeque<PublishOutcome>,
    closed: Option<CloseReason>,
}

impl Events {
    /// Waits for new outcomes or the end of the producer and takes the outcomes.
    async fn next(&self) -> PublishProgress {
        let take = |progress: &mut PublishProgress| {
            let is_new = !progress.outcomes.is_empty() || progress.closed.is_some();
            is_new.then(|| PublishProgress {
                outcomes: std::mem::take(&mut progress.outcomes),
                closed: progress.closed.clone(),
            })
        };
        self.0.wait_until(take).await
    }
}

impl ProducerSink for Events {
    fn published(&self, outcomes: Vec<PublishOutcome>) {
        self.0.update(|progress| progress.outcomes.extend(outcomes));
    }

    fn closed(&self, reason: CloseReason) {
        self.0.update(|progress| progress.closed = Some(reason));
    }
}

/// The call as a producer of its topic.
struct TopicWriter {
    /// The topic.
    resource: Resource,
    producer: Producer,
    token: Option<u64>,
    session: AppendSession,
}

struct StreamAppend {
    clock: Clock,
    caller: Caller,
    record_bytes_max: usize,
    events: Arc<Events>,
    topic: Option<TopicWriter>,
    published: u64,
}

/// Returns the response stream of an append.
pub(super) fn answers(
    clock: Clock,
    caller: Caller,
    config: GrpcConfig,
    requests: Streaming<wire::AppendRequest>,
    permit: OwnedSemaphorePermit,
) -> BoxStream<'static, Result<wire::AppendAnswer, Status>> {
    let append = StreamAppend {
        clock,
        caller,
        record_bytes_max: config.message_bytes_max,
        events: Arc::default(),
        topic: None,
        published: 0,
    };
    let responses = write_call::responses(append, config, requests, permit);
    responses.map(|item| item.map(|item| wire::AppendAnswer { item: Some(item) })).boxed()
}

impl Writer for StreamAppend {
    type Request = wire::AppendRequest;
    type Response = append_answer::Item;

    async fn open(
        &mut self,
        first: Option<wire::AppendRequest>,
    ) -> Result<append_answer::Item, Refusal> {
        let Some(append_request::Item::Open(open)) = first.and_then(|request| request.item) else {
            return Err(Refusal::invalid("the first request of an append is `open`"));
        };
        let topic = owner::topic(&self.caller, open.stream.as_ref(), true).await?;
        topic.log()?.make_stream().await.map_err(|error| Refusal::from(error).rejected())?;
        let stream = match open.token {
            Some(token) => raise_token(&topic, token).await.map_err(Refusal::rejected)?,
            None => facts(topic.log()?.info()),
        };
        let connection = ConnectionInfo {
            client_version: "grpc".to_owned(),
            connected_since: self.clock.wall(),
            ..ConnectionInfo::default()
        };
        let options = ProducerOptions::shared(0, connection);
        let producer = topic.add_producer(options, Arc::<Events>::clone(&self.events)).await?;
        let session = AppendSession::default();
        let resource = Resource::Topic(producer.topic().clone());
        self.topic = Some(TopicWriter { resource, producer, token: open.token, session });
        Ok(append_answer::Item::Opened(stream))
    }

    /// Reports the numbers of committed records up to the first record that was not committed,
    /// which ends the call.
    async fn progress(&mut self, pending: &mut Pending) -> Progress<append_answer::Item> {
        let PublishProgress { outcomes, closed } = self.events.next().await;
        let mut numbers = Vec::with_capacity(outcomes.len());
        let mut failed = None;
        for outcome in outcomes {
            match outcome.result {
                Ok(_) => numbers.push(outcome.number),
                Err(error) => {
                    failed = Some(refusal_of(error));
                    break;
                }
            }
        }
        pending.remove(numbers.len());
        if failed.is_none()
            && let Some(reason) = closed
        {
            // Records without an outcome never reached the log.
            reached!("grpc: a topic closed under an append");
            let message = format!("the stream is not served here any more: {reason:?}");
            failed = Some(Refusal::not_ready(message).rejected());
        }
        let committed = (!numbers.is_empty())
            .then_some(append_answer::Item::Committed(wire::RecordsCommitted { numbers }));
        (committed, failed)
    }

    fn accept(&mut self, request: wire::AppendRequest, pending: &mut Pending) -> Option<Finish> {
        let refusal = match request.item {
            Some(append_request::Item::Record(record)) => match self.check(&record) {
                Ok(()) => {
                    self.publish(record, pending);
                    return None;
                }
                Err(refusal) => refusal,
            },
            Some(append_request::Item::Open(_)) | None => Refusal::invalid("expected `record`"),
        };
        Some(Finish::Refuse(refusal))
    }

    /// Not used: an append has no closing request.
    async fn close(&mut self) -> Result<append_answer::Item, Refusal> {
        Err(Refusal::invalid("an append cannot be closed"))
    }
}

impl StreamAppend {
    /// Checks a record, and that the client may still produce.
    fn check(&self, record: &wire::NewRecord) -> Result<(), Refusal> {
        if let Some(topic) = &self.topic {
            self.caller.authorize(&topic.resource)?;
        }
        record::check(record, self.record_bytes_max)
    }

    fn publish(&mut self, new: wire::NewRecord, pending: &mut Pending) {
        let Some(TopicWriter { producer, token, session, .. }) = &self.topic else { return };
        let publish_time = new.publish_time.unwrap_or(self.clock.wall().0);
        let (expected, sequence_id) = (new.expected_number, self.published);
        let key_hash = new.key.as_ref().map(|key| key_hash(key.as_bytes()));
        let client_bytes = record::encode(new, producer.name(), sequence_id, publish_time);
        self.published += 1;
        pending.add(client_bytes.len());
        producer.publish(vec![Publish {
            sequence_id,
            highest_sequence_id: None,
            message_count: 1,
            is_batch: false,
            publish_time: WallTime(publish_time),
            attributes: EntryAttributes { key_hash, ..EntryAttributes::default() },
            client_bytes,
            terms: AppendTerms { expected, token: *token, session: Some(session.clone()) },
        }]);
    }
}

fn refusal_of(error: PublishError) -> Refusal {
    let message = error.to_string();
    match error {
        PublishError::WrongNumber { next } => {
            Refusal::new(Code::Aborted, Reason::WrongNumber, message)
                .with(|failure| failure.next_number = Some(next))
                .rejected()
        }
        PublishError::StaleToken { current } => {
            Refusal::new(Code::FailedPrecondition, Reason::StaleToken, message)
                .with(|failure| failure.token = Some(current))
                .rejected()
        }
        PublishError::TooManyPending | PublishError::Full(_) => Refusal::limit(message).rejected(),
        // Not used: each call has a producer of its own, which repeats nothing.
        PublishError::Duplicate | PublishError::Repeated | PublishError::OutOfSequence { .. } => {
            Refusal::invalid(message).rejected()
        }
        PublishError::TopicMoved | PublishError::ProducerClosed | PublishError::SessionBroken => {
            Refusal::not_ready(message).rejected()
        }
        PublishError::Terminated
        | PublishError::TooLarge(_)
        | PublishError::NotEncrypted
        | PublishError::TransactionEnded
        | PublishError::TransactionRefused(_) => Refusal::invalid(message).rejected(),
        PublishError::StorageUnavailable => Refusal::storage(message).rejected(),
        PublishError::OutcomeUnknown(_) => Refusal::unknown(Reason::Storage, message),
    }
}
