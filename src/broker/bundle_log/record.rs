//! The record of a bundle's log in metadata, JSON. It names the last segment, whose checkpoint lists the
//! others. Changed only by compare-and-set, and never deleted.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::broker::managed_ledger::ManagedLedgerError;
use crate::broker::ownership::Bundle;
use crate::domain::LedgerId;
use crate::metadata::{Metadata, MetadataError, Revision};

/// Prefix of the records; the bundle follows.
pub(in crate::broker) const LOGS_PREFIX: &str = "/logs/";
const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
pub(super) struct LogRecord {
    format: u32,
    pub(super) ledger: LedgerId,
    /// A random number drawn at the takeover.
    pub(super) owner: u64,
}

pub(super) fn key(bundle: &Bundle) -> String {
    format!("{LOGS_PREFIX}{bundle}")
}

/// Returns whether a bundle has a log. From then on, only the log's owner may serve its topics.
pub(in crate::broker) async fn has_log(
    metadata: &Metadata,
    bundle: &Bundle,
) -> Result<bool, MetadataError> {
    Ok(metadata.get(&key(bundle)).await?.is_some())
}

impl LogRecord {
    pub(super) fn encoded(ledger: LedgerId, owner: u64) -> Bytes {
        serde_json::to_vec(&Self { format: FORMAT, ledger, owner }).unwrap_or_default().into()
    }

    pub(super) async fn load(
        metadata: &Metadata,
        bundle: &Bundle,
    ) -> Result<Option<(Self, Revision)>, ManagedLedgerError> {
        let Some(found) = metadata.get(&key(bundle)).await? else { return Ok(None) };
        let unreadable = |why| ManagedLedgerError::Metadata(format!("{}: {why}", key(bundle)));
        match serde_json::from_slice::<Self>(&found.value) {
            Ok(record) if record.format == FORMAT => Ok(Some((record, found.version))),
            Ok(record) => Err(unreadable(format!("format {}", record.format))),
            Err(error) => Err(unreadable(error.to_string())),
        }
    }
}
