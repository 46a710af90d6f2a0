//! Record batches of version 2.
//!
//! ```text
//! i64 base offset, i32 length, i32 leader epoch      not stored: added when the batch is read
//! u8  magic 2, u32 CRC-32C of the rest
//! u16 attributes, i32 last offset delta, i64 base timestamp, i64 max timestamp
//! i64 producer id, i16 producer epoch, i32 base sequence, i32 number of records
//! records, compressed together
//! ```

use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use super::compression::Compression;
use super::field::DecodeError;
use super::record::{Record, Records};

/// The size of a batch without records on the wire.
pub const BATCH_HEADER_BYTES: usize = 61;
const PREFIX_BYTES: usize = 16;
/// Places in the stored form.
const CHECKED_FROM: usize = 5;
const RECORDS_FROM: usize = BATCH_HEADER_BYTES - PREFIX_BYTES;
const MAGIC: u8 = 2;
const CODEC: u16 = 0x07;
const APPEND_TIME: u16 = 0x08;
const TRANSACTIONAL: u16 = 0x10;
const CONTROL: u16 = 0x20;
/// The records of one batch; as many as an entry may have for Pulsar's consumers.
const RECORDS_MAX: u32 = 1 << 20;

/// The reason a batch is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// It may have been damaged on its way.
    #[error("{0}")]
    Corrupt(&'static str),
    #[error("{0}")]
    Invalid(&'static str),
    #[error("the compression codec is not known")]
    Codec,
    #[error("a timestamp is further from the broker's time than the topic allows")]
    Untimely,
    #[error("the batch has too many records, or they are too large when decompressed")]
    TooLarge,
}

impl From<DecodeError> for BatchError {
    fn from(DecodeError(reason): DecodeError) -> Self {
        Self::Invalid(reason)
    }
}

impl From<io::Error> for BatchError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::FileTooLarge => Self::TooLarge,
            _ => Self::Corrupt("the compressed records are malformed"),
        }
    }
}

/// An idempotent producer. A higher epoch of the same id fences the lower ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ProducerEpoch {
    pub id: i64,
    pub epoch: i16,
}

impl ProducerEpoch {
    pub const NONE: Self = Self { id: -1, epoch: -1 };

