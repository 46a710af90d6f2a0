//! The server: services by name, and HTTP/2 connections with limits and a stop that lets calls
//! finish.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use tonic::body::Body;
use tonic::server::NamedService;
use tower::Service;
use tower::util::BoxCloneSyncService;

use super::hyper_runtime::{ClockTimer, TaskExecutor, stream_io};
use super::parcels::{KeepAlive, Link};
use super::protocol::refusal;
use super::received_body::ReceivedBody;
use super::request_body::{Calls, RequestBody};
use super::{CONNECTION_WINDOW_BYTES, FRAME_BYTES, STREAM_WINDOW_BYTES};
use crate::connection::{Connections, OpenConnection, ReceiveBudget};
use crate::reached;
use crate::runtime::{
    Accepted, ByteStream, Clock, Listener, Mutex, MutexGuard, PeerCertificate, Runtime,
    ShutdownSignal,
};

type HttpRequest = http::Request<RequestBody>;
type HttpResponse = http::Response<Body>;

#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// The protocol's name in logs.
    pub protocol: &'static str,
    /// The maximum number of connections, half of them from one address. At the limit a new
    /// connection replaces one without running calls, or is refused if there is none.
    pub connections_max: usize,
    /// The maximum number of concurrent calls on one connection. The client delays further calls.
    pub streams_max: u32,
    /// A connection without a complete request is closed after this time. `None` for ports that
    /// only nodes use, whose channels may be idle.
    pub first_call_limit: Option<Duration>,
    /// A ping is sent after this much silence.
    pub keep_alive_interval: Duration,
    /// A connection whose ping is not answered within this time is closed.
    pub keep_alive_timeout: Duration,
    /// The time that running calls have to finish after a stop. Then they are cancelled.
    pub drain: Duration,
    /// The memory for unfinished messages.
    pub budget: ReceiveBudget,
}

impl Default for ServerConfig {
    fn default() -> Self {
        Self {
            protocol: "rpc",
            connections_max: 1024,
            streams_max: 1024,
            first_call_limit: None,
            keep_alive_interval: Duration::from_secs(5),
            keep_alive_timeout: Duration::from_secs(5),
            drain: Duration::from_secs(1),
            budget: ReceiveBudget::default(),
        }
    }
}

/// Services by name. Clones share them.
#[derive(Clone, Default)]
pub struct Routes(Arc<Mutex<Services>>);

#[derive(Default)]
struct Services {
    by_name: BTreeMap<&'static str, BoxCloneSyncService<HttpRequest, HttpResponse, Infallible>>,
    /// True if more services will be added.
    growing: bool,
}

impl Routes {
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns routes that grow: until [`Routes::complete`] is called, calls of a missing service
    /// get a retryable error. A node can thus serve the services that its other components need to
    /// start.
    pub fn growing() -> Self {
        Self(Arc::new(Mutex::new(Services { growing: true, ..Services::default() })))
    }

    /// Adds a generated service under its name.
    pub fn with<S>(self, service: S) -> Self
    where
        S: Service<HttpRequest, Response = HttpResponse, Error = Infallible>
            + NamedService
            + Clone
            + Send
            + Sync
            + 'static,
        S::Future: Send + 'static,
    {
        self.services().by_name.insert(S::NAME, BoxCloneSyncService::new(service));
        self
    }

    /// Declares that all services have been added. Calls of others are now refused permanently.
    pub fn complete(&self) {
        self.services().growing = false;
    }

    fn services(&self) -> MutexGuard<'_, Services> {
        self.0.lock()
    }
}

impl hyper::service::Service<HttpRequest> for Routes {
    type Response = HttpResponse;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<HttpResponse, Infallible>>;

    fn call(&self, request: HttpRequest) -> Self::Future {
        if let Some(status) = refusal(request.headers()) {
            return Box::pin(std::future::ready(Ok(status.into_http())));
        }
        let name = request.uri().path().split('/').nth(1).unwrap_or_default();
        let (found, growing) = {
            let services = self.services();
            (services.by_name.get(name).cloned(), services.growing)
        };
        let status = match found {
            // Generated services are always ready.
            Some(mut service) => return service.call(request),
            None if growing => {
                reached!("rpc: a service was asked for before it had started");
                tonic::Status::unavailable("the node is starting")
            }
            None => tonic::Status::unimplemented("no such service"),
        };
        Box::pin(std::future::ready(Ok(status.into_http())))
    }
}

/// An extension of each request.
#[derive(Clone, Default)]
pub struct CallInfo {
    /// Its path is `/package.Service/Method`.
    pub uri: http::Uri,
    /// The client's `host:port`.
    pub peer: Arc<str>,
    pub certificate: Option<Arc<OnceLock<PeerCertificate>>>,
}

/// The routes of one connection.
struct ConnectionRoutes {
    info: CallInfo,
    routes: Routes,
    calls: Arc<Calls>,
    clock: Clock,
}

