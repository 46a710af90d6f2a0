//! A consumer or reader for a WebSocket client.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use futures_util::future::select_all;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::message_id;
use super::parameters::Parameters;
use super::socket::{Left, Socket};
use crate::broker::SubscriptionType;
use crate::client::{
    ClientError, Consumer, ConsumerOptions, Message, MessageId, PulsarClient, StartPosition,
};
use crate::domain::{Instant, TopicName};
use crate::frontend::admin::refusal::Refusal;
use crate::runtime::Clock;

/// The most messages that a client gets before it acknowledges some.
const WINDOW_MAX: u32 = 1000;
/// The most messages that a client can ask for in advance in pull mode.
const PERMITS_MAX: u64 = 100_000;
/// The most messages that wait for their redelivery. Further ones are redelivered at once.
const RETURNED_MAX: usize = 10_000;
/// The default time between a negative acknowledgement and the redelivery, as in Pulsar.
const RETURN_AFTER: Duration = Duration::from_secs(60);
/// The length of one wait for a message.
const WAIT: Duration = Duration::from_secs(3600);

pub(super) struct Settings {
    options: ConsumerOptions,
    /// True if the client asks for messages instead of acknowledging former ones.
    pulls: bool,
    return_after: Duration,
    /// The time after which a message without an acknowledgement is redelivered.
    ack_limit: Option<Duration>,
    /// True if every answer of the client only asks for one more message.
    is_reader: bool,
}

impl Settings {
    pub(super) fn of_consumer(mut given: Parameters) -> Result<Self, Refusal> {
        let types: Vec<_> = SubscriptionType::ALL.iter().map(|one| (one.name(), *one)).collect();
        let starts = [("Latest", StartPosition::Latest), ("Earliest", StartPosition::Earliest)];
        let modes = [("Durable", true), ("NonDurable", false)];
        let defaults = ConsumerOptions::default();
        let options = ConsumerOptions {
            subscription_type: given
                .choose("subscriptionType", &types)?
                .unwrap_or(SubscriptionType::Exclusive),
            start: given.choose("subscriptionInitialPosition", &starts)?.unwrap_or(defaults.start),
            durable: given.choose("subscriptionMode", &modes)?.unwrap_or(true),
            receiver_queue: queue(&mut given)?,
            name: given.take("consumerName")?.unwrap_or_default(),
            priority_level: given.take("priorityLevel")?.unwrap_or(0),
            ..defaults
        };
        let milliseconds = |given: &mut Parameters, name| {
            given.take(name).map(|time| time.map(Duration::from_millis))
        };
        let return_after = milliseconds(&mut given, "negativeAckRedeliveryDelay")?;
        let ack_limit = milliseconds(&mut given, "ackTimeoutMillis")?;
        let pulls = given.take("pullMode")?.unwrap_or(false);
        given.finish()?;
        Ok(Self {
            options,
            pulls,
            return_after: return_after.unwrap_or(RETURN_AFTER),
            ack_limit: ack_limit.filter(|limit| !limit.is_zero()),
            is_reader: false,
        })
    }

    pub(super) fn of_reader(mut given: Parameters) -> Result<Self, Refusal> {
        let start = match given.take::<String>("messageId")?.as_deref() {
            None | Some("latest") => StartPosition::Latest,
            Some("earliest") => StartPosition::Earliest,
            Some(text) => {
                let unreadable = || Refusal::invalid("messageId cannot be read");
                StartPosition::At(message_id::decode(text).ok_or_else(unreadable)?.1)
            }
        };
        let options = ConsumerOptions {
            start,
            durable: false,
            receiver_queue: queue(&mut given)?,
            name: given.take("readerName")?.unwrap_or_default(),
            ..ConsumerOptions::default()
        };
        given.finish()?;
        let return_after = RETURN_AFTER;
        Ok(Self { options, pulls: false, return_after, ack_limit: None, is_reader: true })
    }
}

fn queue(given: &mut Parameters) -> Result<u32, Refusal> {
    Ok(given.take::<u32>("receiverQueueSize")?.unwrap_or(WINDOW_MAX).clamp(1, WINDOW_MAX))
}

