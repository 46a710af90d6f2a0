//! P8: a cluster without clients comes to rest. It writes no entries, changes no ledgers, and appends to the
//! log of metadata only to keep sessions alive. A loop that never ends costs a real cluster its disks.

use std::time::Duration;

use super::cluster_state::ClusterState;
use crate::simulator::feature_history::{EXPIRY_AGE, Feature};
use crate::simulator::promises::NodeFact;
use crate::simulator::promises::bookie::BookieFact;

const WINDOW: Duration = Duration::from_secs(3);
/// Entries that one node may add to the log of metadata within the window.
const KEEP_ALIVES_MAX: u64 = 10;

/// Returns the writes to ledgers and their records, and the committed entries of metadata.
fn work_so_far(state: &ClusterState) -> (u64, u64) {
    let mut writes = 0;
    state.history.lock().promises.each(|_, fact| {
        let is_write =
            matches!(fact, NodeFact::Bookie(BookieFact::Sent(..)) | NodeFact::Recorded(_));
        writes += u64::from(is_write);
    });
    let members = state.nodes.iter().filter_map(|node| node.metadata_member());
    (writes, members.map(|member| member.status().commit).max().unwrap_or(0))
}

/// Returns whether a sleeping topic may have messages that a broker has dated in the future. Until they
/// expire, it is woken at intervals, and each time writes to the log of its bundle.
fn awaits_expiry(state: &ClusterState) -> bool {
    let mut brokers = state.nodes.iter().filter_map(|node| node.broker());
    let has_logs = brokers.any(|broker| !broker.log_segments().is_empty());
    let history = state.history.lock();
    has_logs
        && history.clocks_ahead > EXPIRY_AGE
        && !history.features.sent(Feature::Expiry).is_empty()
}

/// Watches the cluster for a while. Returns the number of nodes at rest, or a description of their work.
pub(super) async fn comes_to_rest(state: &ClusterState) -> Result<u64, String> {
    let before = work_so_far(state);
    state.runtime.clock.sleep(WINDOW).await;
    let after = work_so_far(state);
    let (writes, entries) = (after.0 - before.0, after.1.saturating_sub(before.1));
    let nodes = state.nodes.len() as u64;
    if (writes > 0 && !awaits_expiry(state)) || entries > KEEP_ALIVES_MAX * nodes {
        return Err(format!(
            "within {WINDOW:?} there are {writes} writes to ledgers and {entries} to metadata"
        ));
    }
    Ok(nodes)
}
