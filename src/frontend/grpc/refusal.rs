//! Errors of the public services: a gRPC code, a message, and details for programs.
//!
//! | code | when |
//! | --- | --- |
//! | `INVALID_ARGUMENT` | the request breaks a rule |
//! | `NOT_FOUND` | no such stream or ledger |
//! | `UNAUTHENTICATED` | no valid token |
//! | `PERMISSION_DENIED` | the client's role may not do this; the ledger was not created by this API |
//! | `FAILED_PRECONDITION` | another broker serves the stream; the token is stale; the writer is fenced |
//! | `ABORTED` | the expected number is not the next one: read, decide, retry |
//! | `OUT_OF_RANGE` | trimmed, or beyond the end |
//! | `RESOURCE_EXHAUSTED` | a limit of the node was reached; certainly not stored |
//! | `UNAVAILABLE` | temporarily unavailable; certainly not stored |
//! | `UNKNOWN` | a write **may or may not** be stored; used for nothing else |

use tonic::{Code, Status};

use crate::broker::{BrokerError, NumberedError};
use crate::domain::EntryId;
use crate::ledger::{CloseError, CreateError, DeleteError, LedgerReadError, RecoveryError};
use crate::metadata::MetadataError;
use crate::rpc::generated::public::{Failure, Outcome, Reason};
use crate::rpc::status_of_failure;

#[derive(Clone, Debug)]
pub(super) struct Refusal {
    code: Code,
    message: String,
    failure: Box<Failure>,
}

impl Refusal {
    pub(super) fn new(code: Code, reason: Reason, message: impl Into<String>) -> Self {
        let failure = Failure { reason: reason.into(), ..Failure::default() };
        Self { code, message: message.into(), failure: Box::new(failure) }
    }

    pub(super) fn invalid(message: impl Into<String>) -> Self {
        Self::new(Code::InvalidArgument, Reason::Invalid, message)
    }

    /// Returns the error for a request stream that broke or could not be decoded.
    pub(super) fn unreadable(status: &Status) -> Self {
        Self::invalid(format!("the request cannot be read: {}", status.message()))
    }

    pub(super) fn not_found(message: impl Into<String>) -> Self {
        Self::new(Code::NotFound, Reason::NotFound, message)
    }

    pub(super) fn not_ready(message: impl Into<String>) -> Self {
        Self::new(Code::Unavailable, Reason::NotReady, message)
    }

    pub(super) fn limit(message: impl Into<String>) -> Self {
        Self::new(Code::ResourceExhausted, Reason::Limit, message)
    }

    pub(super) fn storage(message: impl Into<String>) -> Self {
        Self::new(Code::Unavailable, Reason::Storage, message)
    }

    /// Returns the error for a write or change whose outcome is unknown.
    pub(super) fn unknown(reason: Reason, message: impl Into<String>) -> Self {
        Self::new(Code::Unknown, reason, message).with(|failure| {
            failure.outcome = Outcome::Unknown.into();
        })
    }

    /// Adds details.
    pub(super) fn with(mut self, add: impl FnOnce(&mut Failure)) -> Self {
        add(&mut self.failure);
        self
    }

    /// Marks the first unanswered write and all later ones as certainly not stored.
    pub(super) fn rejected(self) -> Self {
        self.with(|failure| failure.outcome = Outcome::Rejected.into())
    }

    pub(super) fn last_confirmed(self, entry: EntryId) -> Self {
        self.with(|failure| failure.last_confirmed = Some(entry.0))
    }
}

impl From<Refusal> for Status {
    fn from(refusal: Refusal) -> Self {
        status_of_failure(refusal.code, refusal.message, &refusal.failure)
    }
}

