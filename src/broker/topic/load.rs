//! Loading a topic: takes over its managed ledger, opens the stored cursors and starts its task.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use super::access::EPOCH_PROPERTY;
use super::deduplication::Deduplication;
use super::delays::Delays;
use super::handle::{Stored, Topic, TopicShared};
use super::idempotence::Idempotence;
use super::inbox::Inbox;
use super::producers::ProducerNames;
use super::snapshots::{Derived, replay};
use super::task::{Subscriptions, TopicTask};
use super::transactions::{State, Tracked};
use super::transient;
use crate::broker::compaction::Compactor;
use crate::broker::config::BrokerConfig;
use crate::broker::dispatch::DispatchOptions;
use crate::broker::managed_ledger::{self, BrokerContext, Home, ManagedLedger, ManagedLedgerError};
use crate::broker::messages::{InitialPosition, SubscriptionType};
use crate::broker::policies::{Policies, PolicyLevel};
use crate::broker::subscription::Subscription;
use crate::broker::topic_state::StateName;
use crate::broker::traffic::VolumeCounter;
use crate::domain::{Domain, TopicName};
use crate::runtime::mailbox;
use crate::{in_state, reached};

/// Commands queued for a topic before callers wait and acknowledgements are refused.
pub(super) const MAILBOX_MAX: usize = 65_536;

/// The reason a topic was not loaded.
pub(in crate::broker) type LoadError = ManagedLedgerError;

/// Loads a topic. `on_end` is called when the topic ends here, before any client is notified.
pub(in crate::broker) async fn load(
    context: &Arc<BrokerContext>,
    home: Home,
    name: &TopicName,
    create: bool,
    names: Arc<ProducerNames>,
    on_end: impl FnOnce(&Topic) + Send + 'static,
) -> Result<Topic, LoadError> {
    let _state = in_state!("topic: load");
    if name.domain() == Domain::NonPersistent {
        return transient::load(context, name, create, names, on_end).await;
    }
    let (sender, receiver) = mailbox(MAILBOX_MAX);
    let inbox = Arc::new(Inbox::new(sender));
    let events = Arc::clone(&inbox);
    let opened = managed_ledger::open(context, home, &name.to_string(), create, events).await?;
    let (ledger, mut appender) = opened;
    let restored = restore(context, name, &ledger).await;
    let (deduplication, idempotence, transactions, delays, subscriptions) = match restored {
        Ok(restored) => restored,
        Err(error) => {
            reached!("topic: its stored state could not be read");
            appender.close().await;
            return Err(error);
        }
    };
    let shared = Arc::new(TopicShared {
        name: name.clone(),
        mailbox: inbox.mailbox.clone(),
        executor: Arc::<Inbox>::clone(&inbox),
        pending: AtomicUsize::new(0),
        pending_max: context.config.topic_pending_max,
        tenant: context.quotas.of(&name.namespace().tenant),
        closing: AtomicBool::new(false),
        has_old_transactions: AtomicBool::new(false),
        stored: Some(Stored {
            log: ledger.numbered(),
            compactor: Compactor::new(ledger.clone()),
            fetch_limit: Default::default(),
        }),
        published: VolumeCounter::default(),
        delivered: VolumeCounter::default(),
    });
    let topic = Topic { inner: Arc::clone(&shared) };
    let ended = topic.clone();
    let on_end = Box::new(move || on_end(&ended));
    let epoch = ledger.property(EPOCH_PROPERTY).await;
    let created = ledger.created().await;
    let mut task =
        TopicTask::new(shared, context, (ledger, appender), names, subscriptions, on_end);
    if let Some(epoch) = epoch {
        task.access.epoch = epoch.parse().ok();
    }
    task.created = created;
    task.deduplication = deduplication.map(Box::new);
    task.transactions.state =
        transactions.map_or(State::Unused, |own| State::Tracked(Box::new(own)));
    task.delays = delays;
    task.hurry_if_crowded();
    task.idempotence = idempotence;
    context.runtime.tasks.detach("topic", inbox.serve(Box::new(task), receiver));
    Ok(topic)
}

