//! Compare-and-set that survives lost answers: after an unknown outcome the key is read again, so
//! that a change that was made is not mistaken for a conflict.

use std::time::Duration;

use bytes::Bytes;

use crate::domain::Priority;
use crate::metadata::{Expect, Metadata, MetadataError, Revision};
use crate::runtime::Clock;

/// Attempts before giving up. The pause between them grows by `PAUSE` each time.
const TRIES: u32 = 8;
const PAUSE: Duration = Duration::from_millis(100);

/// The reason a value was not set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(in crate::broker) enum CasError {
    /// Another client changed the value; certainly not set.
    #[error("another client changed the record")]
    Conflict,
    /// The value may or may not be set, now or later.
    #[error("{0}")]
    Unknown(String),
}

/// Sets `key` if `expect` holds. The value must differ from any value another client could write. It may
/// use the whole reserve of a full store, so the caller must bound what it adds.
pub(in crate::broker) async fn compare_and_set(
    metadata: &Metadata,
    clock: &Clock,
    key: &str,
    value: Bytes,
    expect: Expect,
) -> Result<Revision, CasError> {
    let set = compare_and_set_with(Priority::Critical, metadata, clock, key, value, expect).await?;
    set.ok_or_else(|| CasError::Unknown(MetadataError::Full.to_string()))
}

/// Sets `key` like [`compare_and_set`]. Returns `None` if the store is full for this priority, and the value
/// is certainly not set.
pub(in crate::broker) async fn compare_and_set_with(
    priority: Priority,
    metadata: &Metadata,
    clock: &Clock,
    key: &str,
    value: Bytes,
    expect: Expect,
) -> Result<Option<Revision>, CasError> {
    let mut doubtful = false;
    let mut last = String::new();
    for attempt in 1..=TRIES {
        match metadata.put_with(priority, key, value.clone(), expect).await {
            Ok(version) => return Ok(Some(version)),
            Err(MetadataError::Full) if !doubtful => return Ok(None),
            Err(MetadataError::VersionMismatch { .. }) if !doubtful => {
                return Err(CasError::Conflict);
            }
            Err(MetadataError::VersionMismatch { .. }) => match metadata.get(key).await {
                Ok(Some(found)) if found.value == value => {
                    crate::reached!("managed ledger: a lost compare-and-set had been made");
                    return Ok(Some(found.version));
                }
                Ok(_) => return Err(CasError::Conflict),
                Err(error) => last = error.to_string(),
            },
            Err(error) => {
                doubtful |= matches!(error, MetadataError::OutcomeUnknown(_));
                last = error.to_string();
            }
        }
        clock.sleep(PAUSE * attempt).await;
    }
    Err(CasError::Unknown(last))
}
