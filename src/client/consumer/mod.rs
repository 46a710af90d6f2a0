//! A consumer. It has one owner and reconnects while it receives.

mod unbatch;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::connection::{Connection, refused};
use super::error::ClientError;
use super::message::{Message, MessageId, to_pairs};
use super::opening::{Handle, Opening};
use super::options::{ConsumerOptions, StartPosition};
use super::pulsar_client::{PulsarClient, unexpected};
use crate::domain::{Instant, TopicName, TransactionId};
use crate::pulsar_protocol::{Command, proto};
use crate::runtime::{Mailbox, MailboxSender, mailbox};

use proto::command_ack::AckType;
use proto::command_subscribe::InitialPosition;

/// An event from the connection for a consumer.
pub(super) enum ConsumerEvent {
    Message {
        message: proto::CommandMessage,
        entry: Bytes,
    },
    /// True if this consumer is the active one of its Failover subscription.
    Active(bool),
    /// The topic is terminated, and the subscription has nothing more to deliver.
    Ended,
    /// The connection was lost or the broker closed the consumer.
    Lost,
}

type Event = (u64, ConsumerEvent);

/// An open consumer, closed by [`Consumer::close`] or when dropped.
pub struct Consumer {
    client: PulsarClient,
    topic: TopicName,
    subscription: String,
    options: ConsumerOptions,
    consumer_id: u64,
    connection: Arc<Connection>,
    session: u64,
    inbox: MailboxSender<Event>,
    events: Mailbox<Event>,
    taken: VecDeque<Event>,
    ready: VecDeque<Message>,
    /// The number of permits used since the last FLOW.
    used: u32,
    /// The number of permits the broker has left. A batch may make it negative; the broker must
    /// then send nothing.
    permits: i64,
    /// Incremented by each request to redeliver everything. Messages with an older epoch were sent
    /// before that request.
    epoch: u64,
    /// The last message returned, after which a reader resumes on a new connection.
    last: Option<MessageId>,
    is_active: Option<bool>,
    has_ended: bool,
    lost: bool,
    /// Attempts to reconnect since the consumer was lost, and the time of the next one.
    attempts: u32,
    retry_at: Option<Instant>,
    /// True if the broker has no consumer for this handle any more.
    closed: bool,
}

impl Drop for Consumer {
    fn drop(&mut self) {
        if !self.closed {
            self.connection.forget_consumer(self.consumer_id);
            Handle::Consumer(self.consumer_id).close_unanswered(&self.connection);
        }
    }
}

impl Consumer {
    pub(super) async fn open(
        client: PulsarClient,
        topic: TopicName,
        subscription: String,
        options: ConsumerOptions,
    ) -> Result<Self, ClientError> {
        let consumer_id = client.next_id();
        // Bounded by the permits granted.
        let (inbox, events) = mailbox(usize::MAX);
        let connection = client.topic_connection(&topic).await?;
        let mut consumer = Self {
            client,
            topic,
            subscription,
            options,
            consumer_id,
            connection,
            session: 0,
            inbox,
            events,
            taken: VecDeque::new(),
            ready: VecDeque::new(),
            used: 0,
            permits: 0,
            epoch: 0,
            last: None,
            is_active: None,
            has_ended: false,
            lost: false,
            attempts: 0,
            retry_at: None,
            closed: true,
        };
        consumer.subscribe().await?;
        consumer.closed = false;
        Ok(consumer)
    }

    async fn subscribe(&mut self) -> Result<(), ClientError> {
        let connection = Arc::clone(&self.connection);
        connection.route_consumer(self.consumer_id, self.inbox.clone(), self.session)?;
        let opening = Opening::new(&connection, Handle::Consumer(self.consumer_id));
        let answer = connection.request("a subscription", |id| self.subscribe_command(id)).await;
        opening.complete(answer, |command| match command {
            Command::Success(_) => Ok(()),
            other => Err(unexpected(&other)),
        })?;
        self.lost = false;
        self.used = 0;
        self.permits = 0;
        self.give_permits(self.options.receiver_queue.max(1));
        Ok(())
    }

