//! The records of a batch. All numbers are zigzag varints, and a length of -1 is null.
//!
//! ```text
//! length, u8 attributes, timestamp delta, offset delta, key, value, number of headers, (name, value)…
//! ```

use bytes::Bytes;
use prost::encoding::{decode_varint, encode_varint};

use super::field::DecodeError;
use crate::domain::{unzigzag, zigzag};

/// Headers of one record; a record with more is refused.
const HEADERS_MAX: i64 = 65_536;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record<'a> {
    /// The distance from the batch's base offset. Compaction leaves gaps.
    pub offset_delta: u32,
    /// Milliseconds since 1970; -1 for none.
    pub timestamp: i64,
    pub key: Option<&'a [u8]>,
    /// `None` deletes the key in a compacted topic.
    pub value: Option<&'a [u8]>,
    pub headers: Vec<(&'a [u8], Option<&'a [u8]>)>,
}

/// The decompressed records of a batch.
pub struct Records {
    pub(super) plain: Bytes,
    pub(super) base_timestamp: i64,
    /// The time of all records, if the broker has set it.
    pub(super) append_time: Option<i64>,
}

impl Records {
    /// Returns their size in bytes.
    pub fn bytes(&self) -> usize {
        self.plain.len()
    }

    /// Returns the records in order. Ends after the first error.
    pub fn iter(&self) -> impl Iterator<Item = Result<Record<'_>, DecodeError>> {
        let mut rest = &self.plain[..];
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let record = take_bytes(&mut rest).flatten().and_then(|body| self.decode(body));
            if record.is_none() {
                rest = &[];
            }
            Some(record.ok_or(DecodeError("a record is malformed")))
        })
    }

    fn decode<'a>(&self, body: &'a [u8]) -> Option<Record<'a>> {
        let rest = &mut body.get(1..)?;
        let created = self.base_timestamp.wrapping_add(take_number(rest)?);
        let offset_delta = u32::try_from(take_short(rest)?).ok()?;
        let (key, value) = (take_bytes(rest)?, take_bytes(rest)?);
        let count = take_short(rest).filter(|count| (0..=HEADERS_MAX).contains(count))?;
        let mut headers = Vec::new();
        for _ in 0..count {
            headers.push((take_bytes(rest)??, take_bytes(rest)?));
        }
        let timestamp = self.append_time.unwrap_or(created);
        rest.is_empty().then_some(Record { offset_delta, timestamp, key, value, headers })
    }
}

impl Record<'_> {
    pub(super) fn encode(&self, base_timestamp: i64, out: &mut Vec<u8>) {
        let mut body = vec![0];
        put_number(self.timestamp.wrapping_sub(base_timestamp), &mut body);
        put_number(self.offset_delta.into(), &mut body);
        put_bytes(self.key, &mut body);
        put_bytes(self.value, &mut body);
        put_number(self.headers.len() as i64, &mut body);
        for (name, value) in &self.headers {
            put_bytes(Some(name), &mut body);
            put_bytes(*value, &mut body);
        }
        put_bytes(Some(&body), out);
    }
}

fn take_number(rest: &mut &[u8]) -> Option<i64> {
    decode_varint(rest).ok().map(unzigzag)
}

/// Takes a number of 32 bits. Java's consumers fail on one that is padded to more than five bytes.
fn take_short(rest: &mut &[u8]) -> Option<i64> {
    let before = rest.len();
    take_number(rest).filter(|_| before - rest.len() <= 5)
}

/// Returns `Some(None)` for null, and `None` for malformed input.
fn take_bytes<'a>(rest: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    match take_short(rest)? {
        -1 => Some(None),
        length => rest.split_off(..usize::try_from(length).ok()?).map(Some),
    }
}

fn put_number(number: i64, out: &mut Vec<u8>) {
    encode_varint(zigzag(number), out);
}

fn put_bytes(bytes: Option<&[u8]>, out: &mut Vec<u8>) {
    put_number(bytes.map_or(-1, |bytes| bytes.len() as i64), out);
    out.extend_from_slice(bytes.unwrap_or_default());
}
