//! Everything clients did and observed in one run. Each published message carries a unique number,
//! which keeps the checkers linear. Operations without a response stay in the history as unknown.

use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;

use super::feature_history::FeatureHistory;
use super::guest_history::GuestHistory;
use super::kafka_history::KafkaHistory;
use super::ledger_history::LedgerTrial;
use super::metadata_history::MetadataHistory;
use super::promises::NodePromises;
use super::quiet_history::QuietTopic;
use super::recorded_event::RecordedEvent;
use super::stream_history::StreamHistory;
use super::table_history::TableHistory;
use super::transfer_history::TransferHistory;
use crate::broker::SubscriptionType;
use crate::domain::{LedgerId, Position};
use crate::runtime::sim::{Note, Recorder};

/// Location of a message: its entry and, if the entry is a batch, its index there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Place {
    pub position: Position,
    /// Index within the batch, -1 without a batch.
    pub batch_index: i32,
}

impl std::fmt::Display for Place {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}:{}", self.position, self.batch_index)
    }
}

/// The Exclusive or Failover subscription that is consumed until everything is delivered.
pub const ORDERED: &str = "ordered";
/// The Shared one.
pub const SHARED: &str = "shared";
/// The Key_Shared one, in runs with keys.
pub const KEY_SHARED: &str = "key-shared";
/// The Exclusive subscription that seeks back.
pub const REWINDER: &str = "rewinder";

/// Returns whether a subscription of the workloads is Exclusive or Failover.
pub fn has_one_consumer(subscription: &str) -> bool {
    [ORDERED, REWINDER].contains(&subscription)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageNumber(pub u64);

/// Outcome of a publish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishFate {
    /// Acknowledged at this place.
    Committed(Place),
    /// Definitely not stored.
    Rejected,
    /// No answer arrived.
    Unknown,
}

#[derive(Clone, Debug)]
pub struct PublishRecord {
    pub topic: String,
    /// Number of the producer, unique in the run. Its messages are ordered.
    pub producer: u32,
    /// Virtual time, nanoseconds.
    pub sent_at: u64,
    pub fate: PublishFate,
    /// `host:port` of the broker it was sent to.
    pub broker: String,
    pub key: Option<u64>,
    /// Delay requested for Shared and Key_Shared subscriptions, nanoseconds.
    pub delay: u64,
}

#[derive(Clone, Debug)]
pub struct DeliveryRecord {
    pub topic: String,
    pub subscription: String,
    /// Number of the consumer session, unique in the run.
    pub session: u32,
    /// `None` if the bytes are not a message of the workloads.
    pub number: Option<MessageNumber>,
    /// Place reported by the broker.
    pub position: Place,
    pub redeliveries: u32,
    /// Virtual time, nanoseconds.
    pub at: u64,
}

/// An acknowledgement and its receipt.
#[derive(Clone, Debug)]
pub struct AckRecord {
    pub topic: String,
    pub subscription: String,
    pub session: u32,
    pub position: Place,
    /// Virtual time, nanoseconds.
    pub asked_at: u64,
    /// Virtual time of the receipt, nanoseconds; `None` if none arrived.
    pub receipt_at: Option<u64>,
}

impl AckRecord {
    /// Returns the note for a recording.
    fn note(&self, event: RecordedEvent, number: u64) -> Note {
        let text = format!("{} {}, at {}", self.topic, self.subscription, self.position);
        Note::from(event).facts(place_facts(number, self.position)).text(text)
    }
}

/// A session of a subscription that only acknowledges cumulatively: its deliveries must have no
/// gaps.
#[derive(Clone, Debug)]
pub struct RewindRecord {
    pub topic: String,
    pub session: u32,
    /// Target of the seek directly before the session, if it was acknowledged.
    pub sought: Option<Rewind>,
}

/// Target of a seek.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rewind {
    /// The first retained message.
    Earliest,
    To(Position),
}

/// A subscription that began during the run.
#[derive(Clone, Copy, Debug)]
pub struct Joined {
    /// Virtual time when its creation was confirmed, nanoseconds.
    pub at: u64,
    /// True if it began at the first message.
    pub has_all: bool,
}

