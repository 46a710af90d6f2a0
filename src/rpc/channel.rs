//! The client side: one HTTP/2 connection to one address, opened on demand and reopened after a
//! failure.

use std::future::Future;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use http::HeaderValue;
use http::header::AUTHORIZATION;
use hyper::client::conn::http2::{self, SendRequest};
use tokio::sync::{Mutex, Semaphore};
use tonic::body::Body;
use tower::Service;

use super::hyper_runtime::{ClockTimer, TaskExecutor, stream_io};
use super::parcels::{Caller, KeepAlive};
use super::protocol::say;
use super::received_body::ReceivedBody;
use super::{CONNECTION_WINDOW_BYTES, FRAME_BYTES, PROTOCOL, STREAM_WINDOW_BYTES};
use crate::access::CredentialSource;
use crate::domain::Instant;
use crate::reached;
use crate::runtime::{Random, Runtime};

#[derive(Clone, Debug)]
pub struct ChannelConfig {
    /// The deadline for connecting, including the HTTP/2 preface.
    pub connect_timeout: Duration,
    /// The delay after the first failed attempt to connect. It doubles with each further failure.
    pub back_off_first: Duration,
    /// The maximum delay between attempts.
    pub back_off_max: Duration,
    /// A ping is sent after this much silence, even when no call is running.
    pub keep_alive_interval: Duration,
    /// A connection whose ping is not answered within this time is closed. A broken link is thus
    /// detected within the sum of both times.
    pub keep_alive_timeout: Duration,
    /// The maximum number of concurrent bounded calls ([`Channel::bounded`]). Further calls wait,
    /// within their deadlines.
    pub calls_max: usize,
    /// The protocol version sent with calls.
    pub protocol: u32,
    /// The source of the tokens sent with calls.
    pub token: Option<CredentialSource>,
}

impl Default for ChannelConfig {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(3),
            back_off_first: Duration::from_millis(50),
            back_off_max: Duration::from_secs(2),
            keep_alive_interval: Duration::from_secs(2),
            keep_alive_timeout: Duration::from_secs(3),
            calls_max: 256,
            protocol: PROTOCOL,
            token: None,
        }
    }
}

/// The reason a call could not be made or was interrupted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChannelError {
    /// The connection failed; nothing was sent.
    #[error("cannot connect to {address}: {detail}")]
    Connect { address: String, detail: String },
    /// The last attempt failed recently and the next is not due yet; nothing was sent.
    #[error("cannot connect to {address}, next attempt in {wait:?}: {detail}")]
    BackingOff {
        address: String,
        /// The time until the next attempt.
        wait: Duration,
        /// The reason the last attempt failed.
        detail: String,
    },
    /// The connection broke during the call: its outcome is unknown.
    #[error("connection to {address} broke: {detail}")]
    Broken { address: String, detail: String },
}

/// A channel to one address. Cheap to clone; the connection closes when the last clone is dropped.
#[derive(Clone)]
pub struct Channel(Arc<Inner>);

struct Inner {
    runtime: Runtime,
    address: String,
    config: ChannelConfig,
    state: Mutex<State>,
    calls: Semaphore,
    jitter: Random,
}

/// An open connection.
#[derive(Clone)]
enum Sender {
    Http2(SendRequest<Body>),
    Parcels(Caller),
}

impl Sender {
    fn is_closed(&self) -> bool {
        match self {
            Self::Http2(sender) => sender.is_closed(),
            Self::Parcels(caller) => caller.is_closed(),
        }
    }

    async fn send(
        self,
        request: http::Request<Body>,
    ) -> Result<http::Response<ReceivedBody>, String> {
        match self {
            Self::Http2(mut sender) => {
                let response = sender.send_request(with_authority(request)?).await;
                response
                    .map(|head| head.map(ReceivedBody::Http2))
                    .map_err(|error| error.to_string())
            }
            Self::Parcels(caller) => {
                let response = caller.call(request).await;
                response
                    .map(|head| head.map(ReceivedBody::Parcels))
                    .map_err(|error| error.to_string())
            }
        }
    }
}

/// Adds a scheme and an authority, which HTTP/2 requires and no server here reads. Generated clients
/// set only a path.
fn with_authority(mut request: http::Request<Body>) -> Result<http::Request<Body>, String> {
    let mut parts = std::mem::take(request.uri_mut()).into_parts();
    parts.scheme = Some(http::uri::Scheme::HTTP);
    parts.authority = Some(http::uri::Authority::from_static("seawall"));
    *request.uri_mut() = http::Uri::from_parts(parts).map_err(|error| error.to_string())?;
    Ok(request)
}

#[derive(Default)]
struct State {
    sender: Option<Sender>,
    failures: u32,
    retry_at: Instant,
    last_failure: String,
}

