//! The concurrent tasks of one node.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

/// The interface a runtime implements for tasks. A panic in a task ends the node.
pub trait TaskDriver: Send + Sync {
    /// Runs the future concurrently until it ends or the node stops. The returned function cancels
    /// it at its next await point.
    fn spawn(
        &self,
        name: &'static str,
        future: BoxFuture<'static, ()>,
    ) -> Box<dyn Fn() + Send + Sync>;
}

/// A handle for starting tasks.
#[derive(Clone)]
pub struct Tasks(Arc<dyn TaskDriver>);

/// The task was aborted, or its node is stopping.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the task was cancelled")]
pub struct TaskCancelled;

/// A started task. Awaiting it returns its output; dropping it does not stop the task.
pub struct Task<T> {
    output: oneshot::Receiver<T>,
    abort: Box<dyn Fn() + Send + Sync>,
}

impl Tasks {
    pub fn new(driver: Arc<dyn TaskDriver>) -> Self {
        Self(driver)
    }

    /// Starts a task. The name appears in traces.
    pub fn spawn<F>(&self, name: &'static str, future: F) -> Task<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let (sender, output) = oneshot::channel();
        // An `async` block would hold the future twice. Sending fails if the `Task` was dropped; then the
        // output is not needed.
        let work = future.map(|output| drop(sender.send(output)));
        Task { output, abort: self.0.spawn(name, Box::pin(work)) }
    }

    /// Starts a task that nobody awaits or cancels, which takes less memory.
    pub fn detach(&self, name: &'static str, future: impl Future<Output = ()> + Send + 'static) {
        drop(self.0.spawn(name, Box::pin(future)));
    }
}

impl<T> Task<T> {
    /// Cancels the task at its next await point.
    pub fn abort(&self) {
        (self.abort)();
    }
}

impl<T> Future for Task<T> {
    type Output = Result<T, TaskCancelled>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.output).poll(context).map(|result| result.map_err(|_| TaskCancelled))
    }
}
