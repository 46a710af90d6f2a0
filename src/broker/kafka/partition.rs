//! Reads of a partition by offset and by time.

use std::ops::Range;
use std::sync::Arc;

use super::from_pulsar::Parts;
use crate::broker::error::BrokerError;
use crate::broker::managed_ledger::{LogEnd, NumberedError, NumberedLog, StoredEntry};
use crate::broker::service::Broker;
use crate::broker::topic::Topic;
use crate::domain::{TopicName, WallTime};
use crate::kafka_protocol::Batch;
use crate::{invariant, reached};

/// Entries before the last chunk of a message among which its other chunks are sought.
const CHUNK_DISTANCE_MAX: u64 = 10_000;
/// The size of one read of a search by time.
const SEARCH_BYTES: usize = 2 << 20;
/// Other tasks get a turn at each entry that is larger than this when decompressed.
const QUICK_BYTES_MAX: usize = 32 << 10;

/// A partition that this broker serves.
#[derive(Clone)]
pub struct Partition {
    pub topic: Topic,
    pub log: NumberedLog,
    /// The epoch of its bundle's ownership, which outlives the topic and never decreases.
    pub leader_epoch: i32,
}

/// The result of a read.
#[derive(Debug, Default)]
pub struct Fetched {
    /// Batches with their base offsets. The first may begin before the offset that was asked for.
    pub batches: Vec<(u64, Batch)>,
    /// Their size on the wire.
    pub bytes: usize,
    /// The offset at which the next read continues.
    pub next: u64,
}

