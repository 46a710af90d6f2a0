//! Protects P1 and P6 with fewer bookies than a ledger should have. An ack quorum suffices for new
//! ledgers, whose missing copies are made later. Below it no message is acknowledged, acknowledged
//! messages stay readable, and publishing resumes without an operator once bookies are back.

use std::collections::BTreeSet;
use std::time::Duration;

use seawall::client::{ClientOptions, OutgoingMessage, ProducerOptions, PulsarClient, SendError};
use seawall::domain::{BookieId, Position};
use seawall::ledger::{LedgerRecord, Quorum};
use seawall::simulator::history::{MessageNumber, encode_body};
use seawall::simulator::plan::Topology;
use seawall::simulator::workloads::WorkloadContext;

use crate::support::bookies::{id_of, on_bookies, records, repaired_without, under_replicated};
use crate::support::brokers::publish_on;
use crate::support::{Stage, TOPIC, scenario_with};

/// Longer than a session: a bookie that is away this long is no longer registered.
const UNREGISTERED: Duration = Duration::from_secs(20);
const LONG: Duration = Duration::from_secs(36_000);

/// The first number of messages that scenarios expect to be refused.
const REFUSED_FROM: u64 = 1_000_000;

fn take_away(stage: &mut Stage, names: &[&str]) {
    for name in names {
        stage.keep_down(name, LONG);
        assert!(stage.machine(name).crash());
    }
}

async fn bring_back(stage: &mut Stage, names: &[&str]) {
    for name in names {
        stage.keep_down(name, Duration::ZERO);
    }
    stage.pass(Duration::from_secs(5)).await;
}

/// Sends one message and waits this long for each answer.
async fn send(
    context: WorkloadContext,
    number: u64,
    limit: Duration,
) -> Result<Position, SendError> {
    let rejected = SendError::Rejected;
    let options = ClientOptions { operation_limit: limit, ..ClientOptions::default() };
    let client = PulsarClient::connect(&context.runtime, &context.broker, options);
    let client = client.await.map_err(rejected)?;
    let options =
        ProducerOptions { reconnect: false, send_limit: limit, ..ProducerOptions::default() };
    let producer = client.producer(TOPIC, options).await.map_err(rejected)?;
    let body = encode_body(MessageNumber(number), 100);
    let sent = producer.send(OutgoingMessage::new(body)).await.map_err(rejected)?;
    sent.await.map(|id| id.position)
}

/// Checks for a minute that no message is acknowledged, and returns the errors that clients got.
async fn refuses(stage: &mut Stage) -> Vec<SendError> {
    let until = stage.world.now() + Duration::from_secs(60);
    let mut refusals = Vec::new();
    while stage.world.now() < until {
        let number = REFUSED_FROM + refusals.len() as u64;
        let sent = send(stage.context(), number, Duration::from_secs(10));
        refusals.push(stage.client(sent).await.expect_err("it has too few copies"));
        stage.pass(Duration::from_secs(2)).await;
    }
    refusals
}

/// Checks with all bookies back that messages are accepted, copies are complete, and every
/// acknowledged message is there.
async fn goes_on(stage: &mut Stage, mut acknowledged: Vec<(MessageNumber, Position)>) {
    acknowledged.extend(publish_on(stage, 30).await);
    repaired_without(stage, None).await;
    stage.all_there(&acknowledged).await;
}

#[test]
fn with_one_of_three_away_ledgers_are_created_and_completed_later() {
    scenario_with(
        Topology::Swarm,
        |plan| {
            on_bookies(plan, 3);
            plan.check_interval = LONG;
        },
        |mut stage| async move {
            stage.keep_everything().await;
            let mut acknowledged = stage.publish(5).await;
            take_away(&mut stage, &["bookie-2"]);
            stage.pass(UNREGISTERED).await;
            acknowledged.extend(stage.publish(50).await);
            assert_eq!(acknowledged.len(), 55);
            let has_vacancy = |record: &&LedgerRecord| {
                record.fragments.iter().any(|part| part.ensemble.iter().any(|id| id.is_vacancy()))
            };
            let created = records(&mut stage).await;
            let marked = under_replicated(&mut stage).await;
            assert!(created.iter().filter(has_vacancy).count() >= 5, "{created:?}");
            assert!(created.iter().filter(has_vacancy).all(|one| marked.contains(&one.ledger)));
            // A broker starts without the third bookie.
            assert!(stage.machine("broker-0").crash());
            acknowledged.extend(publish_on(&mut stage, 10).await);
            stage.pass(Duration::from_secs(600)).await;
            stage.all_there(&acknowledged).await;

            bring_back(&mut stage, &["bookie-2"]).await;
            // Nothing is published meanwhile: idle writers fill their vacancies too.
            stage.pass(Duration::from_secs(30)).await;
            assert_eq!(under_replicated(&mut stage).await, []);
            assert_eq!(records(&mut stage).await.iter().find(has_vacancy), None);
            goes_on(&mut stage, acknowledged).await;
        },
    );
}

