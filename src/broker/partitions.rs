//! Partitioned topics: a record with the number of partitions. Each partition is a topic of its
//! own.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::error::BrokerError;
use super::reserve::priority_of;
use crate::domain::{Domain, NamespaceName, Priority, TopicName};
use crate::metadata::{Expect, Metadata, MetadataError, Pages};
use crate::runtime::Random;

/// Partitions per topic.
pub const PARTITIONS_MAX: u32 = 10_000;

/// Prefix of the records; the full name follows.
const PREFIX: &str = "/partitioned/";

/// The record, stored as JSON.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct PartitionedRecord {
    /// Always 1.
    format: u32,
    pub(super) partitions: u32,
    /// A random number that tells the topic from earlier ones of its name; 0 in records of older versions.
    #[serde(default)]
    pub(super) incarnation: u64,
    /// True from the beginning of a deletion that removes the record last. No partition is created meanwhile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_deleting: bool,
}

#[derive(Clone)]
pub(super) struct Partitions {
    metadata: Metadata,
    random: Random,
}

impl Partitions {
    pub(super) const fn new(metadata: Metadata, random: Random) -> Self {
        Self { metadata, random }
    }

    /// Returns the number of partitions; `None` if the topic is not partitioned.
    pub(super) async fn count(&self, name: &TopicName) -> Result<Option<u32>, BrokerError> {
        Ok(self.get(name).await?.map(|record| record.partitions))
    }

    pub(super) async fn get(
        &self,
        name: &TopicName,
    ) -> Result<Option<PartitionedRecord>, BrokerError> {
        let Some(record) = self.metadata.get(&key(name)).await? else { return Ok(None) };
        let record: PartitionedRecord = serde_json::from_slice(&record.value)
            .map_err(|error| BrokerError::Metadata(format!("record of {name}: {error}")))?;
        Ok(Some(record))
    }

    /// Returns the partitioned topics of a namespace.
    pub(super) async fn records(
        &self,
        namespace: &NamespaceName,
    ) -> Result<BTreeMap<TopicName, PartitionedRecord>, BrokerError> {
        let mut found = BTreeMap::new();
        for domain in Domain::ALL {
            let prefix = format!("{PREFIX}{}://{namespace}/", domain.as_str());
            let mut pages = Pages::new(&self.metadata, &prefix);
            while let Some(page) = pages.next().await? {
                found.extend(page.iter().filter_map(|(key, record)| {
                    let name = TopicName::parse(key.strip_prefix(PREFIX)?).ok()?;
                    let record: PartitionedRecord = serde_json::from_slice(&record.value).ok()?;
                    Some((name, record))
                }));
            }
        }
        Ok(found)
    }

    /// Writes the record of a new partitioned topic.
    pub(super) async fn create(
        &self,
        name: &TopicName,
        partitions: u32,
    ) -> Result<(), BrokerError> {
        let record = PartitionedRecord {
            format: 1,
            partitions,
            incarnation: self.random.next(),
            is_deleting: false,
        };
        let value = serde_json::to_vec(&record)
            .map_err(|error| BrokerError::Metadata(format!("record of {name}: {error}")))?;
        let (priority, value) = (priority_of(name), Bytes::from(value));
        match self.metadata.put_with(priority, &key(name), value, Expect::Absent).await {
            Ok(_) => Ok(()),
            Err(MetadataError::VersionMismatch { .. }) => {
                Err(BrokerError::TopicExists(name.clone()))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Raises the number of partitions from `before`.
    pub(super) async fn grow(
        &self,
        name: &TopicName,
        before: u32,
        partitions: u32,
    ) -> Result<(), BrokerError> {
        self.change(name, &|record| {
            let is_unchanged = record.partitions == before && !record.is_deleting;
            is_unchanged.then_some(PartitionedRecord { partitions, ..record })
        })
        .await
    }

    /// Replaces the record. Fails if it is missing or changed meanwhile, or if `change` returns `None`.
    pub(super) async fn change(
        &self,
        name: &TopicName,
        change: &(dyn Fn(PartitionedRecord) -> Option<PartitionedRecord> + Sync),
    ) -> Result<(), BrokerError> {
        let changed =
            || BrokerError::NotReady(format!("the partitions of {name} are being changed"));
        let found = self.metadata.get(&key(name)).await?.ok_or_else(changed)?;
        let record = self.get(name).await?.and_then(change).ok_or_else(changed)?;
        let value = serde_json::to_vec(&record)
            .map_err(|error| BrokerError::Metadata(format!("record of {name}: {error}")))?;
        let expect = Expect::Version(found.version);
        // The record grows by a few bytes at most, and a deletion begins by marking it.
        match self.metadata.put_with(Priority::Critical, &key(name), value.into(), expect).await {
            Ok(_) => Ok(()),
            Err(MetadataError::VersionMismatch { .. }) => Err(changed()),
            Err(error) => Err(error.into()),
        }
    }

    /// Deletes the record.
    pub(super) async fn delete(&self, name: &TopicName) -> Result<(), BrokerError> {
        match self.metadata.delete(&key(name), Expect::Any).await {
            Ok(()) | Err(MetadataError::VersionMismatch { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

fn key(name: &TopicName) -> String {
    format!("{PREFIX}{name}")
}
