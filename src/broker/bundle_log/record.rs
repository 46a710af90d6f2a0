//! The record of a bundle's log in metadata, JSON. It names the last segment, whose checkpoint lists the
//! others. Changed only by compare-and-set, and never deleted: a missing record would let a broker with an
//! old division begin an empty log.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::broker::ownership::Bundle;
use crate::domain::{LedgerId, NamespaceName};
use crate::metadata::{Metadata, MetadataError, Pages, Revision};

/// Prefix of the records; the bundle follows.
pub const LOGS_PREFIX: &str = "/logs/";
const FORMAT: u32 = 1;
/// The format in a namespace whose bundles were split or merged.
const FORMAT_WITH_GENERATION: u32 = 2;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct LogRecord {
    format: u32,
    /// Absent if the bundle was sealed before it had a log.
    pub ledger: Option<LedgerId>,
    /// A random number drawn at the takeover. Absent once an heir has sealed the log.
    pub(super) owner: Option<u64>,
    /// The generation of the bundle, or of the heir that has sealed it.
    #[serde(default)]
    pub(super) generation: u64,
}

pub(super) fn key(bundle: &Bundle) -> String {
    format!("{LOGS_PREFIX}{bundle}")
}

/// Returns whether a bundle has or had a log. From then on, only the log's owner may serve its topics.
pub(in crate::broker) async fn has_log(
    metadata: &Metadata,
    bundle: &Bundle,
) -> Result<bool, MetadataError> {
    Ok(metadata.get(&key(bundle)).await?.is_some())
}

/// Returns the records of the bundles whose names begin with this.
pub(in crate::broker) async fn log_records(
    metadata: &Metadata,
    beginning: &str,
) -> Result<Vec<(Bundle, LogRecord)>, MetadataError> {
    let prefix = format!("{LOGS_PREFIX}{beginning}");
    let (mut pages, mut records) = (Pages::new(metadata, &prefix), Vec::new());
    while let Some(page) = pages.next().await? {
        for (key, found) in page {
            if let Some(bundle) = key.strip_prefix(LOGS_PREFIX).and_then(Bundle::parse) {
                records.push((bundle, LogRecord::decode(&key, &found.value)?));
            }
        }
    }
    Ok(records)
}

/// Returns the highest generation in the records of a namespace, if it has any.
pub(in crate::broker) async fn last_generation(
    metadata: &Metadata,
    namespace: &NamespaceName,
) -> Result<Option<u64>, MetadataError> {
    let records = log_records(metadata, &format!("{namespace}/")).await?;
    Ok(records.iter().map(|(_, record)| record.generation).max())
}

impl LogRecord {
    pub(super) const fn new(ledger: Option<LedgerId>, owner: Option<u64>, generation: u64) -> Self {
        let format = if generation == 0 { FORMAT } else { FORMAT_WITH_GENERATION };
        Self { format, ledger, owner, generation }
    }

    pub(in crate::broker) const fn is_sealed(&self) -> bool {
        self.owner.is_none()
    }

    pub(super) fn encode(&self) -> Bytes {
        serde_json::to_vec(self).unwrap_or_default().into()
    }

    pub fn decode(key: &str, bytes: &[u8]) -> Result<Self, MetadataError> {
        let unreadable = |why| MetadataError::Refused(format!("{key}: {why}"));
        match serde_json::from_slice::<Self>(bytes) {
            Ok(record) if ![FORMAT, FORMAT_WITH_GENERATION].contains(&record.format) => {
                Err(unreadable(format!("format {}", record.format)))
            }
            Ok(Self { ledger: None, owner: Some(_), .. }) => {
                Err(unreadable("no ledger".to_owned()))
            }
            record => record.map_err(|error| unreadable(error.to_string())),
        }
    }

    pub(super) async fn load(
        metadata: &Metadata,
        bundle: &Bundle,
    ) -> Result<Option<(Self, Revision)>, MetadataError> {
        let key = key(bundle);
        let Some(found) = metadata.get(&key).await? else { return Ok(None) };
        Ok(Some((Self::decode(&key, &found.value)?, found.version)))
    }
}
