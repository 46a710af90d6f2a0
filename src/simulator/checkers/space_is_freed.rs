//! P8: storage follows what is needed. Once the subscriptions of a topic are deleted, so are its ledgers
//! except the last, first in metadata and then on every bookie.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::cluster_state::{ClusterState, client_of};
use super::ledger_rules::deleted_ledger;
use super::single_writer::served_chain;
use crate::domain::{BookieId, LedgerId};
use crate::ledger::LedgerRecord;
use crate::simulator::history::History;
use crate::simulator::promises::NodeFact;
use crate::simulator::promises::bookie::BookieFact;

/// Time for bookies to drop a deleted ledger, and the pause between two looks at them.
const COLLECTION_LIMIT: Duration = Duration::from_secs(40);
const PAUSE: Duration = Duration::from_secs(2);

/// Deletes all subscriptions of the topics of producers. Returns the number of ledgers and copies that are
/// gone, or the first one that is left.
pub(super) async fn space_is_freed(state: &ClusterState) -> Result<u64, String> {
    let chains = state.history.lock().final_chains.clone();
    let mut compared = 0;
    for (name, before) in chains {
        let topic = state.topic(&name).await?;
        let failed = |error| format!("the subscriptions of {name} cannot be deleted: {error}");
        for subscription in topic.subscriptions().await.map_err(failed)? {
            topic.delete_subscription(&subscription, true).await.map_err(failed)?;
        }
        let chain = served_chain(&state.nodes, &name).await;
        let kept = chain.ok_or_else(|| format!("{name} has no record"))?.ledgers;
        if kept.len() > 1 {
            return Err(format!("{name} keeps {} ledgers without a subscription", kept.len()));
        }
        for ledger in before.ledgers.iter().filter(|one| kept.iter().all(|it| it.id != one.id)) {
            compared += 1;
            if state.metadata.get(&LedgerRecord::key(LedgerId(ledger.id))).await != Ok(None) {
                return Err(format!("ledger {} of {name} is trimmed but not deleted", ledger.id));
            }
        }
    }
    let (mut dropped, mut left) = copies_of_deleted_ledgers(&state.history.lock());
    left.retain(|(bookie, _)| client_of(&state.bookies, *bookie).is_some());
    // Waits only for these copies: loading the topics above makes logs of bundles delete further ledgers.
    let until = state.runtime.clock.now() + COLLECTION_LIMIT;
    while !left.is_empty() && state.runtime.clock.now() < until {
        state.runtime.clock.sleep(PAUSE).await;
        let kept;
        (dropped, kept) = copies_of_deleted_ledgers(&state.history.lock());
        left.retain(|copy| kept.contains(copy));
    }
    match left.first() {
        Some((bookie, ledger)) => Err(format!("bookie {bookie} keeps deleted ledger {ledger}")),
        None => Ok(compared + dropped),
    }
}

/// Returns the number of copies that bookies have dropped, and the copies of deleted ledgers that they keep.
fn copies_of_deleted_ledgers(history: &History) -> (u64, BTreeSet<(BookieId, LedgerId)>) {
    let (mut bookies, mut deleted) = (BTreeMap::new(), BTreeSet::new());
    let (mut stored, mut dropped) = (BTreeSet::new(), BTreeSet::new());
    history.promises.each(|node, fact| match fact {
        NodeFact::Bookie(BookieFact::Started(bookie)) => _ = bookies.insert(node, *bookie),
        NodeFact::Bookie(BookieFact::Added { ledger, .. }) => {
            stored.extend(bookies.get(&node).map(|bookie| (*bookie, *ledger)));
        }
        NodeFact::Bookie(BookieFact::Gone(ledger)) => {
            dropped.extend(bookies.get(&node).map(|bookie| (*bookie, *ledger)));
        }
        NodeFact::Changed(event) => deleted.extend(deleted_ledger(event)),
        _ => {}
    });
    stored.retain(|copy| deleted.contains(&copy.1) && !dropped.contains(copy));
    (dropped.len() as u64, stored)
}
