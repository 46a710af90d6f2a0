//! A transaction coordinator. Its records are the entries of a topic, which also decides where it runs:
//! the owner of the topic is the coordinator, and a deposed owner can store no decision. The topic is
//! a stream, so that its entries are kept until a later checkpoint replaces them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt};
use tokio::sync::{Notify, oneshot};

use super::machine::{Machine, Moment, TransactionError, TransactionView};
use super::record::{self, Participant, Record};
use crate::broker::error::BrokerError;
use crate::broker::messages::{
    AppendSession, AppendTerms, CloseReason, ConnectionInfo, ProducerOptions, ProducerSink,
    Publish, PublishOutcome,
};
use crate::broker::topic::{Producer, Topic};
use crate::domain::{EntryAttributes, FormatLevel, TransactionId};
use crate::kafka_protocol::ErrorCode;
use crate::reached;
use crate::runtime::{Mutex, Runtime, Watched};

/// Records in one entry.
const ENTRY_RECORDS: usize = 1000;
/// Entries between two checkpoints, which bound the entries that the next owner reads.
const CHECKPOINT_ENTRIES: u64 = 10_000;
/// Entries read together, and their size.
const READ_ENTRIES: usize = 1000;
const READ_BYTES: usize = 4 * 1024 * 1024;
/// Participants of one transaction that are told its outcome at the same time.
const TOLD_TOGETHER: usize = 16;
/// Time limit for the answer of a participant.
const ANSWER_LIMIT: Duration = Duration::from_secs(20);
/// Pause before a participant is told again. Doubled after each further failure.
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(5);
/// The time for which a client waits until every participant has applied the outcome. After that, it
/// learns only that the outcome is decided.
const SETTLED_WAIT: Duration = Duration::from_secs(5);

/// The topics and subscriptions of the cluster, wherever they are served.
pub(super) trait Participants: Send + Sync {
    /// Ends a transaction at a participant. Idempotent.
    fn end(
        &self,
        participant: Participant,
        id: TransactionId,
        commits: bool,
    ) -> BoxFuture<'static, Result<(), BrokerError>>;
}

/// The stored part of the log.
#[derive(Default)]
struct Stored {
    entries: u64,
    /// This broker can store nothing more.
    has_ended: bool,
}

#[derive(Default)]
struct Progress(Watched<Stored>);

impl ProducerSink for Progress {
    fn published(&self, outcomes: Vec<PublishOutcome>) {
        self.0.update(|stored| {
            for outcome in outcomes {
                stored.has_ended |= outcome.result.is_err();
                stored.entries += u64::from(!stored.has_ended);
            }
        });
    }

    fn closed(&self, _reason: CloseReason) {
        self.0.update(|stored| stored.has_ended = true);
    }
}

struct State {
    machine: Machine,
    /// Entries appended here.
    appended: u64,
    /// The same, at the last checkpoint.
    checkpoint: u64,
    /// Requests that wait until a transaction is settled.
    waiting: BTreeMap<u64, Vec<oneshot::Sender<()>>>,
}

pub(super) struct Coordinator {
    /// The number by which clients address it.
    pub(super) number: u64,
    runtime: Runtime,
    topic: Topic,
    producer: Producer,
    session: AppendSession,
    /// The sequence number of the first entry appended here.
    first_entry: u64,
    progress: Arc<Progress>,
    participants: Arc<dyn Participants>,
    state: Mutex<State>,
    /// The first deadline has changed.
    rescheduled: Notify,
}

impl Coordinator {
    /// Restores a coordinator from its topic, which must be loaded for it, and continues what its former
    /// owner has left.
    pub(super) async fn open(
        runtime: &Runtime,
        number: u64,
        topic: Topic,
        participants: Arc<dyn Participants>,
    ) -> Result<Arc<Self>, BrokerError> {
        let unreadable = |error: String| BrokerError::Storage(format!("coordinator: {error}"));
        let log = topic.log()?.clone();
        log.make_stream().await.map_err(|error| unreadable(error.to_string()))?;
        let clock = &runtime.clock;
        let mut machine = Machine::default();
        let mut next = log.info().first_number;
        loop {
            let entries = log.read(next, READ_ENTRIES, READ_BYTES).await;
            let entries = entries.map_err(|error| unreadable(error.to_string()))?;
            if entries.is_empty() {
                break;
            }
            for entry in entries {
                next = entry.number + 1;
                for record in record::decode(entry.client_bytes).map_err(unreadable)? {
                    machine.apply(record, Moment { now: clock.now(), wall: clock.wall() });
                }
            }
        }
        let progress = Arc::new(Progress::default());
        let options = ProducerOptions::shared(number, ConnectionInfo::default());
        let sink: Arc<Progress> = Arc::clone(&progress);
        let producer = topic.add_producer(options, sink).await?;
        let left = machine.decided();
        let waiting = BTreeMap::new();
        let coordinator = Arc::new(Self {
            number,
            runtime: runtime.clone(),
            topic,
            producer,
            session: AppendSession::default(),
            first_entry: next,
            progress,
            participants,
            state: Mutex::new(State { machine, appended: 0, checkpoint: 0, waiting }),
            rescheduled: Notify::new(),
        });
        for number in left {
            reached!("transactions: a decision continued by the next coordinator");
            coordinator.settle(number, 0);
        }
        runtime.tasks.spawn("transaction coordinator", Arc::clone(&coordinator).run());
        Ok(coordinator)
    }