/// The ledgers of a topic after the run and the epoch of its last owner.
#[derive(Clone, Debug, Default)]
pub struct FinalChain {
    pub epoch: u64,
    pub ledgers: Vec<ListedLedger>,
}

/// A ledger in the topic's record after the run.
#[derive(Clone, Debug, Deserialize)]
pub struct ListedLedger {
    pub id: u64,
    /// Number of entries; valid only if `closed`.
    pub entries: u64,
    pub closed: bool,
    /// The topic's epoch when the ledger was added.
    pub epoch: u64,
}

#[derive(Debug, Default)]
pub struct History {
    pub quiet_topics: BTreeMap<String, QuietTopic>,
    pub publishes: BTreeMap<MessageNumber, PublishRecord>,
    /// In order of arrival.
    pub deliveries: Vec<DeliveryRecord>,
    /// In order of sending.
    pub acks: Vec<AckRecord>,
    /// Entries of which a session requested redelivery.
    pub returned: BTreeSet<(u32, Position)>,
    /// By topic, the last place up to which the subscription [`ORDERED`] tried to acknowledge.
    pub cumulative_acks: BTreeMap<String, Place>,
    /// By topic and subscription, the final session, which received everything left unacknowledged.
    pub last_sessions: BTreeMap<(String, String), u32>,
    /// By session, the virtual time in nanoseconds when it subscribed.
    pub sessions_asked: BTreeMap<u32, u64>,
    /// Sessions whose deliveries must have no gaps, in order.
    pub rewinds: Vec<RewindRecord>,
    /// By topic and subscription, those that began during the run.
    pub joined: BTreeMap<(String, String), Joined>,
    /// By topic and subscription, the number of unacknowledged entries in the final statistics.
    pub backlogs: BTreeMap<(String, String), u64>,
    /// True if messages have keys and there is a Key_Shared subscription.
    pub has_keys: bool,
    /// True if the subscription [`ORDERED`] is a Failover one.
    pub fails_over: bool,
    /// Topics with trimming: the beginning of their final log is missing.
    pub trimmed: BTreeSet<String>,
    /// Descriptions of protocol violations by the broker.
    pub protocol_violations: Vec<String>,
    /// Number of subscriptions whose properties were checked.
    pub properties_seen: u64,
    /// Subscriptions that lost their properties.
    pub properties_lost: Vec<String>,
    /// Per topic, the whole log as read after the run.
    pub final_log: BTreeMap<String, Vec<(Place, Option<MessageNumber>)>>,
    /// Per topic, its ledgers after the run.
    pub final_chains: BTreeMap<String, FinalChain>,
    pub metadata: MetadataHistory,
    pub streams: StreamHistory,
    pub tables: TableHistory,
    pub transfers: TransferHistory,
    pub kafka: KafkaHistory,
    pub guests: GuestHistory,
    pub features: FeatureHistory,
    /// The most by which faults put the wall clock of a broker ahead.
    pub clocks_ahead: Duration,
    /// The most by which they put one behind.
    pub clocks_behind: Duration,
    /// Promises of nodes about their own disks.
    pub promises: NodePromises,
    pub ledgers: BTreeMap<LedgerId, LedgerTrial>,
    /// Places delivered so far, by topic and subscription.
    delivered: BTreeMap<(String, String), BTreeSet<Place>>,
    deliveries_seen: usize,
    /// Committed messages that a subscription has not received yet, while nothing is published.
    awaited: Vec<(String, String, Place)>,
    /// True while nothing is published, so that consumers must not help by coming again.
    pub is_quiet: bool,
    /// Virtual time at which all clients were stopped, nanoseconds.
    pub stopped_at: Option<u64>,
    /// Length of the prefix of the final log known to be delivered, by topic and subscription.
    found_delivered: BTreeMap<(String, String), usize>,
    next_number: u64,
    next_producer: u32,
    next_session: u32,
    /// Records events as they happen, if the run is recorded.
    recorder: Recorder,
    /// Record ids of requests without an answer, if the run is recorded.
    asked: BTreeMap<(u8, u64), u32>,
}

/// The clock that stamps all events of a history: one for all clients, independent of the clocks of
/// nodes.
#[derive(Clone)]
pub struct HistoryClock(Arc<dyn Fn() -> Duration + Send + Sync>);

