//! `seawall admin metadata backup` and `restore`.
#![allow(clippy::disallowed_methods, reason = "writes the file that the command names")]

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use clap::Args;

use super::connection::{AdminError, Connection};
use super::done;
use crate::cli::files::sync_name;
use crate::cli::output::OutputFormat;
use crate::metadata;
use crate::runtime::real;

#[derive(Debug, Args)]
pub(super) struct RestoreOptions {
    /// File written by `backup`
    file: PathBuf,
    /// Data directory of the node, which must be stopped
    #[arg(long)]
    data: PathBuf,
    /// Restore although the node has metadata, which is kept as metadata-group.replaced-N
    #[arg(long)]
    replace: bool,
    /// Number of restores since the backup was made; the same on every founder
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=100))]
    earlier_restores: u8,
}

/// Writes a backup to a file, which appears when it is complete. Returns false if standard output is
/// closed.
pub(super) async fn back_up(
    connection: &Connection,
    file: &Path,
    format: OutputFormat,
) -> Result<bool, AdminError> {
    const PATH: &str = "/admin/v2/metadata/backup";
    if file == Path::new("-") {
        connection.download(PATH, io::stdout()).await?;
        return Ok(true);
    }
    let failed = |error: io::Error| AdminError::File(format!("{}: {error}", file.display()));
    let mut partial = file.as_os_str().to_owned();
    partial.push(".new");
    let mut options = OpenOptions::new();
    // The backup contains the cluster's secret.
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut opened = options.open(&partial).map_err(failed)?;
    let downloaded = connection.download(PATH, &mut opened).await;
    if downloaded.is_err() {
        let _ = fs::remove_file(&partial);
    }
    let bytes = downloaded?;
    opened.sync_all().and_then(|()| fs::rename(&partial, file)).map_err(failed)?;
    sync_name(file).map_err(failed)?;
    Ok(done(format, &format!("{bytes} bytes written to {}", file.display())))
}

/// Restores a backup into the data folder of a stopped node.
pub(super) async fn restore(
    options: &RestoreOptions,
    format: OutputFormat,
) -> Result<bool, AdminError> {
    let disk = real::runtime().disk;
    let RestoreOptions { file, data, replace, earlier_restores } = options;
    let decided =
        metadata::RestoreOptions { replaces: *replace, earlier_restores: *earlier_restores };
    let restored = metadata::restore(&disk, data, file, decided).await;
    let info = restored.map_err(|error| AdminError::File(error.to_string()))?;
    let created = UNIX_EPOCH + Duration::from_millis(info.created.0);
    let created = humantime::format_rfc3339_seconds(created);
    let words = format!(
        "metadata of cluster {} as of {created} restored: {} keys. Restore the same file on every \
         founder of the metadata group, then start the nodes",
        info.cluster, info.keys
    );
    Ok(done(format, &words))
}
