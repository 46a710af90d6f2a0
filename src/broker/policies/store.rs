//! The records of policies in metadata.

use std::collections::VecDeque;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::values::Policies;
use crate::broker::error::BrokerError;
use crate::broker::followed_records::FollowedRecords;
use crate::domain::{NamespaceName, TopicName};
use crate::metadata::{Expect, Metadata, MetadataError};
use crate::reached;
use crate::runtime::{Mutex, Runtime, ShutdownSignal};

const PREFIX: &str = "/policies/";
const FORMAT: u32 = 1;
/// Attempts to change a record that others change at the same time.
const CHANGES_MAX: u32 = 16;
/// Different policies that are offered to further topics. A topic with other ones gets a copy of its own.
const RECENT_MAX: usize = 16;

/// The object that policies are set on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PolicyLevel {
    Namespace(NamespaceName),
    /// A topic, or all partitions of a partitioned topic.
    Topic(TopicName),
}

impl PolicyLevel {
    pub(in crate::broker) fn key(&self) -> String {
        match self {
            Self::Namespace(name) => format!("{PREFIX}namespace/{name}"),
            Self::Topic(name) => format!("{PREFIX}topic/{}", name.partitioned()),
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Record {
    /// Always 1.
    format: u32,
    #[serde(flatten)]
    policies: Policies,
}

fn decode(key: &str, value: &[u8]) -> Result<Policies, BrokerError> {
    let record: Record = serde_json::from_slice(value)
        .map_err(|error| BrokerError::Metadata(format!("record {key}: {error}")))?;
    if record.format != FORMAT {
        let reason = format!("record {key} of format {}", record.format);
        return Err(BrokerError::Metadata(reason));
    }
    Ok(record.policies)
}

/// All policies of the cluster, as last seen by this broker.
pub struct PolicyStore {
    runtime: Runtime,
    metadata: Metadata,
    /// The broker's settings, which decide if neither the topic nor its namespace does.
    defaults: Policies,
    records: Arc<FollowedRecords<Policies>>,
    /// Raised after each change of `records`.
    generation: Arc<AtomicU64>,
    /// The policies that topics got last, the newest first. Most topics have equal ones.
    recent: Mutex<VecDeque<Arc<Policies>>>,
}

impl PolicyStore {
    /// Returns a store that knows no records before it is started. It can change them nevertheless.
    pub fn new(runtime: Runtime, metadata: Metadata, defaults: Policies) -> Arc<Self> {
        let generation: Arc<AtomicU64> = Arc::default();
        let raised = Arc::clone(&generation);
        let records = FollowedRecords::new(PREFIX, decode, move |_, _| {
            raised.fetch_add(1, Ordering::Release);
        });
        Arc::new(Self {
            runtime,
            metadata,
            defaults,
            records,
            generation,
            recent: Mutex::default(),
        })
    }

    /// Starts to follow all records. Returns once all of them are known, without a time limit.
    pub(in crate::broker) async fn start(&self, stop: ShutdownSignal) {
        self.records.start(&self.runtime, &self.metadata, "policy watch", stop).await;
    }

    /// Returns a number that grows with every change of a policy.
    pub(in crate::broker) fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    /// Reads a record again, if it is one of policies.
    pub(in crate::broker) async fn reread(&self, key: &str) -> Result<(), BrokerError> {
        self.records.reread(&self.metadata, key).await
    }

    /// Returns the policies set at one level itself, as last seen.
    pub(in crate::broker) fn own(&self, level: &PolicyLevel) -> Option<Arc<Policies>> {
        self.records.get(&level.key())
    }

    /// Returns the policies in force for a topic, in memory that topics with equal ones share.
    fn shared(&self, name: &TopicName) -> Arc<Policies> {
        let policies = self.of(name);
        let mut recent = self.recent.lock();
        if let Some(equal) = recent.iter().find(|other| ***other == policies) {
            return Arc::clone(equal);
        }
        let policies = Arc::new(policies);
        recent.push_front(Arc::clone(&policies));
        recent.truncate(RECENT_MAX);
        policies
    }

    /// Returns the policies in force for a namespace, as last seen.
    pub(in crate::broker) fn of_namespace(&self, name: &NamespaceName) -> Policies {
        match self.own(&PolicyLevel::Namespace(name.clone())) {
            Some(policies) => policies.over(&self.defaults),
            None => self.defaults.clone(),
        }
    }

    /// Returns the policies in force for a topic, as last seen.
    pub(in crate::broker) fn of(&self, name: &TopicName) -> Policies {
        let below = self.of_namespace(name.namespace());
        match self.own(&PolicyLevel::Topic(name.clone())) {
            Some(policies) => policies.over_namespace(below),
            None => below,
        }
    }

    /// Reads the policies in force for a topic or namespace from metadata.
    pub(in crate::broker) async fn read_in_force(
        &self,
        level: &PolicyLevel,
    ) -> Result<Policies, BrokerError> {
        let own = self.read(level).await?;
        let below = match level {
            PolicyLevel::Namespace(_) => Policies::default(),
            PolicyLevel::Topic(name) => {
                self.read(&PolicyLevel::Namespace(name.namespace().clone())).await?
            }
        };
        Ok(own.over_namespace(below.over(&self.defaults)))
    }

    /// Reads the policies set at one level from metadata.
    pub(in crate::broker) async fn read(
        &self,
        level: &PolicyLevel,
    ) -> Result<Policies, BrokerError> {
        let key = level.key();
        match self.metadata.get(&key).await? {
            Some(found) => decode(&key, &found.value),
            None => Ok(Policies::default()),
        }
    }

    /// Changes the policies set at one level. `change` may be called again if others change them at
    /// the same time.
    pub async fn change(
        &self,
        level: &PolicyLevel,
        mut change: impl FnMut(&mut Policies) -> Result<(), BrokerError>,
    ) -> Result<(), BrokerError> {
        let key = level.key();
        for _ in 0..CHANGES_MAX {
            let found = self.metadata.get(&key).await?;
            let (mut policies, expect) = match &found {
                Some(found) => (decode(&key, &found.value)?, Expect::Version(found.version)),
                None => (Policies::default(), Expect::Absent),
            };
            change(&mut policies)?;
            if let Some(problem) = policies.problem() {
                return Err(BrokerError::Invalid(problem));
            }
            let record = Record { format: FORMAT, policies };
            let value = serde_json::to_vec(&record)
                .map_err(|error| BrokerError::Metadata(format!("record {key}: {error}")))?;
            match self.metadata.put(&key, Bytes::from(value), expect, None).await {
                Ok(version) => {
                    self.records.put(&key, version, record.policies);
                    return Ok(());
                }
                // Read again: the same change made twice has the same result.
                Err(MetadataError::VersionMismatch { .. } | MetadataError::OutcomeUnknown(_)) => {
                    reached!("policies: changed by two at once");
                }
                Err(error) => return Err(error.into()),
            }
        }
        Err(BrokerError::NotReady("the policies keep changing".to_owned()))
    }

    /// Deletes the policies set at one level, when the object itself is deleted.
    pub(in crate::broker) async fn delete(&self, level: &PolicyLevel) -> Result<(), BrokerError> {
        let key = level.key();
        match self.metadata.delete(&key, Expect::Any).await {
            Ok(()) | Err(MetadataError::VersionMismatch { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        self.records.remove(&key);
        Ok(())
    }
}

/// The policies in force for one topic, for the topic's task.
pub(in crate::broker) struct TopicPolicies {
    store: Arc<PolicyStore>,
    name: TopicName,
    generation: u64,
    current: Arc<Policies>,
}

impl TopicPolicies {
    pub(in crate::broker) fn new(store: Arc<PolicyStore>, name: TopicName) -> Self {
        let generation = store.generation.load(Ordering::Acquire);
        let current = store.shared(&name);
        Self { store, name, generation, current }
    }

    /// Returns the policies of the whole cluster.
    pub(in crate::broker) fn store(&self) -> Arc<PolicyStore> {
        Arc::clone(&self.store)
    }

    /// Takes over changes. Returns whether the topic's policies changed. Costs nothing while no
    /// policy of the cluster changes.
    pub(in crate::broker) fn refresh(&mut self) -> bool {
        let generation = self.store.generation.load(Ordering::Acquire);
        if generation == self.generation {
            return false;
        }
        self.generation = generation;
        let before = std::mem::replace(&mut self.current, self.store.shared(&self.name));
        before != self.current
    }
}

impl Deref for TopicPolicies {
    type Target = Policies;

    fn deref(&self) -> &Policies {
        &self.current
    }
}
