//! Creates, configures and extends topics for Kafka's clients.

use std::collections::BTreeSet;

use super::config_table::CLEANUP_POLICY;
use super::configs::{ConfigValues, TopicConfigs};
use super::topics::{KafkaTopic, is_for_kafka};
use crate::broker::error::BrokerError;
use crate::broker::managed_ledger::recorded_bytes;
use crate::broker::messages::InitialPosition;
use crate::broker::peer_call::PeerCall;
use crate::broker::policies::{Policies, PolicyLevel};
use crate::broker::service::Broker;
use crate::domain::{NamespaceName, TopicName};

/// A change of the values that a topic sets. It may be called more than once; an error is its reason.
type Change<'a> = &'a (dyn Fn(&TopicConfigs) -> Result<ConfigValues, String> + Sync);

impl Broker {
    /// Returns the configuration of a new topic that sets nothing.
    pub async fn default_configs(
        &self,
        namespace: &NamespaceName,
    ) -> Result<TopicConfigs, BrokerError> {
        let level = PolicyLevel::Namespace(namespace.clone());
        let mut own = Policies::default();
        own.kafka.get_or_insert_default().is_native = true;
        Ok(TopicConfigs::new(
            own,
            self.policies.read_in_force(&level).await?,
            self.config.message_bytes_max,
        ))
    }

    /// Reads the configuration of a topic from metadata.
    pub async fn topic_configs(&self, name: &TopicName) -> Result<TopicConfigs, BrokerError> {
        let mut configs = self.default_configs(name.namespace()).await?;
        *configs.own = self.policies.read(&PolicyLevel::Topic(name.clone())).await?;
        Ok(configs)
    }

    /// Returns whether a topic promises the last value of each key for ever.
    pub async fn is_only_compacted(&self, name: &TopicName) -> Result<bool, BrokerError> {
        Ok(!self.topic_configs(name).await?.value(CLEANUP_POLICY).contains("delete"))
    }

    /// Replaces the values that a topic sets. Afterwards they are in force at every broker that answers.
    pub async fn configure(&self, name: &TopicName, change: Change<'_>) -> Result<(), BrokerError> {
        self.store_configs(name, &|configs| {
            configs.set(change(configs)?);
            Ok(())
        })
        .await?;
        self.tell_peers(PolicyLevel::Topic(name.clone()).key()).await;
        Ok(())
    }

    async fn store_configs(
        &self,
        name: &TopicName,
        change: &(dyn Fn(&mut TopicConfigs) -> Result<(), String> + Sync),
    ) -> Result<(), BrokerError> {
        let mut configs = self.default_configs(name.namespace()).await?;
        let change = |own: &mut Policies| {
            *configs.own = own.clone();
            change(&mut configs).map_err(BrokerError::Invalid)?;
            own.clone_from(&configs.own);
            Ok(())
        };
        self.policies.change(&PolicyLevel::Topic(name.clone()), change).await
    }

    /// Fails if a topic could not be created now.
    pub async fn check_new_topic(
        &self,
        name: &TopicName,
        partitions: u32,
    ) -> Result<(), BrokerError> {
        if !is_for_kafka(name) {
            return Err(BrokerError::NotAllowed(format!("{name} is reserved")));
        }
        match self.partitions(name, false).await {
            Err(BrokerError::TopicNotFound(_)) => {
                self.admit_topics(name.namespace(), partitions).await.map(drop)
            }
            found => found.and(Err(BrokerError::TopicExists(name.clone()))),
        }
    }

    /// Creates a topic with values that were checked.
    pub async fn create_kafka_topic(
        &self,
        name: &TopicName,
        partitions: u32,
        values: &ConfigValues,
    ) -> Result<(), BrokerError> {
        self.check_new_topic(name, partitions).await?;
        // Stored first, so that the topic never exists without retention. Those of another client stay until
        // it is known which of the two creates the topic.
        self.store_configs(name, &|configs| {
            if !std::mem::replace(&mut configs.own.kafka.get_or_insert_default().is_native, true) {
                configs.set(values.clone());
            }
            Ok(())
        })
        .await?;
        let is_stored = self.topic_configs(name).await?.values() == *values;
        self.create_partitioned(name, partitions).await?;
        if !is_stored {
            self.configure(name, &|_| Ok(values.clone())).await?;
        } else if !values.is_empty() {
            self.tell_peers(PolicyLevel::Topic(name.clone()).key()).await;
        }
        Ok(())
    }

    /// Raises the number of partitions. The new ones get the subscriptions of the others before clients can
    /// use them, so that no consumer of Pulsar's misses a message.
    pub async fn add_partitions(&self, topic: &KafkaTopic, count: u32) -> Result<(), BrokerError> {
        let added = self.prepare_partitions(&topic.name, count).await?;
        let mut names = BTreeSet::new();
        for partition in (0..topic.partitions).map(|index| topic.name.with_partition(index)) {
            let call = PeerCall::Subscriptions(partition.to_string());
            names.extend(self.call_owner::<Vec<String>>(&partition, &call).await?);
        }
        if !names.is_empty() {
            for partition in &added {
                let call = PeerCall::AddSubscriptions(
                    partition.to_string(),
                    names.iter().cloned().collect(),
                );
                self.call_owner::<()>(partition, &call).await?;
            }
        }
        self.grow_partitioned(&topic.name, topic.partitions, count).await
    }

    pub(in crate::broker) async fn add_subscriptions(
        &self,
        topic: &TopicName,
        names: &[String],
    ) -> Result<(), BrokerError> {
        let topic = self.topic(topic, false).await?;
        for name in names {
            match topic.create_subscription(name, InitialPosition::Earliest, Vec::new()).await {
                // Left by an attempt that failed.
                Ok(()) | Err(BrokerError::Exists(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Returns the size of one copy of a partition that this broker leads. Loads it only if it is compacted.
    pub async fn partition_bytes(&self, name: &TopicName) -> Result<u64, BrokerError> {
        let topic = match self.served.get(name) {
            Ok(Some(topic)) => topic,
            _ if self.policies.of(name).compacts_at().is_some() => self.topic(name, false).await?,
            _ => {
                return Ok(self
                    .topic_record(name)
                    .await?
                    .map_or(0, |record| recorded_bytes(&record)));
            }
        };
        Ok(topic.stats().await.storage_bytes
            + topic.compaction().result.map_or(0, |result| result.bytes))
    }
}
