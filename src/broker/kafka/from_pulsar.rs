//! Pulsar's entries for Kafka's consumers.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use prost::Message;

use crate::kafka_protocol::{Batch, BatchHeader, Compression, Record};
use crate::pulsar_protocol::proto::{CompressionType, MessageMetadata, SingleMessageMetadata};
use crate::pulsar_protocol::{BatchMessages, decompress, split_entry};

/// The largest payload that is converted, after its chunks are joined and decompressed.
const PLAIN_BYTES_MAX: usize = 32 << 20;
/// The most messages of a batch that is converted.
const MESSAGES_MAX: u32 = 100_000;
const SCHEMA_VERSION: &[u8] = b"pulsar.schema.version";

/// An entry, or the last chunks of a message.
pub(super) struct Parts {
    metadata: MessageMetadata,
    /// The payloads of the chunks, the last one first.
    payloads: Vec<Bytes>,
    bytes: usize,
}

impl Parts {
    pub(super) fn of(entry: &Bytes) -> Result<Self, String> {
        let parts = split_entry(entry).map_err(|error| error.to_string())?;
        let metadata =
            MessageMetadata::decode(parts.metadata).map_err(|error| error.to_string())?;
        Ok(Self { metadata, bytes: parts.payload.len(), payloads: vec![parts.payload] })
    }

    /// Returns the size of the payload after decompression, as its producer states it.
    pub(super) fn plain_bytes(&self) -> usize {
        self.bytes.max(self.metadata.uncompressed_size() as usize)
    }

    fn missing_chunks(&self) -> i64 {
        i64::from(self.metadata.num_chunks_from_msg()) - self.payloads.len() as i64
    }

    pub(super) fn wants_chunks(&self) -> bool {
        self.missing_chunks() > 0 && self.bytes <= PLAIN_BYTES_MAX
    }

    /// Adds an earlier entry if it is the chunk before those present. Producers may repeat chunks.
    pub(super) fn offer(&mut self, entry: &Bytes) {
        if let Ok(chunk) = Self::of(entry)
            && chunk.metadata.uuid == self.metadata.uuid
            && i64::from(chunk.metadata.chunk_id()) == self.missing_chunks() - 1
        {
            self.bytes += chunk.bytes;
            self.payloads.extend(chunk.payloads);
        }
    }

    fn plain(&self) -> Result<Bytes, String> {
        if !self.metadata.encryption_keys.is_empty() {
            return Err("it is encrypted".to_owned());
        }
        if self.missing_chunks() > 0 {
            return Err("its chunks are incomplete or too large".to_owned());
        }
        let mut joined = BytesMut::with_capacity(self.bytes);
        self.payloads.iter().rev().for_each(|payload| joined.extend_from_slice(payload));
        let size = self.metadata.uncompressed_size() as usize;
        decompress(self.metadata.compression(), joined.freeze(), size, PLAIN_BYTES_MAX)
    }

    /// Returns the batch for an entry that takes `count` offsets.
    pub(super) fn convert(self, count: u32) -> Result<Batch, String> {
        let (plain, whole) = (self.plain()?, &self.metadata);
        let mut messages = match whole.num_messages_in_batch {
            Some(_) if count > MESSAGES_MAX => return Err("it has too many messages".to_owned()),
            Some(_) => BatchMessages::new(plain, count).collect::<Result<Vec<_>, _>>()?,
            None => vec![(single(whole), plain)],
        };
        let keys: Vec<_> = messages.iter_mut().map(|(metadata, _)| take_key(metadata)).collect();
        // It is repeated in every record, so only the eight bytes that a broker hands out are passed on.
        let schema = whole.schema_version.as_deref().filter(|version| version.len() == 8);
        let mut records = Vec::with_capacity(messages.len());
        for ((offset_delta, key), (metadata, payload)) in (0..).zip(&keys).zip(&messages) {
            if metadata.compacted_out() {
                continue;
            }
            let time = metadata.event_time.filter(|time| *time > 0).unwrap_or(whole.publish_time);
            let properties = metadata.properties.iter();
            let headers = properties.map(|pair| (pair.key.as_bytes(), Some(pair.value.as_bytes())));
            records.push(Record {
                offset_delta,
                timestamp: i64::try_from(time).unwrap_or(i64::MAX),
                key: key.as_deref(),
                value: (!metadata.null_value()).then_some(payload),
                headers: headers.chain(schema.map(|_| (SCHEMA_VERSION, schema))).collect(),
            });
        }
        // Gzip is the one codec that every client has without a further package.
        let is_plain = whole.compression() == CompressionType::None;
        let compression = if is_plain { Compression::None } else { Compression::Gzip };
        let header =
            BatchHeader { compression, last_offset_delta: count - 1, ..Default::default() };
        Batch::of_records(header, &records).map_err(|error| error.to_string())
    }
}

fn single(whole: &MessageMetadata) -> SingleMessageMetadata {
    SingleMessageMetadata {
        properties: whole.properties.clone(),
        partition_key: whole.partition_key.clone(),
        partition_key_b64_encoded: whole.partition_key_b64_encoded,
        ordering_key: whole.ordering_key.clone(),
        event_time: whole.event_time,
        null_value: whole.null_value,
        ..SingleMessageMetadata::default()
    }
}

fn take_key(metadata: &mut SingleMessageMetadata) -> Option<Bytes> {
    metadata.ordering_key.take().or_else(|| {
        let key = metadata.partition_key.take()?;
        let decoded = metadata.partition_key_b64_encoded().then(|| STANDARD.decode(&key).ok());
        Some(decoded.flatten().unwrap_or_else(|| key.into_bytes()).into())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::kafka::to_pulsar;

    #[test]
    fn records_survive_both_conversions() {
        let record = |offset_delta, key, value| Record {
            offset_delta,
            timestamp: 1000 + i64::from(offset_delta),
            key,
            value,
            headers: vec![(b"name", Some(b"value"))],
        };
        let large = vec![7; 2 << 20];
        let records = [
            record(1, Some(&b"\xff"[..]), None),
            record(2, None, Some(&b""[..])),
            record(4, Some(b""), Some(&large)),
        ];
        let header = BatchHeader { last_offset_delta: 5, ..BatchHeader::default() };
        let batch = Batch::of_records(header, &records).unwrap();
        let entry = to_pulsar::convert(&batch.stored, 40).unwrap();
        let back = Parts::of(&entry).unwrap().convert(6).unwrap().records().unwrap();
        assert!(back.iter().map(Result::unwrap).eq(records));
    }
}
