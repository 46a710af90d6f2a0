//! `seawall standalone --secure`: TLS and access control with keys that are created at the first start.
#![allow(clippy::disallowed_methods, reason = "creates the files that the node reads")]

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::certificates::{create_authority, create_certificate};
use super::files::{sync_name, write_private};
use super::settings::{Origin, Source};
use super::tokens::{new_secret, sign};
use crate::access::SigningKey;

/// The role of the token that is created.
const ADMIN: &str = "admin";
const CERTIFICATE: &str = "node";
const TOKEN: &str = "admin.token";
const REVOKED: &str = "revoked";
const VALIDITY: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// The files that a client needs.
pub(super) struct Secured {
    pub(super) authority: PathBuf,
    pub(super) token: PathBuf,
}

fn folder(source: &Source) -> PathBuf {
    PathBuf::from(source.text("data")).join("security")
}

/// Fails if the data was served with `--secure` before and the settings say nothing about access.
pub(super) fn check_not_forgotten(source: &Source) -> Result<(), String> {
    if folder(source).join(TOKEN).exists() && !source.is_given("access.enabled") {
        let data = source.text("data");
        return Err(format!(
            "{data} was served with --secure: add it again, or set access.enabled = false"
        ));
    }
    Ok(())
}

/// Creates keys, certificate and token below the data folder unless they exist, and sets the settings
/// that use them. Settings that are given win.
pub(super) fn secure(source: &mut Source) -> Result<Secured, String> {
    let folder = folder(source);
    let path = |name: &str| folder.join(name);
    let token = path(TOKEN);
    let advertised = source.text("pulsar.advertised");
    if !folder.exists() {
        create_at_once(&folder, &advertised)?;
    } else if !token.exists() {
        create(&folder, &advertised)?;
    }
    let authority = path("authority.pem");
    if !path(REVOKED).exists() {
        write_private(&path(REVOKED), b"")?;
    }
    for (key, value) in [
        ("access.enabled", "true".to_owned()),
        ("access.superusers", ADMIN.to_owned()),
        ("access.token_keys", path("token.key").display().to_string()),
        ("access.revoked_tokens", path(REVOKED).display().to_string()),
        ("tls.certificate", path(&format!("{CERTIFICATE}.pem")).display().to_string()),
        ("tls.key", path(&format!("{CERTIFICATE}.key")).display().to_string()),
        ("tls.client_authorities", authority.display().to_string()),
    ] {
        if !source.is_given(key) {
            source.add_text(key, &value, Origin::Flag("secure"));
        }
    }
    Ok(Secured { authority, token })
}

/// Creates the folder with all its files or not at all, so that an interrupted start can be repeated.
fn create_at_once(folder: &Path, advertised: &str) -> Result<(), String> {
    let unfinished = folder.with_extension("new");
    let failed = |error| format!("{}: {error}", unfinished.display());
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished).map_err(failed)?;
    }
    create(&unfinished, advertised)?;
    fs::rename(&unfinished, folder).and_then(|()| sync_name(folder)).map_err(failed)
}

fn create(folder: &Path, advertised: &str) -> Result<(), String> {
    create_authority(folder)?;
    let mut hosts: Vec<String> = ["localhost", "127.0.0.1", "::1"].map(str::to_owned).into();
    if let Ok(name) = fs::read_to_string("/proc/sys/kernel/hostname") {
        hosts.push(name.trim().to_owned());
    }
    let advertised = advertised.split("://").last().and_then(|address| address.rsplit_once(':'));
    hosts.extend(advertised.map(|(host, _)| host.to_owned()));
    create_certificate(folder, CERTIFICATE, &hosts, VALIDITY)?;
    let secret = new_secret();
    write_private(&folder.join("token.key"), &secret)?;
    let token = sign(&SigningKey::parse(&secret)?, None, ADMIN, None, None)?;
    // Written last: it shows that all files are there.
    write_private(&folder.join(TOKEN), token.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::real::own_process;

    #[test]
    fn an_interrupted_creation_is_repeated() {
        let data = std::env::temp_dir().join(format!("seawall-secure-{}", own_process()));
        let (folder, unfinished) = (data.join("security"), data.join("security.new"));
        create_authority(&unfinished).unwrap();
        create_at_once(&folder, "").unwrap();
        assert!(folder.join(TOKEN).exists() && !unfinished.exists());
        fs::remove_dir_all(data).unwrap();
    }
}
