//! The state of a running cluster, as far as checkers read it directly.

use std::sync::Arc;

use crate::bookie::Bookie;
use crate::broker::Topic;
use crate::domain::{BookieId, TopicName};
use crate::ledger::BookieClient;
use crate::metadata::Metadata;
use crate::node::Node;
use crate::node::bookie_registry::LocalBookie;
use crate::runtime::Runtime;
use crate::simulator::history::SharedHistory;

/// The view of a running cluster that checkers use.
pub struct ClusterState {
    pub metadata: Metadata,
    /// The ports at which metadata is served; empty for a standalone node and for real processes.
    pub metadata_addresses: Vec<String>,
    /// Every bookie of the cluster.
    pub bookies: Vec<Holder>,
    /// The bookie with injected bit rot.
    pub may_rot: Option<BookieId>,
    /// The nodes of a simulated cluster; empty for real processes.
    pub nodes: Vec<Arc<Node>>,
    pub history: SharedHistory,
    /// The runtime of the machine on which checkers run.
    pub runtime: Runtime,
}

impl ClusterState {
    /// Returns a topic from the broker that serves it.
    pub(super) async fn topic(&self, topic: &str) -> Result<Topic, String> {
        let name = TopicName::parse(topic).map_err(|error| error.to_string())?;
        self.load(&name, false).await
    }

    /// Returns the same for a topic that may have to be created.
    pub async fn load(&self, name: &TopicName, create: bool) -> Result<Topic, String> {
        let mut errors = Vec::new();
        for broker in self.nodes.iter().filter_map(|node| node.broker()) {
            match broker.topic(name, create).await {
                Ok(topic) => return Ok(topic),
                Err(error) => errors.push(error.to_string()),
            }
        }
        Err(format!("no broker serves {name}: {errors:?}"))
    }
}

/// The reason why a check of a running cluster has not passed: a failed request or a wrong answer.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Fails with a description unless a condition holds.
pub fn ensure(holds: bool, detail: impl FnOnce() -> String) -> Result<(), Failure> {
    if holds { Ok(()) } else { Err(detail().into()) }
}

/// A bookie and a client to read its copies, in this process or another.
pub type Holder = (BookieId, Arc<dyn BookieClient>);

/// Returns the holder for a bookie of this process.
pub fn holder(bookie: &Bookie) -> Holder {
    (bookie.id(), Arc::new(LocalBookie::new(bookie.clone())))
}

/// Returns the client of a bookie.
pub(super) fn client_of(holders: &[Holder], bookie: BookieId) -> Option<&dyn BookieClient> {
    holders.iter().find(|(id, _)| *id == bookie).map(|(_, client)| client.as_ref())
}
