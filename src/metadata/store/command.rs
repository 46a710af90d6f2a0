//! Commands of the store and their results.

use bytes::Bytes;

use super::limits::{check_key, check_time_to_live, check_value};
use crate::metadata::{Expect, MetadataError, Revision, SessionId};

/// Identifies a change of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestId {
    /// The number assigned by `OpenClient`.
    pub client: u64,
    /// Increases with each change of the client.
    pub sequence: u64,
    /// The client has received, or no longer awaits, the answers of all changes before this one.
    pub answered_below: u64,
}

/// A command; one record of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    Put {
        key: String,
        value: Bytes,
        expect: Expect,
        /// The session that the key ends with.
        session: Option<SessionId>,
        /// The size from which the store may not grow. Set by the leader, so that all members decide alike
        /// whatever their configuration.
        store_bytes_max: u64,
    },
    /// Removes a key. Succeeds if the key does not exist.
    Delete {
        key: String,
        expect: Expect,
    },
    /// Increments a counter. Counters have a namespace of their own.
    NextNumber {
        key: String,
    },
    OpenSession {
        /// The session ends when it is not kept alive for this long, in milliseconds of logical
        /// time.
        time_to_live_ms: u64,
    },
    KeepAlive {
        session: SessionId,
    },
    /// Ends a session. Succeeds if it has ended already.
    CloseSession {
        session: SessionId,
    },
    /// Assigns a client number, for changes that may be repeated.
    OpenClient,
    /// A change that is applied the first time and answered with the same result every other time.
    Once {
        id: RequestId,
        /// `Put`, `Delete`, `NextNumber` or `OpenSession`.
        command: Box<Command>,
    },
    /// Advances logical time and ends expired sessions. A time in the past has no effect.
    AdvanceTime {
        to_ms: u64,
    },
}

/// The result of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Done {
    /// The new version of the key.
    Written(Revision),
    Number(u64),
    Opened(SessionId),
    /// Success without a value.
    Nothing,
}

impl Command {
    /// Returns whether the result depends on logical time.
    pub fn counts_time(&self) -> bool {
        match self {
            Self::OpenSession { .. } | Self::KeepAlive { .. } => true,
            Self::Once { command, .. } => command.counts_time(),
            _ => false,
        }
    }

    /// Checks limits that need no state, so that an invalid request never reaches the log.
    pub fn check(&self) -> Result<(), MetadataError> {
        match self {
            Self::Put { key, value, .. } => {
                check_key(key)?;
                check_value(value)
            }
            Self::Delete { key, .. } | Self::NextNumber { key } => check_key(key),
            Self::OpenSession { time_to_live_ms } => check_time_to_live(*time_to_live_ms),
            Self::Once { command, .. } => match **command {
                Self::Put { .. }
                | Self::Delete { .. }
                | Self::NextNumber { .. }
                | Self::OpenSession { .. } => command.check(),
                _ => Err(MetadataError::Refused("not a change that is made once".to_owned())),
            },
            Self::KeepAlive { .. }
            | Self::CloseSession { .. }
            | Self::AdvanceTime { .. }
            | Self::OpenClient => Ok(()),
        }
    }

    /// Returns the approximate size in a queue or in the log, in bytes.
    pub fn cost(&self) -> usize {
        64 + match self {
            Self::Put { key, value, .. } => key.len() + value.len(),
            Self::Delete { key, .. } | Self::NextNumber { key } => key.len(),
            Self::Once { command, .. } => command.cost(),
            _ => 0,
        }
    }
}