impl HistoryClock {
    pub fn new(now: impl Fn() -> Duration + Send + Sync + 'static) -> Self {
        Self(Arc::new(now))
    }

    /// Returns the time since the start of the run.
    pub fn now(&self) -> Duration {
        (self.0)()
    }
}

/// A history shared by the workloads of a run.
#[derive(Clone, Default)]
pub struct SharedHistory(Arc<Mutex<History>>);

impl SharedHistory {
    /// Locks the history. Never hold the guard across an await.
    pub fn lock(&self) -> MutexGuard<'_, History> {
        self.0.lock()
    }

    /// Creates a history that also adds its events to a recording.
    pub fn recorded(recorder: Recorder) -> Self {
        let history = Self::default();
        history.lock().recorder = recorder;
        history
    }
}

impl History {
    /// Returns an unused producer number.
    pub fn new_producer(&mut self) -> u32 {
        self.next_producer += 1;
        self.next_producer
    }

    /// Returns an unused session number for a consumer that is about to subscribe at `at`.
    pub fn new_session(&mut self, at: u64) -> u32 {
        self.next_session += 1;
        self.sessions_asked.insert(self.next_session, at);
        self.next_session
    }

    /// Records a send and returns the message's number. The outcome is unknown until reported.
    pub fn sent(&mut self, topic: &str, producer: u32, at: u64) -> MessageNumber {
        self.next_number += 1;
        let number = MessageNumber(self.next_number);
        let record = PublishRecord {
            topic: topic.to_owned(),
            producer,
            sent_at: at,
            fate: PublishFate::Unknown,
            broker: String::new(),
            key: None,
            delay: 0,
        };
        self.publishes.insert(number, record);
        self.note_question(RecordedEvent::Publish, number.0, || {
            let facts = [number.0 as i64, i64::from(producer), 0];
            Note::from(RecordedEvent::Publish).facts(facts).text(topic)
        });
        number
    }

    /// Adds a client's request to the recording. `number` is unique among requests of this kind.
    pub fn note_question(&mut self, what: RecordedEvent, number: u64, note: impl FnOnce() -> Note) {
        let record = self.recorder.note(note);
        if record != 0 {
            self.asked.insert((what as u8, number), record);
        }
    }

    /// Adds the answer to a request to the recording.
    pub fn note_answer(
        &mut self,
        what: RecordedEvent,
        number: u64,
        note: impl FnOnce(&Self) -> Note,
    ) {
        let record = self.recorder.note(|| note(self));
        if let Some(question) = self.asked.remove(&(what as u8, number)) {
            self.recorder.also(record, question);
        }
    }

    /// Adds an event of a client to the recording.
    pub fn note(&self, note: impl FnOnce() -> Note) {
        self.recorder.note(note);
    }

    /// Records the key and the delay of a message.
    pub fn sent_with(&mut self, number: MessageNumber, key: Option<u64>, delay: Duration) {
        if let Some(record) = self.publishes.get_mut(&number) {
            record.key = key;
            record.delay = u64::try_from(delay.as_nanos()).unwrap_or(u64::MAX);
        }
    }

    /// Returns the subscriptions whose consumers continue until everything is delivered.
    pub fn drained(&self) -> Vec<(&'static str, SubscriptionType)> {
        let ordered = match self.fails_over {
            true => SubscriptionType::Failover,
            false => SubscriptionType::Exclusive,
        };
        let by_key = self.has_keys.then_some((KEY_SHARED, SubscriptionType::KeyShared));
        [(ORDERED, ordered), (SHARED, SubscriptionType::Shared)].into_iter().chain(by_key).collect()
    }

    /// Returns by session the time at which its youngest message was sent. Until then a broker
    /// certainly served it.
    pub fn served_until(&self) -> BTreeMap<u32, u64> {
        let mut times = BTreeMap::new();
        for delivery in &self.deliveries {
            let message = delivery.number.and_then(|number| self.publishes.get(&number));
            let time: &mut u64 = times.entry(delivery.session).or_default();
            *time = message.map_or(0, |message| message.sent_at).max(*time);
        }
        times
    }

    /// Records which broker a message was sent to.
    pub fn sent_to(&mut self, number: MessageNumber, broker: String) {
        if let Some(record) = self.publishes.get_mut(&number) {
            record.broker = broker;
        }
    }

