//! The place of a topic's record: metadata, or the log of its bundle.

use std::sync::Arc;

use super::compare_and_set::{CasError, compare_and_set, compare_and_set_with};
use super::error::ManagedLedgerError;
use super::record::TopicRecord;
use crate::broker::bundle_log::{BundleLog, Share, has_log};
use crate::broker::ownership::Bundle;
use crate::domain::Priority;
use crate::metadata::{Expect, Metadata, Revision, Versioned};
use crate::reached;
use crate::runtime::Clock;

/// The place from which a topic is to be loaded.
#[derive(Clone, Default)]
pub(in crate::broker) enum Home {
    #[default]
    Metadata,
    /// Metadata, unless a broker with a higher format level has given this bundle a log meanwhile.
    WithoutLog(Arc<Bundle>),
    Log(Arc<BundleLog>),
}

/// Access to the record of one topic.
#[derive(Clone)]
pub(in crate::broker) struct RecordStore {
    pub(super) metadata: Metadata,
    pub(super) clock: Clock,
    /// The key that the record has, or had, in metadata.
    pub(in crate::broker) key: String,
    pub(super) home: Home,
    /// The priority of the topic's creation and of its messages.
    pub(super) priority: Priority,
    /// Present if the record is in a log.
    pub(in crate::broker) share: Option<Arc<Share>>,
}

impl RecordStore {
    pub(super) async fn get(&self) -> Result<Option<Versioned>, ManagedLedgerError> {
        let Some(share) = &self.share else { return Ok(self.metadata.get(&self.key).await?) };
        // A log needs no versions: it takes changes only from the last load of a topic.
        Ok(share.record().await?.map(|value| Versioned { value, version: Revision::default() }))
    }

    /// Stores the record of a new topic. Returns `None` if the metadata store is full.
    pub(super) async fn create(&self, record: &TopicRecord) -> Result<Option<Revision>, CasError> {
        let Self { metadata, clock, key, priority, share: None, .. } = self else {
            return self.set(record, Expect::Absent).await.map(Some);
        };
        compare_and_set_with(*priority, metadata, clock, key, record.encode(), Expect::Absent).await
    }

    pub(super) async fn set(
        &self,
        record: &TopicRecord,
        expect: Expect,
    ) -> Result<Revision, CasError> {
        let Self { metadata, clock, key, share, .. } = self;
        let Some(share) = share else {
            return compare_and_set(metadata, clock, key, record.encode(), expect).await;
        };
        let chain = record.chain();
        let listed: Vec<_> = chain.iter().map(|ledger| ledger.id).collect();
        let bytes = chain.iter().map(|ledger| ledger.bytes).sum();
        match share.set_record(record.encode(), &listed, bytes).await {
            Ok(()) => Ok(Revision::default()),
            // Not a conflict: the next owner may find the record.
            Err(error) => Err(CasError::Unknown(error.to_string())),
        }
    }

    pub(super) async fn delete(&self, version: Revision) -> Result<(), ManagedLedgerError> {
        if let Some(share) = &self.share {
            return share.delete().await;
        }
        match self.metadata.delete(&self.key, Expect::Version(version)).await {
            // After a lost answer, the absence of the key proves the deletion.
            Err(error) if self.metadata.get(&self.key).await != Ok(None) => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Fails with `Fenced` if the bundle has got a log, whose owner may not know what was written to
    /// metadata before this call. Otherwise an import will find it.
    pub(in crate::broker) async fn check_home(&self) -> Result<(), ManagedLedgerError> {
        match &self.home {
            Home::WithoutLog(bundle) if has_log(&self.metadata, bundle).await? => {
                reached!("bundle log: created while another broker used metadata");
                Err(ManagedLedgerError::Fenced)
            }
            _ => Ok(()),
        }
    }
}