impl hyper::service::Service<http::Request<Incoming>> for ConnectionRoutes {
    type Response = HttpResponse;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<HttpResponse, Infallible>>;

    fn call(&self, request: http::Request<Incoming>) -> Self::Future {
        self.route(request.map(ReceivedBody::Http2))
    }
}

impl ConnectionRoutes {
    fn route(
        &self,
        request: http::Request<ReceivedBody>,
    ) -> BoxFuture<'static, Result<HttpResponse, Infallible>> {
        let (clock, calls) = (self.clock.clone(), Arc::clone(&self.calls));
        let mut request = request.map(|body| RequestBody::new(body, clock, calls));
        let info = CallInfo { uri: request.uri().clone(), ..self.info.clone() };
        request.extensions_mut().insert(info);
        hyper::service::Service::call(&self.routes, request)
    }
}

/// Serves until `stop` is triggered, then lets calls finish for [`ServerConfig::drain`] and returns
/// when every connection is closed.
pub async fn serve(
    runtime: Runtime,
    listener: Listener,
    routes: Routes,
    config: ServerConfig,
    stop: ShutdownSignal,
) {
    let budget = config.budget.clone();
    let connections = Connections::new(config.protocol, &runtime, config.connections_max, budget);
    let serve = |accepted: Accepted, open| {
        let connection = serve_connection(
            runtime.clone(),
            accepted.stream,
            routes.clone(),
            config.clone(),
            open,
        );
        async move {
            if let Err(error) = connection.await {
                tracing::debug!(peer = accepted.peer, %error, "an rpc connection failed");
            }
        }
    };
    connections.serve(listener, stop, serve).await;
}

async fn serve_connection(
    runtime: Runtime,
    stream: ByteStream,
    routes: Routes,
    config: ServerConfig,
    open: Arc<OpenConnection>,
) -> Result<(), hyper::Error> {
    let stop = open.stop().signal();
    let (peer, certificate) = (open.address().into(), stream.certificate());
    let info = CallInfo { peer, certificate, ..CallInfo::default() };
    let calls = Arc::new(Calls::new(open));
    let clock = runtime.clock.clone();
    let routes = ConnectionRoutes { info, routes, calls: Arc::clone(&calls), clock: clock.clone() };
    if let Some(parcels) = stream.parcels() {
        drop(stream);
        let link = Link::new(parcels, clock.clone());
        let keep_alive =
            KeepAlive { interval: config.keep_alive_interval, timeout: config.keep_alive_timeout };
        let serving = Arc::clone(&link);
        let connection = Arc::clone(&link).drive(keep_alive, |number, head| {
            let running = routes.calls.enter();
            serving.serve(&runtime.tasks, number, |body| {
                let body = ReceivedBody::Parcels(body);
                let answer = routes.route(http::Request::from_parts(head, body));
                async move {
                    let _running = running;
                    answer.await
                }
            });
        });
        let connection = connection.map(Ok);
        return until_stopped(&clock, connection, |_| link.go_away(), &calls, stop, &config).await;
    }
    let executor = TaskExecutor::counting(runtime.tasks.clone(), Arc::clone(&calls));
    // After a stall, all calls of a client may have timed out before they are read. Beyond this number
    // the connection is closed with its other calls.
    let cancelled_max = config.streams_max as usize;
    let mut builder = http2::Builder::new(executor);
    builder
        .timer(ClockTimer::new(clock.clone()))
        .auto_date_header(false)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES)
        .max_concurrent_streams(config.streams_max)
        .max_pending_accept_reset_streams(cancelled_max)
        .keep_alive_interval(config.keep_alive_interval)
        .keep_alive_timeout(config.keep_alive_timeout);
    let connection = builder.serve_connection(stream_io(stream), routes);
    let end = |connection: Pin<&mut http2::Connection<_, _, _>>| connection.graceful_shutdown();
    until_stopped(&clock, connection, end, &calls, stop, &config).await
}

/// Drives a connection until it ends. After a stop, `end` announces the end and running calls may
/// finish.
async fn until_stopped<C: Future<Output = Result<(), hyper::Error>>>(
    clock: &Clock,
    connection: C,
    end: impl FnOnce(Pin<&mut C>),
    calls: &Calls,
    stop: ShutdownSignal,
    config: &ServerConfig,
) -> Result<(), hyper::Error> {
    let first_call = async {
        match config.first_call_limit {
            Some(limit) => clock.sleep(limit).await,
            None => std::future::pending().await,
        }
        if calls.is_any_received() {
            std::future::pending::<()>().await;
        }
    };
    tokio::pin!(connection);
    tokio::select! {
        biased;
        result = connection.as_mut() => return result,
        () = stop.triggered() => {}
        () = first_call => {
            reached!("rpc: a connection made no call in time");
            return Ok(());
        }
    }
    if !calls.is_any_received() {
        return Ok(());
    }
    end(connection.as_mut());
    clock.timeout(config.drain, connection).await.unwrap_or(Ok(()))
}
