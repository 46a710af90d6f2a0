//! Errors of the client, which distinguish "not done" from "possibly done".

use crate::pulsar_protocol::proto::ServerError;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// No connection could be made, so nothing was done.
    #[error("cannot connect to {address}: {reason}")]
    Connect {
        /// The last address tried.
        address: String,
        reason: String,
    },
    /// The connection broke during the operation, so its outcome is unknown.
    #[error("disconnected: {0}")]
    Disconnected(String),
    /// The deadline passed without a response, so the outcome is unknown.
    #[error("{operation} was not answered in time")]
    Elapsed { operation: &'static str },
    /// The broker refused the request.
    #[error("{code:?}: {message}")]
    Refused { code: ServerError, message: String },
    #[error("the broker broke the protocol: {0}")]
    Protocol(String),
    #[error("cannot read a message: {0}")]
    Unreadable(String),
    #[error("invalid: {0}")]
    Invalid(String),
    /// The client, producer or consumer was closed before.
    #[error("closed")]
    Closed,
}

impl ClientError {
    /// Returns whether the topic takes only encrypted messages, which this client cannot send. Pulsar has
    /// no code of its own for it.
    pub fn needs_encryption(&self) -> bool {
        matches!(self, Self::Refused { message, .. } if message.starts_with("Encryption is required"))
    }

    /// Returns whether the broker asked for a retry.
    pub fn is_not_ready(&self) -> bool {
        matches!(
            self,
            Self::Refused { code: ServerError::ServiceNotReady | ServerError::MetadataError, .. }
        ) && !self.needs_encryption()
    }

    /// Returns whether a quota is exceeded or storage is full.
    pub const fn is_over_quota(&self) -> bool {
        matches!(
            self,
            Self::Refused { code: ServerError::ProducerBlockedQuotaExceededException, .. }
        )
    }

    /// Returns whether a retry may succeed.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Connect { .. } | Self::Disconnected(_) | Self::Elapsed { .. } => true,
            Self::Refused { .. } if self.needs_encryption() => false,
            Self::Refused { code, .. } => matches!(
                code,
                ServerError::ServiceNotReady
                    | ServerError::MetadataError
                    | ServerError::PersistenceError
                    | ServerError::UnknownError
                    | ServerError::ProducerBusy
                    | ServerError::ConsumerBusy
                    | ServerError::TooManyRequests
            ),
            _ => false,
        }
    }
}

/// The reason a message got no receipt.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// Certainly not stored by this send.
    #[error("rejected: {0}")]
    Rejected(ClientError),
    /// The message may or may not be stored.
    #[error("outcome unknown: {0}")]
    Unknown(String),
    /// For example, the broker sent receipts out of order.
    #[error("the broker broke the protocol: {0}")]
    Violation(String),
}
