//! The broker role of a node: the broker and its front ends.

use std::sync::Arc;

use super::metrics::{AvailabilityMetrics, ConnectionMetrics, TraceMetrics};
use super::{Node, NodeConfig, NodeError, kafka_port};
use crate::access::{CredentialSource, PURPOSE_TRANSACTIONS};
use crate::broker::{Broker, BrokerAddresses, parse_listeners};
use crate::client::BrokerPeers;
use crate::connection::Connections;
use crate::connection::tls::TlsPort;
use crate::frontend::admin::AdvertisedAddresses;
use crate::frontend::grpc::{GrpcConfig, GrpcFrontend};
use crate::frontend::kafka::{KafkaConfig, KafkaFrontend};
use crate::frontend::pulsar::{PulsarConfig, PulsarFrontend, host_for_tls};
use crate::ledger::LedgerClient;
use crate::runtime::{Runtime, ShutdownSignal, is_any_host};

pub(super) struct BrokerPart {
    pub(super) broker: Broker,
    pub(super) ledgers: LedgerClient,
    pub(super) pulsar: PulsarFrontend,
    pub(super) grpc: GrpcFrontend,
    pub(super) kafka: Option<KafkaFrontend>,
}

impl BrokerPart {
    /// Starts the front ends and registers the broker. Stops them again if that fails.
    pub(super) async fn start(
        runtime: &Runtime,
        config: &NodeConfig,
        node: &Node,
        ledgers: LedgerClient,
    ) -> Result<Self, NodeError> {
        let metadata = Arc::clone(&node.metadata);
        let mut broker_config = config.broker.clone();
        broker_config.message_bytes_max = config.pulsar_frontend.message_bytes_max;
        let broker = Broker::new(runtime.clone(), metadata, ledgers.clone(), broker_config);
        let (gate, clock) = (Arc::clone(broker.gate()), runtime.clock.clone());
        let token =
            CredentialSource::new(move || gate.node_token(PURPOSE_TRANSACTIONS, clock.wall()));
        let token = config.access.enabled.then_some(token);
        broker.set_peers(Arc::new(BrokerPeers::new(runtime, token)));
        node.health.watch_broker(&broker);
        node.admin.add_metrics(Arc::new(AvailabilityMetrics(broker.clone(), ledgers.clone())));
        let (tls, server) = (&config.tls, node.tls.as_ref());
        let pulsar_config = PulsarConfig {
            tls: config.tls_port(&config.pulsar, tls.pulsar_port, server),
            budget: node.budget.clone(),
            ..config.pulsar_frontend.clone()
        };
        let address = pulsar_config.listen.clone();
        let pulsar = PulsarFrontend::start(runtime.clone(), broker.clone(), pulsar_config)
            .await
            .map_err(|error| NodeError::Listen { address, error })?;
        node.admin.add_metrics(Arc::new(ConnectionMetrics(pulsar.connections().clone())));
        if let Some(tracer) = config.pulsar_frontend.tracer.clone() {
            node.admin.add_metrics(Arc::new(TraceMetrics(tracer)));
        }
        let address = config.plain_address(&config.grpc);
        let grpc_config = GrpcConfig {
            tls: config
                .tls_port(&config.grpc, tls.grpc_port, server)
                .map(|port| TlsPort { is_http2: true, ..port }),
            message_bytes_max: config.pulsar_frontend.message_bytes_max,
            budget: node.budget.clone(),
            ..GrpcConfig::new(&address, config.broker.quorum)
        };
        let grpc =
            GrpcFrontend::start(runtime.clone(), broker.clone(), ledgers.clone(), grpc_config)
                .await;
        let grpc = match grpc {
            Ok(grpc) => grpc,
            Err(error) => {
                pulsar.stop().await;
                return Err(NodeError::Listen { address, error });
            }
        };
        let place = place_of(config, pulsar.local_address(), node.admin.local_address());
        node.admin.set_clients(pulsar.connections().clone());
        node.admin.set_broker(broker.clone(), place.clone());
        let grpc_port = grpc.local_address().rsplit(':').next().unwrap_or_default();
        let grpc_advertised = config.grpc.advertised();
        let grpc_advertised =
            grpc_advertised.unwrap_or_else(|| format!("{}:{grpc_port}", place.host));
        let connections = pulsar.connections().clone();
        let mut addresses = BrokerAddresses {
            pulsar: place.pulsar,
            http: place.http,
            grpc: grpc_advertised,
            pulsar_tls: place.pulsar_tls,
            http_tls: place.http_tls,
            // They have been checked before.
            listeners: parse_listeners(&config.pulsar_frontend.listeners).unwrap_or_default(),
            ..BrokerAddresses::default()
        };
        let joining = async {
            let network = &runtime.network;
            let port =
                kafka_port::listen(network, config, server, &place.host, &mut addresses).await?;
            let joined = broker.join(addresses, Arc::new(move || connections.active()));
            node.failing().unless(joined).await.map(|()| port)
        };
        let port = match joining.await {
            Ok(port) => port,
            Err(failed) => {
                pulsar.stop().await;
                grpc.stop().await;
                return Err(failed);
            }
        };
        let kafka_config = KafkaConfig {
            batch_bytes_max: config.pulsar_frontend.message_bytes_max,
            echoes_host: config.kafka.advertised().is_none()
                && config.pulsar.advertised().is_none(),
            budget: node.budget.clone(),
            ..config.kafka_frontend.clone()
        };
        let kafka =
            port.map(|port| KafkaFrontend::start(runtime, broker.clone(), kafka_config, port));
        if let Some(kafka) = &kafka {
            node.admin.add_metrics(kafka.metrics());
        }
        let mut ports = vec![pulsar.connections().clone(), node.admin.connections().clone()];
        ports.extend(kafka.as_ref().map(|kafka| kafka.connections().clone()));
        let disconnecting = disconnect_when_isolated(broker.clone(), ports, node.stop.signal());
        runtime.tasks.detach("isolation", disconnecting);
        Ok(Self { broker, ledgers, pulsar, grpc, kafka })
    }

