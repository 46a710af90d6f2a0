//! The topics in the logs of bundles. Metadata does not know them, so the owners of the bundles are asked,
//! page by page. A bundle without an owner gets one, as in a lookup.
//!
//! Topics move from metadata to logs and never back. To miss none, read metadata first.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::bundle_log::{BundleLog, SleepingTopics, has_log, log_records};
use super::error::BrokerError;
use super::managed_ledger::{self, ManagedLedgerError};
use super::ownership::{Bundle, Lookup, load_division, replaced};
use super::service::Broker;
use super::topic_page::{BundleOwners, ListedTopic, TOPIC_PAGE_MAX, TopicPage};
use crate::domain::{Domain, LedgerId, NamespaceName, TopicName};
use crate::reached;

/// The memory for the names of one complete list; a longer one is refused.
const LIST_BYTES_MAX: usize = 256 << 20;
/// The memory of a name beside its letters.
const NAME_BYTES: usize = 128;

impl Broker {
    /// Lets this broker ask others for their topics.
    pub fn set_bundle_owners(&self, owners: Arc<dyn BundleOwners>) {
        let _ = self.bundle_owners.set(owners);
    }

    /// Returns the sleeping topics in the logs that this broker writes.
    pub fn sleeping_topics(&self) -> BTreeMap<NamespaceName, SleepingTopics> {
        let mut sums: BTreeMap<_, SleepingTopics> = BTreeMap::new();
        for (bundle, log) in self.served.logs() {
            *sums.entry(bundle.namespace).or_default() += log.sleeping();
        }
        sums
    }

    /// Returns up to `limit` topics in the log of a bundle, from a name within the namespace on. With
    /// `authoritative`, another broker has chosen this one, and no further one is asked.
    pub async fn topic_page(
        &self,
        bundle: &Bundle,
        from: &str,
        limit: usize,
        authoritative: bool,
    ) -> Result<TopicPage, BrokerError> {
        if !has_log(&self.metadata, bundle).await? && !self.may_inherit(bundle).await? {
            return Ok(TopicPage::default());
        }
        let limit = limit.clamp(1, TOPIC_PAGE_MAX);
        match self.ownership.locate_bundle(bundle.clone(), authoritative).await? {
            Lookup::Local => {
                let (topics, next) = self.owned_log(bundle).await?.page(from, limit);
                let topics = topics.into_iter();
                let topics = topics.map(|one| ListedTopic { name: one.name, bytes: one.bytes });
                Ok(TopicPage { topics: topics.collect(), next })
            }
            Lookup::Remote(owner) | Lookup::Redirect(owner) => {
                let owners = self.bundle_owners.get().filter(|_| !authoritative);
                let moving = || BrokerError::NotReady(format!("{bundle} is moving"));
                reached!("bundle log: another broker was asked for its topics");
                let asked = owners.ok_or_else(moving)?.page(&owner.http, bundle, from, limit).await;
                asked.map_err(BrokerError::NotReady)
            }
        }
    }

    /// Returns whether a bundle without a log of its own may have topics in those of its sources.
    async fn may_inherit(&self, bundle: &Bundle) -> Result<bool, BrokerError> {
        let namespaces = &self.ownership.namespaces;
        let lineage = match namespaces.division(&bundle.namespace).await?.lineage(bundle) {
            Some(lineage) => Some(lineage),
            None => namespaces.read(&bundle.namespace).await?.0.lineage(bundle),
        };
        Ok(lineage.ok_or_else(|| replaced(bundle))?.generation > 0)
    }

    /// Returns the bundles of a tenant or namespace that may have topics in logs.
    async fn bundles_with_logs(&self, beginning: &str) -> Result<Vec<Bundle>, BrokerError> {
        let (records, mut bundles) = (log_records(&self.metadata, beginning).await?, Vec::new());
        for records in records.chunk_by(|one, next| one.0.namespace == next.0.namespace) {
            let Some((division, _)) =
                load_division(&self.metadata, &records[0].0.namespace).await?
            else {
                let unsealed = records.iter().filter(|(_, record)| !record.is_sealed());
                bundles.extend(unsealed.map(|(bundle, _)| bundle.clone()));
                continue;
            };
            let has_log = |bundle: &Bundle| {
                records.iter().any(|(logged, _)| logged == bundle)
                    || division.lineage(bundle).is_some_and(|lineage| lineage.generation > 0)
            };
            bundles.extend(division.bundles().filter(has_log));
        }
        Ok(bundles)
    }

