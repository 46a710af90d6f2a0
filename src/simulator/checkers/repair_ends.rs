//! P1, P8: repair comes to an end in a healed cluster, and its statistics say so. A marker that stays is a
//! ledger that lacks copies, or work that is repeated for ever.

use super::cluster_state::{ClusterState, Failure, ensure};
use crate::ledger::repair::{RepairMarker, RepairProgress};

/// Returns the number of nodes that take part in repair.
pub(super) async fn repair_ends(state: &ClusterState) -> Result<u64, Failure> {
    for prefix in [RepairMarker::PREFIX, RepairProgress::PREFIX] {
        if let Some((key, found)) = state.metadata.list(prefix, None, 1).await?.first() {
            return Err(format!("{key} stays: {}", String::from_utf8_lossy(&found.value)).into());
        }
    }
    let stats: Vec<_> = state.nodes.iter().filter_map(|node| node.repair()).collect();
    let auditors = stats.iter().filter(|one| one.is_auditor()).count();
    let is_right = auditors == stats.len().min(1)
        && stats.iter().all(|one| one.under_replicated() == 0)
        && stats.iter().all(|one| (one.entries_copied() == 0) == (one.bytes_copied() == 0));
    ensure(is_right, || format!("nothing needs repair, but nodes report {stats:?}"))?;
    Ok(stats.len() as u64)
}
