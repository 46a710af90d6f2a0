//! The HTTP front end: administration under Pulsar's paths, statistics, metrics and health. It
//! translates requests to broker calls and results to JSON. Every node starts it first: health and
//! metrics are available at once, other endpoints when the components behind them have started.

mod access;
mod backlog_quota;
mod bookies;
mod bundles;
mod cluster;
mod connection;
mod console;
mod health;
mod logged_topics;
mod lookup;
mod message_list;
mod messages;
mod metadata;
mod metrics;
mod namespaces;
mod node;
mod openapi;
mod owner;
mod partitioned;
mod partitions;
mod pass_on;
mod paths;
mod peer;
mod permissions;
mod policies;
mod policy_sources;
mod policy_table;
mod refusal;
mod routes;
mod schemas;
mod state;
mod statistics;
mod stats_json;
mod subscriptions;
mod table;
mod tenants;
#[cfg(test)]
mod tests;
mod topic_figures;
mod topics;
mod transactions;
mod websocket;

pub use bookies::{BookieAdmin, BookieRefusal, BookieRow, UnderReplicatedRow};
pub use metadata::{GroupAdmin, GroupRefusal, GroupView, MemberRow};
pub use state::AdvertisedAddresses;

pub(crate) use partitioned::{encoded, topic_path};
pub(crate) use peer::{
    HttpAnswer, exchange_for, exchange_with, read_answer, reason_in, request_for,
};
pub(crate) use state::AdminState;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;

use crate::access::Gate;
use crate::broker::Broker;
use crate::connection::tls::{TlsPort, listen};
use crate::connection::{Connections, ReceiveBudget};
use crate::pulsar_protocol::MAX_MESSAGE_SIZE_DEFAULT;
use crate::runtime::{Listener, Runtime, Shutdown};
use crate::telemetry::MetricSource;

#[derive(Clone, Debug)]
pub struct AdminConfig {
    /// The `host:port` to listen on. Port 0 selects a free port.
    pub listen: String,
    pub cluster: String,
    /// True if the node has the broker role. If so, requests that need the broker before it has
    /// started get a retryable error.
    pub has_broker: bool,
    /// The maximum number of connections, half of them from one address. At the limit a new
    /// connection replaces one without a complete request, or is refused if there is none.
    pub connections_max: usize,
    /// The maximum size of a request line with its headers, in bytes. A longer request is answered
    /// with 431.
    pub header_bytes_max: usize,
    /// The maximum size of a request body, in bytes. A longer request is answered with 413.
    pub body_bytes_max: usize,
    /// The node's maximum message size, in bytes. A topic's cannot be set higher.
    pub message_bytes_max: usize,
    /// The time a client has to send a request, and to read the response. Then the connection is
    /// closed, with 408 if only the body was incomplete.
    pub idle_limit: Duration,
    /// A complete request that is not answered within this time gets 503. The requested operation
    /// may still be performed.
    pub request_limit: Duration,
    /// The maximum number of loaded topics with metric series of their own. Other topics are only
    /// included in sums.
    pub topic_series_max: usize,
    /// The maximum number of consumers with metric series of their own.
    pub consumer_series_max: usize,
    /// Access control of the node.
    pub gate: Arc<Gate>,
    /// The port for TLS.
    pub tls: Option<TlsPort>,
    /// Requests that other brokers must answer are passed on to them instead of redirected.
    pub tunnel: bool,
    /// The memory for unfinished requests, shared with the node's other front ends.
    pub budget: ReceiveBudget,
}

