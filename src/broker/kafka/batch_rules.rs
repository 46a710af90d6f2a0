//! The rules that a topic's configuration sets for the batches of Kafka's producers.

use bytes::Bytes;

use super::config_table::{TIMESTAMP_AFTER, TIMESTAMP_BEFORE, TIMESTAMP_TYPE};
use crate::broker::service::Broker;
use crate::domain::{TopicName, WallTime};
use crate::kafka_protocol::{Batch, BatchError};

const NO_TIMESTAMP: i64 = -1;

#[derive(Default)]
pub struct BatchRules {
    /// The state of the broker's policies from which they were taken.
    generation: Option<u64>,
    /// The size of a batch on the wire.
    pub bytes_max: usize,
    needs_keys: bool,
    sets_time: bool,
    /// The distances of a record's time from the broker's, in milliseconds.
    before_max: u64,
    after_max: u64,
}

impl BatchRules {
    /// Takes over the present rules of a topic. Costs nothing while no policy of the cluster changes.
    pub fn refresh(&mut self, broker: &Broker, topic: &TopicName) {
        let generation = Some(broker.policies.generation());
        if generation != self.generation {
            let policies = broker.policies.of(topic);
            *self = Self {
                generation,
                bytes_max: policies.message_bytes_max.filter(|max| *max > 0).unwrap_or(u32::MAX)
                    as usize,
                needs_keys: policies.compacts_at().is_some(),
                sets_time: policies.config(TIMESTAMP_TYPE) == "LogAppendTime",
                before_max: policies.config_millis(TIMESTAMP_BEFORE),
                after_max: policies.config_millis(TIMESTAMP_AFTER),
            };
        }
    }

    /// Checks the records that a producer sent for one partition, and returns the batch to store.
    pub fn apply(&self, set: Bytes, now: WallTime) -> Result<Batch, BatchError> {
        let now = now.0 as i64;
        let times = now.saturating_sub_unsigned(self.before_max)
            ..=now.saturating_add_unsigned(self.after_max);
        let (mut has_keys, mut is_timely) = (true, true);
        let batch = Batch::of_producer(set, |record| {
            has_keys &= record.key.is_some();
            is_timely &= times.contains(&record.timestamp) || record.timestamp == NO_TIMESTAMP;
        })?;
        if self.needs_keys && !has_keys {
            Err(BatchError::Invalid("a compacted topic takes no record without a key"))
        } else if self.sets_time {
            Ok(batch.with_time(now, true))
        } else if is_timely {
            Ok(batch)
        } else {
            Err(BatchError::Untimely)
        }
    }
}
