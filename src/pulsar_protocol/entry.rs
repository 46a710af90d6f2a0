//! The entry that follows a SEND or MESSAGE command.
//!
//! ```text
//! [u16 0x0e02, u32 size, BrokerEntryMetadata]   only from broker to client; never sent by Seawall
//! u16 0x0e01
//! u32 CRC-32C of all that follows
//! u32 size of the metadata
//! MessageMetadata
//! payload to the end
//! ```
//! The bytes from `0x0e01` on are stored and delivered unchanged.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{BufMut, Bytes, BytesMut};
use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use super::proto;
use super::sticky_key::key_hash;
use crate::domain::EntryAttributes;
use crate::reached;

const MAGIC_CHECKSUM: u16 = 0x0e01;
const MAGIC_BROKER_ENTRY: u16 = 0x0e02;
/// The offset from the magic to the first byte covered by the checksum.
const CHECKED_FROM: usize = 6;
/// The offset from the magic to the metadata.
const METADATA_FROM: usize = 10;
/// The maximum number of messages that an entry may declare. The messages of a compressed batch
/// cannot be counted, so the declared number is bounded.
pub const ENTRY_MESSAGES_MAX: u32 = 1 << 20;

const PUBLISH_TIME: u32 = 3;
const PROPERTIES: u32 = 4;
const PARTITION_KEY: u32 = 6;
const MESSAGES_IN_BATCH: u32 = 11;
const ENCRYPTION_KEYS: u32 = 13;
const PARTITION_KEY_IS_BASE64: u32 = 17;
const ORDERING_KEY: u32 = 18;
const DELIVER_AT: u32 = 19;
const MARKER_TYPE: u32 = 20;
const MESSAGE_ID: u32 = 26;
const CHUNKS: u32 = 27;
const CHUNK: u32 = 29;

/// The reason an entry cannot be stored or decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EntryError {
    /// The entry is shorter than its header requires.
    #[error("an entry of {length} bytes is cut off")]
    Short { length: usize },
    #[error("checksum is {found:#010x}, computed {computed:#010x}")]
    Checksum { found: u32, computed: u32 },
    /// The metadata is not valid protobuf, or violates a rule.
    #[error("bad message metadata: {0}")]
    Metadata(&'static str),
}

/// The properties of an entry that the broker needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryInfo {
    /// The stored form, which always begins with the magic and a checksum, even if the client sent
    /// none.
    pub stored: Bytes,
    /// The number of messages, at least 1.
    pub message_count: u32,
    /// True if the entry is a batch, possibly of one message.
    pub is_batch: bool,
    /// The client's publish time, ms since 1970.
    pub publish_time: u64,
    pub attributes: EntryAttributes,
}

/// The producer of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryProducer {
    pub name: String,
    /// The producer's id of the first message.
    pub first: u64,
    /// The producer's id of a batch's last message, if the client sent it.
    pub last: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryParts {
    /// The encoded `MessageMetadata`.
    pub metadata: Bytes,
    /// The payload, compressed as the metadata specifies.
    pub payload: Bytes,
}

fn u16_at(bytes: &[u8], offset: usize) -> Option<u16> {
    bytes.get(offset..offset + 2).map(|two| u16::from_be_bytes([two[0], two[1]]))
}

fn u32_at(bytes: &[u8], offset: usize) -> Option<u32> {
    bytes
        .get(offset..offset + 4)
        .map(|four| u32::from_be_bytes([four[0], four[1], four[2], four[3]]))
}

