//! Bookies of a scenario and their copies.

use std::time::Duration;

use seawall::domain::{BookieId, LedgerId};
use seawall::ledger::repair::{Markers, names_bookie};
use seawall::ledger::{LedgerRecord, Quorum};
use seawall::metadata::{Metadata, Pages};
use seawall::simulator::checkers::{Holder, full_replication, holder};
use seawall::simulator::plan::Plan;
use seawall::simulator::shape::Shape;

use super::Stage;

/// One metadata node, one broker, quorum 3/3/2, ledgers of ten entries.
pub fn on_bookies(plan: &mut Plan, bookies: usize) {
    let quorum = Quorum { ensemble: 3, write: 3, ack: 2 };
    plan.shape = Shape { metadata: 1, bookies, brokers: 1, shares_nodes: false, quorum };
    plan.ledger_entries_max = 10;
    plan.trims = false;
}

/// Returns the metadata client of the first member that serves.
pub fn metadata(stage: &Stage) -> Metadata {
    let members = stage.cluster.nodes.iter().filter(|node| node.roles.metadata);
    members.filter_map(|node| node.serving()).next().expect("metadata serves").metadata()
}

/// Returns the records of all ledgers.
pub async fn records(stage: &mut Stage) -> Vec<LedgerRecord> {
    let metadata = metadata(stage);
    stage
        .client(async move {
            let mut records = Vec::new();
            let mut pages = Pages::new(&metadata, LedgerRecord::PREFIX);
            while let Some(page) = pages.next().await.unwrap() {
                let values = page.iter().map(|(_, versioned)| &versioned.value);
                records.extend(values.map(|value| serde_json::from_slice(value).unwrap()));
            }
            records
        })
        .await
}

/// Returns the ledgers that are marked for repair.
pub async fn under_replicated(stage: &mut Stage) -> Vec<LedgerId> {
    let markers = Markers::new(metadata(stage));
    let marked = stage.client(async move { markers.list().await.unwrap() }).await;
    marked.iter().map(|marker| marker.ledger).collect()
}

/// Returns the bookies that serve.
pub fn bookies(stage: &Stage) -> Vec<Holder> {
    let serving = stage.cluster.nodes.iter().filter_map(|node| node.serving());
    serving.filter_map(|node| node.bookie().map(holder)).collect()
}

/// Returns the id of the bookie on this machine.
pub fn id_of(stage: &Stage, name: &str) -> BookieId {
    let node = stage.cluster.nodes.iter().find(|node| node.machine.name() == name).unwrap();
    node.serving().expect("it serves").bookie().unwrap().id()
}

/// Waits until all copies are complete and no record names `gone`.
pub async fn repaired_without(stage: &mut Stage, gone: Option<BookieId>) -> u64 {
    let until = stage.world.now() + Duration::from_secs(180);
    loop {
        stage.pass(Duration::from_secs(1)).await;
        let (metadata, bookies) = (metadata(stage), bookies(stage));
        let found = stage
            .client(async move {
                if let Some(gone) = gone
                    && names_bookie(&metadata, gone).await != Ok(false)
                {
                    return Err(format!("{gone} is still named"));
                }
                full_replication(&metadata, &bookies).await
            })
            .await;
        match found {
            Ok(compared) => return compared,
            Err(missing) => assert!(stage.world.now() < until, "not repaired: {missing}"),
        }
    }
}
