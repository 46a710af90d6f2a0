//! Statistics of a topic.

use super::command::{ConsumerAddress, Reply};
use super::task::TopicTask;
use super::transactions::State;
use crate::broker::error::BrokerError;
use crate::broker::stats::{ConsumerStats, Flow, TopicStats, TransactionCounts};
use crate::broker::subscription::{Situation, why};
use crate::domain::EntryId;

impl TopicTask {
    pub(super) fn stats(&self) -> TopicStats {
        let ledger = self.ledger.stats();
        let inward = self.inward.flow(self.now);
        let subscriptions: Vec<_> =
            self.subscriptions.values().map(|one| one.stats(self.now)).collect();
        let durable = subscriptions.iter().filter(|one| one.is_durable);
        let backlog_bytes = durable.map(|one| one.backlog_bytes).max().unwrap_or(0);
        let last = self.ledger.last_confirmed();
        TopicStats {
            inward,
            outward: Flow::sum(subscriptions.iter().map(|one| one.outward)),
            average_message_bytes: inward.mean_bytes(),
            storage_bytes: ledger.storage_bytes,
            copies: self.ledger.quorum().write,
            store_latencies: self.storing.latencies.last_minute(self.now),
            entry_sizes: self.storing.sizes.last_minute(self.now),
            read_rate: self.storing.read.flow(self.now).message_rate,
            backlog_bytes_max: self
                .policies
                .backlog_size_quota
                .and_then(|quota| u64::try_from(quota.limit_size).ok()),
            backlog_bytes,
            created: self.created,
            last_publish: self.last_publish,
            throttled: self.throttle.times,
            waiting_producers: self.access.waiting.len() as u64,
            producer_epoch: self.access.epoch,
            deduplicates: self.deduplication.is_some(),
            is_terminated: self.is_terminated(),
            publishers: self.producers.stats(self.now),
            subscriptions,
            last_position: (last.entry != EntryId::NONE).then_some(last),
            ledgers: ledger
                .ledgers
                .iter()
                .map(|(id, entries, bytes)| (id.0, *entries, *bytes))
                .collect(),
            pending_adds: ledger.pending,
            entries_added: self.storing.entries,
            transactions: match &self.transactions.state {
                State::Tracked(own) => own.isolation.counts(),
                State::Unused | State::Opening => TransactionCounts::default(),
            },
            compaction: self.shared.compaction(),
        }
    }

    /// Explains why a subscription receives nothing at the moment.
    pub(super) fn why(&self, name: &str) -> Result<String, BrokerError> {
        let missing = || BrokerError::SubscriptionNotFound(name.to_owned());
        let subscription = self.subscriptions.get(name).ok_or_else(missing)?;
        let limited_until = self.allowance(name).from;
        let undecided = self.first_undecided();
        Ok(why(&Situation { subscription, now: self.now, limited_until, undecided }))
    }

    pub(super) fn consumer_stats(
        &mut self,
        address: &ConsumerAddress,
        reply: Reply<ConsumerStats>,
    ) {
        let now = self.now;
        let stats = self.subscription_of(address).and_then(|subscription| {
            let consumer = subscription.consumers.get(&address.key)?;
            Some(consumer.stats(address.key, &subscription.machine, now))
        });
        let _ = reply.send(stats.unwrap_or_default());
    }
}
