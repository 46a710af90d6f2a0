//! Kafka's rules for retention and compaction, which hold for a topic that a Kafka client has created or
//! configured. Pure.

use std::time::Duration;

use crate::broker::kafka::config_table::{
    CLEANUP_POLICY, DELETE_RETENTION, DIRTY_RATIO, MAX_COMPACTION_LAG, MIN_COMPACTION_LAG,
    SEGMENT_MS,
};
use crate::broker::managed_ledger::Compacted;
use crate::broker::policies::{Policies, Retention};
use crate::domain::WallTime;

#[derive(Clone, Copy, PartialEq)]
pub(in crate::broker) struct Cleanup {
    /// The new bytes that start a compaction; `None` if the topic is not compacted.
    pub(super) threshold: Option<u64>,
    /// `None` if the last value of each key is kept for ever.
    pub(in crate::broker) retention: Option<Retention>,
    pub(super) lag_min: Duration,
    lag_max: Duration,
    /// The age at which fewer bytes than the threshold are enough.
    patience: Duration,
    new_part_min: f64,
    tombstone_time: Duration,
}

impl Cleanup {
    pub(in crate::broker) fn of(policies: &Policies) -> Option<Self> {
        policies.kafka.as_ref()?;
        let (threshold, time) =
            (policies.compacts_at(), |name| Duration::from_millis(policies.config_millis(name)));
        let does_both = policies.compaction_replaces_log()
            && policies.config(CLEANUP_POLICY).contains("delete");
        Some(Self {
            threshold,
            retention: policies.retention.filter(|_| threshold.is_none() || does_both),
            lag_min: time(MIN_COMPACTION_LAG),
            lag_max: time(MAX_COMPACTION_LAG),
            patience: time(SEGMENT_MS),
            new_part_min: policies.config(DIRTY_RATIO).parse().unwrap_or(0.0),
            tombstone_time: time(DELETE_RETENTION),
        })
    }

    /// Returns whether a tombstone stays that was first compacted at this time. Its own age does not count:
    /// until that compaction, a consumer could read the value that it deletes.
    pub(super) fn keeps_tombstone(&self, since: Option<WallTime>, now: WallTime) -> bool {
        since.is_none_or(|since| since > now.before(self.tombstone_time))
    }

    /// Returns whether a result holds something that should be gone.
    pub(super) fn is_outdated(
        &self,
        result: &Compacted,
        deleted_before: u64,
        now: WallTime,
    ) -> bool {
        result.cleaned.is_none_or(|made| {
            made.first_index < deleted_before || !self.keeps_tombstone(made.tombstones_since, now)
        })
    }

    /// Returns the age that the oldest of `new` bytes must have for a compaction; zero if it is due anyway.
    pub(super) fn due_at_age(&self, new: u64, compacted: u64) -> Duration {
        if (new as f64) < self.new_part_min * (new + compacted) as f64 {
            self.lag_max
        } else if self.threshold.is_some_and(|threshold| new < threshold) {
            self.lag_max.min(self.patience)
        } else {
            Duration::ZERO
        }
    }

    /// Returns the shortest time whose passing gives an idle topic work.
    pub(in crate::broker) fn next_work(
        &self,
        result: Option<Compacted>,
        new: u64,
        is_empty: bool,
    ) -> Option<Duration> {
        let tombstones =
            result.and_then(|result| result.cleaned?.tombstones_since).map(|_| self.tombstone_time);
        let age = self.due_at_age(new, result.map_or(0, |result| result.bytes)).max(self.lag_min);
        let compaction = tombstones
            .into_iter()
            .chain((new > 0).then_some(age))
            .filter(|_| self.threshold.is_some());
        compaction.chain(self.retention.and_then(Retention::time).filter(|_| !is_empty)).min()
    }
}
