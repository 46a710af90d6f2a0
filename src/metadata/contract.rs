//! The contract of the metadata store, for brokers, bookies and ledger clients.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;

use crate::domain::{Priority, StorageFull};

/// A position in the store's single history of changes. Every change has a revision of its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Revision(pub u64);

/// A lease held by one client; keys tied to it are removed when it ends. The end of a session only
/// lets another client take over: safety never depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub u64);

/// A value with its version for compare-and-set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Versioned {
    pub value: Bytes,
    /// The revision of its last change.
    pub version: Revision,
}

/// The condition of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expect {
    Any,
    /// The key must not exist.
    Absent,
    /// The key must exist at this version.
    Version(Revision),
}

/// The reason an operation failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MetadataError {
    /// The condition did not hold; nothing was changed.
    #[error("key {key}: expected {expected:?}, found version {found:?}")]
    VersionMismatch {
        key: String,
        expected: Expect,
        /// The version found; `None` if the key does not exist.
        found: Option<Revision>,
    },
    /// The session has ended; nothing was changed.
    #[error("the session has ended")]
    SessionExpired,
    /// The request exceeds a limit; nothing was changed.
    #[error("refused: {0}")]
    Refused(String),
    /// The put would grow a store that is full for its priority; nothing was changed.
    #[error("{}", StorageFull::Metadata)]
    Full,
    /// The store could not be reached; nothing was changed.
    #[error("metadata is unavailable: {0}")]
    Unavailable(String),
    /// Another member of the metadata group leads; nothing was changed. Clients that know several
    /// members follow the hint themselves.
    #[error("metadata is led by {}", .leader.as_deref().unwrap_or("an unknown member"))]
    NotLeader {
        /// `host:port` of the leader, if known.
        leader: Option<String>,
    },
    /// The store has discarded the state of the request's client. Nothing was done this time; an
    /// earlier attempt may have made the change. Never returned to users of a client.
    #[error("the store no longer knows this client")]
    ClientForgotten,
    /// The answer was lost: the change may or may not have been made. Read again before deciding.
    #[error("outcome unknown: {0}")]
    OutcomeUnknown(String),
}

/// One change seen by a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchEvent {
    /// The key was created or changed.
    Put { key: String, value: Versioned },
    Deleted {
        key: String,
        /// The revision of the removal.
        revision: Revision,
    },
}

impl WatchEvent {
    pub fn key(&self) -> &str {
        match self {
            Self::Put { key, .. } | Self::Deleted { key, .. } => key,
        }
    }

    pub fn revision(&self) -> Revision {
        match self {
            Self::Put { value, .. } => value.version,
            Self::Deleted { revision, .. } => *revision,
        }
    }
}

/// The changes under a prefix, in revision order and without gaps. The first events are the state
/// at the start of the watch. If the store can no longer provide a watcher with every change, the
/// stream ends, and the watcher must open a new watch.
#[async_trait]
pub trait WatchStream: Send {
    /// Returns the next batch of events, or `None` when a new watch must be opened. One empty batch
    /// marks the end of the initial state.
    async fn next(&mut self) -> Option<Vec<WatchEvent>>;
}

/// The store as its users see it. All operations are linearizable.
#[async_trait]
pub trait MetadataClient: Send + Sync {
    async fn get(&self, key: &str) -> Result<Option<Versioned>, MetadataError>;
    /// Returns up to `limit` pairs under `prefix` with keys greater than `after`, in key order.
    async fn list(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Versioned)>, MetadataError>;
    /// Sets a key if the condition holds and returns its new version. With a session, the key is
    /// removed when the session ends, and may use the whole reserve of a full store.
    async fn put(
        &self,
        key: &str,
        value: Bytes,
        expect: Expect,
        session: Option<SessionId>,
    ) -> Result<Revision, MetadataError>;
    /// Sets a key without a session, like [`Self::put`], but with a claim to the reserve of a full store. A
    /// store without a size limit ignores the priority.
    async fn put_with(
        &self,
        _priority: Priority,
        key: &str,
        value: Bytes,
        expect: Expect,
    ) -> Result<Revision, MetadataError> {
        self.put(key, value, expect, None).await
    }
    /// Removes a key if the condition holds.
    async fn delete(&self, key: &str, expect: Expect) -> Result<(), MetadataError>;
    /// Increments a counter and returns the new value, starting at 1. Never returns a value twice,
    /// not even after an unknown outcome.
    async fn next_number(&self, key: &str) -> Result<u64, MetadataError>;
    async fn watch(&self, prefix: &str) -> Result<Box<dyn WatchStream>, MetadataError>;
    /// Opens a session that ends when it is not kept alive for `time_to_live` of the store's
    /// logical time.
    async fn open_session(&self, time_to_live: Duration) -> Result<SessionId, MetadataError>;
    async fn keep_alive(&self, session: SessionId) -> Result<(), MetadataError>;
    /// Ends a session and removes its keys.
    async fn close_session(&self, session: SessionId) -> Result<(), MetadataError>;
}

/// A handle to the store.
pub type Metadata = Arc<dyn MetadataClient>;
