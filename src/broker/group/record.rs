//! The records of a group coordinator's log, as Protocol Buffers messages.
//!
//! The records of one step are encoded together and cut into entries. Each begins with a byte that says
//! whether it is the first and the last of them. A step without its last entry was never answered, and is
//! ignored.

use bytes::Bytes;
use prost::Message;

use crate::domain::TransactionId;
use crate::kafka_protocol::Uuid;

const ENTRY_BYTES: usize = 512 << 10;
const FIRST: u8 = 1;
const LAST: u8 = 2;

/// A partition. It names its topic by id, so it is not one of a later topic with the same name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct Slot {
    #[prost(fixed64, tag = "1")]
    high: u64,
    #[prost(fixed64, tag = "2")]
    low: u64,
    #[prost(int32, tag = "3")]
    pub index: i32,
}

impl Slot {
    pub const fn new(topic: Uuid, index: i32) -> Self {
        Self { high: (topic.0 >> 64) as u64, low: topic.0 as u64, index }
    }

    pub const fn topic(self) -> Uuid {
        Uuid((self.high as u128) << 64 | self.low as u128)
    }
}

/// Returns the indexes of sorted partitions for each topic.
pub fn by_topic(slots: &[Slot]) -> Vec<(Uuid, Vec<i32>)> {
    let topics = slots.chunk_by(|one, next| one.topic() == next.topic());
    topics.map(|all| (all[0].topic(), all.iter().map(|slot| slot.index).collect())).collect()
}

/// A topic as a member saw it last.
#[derive(Clone, PartialEq, Message)]
pub struct TopicShape {
    /// The name by which clients know it.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The partition after its last.
    #[prost(message, required, tag = "2")]
    pub end: Slot,
}

/// The topics that a member wants.
#[derive(Clone, PartialEq, Message)]
pub struct Interest {
    /// Sorted.
    #[prost(string, repeated, tag = "1")]
    pub names: Vec<String>,
    /// A regular expression; empty for none.
    #[prost(string, tag = "2")]
    pub pattern: String,
    /// Those of them that exist and that the member may see. Empty in a classic group.
    #[prost(message, repeated, tag = "3")]
    pub topics: Vec<TopicShape>,
}

/// The protocol of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
pub enum Kind {
    /// The group does not exist.
    Absent = 0,
    Classic = 1,
    /// KIP-848. It may have classic members too.
    Consumer = 2,
    /// KIP-932.
    Share = 3,
}

