//! An entry between its arrival and its outcome.

use bytes::Bytes;

use crate::broker::messages::{ProducerKey, Publish, PublishError, PublishOutcome};
use crate::domain::{EntryAttributes, EntryId, Position, WallTime};

/// An entry to append. The machine puts an `EntryHeader` in front of it.
#[derive(Clone, Debug)]
pub struct NewEntry {
    pub producer: ProducerKey,
    pub publish: Publish,
    /// Set if the entry is refused already. It is only queued, so that outcomes keep their order.
    pub refused: Option<PublishError>,
}

/// The outcome of one entry. Outcomes arrive in the order of appending.
#[derive(Clone, Debug)]
pub struct AppendOutcome {
    pub producer: ProducerKey,
    pub messages: u32,
    /// Size of the client's payload.
    pub bytes: u64,
    pub attributes: EntryAttributes,
    pub outcome: PublishOutcome,
}

/// An entry that waits for its outcome.
pub(super) struct Pending {
    /// Without its payload. A refused entry stays queued only so that outcomes keep their order.
    pub(super) entry: NewEntry,
    /// Size of the client's payload.
    pub(super) bytes: u64,
    /// The sequence number. Earlier entries get theirs first, or no later entry is stored either.
    pub(super) number: u64,
    /// The index of the first message.
    pub(super) first_index: u64,
    /// The stored form; empty for a refused entry.
    pub(super) payload: Bytes,
    pub(super) sent: Option<EntryId>,
}

impl Pending {
    pub(super) fn new(mut entry: NewEntry) -> Self {
        let bytes = std::mem::take(&mut entry.publish.client_bytes).len() as u64;
        Self { entry, bytes, number: 0, first_index: 0, payload: Bytes::new(), sent: None }
    }

    /// Returns whether the entry is to be stored, and is not the end of a transaction.
    pub(super) const fn is_message(&self) -> bool {
        self.entry.refused.is_none() && self.entry.publish.attributes.commits.is_none()
    }

    /// Returns the outcome for the producer.
    pub(super) fn outcome(self, result: Result<Position, PublishError>) -> AppendOutcome {
        let NewEntry { producer, publish, .. } = self.entry;
        let outcome = PublishOutcome {
            sequence_id: publish.sequence_id,
            highest_sequence_id: publish.highest_sequence_id,
            number: if result.is_ok() { self.number } else { 0 },
            index: self.first_index,
            appended: None,
            result,
        };
        AppendOutcome {
            producer,
            messages: publish.message_count,
            bytes: self.bytes,
            attributes: publish.attributes,
            outcome,
        }
    }
}

/// The publish times and the end of consecutive entries.
#[derive(Clone, Copy, Debug)]
pub struct Span {
    pub(super) publish_min: WallTime,
    /// Without the ends of transactions.
    pub(super) publish_max: WallTime,
    /// The index after the last message.
    pub(super) end_index: u64,
}

impl Span {
    pub(super) const EMPTY: Self =
        Self { publish_min: WallTime(u64::MAX), publish_max: WallTime(0), end_index: 0 };

    pub(super) fn add(&mut self, next: &Pending) {
        let publish = &next.entry.publish;
        self.publish_min = self.publish_min.min(publish.publish_time);
        if publish.attributes.commits.is_none() {
            self.publish_max = self.publish_max.max(publish.publish_time);
        }
        self.end_index = next.first_index + u64::from(publish.message_count.max(1));
    }
}
