//! Requests to read certificates and keys again.

use std::sync::Arc;

use super::Watched;

/// The number of requests so far, which every [`Refreshed`](super::Refreshed) value of a node
/// follows. Cheap to clone.
#[derive(Clone, Default)]
pub struct Reloads(Arc<Watched<u64>>);

impl Reloads {
    /// Makes all values look at their sources now. Each one logs its result.
    pub fn request(&self) {
        self.0.update(|count| *count += 1);
    }

    pub(super) fn count(&self) -> u64 {
        self.0.get()
    }

    /// Waits until there were more than `seen` requests. Returns their number.
    pub(super) async fn after(&self, seen: u64) -> u64 {
        self.0.wait_until(|count| (*count > seen).then_some(*count)).await
    }
}
