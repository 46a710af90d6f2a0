//! A port for TLS next to the plain port of a front end.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;

use super::server::TlsServer;
use crate::runtime::{Accepted, Listener, ListenerDriver, Network};

/// The TLS port of a front end.
#[derive(Clone, Debug)]
pub struct TlsPort {
    /// The `host:port` to listen on.
    pub listen: String,
    pub server: Arc<TlsServer>,
    pub is_http2: bool,
}

struct Both {
    plain: Listener,
    encrypted: Listener,
    port: TlsPort,
    /// True if the TLS port is asked first. Both take turns, so that neither can starve the other.
    turn: AtomicBool,
}

/// Listens on a plain port and, if there is one, on a TLS port. Connections of both are accepted by the
/// same listener, whose address is the plain one.
pub async fn listen(
    network: &Network,
    address: &str,
    tls: Option<&TlsPort>,
) -> io::Result<Listener> {
    with_tls(network, network.listen(address).await?, tls).await
}

/// Listens on a TLS port next to a plain one.
pub async fn with_tls(
    network: &Network,
    plain: Listener,
    tls: Option<&TlsPort>,
) -> io::Result<Listener> {
    let Some(port) = tls else { return Ok(plain) };
    let encrypted = network.listen(&port.listen).await;
    let encrypted = encrypted
        .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", port.listen)))?;
    let both = Both { plain, encrypted, port: port.clone(), turn: AtomicBool::new(false) };
    Ok(Listener::new(Arc::new(both)))
}

#[async_trait]
impl ListenerDriver for Both {
    async fn accept(&self) -> io::Result<Accepted> {
        let encrypted = async {
            let mut accepted = self.encrypted.accept().await?;
            accepted.stream =
                self.port.server.wrap(accepted.stream, &accepted.peer, self.port.is_http2);
            Ok(accepted)
        };
        if self.turn.fetch_xor(true, Ordering::Relaxed) {
            tokio::select! {
                biased;
                accepted = encrypted => accepted,
                accepted = self.plain.accept() => accepted,
            }
        } else {
            tokio::select! {
                biased;
                accepted = self.plain.accept() => accepted,
                accepted = encrypted => accepted,
            }
        }
    }

    fn local_address(&self) -> String {
        self.plain.local_address()
    }
}
