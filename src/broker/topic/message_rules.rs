//! The rules that policies set for each message: its size, and encryption. Topics check them, so no front
//! end can bypass them.

use super::producers::Producers;
use crate::broker::error::BrokerError;
use crate::broker::messages::{CloseReason, ProducerOptions, Publish, PublishError};
use crate::broker::policies::Policies;
use crate::broker::transaction::is_internal;
use crate::domain::TopicName;
use crate::pulsar_protocol::is_entry_encrypted;

/// The rules of one topic.
pub(super) struct MessageRules<'a> {
    topic: &'a TopicName,
    bytes_max: Option<u32>,
    needs_encryption: bool,
}

impl<'a> MessageRules<'a> {
    /// Returns the rules of a topic. The records of transaction coordinators have none.
    pub(super) fn of(policies: &Policies, topic: &'a TopicName) -> Self {
        Self {
            topic,
            bytes_max: policies.message_bytes_max.filter(|max| *max > 0 && !is_internal(topic)),
            needs_encryption: policies.encryption_required == Some(true) && !is_internal(topic),
        }
    }

    /// Fails if the producer has to encrypt and does not.
    pub(super) fn check_producer(&self, options: &ProducerOptions) -> Result<(), BrokerError> {
        if self.needs_encryption && !options.encrypts {
            return Err(BrokerError::EncryptionRequired(self.topic.clone()));
        }
        Ok(())
    }

    /// Closes the producers that may no longer join. They return and are refused with the reason.
    pub(super) fn dismiss_refused(&self, producers: &mut Producers) {
        let is_refused = |options: &ProducerOptions| self.check_producer(options).is_err();
        producers.dismiss_if(is_refused, &CloseReason::TopicMoved);
    }

    /// Returns the place of the first entry that breaks a rule, and the reason. Without rules it looks at
    /// no entry.
    pub(super) fn first_refused(&self, entries: &[Publish]) -> Option<(usize, PublishError)> {
        if self.bytes_max.is_none() && !self.needs_encryption {
            return None;
        }
        entries.iter().enumerate().find_map(|(place, entry)| Some((place, self.refusal(entry)?)))
    }

    fn refusal(&self, entry: &Publish) -> Option<PublishError> {
        if self.needs_encryption && !is_entry_encrypted(&entry.client_bytes) {
            return Some(PublishError::NotEncrypted);
        }
        // Clients cut chunks by the broker's limit: they do not know the topic's.
        let max = self.bytes_max.filter(|_| entry.attributes.part_of.is_none())?;
        (entry.client_bytes.len() > max as usize).then_some(PublishError::TooLarge(max))
    }
}
