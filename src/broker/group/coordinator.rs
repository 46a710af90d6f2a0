//! A group coordinator: stores what its machine decides, and answers after that.

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::sync::{Notify, OnceCell, oneshot};

use super::machine::Machine;
use super::record::{self, Decoder};
use super::state::{Answer, Group, Ticket};
use crate::broker::coordinator_log::{CoordinatorLog, Progress};
use crate::broker::error::BrokerError;
use crate::broker::topic::Topic;
use crate::broker::transaction::{Doors, Moment};
use crate::domain::Instant;
use crate::kafka_protocol::ErrorCode;
use crate::runtime::{Mutex, Runtime};

/// The group coordinators that run on this broker.
#[derive(Default)]
pub(in crate::broker) struct GroupCoordinators {
    pub(super) doors: Doors<Coordinator>,
    /// The number of coordinators, which never changes.
    pub(super) count: OnceCell<u32>,
}

/// A request that waits for its answer, and for the number of entries that must be stored first.
type Reply = oneshot::Sender<(Result<Answer, ErrorCode>, u64)>;

struct State {
    machine: Machine,
    log: CoordinatorLog,
    waiting: BTreeMap<Ticket, Reply>,
    tickets: Ticket,
    /// The time until which the coordinator's task sleeps.
    wakes_at: Instant,
}

pub(super) struct Coordinator {
    runtime: Runtime,
    /// The full name of its topic.
    pub(super) topic: String,
    pub(super) progress: Arc<Progress>,
    pub(super) swept_at: Mutex<Instant>,
    state: Mutex<State>,
    rescheduled: Notify,
}

impl Coordinator {
    /// Restores a coordinator from its topic, which must be loaded for it.
    pub(super) async fn open(runtime: &Runtime, topic: Topic) -> Result<Arc<Self>, BrokerError> {
        let (mut machine, mut decoder) = (Machine::default(), Decoder::default());
        let (name, at) = (topic.name().to_string(), moment(runtime));
        let mut replay = |entry: bytes::Bytes| {
            decoder.push(&entry)?.into_iter().for_each(|record| machine.apply(record, at));
            Ok(())
        };
        let log = CoordinatorLog::open(runtime, topic, &mut replay).await?;
        machine.resume(moment(runtime));
        let waiting = BTreeMap::new();
        let coordinator = Arc::new(Self {
            runtime: runtime.clone(),
            topic: name,
            progress: Arc::clone(&log.progress),
            swept_at: Mutex::new(at.now),
            state: Mutex::new(State { machine, log, waiting, tickets: 0, wakes_at: at.now }),
            rescheduled: Notify::new(),
        });
        runtime.tasks.spawn("group coordinator", Arc::clone(&coordinator).run());
        Ok(coordinator)
    }

    /// Asks the machine. Returns its answer and the number of entries that must be stored before a client
    /// gets it. With `proves` the last of them is new, so a deposed coordinator cannot answer.
    pub(super) fn ask<T>(
        &self,
        proves: bool,
        ask: impl FnOnce(&mut Machine, Moment) -> T,
    ) -> (T, u64) {
        let mut state = self.state.lock();
        let answer = ask(&mut state.machine, moment(&self.runtime));
        (answer, self.perform(&mut state, proves))
    }

    fn perform(&self, state: &mut State, proves: bool) -> u64 {
        let State { machine, log, waiting, wakes_at, .. } = state;
        if !machine.records.is_empty() {
            log.append(record::encode(&take(&mut machine.records)));
        } else if proves {
            log.append_proof();
        }
        let appended = log.appended;
        for (ticket, answer) in take(&mut machine.answers) {
            if let Some(request) = waiting.remove(&ticket) {
                let _ = request.send((answer, appended));
            }
        }
        if log.wants_checkpoint() {
            log.checkpoint(record::encode(&machine.checkpoint()));
        }
        if machine.next_deadline().is_some_and(|deadline| deadline < *wakes_at) {
            self.rescheduled.notify_one();
        }
        appended
    }

