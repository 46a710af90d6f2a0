//! The keys in one of Kafka's batches, and batches without some of their records.

use bytes::Bytes;

use super::contents::{Contents, Keyed};
use crate::kafka_protocol::{Batch, BatchError};

/// Reads the keys by offset. Unlike in Pulsar, an empty value is a value.
pub(super) fn contents(stored: &Bytes) -> Result<Contents, BatchError> {
    let batch = Batch::of_stored(stored.clone())?;
    let mut keys = vec![None; batch.header.last_offset_delta as usize + 1];
    for record in batch.records()?.iter() {
        let record = record?;
        let place = keys
            .get_mut(record.offset_delta as usize)
            .ok_or(BatchError::Invalid("an offset is too high"))?;
        *place =
            Some(Keyed { key: record.key.map(<[u8]>::to_vec), deletes: record.value.is_none() });
    }
    Ok(Contents::Batch(keys))
}

/// Returns a batch with the records in `kept`. They keep their offsets, and the batch its range of them.
pub(super) fn without_others(stored: &Bytes, kept: &[bool]) -> Result<Bytes, BatchError> {
    let batch = Batch::of_stored(stored.clone())?;
    let records = batch.records()?;
    let mut left = records.iter().collect::<Result<Vec<_>, _>>()?;
    left.retain(|record| kept.get(record.offset_delta as usize) == Some(&true));
    Ok(Batch::of_records(batch.header, &left)?.stored)
}
