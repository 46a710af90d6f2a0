//! Sends the receipts of one producer in the order of its sends, including refusals by the front
//! end itself.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::BytesMut;

use super::handles::Handles;
use super::outbox::Outbox;
use crate::broker::{CloseReason, ProducerSink, PublishError, PublishOutcome};
use crate::connection::InFlight;
use crate::domain::{EntryId, LedgerId, Position};
use crate::frontend::pulsar::error_map;
use crate::pulsar_protocol::proto::{self, ServerError};
use crate::pulsar_protocol::{Command, encode_command, encode_send_receipt};
use crate::runtime::{Mutex, MutexGuard, Tasks, prefetch_queue};
use crate::traces::PublishTrace;
use crate::{invariant, reached};

/// The request id of a notification that answers no request.
const UNASKED: u64 = u64::MAX;

/// A refusal by the front end itself.
pub(in crate::frontend::pulsar) struct Refusal {
    pub(in crate::frontend::pulsar) error: ServerError,
    pub(in crate::frontend::pulsar) message: String,
}

struct Pending {
    sequence_id: u64,
    highest_sequence_id: Option<u64>,
    bytes: usize,
    /// Set if the front end refused the publish. The error is sent when its turn has come.
    refusal: Option<Refusal>,
    trace: Option<Box<PublishTrace>>,
}

#[derive(Default)]
struct State {
    pending: VecDeque<Pending>,
    /// True if the client has been notified that the producer is open.
    announced: bool,
    /// True after a publish that arrived damaged: the client sends it again, so nothing may overtake it.
    is_cut: bool,
    /// True if the broker has closed the producer. Nothing more is sent about it.
    closed: bool,
}

/// The receiver of the outcomes of one producer.
pub(in crate::frontend::pulsar) struct PublishSink {
    producer_id: u64,
    /// The id of the PRODUCER request.
    request_id: u64,
    generation: u64,
    outbox: Outbox,
    in_flight: Arc<InFlight>,
    handles: Arc<Handles>,
    tasks: Tasks,
    /// After an error about a terminated topic, Go's client ignores the close and lets its other
    /// publishes time out. It learns of the termination when it opens the producer again.
    is_go_client: bool,
    state: Mutex<State>,
}

enum Answer {
    Receipt { sequence_id: u64, highest_sequence_id: Option<u64>, position: Position },
    Error { sequence_id: u64, error: ServerError, message: String },
}

