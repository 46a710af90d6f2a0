//! Requests to read certificates and keys again.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::Notify;

/// The number of requests so far, which every [`Refreshed`](super::Refreshed) value of a node
/// follows. Cheap to clone.
#[derive(Clone, Default)]
pub struct Reloads(Arc<Requests>);

#[derive(Default)]
struct Requests {
    count: AtomicU64,
    arrived: Notify,
}

impl Reloads {
    /// Makes all values look at their sources now. Each one logs its result.
    pub fn request(&self) {
        self.0.count.fetch_add(1, Ordering::SeqCst);
        self.0.arrived.notify_waiters();
    }

    pub(super) fn count(&self) -> u64 {
        self.0.count.load(Ordering::SeqCst)
    }

    /// Waits until there were more than `seen` requests. Returns their number.
    pub(super) async fn after(&self, seen: u64) -> u64 {
        loop {
            let arrived = self.0.arrived.notified();
            let count = self.count();
            if count > seen {
                return count;
            }
            arrived.await;
        }
    }
}
