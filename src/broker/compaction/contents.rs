//! The keys of the messages in an entry, and entries without some of their messages.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use prost::Message;

use crate::pulsar_protocol::{
    BatchMessages, MAX_MESSAGE_SIZE_DEFAULT, compress, decompress, encode_entry, proto,
    put_in_batch, split_entry,
};
use proto::{CompressionType, MessageMetadata, SingleMessageMetadata};

/// The largest batch that is divided, in bytes. Larger ones are kept whole.
const PLAIN_BYTES_MAX: usize = 4 * MAX_MESSAGE_SIZE_DEFAULT;
/// The most messages of a batch that is divided. Larger ones are kept whole.
const DIVIDED_MAX: u32 = 100_000;

/// The key of a message, and its effect on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Keyed {
    /// Messages without a key are removed.
    pub(super) key: Option<Vec<u8>>,
    /// True for an empty message, which deletes the key.
    pub(super) deletes: bool,
}

/// The messages of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Contents {
    /// A single message. An encrypted batch counts as one.
    Message(Keyed),
    /// A part of a message that is longer than one entry.
    Chunk { key: Option<Vec<u8>>, uuid: String, is_last: bool },
    /// The messages of a batch in order. `None` was removed by an earlier compaction.
    Batch(Vec<Option<Keyed>>),
    /// Not understood; kept as it is.
    Unreadable,
}

impl Contents {
    /// Lets messages that delete their keys count as values. Returns whether there is one.
    pub(super) fn keep_tombstones(&mut self) -> bool {
        let mut has_any = false;
        let mut keep = |keyed: &mut Keyed| has_any |= std::mem::take(&mut keyed.deletes);
        match self {
            Self::Message(keyed) => keep(keyed),
            Self::Batch(messages) => messages.iter_mut().flatten().for_each(keep),
            Self::Chunk { .. } | Self::Unreadable => {}
        }
        has_any
    }

    /// Counts the messages that no earlier compaction removed.
    pub(super) fn count(&self) -> u64 {
        match self {
            Self::Batch(messages) => messages.iter().flatten().count() as u64,
            Self::Message(_) | Self::Chunk { .. } | Self::Unreadable => 1,
        }
    }
}

struct Parts {
    metadata: MessageMetadata,
    payload: Bytes,
}

impl Parts {
    fn of(entry: &Bytes) -> Option<Self> {
        let parts = split_entry(entry).ok()?;
        let metadata = MessageMetadata::decode(parts.metadata).ok()?;
        Some(Self { metadata, payload: parts.payload })
    }

    fn compression(&self) -> Option<CompressionType> {
        CompressionType::try_from(self.metadata.compression.unwrap_or_default()).ok()
    }

    /// Returns the messages of a batch.
    fn messages(&self, count: i32) -> Result<BatchMessages, String> {
        let count = u32::try_from(count).ok().filter(|count| *count <= DIVIDED_MAX);
        let count = count.ok_or_else(|| "too many messages".to_owned())?;
        let compression = self.compression().ok_or_else(|| "unknown compression".to_owned())?;
        let size = self.metadata.uncompressed_size() as usize;
        let plain = decompress(compression, self.payload.clone(), size, PLAIN_BYTES_MAX)?;
        Ok(BatchMessages::new(plain, count))
    }
}

/// Reads the keys of an entry as a client sent it. `decodes` undoes base64, so that keys equal Kafka's.
pub(super) fn contents(entry: &Bytes, decodes: bool) -> Contents {
    let key_of = |text: Option<String>, is_base64: Option<bool>| {
        let encoded = text.as_ref().filter(|_| decodes && is_base64 == Some(true));
        encoded.and_then(|text| STANDARD.decode(text).ok()).or(text.map(String::into_bytes))
    };
    let Some(parts) = Parts::of(entry) else { return Contents::Unreadable };
    let metadata = &parts.metadata;
    if let Some(count) =
        metadata.num_messages_in_batch.filter(|_| metadata.encryption_keys.is_empty())
    {
        let keyed = |message: Result<(SingleMessageMetadata, Bytes), String>| {
            let (single, _) = message?;
            let deletes = single.payload_size <= 0 || single.null_value();
            let is_left = !single.compacted_out();
            let key = key_of(single.partition_key, single.partition_key_b64_encoded);
            Ok(is_left.then_some(Keyed { key, deletes }))
        };
        let messages = parts.messages(count).and_then(|batch| batch.map(keyed).collect());
        return messages.map_or(Contents::Unreadable, Contents::Batch);
    }
    let key = key_of(metadata.partition_key.clone(), metadata.partition_key_b64_encoded);
    let chunks = metadata.num_chunks_from_msg();
    if chunks > 1 {
        let is_last = metadata.chunk_id() == chunks - 1;
        return Contents::Chunk { key, uuid: metadata.uuid().to_owned(), is_last };
    }
    let size = metadata.uncompressed_size.map_or(parts.payload.len(), |size| size as usize);
    Contents::Message(Keyed { key, deletes: metadata.null_value() || size == 0 })
}