/// Checks an entry sent by a client and returns the properties the broker needs. Allocates only if
/// the client sent no checksum, as old clients may: it is then added, because some consumers reject
/// entries without a checksum.
pub fn inspect_entry(sent: &Bytes) -> Result<EntryInfo, EntryError> {
    let short = EntryError::Short { length: sent.len() };
    let stored = if u16_at(sent, 0) == Some(MAGIC_CHECKSUM) {
        sent.clone()
    } else {
        reached!("pulsar codec: entry without a checksum");
        with_checksum(sent)
    };
    let found = u32_at(&stored, 2).ok_or(short)?;
    let checked = stored.get(CHECKED_FROM..).ok_or(short)?;
    let computed = crc32c::crc32c(checked);
    if found != computed {
        return Err(EntryError::Checksum { found, computed });
    }
    let mut facts = scan_metadata(metadata_of(&stored).ok_or(short)?)?;
    facts.stored = stored;
    Ok(facts)
}

/// Returns the metadata of an entry in its stored form.
fn metadata_of(stored: &[u8]) -> Option<&[u8]> {
    let size = u32_at(stored, CHECKED_FROM)? as usize;
    stored.get(METADATA_FROM..METADATA_FROM.checked_add(size)?)
}

/// Returns the attributes of an entry that was stored without them. Unreadable entries have none.
pub fn entry_attributes(stored: &[u8]) -> EntryAttributes {
    let metadata = metadata_of(stored).filter(|_| u16_at(stored, 0) == Some(MAGIC_CHECKSUM));
    metadata
        .and_then(|metadata| scan_metadata(metadata).ok())
        .map_or_else(EntryAttributes::default, |facts| facts.attributes)
}

fn with_checksum(bare: &[u8]) -> Bytes {
    let mut buffer = BytesMut::with_capacity(CHECKED_FROM + bare.len());
    buffer.put_u16(MAGIC_CHECKSUM);
    buffer.put_u32(crc32c::crc32c(bare));
    buffer.put_slice(bare);
    buffer.freeze()
}

fn scan_metadata(metadata: &[u8]) -> Result<EntryInfo, EntryError> {
    let malformed = |_| EntryError::Metadata("not protobuf");
    let mut facts = EntryInfo {
        stored: Bytes::new(),
        message_count: 1,
        is_batch: false,
        publish_time: 0,
        attributes: EntryAttributes::default(),
    };
    let (mut ordering_key, mut partition_key, mut is_base64) = (None, None, false);
    let (mut message_id, mut chunks, mut chunk) = (None, 0, 0);
    let mut rest = metadata;
    while !rest.is_empty() {
        let (tag, wire_type) = decode_key(&mut rest).map_err(malformed)?;
        if wire_type != WireType::Varint {
            let field = rest;
            skip_field(wire_type, tag, &mut rest, DecodeContext::default()).map_err(malformed)?;
            let field = &field[..field.len() - rest.len()];
            match tag {
                PARTITION_KEY => partition_key = Some(field),
                ORDERING_KEY => ordering_key = Some(field),
                MESSAGE_ID => message_id = Some(field),
                _ => {}
            }
            continue;
        }
        let value = decode_varint(&mut rest).map_err(malformed)?;
        match tag {
            PUBLISH_TIME => facts.publish_time = value,
            MESSAGES_IN_BATCH => {
                facts.is_batch = true;
                // A negative int32 is encoded as a 64-bit number far above the limit.
                facts.message_count = u32::try_from(value)
                    .ok()
                    .filter(|count| *count <= ENTRY_MESSAGES_MAX)
                    .ok_or(EntryError::Metadata("impossible number of messages in a batch"))?
                    .max(1);
            }
            PARTITION_KEY_IS_BASE64 => is_base64 = value != 0,
            DELIVER_AT => facts.attributes.deliver_at = (value as i64 > 0).then_some(value),
            CHUNKS => chunks = value,
            CHUNK => chunk = value,
            MARKER_TYPE => return Err(EntryError::Metadata("a client may not write markers")),
            _ => {}
        }
    }
    if let Some(id) = message_id.filter(|_| chunks > 1) {
        facts.attributes.part_of = Some(key_hash(content(id)));
        facts.attributes.is_first_part = chunk == 0;
        facts.attributes.is_last_part = chunk == chunks - 1;
    }
    facts.attributes.key_hash = match (ordering_key, partition_key) {
        (Some(key), _) => Some(key_hash(content(key))),
        (None, Some(key)) => Some(key_hash(&partition_key_bytes(content(key), is_base64))),
        (None, None) => None,
    };
    Ok(facts)
}

