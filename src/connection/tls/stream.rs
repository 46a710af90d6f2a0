//! A TLS connection that shakes hands when it is first used, so that accepting never waits for a client.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Waker, ready};

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::{Accept, TlsStream as Established};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::connection::Audit;
use crate::domain::WallTime;
use crate::runtime::{ByteStream, ByteStreamIo, Clock, PeerCertificate};

/// The audit log of a port's handshakes.
#[derive(Clone)]
pub(super) struct Refusals {
    audit: Arc<Audit>,
    clock: Clock,
}

impl Refusals {
    pub(super) fn new(clock: Clock) -> Self {
        Self { audit: Arc::default(), clock }
    }
}

enum State {
    /// The handshake, and the tasks that wait for it: one may read while another writes.
    Shaking(Box<Accept<ByteStream>>, Vec<Waker>),
    Open(Box<Established<ByteStream>>),
    Failed,
}

pub(super) struct TlsStream {
    state: State,
    certificate: Arc<OnceLock<PeerCertificate>>,
    /// The host name that the client's certificate must have.
    required: Option<&'static str>,
    /// The log of a server, and the address of its client.
    refusals: Option<(Refusals, String)>,
}

/// Returns the common name of a certificate and the end of its validity.
fn facts_of(certificate: &CertificateDer<'_>) -> Option<PeerCertificate> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    let name = parsed.subject().iter_common_name().next()?.as_str().ok()?.to_owned();
    let expires = u64::try_from(parsed.validity().not_after.timestamp()).ok()?;
    Some(PeerCertificate { name, expires: WallTime(expires.saturating_mul(1000)) })
}

/// Returns whether a certificate is valid for a host name.
fn is_for(certificate: &CertificateDer<'_>, name: &'static str) -> bool {
    match (ParsedCertificate::try_from(certificate), ServerName::try_from(name)) {
        (Ok(parsed), Ok(name)) => verify_server_name(&parsed, &name).is_ok(),
        _ => false,
    }
}

impl TlsStream {
    pub(super) fn server(accepting: Accept<ByteStream>, refusals: Refusals, peer: String) -> Self {
        let state = State::Shaking(Box::new(accepting), Vec::new());
        Self {
            state,
            certificate: Arc::default(),
            required: None,
            refusals: Some((refusals, peer)),
        }
    }

    /// Refuses clients whose certificates do not have a host name.
    pub(super) fn for_name(self, name: &'static str) -> Self {
        Self { required: Some(name), ..self }
    }

    pub(super) fn client(open: tokio_rustls::client::TlsStream<ByteStream>) -> Self {
        let state = State::Open(Box::new(Established::Client(open)));
        Self { state, certificate: Arc::default(), required: None, refusals: None }
    }

    /// Writes a failed handshake to the audit log, unless the client only went away, as probes do.
    fn refused(&self, error: io::Error) -> io::Error {
        if let Some((Refusals { audit, clock }, peer)) = &self.refusals
            && error.kind() == io::ErrorKind::InvalidData
        {
            audit.write(clock.now(), ("", peer), "TLS", "", Err(&error.to_string()));
        }
        error
    }

    /// Returns the stream once the handshake is complete.
    fn poll_open(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<Pin<&mut Established<ByteStream>>>> {
        if let State::Shaking(accepting, waiting) = &mut self.state {
            let shaken = Future::poll(Pin::new(&mut **accepting), context);
            let Poll::Ready(shaken) = shaken else {
                if !waiting.iter().any(|waker| waker.will_wake(context.waker())) {
                    waiting.push(context.waker().clone());
                }
                return Poll::Pending;
            };
            waiting.drain(..).for_each(Waker::wake);
            self.state = State::Failed;
            let open = shaken.map_err(|error| self.refused(error))?;
            let certificates = open.get_ref().1.peer_certificates().unwrap_or_default();
            if let Some(required) = self.required
                && !certificates.first().is_some_and(|certificate| is_for(certificate, required))
            {
                let reason = "the client has no node's certificate";
                return Poll::Ready(Err(
                    self.refused(io::Error::new(io::ErrorKind::InvalidData, reason))
                ));
            }
            if let Some(certificate) = certificates.first().and_then(facts_of) {
                // Empty until now.
                let _ = self.certificate.set(certificate);
            }
            self.state = State::Open(Box::new(Established::Server(open)));
        }
        Poll::Ready(match &mut self.state {
            State::Open(open) => Ok(Pin::new(&mut **open)),
            _ => Err(io::Error::other("the TLS handshake failed")),
        })
    }
}

impl AsyncRead for TlsStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_open(context))?.poll_read(context, buffer)
    }
}

impl AsyncWrite for TlsStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(context))?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(context))?.poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_open(context))?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.state {
            State::Open(open) => Pin::new(&mut **open).poll_shutdown(context),
            // Nothing was sent that the client could miss.
            State::Shaking(..) | State::Failed => Poll::Ready(Ok(())),
        }
    }
}

impl ByteStreamIo for TlsStream {
    fn certificate(&self) -> Option<Arc<OnceLock<PeerCertificate>>> {
        Some(Arc::clone(&self.certificate))
    }
}
