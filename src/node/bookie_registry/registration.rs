//! Registers this node's bookie in the list of reachable bookies and keeps the registration alive.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::domain::{BookieId, Instant, Rack, Space};
use crate::ledger::repair::{DrainState, Drains};
use crate::metadata::{Expect, Metadata, MetadataError, SessionId};
use crate::reached;
use crate::runtime::{Clock, Mutex, Runtime, Shutdown, ShutdownSignal, Task};

/// The prefix of registrations.
pub const BOOKIES_PREFIX: &str = "/bookies/";

/// The registration of a reachable bookie, tied to its session. JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BookieRecord {
    pub format: u32,
    /// `host:port` of its node-to-node port.
    pub address: String,
    /// The bookie accepts new ledgers.
    pub writable: bool,
    /// The bookie is being drained and has been notified.
    #[serde(default)]
    pub draining: bool,
    /// The failure domain of the bookie; empty if not configured.
    #[serde(default)]
    pub rack: Rack,
    /// The space left on its disks. A full bookie is not writable, but offers its reserve.
    #[serde(default)]
    pub space: Space,
}

/// Port to the bookie that is registered.
#[async_trait]
pub trait RegisteredBookie: Send + Sync {
    /// Returns whether the bookie accepts new ledgers.
    fn takes_writes(&self) -> bool;
    /// Notifies the bookie that it is being drained, or no longer is.
    fn set_draining(&self, draining: bool);
    /// Returns the space left on its disks.
    fn space(&self) -> Space {
        Space::Enough
    }
    /// Waits until [`Self::space`] is not `known`.
    async fn space_changed(&self, _known: Space) {
        std::future::pending().await
    }
}

/// Timeouts of a registration, and the bookie's failure domain.
#[derive(Clone, Debug)]
pub struct RegistrationConfig {
    /// The registration expires this long after it was last renewed. It is renewed, and compared
    /// with the bookie's state, three times in this period.
    pub time_to_live: Duration,
    /// The failure domain of the bookie.
    pub rack: Rack,
}

impl Default for RegistrationConfig {
    fn default() -> Self {
        Self { time_to_live: Duration::from_secs(10), rack: Rack::default() }
    }
}

/// The time until which a bookie is known to be registered. Cheap to clone.
#[derive(Clone)]
pub struct Lease {
    clock: Clock,
    until: Arc<Mutex<Instant>>,
}

impl Lease {
    /// Returns whether the registration was renewed within its time to live.
    pub fn is_valid(&self) -> bool {
        self.clock.now() < *self.until.lock()
    }
}

pub struct BookieRegistration {
    lease: Lease,
    registered: Shutdown,
    task: Task<()>,
}

struct Registrar {
    lease: Lease,
    runtime: Runtime,
    metadata: Metadata,
    bookie: BookieId,
    address: String,
    registered_bookie: Arc<dyn RegisteredBookie>,
    drains: Drains,
    config: RegistrationConfig,
    session: Option<SessionId>,
    published: Option<BookieRecord>,
    registered: Shutdown,
}

impl BookieRecord {
    /// Returns the key of a bookie's registration.
    pub fn key(bookie: BookieId) -> String {
        format!("{BOOKIES_PREFIX}{bookie}")
    }

    /// Returns the bookie of a key.
    pub fn bookie_of(key: &str) -> Option<BookieId> {
        let digits = key.strip_prefix(BOOKIES_PREFIX)?;
        u64::from_str_radix(digits, 16).ok().map(BookieId)
    }
}

impl BookieRegistration {
    /// Registers the bookie and renews the registration until `stop`, then removes it. Each renewal
    /// reads the bookie's state and notifies it whether it is being drained.
    pub fn start(
        runtime: &Runtime,
        metadata: Metadata,
        bookie: BookieId,
        address: String,
        registered_bookie: Arc<dyn RegisteredBookie>,
        config: RegistrationConfig,
        stop: ShutdownSignal,
    ) -> Self {
        let registered = Shutdown::new();
        let lease = Lease { clock: runtime.clock.clone(), until: Arc::default() };
        let registrar = Registrar {
            lease: lease.clone(),
            runtime: runtime.clone(),
            drains: Drains::new(Arc::clone(&metadata)),
            metadata,
            bookie,
            address,
            registered_bookie,
            config,
            session: None,
            published: None,
            registered: registered.clone(),
        };
        let task = runtime.tasks.spawn("bookie registration", registrar.run(stop));
        Self { lease, registered, task }
    }

