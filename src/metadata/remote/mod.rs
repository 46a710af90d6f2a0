//! A client of the metadata store on other nodes. Calls are retried, on the same or another node,
//! until a deadline: reads because they change nothing, changes under an identifier by which the
//! store recognizes them, so that a change whose answer was lost still reports its true outcome.
//! The outcome is unknown only if it cannot be determined in time. A node that does not lead names
//! the leader, which is asked next.

mod answers;
mod calls;
mod change_numbers;
mod membership;
mod watch;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tonic::{Code, Status};

use answers::{Answer, is_forgotten, is_unknown};
use change_numbers::ChangeNumbers;

pub use membership::{GroupMember, MembershipAdmin, MetadataGroup};

use super::MetadataError;
use super::wire::check_failure;
use crate::domain::Instant;
use crate::reached;
use crate::rpc::generated::metadata as wire;
use crate::rpc::generated::metadata::metadata_client::MetadataClient as Generated;
use crate::rpc::{Channel, ChannelConfig, MESSAGE_BYTES_MAX};
use crate::runtime::{Mutex, MutexGuard, Runtime, Watched};

/// The maximum number of leaders learned from answers, beside the configured nodes.
const LEARNED_MAX: usize = 16;
/// The maximum length of a learned address, in bytes.
const ADDRESS_BYTES_MAX: usize = 255;

/// Timeouts of a remote store.
#[derive(Clone, Debug)]
pub struct RemoteMetadataConfig {
    /// The timeout of one attempt.
    pub call_timeout: Duration,
    /// A call is given up after retrying for this long.
    pub give_up: Duration,
    /// The pause between two attempts.
    pub pause: Duration,
    pub channel: ChannelConfig,
}

impl Default for RemoteMetadataConfig {
    fn default() -> Self {
        Self {
            call_timeout: Duration::from_secs(5),
            give_up: Duration::from_secs(10),
            pause: Duration::from_millis(100),
            channel: ChannelConfig::default(),
        }
    }
}

/// A client of metadata nodes. Cheap to clone.
#[derive(Clone)]
pub struct RemoteMetadata(Arc<Inner>);

struct Inner {
    runtime: Runtime,
    config: RemoteMetadataConfig,
    /// The configured nodes, followed by leaders learned from answers.
    channels: Mutex<Vec<Channel>>,
    channels_max: usize,
    preferred: AtomicUsize,
    /// The number of calls of [`RemoteMetadata::redirect`], and the address of the last.
    redirects: Watched<(u64, String)>,
    numbers: Mutex<Option<ChangeNumbers>>,
}

type Client = Generated<Channel>;

