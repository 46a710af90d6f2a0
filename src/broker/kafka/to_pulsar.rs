//! Kafka's record batches for Pulsar's consumers. A batch becomes a batch, and the offset delta of a record
//! its batch index.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};

use crate::kafka_protocol::{Batch, Record};
use crate::pulsar_protocol::proto::{
    CompressionType, KeyValue, MessageMetadata, SingleMessageMetadata,
};
use crate::pulsar_protocol::{compress, encode_entry, put_in_batch};

/// A larger batch is compressed, so that it fits into a frame as it did for its producer.
const PLAIN_BYTES_MAX: usize = 1 << 20;

/// Returns the size of a stored batch's records after decompression.
pub(in crate::broker) fn plain_bytes(stored: &Bytes) -> usize {
    let records = Batch::of_stored(stored.clone()).and_then(|batch| batch.records());
    records.map_or(0, |records| records.bytes())
}

/// Returns the entry for a stored batch whose first record has this offset.
pub(in crate::broker) fn convert(stored: &Bytes, offset: u64) -> Result<Bytes, String> {
    let batch = Batch::of_stored(stored.clone()).map_err(|error| error.to_string())?;
    let records = batch.records().map_err(|error| error.to_string())?;
    let mut plain = BytesMut::with_capacity(records.bytes());
    let gone = SingleMessageMetadata { compacted_out: Some(true), ..Default::default() };
    let (mut next, count) = (0, batch.header.last_offset_delta + 1);
    for record in records.iter() {
        let record = record.map_err(|error| error.to_string())?;
        (next..record.offset_delta).for_each(|_| put_in_batch(&gone, &[], &mut plain));
        next = record.offset_delta + 1;
        put_in_batch(&metadata_of(&record, offset), record.value.unwrap_or_default(), &mut plain);
    }
    (next..count).for_each(|_| put_in_batch(&gone, &[], &mut plain));
    let compression = (plain.len() > PLAIN_BYTES_MAX).then_some(CompressionType::Zstd);
    let metadata = MessageMetadata {
        producer_name: "kafka".to_owned(),
        sequence_id: offset,
        publish_time: u64::try_from(batch.header.max_timestamp).unwrap_or(0),
        num_messages_in_batch: i32::try_from(count).ok(),
        compression: compression.map(Into::into),
        uncompressed_size: u32::try_from(plain.len()).ok(),
        ..MessageMetadata::default()
    };
    Ok(encode_entry(&metadata, &compress(compression.unwrap_or_default(), plain.freeze())?))
}

/// Returns bytes as text, and whether that took base64.
fn text_of(bytes: &[u8]) -> (String, bool) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (text.to_owned(), false),
        Err(_) => (STANDARD.encode(bytes), true),
    }
}

fn metadata_of(record: &Record<'_>, base_offset: u64) -> SingleMessageMetadata {
    // Java's client fails on a repeated name.
    let mut properties = BTreeMap::new();
    for (name, value) in &record.headers {
        let (value, is_base64) = text_of(value.unwrap_or_default());
        let suffix = if is_base64 { ".b64" } else { "" };
        properties.insert(String::from_utf8_lossy(name).into_owned() + suffix, value);
    }
    let (partition_key, is_base64) = record.key.map(text_of).unzip();
    SingleMessageMetadata {
        properties: properties.into_iter().map(|(key, value)| KeyValue { key, value }).collect(),
        partition_key,
        partition_key_b64_encoded: is_base64.filter(|is_base64| *is_base64),
        ordering_key: record.key.map(Bytes::copy_from_slice),
        payload_size: record.value.map_or(0, |value| value.len() as i32),
        null_value: record.value.is_none().then_some(true),
        event_time: u64::try_from(record.timestamp).ok(),
        sequence_id: Some(base_offset + u64::from(record.offset_delta)),
        ..SingleMessageMetadata::default()
    }
}
