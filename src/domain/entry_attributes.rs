//! Attributes by which the broker decides about an entry.

use super::TransactionId;

/// Attributes of an entry, taken from the client's payload when it is published, because the broker
/// does not read payloads. Entry headers of format 3 store them as this Protocol Buffers message.
///
/// To add an attribute, add an optional field with the next tag, and set it where payloads are read
/// (`inspect_entry` in `src/pulsar_protocol/entry.rs`). The format stays the same: versions that do
/// not know the attribute skip it, and entries without it cost nothing.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct EntryAttributes {
    /// The hash of the key by which Key_Shared subscriptions keep messages in order.
    #[prost(fixed32, optional, tag = "1")]
    pub key_hash: Option<u32>,
    /// The time before which Shared and Key_Shared subscriptions must not deliver the entry, in
    /// milliseconds since 1970.
    #[prost(uint64, optional, tag = "2")]
    pub deliver_at: Option<u64>,
    /// Set if the entry is a part of a message (a chunk): the hash of the message's id.
    #[prost(fixed32, optional, tag = "3")]
    pub part_of: Option<u32>,
    #[prost(bool, tag = "4")]
    pub is_first_part: bool,
    #[prost(bool, tag = "5")]
    pub is_last_part: bool,
    /// The transaction that the entry belongs to.
    #[prost(message, optional, tag = "6")]
    pub transaction: Option<TransactionId>,
    /// Set if the entry is no message but the end of its transaction in this topic: true if the
    /// transaction is committed.
    #[prost(bool, optional, tag = "7")]
    pub commits: Option<bool>,
    /// True if the payload is a record batch of Kafka's, not an entry of Pulsar's. From format level 6 on.
    #[prost(bool, tag = "8")]
    pub is_kafka: bool,
}

impl EntryAttributes {
    /// Returns whether the entry leaves its message incomplete.
    pub fn is_partial(&self) -> bool {
        self.part_of.is_some() && !self.is_last_part
    }
}