/// A command of the client. Without a type it acknowledges a message.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Command {
    #[serde(rename = "type")]
    kind: Option<String>,
    message_id: Option<String>,
    permit_messages: Option<u64>,
}

/// A message as the client gets it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Delivery {
    message_id: String,
    payload: String,
    properties: BTreeMap<String, String>,
    publish_time: String,
    redelivery_count: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    event_time: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
}

impl Delivery {
    fn of(partition: Option<usize>, message: Message) -> Self {
        let time = |time: u64| {
            let time = SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(time));
            humantime::format_rfc3339_millis(time.unwrap_or(SystemTime::UNIX_EPOCH)).to_string()
        };
        Self {
            message_id: message_id::encode(partition, message.id),
            payload: BASE64.encode(message.payload),
            properties: message.properties.into_iter().collect(),
            publish_time: time(message.publish_time),
            redelivery_count: message.redelivery_count,
            event_time: message.event_time.map(time),
            key: message.key,
        }
    }
}

/// A message that is redelivered later.
struct Returning {
    due: Instant,
    part: usize,
    id: MessageId,
    /// True if the client still has it: the time for its acknowledgement runs.
    is_held: bool,
}

pub(super) struct Session {
    client: PulsarClient,
    /// The consumers of the topic, or of its partitions.
    parts: Vec<Consumer>,
    /// The part that is asked first, so that each has its turn.
    first: usize,
    settings: Settings,
    /// The number of messages that the client may get now.
    room: u64,
    returning: Vec<Returning>,
    clock: Clock,
}

impl Session {
    pub(super) async fn open(
        client: PulsarClient,
        topic: &TopicName,
        subscription: &str,
        settings: Settings,
        clock: Clock,
    ) -> Result<Self, ClientError> {
        let mut options = settings.options.clone();
        if options.name.is_empty() {
            // All sessions come from this host, so only the name tells them apart for the subscribe rate.
            options.name = format!("websocket-{:08x}", client.runtime().random.next() as u32);
        }
        let mut parts = Vec::new();
        for part in client.topic_parts(&topic.to_string()).await? {
            parts.push(client.consumer(&part, subscription, options.clone()).await?);
        }
        let room = if settings.pulls { 0 } else { u64::from(settings.options.receiver_queue) };
        let returning = Vec::new();
        Ok(Self { client, parts, first: 0, settings, room, returning, clock })
    }

    /// Serves the client until it leaves.
    pub(super) async fn run(mut self, mut socket: Socket) {
        while let Ok(true) = self.step(&mut socket).await {}
        for consumer in self.parts {
            consumer.close().await;
        }
        self.client.close().await;
    }

    /// Handles the next event. Returns false at the end of the session.
    async fn step(&mut self, socket: &mut Socket) -> Result<bool, Left> {
        let due = self.returning.iter().map(|one| one.due).min();
        let (parts, first) = (&mut self.parts, self.first);
        let text = tokio::select! {
            biased;
            text = socket.next() => text?,
            () = self.clock.sleep_until(due.unwrap_or_default()), if due.is_some() => {
                self.redeliver(self.clock.now());
                return Ok(true);
            }
            (part, received) = receive(parts, first), if self.room > 0 => {
                return match received {
                    Ok(None) => Ok(true),
                    Ok(Some(message)) => self.deliver(socket, part, message).await.map(|()| true),
                    Err(error) => {
                        socket.close(&error.to_string()).await;
                        Ok(false)
                    }
                };
            }
        };
        match self.obey(&text) {
            Ok(Reaction::Nothing) => Ok(true),
            Ok(Reaction::TellEnd) => {
                let has_ended = self.parts.iter().all(Consumer::has_ended);
                socket.send(&json!({ "endOfTopic": has_ended })).await.map(|()| true)
            }
            Ok(Reaction::Unsubscribe) => {
                for consumer in std::mem::take(&mut self.parts) {
                    if let Err(error) = consumer.unsubscribe(false).await {
                        socket.close(&error.to_string()).await;
                        return Ok(false);
                    }
                }
                Ok(false)
            }
            Err(reason) => {
                socket.close(reason).await;
                Ok(false)
            }
        }
    }