/// Returns the content of a valid length-delimited field without its length.
fn content(field: &[u8]) -> &[u8] {
    let mut content = field;
    let _ = decode_varint(&mut content);
    content
}

/// Returns the bytes of a partition key, which clients with binary keys send as base64.
fn partition_key_bytes(key: &[u8], is_base64: bool) -> Cow<'_, [u8]> {
    let decoded = if is_base64 { STANDARD.decode(key).ok() } else { None };
    decoded.map_or(Cow::Borrowed(key), Cow::Owned)
}

/// Returns the producer that an entry names, or `None` if it is no entry of Pulsar's.
pub fn producer_of_entry(stored: &Bytes) -> Option<EntryProducer> {
    let metadata = proto::MessageMetadata::decode(split_entry(stored).ok()?.metadata).ok()?;
    Some(EntryProducer {
        first: metadata.sequence_id,
        last: metadata.highest_sequence_id,
        name: metadata.producer_name,
    })
}

/// Returns the checksum and the metadata of a stored entry, as one slice. They differ between any two entries.
pub fn entry_seal(stored: &[u8]) -> Option<&[u8]> {
    let length = metadata_of(stored).filter(|_| u16_at(stored, 0) == Some(MAGIC_CHECKSUM))?.len();
    stored.get(2..METADATA_FROM + length)
}

/// Returns a property of a stored entry. The messages of a batch have theirs in its payload.
pub fn property_of_entry<'a>(stored: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let mut properties = texts(metadata_of(stored)?).filter(|(tag, _)| *tag == PROPERTIES);
    properties.find_map(|(_, pair)| {
        let field = |wanted| texts(pair).find(|(tag, _)| *tag == wanted).map(|(_, text)| text);
        field(1).filter(|key| *key == name.as_bytes()).and_then(|_| field(2))
    })
}

/// Returns whether a stored entry has encryption keys. Only their owners could check its payload.
pub fn is_entry_encrypted(stored: &[u8]) -> bool {
    metadata_of(stored)
        .is_some_and(|metadata| texts(metadata).any(|(tag, _)| tag == ENCRYPTION_KEYS))
}

/// Returns the length-delimited fields of a message up to its first error.
fn texts(mut rest: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        loop {
            let (tag, wire_type) = decode_key(&mut rest).ok()?;
            let field = rest;
            skip_field(wire_type, tag, &mut rest, DecodeContext::default()).ok()?;
            if wire_type == WireType::LengthDelimited {
                return Some((tag, content(&field[..field.len() - rest.len()])));
            }
        }
    })
}

/// Splits a delivered entry and verifies its checksum if it has one.
pub fn split_entry(delivered: &Bytes) -> Result<EntryParts, EntryError> {
    let short = EntryError::Short { length: delivered.len() };
    let mut rest = delivered.clone();
    if u16_at(&rest, 0) == Some(MAGIC_BROKER_ENTRY) {
        let size = u32_at(&rest, 2).ok_or(short)? as usize;
        let end = size.checked_add(6).filter(|end| *end <= rest.len()).ok_or(short)?;
        rest = rest.slice(end..);
    }
    if u16_at(&rest, 0) == Some(MAGIC_CHECKSUM) {
        let found = u32_at(&rest, 2).ok_or(short)?;
        rest = rest.slice(CHECKED_FROM..);
        let computed = crc32c::crc32c(&rest);
        if found != computed {
            return Err(EntryError::Checksum { found, computed });
        }
    }
    let size = u32_at(&rest, 0).ok_or(short)? as usize;
    let end = size.checked_add(4).filter(|end| *end <= rest.len()).ok_or(short)?;
    Ok(EntryParts { metadata: rest.slice(4..end), payload: rest.slice(end..) })
}