    /// Returns the log of a bundle that has one, with a table that is not out of date.
    async fn owned_log(&self, bundle: &Bundle) -> Result<Arc<BundleLog>, BrokerError> {
        self.served.look_for_log_again(bundle);
        match self.served.log(bundle).await? {
            Some(log) if log.is_owned().await? => Ok(log),
            _ => Err(ManagedLedgerError::Fenced.into()),
        }
    }

    pub(super) async fn is_logged(&self, name: &TopicName) -> Result<bool, BrokerError> {
        if name.domain() != Domain::Persistent {
            return Ok(false);
        }
        let page = self.topic_page(&self.bundle_of(name).await?, name.local(), 1, false).await?;
        Ok(page.topics.first().is_some_and(|first| first.name == name.local()))
    }

    /// Passes on each topic in the logs of a tenant or namespace, with the size of its closed ledgers.
    /// `beginning` is that name and a slash.
    pub(super) async fn each_logged(
        &self,
        beginning: &str,
        mut take: impl FnMut(TopicName, u64) -> Result<(), BrokerError>,
    ) -> Result<(), BrokerError> {
        for bundle in self.bundles_with_logs(beginning).await? {
            let mut next = Some(String::new());
            while let Some(from) = next {
                let page = self.topic_page(&bundle, &from, TOPIC_PAGE_MAX, false).await?;
                for ListedTopic { name, bytes } in page.topics {
                    let name = TopicName::new(Domain::Persistent, bundle.namespace.clone(), &name);
                    take(name.map_err(|error| BrokerError::Storage(error.to_string()))?, bytes)?;
                }
                next = page.next;
            }
        }
        Ok(())
    }

    /// Adds the topics in the logs of a namespace to a list.
    pub(super) async fn list_logged(
        &self,
        namespace: &NamespaceName,
        names: &mut Vec<TopicName>,
    ) -> Result<(), BrokerError> {
        let (beginning, mut bytes) = (format!("{namespace}/"), 0);
        let add = |name: TopicName, _| {
            bytes += NAME_BYTES + beginning.len() + name.local().len();
            if bytes > LIST_BYTES_MAX {
                return Err(BrokerError::NotAllowed(format!(
                    "{namespace} has too many topics for one list: ask for the loggedTopics of each bundle"
                )));
            }
            names.push(name);
            Ok(())
        };
        self.each_logged(&beginning, add).await
    }

    /// Returns the record of a topic as it is stored, JSON. Fails if it is in the log of another broker.
    pub async fn topic_record(&self, name: &TopicName) -> Result<Option<Bytes>, BrokerError> {
        let in_metadata = self.metadata.get(&managed_ledger::key(&name.to_string())).await?;
        if !self.is_logged(name).await? {
            return Ok(in_metadata.map(|found| found.value));
        }
        let log = self.owned_log(&self.bundle_of(name).await?).await?;
        Ok(log.read_record(name.local()).await?)
    }

    /// Returns the segments of this broker's logs, except borrowed ones.
    pub fn log_segments(&self) -> Vec<LedgerId> {
        self.served.logs().iter().flat_map(|(_, log)| log.segments()).collect()
    }

    /// Reads everything that this broker's logs hold, and compares it with their tables. Returns the
    /// number of entries compared.
    pub async fn audit_logs(&self) -> Result<u64, BrokerError> {
        let mut compared = 0;
        for bundle in self.served.logged_bundles() {
            if let Some(log) = self.served.log(&bundle).await? {
                compared += log.audit().await?;
            }
        }
        Ok(compared)
    }
}
