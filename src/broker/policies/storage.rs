//! Policies that decide how long messages, subscriptions and topics are kept.
//!
//! Three mechanisms are independent of each other. The *time to live* acknowledges old messages for
//! subscriptions that did not. The *backlog quota* bounds what subscriptions leave unacknowledged.
//! *Retention* keeps ledgers that no subscription needs any more.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::values::Policies;
use crate::ledger::{ENSEMBLE_MAX, Quorum};

const MIB: u64 = 1 << 20;

/// The time and size for which acknowledged messages are kept: they are deleted once either is
/// exceeded. −1 is no limit, and 0 for both keeps nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    #[serde(rename = "retentionTimeInMinutes")]
    pub minutes: i64,
    #[serde(rename = "retentionSizeInMB")]
    pub mebibytes: i64,
}

impl Retention {
    /// Returns the time for which messages are kept, if some are and that is limited.
    pub(in crate::broker) fn time(self) -> Option<Duration> {
        (self.minutes > 0).then(|| Duration::from_secs((self.minutes as u64).saturating_mul(60)))
    }

    /// Returns the size that is kept, if something is and that is limited.
    pub(in crate::broker) fn bytes(self) -> Option<u64> {
        (self.mebibytes > 0).then(|| (self.mebibytes as u64).saturating_mul(MIB))
    }

    /// Returns whether a consumed ledger is kept that was closed `age` ago, if `bytes` remain in the
    /// topic without it.
    pub(in crate::broker) fn keeps(self, age: Duration, bytes: u64) -> bool {
        let is_young = match u64::try_from(self.minutes) {
            Ok(minutes) => age < Duration::from_secs(minutes.saturating_mul(60)),
            Err(_) => true,
        };
        let is_needed = match u64::try_from(self.mebibytes) {
            Ok(mebibytes) => bytes < mebibytes.saturating_mul(MIB),
            Err(_) => true,
        };
        is_young && is_needed
    }

    fn problem(self) -> Option<&'static str> {
        if self.minutes < -1 || self.mebibytes < -1 {
            Some("Invalid retention policy: limits must be >= -1")
        } else if (self.minutes == 0) != (self.mebibytes == 0) {
            Some(
                "Invalid retention policy: Setting a single time or size limit to 0 is invalid when \
                 one of the limits has a non-zero value. Use the value of -1 instead of 0 to ignore a \
                 specific limit. To disable retention both limits must be set to 0.",
            )
        } else {
            None
        }
    }
}

/// The replication of a topic's new ledgers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Persistence {
    #[serde(rename = "bookkeeperEnsemble")]
    pub ensemble: u32,
    #[serde(rename = "bookkeeperWriteQuorum")]
    pub write: u32,
    #[serde(rename = "bookkeeperAckQuorum")]
    pub ack: u32,
}

impl Persistence {
    fn quorum(self) -> Result<Quorum, String> {
        if self.ensemble > ENSEMBLE_MAX {
            return Err(format!("bookkeeperEnsemble must be at most {ENSEMBLE_MAX}"));
        }
        Quorum::new(self.ensemble, self.write, self.ack).map_err(|error| error.to_string())
    }
}

/// The reaction to an exceeded backlog quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum QuotaReaction {
    /// Producers are disconnected and wait until there is room.
    ProducerRequestHold,
    /// Producers are disconnected, and their users get an error.
    ProducerException,
    /// The oldest messages are acknowledged.
    ConsumerBacklogEviction,
}

/// A bound of the unacknowledged messages of each subscription. −1 is no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BacklogQuota {
    /// In bytes.
    #[serde(default = "no_limit")]
    pub limit_size: i64,
    /// The age of the oldest message, in seconds.
    #[serde(default = "no_limit")]
    pub limit_time: i64,
    #[serde(rename = "policy")]
    pub reaction: QuotaReaction,
}

const fn no_limit() -> i64 {
    -1
}

/// The condition for the deletion of an unused topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InactiveTopicMode {
    DeleteWhenNoSubscriptions,
    /// Subscriptions without unacknowledged messages are deleted with the topic.
    DeleteWhenSubscriptionsCaughtUp,
}

/// The deletion of topics without clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InactiveTopics {
    #[serde(rename = "inactiveTopicDeleteMode")]
    pub mode: InactiveTopicMode,
    #[serde(rename = "maxInactiveDurationSeconds")]
    pub seconds: u32,
    /// False: topics are not deleted.
    #[serde(rename = "deleteWhileInactive")]
    pub is_on: bool,
}

impl Policies {
    pub(super) fn storage_problem(&self) -> Option<String> {
        let problem = self.retention.and_then(Retention::problem);
        let age = self.backlog_age_quota;
        let by_age = age.filter(|quota| quota.limit_time <= 0).map(|_| "limitTime must be above 0");
        let size = self.backlog_size_quota;
        let by_size =
            size.filter(|quota| quota.limit_size < 0).map(|_| "limitSize must be 0 or more");
        let replication = self.persistence.and_then(|persistence| persistence.quorum().err());
        problem.or(by_age).or(by_size).map(str::to_owned).or(replication)
    }

    /// Returns the replication of new ledgers, if it is set.
    pub(in crate::broker) fn quorum(&self) -> Option<Quorum> {
        self.persistence.and_then(|persistence| persistence.quorum().ok())
    }

    /// Returns the time to live of messages.
    pub(in crate::broker) fn time_to_live(&self) -> Option<Duration> {
        let seconds = self.message_ttl.filter(|seconds| *seconds > 0)?;
        Some(Duration::from_secs(u64::from(seconds)))
    }

    /// Returns the size by which a topic grows before it is compacted.
    pub(in crate::broker) fn compacts_at(&self) -> Option<u64> {
        self.compaction_threshold.filter(|bytes| *bytes > 0)
    }

    /// Returns the idle time after which a subscription is deleted.
    pub(in crate::broker) fn subscription_expiration(&self) -> Option<Duration> {
        let minutes = self.subscription_expiration.filter(|minutes| *minutes > 0)?;
        Some(Duration::from_secs(u64::from(minutes) * 60))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn either_limit_ends_retention() {
        let minute = Duration::from_secs(60);
        let both = Retention { minutes: 2, mebibytes: 1 };
        assert!(both.keeps(minute, 0));
        assert!(!both.keeps(2 * minute, 0) && !both.keeps(minute, MIB));
        let by_time = Retention { minutes: 2, mebibytes: -1 };
        assert!(by_time.keeps(minute, u64::MAX) && !by_time.keeps(2 * minute, 0));
        assert!(Retention { minutes: -1, mebibytes: -1 }.keeps(Duration::MAX, u64::MAX));
        assert!(!Retention::default().keeps(Duration::ZERO, 0));
        assert!(Retention { minutes: 0, mebibytes: 5 }.problem().is_some());
        assert!(Retention::default().problem().is_none());
    }

    #[test]
    fn the_replication_of_ledgers_must_be_possible() {
        let of = |ensemble, write, ack| {
            let persistence = Some(Persistence { ensemble, write, ack });
            Policies { persistence, ..Policies::default() }
        };
        assert_eq!(of(3, 3, 2).quorum(), Quorum::new(3, 3, 2).ok());
        assert_eq!(of(3, 3, 2).problem(), None);
        assert!(of(2, 3, 2).problem().is_some() && of(ENSEMBLE_MAX + 1, 3, 2).problem().is_some());
    }
}
