//! The history of the Kafka workload. The value of a record is the number of its write, and a committed
//! offset the number of its commit. Times are virtual nanoseconds.

use super::transfer_history::TransferFate;

/// Partitions that producers write to. Pulsar's producer uses the first.
pub const SOURCES: [i32; 2] = [0, 1];
/// Partitions to which transactions copy every record of the sources.
pub const TARGETS: [i32; 2] = [2, 3];
pub const PARTITIONS: i32 = 4;

#[derive(Clone, Debug, Default)]
pub struct Write {
    pub partition: i32,
    /// The writes of one producer are ordered.
    pub producer: u32,
    pub is_acknowledged: bool,
    /// Pulsar's receipts have none.
    pub offset: Option<i64>,
    pub transaction: Option<usize>,
    /// The write that this one copies.
    pub original: Option<usize>,
}

/// The content of one offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slot {
    pub offset: i64,
    pub timestamp: i64,
    /// `None` for a control record.
    pub write: Option<usize>,
}

/// The response to a fetch.
#[derive(Clone, Debug, Default)]
pub struct Read {
    pub partition: i32,
    pub reads_committed: bool,
    pub from: i64,
    pub slots: Vec<Slot>,
    pub broker: String,
    pub leader_epoch: i32,
    pub high_watermark: i64,
}

impl Read {
    /// Returns the offset at which the next fetch continues.
    pub fn next(&self) -> i64 {
        self.slots.last().map_or(self.from, |last| last.offset + 1)
    }
}

/// A partition as read after the run.
#[derive(Debug, Default)]
pub struct FinalLog {
    pub all: Vec<Slot>,
    pub committed: Vec<Slot>,
    pub read_by_pulsar: Vec<usize>,
    /// Timestamps, with the offsets that were found for them.
    pub searches: Vec<(i64, i64)>,
}

/// A partition in the hands of a member of a group.
#[derive(Clone, Debug, Default)]
pub struct Claim {
    pub group: &'static str,
    pub partition: i32,
    pub member: String,
    /// The generation or member epoch of the assignment.
    pub generation: i32,
    pub since: u64,
}

#[derive(Debug)]
pub struct Commit {
    pub claim: Claim,
    pub sent_at: u64,
    /// The time at which a client first knew that it is stored.
    pub known_at: Option<u64>,
    pub is_refused: bool,
}

/// The response to a request for a committed offset.
#[derive(Debug)]
pub struct Resumed {
    pub claim: Claim,
    pub asked_at: u64,
    pub offset: i64,
}

#[derive(Debug, Default)]
pub struct KafkaHistory {
    pub writes: Vec<Write>,
    pub transactions: Vec<TransferFate>,
    pub reads: Vec<Read>,
    pub claims: Vec<Claim>,
    pub commits: Vec<Commit>,
    pub resumed: Vec<Resumed>,
    /// By partition; empty until all are read.
    pub logs: Vec<FinalLog>,
}

impl KafkaHistory {
    /// Returns the number of a new write.
    pub fn add_write(&mut self, write: Write) -> usize {
        self.writes.push(write);
        self.writes.len() - 1
    }

    /// Returns the number of a new transaction.
    pub fn add_transaction(&mut self) -> usize {
        self.transactions.push(TransferFate::NotCommitted);
        self.transactions.len() - 1
    }
}
