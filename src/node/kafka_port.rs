//! The port for Kafka clients.

use std::io;
use std::sync::Arc;

use super::config::{Endpoint, NodeConfig};
use super::error::NodeError;
use crate::broker::BrokerAddresses;
use crate::connection::tls::{TlsServer, with_tls};
use crate::domain::FormatLevel;
use crate::frontend::pulsar::host_for_tls;
use crate::runtime::{Listener, Network};

/// Listens for Kafka clients if they are to be served, and adds the ports to the broker's addresses. `host`
/// is advertised unless the configuration names another.
pub(super) async fn listen(
    network: &Network,
    config: &NodeConfig,
    tls: Option<&Arc<TlsServer>>,
    host: &str,
    addresses: &mut BrokerAddresses,
) -> Result<Option<Listener>, NodeError> {
    if !config.kafka_frontend.enabled {
        return Ok(None);
    }
    if config.broker.formats.writes < FormatLevel::Six {
        tracing::info!("Kafka clients are not served: they need format_level 6");
        return Ok(None);
    }
    // A node from before Kafka support must still start next to other nodes, or next to Kafka itself.
    let (usual, advertised) = (NodeConfig::default(), config.kafka.advertised());
    let is_taken =
        |error: &io::Error| error.kind() == io::ErrorKind::AddrInUse && advertised.is_none();
    let address = config.plain_address(&config.kafka);
    let failed = |error| NodeError::Listen { address: address.clone(), error };
    let plain = match network.listen(&address).await {
        Err(error) if is_taken(&error) && config.kafka.port == usual.kafka.port => {
            tracing::warn!(
                address,
                "the Kafka port is taken, so a free one is used; set kafka.port"
            );
            network
                .listen(&config.plain_address(&Endpoint { port: 0, ..config.kafka.clone() }))
                .await
        }
        bound => bound,
    };
    let plain = plain.map_err(failed)?;
    let bound = plain.local_address();
    let port = bound.rsplit(':').next().unwrap_or_default();
    let own =
        addresses.kafka.insert(advertised.clone().unwrap_or_else(|| format!("{host}:{port}")));
    let host = host_for_tls(own.rsplit_once(':').map_or(host, |(host, _)| host));

    let port = config.tls.kafka_port;
    let tls = config.tls_port(&config.kafka, port, tls);
    match with_tls(network, plain.clone(), tls.as_ref()).await {
        Err(error) if is_taken(&error) && port == usual.tls.kafka_port => {
            tracing::warn!(
                port,
                "the port is taken, so Kafka clients cannot use TLS; set tls.kafka_port"
            );
            Ok(Some(plain))
        }
        both => {
            addresses.kafka_tls = tls.map(|_| format!("{host}:{port}"));
            both.map(Some).map_err(failed)
        }
    }
}
