//! The choice of a certificate by the server name that a client asks for.

use std::sync::Arc;

use bytes::Bytes;
use rustls::client::verify_server_name;
use rustls::pki_types::ServerName;
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, Error};

use super::{files, provider};

/// The certificates of a server.
#[derive(Debug)]
pub(super) struct Certificates {
    /// For clients that ask for no name, or for one that no other certificate has.
    usual: Arc<CertifiedKey>,
    others: Vec<Arc<CertifiedKey>>,
    pub(super) refuses_other_names: bool,
}

fn certified(certificate: &[u8], key: &[u8]) -> Result<Arc<CertifiedKey>, String> {
    let (chain, key) = files::identity(certificate, key)?;
    let key = provider().key_provider.load_private_key(key).map_err(|error| error.to_string())?;
    let certified = CertifiedKey::new(chain, key);
    match certified.keys_match() {
        // Certificates of X.509 version 1, which OpenSSL makes if no extension is asked for, cannot be
        // compared with their key. Most clients accept them.
        Ok(()) | Err(Error::InvalidCertificate(CertificateError::Other(_))) => {}
        Err(error) => return Err(error.to_string()),
    }
    Ok(Arc::new(certified))
}

fn is_for(certified: &CertifiedKey, name: &ServerName<'_>) -> bool {
    let certificate = certified.end_entity_cert().and_then(ParsedCertificate::try_from);
    certificate.is_ok_and(|certificate| verify_server_name(&certificate, name).is_ok())
}

impl Certificates {
    /// Reads a certificate with its key, and other files that contain both.
    pub(super) fn read(certificate: &[u8], key: &[u8], others: &[Bytes]) -> Result<Self, String> {
        let others: Result<_, _> = others.iter().map(|file| certified(file, file)).collect();
        Ok(Self {
            usual: certified(certificate, key)?,
            others: others?,
            refuses_other_names: false,
        })
    }
}

impl ResolvesServerCert for Certificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let name = hello.server_name().and_then(|name| ServerName::try_from(name).ok());
        let Some(name) = name else { return Some(Arc::clone(&self.usual)) };
        let other = self.others.iter().find(|other| is_for(other, &name));
        let is_served = |usual: &&Arc<_>| !self.refuses_other_names || is_for(usual, &name);
        other.or_else(|| Some(&self.usual).filter(is_served)).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Made with `openssl x509 -req -signkey`, without extensions.
    const VERSION_1: &[u8] = b"\
-----BEGIN CERTIFICATE-----
MIIBJTCBywIUMw7fiGiCYXJPgf5sv2FKVyEbbsQwCgYIKoZIzj0EAwIwFDESMBAG
A1UEAwwJbG9jYWxob3N0MCAXDTI2MTIyNDIwMjQ0NloYDzIxMjYxMTMwMjAyNDQ2
WjAUMRIwEAYDVQQDDAlsb2NhbGhvc3QwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNC
AASKoKDMTDU4blJQOQGLvTTC0GAXk4ReOQ2eDhCTmmwg4RVXn5m0DLBZAMWm0sZa
Vg2o36psvV2pRC0eH2qZXGvNMAoGCCqGSM49BAMCA0kAMEYCIQCdxR3KQarWN2L9
4JrFwCABdzoW1Fslhf4HEFQKAAU7sgIhAPOF7BXJaBU0sNc5MgX3/Pp4n3XFeHXH
SGPCpJzmFZNm
-----END CERTIFICATE-----
-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQga55HYCEWqta8uF3L
UjOYmBYQM3A2d5aUsVG1g2JqezWhRANCAASKoKDMTDU4blJQOQGLvTTC0GAXk4Re
OQ2eDhCTmmwg4RVXn5m0DLBZAMWm0sZaVg2o36psvV2pRC0eH2qZXGvN
-----END PRIVATE KEY-----
";

    #[test]
    fn certificates_without_extensions_are_served() {
        assert!(certified(VERSION_1, VERSION_1).is_ok());
        let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let foreign = certified(own.cert.pem().as_bytes(), VERSION_1);
        assert!(foreign.is_err(), "the key of another certificate");
    }
}