    /// Returns whether it can store nothing more, because its topic has moved or failed.
    pub(super) fn has_ended(&self) -> bool {
        self.progress.0.read(|stored| stored.has_ended)
    }

    /// Closes its topic, so that the next load finds out which records are stored.
    pub(super) async fn close(&self) {
        self.topic.unload().await;
    }

    /// Asks the machine, and answers when all records up to now are stored.
    async fn decide<T>(
        self: &Arc<Self>,
        ask: impl FnOnce(&mut Machine, Moment) -> Result<T, TransactionError>,
    ) -> Result<T, TransactionError> {
        let (answer, appended) = {
            let mut state = self.state.lock();
            let deadline = state.machine.next_deadline();
            let clock = &self.runtime.clock;
            let at = Moment { now: clock.now(), wall: clock.wall() };
            let answer = ask(&mut state.machine, at);
            self.perform(&mut state);
            if matches!(answer, Err(TransactionError::NotFound(_))) {
                // The next owner of the coordinator may know the transaction. Only the owner can store an
                // entry.
                self.append(&mut state, Vec::new());
            }
            if state.machine.next_deadline() != deadline {
                self.rescheduled.notify_one();
            }
            (answer, state.appended)
        };
        self.stored(appended).await?;
        answer
    }

    /// Asks the machine about a transactional id. Every answer waits for a new entry, because a deposed
    /// coordinator would name a former epoch or transaction.
    pub(super) async fn prove<T>(
        self: &Arc<Self>,
        ask: impl FnOnce(&mut Machine, Moment) -> Result<T, ErrorCode>,
    ) -> Result<T, ErrorCode> {
        let moved = |_| ErrorCode::NOT_COORDINATOR;
        let deciding = self.decide(|machine, at| Ok((ask(machine, at), machine.has_records())));
        let (answer, has_stored) = deciding.await.map_err(moved)?;
        if !has_stored {
            let appended = {
                let mut state = self.state.lock();
                self.append(&mut state, Vec::new());
                state.appended
            };
            self.stored(appended).await.map_err(moved)?;
        }
        answer
    }

    /// Waits until the first `appended` entries are stored.
    async fn stored(&self, appended: u64) -> Result<(), TransactionError> {
        let outcome = |stored: &mut Stored| {
            if stored.entries >= appended {
                return Some(Ok(()));
            }
            let ended = || TransactionError::NotReady("it has moved".to_owned());
            stored.has_ended.then(|| Err(ended()))
        };
        self.progress.0.wait_until(outcome).await
    }

    /// Appends the machine's records, and begins to settle what is decided with them.
    fn perform(self: &Arc<Self>, state: &mut State) {
        let (records, decided) = state.machine.take_effects();
        if !records.is_empty() {
            self.append(state, records);
        }
        for number in decided {
            self.settle(number, state.appended);
        }
        if state.appended - state.checkpoint >= CHECKPOINT_ENTRIES {
            let first = self.first_entry + state.appended;
            let records = state.machine.checkpoint();
            self.append(state, records);
            state.checkpoint = state.appended;
            let (own, appended) = (Arc::clone(self), state.appended);
            self.runtime.tasks.spawn("transaction checkpoint", async move {
                if own.stored(appended).await.is_ok()
                    && let Ok(log) = own.topic.log()
                    && let Err(error) = log.trim_below(first).await
                {
                    tracing::warn!(coordinator = own.number, %error, "old transaction records not trimmed; will retry at the next checkpoint");
                }
            });
        }
    }

    /// Appends records, in one entry or more.
    fn append(&self, state: &mut State, mut records: Vec<Record>) {
        let publish_time = self.runtime.clock.wall();
        let mut entries = Vec::new();
        while entries.is_empty() || !records.is_empty() {
            let rest = records.split_off(records.len().min(ENTRY_RECORDS));
            state.appended += 1;
            entries.push(Publish {
                sequence_id: state.appended,
                highest_sequence_id: None,
                message_count: 1,
                is_batch: false,
                publish_time,
                attributes: EntryAttributes::default(),
                client_bytes: record::encode(records),
                // After an entry that is not stored, no later one may be.
                terms: AppendTerms {
                    session: Some(self.session.clone()),
                    ..AppendTerms::default()
                },
            });
            records = rest;
        }
        self.producer.publish(entries);
    }

