//! Encoding of frames. Receipts and message headers are encoded by hand: they are sent hundreds of
//! thousands of times a second, and their generated types allocate.

use bytes::{BufMut, Bytes, BytesMut};
use prost::Message;
use prost::encoding::encoded_len_varint;

use super::command::Command;
use super::proto;
use crate::domain::Position;

const MAGIC_CHECKSUM: u16 = 0x0e01;
const SEND_RECEIPT: u8 = 7;
const MESSAGE: u8 = 9;
/// Room for the sizes of a frame and ten fields of up to eleven bytes.
const FIELDS_BYTES_MAX: usize = 128;

/// Appends the frame of a command without payload.
pub fn encode_command(command: &Command, buffer: &mut BytesMut) {
    let size = command.encoded_length();
    buffer.reserve(8 + size);
    buffer.put_u32(size as u32 + 4);
    buffer.put_u32(size as u32);
    command.encode(buffer);
}

/// Appends the frame of a command with an entry made by [`encode_entry`].
pub fn encode_payload_command(command: &Command, entry: &[u8], buffer: &mut BytesMut) {
    let size = command.encoded_length();
    buffer.reserve(8 + size + entry.len());
    buffer.put_u32((size + 4 + entry.len()) as u32);
    buffer.put_u32(size as u32);
    command.encode(buffer);
    buffer.put_slice(entry);
}

/// Returns an entry with its checksum.
pub fn encode_entry(metadata: &proto::MessageMetadata, payload: &[u8]) -> Bytes {
    let size = metadata.encoded_len();
    let mut buffer = BytesMut::with_capacity(10 + size + payload.len());
    buffer.put_u16(MAGIC_CHECKSUM);
    buffer.put_u32(0);
    buffer.put_u32(size as u32);
    metadata.encode_raw(&mut buffer);
    buffer.put_slice(payload);
    let checksum = crc32c::crc32c(&buffer[6..]);
    buffer[2..6].copy_from_slice(&checksum.to_be_bytes());
    buffer.freeze()
}

fn number_length(value: u64) -> usize {
    1 + encoded_len_varint(value)
}

fn message_id_length(position: Position, partition: Option<u32>) -> usize {
    number_length(position.ledger.0)
        + number_length(position.entry.0 as u64)
        + partition.map_or(0, |partition| number_length(u64::from(partition)))
}

/// Encoded fields on the stack. A buffer would check its capacity for each byte.
struct Fields {
    bytes: [u8; FIELDS_BYTES_MAX],
    length: usize,
}

impl Fields {
    const fn new() -> Self {
        Self { bytes: [0; FIELDS_BYTES_MAX], length: 0 }
    }

    /// Begins with the envelope of a command with a number below 16, a body of `body` bytes, and
    /// `payload` bytes after it.
    fn envelope(number: u8, body: usize, payload: usize) -> Self {
        let size = 3 + encoded_len_varint(body as u64) + body;
        let mut fields = Self { length: 8, ..Self::new() };
        fields.bytes[..4].copy_from_slice(&((4 + size + payload) as u32).to_be_bytes());
        fields.bytes[4..8].copy_from_slice(&(size as u32).to_be_bytes());
        fields.number(1, number.into());
        fields.nested(number, body);
        fields
    }

    /// Appends a tag of one byte and a varint.
    #[inline]
    fn put(&mut self, tag: u8, mut value: u64) {
        self.bytes[self.length] = tag;
        let mut at = self.length + 1;
        while value >= 0x80 {
            self.bytes[at] = value as u8 | 0x80;
            (at, value) = (at + 1, value >> 7);
        }
        self.bytes[at] = value as u8;
        self.length = at + 1;
    }

    /// Appends field `field` (below 16) with a varint value.
    fn number(&mut self, field: u8, value: u64) {
        self.put(field << 3, value);
    }

    /// Begins field `field` (below 16) with a message of `length` bytes.
    fn nested(&mut self, field: u8, length: usize) {
        self.put(field << 3 | 2, length as u64);
    }

    fn message_id(&mut self, position: Position, partition: Option<u32>) {
        self.number(1, position.ledger.0);
        self.number(2, position.entry.0 as u64);
        if let Some(partition) = partition {
            self.number(3, u64::from(partition));
        }
    }

    /// Moves the fields to the end of a buffer.
    fn flush(&mut self, buffer: &mut BytesMut) {
        buffer.extend_from_slice(&self.bytes[..std::mem::take(&mut self.length)]);
    }
}

/// Appends a SEND_RECEIPT. The partition is omitted; clients add it themselves.
pub fn encode_send_receipt(
    producer_id: u64,
    sequence_id: u64,
    highest_sequence_id: Option<u64>,
    position: Position,
    buffer: &mut BytesMut,
) {
    let id = message_id_length(position, None);
    let body = number_length(producer_id)
        + number_length(sequence_id)
        + number_length(id as u64)
        + id
        + highest_sequence_id.map_or(0, number_length);
    let mut fields = Fields::envelope(SEND_RECEIPT, body, 0);
    fields.number(1, producer_id);
    fields.number(2, sequence_id);
    fields.nested(3, id);
    fields.message_id(position, None);
    if let Some(highest) = highest_sequence_id {
        fields.number(4, highest);
    }
    fields.flush(buffer);
}

/// The header fields of a MESSAGE.
#[derive(Clone, Copy, Debug)]
pub struct MessageHead<'a> {
    pub consumer_id: u64,
    pub position: Position,
    /// The partition index if the topic is a partition.
    pub partition: Option<u32>,
    pub redelivery_count: u32,
    /// A bit set in which 1 means not yet acknowledged.
    pub ack_set: &'a [u64],
    pub consumer_epoch: Option<u64>,
}

/// Appends a MESSAGE frame up to the entry, which the caller must append directly behind it.
pub fn encode_message_head(head: &MessageHead<'_>, entry_length: usize, buffer: &mut BytesMut) {
    let id = message_id_length(head.position, head.partition);
    let body = number_length(head.consumer_id)
        + number_length(id as u64)
        + id
        + if head.redelivery_count > 0 {
            number_length(u64::from(head.redelivery_count))
        } else {
            0
        }
        + head.ack_set.iter().map(|word| number_length(*word)).sum::<usize>()
        + head.consumer_epoch.map_or(0, number_length);
    let mut fields = Fields::envelope(MESSAGE, body, entry_length);
    fields.number(1, head.consumer_id);
    fields.nested(2, id);
    fields.message_id(head.position, head.partition);
    if head.redelivery_count > 0 {
        fields.number(3, u64::from(head.redelivery_count));
    }
    for word in head.ack_set {
        fields.flush(buffer);
        fields.number(4, *word);
    }
    if let Some(epoch) = head.consumer_epoch {
        fields.number(5, epoch);
    }
    fields.flush(buffer);
}