    fn subscribe_command(&self, request_id: u64) -> Command {
        let initial = match self.options.start {
            StartPosition::Latest => InitialPosition::Latest,
            StartPosition::Earliest | StartPosition::At(_) => InitialPosition::Earliest,
        };
        let start = match (self.options.durable, self.last, self.options.start) {
            (true, ..) => None,
            (false, Some(last), _) => Some(last.to_wire()),
            (false, None, StartPosition::At(id)) => Some(id.to_wire()),
            (false, None, _) => None,
        };
        let ranges = &self.options.key_ranges;
        let to_wire =
            |&(first, last)| proto::IntRange { start: i32::from(first), end: i32::from(last) };
        let key_shared_meta = (!ranges.is_empty()).then(|| proto::KeySharedMeta {
            key_shared_mode: proto::KeySharedMode::Sticky.into(),
            hash_ranges: ranges.iter().map(to_wire).collect(),
            ..Default::default()
        });
        Command::Subscribe(proto::CommandSubscribe {
            topic: self.topic.to_string(),
            subscription: self.subscription.clone(),
            sub_type: self.options.subscription_type.number(),
            consumer_id: self.consumer_id,
            request_id,
            consumer_name: Some(self.options.name.clone()),
            priority_level: Some(self.options.priority_level),
            durable: Some(self.options.durable),
            read_compacted: self.options.read_compacted.then_some(true),
            start_message_id: start,
            initial_position: Some(initial.into()),
            subscription_properties: to_pairs(&self.options.subscription_properties),
            key_shared_meta,
            consumer_epoch: Some(self.epoch),
            ..Default::default()
        })
    }

    fn give_permits(&mut self, permits: u32) {
        self.permits += i64::from(permits);
        self.connection.push_command(&Command::Flow(proto::CommandFlow {
            consumer_id: self.consumer_id,
            message_permits: permits,
        }));
    }

    fn use_permits(&mut self, count: u32) {
        self.used = self.used.saturating_add(count);
        if self.used >= (self.options.receiver_queue / 2).max(1) && !self.lost {
            self.give_permits(self.used);
            self.used = 0;
        }
    }

    /// Returns whether this consumer is the active one, if the broker has sent that information.
    pub const fn is_active(&self) -> Option<bool> {
        self.is_active
    }

    /// Returns whether the broker has said that a terminated topic has no more messages for it.
    pub const fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Returns the next message, or `None` after `limit`. Reconnects if necessary.
    pub async fn receive(&mut self, limit: Duration) -> Result<Option<Message>, ClientError> {
        let deadline = self.client.runtime().clock.now() + limit;
        loop {
            // All arrived events are processed before new permits are granted, because the broker
            // had no permits for more.
            self.taken.extend(self.events.take_ready());
            while let Some(event) = self.taken.pop_front() {
                self.take(event)?;
            }
            if let Some(message) = self.ready.pop_front() {
                self.use_permits(1);
                self.last = Some(message.id);
                return Ok(Some(message));
            }
            if self.lost && !self.reopen(deadline).await? {
                return Ok(None);
            }
            let now = self.client.runtime().clock.now();
            let waiting = self.events.take_all();
            match self.client.runtime().clock.timeout(deadline.since(now), waiting).await {
                Ok(Some(events)) => self.taken = events,
                Ok(None) => return Err(ClientError::Closed),
                Err(_) => return Ok(None),
            }
        }
    }

    fn take(&mut self, (session, event): Event) -> Result<(), ClientError> {
        if session != self.session {
            return Ok(());
        }
        match event {
            ConsumerEvent::Message { message, entry } => {
                if self.permits <= 0 {
                    return Err(ClientError::Protocol("a message without a permit".to_owned()));
                }
                let limit = self.client.options().frame_bytes_max;
                let entry = match unbatch::read(&message, &entry, limit) {
                    Ok(entry) => entry,
                    Err(error) => {
                        self.permits -= 1;
                        self.use_permits(1);
                        return Err(error);
                    }
                };
                let count = entry.messages.len() as u32 + entry.removed;
                self.permits -= i64::from(count);
                if message.consumer_epoch.is_some_and(|epoch| epoch < self.epoch) {
                    // Sent before the broker received the request to redeliver everything; it will
                    // be sent again.
                    self.use_permits(count);
                    return Ok(());
                }
                self.use_permits(entry.removed);
                for message in entry.messages {
                    let is_new =
                        self.options.durable || self.last.is_none_or(|last| message.id > last);
                    if is_new {
                        self.ready.push_back(message);
                    } else {
                        self.use_permits(1);
                    }
                }
            }
            ConsumerEvent::Active(is_active) => self.is_active = Some(is_active),
            ConsumerEvent::Ended => self.has_ended = true,
            ConsumerEvent::Lost => self.lost = true,
        }
        Ok(())
    }

