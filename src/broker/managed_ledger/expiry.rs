//! Finds the index up to which retention has passed, in the log as Kafka's consumers see it: the result of
//! compaction, then the entries after it.

use std::sync::Arc;

use super::chain::BEFORE_ALL;
use super::compacted::{count_before, run};
use super::compaction::CompactedLog;
use super::error::{ManagedLedgerError, NumberedError};
use super::handle::ManagedLedger;
use super::numbered::NumberedLog;
use crate::domain::WallTime;

/// Entries and bytes of one read.
const ENTRIES_MAX: usize = 1024;
const BYTES_MAX: usize = 1 << 20;

impl ManagedLedger {
    /// Returns the index before which messages were deleted for Kafka's consumers.
    pub(in crate::broker) fn deleted_before(&self) -> u64 {
        self.shared().chain.lock().kept_from_index
    }

    pub(in crate::broker) async fn delete_before(&self, index: u64) -> Result<(), NumberedError> {
        NumberedLog::new(Arc::clone(self.shared())).delete_before(index).await
    }

    /// Returns the index after the first `count` entries of a result.
    pub(in crate::broker) async fn index_after(
        &self,
        result: &CompactedLog,
        count: u64,
    ) -> Result<u64, ManagedLedgerError> {
        let Some(last) = count.checked_sub(1) else { return Ok(0) };
        let entry = run(self.shared(), result, last as i64, 1, 1).await?.pop();
        entry.map_or(Ok(0), |entry| Ok(entry.open(self.shared())?.end_index()))
    }

    /// Returns the index after the first entries of a result that have at most this size together.
    pub(in crate::broker) async fn index_after_bytes(
        &self,
        result: &CompactedLog,
        mut bytes: u64,
    ) -> Result<u64, ManagedLedgerError> {
        let mut count = 0;
        'reading: while bytes > 0 && count < result.at.entries {
            for entry in run(self.shared(), result, count as i64, ENTRIES_MAX, BYTES_MAX).await? {
                let Some(rest) = bytes.checked_sub(entry.encode().len() as u64) else {
                    break 'reading;
                };
                (bytes, count) = (rest, count + 1);
            }
        }
        self.index_after(result, count).await
    }

    /// Returns the index after the messages that the broker received before a time.
    pub(in crate::broker) async fn index_at(
        &self,
        result: Option<&CompactedLog>,
        time: WallTime,
    ) -> Result<u64, ManagedLedgerError> {
        let (mut index, mut horizon) = (0, BEFORE_ALL);
        if let Some(result) = result {
            let count =
                count_before(self.shared(), result, |entry| entry.broker_time < time).await? as u64;
            (index, horizon) = (self.index_after(result, count).await?, result.at.horizon);
            if count < result.at.entries {
                return Ok(index);
            }
        }
        let Some(last) = self.received_before(horizon, time).await? else { return Ok(index) };
        let entry = self.read(last, 1, 1).await?.pop().filter(|entry| entry.position == last);
        Ok(entry.map_or(index, |entry| entry.end_index()))
    }
}
