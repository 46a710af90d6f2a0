//! Mutual TLS between the nodes of a cluster, as networks: the parts that connect nodes do not know of it.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use rustls::ServerConfig;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{ServerName, UnixTime};
use serde::{Deserialize, Serialize};
use tokio_rustls::TlsAcceptor;

use super::by_name::Certificates;
use super::client::TlsClient;
use super::files::{self, PemFiles};
use super::first_byte::{FirstByte, Kind};
use super::provider;
use super::server::server_config;
use super::stream::{Refusals, TlsStream};
use crate::runtime::{
    Accepted, ByteStream, Clock, Listener, ListenerDriver, Network, NetworkDriver, Refreshed,
    Runtime, ShutdownSignal,
};
use crate::settings;
use crate::settings::SettingValue;

/// The name that certificates of nodes have besides their host names. Certificates of clients may be by
/// the same authority, but do not have it.
pub const NODE_NAME: &str = "node.seawall.internal";

/// The use of TLS between nodes. The two in the middle are steps by which a running cluster begins to use
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Encryption {
    /// Accepts connections with and without TLS, and connects without.
    Accept,
    /// Accepts both, and connects with TLS.
    Prefer,
    Require,
}

impl SettingValue for Encryption {}

settings! {
    /// Encryption between nodes. It is on if a certificate is set.
    pub struct NodeTlsConfig {
        /// File with the node's certificate in PEM format, made by `seawall certificates node`. Changes
        /// are noticed within 30 seconds.
        pub certificate: PathBuf = PathBuf::new(),
        /// File with its private key in PEM format.
        pub key: PathBuf = PathBuf::new(),
        /// File with the authorities of the nodes' certificates in PEM format.
        pub authorities: PathBuf = PathBuf::new(),
        /// "require": only encrypted connections. To turn encryption on in a running cluster, restart
        /// all nodes with "accept", then with "prefer", then with "require".
        pub encryption: Encryption = Encryption::Require,
    }
}

impl NodeTlsConfig {
    pub fn is_enabled(&self) -> bool {
        !self.certificate.as_os_str().is_empty()
    }
}

struct Configs {
    server: Arc<ServerConfig>,
    client: TlsClient,
}

#[derive(Clone)]
struct NodeNetwork {
    plain: Network,
    configs: Arc<Refreshed<PemFiles<Configs>>>,
    encryption: Encryption,
    /// Clients without TLS use the same ports.
    has_clients: bool,
    refusals: Refusals,
}

/// The networks that connect nodes as configured.
pub struct NodeNetworks {
    /// For ports that only nodes use.
    pub nodes: Network,
    /// For ports that nodes share with clients without TLS.
    pub shared: Network,
}

/// Returns the networks that connect nodes. Fails if the files cannot be used.
pub async fn node_networks(
    runtime: &Runtime,
    config: &NodeTlsConfig,
    stop: ShutdownSignal,
) -> Result<NodeNetworks, String> {
    let plain = runtime.network.clone();
    if !config.is_enabled() {
        return Ok(NodeNetworks { nodes: plain.clone(), shared: plain });
    }
    let paths = [&config.certificate, &config.key, &config.authorities].map(Clone::clone).into();
    let node_runtime = runtime.clone();
    let make = move |files: &[Bytes]| {
        let (certificate, key, authorities) = (&files[0], &files[1], &files[2]);
        let certificates = Certificates::read(certificate, key, &[])?;
        let server = server_config(&node_runtime.clock, certificates, Some((authorities, true)))?;
        let client = TlsClient::with_certificate(&node_runtime, authorities, certificate, key)?;
        Ok(Configs { server: Arc::new(server), client })
    };
    let clock = runtime.clock.clone();
    let check = move |files: &[Bytes]| check_accepted(&clock, &files[0], &files[2]);
    let configs = files::follow("node certificates", runtime, paths, make, check, stop).await?;
    let encryption = config.encryption;
    let refusals = Refusals::new(runtime.clock.clone());
    let nodes = NodeNetwork { plain, configs, encryption, refusals, has_clients: false };
    let shared = NodeNetwork { has_clients: true, ..nodes.clone() };
    let [nodes, shared] = [nodes, shared].map(|network| Network::new(Arc::new(network)));
    Ok(NodeNetworks { nodes, shared })
}

/// Fails if nodes that trust these authorities would refuse the certificate.
fn check_accepted(clock: &Clock, certificate: &[u8], authorities: &[u8]) -> Result<(), String> {
    let chain = files::certificates(certificate)?;
    let roots = files::authorities(authorities)?;
    let verifier = WebPkiServerVerifier::builder_with_provider(roots, provider()).build();
    let verifier = verifier.map_err(|error| error.to_string())?;
    let name = ServerName::try_from(NODE_NAME).map_err(|error| error.to_string())?;
    let now = UnixTime::since_unix_epoch(Duration::from_millis(clock.wall().0));
    let verified = verifier.verify_server_cert(&chain[0], &chain[1..], &name, &[], now);
    verified.map(drop).map_err(|error| format!("other nodes would refuse the certificate: {error}"))
}

#[async_trait]
impl NetworkDriver for NodeNetwork {
    async fn listen(&self, address: &str) -> io::Result<Arc<dyn ListenerDriver>> {
        let listener = self.plain.listen(address).await?;
        Ok(Arc::new(NodeListener { listener, network: self.clone() }))
    }

    async fn connect(&self, address: &str) -> io::Result<ByteStream> {
        let stream = self.plain.connect(address).await?;
        if self.encryption == Encryption::Accept {
            return Ok(stream);
        }
        // A certificate has the host name for the port of nodes, which may be another one than for clients.
        let name = if self.has_clients { NODE_NAME } else { address };
        self.configs.get().client.connect(stream, name).await
    }
}

struct NodeListener {
    listener: Listener,
    network: NodeNetwork,
}

#[async_trait]
impl ListenerDriver for NodeListener {
    async fn accept(&self) -> io::Result<Accepted> {
        let mut accepted = self.listener.accept().await?;
        let acceptor = TlsAcceptor::from(Arc::clone(&self.network.configs.get().server));
        let (refusals, peer) = (self.network.refusals.clone(), accepted.peer.clone());
        let encrypt = move |stream| -> ByteStream {
            Box::pin(TlsStream::server(acceptor.accept(stream), refusals, peer).for_name(NODE_NAME))
        };
        accepted.stream = match self.network.encryption {
            Encryption::Require if !self.network.has_clients => encrypt(accepted.stream),
            Encryption::Accept | Encryption::Prefer | Encryption::Require => {
                Box::pin(FirstByte::new(accepted.stream, move |kind, stream| match kind {
                    Kind::Handshake => encrypt(stream),
                    Kind::Other => stream,
                }))
            }
        };
        Ok(accepted)
    }

    fn local_address(&self) -> String {
        self.listener.local_address()
    }
}