    /// Records the outcome of a publish.
    pub fn record_outcome(&mut self, number: MessageNumber, fate: PublishFate) {
        if let Some(record) = self.publishes.get_mut(&number) {
            record.fate = fate;
        }
        self.note_answer(RecordedEvent::Publish, number.0, |_| match fate {
            PublishFate::Committed(place) => Note::from(RecordedEvent::Committed)
                .facts(place_facts(number.0, place))
                .text(place.to_string()),
            _ => Note::from(RecordedEvent::Rejected).facts([number.0 as i64, 0, 0]),
        });
    }

    pub fn delivered(&mut self, delivery: DeliveryRecord) {
        self.recorder.note(|| {
            let number = delivery.number.map_or(0, |number| number.0);
            let DeliveryRecord { topic, subscription, session, position, .. } = &delivery;
            let text = format!("{topic} {subscription}, session {session}, at {position}");
            Note::from(RecordedEvent::Delivered).facts(place_facts(number, *position)).text(text)
        });
        self.deliveries.push(delivery);
    }

    /// Records an acknowledgement without receipt and returns its number.
    pub fn record_ack(&mut self, ack: AckRecord) -> usize {
        let number = self.acks.len();
        self.note_question(RecordedEvent::Acknowledge, number as u64, || {
            ack.note(RecordedEvent::Acknowledge, number as u64)
        });
        self.acks.push(ack);
        number
    }

    /// Records the time at which an acknowledgement's receipt arrived.
    pub fn confirm_ack(&mut self, ack: usize, at: u64) {
        if let Some(record) = self.acks.get_mut(ack) {
            record.receipt_at = Some(at);
        }
        self.note_answer(RecordedEvent::Acknowledge, ack as u64, |history| {
            let record = history.acks.get(ack);
            record
                .map(|record| record.note(RecordedEvent::Acknowledged, ack as u64))
                .unwrap_or_default()
        });
    }

    fn note_deliveries(&mut self) {
        for delivery in self.deliveries.iter().skip(self.deliveries_seen) {
            let key = (delivery.topic.clone(), delivery.subscription.clone());
            self.delivered.entry(key).or_default().insert(delivery.position);
        }
        self.deliveries_seen = self.deliveries.len();
    }

    /// Begins the time in which nothing is published until everything committed is delivered.
    pub fn begin_quiet(&mut self) {
        self.is_quiet = true;
        self.await_committed();
    }

    /// Lists what [`Self::awaited`] waits for: every committed message, for each subscription.
    pub fn await_committed(&mut self) {
        let mut awaited = Vec::new();
        let drained = self.drained();
        for (_, record, place) in self.committed() {
            let drained = drained.iter().map(|(name, _)| (*name).to_owned());
            let joined = self.owed(record).map(str::to_owned);
            awaited.extend(drained.chain(joined).map(|name| (record.topic.clone(), name, place)));
        }
        self.awaited = awaited;
    }

    /// Returns the subscriptions that began during the run and must receive this message.
    pub fn owed(&self, record: &PublishRecord) -> impl Iterator<Item = &str> {
        let is_kept = !self.trimmed.contains(&record.topic);
        let (topic, sent_at) = (record.topic.clone(), record.sent_at);
        self.joined.iter().filter_map(move |((joined_topic, name), joined)| {
            let is_owed = sent_at > joined.at || (joined.has_all && is_kept);
            (*joined_topic == topic && is_owed).then_some(name.as_str())
        })
    }

    /// Returns a description of a committed message that some subscription has not received yet, if
    /// there is one.
    pub fn awaited(&mut self) -> Option<String> {
        self.note_deliveries();
        let delivered = &self.delivered;
        self.awaited.retain(|(topic, subscription, place)| {
            let key = (topic.clone(), subscription.clone());
            !delivered.get(&key).is_some_and(|places| places.contains(place))
        });
        let (topic, subscription, place) = self.awaited.first()?;
        Some(format!("{topic}/{subscription} never got {place}"))
    }

    /// Forgets the logs that were read, because more is published.
    pub fn forget_logs(&mut self) {
        self.final_log.clear();
        self.found_delivered.clear();
    }

