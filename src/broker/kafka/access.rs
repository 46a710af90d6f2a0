//! Reads and changes ACLs and SCRAM users.

use std::sync::Arc;

use crate::access::Attempt;
use crate::access::scram::{Hash, Verifier};
use crate::broker::access_record::{AccessKey, AccessRecord};
use crate::broker::error::BrokerError;
use crate::broker::service::Broker;
use crate::domain::NamespaceName;
use crate::metadata::{Expect, MetadataError, Pages};

/// The size of a record, which is enough for about 4,000 ACLs. A change that exceeds it is refused.
const RECORD_BYTES_MAX: usize = 512 << 10;
/// Attempts to change a record that others change at the same time.
const CHANGES_MAX: u32 = 16;

impl Broker {
    /// Returns a record as last seen.
    pub fn access_record(&self, key: AccessKey<'_>) -> Option<Arc<AccessRecord>> {
        self.access_records.get(&key.text())
    }

    /// Returns whether the ACLs of a namespace, or of the cluster, allow something; `None` if they do not say.
    pub fn acl_verdict(
        &self,
        namespace: Option<&NamespaceName>,
        attempt: Attempt<'_>,
    ) -> Option<bool> {
        attempt.verdict(&self.access_record(AccessKey::Acls(namespace))?.acls)
    }

    pub fn scram_verifier(&self, user: &str, hash: Hash) -> Option<Verifier> {
        self.access_record(AccessKey::User(user))?
            .verifiers
            .iter()
            .find(|one| one.hash == hash)
            .cloned()
    }

    pub async fn scram_users(&self) -> Result<Vec<String>, BrokerError> {
        let prefix = AccessKey::User("").text();
        let (mut pages, mut users) = (Pages::new(&self.metadata, &prefix), Vec::new());
        while let Some(page) = pages.next().await? {
            users.extend(
                page.iter().filter_map(|(key, _)| key.strip_prefix(&prefix)).map(str::to_owned),
            );
        }
        Ok(users)
    }

    /// Changes a record, which is then in force at every broker that answers. `change` may be called again,
    /// also with its own result.
    pub async fn change_access(
        &self,
        key: AccessKey<'_>,
        change: &mut (dyn FnMut(&mut AccessRecord) + Send),
    ) -> Result<(), BrokerError> {
        let key = key.text();
        for attempt in 0..CHANGES_MAX {
            let (before, expect) = match self.metadata.get(&key).await? {
                Some(found) => {
                    (AccessRecord::decode(&key, &found.value)?, Expect::Version(found.version))
                }
                None => (AccessRecord::default(), Expect::Absent),
            };
            let mut record = before.clone();
            change(&mut record);
            let value = serde_json::to_vec(&record).unwrap_or_default();
            let stored = if record == before && attempt == 0 {
                return Ok(());
            } else if record == before {
                Ok(())
            } else if record == AccessRecord::default() {
                self.metadata.delete(&key, expect).await
            } else if value.len() <= RECORD_BYTES_MAX {
                self.metadata.put(&key, value.into(), expect, None).await.map(drop)
            } else {
                return Err(BrokerError::NotAllowed(
                    "the namespace has too many ACLs; use prefixes".to_owned(),
                ));
            };
            match stored {
                Ok(()) => {
                    self.access_records.reread(&self.metadata, &key).await?;
                    self.tell_peers(key).await;
                    return Ok(());
                }
                Err(MetadataError::VersionMismatch { .. } | MetadataError::OutcomeUnknown(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(BrokerError::NotReady("the record keeps changing".to_owned()))
    }
}