/// The step of a classic group's rebalance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
pub(super) enum Phase {
    Stable = 0,
    /// It waits for its members to join.
    Preparing = 1,
    /// It waits for the leader's assignment.
    Completing = 2,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Header {
    #[prost(enumeration = "Kind", tag = "1")]
    pub(super) kind: i32,
    /// The generation of a classic group.
    #[prost(int32, tag = "2")]
    pub(super) epoch: i32,
    #[prost(enumeration = "Phase", tag = "3")]
    pub(super) phase: i32,
    #[prost(string, tag = "4")]
    pub(super) protocol_type: String,
    /// The chosen protocol or assignor.
    #[prost(string, tag = "5")]
    pub(super) protocol: String,
    #[prost(string, tag = "6")]
    pub(super) leader: String,
    /// The coordinator's wall clock when the last member left, in milliseconds since 1970.
    #[prost(uint64, tag = "7")]
    pub(super) emptied_at: u64,
    /// The topics in which a share group may have subscriptions, sorted.
    #[prost(string, repeated, tag = "8")]
    pub(super) shared_topics: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Protocol {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) metadata: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Member {
    #[prost(string, tag = "1")]
    pub(super) id: String,
    /// Set for a static member.
    #[prost(string, optional, tag = "2")]
    pub(super) instance: Option<String>,
    #[prost(string, tag = "3")]
    pub(super) client_id: String,
    #[prost(string, tag = "4")]
    pub(super) client_host: String,
    #[prost(string, optional, tag = "5")]
    pub(super) rack: Option<String>,
    #[prost(uint32, tag = "6")]
    pub(super) session_millis: u32,
    #[prost(uint32, tag = "7")]
    pub(super) rebalance_millis: u32,
    /// The generation or epoch that it has reached; 0 before the first.
    #[prost(int32, tag = "8")]
    pub(super) epoch: i32,
    #[prost(message, required, tag = "9")]
    pub(super) interest: Interest,
    /// The protocols of a classic member, the preferred one first. Empty for other members.
    #[prost(message, repeated, tag = "10")]
    pub(super) protocols: Vec<Protocol>,
    /// The assignment by the leader of a classic group.
    #[prost(bytes = "bytes", tag = "11")]
    pub(super) assignment: Bytes,
    #[prost(string, optional, tag = "12")]
    pub(super) assignor: Option<String>,
    /// The epoch that it still has if it has missed the last raise.
    #[prost(int32, tag = "13")]
    pub(super) previous_epoch: i32,
    /// The epoch since which it has given up no partition.
    #[prost(int32, tag = "14")]
    pub(super) owns_since: i32,
    /// The partitions that it should have, that it may use, and that it must give up. Sorted.
    #[prost(message, repeated, tag = "15")]
    pub(super) target: Vec<Slot>,
    #[prost(message, repeated, tag = "16")]
    pub(super) assigned: Vec<Slot>,
    #[prost(message, repeated, tag = "17")]
    pub(super) revoking: Vec<Slot>,
    /// True for a classic member from the upgrade of its group until it joins again. It may own anything.
    #[prost(bool, tag = "18")]
    pub(super) is_unreported: bool,
}

impl Member {
    pub(super) const fn is_classic(&self) -> bool {
        !self.protocols.is_empty()
    }

    pub(super) fn metadata(&self, protocol: &str) -> Option<Bytes> {
        self.protocols.iter().find(|one| one.name == protocol).map(|one| one.metadata.clone())
    }
}

/// A committed offset.
#[derive(Clone, PartialEq, Message)]
pub struct Offset {
    #[prost(message, required, tag = "1")]
    pub slot: Slot,
    /// The full name of the topic.
    #[prost(string, tag = "2")]
    pub topic: String,
    /// The next offset to read.
    #[prost(int64, tag = "3")]
    pub offset: i64,
    #[prost(int32, tag = "4")]
    pub leader_epoch: i32,
    #[prost(string, tag = "5")]
    pub metadata: String,
    /// The coordinator's wall clock at the commit, in milliseconds since 1970.
    #[prost(uint64, tag = "6")]
    pub committed_at: u64,
    /// Higher than that of the partition's offsets that had arrived before.
    #[prost(uint64, tag = "7")]
    pub order: u64,
    /// Set while the offset waits for the end of this transaction.
    #[prost(message, optional, tag = "8")]
    pub transaction: Option<TransactionId>,
    /// The time for which its client wants it kept, if that is longer than usual.
    #[prost(uint64, tag = "9")]
    pub kept_millis: u64,
}

/// The changes of one group.
#[derive(PartialEq, Message)]
pub(super) struct Record {
    #[prost(string, tag = "1")]
    pub(super) group: String,
    #[prost(message, optional, tag = "2")]
    pub(super) header: Option<Header>,
    #[prost(message, repeated, tag = "3")]
    pub(super) members: Vec<Member>,
    #[prost(string, repeated, tag = "4")]
    pub(super) removed_members: Vec<String>,
    #[prost(message, repeated, tag = "5")]
    pub(super) offsets: Vec<Offset>,
    /// With partition and transaction only.
    #[prost(message, repeated, tag = "6")]
    pub(super) removed_offsets: Vec<Offset>,
}

/// Returns the entries of a step.
pub(super) fn encode(records: &[Record]) -> Vec<Bytes> {
    let all: Vec<_> = records.iter().map(Message::encode_length_delimited_to_vec).collect();
    let all = all.concat();
    let count = all.len().div_ceil(ENTRY_BYTES);
    let entries = all.chunks(ENTRY_BYTES).enumerate().map(|(place, part)| {
        let flags = u8::from(place == 0) * FIRST + u8::from(place + 1 == count) * LAST;
        Bytes::from([&[flags], part].concat())
    });
    entries.collect()
}

/// The entries of a step that have been read.
#[derive(Default)]
pub(super) struct Decoder(Vec<u8>);

impl Decoder {
    /// Returns the records of the step that ends with this entry, if one does.
    pub(super) fn push(&mut self, entry: &[u8]) -> Result<Vec<Record>, String> {
        let mut records = Vec::new();
        let Some((flags, part)) = entry.split_first() else { return Ok(records) };
        if flags & FIRST != 0 {
            self.0.clear();
        }
        self.0.extend_from_slice(part);
        let mut rest = &self.0[..];
        while flags & LAST != 0 && !rest.is_empty() {
            let record = Record::decode_length_delimited(&mut rest);
            records.push(record.map_err(|error| error.to_string())?);
        }
        Ok(records)
    }
}
