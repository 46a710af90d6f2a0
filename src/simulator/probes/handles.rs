//! A producer and a consumer that use a topic without a front end.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::{ProbeError, Turn};
use crate::broker::{
    AppendTerms, CloseReason, ConnectionInfo, Consumer, ConsumerSink, Delivery, InitialPosition,
    ProducerOptions, ProducerSink, Publish, PublishOutcome, SubscribeOptions, SubscriptionType,
};
use crate::domain::EntryAttributes;
use crate::runtime::Watched;

/// Time in which a broker must answer a producer, or deliver what it owes.
const ANSWER_LIMIT: Duration = Duration::from_secs(15);
/// Entries of one call; fewer than any limit of pending entries.
pub(super) const BURST_MAX: u64 = 6;

/// The items that a broker has sent to a producer or consumer, and whether it has closed that.
struct Inbox<T>(Watched<(Vec<T>, bool)>);

impl<T> Inbox<T> {
    fn new() -> Arc<Self> {
        Arc::new(Self(Watched::new((Vec::new(), false))))
    }

    fn add(&self, more: Vec<T>) {
        self.0.update(|(items, _)| items.extend(more));
    }

    fn close(&self) {
        self.0.update(|(_, is_closed)| *is_closed = true);
    }

    /// Waits until the items are complete, at most until the time limit, and takes them. Fails if the
    /// broker closes the handle before.
    async fn take(
        &self,
        turn: &Turn<'_>,
        is_complete: impl Fn(&[T]) -> bool,
    ) -> Result<Vec<T>, ProbeError> {
        let ended = self.0.wait_until(|(items, is_closed)| match is_complete(items) {
            true => Some(Ok(())),
            false => is_closed.then(|| Err(ProbeError::Failed("closed by the broker".to_owned()))),
        });
        turn.state.runtime.clock.timeout(ANSWER_LIMIT, ended).await.unwrap_or(Ok(()))?;
        Ok(self.0.update(|(items, _)| std::mem::take(items)))
    }
}

impl ProducerSink for Inbox<PublishOutcome> {
    fn published(&self, outcomes: Vec<PublishOutcome>) {
        self.add(outcomes);
    }

    fn closed(&self, _reason: CloseReason) {
        self.close();
    }
}

impl ConsumerSink for Inbox<Delivery> {
    fn deliver(&self, deliveries: Vec<Delivery>) {
        self.add(deliveries);
    }

    fn has_room(&self) -> bool {
        true
    }

    fn active_changed(&self, _is_active: bool) {}

    fn closed(&self, _reason: CloseReason) {
        self.close();
    }
}

/// Returns an entry with a random payload. The largest batches need two words in a bit set.
pub(super) fn draw_entry(turn: &Turn<'_>) -> Publish {
    let message_count = [1, 1, 3, 3, 70][turn.random.below(5) as usize];
    let padding = turn.random.below(200) as usize;
    Publish {
        sequence_id: 0,
        highest_sequence_id: None,
        message_count,
        is_batch: message_count > 1,
        publish_time: turn.state.runtime.clock.wall(),
        attributes: EntryAttributes::default(),
        client_bytes: Bytes::from(format!("{:padding$}", turn.random.next())),
        terms: AppendTerms::default(),
    }
}

/// Publishes entries with one call and returns their outcomes.
pub(super) async fn publish(
    turn: &Turn<'_>,
    entries: &[Publish],
) -> Result<Vec<PublishOutcome>, ProbeError> {
    let inbox = Inbox::<PublishOutcome>::new();
    let options = ProducerOptions::shared(1, ConnectionInfo::default());
    let producer = turn.topic.add_producer(options, Arc::<Inbox<_>>::clone(&inbox)).await?;
    producer.publish(entries.to_vec());
    let outcomes = inbox.take(turn, |outcomes| outcomes.len() >= entries.len()).await?;
    match outcomes.len() == entries.len() {
        true => Ok(outcomes),
        false => Err(ProbeError::Failed(format!("{} entries get {outcomes:?}", entries.len()))),
    }
}

/// A consumer that never runs out of permits.
pub(super) struct Receiver {
    pub(super) consumer: Consumer,
    pub(super) is_exclusive: bool,
    inbox: Arc<Inbox<Delivery>>,
}

impl Receiver {
    /// Joins a subscription as an Exclusive or a Shared consumer.
    pub(super) async fn join(turn: &Turn<'_>, subscription: &str) -> Result<Self, ProbeError> {
        let is_exclusive = turn.random.chance(0.6);
        let kind =
            if is_exclusive { SubscriptionType::Exclusive } else { SubscriptionType::Shared };
        let options =
            SubscribeOptions::durable(subscription.to_owned(), kind, InitialPosition::Latest);
        let inbox = Inbox::<Delivery>::new();
        let consumer = turn.topic.subscribe(options, Arc::<Inbox<_>>::clone(&inbox)).await?;
        consumer.flow(u32::MAX / 2);
        Ok(Self { consumer, is_exclusive, inbox })
    }

    pub(super) fn is_closed(&self) -> bool {
        self.inbox.0.read(|(_, is_closed)| *is_closed)
    }

    /// Returns the deliveries since the last call, once they are complete or the time is over.
    pub(super) async fn receive(
        &self,
        turn: &Turn<'_>,
        is_complete: impl Fn(&[Delivery]) -> bool,
    ) -> Result<Vec<Delivery>, ProbeError> {
        self.inbox.take(turn, is_complete).await
    }
}