impl From<BrokerError> for Refusal {
    fn from(error: BrokerError) -> Self {
        let message = error.to_string();
        let refusal = match error {
            BrokerError::TopicNotFound(_)
            | BrokerError::SubscriptionNotFound(_)
            | BrokerError::NamespaceNotFound(_)
            | BrokerError::TenantNotFound(_) => Self::not_found(message),
            BrokerError::Invalid(_)
            | BrokerError::NotAllowed(_)
            | BrokerError::TopicExists(_)
            | BrokerError::Exists(_)
            | BrokerError::Terminated(_)
            | BrokerError::EncryptionRequired(_)
            | BrokerError::NotEmpty(_)
            | BrokerError::IncompatibleSchema(_)
            | BrokerError::InvalidSchema(_) => Self::invalid(message),
            BrokerError::InUse(_)
            | BrokerError::ConsumerBusy(_)
            | BrokerError::KeysTaken(..)
            | BrokerError::ProducerBusy(_)
            | BrokerError::ProducerFenced(_)
            | BrokerError::BacklogExceeded { .. }
            | BrokerError::Full(_)
            | BrokerError::OverQuota { .. } => Self::limit(message),
            BrokerError::NotServed(_) | BrokerError::NotReady(_) | BrokerError::Metadata(_) => {
                Self::not_ready(message)
            }
            BrokerError::Storage(_) => Self::storage(message),
        };
        // All of these errors occur before anything is written.
        refusal.rejected()
    }
}

impl From<NumberedError> for Refusal {
    fn from(error: NumberedError) -> Self {
        let message = error.to_string();
        match error {
            NumberedError::Trimmed { first } => {
                Self::new(Code::OutOfRange, Reason::Trimmed, message)
                    .with(|failure| failure.first_number = Some(first))
            }
            NumberedError::BeyondEnd { next } => {
                Self::new(Code::OutOfRange, Reason::BeyondEnd, message)
                    .with(|failure| failure.next_number = Some(next))
            }
            NumberedError::StaleToken { current } => {
                Self::new(Code::FailedPrecondition, Reason::StaleToken, message)
                    .with(|failure| failure.token = Some(current))
                    .rejected()
            }
            NumberedError::HasTransactions => {
                Self::new(Code::FailedPrecondition, Reason::Invalid, message).rejected()
            }
            // A change of the stream's record may have been made. Reads never return this error.
            NumberedError::Ledger(error) => Self::not_ready(error.to_string()),
        }
    }
}

impl From<MetadataError> for Refusal {
    fn from(error: MetadataError) -> Self {
        match error {
            MetadataError::OutcomeUnknown(_) => Self::unknown(Reason::NotReady, error.to_string()),
            _ => Self::not_ready(error.to_string()),
        }
    }
}

impl From<CreateError> for Refusal {
    fn from(error: CreateError) -> Self {
        // A record that is left behind contains nothing and has no writer.
        match error {
            CreateError::Full(_) => Self::limit(error.to_string()).rejected(),
            _ => Self::not_ready(error.to_string()).rejected(),
        }
    }
}

impl From<LedgerReadError> for Refusal {
    fn from(error: LedgerReadError) -> Self {
        let message = error.to_string();
        match error {
            LedgerReadError::NoLedger(_) => Self::not_found(message),
            LedgerReadError::BeyondEnd { last_confirmed, .. } => {
                Self::new(Code::OutOfRange, Reason::BeyondEnd, message)
                    .last_confirmed(last_confirmed)
            }
            LedgerReadError::NoGoodReplica { .. } => Self::storage(message),
            LedgerReadError::Metadata(_) => Self::not_ready(message),
        }
    }
}

impl From<RecoveryError> for Refusal {
    fn from(error: RecoveryError) -> Self {
        let message = error.to_string();
        match error {
            RecoveryError::NoLedger(_) => Self::not_found(message),
            RecoveryError::Undecidable { .. } | RecoveryError::WriteBack { .. } => {
                Self::storage(message)
            }
            RecoveryError::Metadata(_) => Self::not_ready(message),
        }
    }
}

impl From<CloseError> for Refusal {
    fn from(error: CloseError) -> Self {
        let message = error.to_string();
        match error {
            CloseError::InRecovery | CloseError::ClosedElsewhere { .. } => {
                Self::new(Code::FailedPrecondition, Reason::LedgerFenced, message)
            }
            CloseError::Deleted => Self::not_found(message),
            CloseError::Metadata(_) => Self::unknown(Reason::NotReady, message),
        }
    }
}

impl From<DeleteError> for Refusal {
    fn from(error: DeleteError) -> Self {
        let DeleteError::Metadata(error) = error;
        error.into()
    }
}
