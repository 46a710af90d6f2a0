//! `seawall standalone --secure`: TLS and access control with keys that are created at the first start.
#![allow(clippy::disallowed_methods, reason = "creates the files that the node reads")]

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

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
/// The staging folder while its files are written, and once they are complete.
const UNFINISHED: &str = "unfinished";
const FINISHED: &str = "finished";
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
    if !token.exists() {
        install(&folder, &source.text("pulsar.advertised"))?;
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

/// Creates the files in a staging folder and moves them into `folder`, the token last. A start that is
/// interrupted can be repeated. Never replaces a file.
fn install(folder: &Path, advertised: &str) -> Result<(), String> {
    let failed = |error| format!("{}: {error}", folder.display());
    let (unfinished, finished) = (folder.join(UNFINISHED), folder.join(FINISHED));
    if !finished.join(TOKEN).exists() {
        if unfinished.exists() {
            fs::remove_dir_all(&unfinished).map_err(failed)?;
        }
        create(&unfinished, advertised)?;
        fs::rename(&unfinished, &finished).map_err(failed)?;
    }
    sync_name(&finished).and_then(|()| sync_name(folder)).map_err(failed)?;
    let names = fs::read_dir(&finished).map_err(failed)?.map(|entry| Ok(entry?.file_name()));
    let mut names = names.collect::<io::Result<Vec<_>>>().map_err(failed)?;
    if let Some(taken) = names.iter().map(|name| folder.join(name)).find(|path| path.exists()) {
        return Err(format!(
            "{} exists, but {TOKEN} does not: put the token back, or create it with `seawall tokens \
             create`. If you move it away instead, new keys replace those that clients use",
            taken.display()
        ));
    }
    names.sort_by_key(|name| name == TOKEN);
    for name in names {
        let path = folder.join(&name);
        fs::rename(finished.join(name), &path).and_then(|()| sync_name(&path)).map_err(failed)?;
    }
    fs::remove_dir(finished).map_err(failed)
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
    write_private(&folder.join(TOKEN), token.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::real::own_process;

    fn with_folder(name: &str, test: impl FnOnce(&Path)) {
        let folder = std::env::temp_dir().join(format!("seawall-{name}-{}", own_process()));
        test(&folder);
        fs::remove_dir_all(folder).unwrap();
    }

    #[test]
    fn an_interrupted_creation_is_repeated() {
        with_folder("secure-creation", |folder| {
            create_authority(&folder.join(UNFINISHED)).unwrap();
            install(folder, "").unwrap();
            assert!(folder.join(TOKEN).exists() && !folder.join(UNFINISHED).exists());
        });
    }

    #[test]
    fn an_interrupted_move_is_continued() {
        with_folder("secure-move", |folder| {
            let finished = folder.join(FINISHED);
            create(&finished, "").unwrap();
            let token = fs::read(finished.join(TOKEN)).unwrap();
            fs::rename(finished.join("token.key"), folder.join("token.key")).unwrap();
            install(folder, "").unwrap();
            assert_eq!(fs::read(folder.join(TOKEN)).unwrap(), token);
            assert!(folder.join("authority.pem").exists() && !finished.exists());
        });
    }

    #[test]
    fn an_existing_authority_is_not_replaced() {
        with_folder("secure-existing", |folder| {
            let authority = create_authority(folder).unwrap();
            let before = fs::read(&authority).unwrap();
            assert!(install(folder, "").unwrap_err().contains("move it away"));
            assert_eq!(fs::read(authority).unwrap(), before);
        });
    }
}
