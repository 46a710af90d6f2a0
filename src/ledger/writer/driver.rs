//! The work of one writer. In each turn it passes all waiting inputs to the machine and performs the
//! resulting effects. Each bookie receives all appends of a turn in one request.
//!
//! A writer has no task of its own: the caller that adds an input handles it
//! immediately, or leaves it to another caller that is handling earlier ones. So an append reaches
//! the bookies, and their answers reach the topic, without another task having to wake up.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;

use super::admission::Window;
use super::change::change_ensemble;
use super::fence_check::FenceQuery;
use super::handle::LedgerWriter;
use super::machine::{ChangeOutcome, WriterEffect, WriterMachine, WriterSettings};
use super::observer::{Confirmation, WriterObserver};
use super::timers::Timers;
use crate::domain::{
    AddAnswer, AddBatch, AddError, AddSink, BookieId, EntryId, Instant, LedgerId, Priority,
};
use crate::ledger::ensemble::{Listed, Spread, choose_replacements};
use crate::ledger::records::Records;
use crate::ledger::repair::Reporter;
use crate::ledger::reserve::Need;
use crate::ledger::{
    AppendRefused, BookiePool, LedgerConfig, LedgerRecord, WriterEnd, WriterEvents,
};
use crate::runtime::{Mutex, MutexGuard, Random, Runtime, prefetch};

/// Shortest timer, which limits the rate of turns.
const TIMER_MIN: Duration = Duration::from_millis(1);

/// An input of a writer.
pub(super) enum Input {
    Append(Vec<Bytes>),
    Answer(AddAnswer),
    Changed(ChangeOutcome),
    CheckFenced(oneshot::Sender<FenceQuery>),
    Close(oneshot::Sender<()>),
    /// The time set with [`Timers::set`] is reached.
    TimeReached,
    Abandon,
}

/// The parts of a ledger client that its writers share.
pub(in crate::ledger) struct Services<'a> {
    pub(in crate::ledger) runtime: &'a Runtime,
    pub(in crate::ledger) records: &'a Records,
    pub(in crate::ledger) bookies: &'a Arc<dyn BookiePool>,
    pub(in crate::ledger) config: &'a LedgerConfig,
    pub(in crate::ledger) timers: &'a Arc<Timers>,
    pub(in crate::ledger) reporter: &'a Arc<Reporter>,
}

/// Starts the writer of a new ledger.
pub(in crate::ledger) fn start(
    services: &Services<'_>,
    record: &LedgerRecord,
    events: Arc<dyn WriterEvents>,
) -> LedgerWriter {
    let Services { runtime, records, bookies, config, timers, reporter } = *services;
    let ensemble = record.fragments.last().map(|last| last.ensemble.clone()).unwrap_or_default();
    let settings = WriterSettings {
        ledger: record.ledger,
        quorum: record.quorum,
        add_timeout: config.add_timeout,
        lac_interval: config.explicit_last_add_confirmed_interval,
    };
    let driver = Driver {
        machine: WriterMachine::new(settings, &ensemble, runtime.clock.now()),
        ledger: record.ledger,
        record: record.clone(),
        runtime: runtime.clone(),
        random: runtime.random.fork_numbered("ledger-writer", record.ledger.0),
        records: records.clone(),
        bookies: Arc::clone(bookies),
        spread: Spread { quorum: record.quorum, racks_min: config.racks_min },
        need: Need::of(record.quorum, config),
        read_timeout: config.read_timeout,
        events,
        observer: config.observer.clone(),
        timers: Arc::clone(timers),
        timer_at: None,
    };
    let (ledger, purpose) = (record.ledger, &record.purpose);
    tracing::debug!(%ledger, %purpose, ensemble = %Listed(&ensemble), "a writer opened the ledger");
    LedgerWriter {
        turns: Turns::new(record.ledger, driver, Arc::clone(reporter)),
        records: records.clone(),
        clock: runtime.clock.clone(),
        config: config.clone(),
    }
}

struct State {
    window: Window,
    /// Bounded by the window and by the number of requests to bookies.
    inputs: VecDeque<Input>,
    /// `None` while a caller handles inputs, and after the end.
    driver: Option<Box<Driver>>,
    ended: bool,
}

pub(super) struct Turns {
    pub(super) ledger: LedgerId,
    this: Weak<Self>,
    reporter: Arc<Reporter>,
    /// The number of the priority with which entries are sent.
    pub(super) priority: AtomicU8,
    /// Held briefly, never during a turn.
    state: Mutex<State>,
}

impl Turns {
    fn new(ledger: LedgerId, driver: Driver, reporter: Arc<Reporter>) -> Arc<Self> {
        let state = State {
            window: Window::new(),
            inputs: VecDeque::new(),
            driver: Some(Box::new(driver)),
            ended: false,
        };
        Arc::new_cyclic(|this| Self {
            ledger,
            this: this.clone(),
            reporter,
            priority: AtomicU8::new(0),
            state: Mutex::new(state),
        })
    }

