//! The entries of a bundle's log: the byte [`FORMAT`], then one change in Protocol Buffers. Topics have
//! their names within the namespace. The content of records and values is not interpreted here.

use bytes::{BufMut, Bytes, BytesMut};
use prost::{Enumeration, Message, Oneof};

/// No entry header begins with this byte.
const FORMAT: u8 = 0xb1;
/// The cost of an entry beside its bytes. A weight is the sum of both.
pub(super) const ENTRY_WEIGHT: u64 = 256;

#[derive(Clone, PartialEq, Oneof)]
pub(super) enum Change {
    /// Continues a virtual ledger.
    #[prost(message, tag = "1")]
    Append(Entries),
    /// Stores whole runs of a virtual ledger again, as one run.
    #[prost(message, tag = "2")]
    Copy(Entries),
    /// Replaces the record of a topic, which exists from then on.
    #[prost(message, tag = "3")]
    Record(Record),
    #[prost(message, tag = "4")]
    Put(Value),
    #[prost(message, tag = "5")]
    Add(Value),
    #[prost(message, tag = "6")]
    Remove(Value),
    /// Stores a record or a part of a value again, unless it was replaced meanwhile.
    #[prost(message, tag = "7")]
    Move(Moved),
    /// Begins the import of a topic, and drops what an earlier attempt has left.
    #[prost(string, tag = "8")]
    Import(String),
    #[prost(string, tag = "9")]
    Delete(String),
    #[prost(message, tag = "10")]
    Sleep(Sleep),
    /// Only at the beginning of a segment.
    #[prost(message, tag = "11")]
    Checkpoint(CheckpointPart),
}

#[derive(Clone, PartialEq, Message)]
struct Stored {
    #[prost(oneof = "Change", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11")]
    change: Option<Change>,
}

/// Consecutive entries of a virtual ledger.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Entries {
    #[prost(uint64, tag = "1")]
    pub(super) ledger: u64,
    #[prost(uint32, tag = "2")]
    pub(super) first: u32,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pub(super) payloads: Vec<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Record {
    #[prost(string, tag = "1")]
    pub(super) topic: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) content: Bytes,
    /// The virtual ledgers that it lists, in order. New ones are created, and all others deleted.
    #[prost(uint64, repeated, tag = "3")]
    pub(super) ledgers: Vec<u64>,
    /// The size of all closed ledgers that it lists.
    #[prost(uint64, tag = "4")]
    pub(super) bytes: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Value {
    #[prost(string, tag = "1")]
    pub(super) topic: String,
    #[prost(string, tag = "2")]
    pub(super) name: String,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) content: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Moved {
    #[prost(string, tag = "1")]
    pub(super) topic: String,
    #[prost(message, required, tag = "2")]
    pub(super) from: Place,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) content: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Sleep {
    #[prost(string, tag = "1")]
    pub(super) topic: String,
    #[prost(message, required, tag = "2")]
    pub(super) note: SleepNote,
}

/// The facts about a sleeping topic that spare loading it.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(in crate::broker) struct SleepNote {
    /// The time of its next upkeep, in milliseconds since 1970.
    #[prost(uint64, optional, tag = "1")]
    pub(in crate::broker) due: Option<u64>,
    /// A hash of the policies from which that time follows.
    #[prost(fixed32, tag = "2")]
    pub(in crate::broker) policies: u32,
    /// Unacknowledged entries of all its subscriptions.
    #[prost(uint64, tag = "3")]
    pub(in crate::broker) backlog: u64,
}

/// An entry of the log.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(super) struct Place {
    /// Segments are counted from 0.
    #[prost(uint32, tag = "1")]
    pub(super) segment: u32,
    #[prost(uint32, tag = "2")]
    pub(super) entry: u32,
    /// The size of its content or payloads.
    #[prost(uint32, tag = "3")]
    pub(super) bytes: u32,
}