    /// Returns whether a reader was asked to begin after this message.
    fn is_before_start(&self, id: MessageId) -> bool {
        matches!(self.settings.options.start, StartPosition::At(start) if id <= start)
    }

    async fn deliver(
        &mut self,
        socket: &mut Socket,
        part: usize,
        message: Message,
    ) -> Result<(), Left> {
        self.first = (part + 1) % self.parts.len();
        if self.is_before_start(message.id) {
            return Ok(());
        }
        self.room -= 1;
        if let Some(limit) = self.settings.ack_limit {
            let due = self.clock.now() + limit;
            self.give_back(Returning { due, part, id: message.id, is_held: true });
        }
        let partition = (self.parts.len() > 1).then_some(part);
        socket.send(&Delivery::of(partition, message)).await
    }

    /// Performs a command of the client.
    fn obey(&mut self, text: &str) -> Result<Reaction, &'static str> {
        let command: Command = serde_json::from_str(text).map_err(|_| "malformed JSON")?;
        let is_return = match command.kind.as_deref() {
            Some("isEndOfTopic") => return Ok(Reaction::TellEnd),
            _ if self.settings.is_reader => {
                self.make_room(1);
                return Ok(Reaction::Nothing);
            }
            Some("unsubscribe") => return Ok(Reaction::Unsubscribe),
            Some("permit") => {
                let more = command.permit_messages.ok_or("a permit without permitMessages")?;
                if self.settings.pulls {
                    self.room = self.room.saturating_add(more).min(PERMITS_MAX);
                }
                return Ok(Reaction::Nothing);
            }
            Some("negativeAcknowledge") => true,
            None | Some("") => false,
            Some(_) => return Err("an unknown type of command"),
        };
        let id = command.message_id.as_deref().and_then(message_id::decode);
        let (part, id) = id.ok_or("messageId cannot be read")?;
        let consumer = self.parts.get(part).ok_or("messageId is of another topic")?;
        if !is_return {
            consumer.acknowledge_later(&[id]);
        }
        self.returning.retain(|one| !(one.is_held && one.part == part && one.id == id));
        if is_return {
            let due = self.clock.now() + self.settings.return_after;
            self.give_back(Returning { due, part, id, is_held: false });
        }
        self.make_room(1);
        Ok(Reaction::Nothing)
    }

    /// Lets the client have more messages, unless it asks for them itself.
    fn make_room(&mut self, count: u64) {
        if !self.settings.pulls {
            let most = u64::from(self.settings.options.receiver_queue);
            self.room = (self.room + count).min(most);
        }
    }

    fn give_back(&mut self, returning: Returning) {
        self.returning.push(returning);
        if self.returning.len() > RETURNED_MAX
            && let Some(first) = self.returning.iter().map(|one| one.due).min()
        {
            self.redeliver(first);
        }
    }

    /// Asks for the redelivery of everything that is due.
    fn redeliver(&mut self, now: Instant) {
        let due = self.returning.extract_if(.., |one| one.due <= now).collect::<Vec<_>>();
        for Returning { part, id, is_held, .. } in due {
            if let Some(consumer) = self.parts.get(part) {
                consumer.redeliver(&[id]);
            }
            if is_held {
                self.make_room(1);
            }
        }
    }
}

/// The answer to a command, if it needs one.
enum Reaction {
    Nothing,
    TellEnd,
    Unsubscribe,
}

/// Waits for a message of any part, beginning with `first`. Loses nothing if it is dropped.
async fn receive(
    parts: &mut [Consumer],
    first: usize,
) -> (usize, Result<Option<Message>, ClientError>) {
    let (before, after) = parts.split_at_mut(first);
    let after = (first..).zip(after);
    let waiting = after
        .chain((0..).zip(before))
        .map(|(part, consumer)| Box::pin(async move { (part, consumer.receive(WAIT).await) }));
    select_all(waiting).await.0
}
