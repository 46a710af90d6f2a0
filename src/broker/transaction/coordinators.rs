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
/// The same for the coordinators of Kafka's groups.
const GROUPS_TOPIC: &str = "kafka_group_coordinator";

fn system_topic(name: &str) -> Option<TopicName> {
    let namespace = NamespaceName { tenant: "pulsar".to_owned(), namespace: "system".to_owned() };
    TopicName::new(Domain::Persistent, namespace, name).ok()
}

/// Returns the topic of the coordinators, if it is a valid name.
pub(in crate::broker) fn topic() -> Option<TopicName> {
    system_topic(TOPIC)
}

pub(in crate::broker) fn groups_topic() -> Option<TopicName> {
    system_topic(GROUPS_TOPIC)
}

/// Returns whether a topic holds the records of a coordinator, so that no client may use it.
pub(in crate::broker) fn is_internal(name: &TopicName) -> bool {
    (name.local().starts_with(TOPIC) || name.local().starts_with(GROUPS_TOPIC))
        && name.namespace().is_system()
}

/// A coordinator, if it runs. Locked while it is opened.
type Door<T> = tokio::sync::Mutex<Weak<T>>;

#[derive(Default)]
pub(in crate::broker) struct Coordinators {
    pub(super) doors: Doors<Coordinator>,
    /// The number of coordinators, which never changes.
    pub(super) count: tokio::sync::OnceCell<u32>,
    pub(in crate::broker) peers: OnceLock<Arc<dyn Peers>>,
}

/// The places of coordinators by their numbers.
pub(in crate::broker) struct Doors<T>(Mutex<BTreeMap<u64, Arc<Door<T>>>>);

impl<T> Default for Doors<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> Doors<T> {
    /// Returns the place of a coordinator that has run here before.
    pub(super) fn known(&self, number: u64) -> Option<Arc<Door<T>>> {
        self.0.lock().get(&number).cloned()
    }

    /// Returns the place of an existing coordinator.
    pub(in crate::broker) fn door(&self, number: u64) -> Arc<Door<T>> {
        Arc::clone(self.0.lock().entry(number).or_default())
    }

    /// Returns the coordinators that run, except those whose doors are locked at the moment.
    pub(in crate::broker) fn open(&self) -> Vec<Arc<T>> {
        self.0.lock().values().filter_map(|door| door.try_lock().ok()?.upgrade()).collect()
    }
}