#[test]
fn with_two_of_three_away_nothing_is_acknowledged() {
    scenario_with(
        Topology::Swarm,
        |plan| on_bookies(plan, 3),
        |mut stage| async move {
            stage.keep_everything().await;
            let mut acknowledged = stage.publish(5).await;
            take_away(&mut stage, &["bookie-0", "bookie-2"]);
            // The end of the open ledger cannot be found: the topic is not loaded, and clients get
            // the reason.
            let refusals = refuses(&mut stage).await;
            let why = refusals.last().unwrap();
            assert!(matches!(why, SendError::Rejected(error) if error.is_not_ready()), "{why}");
            assert!(why.to_string().contains("is not registered"), "{why}");
            // Two bookies are an ack quorum.
            bring_back(&mut stage, &["bookie-0"]).await;
            acknowledged.extend(publish_on(&mut stage, 20).await);
            stage.all_there(&acknowledged).await;
            bring_back(&mut stage, &["bookie-2"]).await;
            goes_on(&mut stage, acknowledged).await;
        },
    );
}

/// Striped over all three, a write set would have lost its ack quorum, and no bookie could replace the one
/// that is away.
#[test]
fn a_ledger_that_needs_every_copy_leaves_a_spare_bookie() {
    scenario_with(
        Topology::Swarm,
        |plan| {
            on_bookies(plan, 3);
            plan.shape.quorum = Quorum { ensemble: 3, write: 2, ack: 2 };
        },
        |mut stage| async move {
            stage.keep_everything().await;
            let mut acknowledged = stage.publish(5).await;
            for name in ["bookie-0", "bookie-1", "bookie-2"] {
                take_away(&mut stage, &[name]);
                acknowledged.extend(publish_on(&mut stage, 15).await);
                bring_back(&mut stage, &[name]).await;
            }
            stage.all_there(&acknowledged).await;
        },
    );
}

#[test]
fn with_two_of_five_away_new_ledgers_are_spread_over_three() {
    scenario_with(
        Topology::Swarm,
        |plan| {
            on_bookies(plan, 5);
            plan.shape.quorum = Quorum { ensemble: 5, write: 3, ack: 2 };
        },
        |mut stage| async move {
            let away = ["bookie-1", "bookie-3"];
            let living: BTreeSet<BookieId> =
                ["bookie-0", "bookie-2", "bookie-4"].map(|name| id_of(&stage, name)).into();
            take_away(&mut stage, &away);
            stage.pass(UNREGISTERED).await;
            stage.keep_everything().await;
            let mut acknowledged = publish_on(&mut stage, 45).await;
            let made = records(&mut stage).await;
            assert!(made.len() > 4, "ledgers were rolled");
            for record in &made {
                assert_eq!(record.quorum, Quorum { ensemble: 3, write: 3, ack: 2 });
                for fragment in &record.fragments {
                    assert_eq!(fragment.ensemble.iter().copied().collect::<BTreeSet<_>>(), living);
                }
            }
            let compared = repaired_without(&mut stage, None).await;
            assert!(compared >= 3 * 40, "only {compared} copies");
            stage.all_there(&acknowledged).await;

            bring_back(&mut stage, &away).await;
            acknowledged.extend(publish_on(&mut stage, 20).await);
            let wide = |record: &LedgerRecord| record.quorum.ensemble == 5;
            assert!(
                records(&mut stage).await.iter().any(wide),
                "five bookies share the load again"
            );
            repaired_without(&mut stage, None).await;
            stage.all_there(&acknowledged).await;
        },
    );
}
