//! All bookies of the cluster, as listed in metadata, and whether this node reaches them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{join, join_all};

use super::registration::{BOOKIES_PREFIX, BookieRecord};
use crate::domain::{
    AddAnswer, AddBatch, AddError, AddSink, BookieId, CreatorToken, Entry, EntryId,
    LastAddConfirmed, LedgerId, Rack, ReadError, ReadRequest, Space,
};
use crate::ledger::repair::{BookieStatus, BookieStatuses};
use crate::ledger::{BookieClient, BookiePool, RemoteBookie, RemoteBookieConfig};
use crate::metadata::{Followed, Follower, Metadata, WatchEvent};
use crate::runtime::{Runtime, ShutdownSignal, Watched};

/// Pause between two probes of all bookies.
const PROBE_PAUSE: Duration = Duration::from_millis(1500);
/// The same while a bookie is unreachable, so that its return is noticed soon.
const PROBE_PAUSE_FAILING: Duration = Duration::from_millis(500);
/// Time after which a probe has failed. With the pause it is as long as a broker's session: noticing a
/// partition sooner gains nothing, and an overloaded bookie must not be taken for a lost one.
const PROBE_LIMIT: Duration = Duration::from_millis(3500);

/// The list of bookies, kept up to date by a watch. While metadata is unreachable the last known
/// list stays valid.
pub struct RegisteredBookies {
    runtime: Runtime,
    config: RemoteBookieConfig,
    local: Option<(BookieId, Arc<dyn BookieClient>)>,
    known: Watched<BTreeMap<BookieId, Known>>,
    /// True if a known bookie is full. Every append asks, so this is read without the lock.
    has_full: AtomicBool,
}

struct Known {
    record: BookieRecord,
    client: Arc<dyn BookieClient>,
    /// False if the last probe failed.
    is_reachable: bool,
}

impl RegisteredBookies {
    /// Watches the list until `stop`. The bookie in `local` is called without a connection; whether
    /// it accepts writes still depends on its registration.
    pub fn start(
        runtime: &Runtime,
        metadata: Metadata,
        local: Option<(BookieId, Arc<dyn BookieClient>)>,
        config: RemoteBookieConfig,
        stop: ShutdownSignal,
    ) -> Arc<Self> {
        let bookies = Arc::new(Self {
            runtime: runtime.clone(),
            config,
            local,
            known: Watched::default(),
            has_full: AtomicBool::new(false),
        });
        let watcher = Arc::clone(&bookies);
        runtime.tasks.spawn("bookie pool", async move {
            tokio::select! {
                biased;
                () = stop.triggered() => {}
                _ = join(watcher.watch(metadata), watcher.keep_probing()) => {}
            }
        });
        bookies
    }

    /// Completes once at least `count` bookies are registered.
    pub async fn wait_for(&self, count: usize) {
        self.known.wait_until(|known| (known.len() >= count).then_some(())).await;
    }

    /// Sends a request to every registered bookie on another node. Returns the addresses of those that
    /// did not answer.
    pub async fn probe(&self) -> Vec<String> {
        let is_remote = |id: &BookieId| self.local.as_ref().is_none_or(|(local, _)| local != id);
        let probes = self.registered().into_iter().filter(is_remote).map(|id| self.probe_one(id));
        join_all(probes).await.into_iter().flatten().collect()
    }

    /// Returns the address of the bookie if it did not answer.
    async fn probe_one(&self, bookie: BookieId) -> Option<String> {
        let client = self.bookie(bookie);
        let answers = client.answers_received();
        // Any answer will do, so the ledger need not exist.
        let asking = client.last_add_confirmed(LedgerId(0), CreatorToken(0), false);
        let error = match self.runtime.clock.timeout(PROBE_LIMIT, asking).await {
            Ok(Err(ReadError::Unreachable(reason))) => Some(reason),
            Ok(_) => None,
            Err(_) if client.answers_received() > answers => None,
            Err(elapsed) => Some(elapsed.to_string()),
        };
        self.known.update(|known| {
            // The answer says nothing about a bookie that has registered again meanwhile.
            let known = known.get_mut(&bookie).filter(|one| Arc::ptr_eq(&one.client, &client))?;
            let address = &known.record.address;
            match (std::mem::replace(&mut known.is_reachable, error.is_none()), &error) {
                (true, Some(error)) => {
                    tracing::warn!(%bookie, address, error, "bookie unreachable")
                }
                (false, None) => tracing::info!(%bookie, address, "bookie reachable again"),
                _ => {}
            }
            error.map(|_| address.clone())
        })
    }

    async fn keep_probing(&self) {
        loop {
            let is_failing = !self.probe().await.is_empty();
            let pause = if is_failing { PROBE_PAUSE_FAILING } else { PROBE_PAUSE };
            self.runtime.clock.sleep(pause).await;
        }
    }

    async fn watch(&self, metadata: Metadata) {
        let mut follower = Follower::new(&self.runtime.clock, &metadata, BOOKIES_PREFIX);
        loop {
            match follower.next().await {
                Followed::Changes(events) => self.known.update(|known| {
                    events.into_iter().for_each(|event| self.take(known, event));
                    self.note_full(known);
                }),
                Followed::Present(keys) => self.known.update(|known| {
                    let is_gone = |id: &BookieId| !keys.contains(&BookieRecord::key(*id));
                    let gone: Vec<BookieId> = known.keys().copied().filter(is_gone).collect();
                    gone.into_iter().for_each(|id| remove(known, id));
                    self.note_full(known);
                }),
            }
        }
    }

    fn note_full(&self, known: &BTreeMap<BookieId, Known>) {
        let has_full = known.values().any(|one| one.record.space.is_full());
        self.has_full.store(has_full, Ordering::Relaxed);
    }

