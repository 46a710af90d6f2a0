//! Full bookies.

use std::time::Duration;

use seawall::client::{OutgoingMessage, Producer, Transaction};
use seawall::domain::{FormatLevel, Space};
use seawall::simulator::plan::Topology;

use super::clients::{
    admin, connect, consume, create_kafka_topic, http, kafka_commit, kafka_committed, kafka_send,
    producer, resumes, send,
};
use super::{MEBIBYTE, RESERVE, everywhere, play, restart_all};
use crate::support::Stage;

const MESSAGE_BYTES: usize = 40 << 10;
/// The space for messages, and for the journal files that they need.
const ROOM: u64 = 8 * MEBIBYTE;

/// Leaves this much free space on the disk of a node.
fn leave_free(stage: &Stage, node: usize, free: u64) {
    let machine = &stage.cluster.nodes[node].machine;
    let used: u64 = machine.files().iter().map(|(_, length)| length).sum();
    assert!(machine.set_disk(|disk| disk.capacity = used + free));
}

fn leave_free_everywhere(stage: &Stage, free: u64) {
    (0..stage.cluster.nodes.len()).for_each(|node| leave_free(stage, node, free));
}

fn spaces(stage: &Stage) -> Vec<Space> {
    let nodes = stage.cluster.nodes.iter();
    nodes.map(|node| node.serving().unwrap().bookie().unwrap().space()).collect()
}

