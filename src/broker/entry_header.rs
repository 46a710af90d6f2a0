//! The header that the broker stores in front of the client's payload in each entry. The format
//! level (`src/domain/format_level.rs`) selects the format to write; all formats can be read.
//!
//! ```text
//! formats 3 and 4, and 2 without attributes      format 1: fixed widths, little-endian
//! u8      format                                 0  u8   format
//! u8      flags: bit 0 = the payload is a        1  u8   flags, bit 0 only
//!         batch, bit 1 = attributes follow;      2  u16  length of this header, 40; readers skip unknown
//!         the others are 0                               fields at its end
//! varint  number of messages in the entry        4  u32  number of messages in the entry
//! varint  index of the entry's first message     8  u64  index of the entry's first message
//!         in the topic, from 0
//! varint  broker's wall clock on receipt of     16  u64  broker's wall clock on receipt of the entry, ms
//!         the entry, ms
//! varint  broker's clock less the client's      24  u64  publish time set by the client, ms
//!         publish time, ms, zigzag              32  u64  reserved, 0
//!         with attributes only:
//! varint  their length
//!         the attributes, a Protocol Buffers
//!         message: `EntryAttributes`
//! ```
//! A varint has seven bits per byte, low bits first. The header takes about 14 bytes, and every
//! bookie of the write quorum stores it twice. Kafka offsets, seek by time and lag in time are
//! derived from it.
//!
//! Attributes are added within formats 3 and 4, as fields of `src/domain/entry_attributes.rs`. Those of
//! entries in the older formats are computed from the client's payload when the entry is read.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;
use prost::encoding::{decode_varint, encode_varint};

use crate::domain::{EntryAttributes, FormatLevel, WallTime, unzigzag, zigzag};
use crate::pulsar_protocol::entry_attributes;

const FLAG_BATCH: u8 = 1;
const FLAG_ATTRIBUTES: u8 = 2;
/// The length in format 1.
const FIXED_LENGTH: usize = 40;

/// The decoded header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryHeader {
    /// True if the client's payload is a batch (even of one message).
    pub is_batch: bool,
    /// Messages in the entry, at least 1.
    pub message_count: u32,
    /// The topic-wide index of the entry's first message.
    pub first_index: u64,
    /// The broker's wall clock on receipt of the entry.
    pub broker_time: WallTime,
    /// The publish time set by the client.
    pub publish_time: WallTime,
    pub attributes: EntryAttributes,
}

/// The reason bytes are not a valid entry header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EntryHeaderError {
    /// The header is incomplete: too short, or a varint does not end.
    #[error("{length} bytes do not begin with an entry header")]
    Malformed { length: usize },
    /// The format is not supported by this version.
    #[error("entry header of format {found}, this version reads up to {known}")]
    Format {
        found: u8,
        /// The newest supported format.
        known: u8,
    },
}

impl EntryHeader {
    /// Upper bound of the header's length in bytes.
    pub const LENGTH_MAX: usize = 96;

    /// Writes the stored form (header and payload) to `buffer` and splits it off. Entries written
    /// to the same buffer share its allocation.
    pub fn store_in(
        &self,
        buffer: &mut BytesMut,
        client_bytes: &[u8],
        level: FormatLevel,
    ) -> Bytes {
        buffer.reserve(Self::LENGTH_MAX + client_bytes.len());
        buffer.put_u8(level.stored().entry_header);
        let has_attributes =
            level >= FormatLevel::Three && self.attributes != EntryAttributes::default();
        let flag = |is_set, flag| if is_set { flag } else { 0 };
        buffer.put_u8(flag(self.is_batch, FLAG_BATCH) | flag(has_attributes, FLAG_ATTRIBUTES));
        match level {
            FormatLevel::One => self.put_fixed(buffer),
            _ => self.put_packed(buffer),
        }
        if has_attributes {
            encode_varint(self.attributes.encoded_len() as u64, buffer);
            self.attributes.encode_raw(buffer);
        }
        buffer.put_slice(client_bytes);
        buffer.split().freeze()
    }

    fn put_fixed(&self, buffer: &mut BytesMut) {
        buffer.put_u16_le(FIXED_LENGTH as u16);
        buffer.put_u32_le(self.message_count);
        buffer.put_u64_le(self.first_index);
        buffer.put_u64_le(self.broker_time.0);
        buffer.put_u64_le(self.publish_time.0);
        buffer.put_u64_le(0);
    }

