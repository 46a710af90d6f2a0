//! Regular work on a topic: expires messages, subscriptions and the topic itself as its policies
//! say, and deletes ledgers that are not needed any more.
//!
//! A job decides what to delete. It confirms the policies in metadata first, because this broker may
//! not have seen their last change.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::oneshot;

use super::command::Administration;
use super::job::{Deed, Finished, Upkeep};
use super::task::TopicTask;
use crate::broker::compaction::Cleanup;
use crate::broker::error::BrokerError;
use crate::broker::managed_ledger::{ManagedLedger, ManagedLedgerError};
use crate::broker::messages::{CloseReason, SkipTo};
use crate::broker::policies::{
    BacklogQuota, InactiveTopicMode, Policies, PolicyLevel, PolicyStore, QuotaReaction,
};
use crate::domain::{Position, TopicName, WallTime};
use crate::reached;

/// Attempts to decide by policies that change meanwhile.
const DECISIONS_MAX: u32 = 3;
/// The longest time between two trims of a topic that may free space while bookies are full.
const PAUSE_WHILE_FULL: Duration = Duration::from_secs(3);

/// The topic at the start of its upkeep.
pub(super) struct Survey {
    name: TopicName,
    wall: WallTime,
    policies: Policies,
    subscriptions: Vec<SurveyedSubscription>,
    /// The time since a client was connected.
    idle: Duration,
}

struct SurveyedSubscription {
    name: Arc<str>,
    mark_delete: Position,
    backlog: u64,
    /// The time since a consumer was connected.
    idle: Duration,
}

impl TopicTask {
    /// Starts the upkeep as a job.
    pub(super) fn begin_upkeep(&mut self) {
        let has_clients = self.producers.open_count() > 0
            || self.subscriptions.values().any(|one| !one.consumers.is_empty());
        if has_clients || !self.opening.is_empty() || self.proving > 0 {
            self.used_at = self.now;
        }
        for subscription in self.subscriptions.values_mut() {
            if !subscription.consumers.is_empty() {
                subscription.used_at = self.now;
            }
        }
        if let Some(throttle) = self.throttle.used() {
            throttle.subscribe.forget_old(&self.policies, self.now);
        }
        self.producers.forget_old_refusals(self.now);
        self.store_transactions(true);
        self.survey_acknowledging();
        let has_old = !self.old_transactions().is_empty();
        self.shared.has_old_transactions.store(has_old, Ordering::Relaxed);
        let durable = self.subscriptions.values().filter(|one| one.durable && one.fenced.is_none());
        let survey = Survey {
            name: self.shared.name.clone(),
            wall: self.wall,
            policies: Policies::clone(&self.policies),
            subscriptions: durable
                .map(|one| SurveyedSubscription {
                    name: Arc::clone(&one.name),
                    mark_delete: one.cursor.mark_delete(),
                    backlog: one.cursor.backlog(),
                    idle: self.now.since(one.used_at),
                })
                .collect(),
            idle: self.now.since(self.used_at),
        };
        // Without subscriptions, readers expect to find the recent messages.
        if !survey.subscriptions.is_empty() || self.policies.compaction_replaces_log() {
            self.appender.roll_early_if_consumed();
        }
        if let Some(retention) = Cleanup::of(&self.policies).and_then(|rules| rules.retention) {
            self.appender.roll_early_for(retention);
        }
        if self.appender.roll_early_if_full() {
            self.trim_at = self.trim_at.min(self.now + PAUSE_WHILE_FULL);
        }
        let (ledger, store) = (self.ledger.clone(), self.policies.store());
        self.release_results();
        let compaction =
            self.shared.stored.as_ref().map(|stored| stored.compactor.keep_up(&self.policies));
        self.jobs.push(Box::pin(async move {
            let upkeep = decide(&ledger, &store, survey).await;
            if let Some(compaction) = compaction {
                compaction.await;
            }
            let trimmed = ledger.trim().await;
            Finished::Kept { upkeep, trimmed }
        }));
    }

    pub(super) fn kept(
        &mut self,
        upkeep: Result<Upkeep, BrokerError>,
        trimmed: Result<(), ManagedLedgerError>,
    ) {
        self.keeping = false;
        let topic = &self.shared.name;
        if let Err(error) = &trimmed {
            tracing::warn!(%topic, %error, "trimming failed; will retry");
        }
        let Upkeep { deeds, overdue } = match upkeep {
            Ok(upkeep) => upkeep,
            Err(error) => {
                tracing::warn!(%topic, %error, "policies not applied; will retry");
                return;
            }
        };
        if self.closing.is_some() {
            return;
        }
        let is_settled = trimmed.is_ok() && deeds.is_empty();
        for deed in deeds {
            // A failure is repeated by the next upkeep.
            let (reply, _) = oneshot::channel();
            match deed {
                Deed::Expire(name, up_to) => {
                    reached!("topic: messages expired");
                    let request = Administration::Skip(SkipTo::Position(up_to));
                    self.administer(name.to_string(), request, reply);
                }
                Deed::DeleteSubscription(name) => {
                    reached!("topic: subscription expired");
                    tracing::info!(target: "audit", topic = %self.shared.name, subscription = %name, "unused subscription deleted");
                    self.delete_subscription(&name, false, reply);
                }
                Deed::DeleteTopic => self.delete_unused(),
            }
        }
        self.overdue = overdue;
        if self.check_backlog_quota().is_err() || self.shared.tenant.is_full() {
            self.disconnect_producers();
        }
        self.sleep_if_idle(is_settled);
    }

