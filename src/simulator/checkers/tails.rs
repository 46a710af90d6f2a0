//! P6: a reader of an open ledger finds its last committed entry, although no further one follows to
//! carry that news.

use std::collections::BTreeMap;

use super::cluster_state::ClusterState;
use crate::domain::{EntryId, LedgerId};
use crate::simulator::promises::NodeFact;

/// Reads the end of each topic's last ledger from the bookies. Returns the number of ledgers compared.
pub(super) async fn tails_are_readable(state: &ClusterState) -> Result<u64, String> {
    let ledgers = state.nodes.iter().find_map(|node| node.ledgers()).ok_or("no node serves")?;
    let mut ends: BTreeMap<LedgerId, EntryId> = BTreeMap::new();
    let lasts: Vec<LedgerId> = {
        let history = state.history.lock();
        history.promises.each(|_, fact| {
            if let NodeFact::Committed(commit) = fact {
                ends.insert(commit.ledger, commit.up_to);
            }
        });
        let lasts = history.final_chains.values().filter_map(|chain| chain.ledgers.last());
        lasts.map(|last| LedgerId(last.id)).collect()
    };
    ends.retain(|ledger, _| lasts.contains(ledger));
    for (ledger, committed) in &ends {
        let reading = async { ledgers.open(*ledger).await?.last_add_confirmed().await };
        match reading.await {
            Ok(end) if end >= *committed => {}
            found => return Err(format!("ledger {ledger} ends at {committed}, not at {found:?}")),
        }
    }
    Ok(ends.len() as u64)
}