    fn put_packed(&self, buffer: &mut BytesMut) {
        encode_varint(u64::from(self.message_count), buffer);
        encode_varint(self.first_index, buffer);
        encode_varint(self.broker_time.0, buffer);
        let delay = self.broker_time.0.wrapping_sub(self.publish_time.0) as i64;
        encode_varint(zigzag(delay), buffer);
    }

    /// Splits a stored payload into header and client payload. Fails if its format needs a higher
    /// level than `reads_up_to`.
    pub fn split(
        mut stored: Bytes,
        reads_up_to: FormatLevel,
    ) -> Result<(Self, Bytes), EntryHeaderError> {
        let malformed = EntryHeaderError::Malformed { length: stored.len() };
        let mut rest = &stored[..];
        let Ok(found) = rest.try_get_u8() else { return Err(malformed) };
        let fields = match reads_up_to.known(|formats| formats.entry_header == found) {
            Some(FormatLevel::One) => Self::take_fixed(&mut rest),
            Some(_) => Self::take_packed(&mut rest),
            None => {
                let known = reads_up_to.stored().entry_header;
                return Err(EntryHeaderError::Format { found, known });
            }
        };
        let mut header = fields.ok_or(malformed)?;
        stored.advance(stored.len() - rest.len());
        if found < FormatLevel::Three.stored().entry_header {
            header.attributes = entry_attributes(&stored);
        }
        Ok((header, stored))
    }

    fn take_fixed(rest: &mut &[u8]) -> Option<Self> {
        let flags = rest.try_get_u8().ok()?;
        let length = usize::from(rest.try_get_u16_le().ok()?);
        let message_count = rest.try_get_u32_le().ok()?.max(1);
        let mut number = || rest.try_get_u64_le().ok();
        let (first_index, broker_time) = (number()?, number()?);
        let publish_time = number()?;
        // Reserved.
        number()?;
        let unknown = length.checked_sub(FIXED_LENGTH)?;
        *rest = rest.get(unknown..)?;
        Some(Self {
            is_batch: flags & FLAG_BATCH != 0,
            message_count,
            first_index,
            broker_time: WallTime(broker_time),
            publish_time: WallTime(publish_time),
            attributes: EntryAttributes::default(),
        })
    }

