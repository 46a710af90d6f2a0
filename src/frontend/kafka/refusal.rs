//! The broker's errors as Kafka's. A transient error must get a code after which clients retry.

use std::collections::BTreeSet;

use crate::broker::{BrokerError, NumberedError, PublishError};
use crate::kafka_protocol::{BatchError, ErrorCode};

/// Partitions of a request whose refusals have a message, which may be a hundred times their size.
const EXPLAINED_MAX: usize = 1000;

/// A broker as one client reaches it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Node {
    pub(super) id: i32,
    pub(super) host: String,
    pub(super) port: i32,
}

/// The error about one topic or partition.
#[derive(Clone, Debug, Default)]
pub(super) struct Refusal {
    pub(super) code: ErrorCode,
    pub(super) message: Option<String>,
    /// The partition's leader and its epoch, so that the client need not ask for them (KIP-951).
    pub(super) leader: Option<(Node, i32)>,
}

impl Refusal {
    pub(super) fn new(code: ErrorCode, message: impl ToString) -> Self {
        Self { code, message: Some(message.to_string()), leader: None }
    }

    /// Returns the refusal for the partition at this place of a request.
    pub(super) fn at(self, place: usize) -> Self {
        Self { message: self.message.filter(|_| place < EXPLAINED_MAX), ..self }
    }
}

impl From<ErrorCode> for Refusal {
    fn from(code: ErrorCode) -> Self {
        Self { code, ..Self::default() }
    }
}

impl From<BrokerError> for Refusal {
    fn from(error: BrokerError) -> Self {
        let code = match error {
            BrokerError::TopicNotFound(_)
            | BrokerError::NamespaceNotFound(_)
            | BrokerError::TenantNotFound(_) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            BrokerError::TopicExists(_) => ErrorCode::TOPIC_ALREADY_EXISTS,
            BrokerError::NotServed(_)
            | BrokerError::NotReady(_)
            | BrokerError::Metadata(_)
            | BrokerError::Storage(_) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            BrokerError::BacklogExceeded { waits: true, .. } => ErrorCode::NOT_ENOUGH_REPLICAS,
            _ => ErrorCode::POLICY_VIOLATION,
        };
        Self::new(code, error)
    }
}

impl From<NumberedError> for Refusal {
    fn from(error: NumberedError) -> Self {
        let code = match error {
            NumberedError::Trimmed { .. } | NumberedError::BeyondEnd { .. } => {
                ErrorCode::OFFSET_OUT_OF_RANGE
            }
            _ => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        };
        Self::new(code, error)
    }
}

impl From<BatchError> for Refusal {
    fn from(error: BatchError) -> Self {
        let code = match error {
            BatchError::Corrupt(_) => ErrorCode::CORRUPT_MESSAGE,
            BatchError::Invalid(_) => ErrorCode::INVALID_RECORD,
            BatchError::Untimely => ErrorCode::INVALID_TIMESTAMP,
            BatchError::Codec => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
            BatchError::TooLarge => ErrorCode::MESSAGE_TOO_LARGE,
        };
        Self::new(code, error)
    }
}

impl From<PublishError> for Refusal {
    fn from(error: PublishError) -> Self {
        let code = match error {
            PublishError::TopicMoved | PublishError::ProducerClosed => {
                ErrorCode::NOT_LEADER_OR_FOLLOWER
            }
            PublishError::TooManyPending
            | PublishError::StorageUnavailable
            | PublishError::SessionBroken => ErrorCode::NOT_ENOUGH_REPLICAS,
            PublishError::OutcomeUnknown(_) | PublishError::Repeated | PublishError::Duplicate => {
                ErrorCode::REQUEST_TIMED_OUT
            }
            PublishError::TooLarge(_) => ErrorCode::MESSAGE_TOO_LARGE,
            PublishError::OutOfSequence { is_fenced: true } => ErrorCode::INVALID_PRODUCER_EPOCH,
            PublishError::OutOfSequence { .. } => ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
            // The retry asks the coordinator, which knows whether the producer is fenced.
            PublishError::TransactionEnded => ErrorCode::NOT_ENOUGH_REPLICAS,
            PublishError::TransactionRefused(_) => ErrorCode::INVALID_TXN_STATE,
            // After a code that they retry, clients would report only a time-out.
            PublishError::Full(_)
            | PublishError::Terminated
            | PublishError::NotEncrypted
            | PublishError::WrongNumber { .. }
            | PublishError::StaleToken { .. } => ErrorCode::POLICY_VIOLATION,
        };
        Self::new(code, error)
    }
}

/// Replaces PRODUCER_FENCED for a request that does not know it.
pub(super) fn fenced_as_epoch(code: ErrorCode, is_known: bool) -> ErrorCode {
    match code {
        ErrorCode::PRODUCER_FENCED if !is_known => ErrorCode::INVALID_PRODUCER_EPOCH,
        code => code,
    }
}

/// Returns the code and the message for an administrator's request, which has no leader to look for.
pub(super) fn outcome(refusal: Option<Refusal>) -> (ErrorCode, Option<String>) {
    match refusal.unwrap_or_default() {
        Refusal { code: ErrorCode::NOT_LEADER_OR_FOLLOWER, message, .. } => {
            (ErrorCode::REQUEST_TIMED_OUT, message)
        }
        Refusal { code, message, .. } => (code, message),
    }
}

/// The names that a request has more than once.
pub(super) struct Repeats<'a>(BTreeSet<&'a str>);

impl<'a> Repeats<'a> {
    pub(super) fn among(names: &mut dyn Iterator<Item = &'a str>) -> Self {
        let mut seen = BTreeSet::new();
        Self(names.filter(|name| !seen.insert(*name)).collect())
    }

    pub(super) fn check(&self, name: &str) -> Result<(), Refusal> {
        match self.0.contains(name) {
            true => Err(Refusal::new(ErrorCode::INVALID_REQUEST, format!("{name} is named twice"))),
            false => Ok(()),
        }
    }
}