    pub(super) async fn begin(
        self: &Arc<Self>,
        timeout: Duration,
        owner: Option<String>,
        level: FormatLevel,
    ) -> Result<TransactionId, TransactionError> {
        let number = self.decide(|machine, at| machine.begin(timeout, owner, level, at)).await?;
        Ok(TransactionId::new(self.number, number))
    }

    /// Returns the state of a transaction that is not settled.
    pub(super) fn view(&self, number: u64) -> Option<TransactionView> {
        self.state.lock().machine.view(number)
    }

    /// Returns the role that began a transaction which is not settled.
    pub(super) fn owner(&self, number: u64) -> Option<String> {
        self.state.lock().machine.owner(number).map(str::to_owned)
    }

    pub(super) async fn join(
        self: &Arc<Self>,
        number: u64,
        participants: Vec<Participant>,
    ) -> Result<(), TransactionError> {
        self.decide(|machine, at| machine.join(number, participants, at)).await
    }

    /// Commits or aborts a transaction. Answers when every participant has applied that, or after a
    /// while when it is only decided.
    pub(super) async fn end(
        self: &Arc<Self>,
        number: u64,
        commits: bool,
    ) -> Result<(), TransactionError> {
        self.decide(|machine, at| machine.end(number, commits, at)).await?;
        self.await_settled(number).await;
        Ok(())
    }

    /// Waits for a while until every participant has applied the decision about a transaction.
    pub(super) async fn await_settled(&self, number: u64) {
        let settled = {
            let mut state = self.state.lock();
            if state.machine.decision(number).is_none() {
                return;
            }
            let (waiting, settled) = oneshot::channel();
            state.waiting.entry(number).or_default().push(waiting);
            settled
        };
        // Whatever the result: the outcome cannot change any more.
        let _ = self.runtime.clock.timeout(SETTLED_WAIT, settled).await;
    }

    /// Tells every participant the outcome of a transaction once its decision is stored.
    fn settle(self: &Arc<Self>, number: u64, appended: u64) {
        let own = Arc::clone(self);
        self.runtime.tasks.spawn("transaction end", async move {
            if own.stored(appended).await.is_err() {
                return;
            }
            let Some((commits, participants)) = own.state.lock().machine.decision(number) else {
                return;
            };
            let id = TransactionId::new(own.number, number);
            let telling = participants.into_iter().map(|one| own.tell(one, id, commits));
            let told: Vec<bool> =
                stream::iter(telling).buffer_unordered(TOLD_TOGETHER).collect().await;
            if told.into_iter().any(|is_told| !is_told) {
                return;
            }
            let mut state = own.state.lock();
            let clock = &own.runtime.clock;
            state.machine.settle(number, Moment { now: clock.now(), wall: clock.wall() });
            own.perform(&mut state);
            for waiting in state.waiting.remove(&number).unwrap_or_default() {
                let _ = waiting.send(());
            }
        });
    }

    /// Tells a participant the outcome until it has applied it. Returns false if the coordinator has moved,
    /// whose next owner does it then.
    async fn tell(&self, participant: Participant, id: TransactionId, commits: bool) -> bool {
        let clock = &self.runtime.clock;
        let mut pause = RETRY_MIN;
        while !self.has_ended() {
            let telling = self.participants.end(participant.clone(), id, commits);
            let error = match clock.timeout(ANSWER_LIMIT, telling).await {
                Ok(Ok(())) => return true,
                Ok(Err(error)) => error.to_string(),
                Err(elapsed) => elapsed.to_string(),
            };
            reached!("transactions: a participant is told again");
            tracing::debug!(topic = participant.topic, %id, error, "transaction not ended yet");
            clock.sleep(pause).await;
            pause = (pause * 2).min(RETRY_MAX);
        }
        false
    }

    /// Aborts transactions after their time-outs, until the coordinator moves.
    async fn run(self: Arc<Self>) {
        let clock = self.runtime.clock.clone();
        loop {
            let deadline = self.state.lock().machine.next_deadline();
            let waiting = async {
                match deadline {
                    Some(deadline) => clock.sleep_until(deadline).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = self.progress.0.wait_until(|stored| stored.has_ended.then_some(())) => break,
                () = self.rescheduled.notified() => {}
                () = waiting => {}
            }
            let mut state = self.state.lock();
            state.machine.expire(Moment { now: clock.now(), wall: clock.wall() });
            self.perform(&mut state);
        }
        self.close().await;
    }
}
