//! Certificates and keys in PEM files, and what is made of them. Files are read again while the node runs.

use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::runtime::{
    Clock, Disk, FILES_INTERVAL, Refreshed, Runtime, ShutdownSignal, ValueSource,
};

type Make<T> = Box<dyn Fn(&[Bytes]) -> Result<T, String> + Send + Sync>;

/// Files and what is made of them.
pub(super) struct PemFiles<T> {
    disk: Disk,
    paths: Vec<PathBuf>,
    make: Make<T>,
    check: Make<()>,
}

#[async_trait]
impl<T: Send + Sync + 'static> ValueSource for PemFiles<T> {
    type Content = Vec<Bytes>;
    type Value = T;

    async fn read(&self) -> Result<Vec<Bytes>, String> {
        let mut contents = Vec::with_capacity(self.paths.len());
        for path in &self.paths {
            let content = self.disk.read_file(path).await.map_err(|error| error.to_string())?;
            contents.push(content.ok_or_else(|| format!("{} does not exist", path.display()))?);
        }
        Ok(contents)
    }

    fn parse(&self, contents: &Vec<Bytes>) -> Result<T, String> {
        (self.make)(contents)
    }

    fn check_replacement(&self, contents: &Vec<Bytes>) -> Result<(), String> {
        (self.check)(contents)
    }
}

/// Reads files and follows their changes until the stop. Fails if they cannot be used. `make` gets their
/// contents in the order of the paths. Changed files must also pass `check`.
pub(super) async fn follow<T: Send + Sync + 'static>(
    name: &str,
    runtime: &Runtime,
    paths: Vec<PathBuf>,
    make: impl Fn(&[Bytes]) -> Result<T, String> + Send + Sync + 'static,
    check: impl Fn(&[Bytes]) -> Result<(), String> + Send + Sync + 'static,
    stop: ShutdownSignal,
) -> Result<Arc<Refreshed<PemFiles<T>>>, String> {
    let (make, check) = (Box::new(make), Box::new(check));
    let files = PemFiles { disk: runtime.disk.clone(), paths, make, check };
    Refreshed::start(name, runtime, files, FILES_INTERVAL, stop).await
}

/// Fails if the first certificate in a file has expired or is not valid yet.
pub(super) fn check_validity(clock: &Clock, file: &[u8]) -> Result<(), String> {
    let chain = certificates(file)?;
    let (_, parsed) = X509Certificate::from_der(&chain[0]).map_err(|error| error.to_string())?;
    let (from, until) = (parsed.validity().not_before, parsed.validity().not_after);
    let now = i64::try_from(clock.wall().0 / 1000).unwrap_or(i64::MAX);
    if (from.timestamp()..=until.timestamp()).contains(&now) {
        return Ok(());
    }
    Err(format!("the certificate is only valid from {from} until {until}"))
}

/// Returns a certificate with its chain, and its key.
pub(super) fn identity(
    certificate: &[u8],
    key: &[u8],
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), String> {
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|error| format!("the key: {error}"))?;
    Ok((certificates(certificate)?, key))
}

/// Returns the certificates in a file: at least one.
pub(super) fn certificates(file: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(file).collect();
    let found = found.map_err(|error| error.to_string())?;
    if found.is_empty() { Err("no certificate in PEM format".to_owned()) } else { Ok(found) }
}

/// Returns the authorities in a file.
pub(super) fn authorities(file: &[u8]) -> Result<Arc<RootCertStore>, String> {
    let mut store = RootCertStore::empty();
    for certificate in certificates(file)? {
        store.add(certificate).map_err(|error| error.to_string())?;
    }
    Ok(Arc::new(store))
}
