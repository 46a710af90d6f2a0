//! A transaction coordinator: stores what its machine decides, and tells the participants.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt};
use tokio::sync::{Notify, oneshot};

use super::machine::{Machine, Moment, TransactionError, TransactionView};
use super::record::{self, Participant};
use crate::broker::coordinator_log::{CoordinatorLog, Progress};
use crate::broker::error::BrokerError;
use crate::broker::topic::Topic;
use crate::domain::{FormatLevel, TransactionId};
use crate::kafka_protocol::ErrorCode;
use crate::reached;
use crate::runtime::{Mutex, Runtime};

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

struct State {
    machine: Machine,
    log: CoordinatorLog,
    /// Requests that wait until a transaction is settled.
    waiting: BTreeMap<u64, Vec<oneshot::Sender<()>>>,
}

pub(super) struct Coordinator {
    /// The number by which clients address it.
    pub(super) number: u64,
    runtime: Runtime,
    pub(super) progress: Arc<Progress>,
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
        let clock = &runtime.clock;
        let mut machine = Machine::default();
        let mut replay = |entry| {
            for record in record::decode(entry)? {
                machine.apply(record, Moment { now: clock.now(), wall: clock.wall() });
            }
            Ok(())
        };
        let log = CoordinatorLog::open(runtime, topic, &mut replay).await?;
        let left = machine.decided();
        let waiting = BTreeMap::new();
        let coordinator = Arc::new(Self {
            number,
            runtime: runtime.clone(),
            progress: Arc::clone(&log.progress),
            participants,
            state: Mutex::new(State { machine, log, waiting }),
            rescheduled: Notify::new(),
        });
        for number in left {
            reached!("transactions: a decision continued by the next coordinator");
            coordinator.settle(number, 0);
        }
        runtime.tasks.spawn("transaction coordinator", Arc::clone(&coordinator).run());
        Ok(coordinator)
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
                state.log.append_proof();
            }
            if state.machine.next_deadline() != deadline {
                self.rescheduled.notify_one();
            }
            (answer, state.log.appended)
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
                state.log.append_proof();
                state.log.appended
            };
            self.stored(appended).await.map_err(moved)?;
        }
        answer
    }

    /// Waits until the first `appended` entries are stored.
    async fn stored(&self, appended: u64) -> Result<(), TransactionError> {
        let moved = || TransactionError::NotReady("it has moved".to_owned());
        self.progress.reaches(appended).await.then_some(()).ok_or_else(moved)
    }

    /// Appends the machine's records, and begins to settle what is decided with them.
    fn perform(self: &Arc<Self>, state: &mut State) {
        let (records, decided) = state.machine.take_effects();
        if !records.is_empty() {
            state.log.append(record::encode(&records));
        }
        for number in decided {
            self.settle(number, state.log.appended);
        }
        if state.log.wants_checkpoint() {
            state.log.checkpoint(record::encode(&state.machine.checkpoint()));
        }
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
        while !self.progress.has_ended() {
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
                () = self.progress.ended() => break,
                () = self.rescheduled.notified() => {}
                () = waiting => {}
            }
            let mut state = self.state.lock();
            state.machine.expire(Moment { now: clock.now(), wall: clock.wall() });
            self.perform(&mut state);
        }
        self.progress.close().await;
    }
}
