//! A topic in the log of its bundle is unloaded when it has no clients and no work. It leaves a note
//! that says when it needs its next upkeep.

use std::time::Duration;

use tokio::sync::oneshot;

use super::handle::Topic;
use super::task::TopicTask;
use crate::broker::bundle_log::{Activity, SleepNote};
use crate::broker::compaction::{Cleanup, CompactionState};
use crate::broker::policies::Policies;
use crate::reached;

/// In a crowded broker, idle topics have their upkeep this many times as often.
const CROWDED_UPKEEPS: u32 = 10;
/// Each sleep ends a ledger. To keep the chain short, a topic stays awake twice as long for each such
/// number of ledgers in it.
const LEDGERS_PER_DOUBLING: usize = 32;
/// A sleeping topic applies a limit of age up to this part of it late.
const LATE_PART: u32 = 4;

/// Returns a hash of the policies that give a topic without clients work.
pub(in crate::broker) fn upkeep_hash(policies: &Policies) -> u32 {
    let messages = (policies.retention, policies.time_to_live(), policies.compacts_at());
    let quotas = (policies.backlog_age_quota, policies.backlog_size_quota);
    let unused = (policies.subscription_expiration(), policies.inactive_topics);
    crc32c::crc32c(
        &serde_json::to_vec(&(messages, quotas, unused, &policies.kafka)).unwrap_or_default(),
    )
}

impl Topic {
    /// Counts as a use. Returns false if the topic is falling asleep already.
    pub(in crate::broker) fn keep_awake(&self) -> bool {
        self.inner.stored.as_ref().is_none_or(|stored| stored.log.keep_awake())
    }
}

impl TopicTask {
    fn has_clients(&self) -> bool {
        self.producers.open_count() > 0
            || self.subscriptions.values().any(|one| !one.consumers.is_empty() || !one.durable)
            || !self.opening.is_empty()
            || self.proving > 0
            || self.access.is_changing()
    }

    /// Returns whether a policy counts the time without clients, which is known only in memory.
    fn counts_idle_time(&self) -> bool {
        self.policies.inactive_topics.is_some_and(|rule| rule.is_on)
            || (self.policies.subscription_expiration().is_some() && !self.subscriptions.is_empty())
    }

    fn has_work(&self) -> bool {
        !self.is_quiet()
            || self.counts_idle_time()
            || self.is_changing_deduplication
            || self.has_open_transactions()
            || !self.transactions.acknowledging.is_empty()
            || self.subscriptions.values().any(|one| one.fenced.is_some())
            || self.shared.compaction().state == CompactionState::Running
    }

    fn note(&self, ledgers: usize) -> SleepNote {
        let policies = &*self.policies;
        let backlog = self.subscriptions.values().map(|one| one.cursor.backlog()).sum();
        let seconds = |limit: i64| u64::try_from(limit).ok().map(Duration::from_secs);
        let quota = policies.backlog_age_quota.and_then(|quota| seconds(quota.limit_time));
        let expiry = policies.time_to_live().into_iter().chain(quota).filter(|_| backlog > 0);
        // The last ledger is never deleted.
        let retention = policies.retention.filter(|kept| kept.minutes > 0 && ledgers > 1);
        let retention = retention.and_then(|kept| seconds(kept.minutes.saturating_mul(60)));
        let cleanup =
            Cleanup::of(policies).zip(self.shared.stored.as_ref()).and_then(|(rules, stored)| {
                let is_empty = stored.log.first_index() >= stored.log.end().index;
                rules.next_work(
                    self.shared.compaction().result,
                    self.ledger.bytes_to_compact(),
                    is_empty,
                )
            });
        let due = expiry.chain(retention).chain(cleanup).min().map(|age| {
            let pause = u64::try_from((age / LATE_PART).as_millis()).unwrap_or(u64::MAX);
            self.wall.0.saturating_add(pause)
        });
        SleepNote { due, policies: upkeep_hash(policies), backlog }
    }

    /// Returns the time without clients after which a topic with this many ledgers falls asleep.
    fn patience(&self, ledgers: usize, is_crowded: bool) -> Duration {
        let factor = 2_u32.saturating_pow((ledgers / LEDGERS_PER_DOUBLING) as u32);
        self.config.sharing.topic_sleep_time.saturating_mul(factor - u32::from(is_crowded))
    }

    /// Brings the next upkeep forward if the broker needs the memory of this topic.
    pub(super) fn hurry_if_crowded(&mut self) {
        if self.ledger.share().is_some_and(|share| share.is_crowded()) {
            let pause = self.config.trim_interval / CROWDED_UPKEEPS;
            self.trim_at = self.trim_at.min(self.now + pause);
        }
    }

    /// Ends an upkeep, which `is_settled` if it has left nothing to do.
    pub(super) fn sleep_if_idle(&mut self, is_settled: bool) {
        let Some(share) = self.ledger.share().filter(|_| self.closing.is_none()) else { return };
        let ledgers = self.ledger.stats().ledgers.len();
        let activity = if self.has_clients() {
            Activity::Used
        } else if !is_settled || self.has_work() {
            Activity::Working
        } else {
            Activity::Idle(self.note(ledgers))
        };
        let patience = self.patience(ledgers, share.is_crowded());
        let falls_asleep = share.wakefulness.lock().kept(activity, self.now, patience);
        if falls_asleep {
            reached!("bundle log: a topic fell asleep");
            self.unload(oneshot::channel().0);
        } else if patience.is_zero() && matches!(activity, Activity::Idle(_)) {
            self.hurry_if_crowded();
        }
    }
}