    /// Returns `None` for the id by which clients say that they have none.
    pub fn given(id: i64, epoch: i16) -> Option<Self> {
        (id >= 0).then_some(Self { id, epoch })
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BatchHeader {
    pub compression: Compression,
    /// True if `max_timestamp` is the broker's time, and counts for all records.
    pub has_append_time: bool,
    pub is_transactional: bool,
    /// True for the end of a transaction, which clients do not pass to applications.
    pub is_control: bool,
    pub last_offset_delta: u32,
    pub base_timestamp: i64,
    pub max_timestamp: i64,
    pub producer: Option<ProducerEpoch>,
    /// The producer's number of the first record.
    pub base_sequence: i32,
    pub count: u32,
}

impl BatchHeader {
    /// Reads the header of the first batch in a record set, without checking the rest.
    pub fn of_set(set: &[u8]) -> Option<Self> {
        Self::of(set.get(PREFIX_BYTES..)?).ok()
    }

    /// Reads the header of a batch in its stored form.
    pub fn of(stored: &[u8]) -> Result<Self, BatchError> {
        if stored.first() != Some(&MAGIC) {
            return Err(BatchError::Invalid("only record batches of version 2 are supported"));
        }
        let rest = stored.get(CHECKED_FROM..RECORDS_FROM);
        let mut rest = rest.ok_or(BatchError::Corrupt("the batch's header is cut off"))?;
        let attributes = rest.get_u16();
        let compression = Compression::ALL.get(usize::from(attributes & CODEC));
        Ok(Self {
            compression: *compression.ok_or(BatchError::Codec)?,
            has_append_time: attributes & APPEND_TIME != 0,
            is_transactional: attributes & TRANSACTIONAL != 0,
            is_control: attributes & CONTROL != 0,
            last_offset_delta: rest.get_u32(),
            base_timestamp: rest.get_i64(),
            max_timestamp: rest.get_i64(),
            producer: ProducerEpoch::given(rest.get_i64(), rest.get_i16()),
            base_sequence: rest.get_i32(),
            count: rest.get_u32(),
        })
    }

    /// Returns the batch with this header and these records, which are compressed already.
    fn seal(self, records: &[u8]) -> Batch {
        let flag = |is_set, flag| if is_set { flag } else { 0 };
        let producer = self.producer.unwrap_or(ProducerEpoch::NONE);
        let mut out = BytesMut::with_capacity(RECORDS_FROM + records.len());
        out.put_u8(MAGIC);
        out.put_u32(0);
        out.put_u16(
            self.compression as u16
                | flag(self.has_append_time, APPEND_TIME)
                | flag(self.is_transactional, TRANSACTIONAL)
                | flag(self.is_control, CONTROL),
        );
        out.put_u32(self.last_offset_delta);
        out.put_i64(self.base_timestamp);
        out.put_i64(self.max_timestamp);
        out.put_i64(producer.id);
        out.put_i16(producer.epoch);
        out.put_i32(self.producer.map_or(-1, |_| self.base_sequence));
        out.put_u32(self.count);
        out.put_slice(records);
        let checksum = crc32c::crc32c(&out[CHECKED_FROM..]);
        out[1..CHECKED_FROM].copy_from_slice(&checksum.to_be_bytes());
        Batch { header: self, stored: out.freeze() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    pub header: BatchHeader,
    /// The batch from its magic byte on.
    pub stored: Bytes,
}

impl Batch {
    pub fn of_stored(stored: Bytes) -> Result<Self, BatchError> {
        Ok(Self { header: BatchHeader::of(&stored)?, stored })
    }

    /// Takes the first batch of a record set and verifies its checksum. Returns it with its base offset.
    pub fn take(set: &mut Bytes) -> Result<(i64, Self), BatchError> {
        let cut_off = BatchError::Invalid("the record set has no complete batch");
        let mut prefix = set.get(..PREFIX_BYTES).ok_or(cut_off)?;
        let (offset, length) = (prefix.get_i64(), prefix.get_u32() as usize + 12);
        if !(PREFIX_BYTES..=set.len()).contains(&length) {
            return Err(cut_off);
        }
        let batch = Self::of_stored(set.split_to(length).split_off(PREFIX_BYTES))?;
        let checksum = crc32c::crc32c(&batch.stored[CHECKED_FROM..]);
        if batch.stored[1..CHECKED_FROM] != checksum.to_be_bytes() {
            return Err(BatchError::Corrupt("the batch's checksum is wrong"));
        }
        Ok((offset, batch))
    }

    /// Checks what a producer sent for one partition, and shows each record to `inspect`. The batch stays as
    /// it is unless its header misstates the time of its records.
    pub fn of_producer(
        mut set: Bytes,
        mut inspect: impl FnMut(&Record<'_>),
    ) -> Result<Self, BatchError> {
        let (_, batch) = Self::take(&mut set)?;
        let header = batch.header;
        let is_numbered = header.producer.map(|one| one.epoch >= 0 && header.base_sequence >= 0);
        let rules = [
            (set.is_empty(), "a partition takes one batch in each request"),
            (!header.is_control, "a client may not write control batches"),
            (is_numbered != Some(false), "the producer's epoch or sequence is negative"),
            (
                is_numbered.is_some() || !header.is_transactional,
                "a transaction needs a producer id",
            ),
            (header.count.checked_sub(1) == Some(header.last_offset_delta), "offsets have gaps"),
        ];
        if let Some((_, broken)) = rules.iter().find(|(holds, _)| !holds) {
            return Err(BatchError::Invalid(broken));
        }
        let (mut count, mut max_timestamp) = (0, i64::MIN);
        for record in (Records { append_time: None, ..batch.records()? }).iter() {
            let record = record?;
            if record.offset_delta != count {
                return Err(BatchError::Invalid("the offsets of the records are not consecutive"));
            }
            if count == RECORDS_MAX {
                return Err(BatchError::TooLarge);
            }
            count += 1;
            max_timestamp = max_timestamp.max(record.timestamp);
            inspect(&record);
        }
        if count != header.count {
            return Err(BatchError::Invalid("the number of records is wrong"));
        }
        Ok(batch.with_time(max_timestamp, false))
    }

    /// Returns the batch with another largest timestamp, which may be the broker's time for all records.
    pub fn with_time(self, max_timestamp: i64, has_append_time: bool) -> Self {
        let header = BatchHeader { max_timestamp, has_append_time, ..self.header };
        if header == self.header { self } else { header.seal(&self.stored[RECORDS_FROM..]) }
    }

    /// Encodes records. Their number and times replace those in `header`.
    pub fn of_records(header: BatchHeader, records: &[Record<'_>]) -> Result<Self, BatchError> {
        let base_timestamp = records.first().map_or(-1, |first| first.timestamp);
        let max_timestamp = records.iter().map(|record| record.timestamp).max().unwrap_or(-1);
        let mut plain = Vec::new();
        records.iter().for_each(|record| record.encode(base_timestamp, &mut plain));
        let count = records.len() as u32;
        let header = BatchHeader { base_timestamp, max_timestamp, count, ..header };
        Ok(header.seal(&header.compression.compress(plain)?))
    }

    /// Returns the end of a transaction. It takes one offset, which clients pass over.
    pub fn marker(commits: bool, timestamp: i64) -> Self {
        // Both begin with their version. The value is the epoch of the coordinator.
        let (key, value) = ([0, 0, 0, u8::from(commits)], [0; 6]);
        let record = Record { key: Some(&key), value: Some(&value), ..Record::default() };
        let mut plain = Vec::new();
        record.encode(0, &mut plain);
        let header = BatchHeader {
            is_transactional: true,
            is_control: true,
            base_timestamp: timestamp,
            max_timestamp: timestamp,
            producer: Some(ProducerEpoch::default()),
            base_sequence: -1,
            count: 1,
            ..BatchHeader::default()
        };
        header.seal(&plain)
    }

    /// Decompresses the records.
    pub fn records(&self) -> Result<Records, BatchError> {
        let header = &self.header;
        Ok(Records {
            plain: header.compression.decompress(self.stored.slice(RECORDS_FROM..))?,
            base_timestamp: header.base_timestamp,
            append_time: header.has_append_time.then_some(header.max_timestamp),
        })
    }

    /// Returns the size on the wire.
    pub fn bytes(&self) -> usize {
        PREFIX_BYTES + self.stored.len()
    }

    /// Appends the batch to a record set.
    pub fn put(&self, base_offset: i64, leader_epoch: i32, set: &mut BytesMut) {
        set.put_i64(base_offset);
        set.put_u32(self.stored.len() as u32 + 4);
        set.put_i32(leader_epoch);
        set.put_slice(&self.stored);
    }
}
