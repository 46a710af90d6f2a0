//! The turns of a writer. It has no task of its own: the caller that adds an input handles it
//! immediately, or leaves it to another caller that is handling earlier ones. So an append reaches
//! the bookies, and their answers reach the topic, without another task having to wake up.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use bytes::Bytes;

use super::admission::Window;
use super::driver::{Driver, Input};
use crate::domain::{AddAnswer, AddSink, EntryId, LedgerId};
use crate::ledger::{AppendRefused, LedgerConfig};
use crate::runtime::{Mutex, MutexGuard, prefetch};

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
    /// Held briefly, never during a turn.
    state: Mutex<State>,
}

impl Turns {
    pub(super) fn new(ledger: LedgerId, driver: Driver) -> Arc<Self> {
        let state = State {
            window: Window::new(),
            inputs: VecDeque::new(),
            driver: Some(Box::new(driver)),
            ended: false,
        };
        Arc::new_cyclic(|this| Self { ledger, this: this.clone(), state: Mutex::new(state) })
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
        self.add(Input::Answer(answer));
    }
}