/// Opens producers of topics that keep their messages for a subscription.
async fn with_backlog<const N: usize>(
    stage: &mut Stage,
    topics: [&'static str; N],
) -> Vec<Producer> {
    let mut producers = Vec::new();
    for topic in topics {
        consume(stage, topic, 0).await;
        producers.push(producer(stage, topic).await);
    }
    producers
}

/// Publishes in turns until bookies stay full. Returns the number of receipts of each producer.
async fn fill(stage: &mut Stage, producers: &[Producer]) -> Vec<u64> {
    let (mut stored, mut refusals) = (vec![0; producers.len()], 0);
    for turn in (0..producers.len()).cycle() {
        if send(stage, &producers[turn], MESSAGE_BYTES).await {
            (stored[turn], refusals) = (stored[turn] + 1, 0);
        } else if refusals < 8 {
            refusals += 1;
            stage.pass(Duration::from_secs(2)).await;
        } else {
            break;
        }
    }
    assert!(spaces(stage).iter().all(|space| *space <= Space::Low), "{:?}", spaces(stage));
    stored
}

async fn open_transaction(stage: &mut Stage, topic: &'static str) -> Transaction {
    let (client, producer) = (connect(stage).await, producer(stage, topic).await);
    let opening = async move {
        let transaction = client.begin_transaction(Duration::from_secs(600)).await.unwrap();
        transaction.add_topic(topic).await.unwrap();
        let transactional =
            OutgoingMessage { transaction: Some(transaction.id()), ..OutgoingMessage::new("x") };
        producer.send(transactional).await.unwrap().await.unwrap();
        transaction
    };
    stage.client(opening).await
}

everywhere!(clients_go_on_and_a_deletion_frees_space);
async fn clients_go_on_and_a_deletion_frees_space(mut stage: Stage) {
    let stage = &mut stage;
    create_kafka_topic(stage).await;
    assert!(kafka_send(stage).await);
    consume(stage, "transacted", 0).await;
    let transaction = open_transaction(stage, "transacted").await;
    // The messages of these topics alternate in entry logs and segments.
    let producers = with_backlog(stage, ["kept", "deleted"]).await;
    leave_free_everywhere(stage, RESERVE + ROOM);
    let stored = fill(stage, &producers).await;

    assert!(!kafka_send(stage).await);
    kafka_commit(stage, 1).await;
    assert_eq!(consume(stage, "kept", 5).await, 5);
    stage.client(async move { transaction.commit().await }).await.unwrap();
    assert_eq!(consume(stage, "transacted", 9).await, 1);

    restart_all(stage).await;
    // A bookie that starts needs no margin above its limit to be writable.
    let stored = stored[0] + fill(stage, &producers).await[0];
    assert_eq!(kafka_committed(stage).await, 1);
    assert_eq!(consume(stage, "kept", 5).await, 5);
    assert!(admin(stage, "GET", "/persistent/public/default", "").await.contains("/deleted"));
    admin(stage, "DELETE", "/persistent/public/default/transacted/subscription/s", "").await;
    stage.pass(Duration::from_secs(60)).await;
    assert!(!send(stage, &producers[0], 10).await, "it stays full");

    let [kept, deleted] = <[Producer; 2]>::try_from(producers).ok().unwrap();
    stage.client(async move { deleted.close().await }).await.unwrap();
    admin(stage, "DELETE", "/persistent/public/default/deleted?force=true", "").await;
    resumes(stage, &kept).await;
    assert!(kafka_send(stage).await);
    restart_all(stage).await;
    // Exactly the messages with a receipt are stored, and the acknowledgements.
    assert_eq!(consume(stage, "kept", u64::MAX).await, stored + 1 - 10);
}

everywhere!(consuming_frees_space);
async fn consuming_frees_space(mut stage: Stage) {
    let stage = &mut stage;
    let producers = with_backlog(stage, ["only"]).await;
    leave_free_everywhere(stage, RESERVE + ROOM);
    for round in 0..2 {
        let stored = fill(stage, &producers).await[0];
        assert!(stored * MESSAGE_BYTES as u64 > ROOM / 2, "only {stored} messages fit");
        assert_eq!(consume(stage, "only", u64::MAX).await, stored + round);
        resumes(stage, &producers[0]).await;
    }
}

everywhere!(the_last_part_of_the_reserve_is_for_deletions);
async fn the_last_part_of_the_reserve_is_for_deletions(mut stage: Stage) {
    let stage = &mut stage;
    let producers = with_backlog(stage, ["large", "small"]).await;
    for _ in 0..ROOM / MESSAGE_BYTES as u64 {
        assert!(send(stage, &producers[0], MESSAGE_BYTES).await);
    }
    assert!(send(stage, &producers[1], 10).await);
    stage.pass(Duration::from_secs(10)).await;
    leave_free_everywhere(stage, RESERVE * 7 / 16);
    stage.pass(Duration::from_secs(10)).await;
    assert!(spaces(stage).iter().all(|space| *space == Space::Scarce), "{:?}", spaces(stage));
    restart_all(stage).await;
    assert!(!send(stage, &producers[1], 10).await);
    if stage.cluster.nodes[0].formats().writes == FormatLevel::Seven {
        for path in ["new", "small/subscription/new"] {
            let path = format!("/persistent/public/default/{path}");
            assert_eq!(http(stage, "PUT", &path, "").await.0, 507, "{path}");
        }
    } else {
        // Metadata takes the acknowledgement.
        assert_eq!(consume(stage, "small", 1).await, 1);
    }
    admin(stage, "DELETE", "/persistent/public/default/large?force=true", "").await;
    resumes(stage, &producers[1]).await;
}

async fn one_is_full(mut stage: Stage) {
    let stage = &mut stage;
    let producers = with_backlog(stage, ["before"]).await;
    // The ledger of the cursor is created while all bookies are writable.
    assert!(send(stage, &producers[0], 10).await);
    assert_eq!(consume(stage, "before", 1).await, 1);
    leave_free(stage, 2, RESERVE + MEBIBYTE);
    for _ in 0..ROOM / MESSAGE_BYTES as u64 {
        assert!(send(stage, &producers[0], MESSAGE_BYTES).await);
    }
    let added = |stage: &Stage| {
        stage.cluster.nodes[2].serving().unwrap().bookie().unwrap().stats().entries_added
    };
    let before = added(stage);
    let later = with_backlog(stage, ["later"]).await;
    assert!(send(stage, &later[0], MESSAGE_BYTES).await);
    assert_eq!(consume(stage, "before", 20).await, 20);
    stage.pass(Duration::from_secs(60)).await;
    assert_eq!(spaces(stage), [Space::Enough, Space::Enough, Space::Low]);
    assert_eq!(added(stage), before, "neither cursors nor repair use its reserve");
}

#[test]
fn one_full_bookie_of_three_is_like_one_that_is_away() {
    play(Topology::Cluster, FormatLevel::Six, one_is_full);
    play(Topology::Cluster, FormatLevel::Seven, one_is_full);
}
