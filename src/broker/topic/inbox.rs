//! The way of commands to a topic's state. Most wait in the mailbox for the topic's task. A publish and
//! its confirmation are executed by their sender if the topic is idle, because waking a task for each
//! of them would cost more than the work itself when many topics get a few messages each.

use std::collections::VecDeque;
use std::sync::Arc;

use futures_util::future::FutureExt;

use super::command::Command;
use super::handle::Executor;
use super::job::{Finished, Jobs};
use super::load::dispatch_options;
use super::message_rules::MessageRules;
use super::task::TopicTask;
use crate::broker::dispatch::Event;
use crate::broker::managed_ledger::{LedgerEvent, LedgerEvents, WriterEnd, WriterEvents};
use crate::domain::{EntryId, LedgerId};
use crate::runtime::{Mailbox, MailboxSender, Mutex};

/// Finished jobs handled in one turn.
const JOBS_A_TURN: usize = 16;

pub(super) struct Inbox {
    pub(super) mailbox: MailboxSender<Command>,
    /// The state while the topic's task runs. Locked during a turn. Commands leave the mailbox only
    /// under this lock, so a command executed while the mailbox is empty overtakes none.
    state: Mutex<Option<Box<TopicTask>>>,
}

impl Inbox {
    pub(super) const fn new(mailbox: MailboxSender<Command>) -> Self {
        Self { mailbox, state: Mutex::new(None) }
    }

    /// Serves the topic until it is closed, deleted or fenced.
    pub(super) async fn serve(
        self: Arc<Self>,
        mut topic: Box<TopicTask>,
        mut mailbox: Mailbox<Command>,
    ) {
        let clock = topic.clock.clone();
        topic.wake_at = topic.next_deadline();
        let mut timer = clock.sleep_until(topic.wake_at);
        *self.state.lock() = Some(topic);
        let inbox = Occupied(self);
        let mut jobs = Jobs::default();
        loop {
            let mut finished = Vec::new();
            tokio::select! {
                biased;
                () = mailbox.woken() => {}
                done = jobs.next() => finished.push(done),
                () = &mut timer => {}
            }
            // The selection above prefers the mailbox. The bound keeps jobs that are always ready
            // from starving it in turn.
            while finished.len() < JOBS_A_TURN
                && let Some(done) = jobs.next().now_or_never()
            {
                finished.push(done);
            }
            let yields = {
                let mut state = inbox.0.state.lock();
                let Some(topic) = state.as_mut() else { return };
                topic.turn(mailbox.take_ready(), finished);
                if topic.ended {
                    return;
                }
                jobs.start(std::mem::take(&mut topic.jobs));
                let due = topic.next_deadline();
                if due < topic.wake_at || topic.now >= topic.wake_at {
                    topic.wake_at = due;
                    timer = clock.sleep_until(due);
                }
                std::mem::take(&mut topic.yield_wanted)
            };
            if yields {
                tokio::task::yield_now().await;
            }
        }
    }
}

impl Executor for Inbox {
    fn execute(&self, command: Command) {
        self.mailbox.prefetch();
        if let Some(mut state) = self.state.try_lock()
            && let Some(topic) = state.as_mut()
        {
            topic.prefetch();
            if self.mailbox.is_empty() {
                if topic.short_turn(command) {
                    self.mailbox.wake();
                }
                return;
            }
        }
        self.mailbox.execute(command);
    }
}

/// Not bounded here: confirmations belong to entries admitted under the topic's limit.
impl WriterEvents for Inbox {
    fn confirmed(&self, ledger: LedgerId, up_to: EntryId) {
        self.execute(Command::Ledger(LedgerEvent::Confirmed(ledger, up_to)));
    }

    fn ended(&self, ledger: LedgerId, _last_confirmed: EntryId, reason: WriterEnd) {
        self.send(LedgerEvent::WriterEnded(ledger, reason));
    }
}

/// Not bounded here: these events are rare.
impl LedgerEvents for Inbox {
    fn send(&self, event: LedgerEvent) {
        self.mailbox.execute(Command::Ledger(event));
    }
}

impl TopicTask {
    fn begin_turn(&mut self) {
        self.now = self.clock.now();
        self.wall = self.clock.wall();
        if self.policies.refresh() {
            self.apply_rates();
            MessageRules::of(&self.policies, &self.shared.name)
                .dismiss_refused(&mut self.producers);
            let options = dispatch_options(&self.config, &self.policies, &self.shared.name);
            self.drive_all(&Event::Options(options));
            self.follow_deduplication_policy();
        }
    }

    /// Performs a turn on the topic's task: handles commands and the results of jobs, then
    /// everything that is due.
    fn turn(&mut self, commands: VecDeque<Command>, finished: Vec<Finished>) {
        self.begin_turn();
        for command in commands {
            self.execute(command);
        }
        for done in finished {
            self.finish(done);
        }
        self.end_turn();
        if std::mem::take(&mut self.has_new_data) {
            let end = self.ledger.visible_end();
            self.drive_all(&Event::NewData { end });
        }
        if self.now >= self.wake_at {
            self.on_time();
        }
    }

    /// Executes a publish or its confirmation on the task of its sender. Returns whether the topic's own task must
    /// continue: it starts jobs, serves consumers and keeps the time.
    fn short_turn(&mut self, command: Command) -> bool {
        self.begin_turn();
        self.write(command);
        self.end_turn();
        self.ended
            || self.has_new_data
            || !self.jobs.is_empty()
            || self.appender.next_deadline().is_some_and(|due| due < self.wake_at)
            || self.next_release().is_some_and(|due| due < self.wake_at)
    }
}

/// Drops the state with the topic's task. The state refers to its inbox, so it would never be freed
/// otherwise.
struct Occupied(Arc<Inbox>);

impl Drop for Occupied {
    fn drop(&mut self) {
        let state = self.0.state.lock().take();
        drop(state);
    }
}