    /// Reads or changes the window.
    pub(super) fn window<T>(&self, change: impl FnOnce(&mut Window) -> T) -> T {
        change(&mut self.state.lock().window)
    }

    /// Returns whether the writer has ended and takes no more inputs.
    pub(super) fn have_ended(&self) -> bool {
        self.state.lock().ended
    }

    /// Adds an input. Drops it if the writer has ended.
    pub(super) fn add(&self, input: Input) {
        let state = self.state.lock();
        if !state.ended {
            self.handle(state, input);
        }
    }

    /// Adds payloads and returns the id of the first entry.
    pub(super) fn append(
        &self,
        payloads: Vec<Bytes>,
        config: &LedgerConfig,
    ) -> Result<EntryId, AppendRefused> {
        let mut state = self.state.lock();
        if state.window.ended {
            return Err(AppendRefused::Ended(self.ledger));
        }
        let Some(first) = state.window.enter(&payloads, config) else {
            return Err(AppendRefused::WindowFull(self.ledger));
        };
        if !payloads.is_empty() {
            // Added under the lock that assigns ids, so that inputs are in the order of ids.
            self.handle(state, Input::Append(payloads));
        }
        Ok(first)
    }

    /// Accepts no more appends and adds [`Input::Close`].
    pub(super) fn close(&self, input: Input) {
        self.window(|window| window.ended = true);
        self.add(input);
    }

    /// Handles an input and those added in the meantime, unless another caller does so.
    fn handle<'a>(&'a self, mut state: MutexGuard<'a, State>, input: Input) {
        let Some(this) = self.this.upgrade() else { return };
        let Some(mut driver) = state.driver.take() else { return state.inputs.push_back(input) };
        prefetch(&*driver);
        drop(state);
        let mut goes_on = driver.turn([input], &this);
        while goes_on {
            state = self.state.lock();
            if state.inputs.is_empty() {
                state.driver = Some(driver);
                return;
            }
            let inputs = std::mem::take(&mut state.inputs);
            drop(state);
            goes_on = driver.turn(inputs, &this);
        }
        state = self.state.lock();
        state.ended = true;
        state.window.ended = true;
        let unhandled = std::mem::take(&mut state.inputs);
        // Destructors of inputs may call the writer.
        drop(state);
        drop((unhandled, driver));
    }
}

impl AddSink for Turns {
    fn answered(&self, answer: AddAnswer) {
        // A copy beyond the ack quorum may fail after the writer's end, when nobody sends it again.
        if answer.result.as_ref().is_err_and(|error| *error != AddError::Deleted)
            && let Some(first) = answer.entries.first()
            && self.window(|window| window.ended && *first <= window.confirmed)
        {
            self.reporter.report(self.ledger, answer.bookie, *first);
        }
        self.add(Input::Answer(answer));
    }
}

struct Driver {
    machine: WriterMachine,
    ledger: LedgerId,
    record: LedgerRecord,
    runtime: Runtime,
    random: Random,
    records: Records,
    bookies: Arc<dyn BookiePool>,
    spread: Spread,
    need: Need,
    read_timeout: Duration,
    events: Arc<dyn WriterEvents>,
    observer: WriterObserver,
    timers: Arc<Timers>,
    /// The time of the next [`Input::TimeReached`]. It may be too early, but never too late.
    timer_at: Option<Instant>,
}

impl Driver {
    /// Handles inputs in one turn. Returns false if the writer has ended.
    fn turn(&mut self, inputs: impl IntoIterator<Item = Input>, turns: &Arc<Turns>) -> bool {
        self.machine.prefetch();
        prefetch(&*self.events);
        let now = self.runtime.clock.now();
        let mut stopped = Vec::new();
        for input in inputs {
            match input {
                Input::Append(payloads) => {
                    for payload in payloads {
                        self.machine.append(payload, now);
                    }
                }
                Input::Answer(answer) => self.machine.answered(answer, now),
                Input::Changed(outcome) => {
                    self.log_change(&outcome);
                    self.machine.changed(outcome, now);
                }
                Input::CheckFenced(reply) => drop(reply.send(self.fence_query())),
                Input::Close(done) => {
                    self.machine.close();
                    stopped.push(done);
                }
                Input::TimeReached => self.timer_at = None,
                Input::Abandon => {
                    for (bookie, first) in self.machine.abandon() {
                        turns.reporter.report(self.ledger, bookie, first);
                    }
                    return false;
                }
            }
        }
        self.perform_all(now, turns);
        for done in stopped {
            // Fails if the caller of `close` was dropped.
            let _ = done.send(());
        }
        if self.machine.has_ended() {
            return false;
        }
        self.set_timer(now, turns);
        true
    }

    /// Returns the query that checks whether the ledger is fenced.
    fn fence_query(&self) -> FenceQuery {
        FenceQuery {
            ledger: self.ledger,
            creator: self.record.creator,
            quorum: self.record.quorum,
            ensemble: self.machine.ensemble(),
            bookies: Arc::clone(&self.bookies),
            clock: self.runtime.clock.clone(),
            limit: self.read_timeout,
        }
    }

