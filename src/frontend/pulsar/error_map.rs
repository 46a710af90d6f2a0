//! Maps the broker's errors to Pulsar's codes. Transient errors always become `ServiceNotReady`,
//! which clients retry, while they give up permanently on the busy and not-found codes.

use crate::broker::{AckError, BrokerError, Limited, PublishError};
use crate::pulsar_protocol::proto::ServerError;

/// Returns the code of a failed request.
pub(super) const fn of_broker(error: &BrokerError) -> ServerError {
    match error {
        // Pulsar has no code of their own for missing tenants and namespaces.
        BrokerError::TopicNotFound(_)
        | BrokerError::NamespaceNotFound(_)
        | BrokerError::TenantNotFound(_) => ServerError::TopicNotFound,
        BrokerError::SubscriptionNotFound(_) => ServerError::SubscriptionNotFound,
        BrokerError::InUse(_) | BrokerError::ConsumerBusy(_) => ServerError::ConsumerBusy,
        BrokerError::KeysTaken(..) => ServerError::ConsumerAssignError,
        BrokerError::ProducerBusy(_) => ServerError::ProducerBusy,
        BrokerError::OverQuota { what, .. } => match what {
            Limited::Producers => ServerError::ProducerBusy,
            Limited::Consumers => ServerError::ConsumerBusy,
            Limited::StoredBytes => ServerError::ProducerBlockedQuotaExceededException,
            Limited::Namespaces | Limited::Topics => ServerError::NotAllowedError,
        },
        BrokerError::ProducerFenced(_) => ServerError::ProducerFenced,
        BrokerError::IncompatibleSchema(_) | BrokerError::InvalidSchema(_) => {
            ServerError::IncompatibleSchema
        }
        BrokerError::EncryptionRequired(_) => ServerError::MetadataError,
        BrokerError::Terminated(_) => ServerError::TopicTerminatedError,
        BrokerError::BacklogExceeded { waits: true, .. } => {
            ServerError::ProducerBlockedQuotaExceededError
        }
        // With this code clients fail their pending messages, and go on reconnecting.
        BrokerError::BacklogExceeded { waits: false, .. } | BrokerError::Full(_) => {
            ServerError::ProducerBlockedQuotaExceededException
        }
        BrokerError::TopicExists(_)
        | BrokerError::Exists(_)
        | BrokerError::NotEmpty(_)
        | BrokerError::Invalid(_)
        | BrokerError::NotAllowed(_) => ServerError::NotAllowedError,
        BrokerError::NotServed(_)
        | BrokerError::NotReady(_)
        | BrokerError::Metadata(_)
        | BrokerError::Storage(_) => ServerError::ServiceNotReady,
    }
}

/// Returns the code of a publish that was refused or has an unknown outcome. `None` means that the
/// producer is closed instead: the client then repeats its lookup and all unacknowledged publishes.
pub(super) const fn of_publish(error: &PublishError) -> Option<ServerError> {
    match error {
        PublishError::TopicMoved | PublishError::ProducerClosed => None,
        // After any error of a publish, some clients drop the connection with its consumers and send the
        // message again. So the topic gives the reason when the producer returns.
        PublishError::Full(_) => None,
        PublishError::Terminated => Some(ServerError::TopicTerminatedError),
        PublishError::TooManyPending => Some(ServerError::ServiceNotReady),
        PublishError::TooLarge(_) => Some(ServerError::NotAllowedError),
        PublishError::NotEncrypted => Some(ServerError::MetadataError),
        PublishError::Repeated => Some(ServerError::UnknownError),
        // A duplicate is answered by a receipt, and a producer is closed after its first error. Pulsar's
        // producers use neither expected numbers nor tokens.
        PublishError::WrongNumber { .. }
        | PublishError::StaleToken { .. }
        | PublishError::Duplicate
        | PublishError::OutOfSequence { .. }
        | PublishError::TransactionEnded
        | PublishError::TransactionRefused(_)
        | PublishError::SessionBroken => Some(ServerError::NotAllowedError),
        PublishError::StorageUnavailable | PublishError::OutcomeUnknown(_) => {
            Some(ServerError::PersistenceError)
        }
    }
}

/// Returns the code of an acknowledgement that is not durable.
pub(super) const fn of_ack(error: &AckError) -> ServerError {
    match error {
        AckError::ConsumerClosed => ServerError::ConsumerNotFound,
        AckError::NotAllowed | AckError::BeyondEnd => ServerError::NotAllowedError,
        AckError::Conflict(_) => ServerError::TransactionConflict,
        AckError::OutcomeUnknown(_) => ServerError::ServiceNotReady,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transient_trouble_is_never_final_for_a_client() {
        for error in [
            BrokerError::NotReady(String::new()),
            BrokerError::Metadata(String::new()),
            BrokerError::Storage(String::new()),
        ] {
            assert_eq!(of_broker(&error), ServerError::ServiceNotReady, "{error}");
        }
    }
}
