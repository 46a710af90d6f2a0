//! `seawall certificates`: an authority of one's own, and certificates for nodes and clients. Needs no
//! running node.
#![allow(clippy::disallowed_methods, reason = "reads and writes the files that options name")]

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};

use super::files::{replace, write_private};
use super::output::{print_error, print_line};
use super::{FAILED, GOOD};
use crate::connection::tls::NODE_NAME;
use crate::runtime::real;

const DAY: Duration = Duration::from_secs(24 * 3600);
const AUTHORITY: &str = "authority";

/// Create certificates for TLS
///
/// Examples:
///   seawall certificates init --directory pki
///   seawall certificates node --directory pki --name a --host a.example.com --host 10.0.0.1
///   seawall certificates client --directory pki --name billing
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub(super) struct CertificatesCommand {
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    /// Create an authority: authority.pem, which clients and nodes trust, and its private key
    Init {
        /// Directory for the files
        #[arg(long)]
        directory: PathBuf,
    },
    /// Replace the authority; authority.pem then contains the old one, too, until you remove it
    Rotate {
        /// Directory with the authority
        #[arg(long)]
        directory: PathBuf,
    },
    /// Create or replace the certificate NAME.pem of a node and its private key NAME.key
    Node {
        #[command(flatten)]
        new: New,
        /// Host name or IP address at which clients and other nodes reach the node
        #[arg(long, required = true)]
        host: Vec<String>,
    },
    /// The same for a client, whose role is the name
    Client {
        #[command(flatten)]
        new: New,
    },
}

#[derive(Debug, Args)]
struct New {
    /// Directory with the authority
    #[arg(long)]
    directory: PathBuf,
    /// Name of the node, or role of the client
    #[arg(long)]
    name: String,
    /// Validity
    #[arg(long, value_parser = humantime::parse_duration, default_value = "1y")]
    expires: Duration,
}

pub(super) fn certificates(command: &CertificatesCommand) -> u8 {
    let create = |New { directory, name, expires }: &New, hosts: &[String]| {
        create_certificate(directory, name, hosts, *expires)
    };
    let created = match &command.what {
        What::Init { directory } => create_authority(directory),
        What::Rotate { directory } => rotate(directory),
        What::Node { new, host } => create(new, host),
        What::Client { new } => create(new, &[]),
    };
    match created {
        Ok(path) if print_line(&path.display()) => GOOD,
        Ok(_) => FAILED,
        Err(error) => {
            print_error(&error);
            FAILED
        }
    }
}

/// Returns the parameters of a certificate that is valid from yesterday on: clocks differ.
fn parameters(
    name: &str,
    hosts: &[String],
    validity: Duration,
) -> Result<CertificateParams, String> {
    let mut names = hosts.to_vec();
    if !names.is_empty() {
        names.push(NODE_NAME.to_owned());
    }
    let mut params = CertificateParams::new(names).map_err(|error| format!("--host: {error}"))?;
    params.distinguished_name.push(DnType::CommonName, name);
    let now = date_time_ymd(1970, 1, 1) + Duration::from_millis(real::runtime().clock.wall().0);
    params.not_before = now - DAY;
    params.not_after = now + validity;
    Ok(params)
}

/// Writes a certificate and its key. Returns the path of the certificate.
fn write(directory: &Path, name: &str, pem: &str, key: &KeyPair) -> Result<PathBuf, String> {
    let secret = directory.join(format!("{name}.key"));
    if name != AUTHORITY && secret.exists() {
        fs::remove_file(&secret).map_err(|error| format!("{}: {error}", secret.display()))?;
    }
    write_private(&secret, key.serialize_pem().as_bytes())?;
    let path = directory.join(format!("{name}.pem"));
    replace(&path, pem.as_bytes())?;
    Ok(path)
}

/// Creates an authority in a directory. Returns the path of its certificate.
pub(super) fn create_authority(directory: &Path) -> Result<PathBuf, String> {
    fs::create_dir_all(directory).map_err(|error| format!("{}: {error}", directory.display()))?;
    let text = |error: rcgen::Error| error.to_string();
    let mut params = parameters("Seawall authority", &[], 3650 * DAY)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = KeyPair::generate().map_err(text)?;
    write(directory, AUTHORITY, &params.self_signed(&key).map_err(text)?.pem(), &key)
}

/// Replaces the authority of a directory. Returns the path of the new one, whose file has the old one, too.
fn rotate(directory: &Path) -> Result<PathBuf, String> {
    let path = |name: &str| directory.join(name);
    let text = |error: std::io::Error| format!("{}: {error}", directory.display());
    let old = fs::read_to_string(path("authority.pem")).map_err(text)?;
    for extension in ["key", "pem"] {
        let from = path(&format!("{AUTHORITY}.{extension}"));
        fs::rename(from, path(&format!("old-{AUTHORITY}.{extension}"))).map_err(text)?;
    }
    let created = create_authority(directory)?;
    let both = format!("{}{old}", fs::read_to_string(&created).map_err(text)?);
    replace(&created, both.as_ref())?;
    Ok(created)
}

/// Creates a certificate by the authority of a directory. Returns its path.
pub(super) fn create_certificate(
    directory: &Path,
    name: &str,
    hosts: &[String],
    validity: Duration,
) -> Result<PathBuf, String> {
    if name.is_empty() || name.contains('/') || name == AUTHORITY {
        return Err(format!("--name: {name:?} cannot be the name of a file here"));
    }
    let text = |error: rcgen::Error| error.to_string();
    let read = |extension: &str| {
        let path = directory.join(format!("{AUTHORITY}.{extension}"));
        fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))
    };
    let signing = KeyPair::from_pem(&read("key")?).map_err(text)?;
    let authority = Issuer::from_ca_cert_pem(&read("pem")?, signing).map_err(text)?;
    let mut params = parameters(name, hosts, validity)?;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate().map_err(text)?;
    write(directory, name, &params.signed_by(&key, &authority).map_err(text)?.pem(), &key)
}
