//! Producers and consumers of a non-persistent topic: joining, permits, leaving.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::audience::{Arrival, Audience};
use super::{TransientTopic, not_offered};
use crate::broker::dispatch::{ConsumerKey, Event};
use crate::broker::error::BrokerError;
use crate::broker::messages::{AccessMode, CloseReason, InitialPosition, SubscribeOptions};
use crate::broker::policies::is_reached;
use crate::broker::stats::ConsumerStats;
use crate::broker::subscription::{ConnectedConsumer, check_consumers};
use crate::broker::topic::command::{ConsumerAddress, ProducerRequest, SubscribeRequest};
use crate::broker::topic::handle::{Consumer, ConsumerShared, Producer, ProducerShared};
use crate::broker::topic::load::dispatch_options;
use crate::broker::topic::message_rules::MessageRules;
use crate::broker::topic::subscribe::{SUBSCRIPTIONS_MAX, check_keys, check_name};

impl TransientTopic {
    pub(super) fn add_producer(&mut self, request: ProducerRequest) {
        let ProducerRequest { mut options, sink, place, reply } = request;
        let name = options.name.get_or_insert_with(|| self.names.next());
        let is_full = is_reached(self.policies.producers_max, self.producers.open_count());
        let refusal = if options.access != AccessMode::Shared {
            let rule = "a non-persistent topic has no exclusive producers".to_owned();
            Some(BrokerError::NotAllowed(rule))
        } else if is_full && !self.producers.is_connected(name) {
            let reason = format!("Topic '{}' reached max producers limit", self.shared.name);
            Some(BrokerError::ProducerBusy(reason))
        } else {
            check_name("producer", name, self.config.name_bytes_max).err()
        };
        let rules = MessageRules::of(&self.policies, &self.shared.name);
        if let Some(error) = refusal.or_else(|| rules.check_producer(&options).err()) {
            let _ = reply.send(Err(error));
            return;
        }
        let added = self.producers.add(options, (sink, place), self.now);
        let _ = reply.send(added.map(|(key, name, replaced)| {
            if let Some(replaced) = replaced {
                replaced.sink.closed(CloseReason::Replaced);
            }
            let topic = Arc::clone(&self.shared);
            let shared = ProducerShared { key, name, topic_epoch: None, last_stored: None, topic };
            Producer { inner: Arc::new(shared) }
        }));
    }

    pub(super) fn subscribe(&mut self, request: SubscribeRequest) {
        let SubscribeRequest { options, sink, place, reply } = request;
        let admitted = self.attempts.admit(&self.policies, &options, self.now);
        if let Err(error) = admitted.and_then(|()| self.check_subscribe(&options)) {
            let _ = reply.send(Err(error));
            return;
        }
        let key = ConsumerKey(self.next_consumer);
        self.next_consumer += 1;
        let name: Arc<str> = options.subscription.as_str().into();
        let dispatch = dispatch_options(&self.config, &self.policies, &self.shared.name);
        let new = || Audience::new(&options, self.next_entry, dispatch, self.now);
        let audience = self.audiences.entry(Arc::clone(&name)).or_insert_with(new);
        let consumer = ConnectedConsumer::new(options, (sink, place), self.now);
        let permits = Arc::clone(&consumer.permits);
        let address = ConsumerAddress { subscription: name, key };
        let topic = Arc::clone(&self.shared);
        let handle = Consumer { inner: Arc::new(ConsumerShared { address, topic, permits }) };
        // If the caller is gone, dropping the handle closes the consumer again.
        let _ = reply.send(Ok(handle));
        audience.join(key, consumer, self.next_entry, (self.now, self.wall));
    }

    fn check_subscribe(&self, options: &SubscribeOptions) -> Result<(), BrokerError> {
        let name = options.subscription.as_str();
        check_name("subscription", name, self.config.name_bytes_max)?;
        check_keys(options)?;
        let begins_at_message = matches!(options.initial_position, InitialPosition::At(_));
        if begins_at_message || options.rollback_seconds > 0 || options.read_compacted {
            return Err(not_offered());
        }
        let connected = self.audiences.values().map(|one| one.consumers.len()).sum();
        if is_reached(self.policies.consumers_max, connected) {
            return Err(BrokerError::ConsumerBusy("Topic reached max consumers limit".to_owned()));
        }
        let Some(audience) = self.audiences.get(name) else {
            let count = self.audiences.len();
            if count >= SUBSCRIPTIONS_MAX || is_reached(self.policies.subscriptions_max, count) {
                let rule = "the topic has too many subscriptions".to_owned();
                return Err(BrokerError::NotAllowed(rule));
            }
            return Ok(());
        };
        let count = audience.consumers.len();
        if is_reached(self.policies.consumers_per_subscription_max, count) {
            let reason = "Subscription reached max consumers limit".to_owned();
            return Err(BrokerError::ConsumerBusy(reason));
        }
        check_consumers(name, &audience.machine, count, options)
    }

