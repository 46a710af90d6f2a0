//! The server's side of TLS for clients.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use rustls::ServerConfig;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use tokio_rustls::TlsAcceptor;

use super::by_name::Certificates;
use super::config::TlsConfig;
use super::files::{self, PemFiles};
use super::stream::{Refusals, TlsStream};
use super::{NodeTime, provider};
use crate::runtime::{ByteStream, Clock, Refreshed, Runtime, ShutdownSignal};

/// The configuration for streams of bytes, and the one for HTTP/2, whose clients insist on its name.
struct Configs {
    bytes: Arc<ServerConfig>,
    http2: Arc<ServerConfig>,
}

/// The server's side of TLS, shared by the ports of a node.
pub struct TlsServer {
    configs: Arc<Refreshed<PemFiles<Configs>>>,
    refusals: Refusals,
}

impl fmt::Debug for TlsServer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("TlsServer")
    }
}

/// Returns the configuration of a server. With authorities, clients may have a certificate of one of them,
/// or must.
pub(super) fn server_config(
    clock: &Clock,
    certificates: Certificates,
    authorities: Option<(&[u8], bool)>,
) -> Result<ServerConfig, String> {
    let text = |error: rustls::Error| error.to_string();
    let time = Arc::new(NodeTime(clock.clone()));
    let builder = ServerConfig::builder_with_details(provider(), time);
    let builder = builder.with_safe_default_protocol_versions().map_err(text)?;
    let builder = match authorities {
        None => builder.with_no_client_auth(),
        Some((file, is_required)) => {
            let roots = files::authorities(file)?;
            let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider());
            let verifier =
                if is_required { verifier } else { verifier.allow_unauthenticated() }.build();
            builder.with_client_cert_verifier(verifier.map_err(|error| error.to_string())?)
        }
    };
    let mut config = builder.with_cert_resolver(Arc::new(certificates));
    // Sessions would outlive changes of the authorities.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

impl TlsServer {
    /// Reads the files and follows their changes until the stop. Fails if they cannot be used.
    pub async fn start(
        runtime: &Runtime,
        config: TlsConfig,
        stop: ShutdownSignal,
    ) -> Result<Arc<Self>, String> {
        let mut paths = vec![config.certificate, config.key];
        let has_authorities = !config.client_authorities.as_os_str().is_empty();
        if has_authorities {
            paths.push(config.client_authorities);
        }
        paths.extend(config.more_certificates);
        let clock = runtime.clock.clone();
        let make = move |files: &[Bytes]| {
            let is_required = config.client_certificate_required;
            let (authorities, others) = files[2..].split_at(usize::from(has_authorities));
            let authorities = authorities.first().map(|file| (&file[..], is_required));
            let mut certificates = Certificates::read(&files[0], &files[1], others)?;
            certificates.refuses_other_names = config.refuse_other_names;
            let bytes = server_config(&clock, certificates, authorities)?;
            let mut http2 = bytes.clone();
            http2.alpn_protocols = vec![b"h2".to_vec()];
            Ok(Configs { bytes: Arc::new(bytes), http2: Arc::new(http2) })
        };
        let clock = runtime.clock.clone();
        let check = move |files: &[Bytes]| files::check_validity(&clock, &files[0]);
        let configs = files::follow("TLS certificates", runtime, paths, make, check, stop).await?;
        Ok(Arc::new(Self { configs, refusals: Refusals::new(runtime.clock.clone()) }))
    }

    #[cfg(test)]
    pub(super) async fn look(&self) {
        self.configs.look_after(std::time::Duration::ZERO).await;
    }

    /// Wraps a connection. The handshake takes place when the stream is first read or written.
    pub fn wrap(&self, stream: ByteStream, peer: &str, is_http2: bool) -> ByteStream {
        let configs = self.configs.get();
        let config = if is_http2 { &configs.http2 } else { &configs.bytes };
        let accepting = TlsAcceptor::from(Arc::clone(config)).accept(stream);
        Box::pin(TlsStream::server(accepting, self.refusals.clone(), peer.to_owned()))
    }
}