    /// Reconnects and subscribes again until `deadline`. Returns false if the deadline has passed; the
    /// next call continues with the same pause.
    async fn reopen(&mut self, deadline: Instant) -> Result<bool, ClientError> {
        if !self.options.reconnect {
            return Err(ClientError::Disconnected("the consumer was lost".to_owned()));
        }
        self.ready.clear();
        let clock = self.client.runtime().clock.clone();
        loop {
            let due = self.retry_at.unwrap_or_else(|| {
                self.attempts += 1;
                clock.now() + self.client.pause_before(self.attempts)
            });
            self.retry_at = Some(due);
            clock.sleep_until(due.min(deadline)).await;
            if due > deadline {
                return Ok(false);
            }
            self.retry_at = None;
            self.session += 1;
            let opened = match self.client.topic_connection(&self.topic).await {
                Ok(connection) => {
                    self.connection = connection;
                    self.subscribe().await
                }
                Err(error) => Err(error),
            };
            match opened {
                Ok(()) => {
                    self.attempts = 0;
                    return Ok(true);
                }
                Err(error) if error.is_transient() => {
                    tracing::debug!(topic = %self.topic, %error, "consumer not open again yet");
                    if clock.now() >= deadline {
                        return Ok(false);
                    }
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Acknowledges messages and waits until the acknowledgement is durable.
    pub async fn acknowledge(&self, ids: &[MessageId]) -> Result<(), ClientError> {
        self.acknowledgement(ids).await
    }

    /// Returns the acknowledgement as a future independent of the consumer, which can continue to
    /// receive. The request is sent when the future is first polled.
    pub fn acknowledgement(
        &self,
        ids: &[MessageId],
    ) -> impl Future<Output = Result<(), ClientError>> + Send + use<> {
        let command = self.ack_command(AckType::Individual, ids);
        ask_ack(Arc::clone(&self.connection), command)
    }

    /// Acknowledges messages in a transaction, which must have been announced to it, and waits until that
    /// is durable. They are not delivered again unless it is aborted.
    pub async fn acknowledge_in(
        &self,
        transaction: TransactionId,
        ids: &[MessageId],
    ) -> Result<(), ClientError> {
        let command = proto::CommandAck {
            txnid_least_bits: Some(transaction.number),
            txnid_most_bits: Some(transaction.coordinator),
            ..self.ack_command(AckType::Individual, ids)
        };
        ask_ack(Arc::clone(&self.connection), command).await
    }

    /// Acknowledges all messages up to and including `id` and waits until that is durable.
    pub async fn acknowledge_cumulative(&self, id: MessageId) -> Result<(), ClientError> {
        let command = self.ack_command(AckType::Cumulative, &[id]);
        ask_ack(Arc::clone(&self.connection), command).await
    }

    /// Acknowledges messages without waiting. If the acknowledgement is lost, the messages are
    /// redelivered.
    pub fn acknowledge_later(&self, ids: &[MessageId]) {
        let command = self.ack_command(AckType::Individual, ids);
        self.connection.push_command(&Command::Ack(command));
    }

    fn ack_command(&self, ack_type: AckType, ids: &[MessageId]) -> proto::CommandAck {
        // Messages of one batch are acknowledged together; set bits remain unacknowledged.
        let mut entries: BTreeMap<MessageId, (Vec<u64>, u32)> = BTreeMap::new();
        for id in ids {
            let (words, batch_size) = entries.entry(MessageId::entry(id.position)).or_default();
            *batch_size = id.batch_size;
            let (Some(index), size) = (id.batch_index, id.batch_size) else { continue };
            if words.is_empty() {
                *words = unbatch::all_set(size);
            }
            let clear_from = if ack_type == AckType::Cumulative { 0 } else { index };
            unbatch::clear(words, clear_from, index);
        }
        let message_id = entries
            .into_iter()
            .map(|(id, (words, size))| {
                let ack_set = match words.iter().all(|word| *word == 0) {
                    true => Vec::new(),
                    false => words.into_iter().map(|word| word as i64).collect(),
                };
                let batch_size = i32::try_from(size).ok().filter(|size| *size > 0);
                proto::MessageIdData { ack_set, batch_size, ..id.to_wire() }
            })
            .collect();
        proto::CommandAck {
            consumer_id: self.consumer_id,
            ack_type: ack_type.into(),
            message_id,
            ..Default::default()
        }
    }

    /// Requests redelivery of entries, or of all unacknowledged messages if `ids` is empty. Batches
    /// are redelivered completely.
    pub fn redeliver(&self, ids: &[MessageId]) {
        self.connection.push_command(&Command::RedeliverUnacknowledgedMessages(
            proto::CommandRedeliverUnacknowledgedMessages {
                consumer_id: self.consumer_id,
                message_ids: ids.iter().map(|id| id.to_wire()).collect(),
                consumer_epoch: None,
            },
        ));
    }

    /// Requests redelivery of all unacknowledged messages in order, and drops messages in transit.
    /// For subscriptions with one active consumer.
    pub fn redeliver_all(&mut self) {
        self.epoch += 1;
        self.connection.push_command(&Command::RedeliverUnacknowledgedMessages(
            proto::CommandRedeliverUnacknowledgedMessages {
                consumer_id: self.consumer_id,
                message_ids: Vec::new(),
                consumer_epoch: Some(self.epoch),
            },
        ));
        let dropped = self.ready.len() as u32;
        self.ready.clear();
        self.use_permits(dropped);
    }

    /// Moves the subscription to a position.
    pub async fn seek(&mut self, to: StartPosition) -> Result<(), ClientError> {
        const LATEST: u64 = i64::MAX as u64;
        let id = |number| proto::MessageIdData {
            ledger_id: number,
            entry_id: number,
            ..Default::default()
        };
        let target = match to {
            StartPosition::Earliest => id(u64::MAX),
            StartPosition::Latest => id(LATEST),
            StartPosition::At(id) => {
                proto::MessageIdData { ack_set: unbatch::set_from(id), ..id.to_wire() }
            }
        };
        self.seek_command(Some(target), None).await?;
        // A reader's subscription may be deleted with its consumer. It then starts here.
        self.options.start = to;
        Ok(())
    }

    /// Moves the subscription behind the last message published before this time, ms since 1970.
    pub async fn seek_time(&mut self, publish_time: u64) -> Result<(), ClientError> {
        self.seek_command(None, Some(publish_time)).await
    }

    async fn seek_command(
        &mut self,
        message_id: Option<proto::MessageIdData>,
        message_publish_time: Option<u64>,
    ) -> Result<(), ClientError> {
        let consumer_id = self.consumer_id;
        let answer = self
            .connection
            .request("a seek", |request_id| {
                Command::Seek(proto::CommandSeek {
                    consumer_id,
                    request_id,
                    message_id,
                    message_publish_time,
                })
            })
            .await?;
        let Command::Success(_) = answer else { return Err(unexpected(&answer)) };
        // Events received before this point precede the seek.
        self.last = None;
        let mut dropped = self.ready.len() as u32;
        self.ready.clear();
        let mut events = std::mem::take(&mut self.taken);
        events.extend(self.events.take_ready());
        for (session, event) in events {
            match event {
                ConsumerEvent::Message { message, entry } if session == self.session => {
                    let limit = self.client.options().frame_bytes_max;
                    let count = unbatch::read(&message, &entry, limit)
                        .map_or(1, |entry| entry.messages.len() as u32);
                    self.permits -= i64::from(count);
                    dropped += count;
                }
                ConsumerEvent::Lost if session == self.session => self.lost = true,
                _ => {}
            }
        }
        if !self.lost {
            self.use_permits(dropped);
        }
        Ok(())
    }

    /// Returns the last message of the topic, or `None` if the topic is empty.
    pub async fn last_message_id(&self) -> Result<Option<MessageId>, ClientError> {
        let consumer_id = self.consumer_id;
        let answer = self
            .connection
            .request("the last message", |request_id| {
                Command::GetLastMessageId(proto::CommandGetLastMessageId {
                    consumer_id,
                    request_id,
                })
            })
            .await?;
        match answer {
            Command::GetLastMessageIdResponse(answer) => {
                let id = MessageId::from_wire(&answer.last_message_id);
                Ok((id.position.entry.0 >= 0).then_some(id))
            }
            other => Err(unexpected(&other)),
        }
    }

    /// Deletes the subscription and closes the consumer.
    pub async fn unsubscribe(mut self, force: bool) -> Result<(), ClientError> {
        let consumer_id = self.consumer_id;
        let answer = self
            .connection
            .request("an unsubscribe", |request_id| {
                Command::Unsubscribe(proto::CommandUnsubscribe {
                    consumer_id,
                    request_id,
                    force: Some(force),
                })
            })
            .await?;
        self.connection.forget_consumer(consumer_id);
        self.closed = true;
        match answer {
            Command::Success(_) => Ok(()),
            other => Err(unexpected(&other)),
        }
    }

    /// Closes the consumer. Its unacknowledged messages are redelivered to others.
    pub async fn close(mut self) {
        self.closed = true;
        self.connection.forget_consumer(self.consumer_id);
        self.close_at_broker().await;
    }

    async fn close_at_broker(&self) {
        if self.connection.is_closed() {
            return;
        }
        let consumer_id = self.consumer_id;
        // A broker that does not answer closes the consumer with the connection.
        let _ = self
            .connection
            .request("a close", |request_id| {
                Command::CloseConsumer(proto::CommandCloseConsumer {
                    consumer_id,
                    request_id,
                    ..Default::default()
                })
            })
            .await;
    }
}

async fn ask_ack(
    connection: Arc<Connection>,
    command: proto::CommandAck,
) -> Result<(), ClientError> {
    let answer = connection
        .request("an acknowledgement", |request_id| {
            Command::Ack(proto::CommandAck { request_id: Some(request_id), ..command })
        })
        .await?;
    match answer {
        Command::AckResponse(answer) => match answer.error {
            Some(error) => Err(refused(error, answer.message.unwrap_or_default())),
            None => Ok(()),
        },
        other => Err(unexpected(&other)),
    }
}