impl Channel {
    /// Returns a channel to `host:port` without connecting.
    pub fn new(runtime: Runtime, address: &str, config: ChannelConfig) -> Self {
        let calls = Semaphore::new(config.calls_max.clamp(1, 1 << 20));
        let jitter = runtime.random.fork("rpc back-off").fork(address);
        let address = address.to_owned();
        Self(Arc::new(Inner { runtime, address, config, state: Mutex::default(), calls, jitter }))
    }

    pub fn address(&self) -> &str {
        &self.0.address
    }

    /// Connects unless already connected. An error means that nothing was sent, so a caller that
    /// must distinguish "not sent" from "unknown" calls this first.
    pub async fn ready(&self) -> Result<(), ChannelError> {
        self.0.connection().await.map(|_| ())
    }

    /// Runs one call with a deadline and counts it against the channel's limit. At the deadline the
    /// call is cancelled and its outcome is unknown.
    pub async fn bounded<T>(
        &self,
        deadline: Duration,
        call: impl Future<Output = Result<T, tonic::Status>>,
    ) -> Result<T, tonic::Status> {
        let limited = async {
            let _call = self.0.calls.acquire().await;
            call.await
        };
        self.0.runtime.clock.timeout(deadline, limited).await.unwrap_or_else(|elapsed| {
            reached!("rpc: a call ran out of time");
            Err(tonic::Status::deadline_exceeded(elapsed.to_string()))
        })
    }
}

impl Inner {
    async fn connection(&self) -> Result<Sender, ChannelError> {
        // Locked while connecting, so that all callers wait for the same attempt.
        let mut state = self.state.lock().await;
        if let Some(sender) = &state.sender
            && !sender.is_closed()
        {
            return Ok(sender.clone());
        }
        state.sender = None;
        let now = self.runtime.clock.now();
        if now < state.retry_at {
            return Err(ChannelError::BackingOff {
                address: self.address.clone(),
                wait: state.retry_at.since(now),
                detail: state.last_failure.clone(),
            });
        }
        let attempt = self.runtime.clock.timeout(self.config.connect_timeout, self.connect()).await;
        let detail = match attempt {
            Ok(Ok(sender)) => {
                state.failures = 0;
                state.sender = Some(sender.clone());
                return Ok(sender);
            }
            Ok(Err(detail)) => detail,
            Err(elapsed) => elapsed.to_string(),
        };
        state.retry_at = self.runtime.clock.now() + self.back_off(state.failures);
        state.failures = state.failures.saturating_add(1);
        state.last_failure.clone_from(&detail);
        Err(ChannelError::Connect { address: self.address.clone(), detail })
    }

    fn back_off(&self, failures: u32) -> Duration {
        let doubled = self.config.back_off_first.saturating_mul(1 << failures.min(16));
        let full = doubled.min(self.config.back_off_max);
        // Between half and all of the delay, so that many clients do not reconnect at the same
        // moment.
        full / 2 + Duration::from_millis(self.jitter.below(1 + full.as_millis() as u64 / 2))
    }

    async fn connect(&self) -> Result<Sender, String> {
        let stream =
            self.runtime.network.connect(&self.address).await.map_err(|error| error.to_string())?;
        if let Some(parcels) = stream.parcels() {
            let keep_alive = KeepAlive {
                interval: self.config.keep_alive_interval,
                timeout: self.config.keep_alive_timeout,
            };
            let (clock, tasks) = (self.runtime.clock.clone(), self.runtime.tasks.clone());
            return Ok(Sender::Parcels(Caller::start(parcels, clock, tasks, keep_alive)));
        }
        let mut builder = http2::Builder::new(TaskExecutor::new(self.runtime.tasks.clone()));
        builder
            .timer(ClockTimer::new(self.runtime.clock.clone()))
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_frame_size(FRAME_BYTES)
            .keep_alive_interval(self.config.keep_alive_interval)
            .keep_alive_timeout(self.config.keep_alive_timeout)
            .keep_alive_while_idle(true);
        let (sender, connection) = builder
            .handshake::<_, Body>(stream_io(stream))
            .await
            .map_err(|error| error.to_string())?;
        let address = self.address.clone();
        self.runtime.tasks.spawn("rpc client connection", async move {
            if let Err(error) = connection.await {
                tracing::debug!(address, %error, "rpc connection broke");
            }
        });
        Ok(Sender::Http2(sender))
    }
}

impl Service<http::Request<Body>> for Channel {
    type Response = http::Response<ReceivedBody>;
    type Error = ChannelError;
    type Future = BoxFuture<'static, Result<Self::Response, ChannelError>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), ChannelError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        let inner = Arc::clone(&self.0);
        say(inner.config.protocol, request.headers_mut());
        let authorization = inner.config.token.as_ref().and_then(CredentialSource::authorization);
        if let Some(value) = authorization.and_then(|text| HeaderValue::try_from(text).ok()) {
            request.headers_mut().insert(AUTHORIZATION, value);
        }
        Box::pin(async move {
            let sender = inner.connection().await?;
            let broken = |detail| ChannelError::Broken { address: inner.address.clone(), detail };
            sender.send(request).await.map_err(broken)
        })
    }
}
