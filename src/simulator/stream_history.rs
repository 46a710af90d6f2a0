//! The history of one stream as its clients recorded it.

/// Outcome of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamFate {
    /// Stored under this number.
    Committed(u64),
    /// Definitely not stored.
    Rejected,
    Unknown,
}

/// A record that a client tried to append.
#[derive(Clone, Copy, Debug)]
pub struct StreamAppend {
    /// The record's payload, unique in the run.
    pub record: u64,
    /// The number that it had to get, if the client cared.
    pub expected: Option<u64>,
    /// The fencing token of the writer.
    pub token: Option<u64>,
    /// Virtual time of the request, nanoseconds.
    pub asked_at: u64,
    /// Virtual time of the number's arrival; 0 if none arrived.
    pub answered_at: u64,
    pub fate: StreamFate,
}

#[derive(Debug, Default)]
pub struct StreamHistory {
    pub appends: Vec<StreamAppend>,
    /// Tokens that the stream accepted, with the virtual time of the answer.
    pub tokens: Vec<(u64, u64)>,
    /// First numbers of confirmed trims, each after the virtual time of the answer.
    pub trims: Vec<(u64, u64)>,
    /// The highest first number of any trim, confirmed or not.
    pub trim_asked_max: u64,
    /// Numbers and records as read after the run.
    pub log: Option<Vec<(u64, u64)>>,
    /// Virtual time when that read began, nanoseconds.
    pub read_at: u64,
    /// The first number that the stream said to keep at that time.
    pub first_number: u64,
    last_record: u64,
}

impl StreamHistory {
    /// Returns a record that was never appended.
    pub fn new_record(&mut self) -> u64 {
        self.last_record += 1;
        self.last_record
    }
}
