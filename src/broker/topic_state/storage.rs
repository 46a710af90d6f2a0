//! The services behind a topic's state, and the places of its values in metadata.

use std::sync::Arc;

use super::error::StateError;
use super::name::StateName;
use crate::broker::bundle_log::Share;
use crate::broker::managed_ledger::{BrokerContext, OwnedRecord};

/// Records read per page.
const PAGE: usize = 200;

/// The storage of all values of one topic.
pub(in crate::broker) struct Storage {
    pub(in crate::broker) broker: Arc<BrokerContext>,
    pub(in crate::broker) topic: Arc<str>,
    pub(in crate::broker) record: Arc<OwnedRecord>,
}

fn escape(name: &str) -> String {
    name.replace('%', "%25").replace('/', "%2F")
}

impl Storage {
    /// Returns the topic's part of the log of its bundle, if its values are there.
    pub(super) fn share(&self) -> Option<&Arc<Share>> {
        self.record.claim.store.share.as_ref()
    }

    /// Returns the key prefix of the topic's values. Names are escaped so that none is a prefix of
    /// another.
    pub(super) fn prefix(&self) -> String {
        format!("/cursors/{}/", escape(&self.topic))
    }

    /// Returns the key of a value's record.
    pub(super) fn key(&self, name: &StateName) -> String {
        format!("{}{}", self.prefix(), escape(name.stored()))
    }

    /// Returns the names of the stored values.
    pub(super) async fn names(&self) -> Result<Vec<StateName>, StateError> {
        if let Some(share) = self.share() {
            return Ok(share.value_names().into_iter().map(StateName::of_stored).collect());
        }
        let prefix = self.prefix();
        let mut names = Vec::new();
        let mut after: Option<String> = None;
        loop {
            let page = self.broker.metadata.list(&prefix, after.as_deref(), PAGE).await;
            let page = page.map_err(|error| StateError::Failed(error.to_string()))?;
            let Some((last, _)) = page.last() else { return Ok(names) };
            after = Some(last.clone());
            let escaped = page.iter().filter_map(|(key, _)| key.strip_prefix(&prefix));
            let stored = escaped.map(|name| name.replace("%2F", "/").replace("%25", "%"));
            names.extend(stored.map(StateName::of_stored));
        }
    }
}
