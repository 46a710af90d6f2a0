//! The id of a cluster: drawn once, kept in metadata and in backups.

use bytes::Bytes;

use super::{Expect, Metadata, MetadataError};
use crate::domain::Priority;
use crate::runtime::Random;

const KEY: &str = "/cluster-id";

/// Returns the id of the cluster, which the first caller draws.
pub async fn cluster_id(metadata: &Metadata, random: &Random) -> Result<String, MetadataError> {
    loop {
        if let Some(found) = metadata.get(KEY).await? {
            return Ok(String::from_utf8_lossy(&found.value).into_owned());
        }
        let drawn = Bytes::from(format!("{:016x}", random.next()));
        match metadata.put_with(Priority::Critical, KEY, drawn, Expect::Absent).await {
            Ok(_) | Err(MetadataError::VersionMismatch { .. }) => {}
            Err(error) => return Err(error),
        }
    }
}
