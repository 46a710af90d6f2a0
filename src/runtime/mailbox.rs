//! A bounded queue whose receiver takes all waiting items at once. Under load this forms batches
//! without delay.

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::sync::Notify;

use super::lock::{Mutex, MutexGuard};

struct Shared<T> {
    state: Mutex<State<T>>,
    filled: Notify,
    drained: Notify,
    capacity: usize,
}

struct State<T> {
    items: VecDeque<T>,
    /// Set by [`MailboxSender::wake`].
    is_woken: bool,
    receiver_gone: bool,
    senders: usize,
}

impl<T> Shared<T> {
    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock()
    }
}

/// The receiving end, for one task.
pub struct Mailbox<T>(Arc<Shared<T>>);

/// A sending end. Cheap to clone.
pub struct MailboxSender<T>(Arc<Shared<T>>);

/// Creates a queue of at most `capacity` items, except for those of [`MailboxSender::send_unbounded`].
pub fn mailbox<T>(capacity: usize) -> (MailboxSender<T>, Mailbox<T>) {
    let state = State { items: VecDeque::new(), is_woken: false, receiver_gone: false, senders: 1 };
    let shared = Arc::new(Shared {
        state: Mutex::new(state),
        filled: Notify::new(),
        drained: Notify::new(),
        capacity,
    });
    (MailboxSender(Arc::clone(&shared)), Mailbox(shared))
}

impl<T> MailboxSender<T> {
    /// Waits for room and adds the item. Returns the item if the receiver was dropped.
    pub async fn send(&self, item: T) -> Result<(), T> {
        loop {
            // Created before the check, so it completes for every removal after the check.
            let drained = self.0.drained.notified();
            {
                let mut state = self.0.lock();
                if state.receiver_gone {
                    return Err(item);
                }
                if state.items.len() < self.0.capacity {
                    state.items.push_back(item);
                    drop(state);
                    self.0.filled.notify_one();
                    return Ok(());
                }
            }
            drained.await;
        }
    }

    /// Adds the item if there is room. Returns it if the queue is full or the receiver was dropped.
    pub fn try_send(&self, item: T) -> Result<(), T> {
        let mut state = self.0.lock();
        if state.receiver_gone || state.items.len() >= self.0.capacity {
            return Err(item);
        }
        state.items.push_back(item);
        drop(state);
        self.0.filled.notify_one();
        Ok(())
    }

    /// Adds the item even if the queue is full. Only for items that are bounded elsewhere, such as
    /// answers to a limited number of requests, where dropping or blocking would lose an
    /// acknowledgement. Returns the item if the receiver was dropped.
    pub fn send_unbounded(&self, item: T) -> Result<(), T> {
        let mut state = self.0.lock();
        if state.receiver_gone {
            return Err(item);
        }
        state.items.push_back(item);
        drop(state);
        self.0.filled.notify_one();
        Ok(())
    }

    pub fn prefetch(&self) {
        super::prefetch(&self.0.state);
    }

    /// Returns whether no item is waiting.
    pub fn is_empty(&self) -> bool {
        self.0.lock().items.is_empty()
    }

    /// Wakes the receiver's [`Mailbox::woken`] without an item.
    pub fn wake(&self) {
        self.0.lock().is_woken = true;
        self.0.filled.notify_one();
    }

    /// Returns whether the receiver was dropped.
    pub fn is_closed(&self) -> bool {
        self.0.lock().receiver_gone
    }
}

impl<T> Clone for MailboxSender<T> {
    fn clone(&self) -> Self {
        self.0.lock().senders += 1;
        Self(Arc::clone(&self.0))
    }
}

impl<T> Drop for MailboxSender<T> {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.senders -= 1;
        let last = state.senders == 0;
        drop(state);
        if last {
            self.0.filled.notify_one();
        }
    }
}

impl<T> Mailbox<T> {
    /// Waits until the queue is not empty and takes all items. Returns `None` when the queue is
    /// empty and all senders were dropped. Cancellation safe.
    pub async fn take_all(&mut self) -> Option<VecDeque<T>> {
        loop {
            let filled = self.0.filled.notified();
            {
                let mut state = self.0.lock();
                if !state.items.is_empty() {
                    let items = std::mem::take(&mut state.items);
                    drop(state);
                    self.0.drained.notify_waiters();
                    return Some(items);
                }
                if state.senders == 0 {
                    return None;
                }
            }
            filled.await;
        }
    }

    /// Waits until the queue is not empty, a sender has called [`MailboxSender::wake`], or all
    /// senders were dropped. Cancellation safe.
    pub async fn woken(&mut self) {
        loop {
            let filled = self.0.filled.notified();
            {
                let mut state = self.0.lock();
                if std::mem::take(&mut state.is_woken)
                    || !state.items.is_empty()
                    || state.senders == 0
                {
                    return;
                }
            }
            filled.await;
        }
    }

    /// Takes all items without waiting; possibly none.
    pub fn take_ready(&mut self) -> VecDeque<T> {
        let items = std::mem::take(&mut self.0.lock().items);
        if !items.is_empty() {
            self.0.drained.notify_waiters();
        }
        items
    }
}

impl<T> Drop for Mailbox<T> {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.receiver_gone = true;
        let undelivered = std::mem::take(&mut state.items);
        drop(state);
        drop(undelivered);
        self.0.drained.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::mailbox;
    use crate::runtime::interleaved::{interleave, runtime};

    #[test]
    fn a_full_queue_loses_no_item_and_no_wake_up() {
        interleave(1000, || async {
            let (sender, mut queue) = mailbox(1);
            for number in 0..3 {
                let sender = sender.clone();
                runtime().tasks.spawn("sender", async move {
                    for item in 0..3 {
                        sender.send((number, item)).await.expect("a receiver");
                    }
                });
            }
            drop(sender);
            let mut next = [0; 3];
            while let Some(items) = queue.take_all().await {
                for (number, item) in items {
                    assert_eq!(item, next[number]);
                    next[number] += 1;
                }
            }
            assert_eq!(next, [3; 3]);
        });
    }
}
