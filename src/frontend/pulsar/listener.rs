//! Starts and stops the front end.

use std::io;
use std::sync::Arc;

use super::config::PulsarConfig;
use super::connection::Connection;
use crate::broker::Broker;
use crate::connection::tls::with_tls;
use crate::connection::{Connections, OpenConnection};
use crate::runtime::{Accepted, Runtime, Shutdown, Task, is_any_host};

/// The URLs of a broker for clients without and with TLS.
#[derive(Clone)]
pub(super) struct ServiceUrls {
    pub(super) plain: Option<String>,
    pub(super) tls: Option<String>,
}

fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

/// Returns the name that a certificate has for a host: rarely the address of `localhost`. Other
/// loopback addresses are not reached by that name.
pub fn host_for_tls(host: &str) -> &str {
    if matches!(host.trim_matches(['[', ']']), "127.0.0.1" | "::1") { "localhost" } else { host }
}

fn port_of(address: &str) -> &str {
    address.rsplit(':').next().unwrap_or_default()
}

/// A running Pulsar front end. Dropping it does not stop it.
pub struct PulsarFrontend {
    local_address: String,
    connections: Connections,
    stop: Shutdown,
    serving: Task<()>,
}

impl PulsarFrontend {
    /// Starts listening and serving. Fails if the address cannot be bound.
    pub async fn start(runtime: Runtime, broker: Broker, config: PulsarConfig) -> io::Result<Self> {
        let brokers = config.brokers.as_ref().unwrap_or(&runtime.network);
        let plain = brokers.listen(&config.listen).await?;
        let listener = with_tls(&runtime.network, plain, config.tls.as_ref()).await?;
        let local_address = listener.local_address();
        // Without an advertised address, clients get the address to which they connected.
        let advertised = match config.advertised.as_deref() {
            Some(address) => Some(address.trim_start_matches("pulsar://").to_owned()),
            None if is_any_host(&local_address) => None,
            None if config.tls.as_ref().is_some_and(|tls| is_any_host(&tls.listen)) => None,
            None => Some(local_address.clone()),
        };
        let tls_port = config.tls.as_ref().map(|tls| port_of(&tls.listen).to_owned());
        let urls_of = move |address: &str| ServiceUrls {
            plain: Some(format!("pulsar://{address}")),
            tls: tls_port
                .as_ref()
                .map(|port| format!("pulsar+ssl://{}:{port}", host_for_tls(host_of(address)))),
        };
        let advertised = advertised.map(|address| Arc::new(urls_of(&address)));
        let plain_port = port_of(&local_address).to_owned();
        let stop = Shutdown::new();
        let budget = config.budget.clone();
        let connections = Connections::new("Pulsar", &runtime, config.connections_max, budget);
        let serve = {
            let (runtime, config) = (runtime.clone(), Arc::new(config));
            move |accepted: Accepted, open: Arc<OpenConnection>| {
                let advertised = match &advertised {
                    Some(advertised) => Arc::clone(advertised),
                    None => {
                        Arc::new(urls_of(&format!("{}:{plain_port}", host_of(&accepted.local))))
                    }
                };
                Connection::serve(
                    runtime.clone(),
                    broker.clone(),
                    Arc::clone(&config),
                    advertised,
                    accepted.stream,
                    open,
                )
            }
        };
        let (accepting, signal) = (connections.clone(), stop.signal());
        let serving = runtime.tasks.spawn("pulsar-listener", async move {
            accepting.serve(listener, signal, serve).await;
        });
        Ok(Self { local_address, connections, stop, serving })
    }

    /// Returns the bound address, `host:port`.
    pub fn local_address(&self) -> &str {
        &self.local_address
    }

    /// Returns the connections, whose counters are metrics.
    pub fn connections(&self) -> &Connections {
        &self.connections
    }

    /// Stops listening and closes every connection. The broker must be stopped first, so that
    /// clients have been notified to repeat their lookups.
    pub async fn stop(self) {
        self.stop.trigger();
        // A cancelled task has stopped too.
        let _ = self.serving.await;
    }
}
