//! Reads and changes the record of a namespace, which holds its division into bundles.

use super::division::Division;
use crate::domain::{NamespaceName, Priority};
use crate::metadata::{Expect, Metadata, MetadataError, Revision};
use crate::reached;

/// Prefix of the records; the namespace follows.
pub(super) const BUNDLES_PREFIX: &str = "/bundles/";
/// Attempts of a change while other brokers change the record.
const CHANGES_MAX: u32 = 8;

pub(super) fn key(namespace: &NamespaceName) -> String {
    format!("{BUNDLES_PREFIX}{namespace}")
}

/// Returns the division of a namespace, if it exists.
pub async fn load_division(
    metadata: &Metadata,
    namespace: &NamespaceName,
) -> Result<Option<(Division, Revision)>, MetadataError> {
    let Some(found) = metadata.get(&key(namespace)).await? else { return Ok(None) };
    let division = Division::decode(namespace, &found.value).map_err(MetadataError::Refused)?;
    Ok(Some((division, found.version)))
}

/// Stores what `change` makes of the division, and returns its last result; `None` if the namespace does
/// not exist. After an error the change may be stored or not.
pub(in crate::broker) async fn change_division<T>(
    metadata: &Metadata,
    namespace: &NamespaceName,
    mut change: impl FnMut(&mut Division) -> T,
) -> Result<Option<T>, MetadataError> {
    let mut attempts = 1;
    loop {
        let Some((before, version)) = load_division(metadata, namespace).await? else {
            return Ok(None);
        };
        let mut division = before.clone();
        let result = change(&mut division);
        if division == before {
            return Ok(Some(result));
        }
        let (key, expect) = (key(namespace), Expect::Version(version));
        // Only a split adds more than a few bytes.
        let is_split = division.bundles().count() > before.bundles().count();
        let priority = if is_split { Priority::Normal } else { Priority::Critical };
        match metadata.put_with(priority, &key, division.encode(), expect).await {
            Err(MetadataError::VersionMismatch { .. }) if attempts < CHANGES_MAX => {
                reached!("ownership: two brokers changed a division at once");
                attempts += 1;
            }
            written => return written.map(|_| Some(result)),
        }
    }
}
