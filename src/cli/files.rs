//! Files that commands write, and that must outlive a power loss.
#![allow(clippy::disallowed_methods, reason = "writes the files that options name")]

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Writes a new file that only its owner can read. Durable on return.
pub(super) fn write_private(path: &Path, content: &[u8]) -> Result<(), String> {
    write(path, OpenOptions::new().write(true).create_new(true).mode(0o600), content)
}

/// Creates a file or replaces its content. Durable on return.
pub(super) fn replace(path: &Path, content: &[u8]) -> Result<(), String> {
    write(path, OpenOptions::new().write(true).create(true).truncate(true), content)
}

/// Opens a file and writes to it with one call. Durable on return.
pub(super) fn write(path: &Path, options: &OpenOptions, content: &[u8]) -> Result<(), String> {
    let written = options.open(path).and_then(|mut file| {
        file.write_all(content)?;
        file.sync_all()?;
        sync_name(path)
    });
    written.map_err(|error| format!("{}: {error}", path.display()))
}

/// Makes the name of a file or directory durable.
pub(super) fn sync_name(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
}
