//! In-memory bookies and metadata for tests of whole topic logs.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;

use super::{BrokerContext, TailCache};
use super::{LedgerEvent, LedgerEvents};
use crate::broker::quota::Quotas;
use crate::broker::{BrokerConfig, PolicyStore};
use crate::domain::{EntryId, LedgerId};
use crate::ledger::testing::{FakeBookies, FakeMetadata};
use crate::ledger::{LedgerClient, LedgerConfig, Quorum, WriterEnd, WriterEvents};
use crate::metadata::Metadata;
use crate::runtime::Runtime;
use crate::runtime::interleaved::runtime;
use crate::runtime::sim::{World as SimWorld, WorldSettings};

pub(in crate::broker) struct World {
    pub(in crate::broker) context: Arc<BrokerContext>,
    pub(in crate::broker) metadata: Arc<FakeMetadata>,
    pub(in crate::broker) bookies: Arc<FakeBookies>,
}

pub(in crate::broker) fn world() -> World {
    world_on(runtime())
}

fn world_on(runtime: Runtime) -> World {
    let metadata = Arc::new(FakeMetadata::default());
    let bookies = Arc::new(FakeBookies::new(1));
    let quorum = Quorum::new(1, 1, 1).unwrap();
    let shared: Metadata = Arc::<FakeMetadata>::clone(&metadata);
    let ledgers = LedgerClient::new(
        runtime.clone(),
        Arc::clone(&shared),
        Arc::<FakeBookies>::clone(&bookies),
        LedgerConfig { add_timeout: Duration::from_millis(200), ..LedgerConfig::default() },
    );
    let config = BrokerConfig { ledger_entries_max: 10, ..BrokerConfig::with_quorum(quorum) };
    let policies =
        PolicyStore::new(runtime.clone(), Arc::clone(&shared), config.defaults.policies());
    let context = BrokerContext {
        quotas: Arc::new(Quotas::new(Arc::default(), runtime.clock.clone())),
        runtime,
        metadata: shared,
        ledgers,
        config: Arc::new(config),
        cache: Arc::new(TailCache::new(200)),
        policies,
        compaction: Arc::new(Semaphore::new(1)),
        latencies: Arc::default(),
        restored: Arc::default(),
    };
    World { context: Arc::new(context), metadata, bookies }
}

/// Runs a test on virtual time, so that concurrent steps interleave the same way in every run.
pub(in crate::broker) fn run_virtually<F>(test: impl FnOnce(World) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    SimWorld::run(1, WorldSettings::default(), |world| async move {
        let node = world.create_node("broker", "broker");
        node.spawn("test", test(world_on(node.runtime()))).await.expect("passed");
    });
}

/// Returns a receiver that passes all events of a log to a function.
pub(in crate::broker) fn listener(
    listen: impl Fn(LedgerEvent) + Send + Sync + 'static,
) -> Arc<dyn LedgerEvents> {
    Arc::new(Listener(Box::new(listen)))
}

struct Listener(Box<dyn Fn(LedgerEvent) + Send + Sync>);

impl WriterEvents for Listener {
    fn confirmed(&self, ledger: LedgerId, up_to: EntryId) {
        self.send(LedgerEvent::Confirmed(ledger, up_to));
    }

    fn ended(&self, ledger: LedgerId, _last_confirmed: EntryId, reason: WriterEnd) {
        self.send(LedgerEvent::WriterEnded(ledger, reason));
    }
}

impl LedgerEvents for Listener {
    fn send(&self, event: LedgerEvent) {
        (self.0)(event);
    }
}
