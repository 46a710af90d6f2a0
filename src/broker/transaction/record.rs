//! The records of a coordinator's log, as Protocol Buffers messages. Each says what has changed about
//! one transaction; the records of a transaction together make up its state.

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize};

/// Records in one entry.
const ENTRY_RECORDS: usize = 1000;

/// A topic with messages of a transaction, or a subscription with acknowledgements in it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, prost::Message)]
pub struct Participant {
    /// The full name of the topic.
    #[prost(string, tag = "1")]
    pub topic: String,
    /// The subscription, if this is one.
    #[prost(string, optional, tag = "2")]
    pub subscription: Option<String>,
}

/// A change of one transaction.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Record {
    #[prost(uint64, tag = "1")]
    pub number: u64,
    /// The coordinator's wall clock at the beginning, in milliseconds since 1970.
    #[prost(uint64, optional, tag = "2")]
    pub begun_at: Option<u64>,
    /// The time after which the coordinator aborts the transaction, in milliseconds.
    #[prost(uint64, optional, tag = "3")]
    pub timeout: Option<u64>,
    #[prost(message, repeated, tag = "4")]
    pub joined: Vec<Participant>,
    /// The decision: true if the transaction is committed.
    #[prost(bool, optional, tag = "5")]
    pub commits: Option<bool>,
    /// True once every participant has applied the decision.
    #[prost(bool, tag = "6")]
    pub is_settled: bool,
    /// The role that began the transaction, and that alone may use and end it. Absent if access control
    /// was off.
    #[prost(string, optional, tag = "7")]
    pub owner: Option<String>,
    /// If set, the record is about this transactional id instead. From format level 6 on.
    #[prost(message, optional, tag = "8")]
    pub identity: Option<Identity>,
}

/// The state of one of Kafka's transactional ids.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Identity {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(int64, tag = "2")]
    pub producer_id: i64,
    #[prost(int32, tag = "3")]
    pub epoch: i32,
    /// True if the epoch was raised for the producer that had the one before, not to fence it.
    #[prost(bool, tag = "4")]
    pub is_continued: bool,
    /// The time-out of its transactions, in milliseconds.
    #[prost(uint64, tag = "5")]
    pub timeout: u64,
    /// The transaction that the producer has begun and not ended.
    #[prost(uint64, optional, tag = "6")]
    pub transaction: Option<u64>,
    /// The outcome of the last transaction, until the next one begins.
    #[prost(bool, optional, tag = "7")]
    pub committed: Option<bool>,
    /// The role that alone may use the id, if access control is on.
    #[prost(string, optional, tag = "8")]
    pub owner: Option<String>,
    /// The coordinator's wall clock at the last change, in milliseconds since 1970.
    #[prost(uint64, tag = "9")]
    pub used_at: u64,
    #[prost(bool, tag = "10")]
    pub is_forgotten: bool,
}

/// An entry of the log.
#[derive(Clone, PartialEq, prost::Message)]
struct Records {
    #[prost(message, repeated, tag = "1")]
    records: Vec<Record>,
}

/// Returns the entries with these records.
pub(super) fn encode(records: &[Record]) -> Vec<Bytes> {
    let entry = |records: &[Record]| Records { records: records.to_vec() }.encode_to_vec().into();
    records.chunks(ENTRY_RECORDS).map(entry).collect()
}

/// Returns the records of an entry.
pub(super) fn decode(entry: Bytes) -> Result<Vec<Record>, String> {
    Ok(Records::decode(entry).map_err(|error| error.to_string())?.records)
}