    fn take(&self, known: &mut BTreeMap<BookieId, Known>, event: WatchEvent) {
        let (key, value) = match event {
            WatchEvent::Put { key, value } => (key, Some(value.value)),
            WatchEvent::Deleted { key, .. } => (key, None),
        };
        let Some(id) = BookieRecord::bookie_of(&key) else { return };
        let record = value.and_then(|value| {
            serde_json::from_slice::<BookieRecord>(&value)
                .inspect_err(|error| tracing::warn!(key, %error, "a bookie's registration cannot be decoded"))
                .ok()
        });
        let Some(record) = record else { return remove(known, id) };
        match known.get_mut(&id) {
            Some(known) if known.record.address == record.address => known.record = record,
            _ => {
                let client = self.connect(id, &record.address);
                tracing::info!(bookie = %id, address = record.address, "bookie registered");
                known.insert(id, Known { record, client, is_reachable: true });
            }
        }
    }

    fn connect(&self, id: BookieId, address: &str) -> Arc<dyn BookieClient> {
        match &self.local {
            Some((local, client)) if *local == id => Arc::clone(client),
            _ => {
                Arc::new(RemoteBookie::new(self.runtime.clone(), id, address, self.config.clone()))
            }
        }
    }
}

impl BookieStatuses for RegisteredBookies {
    fn status(&self, bookie: BookieId) -> BookieStatus {
        self.known.read(|known| match known.get(&bookie) {
            Some(known) if known.record.draining => BookieStatus::Draining,
            Some(_) => BookieStatus::Serving,
            None => BookieStatus::Missing,
        })
    }
}

impl BookiePool for RegisteredBookies {
    fn bookie(&self, id: BookieId) -> Arc<dyn BookieClient> {
        match &self.local {
            Some((local, client)) if *local == id => return Arc::clone(client),
            _ => {}
        }
        let known = self.known.read(|known| known.get(&id).map(|known| Arc::clone(&known.client)));
        known.unwrap_or_else(|| Arc::new(Unregistered { id, runtime: self.runtime.clone() }))
    }

    fn writable(&self) -> Vec<BookieId> {
        self.known.read(writable)
    }

    fn registered(&self) -> Vec<BookieId> {
        self.known.read(|known| known.keys().copied().collect())
    }

    fn is_reachable(&self, id: BookieId) -> bool {
        self.known.read(|known| known.get(&id).is_some_and(|known| known.is_reachable))
    }

    fn full(&self) -> Vec<(BookieId, Space)> {
        if !self.has_full.load(Ordering::Relaxed) {
            return Vec::new();
        }
        self.known.read(|known| {
            let records = known.iter().map(|(id, known)| (*id, &known.record));
            let full = records.filter(|(_, record)| record.space.is_full() && !record.draining);
            // Of two bookies at one address, one has lost its disk.
            let at = |address| known.values().filter(|one| one.record.address == address).count();
            let alone = full.filter(|(_, record)| at(record.address.as_str()) == 1);
            alone.map(|(id, record)| (id, record.space)).collect()
        })
    }

    fn rack(&self, id: BookieId) -> Rack {
        self.known
            .read(|known| known.get(&id).map(|known| known.record.rack.clone()))
            .unwrap_or_default()
    }
}

fn remove(known: &mut BTreeMap<BookieId, Known>, bookie: BookieId) {
    if let Some(Known { record, .. }) = known.remove(&bookie) {
        tracing::warn!(%bookie, address = record.address, "bookie no longer registered");
    }
}

/// Returns the bookies that take new ledgers.
fn writable(known: &BTreeMap<BookieId, Known>) -> Vec<BookieId> {
    let mut at: BTreeMap<&str, usize> = BTreeMap::new();
    for known in known.values() {
        *at.entry(&known.record.address).or_default() += 1;
    }
    // Two bookies at one address: a disk was lost there, and the registration of the old one has not
    // expired yet. An ensemble with both would hold only one real copy.
    let is_alone = |known: &Known| at.get(known.record.address.as_str()) == Some(&1);
    let takes = |known: &Known| known.record.writable && is_alone(known);
    known.iter().filter(|(_, known)| takes(known)).map(|(id, _)| *id).collect()
}

/// The client of a bookie that is not registered, or of a vacancy.
struct Unregistered {
    id: BookieId,
    runtime: Runtime,
}

impl Unregistered {
    fn reason(&self) -> String {
        format!("bookie {} is not registered", self.id)
    }
}

#[async_trait]
impl BookieClient for Unregistered {
    fn add(&self, batch: AddBatch, sink: Arc<dyn AddSink>) {
        let answer = AddAnswer {
            bookie: self.id,
            ledger: batch.ledger,
            entries: batch.entries.iter().map(|entry| entry.entry).collect(),
            result: Err(AddError::Unreachable(self.reason())),
        };
        // Sent from a separate task, because the caller may hold a lock that its sink needs.
        self.runtime.tasks.spawn("unregistered bookie", async move { sink.answered(answer) });
    }

    async fn read(&self, _request: ReadRequest) -> Result<Vec<Entry>, ReadError> {
        Err(ReadError::Unreachable(self.reason()))
    }

    async fn last_add_confirmed(
        &self,
        _ledger: LedgerId,
        _creator: CreatorToken,
        _fence: bool,
    ) -> Result<LastAddConfirmed, ReadError> {
        Err(ReadError::Unreachable(self.reason()))
    }

    async fn write_lac(
        &self,
        _ledger: LedgerId,
        _creator: CreatorToken,
        _last_add_confirmed: EntryId,
    ) -> Result<(), ReadError> {
        Err(ReadError::Unreachable(self.reason()))
    }
}
