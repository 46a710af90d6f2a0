//! The clocks of one node.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::future::BoxFuture;
use pin_project_lite::pin_project;

use crate::domain::{Instant, WallTime};

/// The interface a runtime implements for clocks. `monotonic` never goes back, but may stand still
/// (a frozen clock); `wall` may jump in both directions. A sleep ends when the **monotonic** clock
/// of this node reaches the deadline, so timers drift with the node's clock. The resolution in
/// simulation is 1 ms.
pub trait ClockSource: Send + Sync {
    /// Returns the monotonic time.
    fn monotonic(&self) -> Instant;
    /// Returns the wall time.
    fn wall(&self) -> WallTime;
    /// Completes at or after `deadline` on the monotonic clock.
    fn sleep_until(&self, deadline: Instant) -> BoxFuture<'static, ()>;
}

/// The deadline passed before the work was done. The outcome of the work is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not done within {limit:?}")]
pub struct Elapsed {
    pub limit: Duration,
}

/// A handle to a node's clocks.
#[derive(Clone)]
pub struct Clock(Arc<dyn ClockSource>);

impl Clock {
    pub fn new(source: Arc<dyn ClockSource>) -> Self {
        Self(source)
    }

    /// Returns the monotonic time, for durations, timeouts and rates.
    pub fn now(&self) -> Instant {
        self.0.monotonic()
    }

    /// Returns the wall time, for timestamps that are displayed or stored with messages.
    pub fn wall(&self) -> WallTime {
        self.0.wall()
    }

    /// Sleeps until the monotonic clock reaches `deadline`.
    pub fn sleep_until(&self, deadline: Instant) -> BoxFuture<'static, ()> {
        self.0.sleep_until(deadline)
    }

    pub fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.sleep_until(self.now() + duration)
    }

    /// Waits at most `limit` for `work` to complete. Drops the work on a timeout.
    pub const fn timeout<F: Future>(&self, limit: Duration, work: F) -> Timeout<'_, F> {
        Timeout { clock: self, limit, sleep: None, work: Some(work) }
    }
}

pin_project! {
    /// Work with a time limit that counts from the first poll. An `async fn` would hold the work twice, so
    /// that every nested limit would double the size of a task.
    #[must_use]
    pub struct Timeout<'a, F> {
        clock: &'a Clock,
        limit: Duration,
        sleep: Option<BoxFuture<'static, ()>>,
        #[pin]
        work: Option<F>,
    }
}

impl<F: Future> Future for Timeout<'_, F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let mut this = self.project();
        let limit = *this.limit;
        let sleep = this.sleep.get_or_insert_with(|| this.clock.sleep(limit));
        let result = match this.work.as_mut().as_pin_mut().map(|work| work.poll(context)) {
            Some(Poll::Ready(output)) => Ok(output),
            _ => ready!(sleep.as_mut().poll(context).map(|()| Err(Elapsed { limit }))),
        };
        this.work.set(None);
        *this.sleep = None;
        Poll::Ready(result)
    }
}
