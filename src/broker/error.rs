//! The reasons for which the broker refuses a request.

use super::managed_ledger::ManagedLedgerError;
use super::quota::Limited;
use crate::domain::{NamespaceName, StorageFull, TopicName};
use crate::metadata::MetadataError;

/// The reason the broker refused a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BrokerError {
    #[error("topic {0} does not exist")]
    TopicNotFound(TopicName),
    #[error("topic {0} exists already")]
    TopicExists(TopicName),
    #[error("Subscription {0} does not exist")]
    SubscriptionNotFound(String),
    /// Namespaces and tenants are never created by using them.
    #[error("Tenant or namespace or topic does not exist: {0}")]
    NamespaceNotFound(NamespaceName),
    #[error("Tenant {0} does not exist")]
    TenantNotFound(String),
    /// The tenant, namespace or subscription to create exists.
    #[error("{0} already exists")]
    Exists(String),
    /// The tenant or namespace to delete still holds something.
    #[error("{0}")]
    NotEmpty(String),
    /// Producers or subscriptions still use it.
    #[error("in use: {0}")]
    InUse(String),
    /// The subscription is Exclusive and taken, or its connected consumers have another type.
    #[error("consumer busy: {0}")]
    ConsumerBusy(String),
    /// Another consumer of the subscription has chosen some of the same keys.
    #[error("the key range {0} to {1} is taken")]
    KeysTaken(u16, u16),
    /// A producer of this name is connected.
    #[error("producer busy: {0}")]
    ProducerBusy(String),
    /// Subscriptions leave more unacknowledged than the backlog quota allows.
    #[error("Cannot create producer on topic with backlog quota exceeded: {topic}")]
    BacklogExceeded {
        topic: TopicName,
        /// True if producers should wait and try again.
        waits: bool,
    },
    /// The quota of the tenant allows no more.
    #[error("tenant {tenant} has reached its quota of {limit} {what}")]
    OverQuota { tenant: String, what: Limited, limit: u64 },
    #[error("Topic was already terminated: {0}")]
    Terminated(TopicName),
    #[error("Encryption is required in {0}")]
    EncryptionRequired(TopicName),
    /// Another producer has exclusive access.
    #[error("producer fenced: {0}")]
    ProducerFenced(String),
    /// An argument is invalid.
    #[error("invalid: {0}")]
    Invalid(String),
    /// Permanently impossible here.
    #[error("not allowed: {0}")]
    NotAllowed(String),
    /// The schema may not follow the topic's schemas.
    #[error("incompatible schema: {0}")]
    IncompatibleSchema(String),
    /// The schema itself is malformed or too large.
    #[error("invalid schema: {0}")]
    InvalidSchema(String),
    /// Another broker serves the topic, or none does; the client must look it up again.
    #[error(
        "Namespace bundle for topic ({0}) not served by this instance. Please redo the lookup."
    )]
    NotServed(TopicName),
    /// Temporarily impossible (loading, fenced, seeking, moving); the client should retry.
    #[error("not ready: {0}")]
    NotReady(String),
    #[error("metadata: {0}")]
    Metadata(String),
    #[error("storage: {0}")]
    Storage(String),
    #[error(transparent)]
    Full(#[from] StorageFull),
}

impl From<MetadataError> for BrokerError {
    fn from(error: MetadataError) -> Self {
        ManagedLedgerError::from(error).into()
    }
}

impl From<ManagedLedgerError> for BrokerError {
    fn from(error: ManagedLedgerError) -> Self {
        match error {
            ManagedLedgerError::Fenced => {
                Self::NotReady("the topic is served elsewhere or closing".to_owned())
            }
            ManagedLedgerError::Metadata(reason) => Self::Metadata(reason),
            ManagedLedgerError::Storage(reason) => Self::Storage(reason),
            ManagedLedgerError::Full(full) => Self::Full(full),
            ManagedLedgerError::NotFound => {
                Self::Storage("nothing is stored under this name".to_owned())
            }
        }
    }
}
