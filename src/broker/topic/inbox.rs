//! The way of commands to a topic's state. Most wait in the mailbox for the topic's task. A publish and
//! its confirmation are executed by their sender if the topic is idle, because waking a task for each
//! of them would cost more than the work itself when many topics get a few messages each.

use std::sync::Arc;

use futures_util::future::FutureExt;
use futures_util::stream::{FuturesUnordered, StreamExt};

use super::command::Command;
use super::handle::Executor;
use super::job::Job;
use super::task::TopicTask;
use crate::broker::managed_ledger::{LedgerEvent, LedgerEvents};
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
        mut topic: TopicTask,
        mut mailbox: Mailbox<Command>,
    ) {
        let clock = topic.runtime.clock.clone();
        topic.wake_at = topic.next_deadline();
        let mut timer = clock.sleep_until(topic.wake_at);
        *self.state.lock() = Some(Box::new(topic));
        let inbox = Occupied(self);
        let mut jobs: FuturesUnordered<Job> = FuturesUnordered::new();
        loop {
            let mut finished = Vec::new();
            tokio::select! {
                biased;
                () = mailbox.woken() => {}
                done = jobs.next(), if !jobs.is_empty() => finished.extend(done),
                () = &mut timer => {}
            }
            // The selection above prefers the mailbox. The bound keeps jobs that are always ready
            // from starving it in turn.
            while finished.len() < JOBS_A_TURN
                && let Some(Some(done)) = jobs.next().now_or_never()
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
                jobs.extend(topic.jobs.drain(..));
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

/// Makes the inbox the `WriterEvents` of the topic's ledgers.
///
/// Not bounded here: confirmations belong to entries admitted under the topic's limit, and the other
/// events are rare.
impl LedgerEvents for Inbox {
    fn send(&self, event: LedgerEvent) {
        match event {
            LedgerEvent::Confirmed(..) => self.execute(Command::Ledger(event)),
            _ => self.mailbox.execute(Command::Ledger(event)),
        }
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