    /// Returns a description of a message in the final log that some subscription has not received
    /// yet, if there is one.
    pub fn undelivered(&mut self) -> Option<String> {
        self.note_deliveries();
        let drained = self.drained();
        for (topic, log) in &self.final_log {
            for (subscription, _) in &drained {
                let key = (topic.clone(), (*subscription).to_owned());
                let got = self.delivered.entry(key.clone()).or_default();
                // The delivered prefix only grows: a long log is scanned once.
                let found = self.found_delivered.entry(key).or_default();
                let missing = log.iter().skip(*found).position(|(place, _)| !got.contains(place));
                *found = missing.map_or(log.len(), |missing| *found + missing);
                if let Some((place, _)) = log.get(*found) {
                    return Some(format!("{topic}/{subscription} never got {place}"));
                }
            }
        }
        None
    }

    /// Records that the subscription [`ORDERED`] tried to acknowledge everything up to `place`.
    pub fn record_cumulative_ack(&mut self, topic: &str, place: Place) {
        let last = self.cumulative_acks.entry(topic.to_owned()).or_insert(place);
        *last = (*last).max(place);
    }

    /// Returns the numbers of committed, rejected and unknown publishes.
    pub fn publish_counts(&self) -> [u64; 3] {
        let mut counts = [0; 3];
        for record in self.publishes.values() {
            counts[match record.fate {
                PublishFate::Committed(_) => 0,
                PublishFate::Rejected => 1,
                PublishFate::Unknown => 2,
            }] += 1;
        }
        counts
    }

    /// Returns the publishes that were acknowledged.
    pub fn committed(&self) -> impl Iterator<Item = (MessageNumber, &PublishRecord, Place)> {
        self.publishes.iter().filter_map(|(number, record)| match record.fate {
            PublishFate::Committed(position) => Some((*number, record, position)),
            PublishFate::Rejected | PublishFate::Unknown => None,
        })
    }
}

/// Returns number and place in the form used by recordings.
fn place_facts(number: u64, place: Place) -> [i64; 3] {
    [number as i64, place.position.ledger.0 as i64, place.position.entry.0]
}

/// Bytes of a body before the filler.
const HEAD_BYTES: usize = 16;
/// Period of the filler.
const FILLER_BYTES: usize = 256;

/// Returns one period of the filler for this message.
fn filler(number: MessageNumber) -> [u8; FILLER_BYTES] {
    std::array::from_fn(|at| (number.0 as u8).wrapping_add(at as u8))
}

/// Returns the body of a message: its number, then filler derived from it, so that mixed-up bytes
/// are detected.
pub fn encode_body(number: MessageNumber, length: usize) -> Vec<u8> {
    let length = length.max(HEAD_BYTES);
    let filler = filler(number);
    let mut body = Vec::with_capacity(length.next_multiple_of(FILLER_BYTES));
    while body.len() < length {
        body.extend_from_slice(&filler);
    }
    body.truncate(length);
    body[..8].copy_from_slice(&number.0.to_be_bytes());
    body[8..HEAD_BYTES].copy_from_slice(&crate::runtime::mix(number.0).to_be_bytes());
    body
}

/// Returns the message number in a body, or `None` if any byte differs from the output of
/// [`encode_body`].
pub fn decode_body(body: &[u8]) -> Option<MessageNumber> {
    let head = body.get(..HEAD_BYTES)?;
    let number = MessageNumber(u64::from_be_bytes(head[..8].try_into().ok()?));
    let filler = filler(number);
    let mut parts = body.chunks(FILLER_BYTES);
    let first = parts.next()?;
    let is_good = head[8..] == crate::runtime::mix(number.0).to_be_bytes()
        && first[HEAD_BYTES..] == filler[HEAD_BYTES..first.len()]
        && parts.all(|part| part == &filler[..part.len()]);
    is_good.then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_byte_is_detected() {
        for length in [16, 100, 256, 700] {
            let body = encode_body(MessageNumber(77), length);
            assert_eq!((decode_body(&body), body.len()), (Some(MessageNumber(77)), length));
            for at in 0..body.len() {
                let mut changed = body.clone();
                changed[at] ^= 1;
                assert_eq!(decode_body(&changed), None, "byte {at} of {length}");
            }
        }
    }
}
