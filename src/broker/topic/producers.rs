//! The producers of a topic: names, conflicts, and replacement by a newer connection.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::command::Reply;
use crate::broker::error::BrokerError;
use crate::broker::messages::{
    AppendSession, CloseReason, ProducerKey, ProducerOptions, ProducerSink, PublishOutcome,
};
use crate::broker::meter::Meter;
use crate::broker::quota::Place;
use crate::broker::shrink::shrink_map;
use crate::broker::stats::PublisherStats;
use crate::domain::{Instant, StorageFull};
use crate::runtime::prefetch;

/// Producers per topic; more are refused with `ProducerBusy`.
const PRODUCERS_MAX: usize = 10_000;
/// The time within which a producer that returns learns that storage was full.
const FULL_REPORTED: Duration = Duration::from_secs(5);

/// Generates producer names that are unique in the cluster: `<cluster>-<start>-<count>`.
pub(in crate::broker) struct ProducerNames {
    prefix: String,
    made: AtomicU64,
}

impl ProducerNames {
    /// Creates the generator for the broker's `start`-th start in the cluster.
    pub(in crate::broker) fn new(cluster: &str, start: u64) -> Self {
        Self { prefix: format!("{cluster}-{start}-"), made: AtomicU64::new(0) }
    }

    pub(super) fn next(&self) -> String {
        format!("{}{}", self.prefix, self.made.fetch_add(1, Ordering::Relaxed))
    }
}

pub(super) struct ConnectedProducer {
    pub(super) name: String,
    pub(super) options: ProducerOptions,
    pub(super) sink: Arc<dyn ProducerSink>,
    /// Counts it in its tenant's quota.
    place: Place,
    /// Entries without outcome.
    pub(super) pending: usize,
    /// Closed by the client; removed once nothing is pending.
    pub(super) closing: bool,
    /// The broker closes the producer, for this reason, once nothing is pending.
    pub(super) dismissed: Option<CloseReason>,
    pub(super) close_replies: Vec<Reply<()>>,
    pub(super) inward: Meter,
    /// Outcomes to send at the end of this turn.
    pub(super) outbox: Vec<PublishOutcome>,
    /// Broken off once an entry is refused, if the topic has deduplication or the sink stops at a failure.
    pub(super) session: AppendSession,
}

#[derive(Default)]
pub(super) struct Producers {
    /// Boxed: most topics have few producers, and a node of the map has room for eleven.
    by_key: BTreeMap<ProducerKey, Box<ConnectedProducer>>,
    by_name: BTreeMap<String, ProducerKey>,
    next_key: u64,
    /// Producers whose messages were refused because storage is full. At most [`PRODUCERS_MAX`].
    refused: BTreeMap<String, (StorageFull, Instant)>,
}

impl Producers {
    /// Adds a producer that has a name. Fails if a producer of the same name is connected, unless that is an
    /// earlier epoch of the same producer on the same connection: then it is removed and returned.
    pub(super) fn add(
        &mut self,
        options: ProducerOptions,
        (sink, place): (Arc<dyn ProducerSink>, Place),
        now: Instant,
    ) -> Result<(ProducerKey, String, Option<Box<ConnectedProducer>>), BrokerError> {
        if self.by_key.len() >= PRODUCERS_MAX {
            return Err(BrokerError::ProducerBusy(format!(
                "{PRODUCERS_MAX} producers are connected"
            )));
        }
        let name = options.name.clone().unwrap_or_default();
        let mut replaced = None;
        if let Some(holder_key) = self.by_name.get(&name).copied()
            && let Some(holder) = self.by_key.get(&holder_key)
        {
            let same = holder.options.connection.address == options.connection.address
                && holder.options.producer_id == options.producer_id;
            if !same || holder.options.epoch >= options.epoch {
                return Err(BrokerError::ProducerBusy(format!(
                    "a producer named {name} is connected"
                )));
            }
            replaced = self.remove(holder_key);
        }
        let key = ProducerKey(self.next_key);
        self.next_key += 1;
        self.by_name.insert(name.clone(), key);
        let producer = ConnectedProducer {
            name: name.clone(),
            options,
            sink,
            place,
            pending: 0,
            closing: false,
            dismissed: None,
            close_replies: Vec::new(),
            inward: Meter::new(now),
            outbox: Vec::new(),
            session: AppendSession::default(),
        };
        self.by_key.insert(key, Box::new(producer));
        Ok((key, name, replaced))
    }

    /// Starts loading the first producer, which usually is the only one.
    pub(super) fn prefetch(&self) {
        if let Some((_, first)) = self.by_key.first_key_value() {
            prefetch(&**first);
            prefetch(&*first.sink);
        }
    }

    pub(super) fn shrink(&mut self) {
        shrink_map(&mut self.by_key);
        shrink_map(&mut self.by_name);
    }