    /// Releases the topics and then closes the connections.
    pub(super) async fn stop(self) {
        self.broker.stop().await;
        self.pulsar.stop().await;
        self.grpc.stop().await;
        if let Some(kafka) = self.kafka {
            kafka.stop().await;
        }
    }
}

/// Closes the connections of clients whenever the broker becomes isolated, so that they turn to other
/// brokers instead of waiting for answers.
async fn disconnect_when_isolated(broker: Broker, ports: Vec<Connections>, stop: ShutdownSignal) {
    let disconnecting = async {
        loop {
            broker.wait_for_isolation(true).await;
            ports.iter().for_each(Connections::close_all);
            broker.wait_for_isolation(false).await;
        }
    };
    tokio::select! {
        biased;
        () = stop.triggered() => {}
        () = disconnecting => {}
    }
}

/// Returns the addresses at which this broker is advertised.
fn place_of(config: &NodeConfig, pulsar_bound: &str, http_bound: &str) -> AdvertisedAddresses {
    let host_of =
        |address: &str| address.rsplit_once(':').map_or(address, |(host, _)| host).to_owned();
    let port_of = |address: &str| address.rsplit(':').next().unwrap_or_default().to_owned();
    let http_of = |host: &str| match config.http.advertised() {
        Some(address) => format!("http://{address}"),
        None => format!("http://{host}:{}", port_of(http_bound)),
    };
    let tls = |scheme: &str, host: &str, port: u16| {
        let is_open = config.tls.is_enabled() && port > 0;
        is_open.then(|| format!("{scheme}://{}:{port}", host_for_tls(host)))
    };
    let http_host = config.http.advertised().map(|address| host_of(&address));
    let addresses = |host: String, pulsar: String, is_guess: bool| AdvertisedAddresses {
        http: http_of(&host),
        pulsar_tls: tls("pulsar+ssl", &host, config.tls.pulsar_port),
        http_tls: tls("https", http_host.as_ref().unwrap_or(&host), config.tls.http_port),
        host,
        pulsar,
        is_guess,
    };
    if let Some(address) = config.pulsar.advertised() {
        return addresses(host_of(&address), format!("pulsar://{address}"), false);
    }
    if !is_any_host(pulsar_bound) && !is_any_host(&config.address(&config.pulsar)) {
        return addresses(host_of(pulsar_bound), format!("pulsar://{pulsar_bound}"), false);
    }
    // The host by which other nodes reach this one, if configured.
    let advertised = config.rpc.advertised().filter(|address| !is_any_host(address));
    let host = advertised.map_or_else(|| "localhost".to_owned(), |address| host_of(&address));
    let pulsar = format!("pulsar://{host}:{}", port_of(pulsar_bound));
    tracing::warn!(
        listening = pulsar_bound,
        advertised = pulsar,
        "the broker listens on all addresses and none is advertised: its own clients receive the address they are \
         connected to, clients of other brokers receive {pulsar}"
    );
    addresses(host, pulsar, true)
}