type Restored =
    (Option<Deduplication>, Option<Box<Idempotence>>, Option<Tracked>, Delays, Subscriptions);

/// Restores what is stored with a topic's log.
async fn restore(
    context: &BrokerContext,
    name: &TopicName,
    ledger: &ManagedLedger,
) -> Result<Restored, LoadError> {
    ledger.load_compaction().await?;
    let now = context.runtime.clock.now();
    let mut deduplication = open_deduplication(context, name, ledger).await?;
    let mut transactions = match ledger.state().contains(&StateName::Transactions) {
        true => Some(Tracked::open(ledger, now).await?),
        false => None,
    };
    let mut idempotence = match ledger.state().contains(&StateName::Sequences) {
        true => Some(Idempotence::open(ledger, now).await?),
        false => None,
    };
    let producers = deduplication.iter_mut().map(|own| own as &mut dyn Derived);
    let derived = producers.chain(transactions.iter_mut().map(|own| own as &mut dyn Derived));
    let derived = derived.chain(idempotence.iter_mut().map(|own| &mut **own as &mut dyn Derived));
    replay(ledger, derived.collect(), now).await?;
    // Subscriptions end before the first message of an open transaction.
    let dispatch = dispatch_options(&context.config, &context.policies.of(name), name);
    let subscriptions = open_subscriptions(context, ledger, dispatch).await?;
    let delays = Delays::open(ledger, context.runtime.clock.wall()).await?;
    Ok((deduplication, idempotence, transactions, delays, subscriptions))
}

/// Restores the numbers of producers of a topic with deduplication. They are deleted if it has none.
async fn open_deduplication(
    context: &BrokerContext,
    topic: &TopicName,
    ledger: &ManagedLedger,
) -> Result<Option<Deduplication>, LoadError> {
    let mut is_wanted = context.policies.of(topic).deduplication == Some(true);
    if !is_wanted && !ledger.state().contains(&StateName::Producers) {
        return Ok(None);
    }
    if !is_wanted {
        // This broker may not have seen the last change, and what is deleted cannot be restored.
        let confirmed = context.policies.read_in_force(&PolicyLevel::Topic(topic.clone())).await;
        let confirmed = confirmed.map_err(|error| LoadError::Metadata(error.to_string()))?;
        is_wanted = confirmed.deduplication == Some(true);
    }
    if is_wanted {
        return Deduplication::open(ledger, context.runtime.clock.now()).await.map(Some);
    }
    Deduplication::delete(ledger).await.map(|()| None)
}

/// Returns the dispatch options of a topic's subscriptions.
pub(super) fn dispatch_options(
    config: &BrokerConfig,
    policies: &Policies,
    topic: &TopicName,
) -> DispatchOptions {
    DispatchOptions {
        unacked_max: policies.unacked_max().unwrap_or(config.unacked_per_consumer_max),
        unacked_total_max: policies
            .unacked_total_max()
            .unwrap_or(config.unacked_per_subscription_max),
        delayed_max: config.delayed_per_subscription_max,
        partition: topic.partition(),
    }
}

/// Opens the stored subscriptions, without consumers.
async fn open_subscriptions(
    context: &BrokerContext,
    ledger: &ManagedLedger,
    dispatch: DispatchOptions,
) -> Result<Subscriptions, LoadError> {
    let now = context.runtime.clock.now();
    let mut subscriptions = BTreeMap::new();
    for (number, name) in (0..).zip(ledger.subscription_names()) {
        // The cursor exists, so the initial position is not used. The first consumer decides the
        // subscription type.
        let cursor = ledger.open_cursor(&name, InitialPosition::Earliest, Vec::new()).await?;
        let name: Arc<str> = name.into();
        let subscription = Subscription::new(
            Arc::clone(&name),
            number,
            SubscriptionType::Exclusive,
            cursor,
            ledger.visible_end(),
            dispatch,
            now,
        );
        subscriptions.insert(name, Box::new(subscription));
    }
    Ok(subscriptions)
}