impl Fetched {
    fn push(&mut self, offset: u64, batch: Batch) {
        let end = offset + u64::from(batch.header.last_offset_delta) + 1;
        invariant!(end > self.next, "a batch ends at {end}, before offset {}", self.next);
        invariant!(self.batches.is_empty() || offset >= self.next, "batches overlap at {offset}");
        self.next = end;
        self.bytes += batch.bytes();
        self.batches.push((offset, batch));
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimedOffset {
    pub offset: u64,
    pub timestamp: i64,
}

impl Broker {
    /// Returns a partition of an existing topic, and loads it if necessary.
    pub async fn partition(&self, name: &TopicName) -> Result<Partition, BrokerError> {
        let topic = match self.topic(name, false).await {
            // The creation of its topic has not come so far.
            Err(BrokerError::TopicNotFound(_))
                if self
                    .partitions
                    .get(&name.partitioned())
                    .await?
                    .is_some_and(|one| !one.is_deleting) =>
            {
                self.topic(name, true).await?
            }
            loaded => loaded?,
        };
        let epoch = self.ownership.own_epoch(&self.bundle_of(name).await?).await?;
        let leader_epoch = epoch.ok_or_else(|| BrokerError::NotServed(name.clone()))?;
        Ok(Partition { log: topic.log()?.clone(), topic, leader_epoch })
    }
}

impl Partition {
    pub fn is_closed(&self) -> bool {
        self.topic.shared().is_closing()
    }

    /// Returns whether the broker still serves the partition as it was loaded.
    pub async fn is_current(&self, broker: &Broker) -> bool {
        let is_same = |now: Topic| Arc::ptr_eq(now.shared(), self.topic.shared());
        !self.is_closed() && broker.topic(self.topic.name(), false).await.is_ok_and(is_same)
    }

    /// Returns the offset up to which a consumer reads: the high watermark, or the last stable offset.
    pub async fn limit(&self, end: LogEnd, reads_committed: bool) -> Result<u64, NumberedError> {
        if reads_committed { self.log.stable_index(end).await } else { Ok(end.index) }
    }

    /// Reads batches of about `bytes_max` together, at least one if the range is not empty. With
    /// `reads_committed`, aborted records are left out here, so clients need no list of aborted transactions.
    pub async fn fetch(
        &self,
        offsets: Range<u64>,
        bytes_max: usize,
        reads_committed: bool,
    ) -> Result<Fetched, NumberedError> {
        let mut fetched = Fetched { next: offsets.start, ..Fetched::default() };
        if offsets.is_empty() {
            return Ok(fetched);
        }
        let mut entries = self.log.read_indexed(offsets.start, bytes_max).await?;
        entries.retain(|(entry, _)| entry.first_index < offsets.end);
        // Without entries, compaction has left nothing in the range.
        let mut passed = (offsets.end, 0);
        for (entry, is_aborted) in entries {
            if !(is_aborted && reads_committed)
                && let Some(batch) = self.batch_of(&entry).await?
            {
                if fetched.bytes > 0 && fetched.bytes + batch.bytes() > bytes_max {
                    return Ok(fetched);
                }
                fetched.push(entry.first_index, batch);
            }
            passed = (entry.end_index(), entry.broker_time.0 as i64);
        }
        // Clients would ask for offsets without records again and again. Not all pass an empty batch.
        let (end, time) = passed;
        if end > fetched.next {
            reached!("kafka: a fetch ends with offsets without records");
            fetched.push(end - 1, Batch::marker(true, time));
        }
        Ok(fetched)
    }

    /// Returns an entry as a batch; `None` if it has nothing for Kafka's consumers.
    async fn batch_of(&self, entry: &StoredEntry) -> Result<Option<Batch>, NumberedError> {
        let attributes = &entry.attributes;
        let batch = if let Some(commits) = attributes.commits {
            Ok(Batch::marker(commits, entry.broker_time.0 as i64))
        } else if attributes.is_kafka {
            Batch::of_stored(entry.client_bytes.clone()).map_err(|error| error.to_string())
        } else if attributes.is_partial() {
            return Ok(None);
        } else {
            let mut parts = Parts::of(&entry.client_bytes);
            if let Ok(parts) = &mut parts {
                self.add_chunks(entry, parts).await?;
                if parts.plain_bytes() > QUICK_BYTES_MAX {
                    tokio::task::yield_now().await;
                }
            }
            parts.and_then(|parts| parts.convert(entry.message_count))
        };
        if let Err(reason) = &batch
            && self.log.note_skipped()
        {
            let (topic, offset) = (self.topic.name(), entry.first_index);
            tracing::warn!(%topic, offset, reason, "Kafka's consumers skip an entry; further ones are not logged");
        }
        Ok(batch.ok().filter(|batch| batch.header.count > 0))
    }

    /// Adds the earlier chunks of the message that ends with an entry.
    async fn add_chunks(&self, last: &StoredEntry, parts: &mut Parts) -> Result<(), NumberedError> {
        let mut next = last.first_index;
        for _ in 0..CHUNK_DISTANCE_MAX {
            if !parts.wants_chunks() || next <= self.log.first_index() {
                break;
            }
            next -= 1;
            tokio::task::yield_now().await;
            if let Some((entry, _)) = self.log.read_indexed(next, 1).await?.first() {
                next = next.min(entry.first_index);
                if entry.attributes.part_of == last.attributes.part_of {
                    parts.offer(&entry.client_bytes);
                }
            }
        }
        Ok(())
    }

    /// Returns the first record before `limit` with this timestamp or a later one. Without a timestamp,
    /// returns the first record with the latest.
    pub async fn search(
        &self,
        timestamp: Option<i64>,
        limit: u64,
    ) -> Result<Option<TimedOffset>, NumberedError> {
        let mut found = None;
        let mut wanted = timestamp.unwrap_or(0);
        let time = timestamp.map(|time| WallTime(time as u64));
        for Range { mut start, end } in self.log.indexes_since(time, limit) {
            while start < end {
                let entries = self.log.read_indexed(start, SEARCH_BYTES).await?;
                for (entry, _) in &entries {
                    let is_candidate = entry.publish_time.0 >= wanted as u64
                        && entry.first_index < end
                        && entry.attributes.commits.is_none();
                    let batch = if is_candidate { self.batch_of(entry).await? } else { None };
                    let Some(Ok(records)) = batch.map(|batch| batch.records()) else { continue };
                    if records.bytes() > QUICK_BYTES_MAX {
                        tokio::task::yield_now().await;
                    }
                    for record in records.iter().flatten() {
                        let offset = entry.first_index + u64::from(record.offset_delta);
                        if offset >= start && record.timestamp >= wanted {
                            found = Some(TimedOffset { offset, timestamp: record.timestamp });
                            if timestamp.is_some() {
                                return Ok(found);
                            }
                            wanted = record.timestamp.saturating_add(1);
                        }
                    }
                }
                start = entries.last().map_or(end, |(entry, _)| entry.end_index());
                // Reads from memory never wait.
                tokio::task::yield_now().await;
            }
        }
        Ok(found)
    }
}
