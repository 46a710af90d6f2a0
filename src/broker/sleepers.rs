//! Looks after the topics in this broker's logs that are not loaded: counts them, and loads those that need
//! an upkeep. They fall asleep again after it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::bundle_log::TopicSummary;
use super::error::BrokerError;
use super::ownership::Bundle;
use super::policies::PolicyLevel;
use super::topic::upkeep_hash;
use super::topic_registry::TopicRegistry;
use crate::domain::{Domain, NamespaceName, TopicName};
use crate::reached;
use crate::runtime::{Mutex, ShutdownSignal};

/// Topics looked at without a pause, and the pause after them: a million take 100 s.
const PAGE: usize = 500;
const PAGE_PAUSE: Duration = Duration::from_millis(50);
/// The pause after each load, which bounds the memory of topics that are awake only for their upkeep.
const LOAD_PAUSE: Duration = Duration::from_millis(2);

/// The sleeping topics of a namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SleepingTopics {
    pub topics: u64,
    /// The size of their ledgers.
    pub bytes: u64,
    /// Unacknowledged entries of all their subscriptions.
    pub backlog: u64,
}

pub(super) struct Sleepers {
    registry: Arc<TopicRegistry>,
    counted: Mutex<BTreeMap<NamespaceName, SleepingTopics>>,
}

impl Sleepers {
    pub(super) fn new(registry: &Arc<TopicRegistry>) -> Arc<Self> {
        Arc::new(Self { registry: Arc::clone(registry), counted: Mutex::default() })
    }

    /// Returns the result of the last round.
    pub(super) fn counted(&self) -> BTreeMap<NamespaceName, SleepingTopics> {
        self.counted.lock().clone()
    }

    /// Works in rounds until the stop.
    pub(super) async fn run(self: Arc<Self>, stop: ShutdownSignal) {
        let context = self.registry.context();
        let rounds = async {
            loop {
                context.runtime.clock.sleep(context.config.trim_interval).await;
                self.round().await;
            }
        };
        tokio::select! {
            biased;
            () = stop.triggered() => {}
            () = rounds => {}
        }
    }

    pub(super) async fn round(&self) {
        let mut counted = BTreeMap::new();
        for bundle in self.registry.logged_bundles() {
            let sum = counted.entry(bundle.namespace.clone()).or_default();
            if let Err(error) = self.visit(&bundle, sum).await {
                tracing::info!(%bundle, %error, "sleeping topics get no upkeep; will retry");
            }
        }
        *self.counted.lock() = counted;
    }

    async fn visit(&self, bundle: &Bundle, sum: &mut SleepingTopics) -> Result<(), BrokerError> {
        let Some(log) = self.registry.log(bundle).await? else { return Ok(()) };
        let context = self.registry.context();
        let (clock, policies) = (&context.runtime.clock, &context.policies);
        let mut from = String::new();
        while self.registry.is_served(bundle) {
            let (page, next) = log.page(&from, PAGE);
            let (now, usual) =
                (clock.wall(), upkeep_hash(&policies.of_namespace(&bundle.namespace)));
            for TopicSummary { name, bytes, note } in page {
                let name = TopicName::new(Domain::Persistent, bundle.namespace.clone(), &name);
                let name = name.map_err(|error| BrokerError::Storage(error.to_string()))?;
                if let Some(note) = note {
                    sum.topics += 1;
                    sum.bytes += bytes;
                    sum.backlog += note.backlog;
                    let own = policies.own(&PolicyLevel::Topic(name.clone()));
                    let hash = own.map_or(usual, |_| upkeep_hash(&policies.of(&name)));
                    if note.policies == hash && note.due.is_none_or(|due| now.0 < due) {
                        continue;
                    }
                }
                if self.registry.load_for_upkeep(&name, bundle).await {
                    reached!("bundle log: a topic was loaded for its upkeep");
                    clock.sleep(LOAD_PAUSE).await;
                }
            }
            let Some(next) = next else { break };
            from = next;
            clock.sleep(PAGE_PAUSE).await;
        }
        Ok(())
    }
}
