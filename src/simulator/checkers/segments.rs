//! P6, P8 for the logs of bundles: every split and merge completes, and each segment that a record has ever
//! named is deleted or belongs to exactly one log.

use std::collections::BTreeSet;

use super::cluster_state::ClusterState;
use crate::broker::ownership::load_division;
use crate::broker::{BrokerError, LOGS_PREFIX, LogRecord};
use crate::domain::LedgerId;
use crate::ledger::LedgerRecord;
use crate::metadata::WatchEvent;
use crate::simulator::history::History;
use crate::simulator::promises::NodeFact;

fn named_segments(history: &History) -> BTreeSet<LedgerId> {
    let mut named = BTreeSet::new();
    history.promises.each(|_, fact| {
        if let NodeFact::Changed(WatchEvent::Put { key, value }) = fact
            && key.starts_with(LOGS_PREFIX)
        {
            named.extend(LogRecord::decode(key, &value.value).ok().and_then(|one| one.ledger));
        }
    });
    named
}

/// Returns the number of segments, or the first thing that is wrong.
pub(super) async fn segments_have_one_log(state: &ClusterState) -> Result<u64, String> {
    let brokers: Vec<_> = state.nodes.iter().filter_map(|node| node.broker()).collect();
    let broker = brokers.first().ok_or("no broker serves")?;
    let failed = |error: BrokerError| error.to_string();
    let named = named_segments(&state.history.lock());
    for namespace in broker.namespaces().await.map_err(failed)? {
        // Gives every log an owner.
        broker.topics(&namespace).await.map_err(failed)?;
        let found = load_division(&state.metadata, &namespace).await;
        let found = found.map_err(|error| error.to_string())?;
        if let Some(heir) = found.and_then(|(division, _)| division.heirs().next()) {
            return Err(format!("{heir} is not settled"));
        }
    }
    let mut listed = BTreeSet::new();
    for segment in brokers.iter().flat_map(|broker| broker.log_segments()) {
        if !listed.insert(segment) {
            return Err(format!("two logs would delete segment {segment}"));
        }
    }
    for segment in named.difference(&listed) {
        if state.metadata.get(&LedgerRecord::key(*segment)).await != Ok(None) {
            return Err(format!("no log will delete segment {segment}"));
        }
    }
    Ok(named.len() as u64)
}
