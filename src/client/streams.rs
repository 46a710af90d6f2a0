//! Client of the stream API for one stream. It finds the broker that owns the stream, follows
//! redirections and tries other addresses, but never repeats a write that may have been stored.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

use crate::access::CredentialSource;
use crate::domain::TopicName;
use crate::rpc::generated::public::read_stream_request::Start;
use crate::rpc::generated::public::streams_client::StreamsClient;
use crate::rpc::generated::public::{
    self as wire, Failure, Outcome, Reason, append_answer, append_request,
};
use crate::rpc::{Channel, ChannelConfig, ReceiverStream, failure_of_status};
use crate::runtime::Runtime;

/// The maximum number of attempts at different brokers, including unreachable addresses.
const HOPS_MAX: usize = 16;
/// The delay after a temporary refusal, or after all addresses were tried.
const REST: Duration = Duration::from_millis(200);
/// The deadline of a unary call. Its outcome is unknown afterwards.
const CALL_LIMIT: Duration = Duration::from_secs(30);
/// The maximum size of a response in bytes: one record of the largest configurable message size,
/// with its metadata.
const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The maximum number of records queued and not yet sent. A sender waits at the limit.
const QUEUED_RECORDS_MAX: usize = 64;

#[derive(Clone)]
pub struct StreamClient {
    runtime: Runtime,
    addresses: Vec<String>,
    name: String,
    token: Option<CredentialSource>,
}

/// A call in progress. Boxed because the compiler cannot prove that the future of an `AsyncFn` is
/// `Send`.
type Calling<T> = BoxFuture<'static, Result<T, StreamError>>;

/// The connection for a call, and the metadata sent with it.
#[derive(Clone)]
struct Target {
    address: String,
    authoritative: bool,
}

impl StreamClient {
    /// Returns a client of one stream. `addresses` are gRPC addresses of brokers, `host:port`. It
    /// connects on first use.
    pub fn new(runtime: &Runtime, addresses: &[String], stream: &str) -> Result<Self, StreamError> {
        let name = TopicName::parse(stream).map_err(|error| StreamError::usage(&error))?;
        if addresses.is_empty() {
            return Err(StreamError::usage(&"no address is given"));
        }
        let (runtime, addresses) = (runtime.clone(), addresses.to_vec());
        Ok(Self { runtime, addresses, name: name.to_string(), token: None })
    }

    /// Returns this client with a source of the tokens to log in with.
    pub fn with_token(self, token: Option<CredentialSource>) -> Self {
        Self { token, ..self }
    }

    /// Creates the stream, or makes an existing topic a stream.
    pub async fn create(&self) -> Result<wire::StreamFacts, StreamError> {
        self.at_owner(move |mut client, stream| {
            async move {
                let stream = Some(stream);
                Ok(client.create_stream(wire::CreateStreamRequest { stream }).await?.into_inner())
            }
            .boxed()
        })
        .await
    }

    pub async fn describe(&self) -> Result<wire::StreamFacts, StreamError> {
        self.at_owner(move |mut client, stream| {
            async move {
                let stream = Some(stream);
                Ok(client
                    .describe_stream(wire::DescribeStreamRequest { stream })
                    .await?
                    .into_inner())
            }
            .boxed()
        })
        .await
    }

    /// Raises the stream's fencing token.
    pub async fn fence(&self, token: u64) -> Result<wire::StreamFacts, StreamError> {
        self.at_owner(move |mut client, stream| {
            async move {
                let request = wire::FenceStreamRequest { stream: Some(stream), token };
                Ok(client.fence_stream(request).await?.into_inner())
            }
            .boxed()
        })
        .await
    }

    /// Deletes all records below a number.
    pub async fn trim(&self, first_number: u64) -> Result<wire::StreamFacts, StreamError> {
        self.at_owner(move |mut client, stream| {
            async move {
                let request = wire::TrimStreamRequest { stream: Some(stream), first_number };
                Ok(client.trim_stream(request).await?.into_inner())
            }
            .boxed()
        })
        .await
    }

    /// Starts an append. With a token, the stream's token is raised to it.
    pub async fn append(&self, token: Option<u64>) -> Result<Appender, StreamError> {
        self.at_owner(move |client, stream| Appender::open(client, stream, token).boxed()).await
    }

    /// Starts a read.
    pub async fn read(
        &self,
        start: Start,
        limit: u64,
        follow: bool,
    ) -> Result<StreamReader, StreamError> {
        self.at_owner(move |client, stream| {
            StreamReader::open(client, stream, start, limit, follow).boxed()
        })
        .await
    }

    /// Makes a call at the broker that owns the stream. Only idempotent calls may use this
    /// function.
    async fn at_owner<T>(
        &self,
        call: impl Fn(StreamsClient<Channel>, wire::StreamName) -> Calling<T>,
    ) -> Result<T, StreamError> {
        let mut addresses = self.addresses.iter().cycle();
        let mut target = None;
        let mut last = StreamError::usage(&"no address is given");
        for hop in 0..HOPS_MAX {
            let Target { address, authoritative } = match target.take() {
                Some(target) => target,
                None => {
                    if hop > 0 {
                        self.runtime.clock.sleep(REST).await;
                    }
                    let Some(address) = addresses.next() else { break };
                    Target { address: address.clone(), authoritative: false }
                }
            };
            let config = ChannelConfig { token: self.token.clone(), ..ChannelConfig::default() };
            let channel = Channel::new(self.runtime.clone(), &address, config);
            let client = StreamsClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX);
            let stream = wire::StreamName { name: self.name.clone(), authoritative };
            let called = self.runtime.clock.timeout(CALL_LIMIT, call(client, stream)).await;
            last = match called {
                Ok(Ok(done)) => return Ok(done),
                Ok(Err(error)) => error,
                Err(late) => StreamError::silent(&late),
            };
            match last.reason() {
                Reason::NotOwner => {
                    target = Some(Target {
                        address: last.failure.owner.clone(),
                        authoritative: last.failure.authoritative,
                    });
                }
                // No response, or a temporary refusal: try another address, or the same one after a
                // delay.
                Reason::Unspecified | Reason::NotReady | Reason::Storage => {}
                _ => return Err(last),
            }
        }
        Err(last)
    }
}