    /// Deletes the topic unless a client has come since its upkeep began.
    fn delete_unused(&mut self) {
        let has_consumers = self.subscriptions.values().any(|one| !one.consumers.is_empty());
        let is_used = has_consumers
            || self.producers.open_count() > 0
            || self.proving > 0
            || !self.opening.is_empty();
        if !is_used {
            reached!("topic: unused topic deleted");
            tracing::info!(target: "audit", topic = %self.shared.name, "unused topic deleted");
            let (reply, _) = oneshot::channel();
            self.delete(true, reply);
        }
    }

    /// Fails while a backlog quota is exceeded that holds producers back.
    pub(super) fn check_backlog_quota(&self) -> Result<(), BrokerError> {
        let by_size = self.policies.backlog_size_quota.filter(|quota| {
            let durable = self.subscriptions.values().filter(|one| one.durable);
            let limit = u64::try_from(quota.limit_size).unwrap_or(u64::MAX);
            durable
                .map(|one| self.ledger.bytes_after(one.cursor.mark_delete()))
                .any(|size| size > limit)
        });
        let reaction = by_size.map(|quota| quota.reaction);
        let held = |reaction: &QuotaReaction| *reaction != QuotaReaction::ConsumerBacklogEviction;
        match reaction.filter(held).or(self.overdue.filter(held)) {
            Some(reaction) => Err(BrokerError::BacklogExceeded {
                topic: self.shared.name.clone(),
                waits: reaction == QuotaReaction::ProducerRequestHold,
            }),
            None => Ok(()),
        }
    }

    /// Closes all producers. They return and are refused with the reason.
    fn disconnect_producers(&mut self) {
        reached!("topic: producers disconnected by a quota");
        self.producers.dismiss_all(&CloseReason::TopicMoved);
    }
}

/// Decides what to delete, by policies that are confirmed in metadata.
async fn decide(
    ledger: &ManagedLedger,
    store: &PolicyStore,
    survey: Survey,
) -> Result<Upkeep, BrokerError> {
    let mut policies = survey.policies.clone();
    for _ in 0..DECISIONS_MAX {
        let upkeep = Upkeep {
            deeds: deeds(ledger, &survey, &policies).await?,
            overdue: overdue(ledger, &survey, policies.backlog_age_quota).await?,
        };
        if upkeep.deeds.is_empty() {
            return Ok(upkeep);
        }
        let level = PolicyLevel::Topic(survey.name.clone());
        let confirmed = store.read_in_force(&level).await?;
        if confirmed == policies {
            return Ok(upkeep);
        }
        policies = confirmed;
    }
    Ok(Upkeep::default())
}

async fn deeds(
    ledger: &ManagedLedger,
    survey: &Survey,
    policies: &Policies,
) -> Result<Vec<Deed>, BrokerError> {
    if is_unused(survey, policies) {
        return Ok(vec![Deed::DeleteTopic]);
    }
    let mut deeds = Vec::new();
    for subscription in &survey.subscriptions {
        let name = || Arc::clone(&subscription.name);
        if policies.subscription_expiration().is_some_and(|limit| subscription.idle >= limit) {
            deeds.push(Deed::DeleteSubscription(name()));
            continue;
        }
        if subscription.backlog == 0 {
            continue;
        }
        let mark_delete = subscription.mark_delete;
        let mut up_to = None;
        let by_age = policies
            .backlog_age_quota
            .filter(evicts)
            .and_then(|quota| u64::try_from(quota.limit_time).ok().map(Duration::from_secs));
        if let Some(age) = [policies.time_to_live(), by_age].into_iter().flatten().min() {
            up_to = ledger.received_before(mark_delete, survey.wall.before(age)).await?;
        }
        if let Some(quota) = policies.backlog_size_quota.filter(evicts) {
            let limit = u64::try_from(quota.limit_size).unwrap_or(u64::MAX);
            if ledger.bytes_after(mark_delete) > limit {
                // Leaves some room, so that not every message evicts another.
                up_to = up_to.max(Some(ledger.end_before_last_bytes(limit / 10 * 9)));
            }
        }
        deeds.extend(up_to.filter(|up_to| *up_to > mark_delete).map(|at| Deed::Expire(name(), at)));
    }
    Ok(deeds)
}

fn is_unused(survey: &Survey, policies: &Policies) -> bool {
    let Some(rule) = policies.inactive_topics.filter(|rule| rule.is_on) else { return false };
    let may_go = match rule.mode {
        InactiveTopicMode::DeleteWhenNoSubscriptions => survey.subscriptions.is_empty(),
        InactiveTopicMode::DeleteWhenSubscriptionsCaughtUp => {
            survey.subscriptions.iter().all(|one| one.backlog == 0)
        }
    };
    may_go && survey.idle >= Duration::from_secs(u64::from(rule.seconds))
}

fn evicts(quota: &BacklogQuota) -> bool {
    quota.reaction == QuotaReaction::ConsumerBacklogEviction
}

/// Returns the reaction to a quota by age if a message is too old.
async fn overdue(
    ledger: &ManagedLedger,
    survey: &Survey,
    quota: Option<BacklogQuota>,
) -> Result<Option<QuotaReaction>, BrokerError> {
    let Some(quota) = quota.filter(|quota| !evicts(quota)) else { return Ok(None) };
    let age = Duration::from_secs(u64::try_from(quota.limit_time).unwrap_or(u64::MAX));
    for subscription in survey.subscriptions.iter().filter(|one| one.backlog > 0) {
        let time = survey.wall.before(age);
        if ledger.received_before(subscription.mark_delete, time).await?.is_some() {
            return Ok(Some(quota.reaction));
        }
    }
    Ok(None)
}