fn client(channel: Channel) -> Client {
    Generated::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

type Attempt<T> = BoxFuture<'static, Result<T, Status>>;

impl RemoteMetadata {
    /// Creates a client of the nodes at these addresses (`host:port`). Without addresses every call
    /// returns `Unavailable`.
    pub fn new(runtime: Runtime, addresses: &[String], config: RemoteMetadataConfig) -> Self {
        let channels: Vec<Channel> = addresses
            .iter()
            .map(|address| Channel::new(runtime.clone(), address, config.channel.clone()))
            .collect();
        let channels_max = channels.len() + LEARNED_MAX;
        let channels = Mutex::new(channels);
        let preferred = AtomicUsize::new(0);
        let numbers = Mutex::new(None);
        let redirects = Watched::default();
        let inner =
            Inner { runtime, config, channels, channels_max, preferred, redirects, numbers };
        Self(Arc::new(inner))
    }

    /// Sends calls to a newly elected leader, also those that wait for another node. A frozen or
    /// cut-off leader would hold them until they time out, which takes as long as a session lasts.
    pub fn redirect(&self, leader: &str) {
        let inner = &self.0;
        let position = inner.position_of(leader, inner.preferred.load(Ordering::Relaxed));
        inner.preferred.store(position, Ordering::Relaxed);
        inner.redirects.update(|last| *last = (last.0 + 1, leader.to_owned()));
    }

    /// Makes a call that may be repeated without further effect.
    async fn read<T: Answer>(
        &self,
        call: impl Fn(Client) -> Attempt<T>,
    ) -> Result<T, MetadataError> {
        self.ask_again(|channel| call(client(channel))).await
    }

    async fn ask_again<T: Answer>(
        &self,
        call: impl Fn(Channel) -> Attempt<T>,
    ) -> Result<T, MetadataError> {
        let give_up = self.0.give_up_at();
        self.ask_until(give_up, &call).await
    }

    async fn ask_until<T: Answer>(
        &self,
        give_up: Instant,
        call: &impl Fn(Channel) -> Attempt<T>,
    ) -> Result<T, MetadataError> {
        loop {
            let error = match self.attempt(call).await {
                Ok(answer) => return Ok(answer),
                Err(Failed::NotSent(detail) | Failed::NotLeader(detail)) => detail,
                Err(Failed::Sent(status)) if is_final(status.code()) => {
                    return Err(MetadataError::Refused(status.message().to_owned()));
                }
                Err(Failed::Sent(status)) => {
                    reached!("metadata: a read was asked again");
                    status.to_string()
                }
            };
            self.pause(give_up, error).await?;
        }
    }

    /// Makes a change under an identifier of its own, so that it can be repeated if its answer was
    /// lost and still reports its true outcome. The outcome is unknown only if it cannot be
    /// determined in time.
    async fn change(
        &self,
        call: impl Fn(Client, wire::RequestId) -> Attempt<wire::ChangeAnswer>,
    ) -> Result<wire::ChangeAnswer, MetadataError> {
        let give_up = self.0.give_up_at();
        let mut asked_before = false;
        let mut numbers = self.numbers(give_up).await?;
        let mut name = numbers.begin().await;
        loop {
            let detail = match self.attempt(&|channel| call(client(channel), name.id())).await {
                Ok(answer) if is_forgotten(&answer) => {
                    numbers.forget(&self.0.numbers);
                    if asked_before {
                        let reason = "the store no longer knows this client";
                        return Err(MetadataError::OutcomeUnknown(reason.to_owned()));
                    }
                    numbers = self.numbers(give_up).await?;
                    name = numbers.begin().await;
                    continue;
                }
                Ok(answer) if is_unknown(&answer) => {
                    asked_before = true;
                    "the member does not know the outcome".to_owned()
                }
                Ok(answer) => return Ok(answer),
                Err(Failed::NotSent(detail) | Failed::NotLeader(detail)) => detail,
                Err(Failed::Sent(status)) => {
                    reached!("metadata: the answer to a change was lost");
                    asked_before = true;
                    status.to_string()
                }
            };
            match self.pause(give_up, detail).await {
                Err(MetadataError::Unavailable(reason)) if asked_before => {
                    return Err(MetadataError::OutcomeUnknown(reason));
                }
                paused => paused?,
            }
        }
    }

    /// Returns the change numbers of this client; the store assigns the client number first. Being
    /// assigned two does no harm.
    async fn numbers(&self, give_up: Instant) -> Result<ChangeNumbers, MetadataError> {
        if let Some(numbers) = ChangeNumbers::current(&self.0.numbers) {
            return Ok(numbers);
        }
        let call = |channel| -> Attempt<wire::ChangeAnswer> {
            let mut client = client(channel);
            let request = wire::OpenClientRequest {};
            Box::pin(async move { Ok(client.open_client(request).await?.into_inner()) })
        };
        loop {
            let detail = match self.ask_until(give_up, &call).await? {
                answer if is_unknown(&answer) => "the leader changed".to_owned(),
                answer => {
                    check_failure(answer.failure)?;
                    return Ok(ChangeNumbers::begin_with(&self.0.numbers, answer.number));
                }
            };
            self.pause(give_up, detail).await?;
        }
    }

    async fn attempt<T: Answer>(&self, call: &impl Fn(Channel) -> Attempt<T>) -> Result<T, Failed> {
        let inner = &self.0;
        let redirects = inner.redirects.read(|(count, _)| *count);
        let position = inner.preferred.load(Ordering::Relaxed);
        let Some(channel) = inner.channel_at(position) else {
            return Err(Failed::NotSent("no metadata node is configured".to_owned()));
        };
        let is_elsewhere = |(count, leader): &mut (u64, String)| {
            (*count != redirects && leader != channel.address()).then_some(())
        };
        let mut is_sent = false;
        let asking = async {
            channel.ready().await.map_err(|error| Failed::NotSent(error.to_string()))?;
            is_sent = true;
            let answer = call(channel.clone());
            channel.bounded(inner.config.call_timeout, answer).await.map_err(Failed::Sent)
        };
        let result = tokio::select! {
            biased;
            result = asking => result,
            () = inner.redirects.wait_until(is_elsewhere) => {
                reached!("metadata: a call was redirected to a new leader");
                let reason = format!("{} no longer leads", channel.address());
                return Err(match is_sent {
                    true => Failed::Sent(Status::aborted(reason)),
                    false => Failed::NotSent(reason),
                });
            }
        };
        let next = match &result {
            Ok(answer) => match answer.not_leader() {
                Some(hint) => inner.position_of(hint, position),
                None => return result,
            },
            Err(_) => position.wrapping_add(1),
        };
        // Another task may have switched nodes already; its choice stands.
        let order = Ordering::Relaxed;
        let _ = inner.preferred.compare_exchange(position, next, order, order);
        match result {
            Ok(answer) => {
                reached!("metadata: a member that does not lead was asked");
                let leader = answer.not_leader().unwrap_or_default();
                Err(Failed::NotLeader(format!(
                    "{} does not lead, {leader:?} may",
                    channel.address()
                )))
            }
            failed => failed,
        }
    }

    async fn pause(&self, give_up: Instant, reason: String) -> Result<(), MetadataError> {
        let clock = &self.0.runtime.clock;
        if clock.now() >= give_up {
            return Err(MetadataError::Unavailable(reason));
        }
        clock.sleep(self.0.config.pause).await;
        Ok(())
    }
}

impl Inner {
    fn channels(&self) -> MutexGuard<'_, Vec<Channel>> {
        self.channels.lock()
    }

    fn channel_at(&self, position: usize) -> Option<Channel> {
        let channels = self.channels();
        channels.get(position % channels.len().max(1)).cloned()
    }

    /// Returns the position of the node to ask next: the leader that was named, which may have
    /// joined after this client was created, or the next node.
    fn position_of(&self, hint: &str, position: usize) -> usize {
        let mut channels = self.channels();
        if let Some(named) = channels.iter().position(|channel| channel.address() == hint) {
            return named;
        }
        let is_address = hint.contains(':') && hint.len() <= ADDRESS_BYTES_MAX;
        if !is_address || channels.len() >= self.channels_max {
            return position.wrapping_add(1);
        }
        reached!("metadata: a leader that nobody told of was learned");
        channels.push(Channel::new(self.runtime.clone(), hint, self.config.channel.clone()));
        channels.len() - 1
    }

    fn give_up_at(&self) -> Instant {
        self.runtime.clock.now() + self.config.give_up
    }
}

enum Failed {
    NotSent(String),
    /// The node asked does not lead; nothing was changed.
    NotLeader(String),
    Sent(Status),
}

/// Returns whether a retry would get the same answer.
fn is_final(code: Code) -> bool {
    matches!(code, Code::InvalidArgument | Code::Unimplemented | Code::OutOfRange)
}