    fn take_packed(rest: &mut &[u8]) -> Option<Self> {
        let flags = rest.try_get_u8().ok()?;
        let mut number = || decode_varint(rest).ok();
        let message_count = u32::try_from(number()?).ok()?.max(1);
        let first_index = number()?;
        let broker_time = number()?;
        let delay = unzigzag(number()?);
        let attributes = match flags & FLAG_ATTRIBUTES {
            0 => EntryAttributes::default(),
            _ => EntryAttributes::decode_length_delimited(&mut *rest).ok()?,
        };
        Some(Self {
            is_batch: flags & FLAG_BATCH != 0,
            message_count,
            first_index,
            broker_time: WallTime(broker_time),
            publish_time: WallTime(broker_time.wrapping_sub(delay as u64)),
            attributes,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pulsar_protocol::{encode_entry, inspect_entry, key_hash, proto};

    fn stored_at(level: FormatLevel, header: &EntryHeader, client_bytes: &[u8]) -> Bytes {
        header.store_in(&mut BytesMut::new(), client_bytes, level)
    }

    fn split(stored: &Bytes) -> Result<(EntryHeader, Bytes), EntryHeaderError> {
        EntryHeader::split(stored.clone(), FormatLevel::NEWEST)
    }

    const HEADERS: [(u32, u64, u64, u64); 4] = [
        (7, 41, 1_796_000_000_000, 1_795_999_999_990),
        (1, 0, 1, 2),
        (u32::MAX, u64::MAX, u64::MAX, 0),
        (1, 1, 0, u64::MAX),
    ];

    fn header((message_count, first_index, broker, publish): (u32, u64, u64, u64)) -> EntryHeader {
        EntryHeader {
            is_batch: message_count > 1,
            message_count,
            first_index,
            broker_time: WallTime(broker),
            publish_time: WallTime(publish),
            attributes: EntryAttributes::default(),
        }
    }

    #[test]
    fn each_level_is_read_back_and_what_is_cut_is_refused() {
        for level in FormatLevel::ALL {
            for header in HEADERS.map(header) {
                let stored = stored_at(level, &header, b"client");
                assert_eq!(split(&stored), Ok((header, Bytes::from_static(b"client"))));
                let length = stored.len() - b"client".len();
                assert!(length <= EntryHeader::LENGTH_MAX);
                for cut in 0..length {
                    let malformed = EntryHeaderError::Malformed { length: cut };
                    assert_eq!(split(&stored.slice(..cut)), Err(malformed));
                }
            }
        }
        let endless = Bytes::from([&[2, 0][..], &[0xff; 64][..]].concat());
        let malformed = EntryHeaderError::Malformed { length: endless.len() };
        assert_eq!(split(&endless), Err(malformed));
    }

    /// The exact bytes written by versions before level 2, whose entries still exist.
    #[test]
    fn level_1_is_what_former_versions_wrote_and_read() {
        let written = [
            &[1, 1, 40, 0][..],
            &[7, 0, 0, 0],
            &[41, 0, 0, 0, 0, 0, 0, 0],
            &[0x39, 0x30, 0, 0, 0, 0, 0, 0],
            &[0x31, 0xd4, 0, 0, 0, 0, 0, 0],
            &[0; 8],
            b"client",
        ]
        .concat();
        let header = header((7, 41, 12_345, 54_321));
        assert_eq!(stored_at(FormatLevel::One, &header, b"client"), written);
        let client = Bytes::from_static(b"client");
        assert_eq!(split(&Bytes::from(written.clone())), Ok((header, client.clone())));
        // A longer header: unknown fields at its end are skipped.
        let mut longer = written;
        longer[2] = 43;
        longer.splice(40..40, [9, 9, 9]);
        assert_eq!(split(&Bytes::from(longer.clone())), Ok((header, client)));
        longer[2] = 39;
        assert!(split(&Bytes::from(longer)).is_err());
    }

    #[test]
    fn level_2_has_not_changed() {
        let stored = stored_at(FormatLevel::Two, &header((7, 41, 12_345, 12_340)), b"client");
        assert_eq!(stored, [&[2, 1, 7, 41, 0xb9, 0x60, 10][..], b"client"].concat());
    }

    #[test]
    fn level_3_has_not_changed() {
        let mut header = header((7, 41, 12_345, 12_340));
        let plain = stored_at(FormatLevel::Three, &header, b"client");
        assert_eq!(plain, [&[3, 1, 7, 41, 0xb9, 0x60, 10][..], b"client"].concat());
        header.attributes = EntryAttributes {
            key_hash: Some(0x0403_0201),
            deliver_at: Some(12_345),
            ..EntryAttributes::default()
        };
        let stored = stored_at(FormatLevel::Three, &header, b"client");
        let attributes = [8, 0x0d, 1, 2, 3, 4, 0x10, 0xb9, 0x60];
        let expected = [&[3, 3, 7, 41, 0xb9, 0x60, 10][..], &attributes, b"client"].concat();
        assert_eq!(stored, expected);
        // An attribute of a later version is skipped.
        let mut later = expected;
        later[7] += 2;
        later.splice(16..16, [0x78, 1]);
        assert_eq!(split(&Bytes::from(later)), Ok((header, Bytes::from_static(b"client"))));
    }

    #[test]
    fn attributes_are_the_same_at_every_level() {
        let metadata = proto::MessageMetadata {
            partition_key: Some("a key".to_owned()),
            deliver_at_time: Some(i64::MAX),
            ..proto::MessageMetadata::default()
        };
        let client_bytes = encode_entry(&metadata, b"payload");
        let attributes = inspect_entry(&client_bytes).unwrap().attributes;
        assert_eq!(attributes.deliver_at, Some(i64::MAX as u64));
        assert_eq!(attributes.key_hash, Some(key_hash(b"a key")));
        let header = EntryHeader { attributes, ..header(HEADERS[2]) };
        for level in FormatLevel::ALL {
            let stored = stored_at(level, &header, &client_bytes);
            assert!(stored.len() - client_bytes.len() <= EntryHeader::LENGTH_MAX);
            assert_eq!(split(&stored), Ok((header, client_bytes.clone())));
        }
    }

    #[test]
    fn a_format_that_is_not_known_is_refused_with_both_numbers() {
        let unknown = split(&Bytes::from(vec![9; 64])).unwrap_err();
        assert_eq!(unknown, EntryHeaderError::Format { found: 9, known: 7 });
        let packed = stored_at(FormatLevel::Two, &header(HEADERS[0]), b"client");
        let refused = EntryHeader::split(packed.clone(), FormatLevel::One).unwrap_err();
        assert_eq!(refused.to_string(), "entry header of format 2, this version reads up to 1");
    }
}