impl AdminConfig {
    /// Returns the default configuration for an address.
    pub fn new(listen: &str, cluster: &str) -> Self {
        Self {
            listen: listen.to_owned(),
            cluster: cluster.to_owned(),
            has_broker: true,
            connections_max: 256,
            header_bytes_max: 64 * 1024,
            body_bytes_max: 1024 * 1024,
            message_bytes_max: MAX_MESSAGE_SIZE_DEFAULT,
            idle_limit: Duration::from_secs(30),
            request_limit: Duration::from_secs(60),
            topic_series_max: 10_000,
            consumer_series_max: 1_000,
            gate: Arc::default(),
            tls: None,
            tunnel: false,
            budget: ReceiveBudget::default(),
        }
    }
}

/// Port to the node's health, implemented by `node`.
#[async_trait]
pub trait Health: Send + Sync {
    /// Returns `Ok` when the node is ready, else the reason for the operator.
    fn ready(&self) -> Result<(), String>;
    /// Returns whether the node serves consumers and administrators, while bookies take no messages.
    fn is_read_only(&self) -> bool {
        false
    }
    /// Returns `Ok` if the cluster keeps its data and goes on when this node is stopped now, else the
    /// reason for the operator.
    async fn safe_to_restart(&self) -> Result<(), String>;
}

/// A running HTTP front end. It runs until [`AdminFrontend::stop`] or until its node ends.
pub struct AdminFrontend {
    address: String,
    state: Arc<AdminState>,
    shutdown: Shutdown,
}

impl AdminFrontend {
    /// Starts listening and serving. Fails if the address cannot be bound.
    pub async fn start(
        runtime: &Runtime,
        health: Arc<dyn Health>,
        config: AdminConfig,
    ) -> std::io::Result<Self> {
        let listener = listen(&runtime.network, &config.listen, config.tls.as_ref()).await?;
        Ok(Self::serve(runtime, listener, AdminState::new(runtime.clone(), health, config)))
    }

    fn serve(runtime: &Runtime, listener: Listener, state: AdminState) -> Self {
        let address = listener.local_address();
        let state = Arc::new(state);
        let shutdown = Shutdown::new();
        let clock = runtime.clock.clone();
        // Made for the first connection: simulated nodes often have none.
        let (router, shared) = (OnceLock::new(), Arc::clone(&state));
        let limits = connection::Limits::of(&state.config);
        let (connections, stop) = (state.connections.clone(), shutdown.signal());
        // The task ends with `stop` or with the node's tasks.
        runtime.tasks.detach("admin listener", async move {
            let serve = |accepted, open| {
                let router = router.get_or_init(|| routes::router(Arc::clone(&shared))).clone();
                connection::serve(clock.clone(), accepted, router, limits, open)
            };
            connections.serve(listener, stop, serve).await;
        });
        Self { address, state, shutdown }
    }

    /// Adds the metrics of a component that has started.
    pub fn add_metrics(&self, source: Arc<dyn MetricSource>) {
        self.state.add_source(source);
    }

    /// Enables the endpoints about bookies.
    pub fn set_bookies(&self, bookies: Arc<dyn BookieAdmin>) {
        self.state.set_bookies(bookies);
    }

    /// Enables the endpoints about the metadata group.
    pub fn set_group(&self, group: Arc<dyn GroupAdmin>) {
        self.state.set_group(group);
    }

    /// Enables the endpoints that need the broker, which other nodes reach at `addresses`.
    pub fn set_broker(&self, broker: Broker, addresses: AdvertisedAddresses) {
        broker.set_bundle_owners(Arc::new(logged_topics::OverHttp(Arc::downgrade(&self.state))));
        self.state.set_broker(broker, addresses);
    }

    /// Enables the endpoints about connections of Pulsar clients.
    pub fn set_clients(&self, clients: Connections) {
        self.state.set_clients(clients);
    }

    /// Returns the connections of the HTTP port, WebSockets included.
    pub fn connections(&self) -> &Connections {
        &self.state.connections
    }

    /// Returns the bound address with the actual port.
    pub fn local_address(&self) -> &str {
        &self.address
    }

    /// Stops accepting and closes every connection.
    pub fn stop(&self) {
        self.shutdown.trigger();
    }
}