    /// Remembers that a message of a producer was refused because storage is full.
    pub(super) fn note_full(&mut self, key: ProducerKey, full: StorageFull, now: Instant) {
        let Some(producer) = self.by_key.get(&key) else { return };
        if self.refused.len() < PRODUCERS_MAX && !self.refused.contains_key(&producer.name) {
            self.refused.insert(producer.name.clone(), (full, now));
        }
    }

    /// Fails once for a producer that returns after [`Self::note_full`]: Pulsar's clients pass only this error
    /// on to their pending messages. Refusing it again would make the client back off for up to a minute.
    pub(super) fn report_full(&mut self, name: &str, now: Instant) -> Result<(), StorageFull> {
        let refused = self.refused.remove(name).filter(|(_, at)| now.since(*at) < FULL_REPORTED);
        refused.map_or(Ok(()), |(full, _)| Err(full))
    }

    pub(super) fn forget_old_refusals(&mut self, now: Instant) {
        self.refused.retain(|_, (_, at)| now.since(*at) < FULL_REPORTED);
    }

    pub(super) fn get(&self, key: ProducerKey) -> Option<&ConnectedProducer> {
        self.by_key.get(&key).map(Box::as_ref)
    }

    pub(super) fn get_mut(&mut self, key: ProducerKey) -> Option<&mut ConnectedProducer> {
        self.by_key.get_mut(&key).map(Box::as_mut)
    }

    pub(super) fn stats(&self, now: Instant) -> Vec<PublisherStats> {
        let open = self.by_key.values().filter(|producer| !producer.closing);
        open.map(|producer| {
            let inward = producer.inward.flow(now);
            PublisherStats {
                producer_id: producer.options.producer_id,
                producer_name: producer.name.clone(),
                access: producer.options.access,
                inward,
                average_message_bytes: inward.mean_bytes(),
                connection: producer.options.connection.clone(),
                metadata: producer.options.metadata.clone(),
            }
        })
        .collect()
    }

    /// Returns whether a producer of this name is connected.
    pub(super) fn is_connected(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    /// Counts the producers that are not closing.
    pub(super) fn open_count(&self) -> usize {
        self.by_name.len()
    }

    /// Releases the producer's name; the producer stays until nothing is pending.
    pub(super) fn begin_close(&mut self, key: ProducerKey, reply: Option<Reply<()>>) {
        let Some(producer) = self.by_key.get_mut(&key) else {
            answer(reply);
            return;
        };
        producer.closing = true;
        producer.close_replies.extend(reply);
        if self.by_name.get(&producer.name) == Some(&key) {
            self.by_name.remove(&producer.name);
        }
        self.finish_close(key);
    }

    /// Closes a producer after the outcomes of its pending entries. It takes no more.
    pub(super) fn dismiss(&mut self, key: ProducerKey, reason: CloseReason) {
        if let Some(producer) = self.by_key.get_mut(&key) {
            producer.dismissed.get_or_insert(reason);
        }
        self.begin_close(key, None);
    }

    /// Closes every connected producer after the outcomes of its pending entries.
    pub(super) fn dismiss_all(&mut self, reason: &CloseReason) {
        self.dismiss_if(|_| true, reason);
    }

    /// Closes some connected producers after the outcomes of their pending entries.
    pub(super) fn dismiss_if(
        &mut self,
        is_meant: impl Fn(&ProducerOptions) -> bool,
        reason: &CloseReason,
    ) {
        for key in self.by_name.values().copied().collect::<Vec<_>>() {
            if self.get(key).is_some_and(|producer| is_meant(&producer.options)) {
                self.dismiss(key, reason.clone());
            }
        }
    }

    /// Removes a closing producer if nothing is pending.
    pub(super) fn finish_close(&mut self, key: ProducerKey) {
        if !self.by_key.get(&key).is_some_and(|producer| producer.closing && producer.pending == 0)
        {
            return;
        }
        let Some(producer) = self.remove(key) else { return };
        let producer = *producer;
        // Its client may open another at once.
        drop(producer.place);
        if let Some(reason) = producer.dismissed {
            producer.sink.closed(reason);
        }
        for reply in producer.close_replies {
            answer(Some(reply));
        }
    }

    fn remove(&mut self, key: ProducerKey) -> Option<Box<ConnectedProducer>> {
        let producer = self.by_key.remove(&key)?;
        if self.by_name.get(&producer.name) == Some(&key) {
            self.by_name.remove(&producer.name);
        }
        Some(producer)
    }

    /// Removes and returns the producers that are not closing. Their entries in flight get no
    /// outcome.
    pub(super) fn take_open(&mut self) -> Vec<ConnectedProducer> {
        let open = std::mem::take(&mut self.by_name);
        open.into_values().filter_map(|key| self.by_key.remove(&key)).map(|open| *open).collect()
    }

    /// Removes and returns all producers.
    pub(super) fn take_all(&mut self) -> Vec<ConnectedProducer> {
        self.by_name.clear();
        std::mem::take(&mut self.by_key).into_values().map(|producer| *producer).collect()
    }
}

fn answer(reply: Option<Reply<()>>) {
    if let Some(reply) = reply {
        let _ = reply.send(());
    }
}
