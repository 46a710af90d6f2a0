//! Keeps this broker registered, with its load. The registration is tied to a session. When the
//! session expires, other brokers may try to take its bundles; the topics it still serves are
//! protected by compare-and-set and fencing, and it registers again as soon as it can.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use super::load::LoadFigures;
use super::record::{BROKERS_PREFIX, BrokerAddresses, BrokerInstance, BrokerRecord};
use crate::domain::Instant;
use crate::metadata::{Expect, Metadata, MetadataError, RestoreRecord, SessionId};
use crate::reached;
use crate::runtime::{Mailbox, MailboxSender, Mutex, Runtime, Shutdown, mailbox};

/// Brokers of a cluster that are read; more are ignored.
pub(in crate::broker) const BROKERS_MAX: usize = 1000;
/// Time limit for announcing that a broker is leaving.
const LEAVE_LIMIT: Duration = Duration::from_secs(1);

/// Returns the broker's current load.
pub(super) type Measure = Arc<dyn Fn() -> LoadFigures + Send + Sync>;

enum Input {
    Leave(oneshot::Sender<()>),
    End(oneshot::Sender<()>),
    /// The state of `Shared::is_withdrawn` has changed.
    Wake,
}

/// The state that the broker reads and sets without waiting for a heartbeat.
#[derive(Default)]
struct Shared {
    /// The time until which the session is known to last.
    session_until: Instant,
    /// True while the broker must not be listed. It keeps its session, to notice metadata's return.
    is_withdrawn: bool,
}

pub(super) struct Registration {
    runtime: Runtime,
    inputs: MailboxSender<Input>,
    registered: Shutdown,
    shared: Arc<Mutex<Shared>>,
}

struct Registrar {
    shared: Arc<Mutex<Shared>>,
    runtime: Runtime,
    metadata: Metadata,
    instance: BrokerInstance,
    addresses: BrokerAddresses,
    time_to_live: Duration,
    measure: Measure,
    leaving: bool,
    session: Option<SessionId>,
    published: Option<BrokerRecord>,
    registered: Shutdown,
    /// True if registrations of earlier starts at this address were deleted.
    cleared: bool,
    restores: RestoreWatch,
}

/// Notices that metadata was restored from a backup while the broker was running.
struct RestoreWatch {
    /// The trace of the last restore when the broker registered first.
    known: Option<Option<RestoreRecord>>,
    outdated: Shutdown,
}

impl RestoreWatch {
    async fn check(&mut self, metadata: &Metadata) -> Result<(), MetadataError> {
        let restored = RestoreRecord::load(metadata).await?;
        let known = self.known.get_or_insert_with(|| restored.clone());
        let is_other =
            |restored: &RestoreRecord| known.as_ref().is_none_or(|known| !known.is_same(restored));
        if restored.as_ref().is_some_and(is_other) {
            reached!("ownership: metadata was restored under a running broker");
            self.outdated.trigger();
            return Err(MetadataError::Refused("metadata was restored from a backup".to_owned()));
        }
        Ok(())
    }
}

impl Registration {
    /// Registers the broker and keeps it registered. The registration expires `time_to_live` after
    /// the last heartbeat; heartbeats, with the load, are sent three times within that time. `outdated`
    /// is triggered if metadata was restored from a backup meanwhile: it does not know the ledgers to
    /// which this broker writes.
    pub(super) fn start(
        runtime: &Runtime,
        metadata: Metadata,
        instance: BrokerInstance,
        addresses: BrokerAddresses,
        time_to_live: Duration,
        measure: Measure,
        outdated: Shutdown,
    ) -> Self {
        let registered = Shutdown::new();
        let (inputs, receiver) = mailbox(4);
        let shared: Arc<Mutex<Shared>> = Arc::default();
        let registrar = Registrar {
            shared: Arc::clone(&shared),
            runtime: runtime.clone(),
            metadata,
            instance,
            addresses,
            time_to_live,
            measure,
            leaving: false,
            session: None,
            published: None,
            registered: registered.clone(),
            cleared: false,
            restores: RestoreWatch { known: None, outdated },
        };
        runtime.tasks.spawn("broker registration", registrar.run(receiver));
        Self { runtime: runtime.clone(), inputs, registered, shared }
    }

    /// Completes after the first registration.
    pub(super) async fn registered(&self) {
        self.registered.signal().triggered().await;
    }

    /// Returns whether the session was renewed within its time to live.
    pub(super) fn has_session(&self) -> bool {
        self.runtime.clock.now() < self.shared.lock().session_until
    }

    /// Removes the broker from the list of brokers, so that others take its bundles, or lists it again.
    pub(super) fn withdraw(&self, is_withdrawn: bool) {
        self.shared.lock().is_withdrawn = is_withdrawn;
        // If the queue is full, a heartbeat is due anyway.
        let _ = self.inputs.try_send(Input::Wake);
    }

    /// Announces that the broker takes no more bundles, and waits briefly for the write.
    pub(super) async fn leave(&self) {
        self.ask(Input::Leave).await;
    }

    /// Deletes the registration.
    pub(super) async fn end(&self) {
        self.ask(Input::End).await;
    }

    async fn ask(&self, input: impl FnOnce(oneshot::Sender<()>) -> Input) {
        let (reply, answer) = oneshot::channel();
        if self.inputs.send(input(reply)).await.is_ok() {
            // If this fails, the session expires by itself.
            let _ = self.runtime.clock.timeout(LEAVE_LIMIT, answer).await;
        }
    }
}

