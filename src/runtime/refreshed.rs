//! Values that are read again while a node runs, such as files of keys: regularly, and on request.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;

use super::lock::RwLock;
use super::{Clock, Runtime, ShutdownSignal};
use crate::domain::Instant;
use crate::reached;

/// The interval between two looks at files.
pub const FILES_INTERVAL: Duration = Duration::from_secs(30);
/// The time between a failed look and the next, and the minimum between regular ones, unless the interval is
/// shorter.
const RETRY: Duration = Duration::from_secs(30);

/// The place that a value comes from.
#[async_trait]
pub trait ValueSource: Send + Sync + 'static {
    type Content: PartialEq + Send + Sync;
    type Value: Send + Sync;

    async fn read(&self) -> Result<Self::Content, String>;

    /// Returns the value that some content stands for.
    fn parse(&self, content: &Self::Content) -> Result<Self::Value, String>;

    /// Refuses content that can be parsed, but must not replace a value that works.
    fn check_replacement(&self, _content: &Self::Content) -> Result<(), String> {
        Ok(())
    }
}

struct Present<S: ValueSource> {
    /// `None` before the first successful look.
    content: Option<S::Content>,
    value: Arc<S::Value>,
}

/// A value that follows its source. While the source cannot be read or understood, the last good value
/// stays in force.
pub struct Refreshed<S: ValueSource> {
    /// The name for the log.
    name: String,
    source: S,
    clock: Clock,
    present: RwLock<Present<S>>,
    /// Raised with each change of the value.
    version: AtomicU64,
    /// The beginning of the last look. Locked while one takes place.
    last: tokio::sync::Mutex<Option<Instant>>,
}

impl<S: ValueSource> Refreshed<S> {
    /// Reads the value and follows its source until the stop. Fails if the source cannot be used.
    pub async fn start(
        name: &str,
        runtime: &Runtime,
        source: S,
        interval: Duration,
        stop: ShutdownSignal,
    ) -> Result<Arc<Self>, String> {
        // A request that arrives while the source is read may be for newer content.
        let requests = runtime.reloads.count();
        let content = source.read().await?;
        let value = Arc::new(source.parse(&content)?);
        let present = Present { content: Some(content), value };
        let refreshed = Self::new(name, runtime, source, present);
        refreshed.follow(runtime, requests, interval, interval, stop);
        Ok(refreshed)
    }

    /// Follows a source until the stop that may not answer yet. `value` is in force until it does.
    pub fn start_with(
        value: S::Value,
        name: &str,
        runtime: &Runtime,
        source: S,
        interval: Duration,
        stop: ShutdownSignal,
    ) -> Arc<Self> {
        let present = Present { content: None, value: Arc::new(value) };
        let refreshed = Self::new(name, runtime, source, present);
        refreshed.follow(runtime, runtime.reloads.count(), Duration::ZERO, interval, stop);
        refreshed
    }

    fn new(name: &str, runtime: &Runtime, source: S, present: Present<S>) -> Arc<Self> {
        Arc::new(Self {
            name: name.to_owned(),
            source,
            clock: runtime.clock.clone(),
            present: RwLock::new(present),
            version: AtomicU64::new(0),
            last: tokio::sync::Mutex::default(),
        })
    }

    /// Looks at the source after `first` and then regularly, and for each reload after `requests`.
    fn follow(
        self: &Arc<Self>,
        runtime: &Runtime,
        mut requests: u64,
        first: Duration,
        interval: Duration,
        stop: ShutdownSignal,
    ) {
        let (own, reloads) = (Arc::clone(self), runtime.reloads.clone());
        let retry = RETRY.min(interval);
        let following = async move {
            let mut pause = first;
            loop {
                let is_good = tokio::select! {
                    biased;
                    count = reloads.after(requests) => {
                        requests = count;
                        own.reload().await
                    }
                    () = own.clock.sleep(pause) => own.look_after(retry).await,
                };
                pause = if is_good { interval } else { retry };
            }
        };
        runtime.tasks.spawn("refresh", async move {
            tokio::select! {
                biased;
                () = stop.triggered() => {}
                () = following => {}
            }
        });
    }

    pub fn get(&self) -> Arc<S::Value> {
        Arc::clone(&self.present.read().value)
    }

    /// Returns a number that grows with each change of the value.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Looks at the source, unless the last look began less than `pause` ago. Waits for a look that takes
    /// place already. Returns true after a look that succeeded.
    pub async fn look_after(&self, pause: Duration) -> bool {
        let mut last = self.last.lock().await;
        let now = self.clock.now();
        if last.is_some_and(|last| now < last + pause) {
            return false;
        }
        // Noted first: a caller that gives up must not make room for another look.
        *last = Some(now);
        self.take_over().await
    }

    /// Looks at the source on an operator's request, which also gets a line if nothing has changed.
    async fn reload(&self) -> bool {
        let before = self.version();
        let is_good = self.look_after(Duration::ZERO).await;
        if is_good && self.version() == before {
            tracing::info!(source = self.name, "reloaded without a change");
        }
        is_good
    }

    async fn take_over(&self) -> bool {
        let looking = async {
            let content = self.source.read().await?;
            if self.present.read().content.as_ref() == Some(&content) {
                return Ok(());
            }
            let value = Arc::new(self.source.parse(&content)?);
            self.source.check_replacement(&content)?;
            *self.present.write() = Present { content: Some(content), value };
            self.version.fetch_add(1, Ordering::Release);
            tracing::info!(source = self.name, "reloaded: the new content is in force");
            Ok::<_, String>(())
        };
        if let Err(reason) = looking.await {
            reached!("refresh: a source cannot be used");
            tracing::warn!(
                source = self.name,
                reason,
                "not reloaded: the old content stays in force"
            );
            return false;
        }
        true
    }
}
