//! The timers of all writers of a ledger client, in one task.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use tokio::sync::Notify;

use super::driver::{Input, Turns};
use crate::domain::{Instant, LedgerId};
use crate::runtime::{Clock, Mutex, Runtime};

/// The times at which writers get [`Input::TimeReached`]; at most one for each writer.
#[derive(Default)]
pub(in crate::ledger) struct Timers {
    due: Mutex<BTreeMap<(Instant, LedgerId), Weak<Turns>>>,
    /// Wakes the task when the first time changes.
    first_changed: Notify,
}

impl Timers {
    /// Starts the task, which runs until the node stops.
    pub(in crate::ledger) fn start(runtime: &Runtime) -> Arc<Self> {
        let timers = Arc::new(Self::default());
        let running = Arc::clone(&timers);
        let clock = runtime.clock.clone();
        runtime.tasks.spawn("ledger-writer-timers", async move { running.run(&clock).await });
        timers
    }

    /// Sets the time of a writer and removes its former one.
    pub(super) fn set(&self, former: Option<Instant>, at: Instant, writer: &Arc<Turns>) {
        let ledger = writer.ledger;
        let mut due = self.due.lock();
        if let Some(former) = former {
            due.remove(&(former, ledger));
        }
        due.insert((at, ledger), Arc::downgrade(writer));
        let is_first = due.first_key_value().is_some_and(|(first, _)| *first == (at, ledger));
        drop(due);
        if is_first {
            self.first_changed.notify_one();
        }
    }

    async fn run(&self, clock: &Clock) {
        loop {
            let first = self.due.lock().first_key_value().map(|((at, _), _)| *at);
            let Some(first) = first else {
                self.first_changed.notified().await;
                continue;
            };
            tokio::select! {
                biased;
                () = clock.sleep_until(first) => {}
                () = self.first_changed.notified() => continue,
            }
            let now = clock.now();
            while let Some(writer) = self.take_due(now) {
                if let Some(writer) = writer.upgrade() {
                    writer.add(Input::TimeReached);
                }
            }
        }
    }

    fn take_due(&self, now: Instant) -> Option<Weak<Turns>> {
        let mut due = self.due.lock();
        let first = due.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }
}