/// Returns a batch in which only the messages in `kept` have a content. The others stay as empty
/// marks, so that the ids of the rest do not change.
pub(super) fn without_others(entry: &Bytes, kept: &[bool]) -> Result<Bytes, String> {
    let mut parts = Parts::of(entry).ok_or_else(|| "not an entry".to_owned())?;
    let count = parts.metadata.num_messages_in_batch();
    let gone = SingleMessageMetadata { compacted_out: Some(true), ..Default::default() };
    let mut plain = BytesMut::new();
    for (message, is_kept) in parts.messages(count)?.zip(kept) {
        let (metadata, payload) = message?;
        match is_kept {
            true => put_in_batch(&metadata, &payload, &mut plain),
            false => put_in_batch(&gone, &[], &mut plain),
        }
    }
    let compression = parts.compression().unwrap_or_default();
    parts.metadata.uncompressed_size = u32::try_from(plain.len()).ok();
    Ok(encode_entry(&parts.metadata, &compress(compression, plain.freeze())?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns an entry with one message. No value deletes the key.
    fn message(key: Option<&str>, value: Option<&str>) -> Bytes {
        let metadata = MessageMetadata {
            partition_key: key.map(str::to_owned),
            null_value: value.is_none().then_some(true),
            ..Default::default()
        };
        encode_entry(&metadata, value.unwrap_or_default().as_bytes())
    }

    /// Returns an entry with a batch of keys and values.
    fn batch(compression: CompressionType, messages: &[(&str, &str)]) -> Bytes {
        let mut plain = BytesMut::new();
        for (key, value) in messages {
            let single = SingleMessageMetadata {
                partition_key: (!key.is_empty()).then(|| (*key).to_owned()),
                payload_size: value.len() as i32,
                ..Default::default()
            };
            put_in_batch(&single, value.as_bytes(), &mut plain);
        }
        let metadata = MessageMetadata {
            num_messages_in_batch: Some(messages.len() as i32),
            compression: Some(compression.into()),
            uncompressed_size: Some(plain.len() as u32),
            ..Default::default()
        };
        encode_entry(&metadata, &compress(compression, plain.freeze()).unwrap())
    }

    fn keyed(key: &str, deletes: bool) -> Keyed {
        Keyed { key: (!key.is_empty()).then(|| key.into()), deletes }
    }

    #[test]
    fn an_empty_message_deletes_its_key() {
        let one = |entry| match contents(&entry, false) {
            Contents::Message(keyed) => keyed,
            other => panic!("{other:?}"),
        };
        assert_eq!(one(message(Some("a"), Some("1"))), keyed("a", false));
        assert_eq!(one(message(Some("a"), Some(""))), keyed("a", true));
        assert_eq!(one(message(Some("a"), None)), keyed("a", true));
        assert_eq!(one(message(None, Some("1"))), keyed("", false));
        assert_eq!(contents(&Bytes::from_static(b"7"), false), Contents::Unreadable);
    }

    #[test]
    fn messages_of_a_batch_keep_their_places() {
        for compression in [CompressionType::None, CompressionType::Lz4, CompressionType::Zstd] {
            let whole = batch(compression, &[("a", "1"), ("b", ""), ("", "3"), ("c", "4")]);
            let all = [keyed("a", false), keyed("b", true), keyed("", false), keyed("c", false)];
            assert_eq!(contents(&whole, false), Contents::Batch(all.map(Some).to_vec()));
            let part = without_others(&whole, &[false, false, false, true]).unwrap();
            let expected = vec![None, None, None, Some(keyed("c", false))];
            assert_eq!(contents(&part, false), Contents::Batch(expected));
            let messages = Parts::of(&part).unwrap().messages(4).unwrap();
            let messages: Vec<_> = messages.map(Result::unwrap).collect();
            assert_eq!(&messages[3].1[..], b"4");
        }
    }

    #[test]
    fn an_encrypted_batch_counts_as_one_message() {
        let mut metadata = MessageMetadata {
            num_messages_in_batch: Some(3),
            partition_key: Some("a".to_owned()),
            encryption_keys: vec![proto::EncryptionKeys::default()],
            ..Default::default()
        };
        let entry = encode_entry(&metadata, b"secret");
        assert_eq!(contents(&entry, false), Contents::Message(keyed("a", false)));
        metadata.encryption_keys.clear();
        let entry = encode_entry(&metadata, b"no batch");
        assert_eq!(contents(&entry, false), Contents::Unreadable);
    }
}
