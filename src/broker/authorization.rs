//! The rules of who may use which tenant, namespace and topic, as last seen by this broker. A broker that
//! has lost metadata decides by the rules it had.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::policies::PolicyLevel;
use super::service::Broker;
use super::tenants;
use super::transaction::coordinators_topic;
use crate::access::{
    Acl, Attempt, ClusterKey, Denied, Gate, Grants, Operation, Principal, Resource, Right, decide,
};
use crate::domain::{Priority, TopicName};
use crate::metadata::{Expect, Metadata, MetadataError};
use crate::runtime::{Runtime, ShutdownSignal};

/// The key of the brokers' shared secret.
const CLUSTER_KEY: &str = "/access/cluster-key";
/// The pause after a failed attempt to read it.
const PAUSE: Duration = Duration::from_millis(500);

/// Returns the brokers' shared secret, and creates it if this is the first broker.
async fn cluster_key(runtime: &Runtime, metadata: &Metadata) -> ClusterKey {
    let secret = runtime.random.fork("cluster key").secret();
    loop {
        match metadata.get(CLUSTER_KEY).await {
            Ok(Some(found)) => match found.value[..].try_into() {
                Ok(secret) => return ClusterKey::new(secret),
                Err(_) => tracing::warn!("the record {CLUSTER_KEY} is malformed"),
            },
            Ok(None) => {
                let value = Bytes::copy_from_slice(&secret);
                match metadata
                    .put_with(Priority::Critical, CLUSTER_KEY, value, Expect::Absent)
                    .await
                {
                    // Read again: another broker may have been faster.
                    Ok(_) | Err(MetadataError::VersionMismatch { .. }) => continue,
                    Err(error) => tracing::debug!(%error, "cluster key not created; will retry"),
                }
            }
            Err(error) => tracing::debug!(%error, "cluster key not read; will retry"),
        }
        runtime.clock.sleep(PAUSE).await;
    }
}

impl Broker {
    /// Returns the gate that checks credentials.
    pub fn gate(&self) -> &Arc<Gate> {
        &self.config.gate
    }

    /// Lets the gate know the other brokers, and reads the ACLs. Without access control it does nothing.
    pub(super) async fn start_authorization(&self, stop: ShutdownSignal) {
        if self.gate().is_enabled() {
            self.gate().set_cluster_key(cluster_key(self.runtime(), &self.metadata).await);
            self.access_records.start(self.runtime(), &self.metadata, "access watch", stop).await;
        }
    }

    /// Returns whether one of Kafka's ACLs takes a right away. The role must not regain it at another port.
    fn acl_denies(&self, principal: &Principal, right: Right, topic: &TopicName) -> bool {
        let operation = match right {
            Right::Use => Operation::Describe,
            Right::Produce => Operation::Write,
            Right::Consume => Operation::Read,
            _ => return false,
        };
        let topic = topic.partitioned();
        let attempt = Attempt {
            role: principal.role(),
            host: "",
            operation,
            kind: Acl::TOPIC,
            name: topic.local(),
        };
        self.acl_verdict(Some(topic.namespace()), attempt) == Some(false)
    }

    /// Fails if a principal may not perform an operation on a resource.
    pub fn authorize(
        &self,
        principal: &Principal,
        right: Right,
        resource: &Resource,
    ) -> Result<(), Denied> {
        let is_superuser = self.gate().is_superuser(principal);
        if is_superuser {
            return Ok(());
        }
        // Every client with transactions looks for the coordinators.
        if let Resource::Topic(name) = resource
            && right == Right::Use
            && coordinators_topic().is_some_and(|topic| topic == name.partitioned())
        {
            return Ok(());
        }
        if let Some(topic) =
            resource.topic().filter(|topic| self.acl_denies(principal, right, topic))
        {
            return Err(Denied(format!("an ACL denies this to {principal} ({topic})")));
        }
        let record =
            resource.tenant().and_then(|name| self.tenant_records.get(&tenants::key(name)));
        let own = |level| self.policies.own(&level);
        let namespace = resource.namespace().cloned().map(PolicyLevel::Namespace).and_then(own);
        let topic = resource.topic().cloned().map(PolicyLevel::Topic).and_then(own);
        let grants = Grants {
            admins: record.as_ref().map(|record| &record.tenant.admin_roles),
            namespace: namespace.as_ref().and_then(|policies| policies.permissions.as_ref()),
            topic: topic.as_ref().and_then(|policies| policies.permissions.as_ref()),
            subscription: resource.subscription(),
            subscription_mode: namespace.as_ref().and_then(|policies| policies.subscription_mode),
        };
        decide(principal, is_superuser, right, grants)
            .map_err(|Denied(reason)| Denied(format!("{reason} ({resource})")))
    }
}
