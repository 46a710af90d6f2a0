//! Two Key_Shared consumers that divide the keys anew in each session, and a reader with a range of keys.

use std::time::Duration;

use super::topic_client::{DURABLE, QUIET, TopicClient, next_message, number_of};
use crate::broker::{KeyRange, SubscriptionType};
use crate::client::{Consumer, ConsumerOptions, Message, OutgoingMessage};
use crate::runtime::Random;
use crate::simulator::feature_history::{Purpose, RangeSession, key_of, slot_of};
use crate::simulator::workloads::session::{SessionError, consumer_options};

/// Bursts of a session.
const BURSTS: usize = 3;

/// A consumer, and the index of its [`RangeSession`].
struct Ranged(Consumer, usize);

impl Ranged {
    async fn open(
        client: &TopicClient,
        range: KeyRange,
        is_reader: bool,
    ) -> Result<Self, SessionError> {
        let (name, options) = match is_reader {
            true => (client.new_name(), consumer_options(SubscriptionType::Exclusive, 10)),
            false => (DURABLE.to_owned(), consumer_options(SubscriptionType::KeyShared, 2)),
        };
        let options = ConsumerOptions { key_ranges: vec![range], durable: !is_reader, ..options };
        let consumer = client.consumer_with(&name, options).await?;
        Ok(client.record(|history| {
            history.ranges.push(RangeSession { range, is_reader, received: Vec::new() });
            Self(consumer, history.ranges.len() - 1)
        }))
    }

    fn record(&self, client: &TopicClient, message: &Message) {
        client.record(|history| history.ranges[self.1].received.extend(number_of(message)));
    }

    /// Takes messages until none arrives.
    async fn consume(&mut self, client: &TopicClient) -> Result<(), SessionError> {
        while let Some(message) = self.0.receive(QUIET).await? {
            self.record(client, &message);
            self.0.acknowledge_later(&[message.id]);
        }
        Ok(())
    }
}

/// Divides all slots right before or behind the slot of a key.
fn divide(random: &Random) -> [KeyRange; 2] {
    let last = slot_of(random.next() as usize) - random.below(2) as u16;
    [(0, last), (last + 1, u16::MAX)]
}

pub(super) async fn run(client: &TopicClient, random: &Random) -> Result<(), SessionError> {
    client.pause(random, 4000).await;
    let producer = client.producer().await?;
    let ranges = divide(random);
    let mut consumers = vec![Ranged::open(client, ranges[random.below(2) as usize], true).await?];
    for burst in 0..BURSTS {
        // The second range has no consumer at first, so its messages must wait.
        if let Some(range) = ranges.get(burst) {
            consumers.push(Ranged::open(client, *range, false).await?);
        }
        for _ in 0..2 {
            let number = client.new_message(Purpose::Plain);
            let template = OutgoingMessage { key: Some(key_of(number)), ..Default::default() };
            client.send(&producer, vec![number], template).await?;
        }
        client.pause(random, 8000).await;
        for consumer in &mut consumers {
            consumer.consume(client).await?;
        }
    }
    Ok(())
}

/// Records the log, reads one range to its end, and consumes until nothing is missing or time is over.
pub(super) async fn finish(client: &TopicClient, deadline: Duration) -> Result<(), SessionError> {
    // Not repeated while the consumer of a dead connection occupies a range.
    if client.record(|history| !history.logs.contains_key(&client.feature)) {
        client.read_log().await?;
    }
    let [low, high] = divide(&client.context.runtime.random);
    let is_missing = || client.record(|history| history.missed_by_ranges().next().is_some());
    if is_missing() {
        let mut one = Ranged::open(client, low, false).await?;
        let mut other = Ranged::open(client, high, false).await?;
        while is_missing() && client.now() < deadline {
            one.consume(client).await?;
            other.consume(client).await?;
        }
    }
    let mut reader = Ranged::open(client, low, true).await?;
    for _ in 0..client.record(|history| history.stored_in(low).count()) {
        let message = next_message(&mut reader.0).await?;
        reader.record(client, &message);
    }
    Ok(())
}
