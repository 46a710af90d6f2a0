//! Protects P6 after metadata was restored from a backup: a topic can be read although its record lists
//! ledgers that were deleted since, whichever of their bookies have collected them already.

use std::time::Duration;

use seawall::domain::{Position, TopicName};
use seawall::ledger::{LedgerRecord, Quorum};
use seawall::metadata::back_up;
use seawall::simulator::history::MessageNumber;
use seawall::simulator::plan::Topology;

use crate::support::bookies::{id_of, metadata, on_bookies};
use crate::support::brokers::owner_of;
use crate::support::{Stage, TOPIC, scenario_with};

const LONG: Duration = Duration::from_secs(36_000);
const BOOKIES: [&str; 2] = ["bookie-0", "bookie-1"];

/// Returns the name of the only bookie of a message.
async fn bookie_of(stage: &mut Stage, position: Position) -> &'static str {
    let (metadata, key) = (metadata(stage), LedgerRecord::key(position.ledger));
    let found = stage.client(async move { metadata.get(&key).await }).await.unwrap().unwrap();
    let holder = LedgerRecord::decode(&found.value).unwrap().fragments[0].ensemble[0];
    BOOKIES.into_iter().find(|name| id_of(stage, name) == holder).unwrap()
}

/// Backs metadata up, lets the topic delete its closed ledgers, and restores the backup. The bookie of the
/// oldest ledger is down meanwhile and keeps its ledgers. Returns the other bookie, and the messages after
/// its last closed ledger.
async fn restore_after_a_trim(stage: &mut Stage) -> (&'static str, Vec<(MessageNumber, Position)>) {
    stage.keep_everything().await;
    let mut published = stage.publish(105).await;
    let keeper = bookie_of(stage, published[0].1).await;
    let collector = BOOKIES.into_iter().find(|name| *name != keeper).unwrap();
    let mut kept_from = 100;
    while bookie_of(stage, published[kept_from - 1].1).await == keeper {
        kept_from -= 10;
    }

    let name = TopicName::parse(TOPIC).unwrap();
    let (_, broker) = owner_of(stage, &name).await;
    let topic = broker.loaded_topics().pop().unwrap();
    stage.client(async move { topic.unload().await }).await;

    let (runtime, store) = (stage.client_runtime(), metadata(stage));
    let member = stage.cluster.nodes[0].serving().unwrap().metadata_member().unwrap().clone();
    let backup =
        async move { back_up(&runtime, &store, &member).await.unwrap().flatten().collect() };
    let backup = stage.client(backup).await;

    stage.keep_everything().await;
    assert!(stage.machine(keeper).pause());
    let topic = broker.loaded_topics().pop().unwrap();
    stage.begin(async move { topic.delete_subscription("keeper", true).await });
    stage.pass(Duration::from_secs(30)).await;

    stage.cluster.nodes.iter().for_each(|node| assert!(node.machine.crash()));
    stage.cluster.nodes[0].restore_metadata(backup).await.unwrap();
    (collector, published.split_off(kept_from))
}

fn with_single_copies<F: Future<Output = ()>>(play: impl FnOnce(Stage) -> F + Send + 'static) {
    scenario_with(
        Topology::Swarm,
        |plan| {
            on_bookies(plan, BOOKIES.len());
            plan.shape.quorum = Quorum::SINGLE;
        },
        play,
    );
}

/// Seed 88100002: the search for deleted ledgers ended at the first one that still existed.
#[test]
fn a_deleted_ledger_follows_one_that_still_exists() {
    with_single_copies(|mut stage| async move {
        let (_, kept) = restore_after_a_trim(&mut stage).await;
        stage.wait_until_served().await;
        assert_eq!(stage.read_all().await, kept);
    });
}

#[test]
fn the_bookie_that_knows_of_a_deletion_starts_after_the_topic() {
    with_single_copies(|mut stage| async move {
        let (collector, kept) = restore_after_a_trim(&mut stage).await;
        stage.keep_down(collector, LONG);
        stage.pass(Duration::from_secs(20)).await;
        assert_eq!(stage.publish(1).await.len(), 1);
        stage.keep_down(collector, Duration::ZERO);
        stage.wait_until_served().await;
        assert!(stage.read_all().await.starts_with(&kept));
    });
}