/// One append call. The stored records are a prefix of the records sent.
pub struct Appender {
    requests: Option<mpsc::Sender<wire::AppendRequest>>,
    answers: Streaming<wire::AppendAnswer>,
    opened: wire::StreamFacts,
}

impl Appender {
    async fn open(
        mut client: StreamsClient<Channel>,
        stream: wire::StreamName,
        token: Option<u64>,
    ) -> Result<Self, StreamError> {
        let (requests, receiver) = mpsc::channel(QUEUED_RECORDS_MAX);
        let open = append_request::Item::Open(wire::OpenAppend { stream: Some(stream), token });
        let open = wire::AppendRequest { item: Some(open) };
        requests.send(open).await.map_err(|_| StreamError::silent(&"the call ended"))?;
        let mut answers = client.append(ReceiverStream::new(receiver)).await?.into_inner();
        match answers.message().await?.and_then(|answer| answer.item) {
            Some(append_answer::Item::Opened(opened)) => {
                Ok(Self { requests: Some(requests), answers, opened })
            }
            _ => Err(StreamError::silent(&"the call was not opened")),
        }
    }

    /// Returns the state of the stream when the call was opened.
    pub fn opened(&self) -> wire::StreamFacts {
        self.opened
    }

    /// Queues a record, waiting for space. Returns false if the call has ended; [`Appender::next`]
    /// returns the reason.
    pub async fn send(&self, record: wire::NewRecord) -> bool {
        let Some(requests) = &self.requests else { return false };
        let item = Some(append_request::Item::Record(record));
        requests.send(wire::AppendRequest { item }).await.is_ok()
    }

    /// Ends the stream of records.
    pub fn finish(&mut self) {
        self.requests = None;
    }

    /// Returns the numbers of the next committed records, or `None` when all are committed. An
    /// error refers to the first record without a number.
    pub async fn next(&mut self) -> Result<Option<Vec<u64>>, StreamError> {
        match self.answers.message().await? {
            None => Ok(None),
            Some(wire::AppendAnswer { item: Some(append_answer::Item::Committed(committed)) }) => {
                Ok(Some(committed.numbers))
            }
            Some(_) => Err(StreamError::silent(&"an answer that was not expected")),
        }
    }
}

pub struct StreamReader {
    answers: Streaming<wire::ReadStreamAnswer>,
    /// The first response, received when the read was opened to learn whether it was accepted.
    first: Option<wire::ReadStreamAnswer>,
}

impl StreamReader {
    async fn open(
        mut client: StreamsClient<Channel>,
        stream: wire::StreamName,
        start: Start,
        limit: u64,
        follow: bool,
    ) -> Result<Self, StreamError> {
        let request =
            wire::ReadStreamRequest { stream: Some(stream), start: Some(start), limit, follow };
        let mut answers = client.read_stream(request).await?.into_inner();
        // A refusal in the first response fails this call. A follower may have to wait long for a
        // response, so it is not awaited.
        let first = if follow { None } else { answers.message().await? };
        Ok(Self { answers, first })
    }

    /// Returns the next records, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Vec<wire::Record>>, StreamError> {
        let answer = match self.first.take() {
            Some(first) => Some(first),
            None => self.answers.message().await?,
        };
        Ok(answer.map(|answer| answer.records))
    }
}

/// The server's error, or the absence of a response.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{message}")]
pub struct StreamError {
    pub message: String,
    /// The details. Without a response from the server: no reason, outcome unknown.
    pub failure: Box<Failure>,
}

impl StreamError {
    /// Returns an error for invalid arguments; nothing was sent.
    pub fn usage(reason: &dyn std::fmt::Display) -> Self {
        let failure = Failure {
            reason: Reason::Invalid.into(),
            outcome: Outcome::Rejected.into(),
            ..Failure::default()
        };
        Self { message: reason.to_string(), failure: Box::new(failure) }
    }

    /// Returns an error for a missing response.
    fn silent(what: &dyn std::fmt::Display) -> Self {
        let failure = Failure { outcome: Outcome::Unknown.into(), ..Failure::default() };
        Self { message: what.to_string(), failure: Box::new(failure) }
    }

    pub fn reason(&self) -> Reason {
        self.failure.reason()
    }

    /// Returns whether the first unanswered record may be stored.
    pub fn is_unknown(&self) -> bool {
        self.failure.outcome() == Outcome::Unknown
    }
}

impl From<Status> for StreamError {
    fn from(status: Status) -> Self {
        match failure_of_status(&status) {
            Some(failure) => {
                Self { message: status.message().to_owned(), failure: Box::new(failure) }
            }
            None => Self::silent(&format!("{:?}: {}", status.code(), status.message())),
        }
    }
}
