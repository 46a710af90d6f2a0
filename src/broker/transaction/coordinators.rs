//! The coordinators that run on this broker.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};

use super::coordinator::Coordinator;
use super::peers::Peers;
use crate::domain::{Domain, NamespaceName, TopicName};
use crate::runtime::Mutex;

/// The partitioned topic by which clients find the coordinators: partition *n* belongs to coordinator
/// *n*. Its namespace is created with it.
const TOPIC: &str = "transaction_coordinator_assign";

/// Returns the topic of the coordinators, if it is a valid name.
pub(in crate::broker) fn topic() -> Option<TopicName> {
    let namespace = NamespaceName { tenant: "pulsar".to_owned(), namespace: "system".to_owned() };
    TopicName::new(Domain::Persistent, namespace, TOPIC).ok()
}

/// Returns whether a topic holds the records of a coordinator, so that no client may use it.
pub(in crate::broker) fn is_internal(name: &TopicName) -> bool {
    let namespace = name.namespace();
    name.local().starts_with(TOPIC)
        && namespace.tenant == "pulsar"
        && namespace.namespace == "system"
}

/// A coordinator, if it runs. Locked while it is opened.
pub(super) type Door = tokio::sync::Mutex<Weak<Coordinator>>;

#[derive(Default)]
pub(in crate::broker) struct Coordinators {
    doors: Mutex<BTreeMap<u64, Arc<Door>>>,
    /// The number of coordinators, which never changes.
    pub(super) count: tokio::sync::OnceCell<u32>,
    pub(in crate::broker) peers: OnceLock<Arc<dyn Peers>>,
}

impl Coordinators {
    /// Returns the place of a coordinator that has run here before.
    pub(super) fn known(&self, number: u64) -> Option<Arc<Door>> {
        self.doors.lock().get(&number).cloned()
    }

    /// Returns the place of an existing coordinator.
    pub(super) fn door(&self, number: u64) -> Arc<Door> {
        Arc::clone(self.doors.lock().entry(number).or_default())
    }
}
