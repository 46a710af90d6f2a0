//! A producer that numbers every message, sends each once, keeps a window of sends in flight, and
//! opens a new session whenever one breaks. It never re-sends: a send without an answer stays
//! unknown.

use std::collections::VecDeque;
use std::time::Duration;

use super::session::{Receipt, SendOutcome, SessionError, WorkloadClient};
use super::{Workload, WorkloadContext};
use crate::client::OutgoingMessage;
use crate::simulator::history::{MessageNumber, PublishFate, encode_body};

/// Number of different keys.
const KEYS: u64 = 8;
/// Longest delay of a message, milliseconds.
const DELAY_MAX_MS: u64 = 4000;
/// Pause before a new session.
const RECONNECT_PAUSE: Duration = Duration::from_millis(300);

/// Publishes to `topic` until stopped or until the plan's limit.
pub async fn publish(context: WorkloadContext, topic: String, number: u64) {
    let random = context.runtime.random.fork_numbered("publish", number);
    let mut steps = Taken { client: number, steps: 0 };
    while !context.stop.is_triggered() && steps.are_left(&context) {
        let session = publish_session(&context, &topic, &random, &mut steps).await;
        context.ended("producer", session);
        if context.stop.is_triggered() {
            return;
        }
        context.runtime.clock.sleep(RECONNECT_PAUSE).await;
    }
}

/// Progress of a producer over all its sessions.
struct Taken {
    client: u64,
    steps: u64,
}

impl Taken {
    fn are_left(&self, context: &WorkloadContext) -> bool {
        self.steps < context.plan.messages_max
    }

    /// Advances by one step. Returns whether its message is to be sent.
    fn take(&mut self, context: &WorkloadContext) -> bool {
        let step = self.steps;
        self.steps += 1;
        context.plan.sends.as_ref().is_none_or(|sends| sends.has(self.client, step))
    }
}

async fn publish_session(
    context: &WorkloadContext,
    topic: &str,
    random: &crate::runtime::Random,
    steps: &mut Taken,
) -> Result<(), SessionError> {
    let client = WorkloadClient::connect(context).await?;
    let producer = client.producer(topic, context.plan.batch_messages).await?;
    // Each session counts as a producer of its own: a message of a broken session may still arrive
    // after those of the next, and no broker can detect that.
    let identity = context.history.lock().new_producer();
    let mut in_flight: VecDeque<(MessageNumber, _)> = VecDeque::new();
    let window = context.plan.producer_window as usize;
    let (low, high) = context.plan.body_bytes;
    let burst = u64::from(context.plan.publish_burst);
    let mut sent = 0_u64;
    while !context.stop.is_triggered() && steps.are_left(context) {
        let is_sent = steps.take(context);
        let at = context.stamp();
        let length = low + random.below(high - low + 1);
        let (key, delay) = key_and_delay(context, identity, random);
        if is_sent {
            let number = {
                let mut history = context.history.lock();
                let number = history.sent(topic, identity, at);
                history.sent_to(number, producer.broker());
                history.sent_with(number, key, delay);
                number
            };
            let body = encode_body(number, usize::try_from(length).unwrap_or(16));
            let now = context.runtime.clock.wall().0;
            let message = OutgoingMessage {
                key: key.map(|key| key.to_string()),
                deliver_at: (!delay.is_zero()).then_some(now + delay.as_millis() as u64),
                ..OutgoingMessage::new(body)
            };
            in_flight.push_back((number, producer.send_message(message).await?));
        }
        while in_flight.len() >= window {
            if let Some((number, receipt)) = in_flight.pop_front() {
                settle(context, number, receipt).await?;
            }
        }
        sent += 1;
        if sent.is_multiple_of(burst) {
            let pause = burst * context.plan.publish_interval.as_millis() as u64;
            let pause = Duration::from_millis(random.below(2 * pause + 1));
            let pause = pause.max(context.plan.lull_left(context.clock.now()));
            tokio::select! {
                biased;
                () = context.stop.triggered() => {}
                () = context.runtime.clock.sleep(pause) => {}
            }
        }
    }
    while let Some((number, receipt)) = in_flight.pop_front() {
        settle(context, number, receipt).await?;
    }
    producer.close().await
}

/// Returns the key and the delay of the next message, in runs with keys. All messages of a batch
/// have the same key.
fn key_and_delay(
    context: &WorkloadContext,
    identity: u32,
    random: &crate::runtime::Random,
) -> (Option<u64>, Duration) {
    if !context.plan.workloads.contains(&Workload::Keys) {
        return (None, Duration::ZERO);
    }
    let key = match context.plan.batch_messages {
        1 => random.below(KEYS),
        _ => KEYS + u64::from(identity),
    };
    let delay = if random.chance(0.1) { random.below(DELAY_MAX_MS) } else { 0 };
    (Some(key), Duration::from_millis(delay))
}

async fn settle(
    context: &WorkloadContext,
    number: MessageNumber,
    receipt: Receipt,
) -> Result<(), SessionError> {
    let outcome = receipt.outcome().await?;
    let fate = match outcome {
        SendOutcome::Committed(place) => PublishFate::Committed(place),
        SendOutcome::Rejected | SendOutcome::Closed => PublishFate::Rejected,
    };
    context.history.lock().record_outcome(number, fate);
    // A closed producer answers every send this way; without ending the session nothing more would
    // be published.
    if matches!(outcome, SendOutcome::Closed) {
        return Err(SessionError::new("the producer was closed"));
    }
    Ok(())
}

/// Publishes one message. Returns whether its receipt arrived.
pub async fn check_writable(context: &WorkloadContext, topic: &str) -> bool {
    publish_one(context, topic).await.is_ok()
}

/// Publishes one message with a new client, and waits for its receipt.
pub async fn publish_one(context: &WorkloadContext, topic: &str) -> Result<(), SessionError> {
    let client = WorkloadClient::connect(context).await?;
    let producer = client.producer(topic, 1).await?;
    let number = {
        let mut history = context.history.lock();
        let identity = history.new_producer();
        let number = history.sent(topic, identity, context.stamp());
        history.sent_to(number, producer.broker());
        number
    };
    let receipt = producer.send(encode_body(number, 32)).await?;
    settle(context, number, receipt).await?;
    match context.history.lock().publishes.get(&number).map(|record| record.fate) {
        Some(PublishFate::Committed(_)) => Ok(()),
        _ => Err(SessionError::new("the message was rejected")),
    }
}
