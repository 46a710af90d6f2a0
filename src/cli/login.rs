//! The credentials of commands that are clients, and their use of TLS.
#![allow(clippy::disallowed_methods, reason = "reads the files that options name")]

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use clap::Args;

use super::profile::Profile;
use crate::access::CredentialSource;
use crate::connection::tls::TlsClient;
use crate::runtime::{Runtime, real};

#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Security")]
pub(super) struct LoginOptions {
    /// Take addresses and credentials from this table of ~/.config/seawall/profiles.toml, unless
    /// options give them
    #[arg(long, env = "SEAWALL_PROFILE", global = true, value_name = "NAME")]
    profile: Option<String>,
    /// File with the token to log in with; it is read again when the token expires. SEAWALL_TOKEN may
    /// hold the token itself
    #[arg(long, env = "SEAWALL_TOKEN_FILE", global = true, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// File with name:password to log in with
    #[arg(long, env = "SEAWALL_PASSWORD_FILE", global = true, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Connect with TLS, and trust the authorities in this PEM file
    #[arg(long, env = "SEAWALL_CA", global = true, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// PEM file with the client's certificate; it logs in if there is no token or password
    #[arg(long, env = "SEAWALL_CLIENT_CERTIFICATE", global = true, value_name = "FILE")]
    client_certificate: Option<PathBuf>,
    /// PEM file with the key of that certificate, if it is not in the same file
    #[arg(long, env = "SEAWALL_CLIENT_KEY", global = true, value_name = "FILE")]
    client_key: Option<PathBuf>,
}

/// The interface that a command uses.
#[derive(Clone, Copy)]
pub(super) enum Service {
    Pulsar,
    Admin,
    Grpc,
}

/// The means of a command to reach a cluster.
pub(super) struct LoginParts {
    pub(super) address: String,
    /// Connects with TLS if `is_encrypted`.
    pub(super) runtime: Runtime,
    pub(super) is_encrypted: bool,
    pub(super) token: Option<CredentialSource>,
}

impl LoginOptions {
    /// Combines the options with the profile. Fails if a file cannot be read.
    pub(super) fn parts(
        &self,
        service: Service,
        address: Option<&str>,
    ) -> Result<LoginParts, String> {
        let mut profile = match (&self.profile, address) {
            // The credentials of the default profile are not meant for this address.
            (None, Some(_)) => Profile::default(),
            (name, _) => Profile::read(name.as_deref())?,
        };
        profile.ca = self.ca.clone().or(profile.ca);
        if self.client_certificate.is_some() {
            profile.client_certificate.clone_from(&self.client_certificate);
            profile.client_key = None;
        }
        profile.client_key = self.client_key.clone().or(profile.client_key);
        let (named, plain, encrypted) = match service {
            Service::Pulsar => {
                (&profile.url, "pulsar://localhost:6650", "pulsar+ssl://localhost:6651")
            }
            Service::Admin => {
                (&profile.admin_url, "http://localhost:8080", "https://localhost:8443")
            }
            Service::Grpc => (&profile.grpc, "localhost:9090", "localhost:9091"),
        };
        let is_encrypted = profile.ca.is_some();
        let local = if is_encrypted { encrypted } else { plain };
        let address = address.or(named.as_deref()).unwrap_or(local).to_owned();
        // The credentials would be sent in the clear.
        if !is_encrypted && (address.starts_with("https:") || address.starts_with("pulsar+ssl:")) {
            return Err(format!("{address} needs --ca, the authorities to trust"));
        }
        let token = self.credentials(&profile)?;
        Ok(LoginParts { address, runtime: runtime(&profile)?, is_encrypted, token })
    }

    fn credentials(&self, profile: &Profile) -> Result<Option<CredentialSource>, String> {
        if let Some(given) = in_files(self.token_file.clone(), self.password_file.as_deref())? {
            return Ok(Some(given));
        }
        if let Ok(token) = std::env::var("SEAWALL_TOKEN") {
            return tokens(move || Ok(token.trim().to_owned()));
        }
        if self.client_certificate.is_some() {
            return Ok(Some(CredentialSource::Certificate));
        }
        if let Some(command) = profile.token_command.clone() {
            return tokens(move || output_of(&command));
        }
        let named = in_files(profile.token_file.clone(), profile.password_file.as_deref())?;
        Ok(named.or(profile.client_certificate.as_ref().map(|_| CredentialSource::Certificate)))
    }
}

fn in_files(
    token: Option<PathBuf>,
    password: Option<&Path>,
) -> Result<Option<CredentialSource>, String> {
    match (token, password) {
        (Some(_), Some(_)) => {
            Err("log in with a token or with a password, not with both".to_owned())
        }
        (Some(file), None) => tokens(move || read(&file)),
        (None, Some(file)) => Ok(Some(CredentialSource::Password(read(file)?))),
        (None, None) => Ok(None),
    }
}

/// Returns a source of tokens, after trying it once.
fn tokens(
    next: impl Fn() -> Result<String, String> + Send + Sync + 'static,
) -> Result<Option<CredentialSource>, String> {
    next()?;
    Ok(Some(CredentialSource::new(move || next().ok())))
}

fn read(file: &Path) -> Result<String, String> {
    let text =
        std::fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
    Ok(text.trim().to_owned())
}

fn output_of(command: &[String]) -> Result<String, String> {
    let (program, arguments) = command.split_first().ok_or("token_command is empty")?;
    let output = Command::new(program).args(arguments).stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| format!("{program}: {error}"))?;
    if !output.status.success() {
        return Err(format!("{program}: {}", output.status));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

fn runtime(profile: &Profile) -> Result<Runtime, String> {
    let runtime = real::runtime();
    let client = match (&profile.ca, &profile.client_certificate) {
        (None, None) => return Ok(runtime),
        (None, Some(_)) => return Err("a client certificate needs --ca".to_owned()),
        (Some(ca), None) => TlsClient::new(&runtime, read(ca)?.as_bytes()),
        (Some(ca), Some(certificate)) => {
            let key = read(profile.client_key.as_ref().unwrap_or(certificate))?;
            let (ca, certificate) = (read(ca)?, read(certificate)?);
            TlsClient::with_certificate(
                &runtime,
                ca.as_bytes(),
                certificate.as_bytes(),
                key.as_bytes(),
            )
        }
    };
    let client = client.map_err(|reason| format!("the files for TLS: {reason}"))?;
    let network = client.network(runtime.network.clone());
    Ok(Runtime { network, ..runtime })
}