/// A topic in the table.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Row {
    /// Absent until an import is complete.
    #[prost(message, optional, tag = "1")]
    pub(super) record: Option<Place>,
    /// As in its last [`Record`].
    #[prost(uint64, repeated, tag = "2")]
    pub(super) ledgers: Vec<u64>,
    #[prost(uint64, tag = "3")]
    pub(super) bytes: u64,
    #[prost(message, repeated, tag = "4")]
    pub(super) values: Vec<ValuePlaces>,
    /// Absent if the topic has not fallen asleep since it was last loaded.
    #[prost(message, optional, tag = "5")]
    pub(super) note: Option<SleepNote>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ValuePlaces {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    /// The last put, then the additions.
    #[prost(message, repeated, tag = "2")]
    pub(super) parts: Vec<Place>,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(super) struct ListedSegment {
    #[prost(uint32, tag = "1")]
    pub(super) number: u32,
    #[prost(uint64, tag = "2")]
    pub(super) ledger: u64,
    /// The weight of all its entries, needed or not.
    #[prost(uint64, tag = "3")]
    pub(super) weight: u64,
    #[prost(enumeration = "Tenure", tag = "4")]
    pub(super) tenure: i32,
}

/// The right of a log to one of its segments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
pub(super) enum Tenure {
    Own = 0,
    /// Its own after a split. Other heirs may read it until this one is settled.
    Lent = 1,
    /// It belongs to another heir of a split, and is never deleted from here.
    Borrowed = 2,
}

/// A piece of the bytes of a [`Checkpoint`].
#[derive(Clone, PartialEq, Message)]
pub(super) struct CheckpointPart {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) content: Bytes,
    #[prost(bool, tag = "2")]
    pub(super) is_last: bool,
}

/// The table at the end of the segment before.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Checkpoint {
    #[prost(message, repeated, tag = "1")]
    pub(super) segments: Vec<ListedSegment>,
    /// For each topic the length of its name in two bytes (little-endian), the name, and its [`Row`].
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub(super) rows: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = "3")]
    pub(super) ledgers: Vec<LedgerRuns>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct LedgerRuns {
    #[prost(uint64, tag = "1")]
    pub(super) ledger: u64,
    /// For each run the three numbers of its place, then its end.
    #[prost(uint32, repeated, tag = "2")]
    pub(super) runs: Vec<u32>,
}

impl Entries {
    /// Returns the number after the last entry.
    pub(super) const fn end(&self) -> u32 {
        self.first + self.payloads.len() as u32
    }
}

impl Place {
    pub(super) fn weight(self) -> u64 {
        u64::from(self.bytes) + ENTRY_WEIGHT
    }
}

impl Row {
    /// Returns the places of the record and of all values.
    pub(super) fn places(&mut self) -> impl Iterator<Item = &mut Place> {
        self.record.iter_mut().chain(self.values.iter_mut().flat_map(|value| &mut value.parts))
    }
}

impl Change {
    /// Returns the topic and the content of a record or of a part of a value.
    pub(super) fn content(&self) -> Option<(&str, &Bytes)> {
        match self {
            Self::Record(Record { topic, content, .. })
            | Self::Put(Value { topic, content, .. })
            | Self::Add(Value { topic, content, .. })
            | Self::Move(Moved { topic, content, .. }) => Some((topic, content)),
            _ => None,
        }
    }

    /// Returns the size of its content or payloads.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Append(run) | Self::Copy(run) => run.payloads.iter().map(Bytes::len).sum(),
            _ => self.content().map_or(0, |(_, content)| content.len()),
        }
    }

    pub(super) fn from_entry(entry: &Bytes) -> Result<Self, String> {
        if entry.first() != Some(&FORMAT) {
            return Err(format!("an entry of format {:?}", entry.first()));
        }
        let stored = Stored::decode(entry.slice(1..)).map_err(|error| error.to_string())?;
        stored.change.ok_or_else(|| "an entry of an unknown kind".to_owned())
    }
}

/// Returns the entries of changes. They share one allocation.
pub(super) fn to_entries(changes: &[&Change]) -> Vec<Bytes> {
    let bytes = changes.iter().map(|change| 1 + change.encoded_len()).sum();
    let mut buffer = BytesMut::with_capacity(bytes);
    let entry = |change: &&Change| {
        buffer.put_u8(FORMAT);
        change.encode(&mut buffer);
        buffer.split().freeze()
    };
    changes.iter().map(entry).collect()
}
