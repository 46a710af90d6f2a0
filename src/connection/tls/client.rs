//! The client's side, for the command line.

use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ConfigBuilder, WantsVerifier};
use tokio_rustls::TlsConnector;

use super::stream::TlsStream;
use super::{NodeTime, files, provider};
use crate::runtime::{ByteStream, ListenerDriver, Network, NetworkDriver, Runtime};

fn client_builder(runtime: &Runtime) -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, String> {
    let time = Arc::new(NodeTime(runtime.clock.clone()));
    let builder = ClientConfig::builder_with_details(provider(), time);
    builder.with_safe_default_protocol_versions().map_err(|error| error.to_string())
}

/// Returns the name that the certificate of a server at `host:port` must have.
fn server_name(address: &str) -> io::Result<ServerName<'static>> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)
}

/// The client's side of TLS: the authorities that it trusts.
#[derive(Clone, Debug)]
pub struct TlsClient(Arc<ClientConfig>);

impl TlsClient {
    /// Returns a client that trusts the authorities in a PEM file.
    pub fn new(runtime: &Runtime, authorities: &[u8]) -> Result<Self, String> {
        let builder = client_builder(runtime)?;
        let authorities = files::authorities(authorities)?;
        Ok(Self(Arc::new(builder.with_root_certificates(authorities).with_no_client_auth())))
    }

    /// Returns a client that also has a certificate with its key, both in PEM format.
    pub fn with_certificate(
        runtime: &Runtime,
        authorities: &[u8],
        certificate: &[u8],
        key: &[u8],
    ) -> Result<Self, String> {
        let builder =
            client_builder(runtime)?.with_root_certificates(files::authorities(authorities)?);
        let (chain, key) = files::identity(certificate, key)?;
        let config =
            builder.with_client_auth_cert(chain, key).map_err(|error| error.to_string())?;
        Ok(Self(Arc::new(config)))
    }

    /// Returns a network that connects with TLS.
    pub fn network(self, plain: Network) -> Network {
        Network::new(Arc::new(Encrypted { plain, client: self }))
    }

    /// Shakes hands on a connection to `host:port`, whose certificate must be for that host.
    pub(super) async fn connect(
        &self,
        stream: ByteStream,
        address: &str,
    ) -> io::Result<ByteStream> {
        let connector = TlsConnector::from(Arc::clone(&self.0));
        let open = connector.connect(server_name(address)?, stream).await?;
        Ok(Box::pin(TlsStream::client(open)))
    }
}

struct Encrypted {
    plain: Network,
    client: TlsClient,
}

#[async_trait]
impl NetworkDriver for Encrypted {
    /// Not used: clients do not listen.
    async fn listen(&self, _address: &str) -> io::Result<Arc<dyn ListenerDriver>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn connect(&self, address: &str) -> io::Result<ByteStream> {
        self.client.connect(self.plain.connect(address).await?, address).await
    }
}
