//! Joining a subscription; opens its cursor first if necessary.

use std::sync::Arc;
use std::time::Duration;

use super::command::{ConsumerAddress, SubscribeRequest};
use super::compacted;
use super::handle::{Consumer, ConsumerShared};
use super::job::Finished;
use super::load::dispatch_options;
use super::task::TopicTask;
use crate::broker::cursor::Cursor;
use crate::broker::dispatch::{ConsumerKey, Event, Joining};
use crate::broker::error::BrokerError;
use crate::broker::managed_ledger::{ManagedLedger, ManagedLedgerError};
use crate::broker::messages::{DispatchMode, InitialPosition, SubscribeOptions, SubscriptionType};
use crate::broker::subscription::{ConnectedConsumer, Subscription};
use crate::broker::topic_state::StateName;
use crate::domain::WallTime;

/// Subscriptions per topic; more are refused with `NotAllowed`.
pub(super) const SUBSCRIPTIONS_MAX: usize = 10_000;
/// Key ranges of one consumer; more are refused with `NotAllowed`.
const KEY_RANGES_MAX: usize = 1000;
/// Consumers of one topic waiting for the ownership check; more get `NotReady`.
const PROVING_MAX: usize = 10_000;
/// Consumers waiting for one cursor to open; more get `NotReady`.
const OPENING_MAX: usize = 1000;

impl TopicTask {
    /// Adds a consumer. Consumers of a stored subscription join only after an ownership check,
    /// because this broker does not know what was acknowledged at a newer owner.
    pub(super) fn subscribe(&mut self, request: SubscribeRequest) {
        let admitted = self.throttle.subscribe.admit(&self.policies, &request.options, self.now);
        if let Err(error) = admitted.and_then(|()| self.check_subscribe(&request.options)) {
            let _ = request.reply.send(Err(error));
            return;
        }
        if !request.options.durable {
            self.join(request);
            return;
        }
        self.proving += 1;
        let (ledger, writer) = (self.ledger.clone(), self.appender.writer());
        self.jobs.push(Box::pin(async move {
            let result = ledger.check_owned(writer).await;
            Finished::Proven { request, result }
        }));
    }

    pub(super) fn proven(
        &mut self,
        request: SubscribeRequest,
        result: Result<(), ManagedLedgerError>,
    ) {
        self.proving -= 1;
        // Checked again because the state may have changed meanwhile.
        let allowed = result.map_err(BrokerError::from);
        match allowed.and_then(|()| self.check_subscribe(&request.options)) {
            Ok(()) => self.join(request),
            Err(error) => drop(request.reply.send(Err(error))),
        }
    }

    fn join(&mut self, request: SubscribeRequest) {
        let name = request.options.subscription.clone();
        if self.subscriptions.contains_key(name.as_str()) {
            self.admit(request);
            return;
        }
        if let Some(waiting) = self.opening.get_mut(&name) {
            waiting.push(request);
            return;
        }
        let options = &request.options;
        let ledger = self.ledger.clone();
        let since = Duration::from_secs(options.rollback_seconds);
        let rollback = (!since.is_zero()).then(|| self.wall.before(since));
        let (initial, durable) = (options.initial_position, options.durable);
        let reads_compacted = options.read_compacted;
        let properties = options.subscription_properties.clone();
        let cursor_name = name.clone();
        self.jobs.push(Box::pin(async move {
            let result = match first_position(&ledger, initial, rollback).await {
                Ok(start) => {
                    let start =
                        if reads_compacted { compacted::start(&ledger, start) } else { start };
                    open_cursor(&ledger, &cursor_name, start, durable, properties).await
                }
                Err(error) => Err(error),
            };
            Finished::CursorOpened { name: cursor_name, result }
        }));
        self.opening.insert(name, vec![request]);
    }

    fn check_subscribe(&self, options: &SubscribeOptions) -> Result<(), BrokerError> {
        if self.closing.is_some() {
            return Err(BrokerError::NotReady("the topic is closing".to_owned()));
        }
        let name = &options.subscription;
        self.check_subscription_name(name)?;
        let name_bytes_max = self.config.name_bytes_max;
        if options.consumer_name.len() > name_bytes_max {
            let rule = format!("a consumer's name has up to {name_bytes_max} bytes");
            return Err(BrokerError::Invalid(rule));
        }
        check_keys(options)?;
        let mode = options.subscription_type.dispatch_mode();
        if options.read_compacted && mode != DispatchMode::OneActive {
            let rule =
                "readCompacted only allowed on failover or exclusive subscriptions".to_owned();
            return Err(BrokerError::NotAllowed(rule));
        }
        let known = self.subscriptions.contains_key(name.as_str());
        if !known && self.subscriptions.len() + self.opening.len() >= SUBSCRIPTIONS_MAX {
            let rule = format!("a topic has up to {SUBSCRIPTIONS_MAX} subscriptions");
            return Err(BrokerError::NotAllowed(rule));
        }
        self.check_consumer_limits(options)?;
        if self.proving >= PROVING_MAX {
            return Err(BrokerError::NotReady("too many consumers are joining".to_owned()));
        }
        if self.opening.get(name).is_some_and(|waiting| waiting.len() >= OPENING_MAX) {
            return Err(BrokerError::NotReady("the subscription is opening".to_owned()));
        }
        Ok(())
    }

    pub(super) fn check_subscription_name(&self, name: &str) -> Result<(), BrokerError> {
        check_name("subscription", name, self.config.name_bytes_max)?;
        if name.chars().any(char::is_control) {
            let rule = "a subscription's name has no control characters".to_owned();
            return Err(BrokerError::Invalid(rule));
        }
        if StateName::is_reserved(name) {
            return Err(BrokerError::Invalid(format!("the name {name} is reserved")));
        }
        Ok(())
    }