    pub(super) fn consumer(
        &mut self,
        address: &ConsumerAddress,
    ) -> Option<(&mut Audience, ConsumerKey)> {
        let audience = self.audiences.get_mut(&address.subscription)?;
        audience.consumers.contains_key(&address.key).then_some((audience, address.key))
    }

    pub(super) fn flow(&mut self, address: &ConsumerAddress) {
        let at = (self.now, self.wall);
        let Some((audience, consumer)) = self.consumer(address) else { return };
        let Some(connected) = audience.consumers.get_mut(&consumer) else { return };
        connected.seen.flow = at.1;
        let permits = connected.permits.swap(0, Ordering::AcqRel);
        let permits = u32::try_from(permits).unwrap_or(u32::MAX);
        audience.drive(Event::Flow { consumer, permits }, &Arrival::default(), at);
    }

    pub(super) fn resume(&mut self, address: &ConsumerAddress) {
        let at = (self.now, self.wall);
        let Some((audience, consumer)) = self.consumer(address) else { return };
        let has_room = audience.consumers[&consumer].sink.has_room();
        audience.drive(Event::Room { consumer, has_room }, &Arrival::default(), at);
    }

    /// Removes a consumer. Its subscription ends with the last one.
    pub(super) fn close_consumer(&mut self, address: &ConsumerAddress) {
        let (next, at) = (self.next_entry, (self.now, self.wall));
        let Some((audience, key)) = self.consumer(address) else { return };
        audience.leave(key, next, at);
        if audience.consumers.is_empty() {
            self.audiences.remove(&address.subscription);
        }
    }

    pub(super) fn unsubscribe(
        &mut self,
        address: &ConsumerAddress,
        force: bool,
    ) -> Result<(), BrokerError> {
        let Some((audience, key)) = self.consumer(address) else {
            return Err(BrokerError::NotReady("the consumer is closed".to_owned()));
        };
        if audience.consumers.len() > 1 && !force {
            let reason = format!("subscription {} has other consumers", audience.name);
            return Err(BrokerError::ConsumerBusy(reason));
        }
        if let Some(audience) = self.audiences.remove(&address.subscription) {
            audience.close(&CloseReason::SubscriptionDeleted, Some(key));
        }
        Ok(())
    }

    pub(super) fn delete_subscription(
        &mut self,
        name: &str,
        force: bool,
    ) -> Result<(), BrokerError> {
        if !force && self.audiences.contains_key(name) {
            return Err(BrokerError::InUse(format!("subscription {name} has consumers")));
        }
        let missing = || BrokerError::SubscriptionNotFound(name.to_owned());
        let audience = self.audiences.remove(name).ok_or_else(missing)?;
        audience.close(&CloseReason::SubscriptionDeleted, None);
        Ok(())
    }

    pub(super) fn consumer_stats(&mut self, address: &ConsumerAddress) -> ConsumerStats {
        let now = self.now;
        let stats = self.consumer(address).and_then(|(audience, key)| {
            Some(audience.consumers.get(&key)?.stats(key, &audience.machine, now))
        });
        stats.unwrap_or_default()
    }

    /// Explains why a subscription receives nothing at the moment.
    pub(super) fn why(&self, name: &str) -> Result<String, BrokerError> {
        let missing = || BrokerError::SubscriptionNotFound(name.to_owned());
        let audience = self.audiences.get(name).ok_or_else(missing)?;
        let has_permits = |key: &ConsumerKey| audience.machine.consumer_permits(*key) > 0;
        Ok(match audience.consumers.keys().any(has_permits) {
            true => "No message has arrived since its consumers are ready.".to_owned(),
            false => "Its consumers have granted no permits, and a non-persistent topic keeps no \
                      messages for them."
                .to_owned(),
        })
    }
}