impl Registrar {
    async fn run(mut self, mut mailbox: Mailbox<Input>) {
        let beat = self.time_to_live / 3;
        let mut waiting = Vec::new();
        loop {
            let pause = match self.beat().await {
                Ok(()) => {
                    for reply in waiting.drain(..) {
                        let _: Result<(), ()> = oneshot::Sender::send(reply, ());
                    }
                    beat
                }
                Err(MetadataError::SessionExpired) => {
                    reached!("ownership: the broker's session had expired");
                    tracing::warn!("the broker's metadata session has expired");
                    self.session = None;
                    self.published = None;
                    Duration::ZERO
                }
                Err(error) => {
                    tracing::info!(%error, "broker registration failed; retrying");
                    beat.min(Duration::from_millis(500))
                }
            };
            let inputs = tokio::select! {
                biased;
                inputs = mailbox.take_all() => inputs,
                () = self.runtime.clock.sleep(pause) => continue,
            };
            // All handles are dropped: the node is stopping.
            let Some(inputs) = inputs else { return };
            for input in inputs {
                match input {
                    Input::Leave(reply) => {
                        self.leaving = true;
                        waiting.push(reply);
                    }
                    Input::Wake => {}
                    Input::End(reply) => {
                        if let Some(session) = self.session.take() {
                            // If this fails, the session expires by itself.
                            let _ = self.metadata.close_session(session).await;
                        }
                        let _ = reply.send(());
                        return;
                    }
                }
            }
        }
    }

    async fn beat(&mut self) -> Result<(), MetadataError> {
        let session = match self.session {
            Some(session) => {
                self.metadata.keep_alive(session).await?;
                session
            }
            None => {
                self.restores.check(&self.metadata).await?;
                let session = self.metadata.open_session(self.time_to_live).await?;
                self.session = Some(session);
                tracing::info!("the broker has a new metadata session");
                session
            }
        };
        let is_withdrawn = {
            let mut shared = self.shared.lock();
            // Counted from the answer, because the call may have searched for a new leader first.
            shared.session_until = self.runtime.clock.now() + self.time_to_live;
            shared.is_withdrawn
        };
        if is_withdrawn {
            self.published = None;
            return self.unlist().await;
        }
        if !self.cleared {
            self.clear_former_starts().await?;
            self.cleared = true;
        }
        let record = BrokerRecord::new(&self.addresses, self.leaving, (self.measure)());
        let key = self.instance.key();
        let is_changed = self.published.as_ref().is_none_or(|before| record.differs_from(before));
        if !is_changed && self.metadata.get(&key).await?.is_some() {
            return Ok(());
        }
        self.published = None;
        self.metadata.put(&key, record.encode(), Expect::Any, Some(session)).await?;
        self.published = Some(record);
        self.registered.trigger();
        Ok(())
    }

    async fn unlist(&self) -> Result<(), MetadataError> {
        let key = self.instance.key();
        let Some(found) = self.metadata.get(&key).await? else { return Ok(()) };
        self.metadata.delete(&key, Expect::Version(found.version)).await
    }

    /// Deletes registrations of earlier starts at this address. Only one process can listen on an
    /// address, so they have ended even if their sessions have not expired, and their bundles are
    /// free at once. If that is wrong, because two brokers advertise the same address, the other
    /// one registers again at its next heartbeat and its bundles have moved once.
    async fn clear_former_starts(&self) -> Result<(), MetadataError> {
        for (instance, record, version) in brokers(&self.metadata).await? {
            if record.addresses.pulsar == self.addresses.pulsar && instance < self.instance {
                reached!("ownership: a former start was still registered");
                match self.metadata.delete(&instance.key(), Expect::Version(version)).await {
                    Ok(()) | Err(MetadataError::VersionMismatch { .. }) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }
}

/// Returns every registered broker by instance, with the version of its record.
pub(super) async fn brokers(
    metadata: &Metadata,
) -> Result<Vec<(BrokerInstance, BrokerRecord, crate::metadata::Revision)>, MetadataError> {
    let pairs = metadata.list(BROKERS_PREFIX, None, BROKERS_MAX).await?;
    let known = pairs.into_iter().filter_map(|(key, found)| {
        let instance = BrokerInstance::of_key(&key)?;
        // A record in a newer format belongs to a broker to which this one cannot send clients.
        let record = BrokerRecord::decode(&found.value).ok()?;
        Some((instance, record, found.version))
    });
    Ok(known.collect())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::ledger::testing::{FakeMetadata, in_runtime};

    #[test]
    fn a_broker_does_not_outlive_a_restore() {
        in_runtime(|| async {
            let metadata: Metadata = Arc::new(FakeMetadata::default());
            let mut watch = RestoreWatch { known: None, outdated: Shutdown::new() };
            watch.check(&metadata).await.unwrap();
            watch.check(&metadata).await.unwrap();
            assert!(!watch.outdated.signal().is_triggered());
            let restored = Bytes::from_static(RestoreRecord::OF_TESTS);
            metadata.put(RestoreRecord::KEY, restored, Expect::Any, None).await.unwrap();
            assert!(watch.check(&metadata).await.is_err());
            assert!(watch.outdated.signal().is_triggered());
            // One that starts later, even if the lost ledgers are discarded meanwhile.
            let mut later = RestoreWatch { known: None, outdated: Shutdown::new() };
            later.check(&metadata).await.unwrap();
            RestoreRecord::discard_lost(&metadata).await.unwrap();
            later.check(&metadata).await.unwrap();
        });
    }
}