    /// Performs the machine's effects, and again after it was given spares: it decides on them
    /// immediately.
    fn perform_all(&mut self, now: Instant, turns: &Arc<Turns>) {
        loop {
            let mut is_answered = true;
            for effect in self.machine.poll(now) {
                is_answered &= !matches!(effect, WriterEffect::FindReplacements(_));
                self.perform(effect, now, turns);
            }
            if is_answered {
                return;
            }
        }
    }

    fn perform(&mut self, effect: WriterEffect, now: Instant, turns: &Arc<Turns>) {
        match effect {
            WriterEffect::Send { bookie, entries } => {
                let priority = Priority::of_number(turns.priority.load(Ordering::Relaxed).into());
                let batch = AddBatch {
                    ledger: self.ledger,
                    creator: self.record.creator,
                    recovery: false,
                    priority: self.need.priority_at(self.bookies.as_ref(), bookie, priority),
                    entries,
                };
                let sink: Arc<dyn AddSink> = Arc::<Turns>::clone(turns);
                self.bookies.bookie(bookie).add(batch, sink);
            }
            WriterEffect::Confirmed { up_to, length, bytes } => {
                self.observer.tell(|| Confirmation {
                    ledger: self.ledger,
                    up_to,
                    quorum: self.record.quorum,
                    ensemble: self.machine.ensemble(),
                });
                turns.window(|window| window.confirm(up_to, length, bytes));
                self.events.confirmed(self.ledger, up_to);
            }
            WriterEffect::WriteLac(value) => self.write_lac(value),
            WriterEffect::FindReplacements(failed) => {
                let ensemble = self.machine.ensemble();
                let (bookies, random) = (self.bookies.as_ref(), &self.random);
                let found = choose_replacements(bookies, self.spread, &ensemble, &failed, random);
                self.machine.replace(&found, now);
            }
            WriterEffect::ChangeEnsemble { start, replacements } => {
                self.change(start, replacements, turns);
            }
            WriterEffect::ReportGap { bookie, first } => {
                turns.reporter.report(self.ledger, bookie, first);
            }
            WriterEffect::Ended(reason) => self.end(reason, turns),
        }
    }

    fn end(&self, reason: WriterEnd, turns: &Turns) {
        turns.window(|window| window.ended = true);
        let (ledger, last_add_confirmed) = (self.ledger, self.machine.confirmed());
        match &reason {
            WriterEnd::Closed => {
                tracing::debug!(%ledger, %last_add_confirmed, %reason, "the writer ended");
            }
            _ => tracing::debug!(%ledger, %last_add_confirmed, %reason, "the writer ended"),
        }
        self.events.ended(self.ledger, self.machine.confirmed(), reason);
    }

    fn write_lac(&self, value: EntryId) {
        for bookie in self.machine.ensemble() {
            let client = self.bookies.bookie(bookie);
            let clock = self.runtime.clock.clone();
            let (ledger, creator, limit) = (self.ledger, self.record.creator, self.read_timeout);
            self.runtime.tasks.spawn("ledger-write-lac", async move {
                // Only a hint: the next entry carries the same value.
                let _ = clock.timeout(limit, client.write_lac(ledger, creator, value)).await;
            });
        }
    }

    fn log_change(&self, outcome: &ChangeOutcome) {
        let ledger = self.ledger;
        match outcome {
            ChangeOutcome::Done(ensemble) => {
                let ensemble = Listed(ensemble);
                tracing::info!(%ledger, %ensemble, "the ensemble was changed");
            }
            ChangeOutcome::NotDone => tracing::debug!(%ledger, "the ensemble was not changed"),
            ChangeOutcome::Deposed => {
                tracing::debug!(%ledger, "the ensemble was not changed: the writer is deposed")
            }
        }
    }

    fn change(&self, start: EntryId, replacements: Vec<(BookieId, BookieId)>, turns: &Arc<Turns>) {
        let ledger = self.ledger;
        for (bookie, by) in &replacements {
            tracing::debug!(%ledger, %bookie, %by, entry = %start, "replacing a bookie");
        }
        let records = self.records.clone();
        let clock = self.runtime.clock.clone();
        let turns = Arc::clone(turns);
        self.runtime.tasks.spawn("ledger-change-ensemble", async move {
            let is_abandoned = || turns.have_ended();
            let outcome =
                change_ensemble(&records, &clock, ledger, start, &replacements, is_abandoned).await;
            turns.add(Input::Changed(outcome));
        });
    }

    fn set_timer(&mut self, now: Instant, turns: &Arc<Turns>) {
        let Some(deadline) = self.machine.next_deadline() else { return };
        let deadline = deadline.max(now + TIMER_MIN);
        if self.timer_at.is_none_or(|at| deadline < at) {
            self.timers.set(self.timer_at.replace(deadline), deadline, turns);
        }
    }
}