    pub fn lease(&self) -> Lease {
        self.lease.clone()
    }

    /// Completes once the bookie has been registered for the first time.
    pub async fn registered(&self) {
        self.registered.signal().triggered().await;
    }

    /// Completes when the registration has ended after its stop.
    pub async fn ended(self) {
        // A cancelled task has ended, too.
        let _ = self.task.await;
    }
}

impl Registrar {
    async fn run(mut self, stop: ShutdownSignal) {
        let beat = self.config.time_to_live / 3;
        loop {
            let space = self.registered_bookie.space();
            let pause = match self.beat().await {
                Ok(true) => {
                    if self.published.is_some() {
                        *self.lease.until.lock() =
                            self.runtime.clock.now() + self.config.time_to_live;
                    }
                    beat
                }
                Ok(false) => beat.min(Duration::from_millis(200)),
                Err(MetadataError::SessionExpired) => {
                    reached!("registry: the bookie's session had expired");
                    tracing::warn!("the bookie's metadata session has expired");
                    self.session = None;
                    self.published = None;
                    Duration::ZERO
                }
                Err(error) => {
                    tracing::info!(%error, "cannot register the bookie now");
                    beat.min(Duration::from_millis(500))
                }
            };
            tokio::select! {
                biased;
                () = stop.triggered() => break,
                () = self.runtime.clock.sleep(pause) => {}
                () = self.registered_bookie.space_changed(space) => {}
            }
        }
        if let Some(session) = self.session.take() {
            let closing = self.metadata.close_session(session);
            // If this request is lost, the session expires.
            let _ = self.runtime.clock.timeout(Duration::from_secs(1), closing).await;
        }
    }

    /// Renews the registration and updates its contents. Returns false if it must be checked again
    /// soon.
    async fn beat(&mut self) -> Result<bool, MetadataError> {
        // Read before registering, so that a bookie being drained is never listed as accepting
        // writes.
        let drain = self.drains.get(self.bookie).await?;
        self.registered_bookie.set_draining(drain.is_some());
        if drain.as_ref().is_some_and(|drain| drain.state == DrainState::Decommissioned) {
            reached!("registry: a decommissioned bookie stays off the list");
            self.published = None;
            if let Some(session) = self.session.take() {
                self.metadata.close_session(session).await?;
            }
            return Ok(true);
        }
        let session = match self.session {
            Some(session) => {
                self.metadata.keep_alive(session).await?;
                session
            }
            None => {
                let session = self.metadata.open_session(self.config.time_to_live).await?;
                self.session = Some(session);
                tracing::info!("the bookie has a new metadata session");
                session
            }
        };
        let record = BookieRecord {
            format: 1,
            address: self.address.clone(),
            writable: self.registered_bookie.takes_writes() && drain.is_none(),
            draining: drain.is_some(),
            rack: self.config.rack.clone(),
            space: self.registered_bookie.space(),
        };
        if self.published.as_ref() == Some(&record) {
            return Ok(true);
        }
        let key = BookieRecord::key(self.bookie);
        if self.published.is_none() && self.is_held_elsewhere(&key).await? {
            return Ok(false);
        }
        let value = serde_json::to_vec(&record)
            .map_err(|error| MetadataError::Refused(error.to_string()))?;
        self.published = None;
        self.metadata.put(&key, Bytes::from(value), Expect::Any, Some(session)).await?;
        self.published = Some(record);
        self.registered.trigger();
        Ok(true)
    }

    /// Returns whether another process has registered this bookie, because its disk was copied. The
    /// first one stays registered until its session ends.
    async fn is_held_elsewhere(&self, key: &str) -> Result<bool, MetadataError> {
        let Some(found) = self.metadata.get(key).await? else { return Ok(false) };
        let held = serde_json::from_slice::<BookieRecord>(&found.value)
            .is_ok_and(|record| record.address != self.address);
        if held {
            reached!("registry: another node is registered as this bookie");
            tracing::warn!(bookie = %self.bookie, "another node is registered as this bookie");
        }
        Ok(held)
    }
}