    /// Waits until the first `appended` entries are stored.
    pub(super) async fn stored(&self, appended: u64) -> Result<(), ErrorCode> {
        let is_current = self.progress.reaches(appended).await && !self.progress.has_ended();
        is_current.then_some(()).ok_or(ErrorCode::NOT_COORDINATOR)
    }

    /// Applies time-outs until the coordinator moves.
    async fn run(self: Arc<Self>) {
        loop {
            let waiting = {
                let mut state = self.state.lock();
                state.machine.expire(moment(&self.runtime));
                let deadline = state.machine.next_deadline();
                state.wakes_at = deadline.unwrap_or(Instant(u64::MAX));
                self.perform(&mut state, false);
                match deadline {
                    Some(deadline) => self.runtime.clock.sleep_until(deadline),
                    None => Box::pin(std::future::pending()),
                }
            };
            tokio::select! {
                biased;
                () = self.progress.ended() => break,
                () = self.rescheduled.notified() => {}
                () = waiting => {}
            }
        }
        self.state.lock().waiting.clear();
        self.progress.close().await;
    }
}

fn moment(runtime: &Runtime) -> Moment {
    Moment { now: runtime.clock.now(), wall: runtime.clock.wall() }
}

/// A step that gives its answer to a ticket, now or later.
type Begin<'a> = dyn Fn(&mut Group, Ticket) -> Result<(), ErrorCode> + Sync + 'a;

/// A group at its coordinator, whether it exists or not.
pub struct GroupHandle {
    pub(super) coordinator: Arc<Coordinator>,
    pub name: String,
}

/// A request that waits. Dropping it tells the group.
struct Waiting<'a>(&'a GroupHandle, Ticket);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let Self(handle, ticket) = *self;
        let is_unanswered = handle.coordinator.state.lock().waiting.remove(&ticket).is_some();
        if is_unanswered {
            handle.peek(|group| group.abandon(ticket));
        }
    }
}

impl GroupHandle {
    fn step<T>(&self, proves: bool, step: impl FnOnce(&mut Group) -> T) -> (T, u64) {
        self.coordinator.ask(proves, |machine, at| machine.step(&self.name, at, step))
    }

    /// Takes a step whose result no client gets.
    pub fn peek<T>(&self, step: impl FnOnce(&mut Group) -> T) -> T {
        self.step(false, step).0
    }

    /// Takes a step, and answers when it is stored and this broker was still the coordinator after it.
    pub async fn prove<T>(
        &self,
        step: impl FnOnce(&mut Group) -> Result<T, ErrorCode>,
    ) -> Result<T, ErrorCode> {
        let (answer, appended) = self.step(true, step);
        self.coordinator.stored(appended).await.and(answer)
    }

    /// Takes the step of a heartbeat, which stores nothing if nothing changes. Only a refusal needs the
    /// proof: the next coordinator may know the member.
    pub async fn decide<T>(
        &self,
        step: impl FnOnce(&mut Group) -> Result<T, ErrorCode>,
    ) -> Result<T, ErrorCode> {
        let (answer, mut appended) = self.step(false, step);
        if answer.is_err() {
            appended = self.coordinator.ask(true, |_, _| ()).1;
        }
        self.coordinator.stored(appended).await.and(answer)
    }

    /// Takes a step and waits for its answer, at most until `given_up`.
    pub async fn wait(
        &self,
        begin: &Begin<'_>,
        given_up: BoxFuture<'_, ()>,
    ) -> Result<Answer, ErrorCode> {
        let (request, answered) = oneshot::channel();
        let waiting = {
            let mut state = self.coordinator.state.lock();
            state.tickets += 1;
            let ticket = state.tickets;
            state.waiting.insert(ticket, request);
            Waiting(self, ticket)
        };
        self.decide(|group| begin(group, waiting.1)).await?;
        let answer = tokio::select! {
            biased;
            answer = answered => answer.ok(),
            () = given_up => None,
        };
        let (answer, appended) = answer.ok_or(ErrorCode::NOT_COORDINATOR)?;
        self.coordinator.stored(appended).await.and(answer)
    }
}