    pub(super) fn cursor_opened(&mut self, name: &str, result: Result<Cursor, ManagedLedgerError>) {
        // No consumer waits if the topic is closing.
        let Some(waiting) = self.opening.remove(name) else { return };
        let cursor = match result {
            Ok(cursor) => cursor,
            Err(error) => {
                for request in waiting {
                    let _ = request.reply.send(Err(error.clone().into()));
                }
                return;
            }
        };
        // An administrator creates a subscription without consumers; the first one decides the type.
        let kind = waiting
            .first()
            .map_or(SubscriptionType::Exclusive, |first| first.options.subscription_type);
        let name: Arc<str> = name.into();
        let subscription = Subscription::new(
            Arc::clone(&name),
            self.take_number(),
            kind,
            cursor,
            self.ledger.visible_end(),
            dispatch_options(&self.config, &self.policies, &self.shared.name),
            self.now,
        );
        self.subscriptions.insert(name, Box::new(subscription));
        for request in waiting {
            self.admit(request);
        }
    }

    pub(super) fn take_number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number
    }

    /// Adds a consumer to an open subscription or answers with the reason for refusing it.
    fn admit(&mut self, request: SubscribeRequest) {
        let SubscribeRequest { options, sink, place, reply } = request;
        let key = ConsumerKey(self.take_number());
        let Some(subscription) = self.subscriptions.get_mut(options.subscription.as_str()) else {
            return;
        };
        if let Err(error) = subscription.check_admission(&options) {
            let _ = reply.send(Err(error));
            return;
        }
        let name = Arc::clone(&subscription.name);
        let first_unacked = subscription.first_unacked();
        let machine = &mut subscription.machine;
        let (kind, key_sharing) = (options.subscription_type, options.key_sharing);
        if (machine.kind(), machine.key_sharing()) != (kind, key_sharing) {
            machine.change_kind(kind, key_sharing);
            self.drive(&name, Event::Reset { next: first_unacked });
        }
        let Some(subscription) = self.subscriptions.get_mut(&name) else { return };
        let joining = Joining {
            priority: options.priority_level,
            name: options.consumer_name.clone(),
            epoch: options.consumer_epoch,
            key_ranges: options.key_ranges.clone(),
        };
        let consumer = ConnectedConsumer::new(options, (sink, place), self.now);
        let permits = Arc::clone(&consumer.permits);
        tracing::debug!(
            topic = %self.shared.name, subscription = %name, consumer = key.0, id = consumer.options.consumer_id,
            address = consumer.options.connection.address, "consumer joined"
        );
        subscription.consumers.insert(key, Box::new(consumer));
        subscription.expires_at = None;
        let address = ConsumerAddress { subscription: Arc::clone(&name), key };
        let topic = Arc::clone(&self.shared);
        let handle = Consumer { inner: Arc::new(ConsumerShared { address, topic, permits }) };
        // If the caller is gone, dropping the handle closes the consumer again.
        let _ = reply.send(Ok(handle));
        self.drive(&name, Event::Joined { consumer: key, joining, first_unacked });
    }
}

/// Fails if the name of a producer or subscription has a wrong length.
pub(super) fn check_name(of: &str, name: &str, bytes_max: usize) -> Result<(), BrokerError> {
    if name.is_empty() || name.len() > bytes_max {
        return Err(BrokerError::Invalid(format!("a {of}'s name has 1 to {bytes_max} bytes")));
    }
    Ok(())
}

/// Fails if the keys that a consumer asks for cannot be honoured.
pub(super) fn check_keys(options: &SubscribeOptions) -> Result<(), BrokerError> {
    let ranges = &options.key_ranges;
    let is_sticky = options.key_sharing.is_sticky;
    if ranges.len() > KEY_RANGES_MAX {
        let rule = format!("a consumer has up to {KEY_RANGES_MAX} key ranges");
        return Err(BrokerError::NotAllowed(rule));
    }
    if let Some((first, last)) = ranges.iter().find(|(first, last)| first > last) {
        return Err(BrokerError::Invalid(format!("the key range {first} to {last} is empty")));
    }
    let reason = match options.subscription_type {
        SubscriptionType::KeyShared if is_sticky && ranges.is_empty() => {
            "a consumer that chooses its keys has at least one key range"
        }
        SubscriptionType::KeyShared if !is_sticky && !ranges.is_empty() => {
            "key ranges are only for consumers that choose their keys"
        }
        SubscriptionType::Shared | SubscriptionType::Failover if !ranges.is_empty() => {
            "key ranges are only for Key_Shared and Exclusive subscriptions"
        }
        _ => return Ok(()),
    };
    Err(BrokerError::NotAllowed(reason.to_owned()))
}

/// Returns the start of a subscription, by a time if there is one.
async fn first_position(
    ledger: &ManagedLedger,
    initial: InitialPosition,
    rollback: Option<WallTime>,
) -> Result<InitialPosition, ManagedLedgerError> {
    let Some(time) = rollback else { return Ok(initial) };
    Ok(match ledger.last_before(time).await? {
        Some(last) => InitialPosition::At(ledger.next_position(last)),
        None => InitialPosition::Earliest,
    })
}

async fn open_cursor(
    ledger: &ManagedLedger,
    name: &str,
    initial: InitialPosition,
    durable: bool,
    properties: Vec<(String, String)>,
) -> Result<Cursor, ManagedLedgerError> {
    if durable {
        ledger.open_cursor(name, initial, properties).await
    } else {
        Ok(ledger.open_transient_cursor(name, initial))
    }
}
