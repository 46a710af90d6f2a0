//! Settings of clients, producers and consumers.

use std::time::Duration;

use super::compression::Compression;
use super::message::MessageId;
use crate::access::CredentialSource;
use crate::broker::{AccessMode, KeyRange, SubscriptionType};

#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// The deadline of every request and connection attempt.
    pub operation_limit: Duration,
    /// The interval between pings. A broker that sends nothing for two intervals is considered
    /// dead.
    pub keep_alive: Duration,
    /// The maximum size of a frame and of a decompressed payload, in bytes.
    pub frame_bytes_max: usize,
    /// The maximum number of frames queued on one connection. A sender waits at the limit.
    pub outbound_frames_max: usize,
    /// The first delay before reconnecting. It doubles with each failure up to `backoff_max`, with
    /// jitter.
    pub backoff_first: Duration,
    /// The maximum delay before reconnecting.
    pub backoff_max: Duration,
    /// True if the runtime's network connects with TLS. Brokers are then asked for their TLS ports.
    pub is_encrypted: bool,
    /// The source of the tokens to log in with. `None`: the client does not log in.
    pub token: Option<CredentialSource>,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            operation_limit: Duration::from_secs(30),
            keep_alive: Duration::from_secs(30),
            frame_bytes_max: 64 * 1024 * 1024,
            outbound_frames_max: 1024,
            backoff_first: Duration::from_millis(100),
            backoff_max: Duration::from_secs(10),
            is_encrypted: false,
            token: None,
        }
    }
}

#[derive(Clone, Debug)]
pub struct ProducerOptions {
    /// The name; the broker generates one if it is not given.
    pub name: Option<String>,
    /// The way it shares the topic. A wait for exclusive access ends at the deadline of an operation.
    pub access: AccessMode,
    /// The epoch of an exclusive producer that returns.
    pub topic_epoch: Option<u64>,
    /// The sequence id of the first message; by default the one after the last that is stored.
    pub first_sequence_id: Option<u64>,
    /// The maximum number of pending messages. A sender waits at the limit.
    pub pending_max: usize,
    /// The maximum number of messages in a batch; 1 disables batching.
    pub batch_messages_max: usize,
    /// The maximum size of the payloads in a batch, in bytes.
    pub batch_bytes_max: usize,
    /// The time a batch waits for more messages. Zero sends queued messages at once.
    pub linger: Duration,
    pub compression: Compression,
    /// A message without an outcome after this time is `Unknown`.
    pub send_limit: Duration,
    /// Enables reconnecting and repeating messages without a receipt, which may store a message
    /// more than once. Otherwise all pending messages become `Unknown` when the connection or the
    /// producer is lost.
    pub reconnect: bool,
}

impl Default for ProducerOptions {
    fn default() -> Self {
        Self {
            name: None,
            access: AccessMode::Shared,
            topic_epoch: None,
            first_sequence_id: None,
            pending_max: 1000,
            batch_messages_max: 1,
            batch_bytes_max: 128 * 1024,
            linger: Duration::ZERO,
            compression: Compression::None,
            send_limit: Duration::from_secs(30),
            reconnect: true,
        }
    }
}

/// The initial position of a new subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartPosition {
    /// The first retained message.
    Earliest,
    /// After the last message.
    Latest,
    /// This message, inclusive; for readers only.
    At(MessageId),
}

#[derive(Clone, Debug)]
pub struct ConsumerOptions {
    pub subscription_type: SubscriptionType,
    /// The initial position of a new subscription.
    pub start: StartPosition,
    /// False for a reader, whose subscription is not stored.
    pub durable: bool,
    /// Begin with the newest message of each key, as far as the topic was compacted.
    pub read_compacted: bool,
    /// The number of messages requested in advance, at least 1.
    pub receiver_queue: u32,
    pub name: String,
    /// Properties stored with a durable subscription when it is created.
    pub subscription_properties: Vec<(String, String)>,
    /// Consumers with a lower value are served first.
    pub priority_level: i32,
    /// The key hash ranges of a reader or a sticky Key_Shared consumer. Empty: it chooses no keys.
    pub key_ranges: Vec<KeyRange>,
    /// Enables reconnecting and subscribing again when the connection or the consumer is lost.
    pub reconnect: bool,
}

impl Default for ConsumerOptions {
    fn default() -> Self {
        Self {
            subscription_type: SubscriptionType::Exclusive,
            start: StartPosition::Latest,
            durable: true,
            read_compacted: false,
            receiver_queue: 1000,
            name: String::new(),
            subscription_properties: Vec::new(),
            priority_level: 0,
            key_ranges: Vec::new(),
            reconnect: true,
        }
    }
}