impl PublishSink {
    pub(in crate::frontend::pulsar) fn new(
        (producer_id, request_id): (u64, u64),
        generation: u64,
        outbox: Outbox,
        in_flight: Arc<InFlight>,
        handles: Arc<Handles>,
        tasks: Tasks,
        client_version: &str,
    ) -> Self {
        let state = Mutex::new(State::default());
        let is_go_client = client_version.starts_with("Pulsar-Go");
        Self {
            producer_id,
            request_id,
            generation,
            outbox,
            in_flight,
            handles,
            tasks,
            is_go_client,
            state,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Answers the PRODUCER request, unless the broker has closed the producer in the meantime.
    pub(in crate::frontend::pulsar) fn announce(&self, success: &Command) -> bool {
        let mut state = self.state();
        if state.closed {
            return false;
        }
        state.announced = true;
        self.outbox.command(success);
        true
    }

    /// Suppresses the notification of the broker's close, because the client is closing the
    /// producer itself and would take the notification for the close of a new producer with the
    /// same id. Receipts of pending publishes are still sent.
    pub(in crate::frontend::pulsar) fn leave(&self) {
        self.state().announced = false;
    }

    /// Registers a publish before it is passed to the broker. Returns false if the producer is
    /// closed, or will be after an earlier publish; the client then repeats the publish.
    pub(in crate::frontend::pulsar) fn register(
        &self,
        (sequence_id, highest_sequence_id): (u64, Option<u64>),
        bytes: usize,
        trace: Option<Box<PublishTrace>>,
        refusal: Option<Refusal>,
    ) -> bool {
        let mut state = self.state();
        if state.closed || state.is_cut {
            return false;
        }
        prefetch_queue(&mut state.pending);
        self.in_flight.add(bytes);
        let is_refused = refusal.is_some();
        state.is_cut = refusal.as_ref().is_some_and(|one| one.error == ServerError::ChecksumError);
        let pending = Pending { sequence_id, highest_sequence_id, bytes, refusal, trace };
        state.pending.push_back(pending);
        if is_refused {
            let mut answers = Vec::new();
            self.take_refused(&mut state, &mut answers);
            self.send_answers(answers);
            self.close_if_cut(state);
        }
        true
    }

    /// Closes the producer once a damaged publish is answered, which is the last one.
    fn close_if_cut(&self, mut state: MutexGuard<'_, State>) {
        if state.is_cut && state.pending.is_empty() && !state.closed {
            reached!("pulsar connection: a producer closed after a damaged publish");
            self.close(&mut state);
            drop(state);
            self.close_at_broker();
        }
    }

    /// Takes the refusals whose turn has come.
    fn take_refused(&self, state: &mut State, answers: &mut Vec<Answer>) {
        while let Some(Pending { refusal: Some(_), .. }) = state.pending.front() {
            let Some(pending) = state.pending.pop_front() else { return };
            self.in_flight.remove(1, pending.bytes);
            if let Some(Refusal { error, message }) = pending.refusal {
                answers.push(Answer::Error { sequence_id: pending.sequence_id, error, message });
            }
        }
    }

    fn send_answers(&self, answers: Vec<Answer>) {
        let mut buffer = BytesMut::with_capacity(answers.len() * 32);
        for answer in answers {
            match answer {
                Answer::Receipt { sequence_id, highest_sequence_id, position } => {
                    encode_send_receipt(
                        self.producer_id,
                        sequence_id,
                        highest_sequence_id,
                        position,
                        &mut buffer,
                    );
                }
                Answer::Error { sequence_id, error, message } => {
                    let error = proto::CommandSendError {
                        producer_id: self.producer_id,
                        sequence_id,
                        error: error.into(),
                        message,
                    };
                    encode_command(&Command::SendError(error), &mut buffer);
                }
            }
        }
        if !buffer.is_empty() {
            self.outbox.push(buffer.freeze());
        }
    }

    /// Notifies the client once that the producer is closed, and drops the pending publishes.
    fn close(&self, state: &mut State) {
        if state.closed {
            return;
        }
        state.closed = true;
        let pending = std::mem::take(&mut state.pending);
        self.in_flight.remove(pending.len(), pending.iter().map(|pending| pending.bytes).sum());
        if state.announced {
            self.handles.retire_producer(self.producer_id);
            self.outbox.command(&Command::CloseProducer(proto::CommandCloseProducer {
                producer_id: self.producer_id,
                request_id: UNASKED,
                ..Default::default()
            }));
        }
    }

    fn forget(&self) {
        self.handles.producers().remove_generation(self.producer_id, self.generation);
    }

    /// Closes the broker's producer too. Its id stays reserved until that has completed, so that
    /// the client's new producer cannot conflict with the old one.
    fn close_at_broker(&self) {
        let (id, generation) = (self.producer_id, self.generation);
        let open = self.handles.producers().back_to_pending(id, generation);
        if let Some(open) = open {
            let handles = Arc::clone(&self.handles);
            self.tasks.spawn("pulsar-close-producer", async move {
                open.producer.close().await;
                handles.producers().remove_generation(id, generation);
            });
        }
    }
}

/// Returns the position -1:-1 for an entry that was stored before: clients take it for a success.
fn of_duplicate(error: PublishError) -> Result<Position, PublishError> {
    match error {
        PublishError::Duplicate => Ok(Position::new(LedgerId(u64::MAX), EntryId::NONE)),
        error => Err(error),
    }
}

impl ProducerSink for PublishSink {
    /// Sends the first of two answers to the PRODUCER request. The client then waits without a time
    /// limit.
    fn waiting(&self, name: &str) {
        self.outbox.command(&Command::ProducerSuccess(proto::CommandProducerSuccess {
            request_id: self.request_id,
            producer_name: name.to_owned(),
            producer_ready: Some(false),
            ..Default::default()
        }));
    }

    fn published(&self, outcomes: Vec<PublishOutcome>) {
        let mut state = self.state();
        let mut answers = Vec::with_capacity(outcomes.len());
        let (mut count, mut bytes) = (0, 0);
        let mut must_close = false;
        let mut traces = Vec::new();
        for outcome in outcomes {
            if state.closed {
                return;
            }
            let Some(pending) = state.pending.pop_front() else {
                invariant!(false, "an outcome for {} that was not sent", outcome.sequence_id);
                return;
            };
            invariant!(
                pending.sequence_id == outcome.sequence_id,
                "outcome of {} comes before that of {}",
                outcome.sequence_id,
                pending.sequence_id
            );
            count += 1;
            bytes += pending.bytes;
            traces.extend(pending.trace.map(|trace| trace.settled(&outcome)));
            match outcome.result.or_else(of_duplicate) {
                Ok(position) => answers.push(Answer::Receipt {
                    sequence_id: pending.sequence_id,
                    highest_sequence_id: pending.highest_sequence_id,
                    position,
                }),
                Err(error) => {
                    reached!("pulsar connection: a publish failed");
                    // Publishes after a failure must not overtake it: the client repeats them from
                    // here.
                    must_close = true;
                    let is_omitted = self.is_go_client && matches!(error, PublishError::Terminated);
                    if let Some(code) = error_map::of_publish(&error).filter(|_| !is_omitted) {
                        answers.push(Answer::Error {
                            sequence_id: pending.sequence_id,
                            error: code,
                            message: error.to_string(),
                        });
                    }
                    break;
                }
            }
            self.take_refused(&mut state, &mut answers);
        }
        self.in_flight.remove(count, bytes);
        self.send_answers(answers);
        if !traces.is_empty() {
            self.outbox.when_written(|| traces.into_iter().for_each(|record| record()));
        }
        if must_close {
            self.close(&mut state);
            drop(state);
            self.close_at_broker();
        } else {
            self.close_if_cut(state);
        }
    }

    fn stops_at_failure(&self) -> bool {
        true
    }

    fn closed(&self, _reason: CloseReason) {
        self.close(&mut self.state());
        self.forget();
    }
}
