//! Time to live, retention and backlog quota: three mechanisms that do not depend on each other, and
//! the other policies that act in the course of time.

use std::time::Duration;

use seawall::broker::SubscriptionType;
use seawall::simulator::plan::Topology;
use seawall::simulator::workloads::{SendOutcome, WorkloadClient};

use crate::support::{Stage, TOPIC, scenario_with};

const NAMESPACE: &str = "/namespaces/public/default";
const PATH: &str = "/persistent/public/default/scenario";

/// Waits until `is_so` holds.
async fn wait_for(stage: &mut Stage, mut is_so: impl AsyncFnMut(&mut Stage) -> bool) {
    for _ in 0..600 {
        if is_so(stage).await {
            return;
        }
        stage.pass(Duration::from_secs(1)).await;
    }
    panic!("it did not happen");
}

async fn stored_entries(stage: &mut Stage) -> u64 {
    let stats = stage.admin("GET", &format!("{PATH}/internalStats"), "").await;
    stats["numberOfEntries"].as_u64().unwrap()
}

#[test]
fn old_messages_expire_and_younger_ones_stay() {
    scenario_with(
        Topology::Standalone,
        |plan| plan.ledger_entries_max = 4,
        |mut stage| async move {
            stage.keep_everything().await;
            stage.admin("POST", &format!("{NAMESPACE}/messageTTL"), "60").await;
            stage.publish(10).await;
            stage.pass(Duration::from_secs(40)).await;
            stage.publish(7).await;
            assert_eq!(stage.backlog("keeper").await, 17);
            wait_for(&mut stage, async |stage| stage.backlog("keeper").await < 17).await;
            assert_eq!(stage.backlog("keeper").await, 7);
            // The topic's own policy is over the one of its namespace.
            stage.admin("POST", &format!("{PATH}/messageTTL?messageTTL=0"), "").await;
            stage.pass(Duration::from_secs(120)).await;
            assert_eq!(stage.backlog("keeper").await, 7);
            stage.admin("DELETE", &format!("{PATH}/messageTTL"), "").await;
            wait_for(&mut stage, async |stage| stage.backlog("keeper").await == 0).await;
        },
    );
}

#[test]
fn consumed_ledgers_end_early_and_those_of_a_backlog_do_not() {
    scenario_with(
        Topology::Standalone,
        |plan| {
            plan.ledger_entries_max = 1000;
            plan.consumed_ledger_age_max = Duration::from_secs(20);
        },
        |mut stage| async move {
            stage.keep_everything().await;
            for _ in 0..4 {
                stage.publish(5).await;
                stage.pass(Duration::from_secs(60)).await;
            }
            let stats = stage.admin("GET", &format!("{PATH}/internalStats"), "").await;
            assert_eq!(stats["ledgers"].as_array().unwrap().len(), 2);
            stage.admin("POST", &format!("{PATH}/subscription/keeper/skip_all"), "").await;
            stage.pass(Duration::from_secs(100)).await;
            stage.publish(1).await;
            wait_for(&mut stage, async |stage| stored_entries(stage).await == 1).await;
        },
    );
}

#[test]
fn retention_keeps_acknowledged_messages() {
    scenario_with(
        Topology::Standalone,
        |plan| plan.ledger_entries_max = 4,
        |mut stage| async move {
            let retention = r#"{"retentionTimeInMinutes": 5, "retentionSizeInMB": -1}"#;
            stage.admin("POST", &format!("{NAMESPACE}/retention"), retention).await;
            stage.keep_everything().await;
            stage.publish(17).await;
            stage.admin("POST", &format!("{PATH}/subscription/keeper/skip_all"), "").await;
            stage.pass(Duration::from_secs(200)).await;
            assert_eq!(stored_entries(&mut stage).await, 17);
            let first = stage.read_all().await;
            assert_eq!(first.len(), 17);
            // Only the open ledger is left.
            wait_for(&mut stage, async |stage| stored_entries(stage).await == 1).await;
            assert!(stage.world.now() > Duration::from_secs(300));
        },
    );
}

#[test]
fn a_full_backlog_holds_producers_until_there_is_room() {
    scenario_with(
        Topology::Standalone,
        |_| {},
        |mut stage| async move {
            stage.keep_everything().await;
            stage.publish(20).await;
            let quota = r#"{"limitSize": 500, "limitTime": -1, "policy": "producer_request_hold"}"#;
            let context = stage.context();
            let clock = context.runtime.clock.clone();
            let connecting = async move {
                let client = WorkloadClient::connect(&context).await.unwrap();
                let producer = client.producer(TOPIC, 1).await.unwrap();
                (client, producer)
            };
            let (client, producer) = stage.client(connecting).await;
            let connected = stage.begin(async move {
                while let Ok(receipt) = producer.send(vec![0; 10]).await
                    && matches!(receipt.outcome().await, Ok(SendOutcome::Committed(_)))
                {
                    clock.sleep(Duration::from_secs(1)).await;
                }
                drop(client);
            });
            stage.admin("POST", &format!("{PATH}/backlogQuota"), quota).await;
            connected.await.unwrap();
            assert!(stage.publish(1).await.is_empty(), "the backlog is over the quota");
            stage.admin("POST", &format!("{PATH}/subscription/keeper/skip_all"), "").await;
            assert_eq!(stage.publish(1).await.len(), 1);
            // The other reaction gives the oldest messages up.
            let quota = r#"{"limitSize": 500, "policy": "consumer_backlog_eviction"}"#;
            stage.admin("POST", &format!("{PATH}/backlogQuota"), quota).await;
            assert_eq!(stage.publish(30).await.len(), 30);
            wait_for(&mut stage, async |stage| stage.backlog("keeper").await < 10).await;
            assert!(stage.backlog("keeper").await > 0, "only the oldest");
        },
    );
}

#[test]
fn unused_subscriptions_and_topics_are_deleted() {
    scenario_with(
        Topology::Standalone,
        |_| {},
        |mut stage| async move {
            stage.keep_everything().await;
            stage.publish(3).await;
            let rule = r#"{"inactiveTopicDeleteMode": "delete_when_no_subscriptions",
                "maxInactiveDurationSeconds": 100, "deleteWhileInactive": true}"#;
            stage.admin("POST", &format!("{NAMESPACE}/inactiveTopicPolicies"), rule).await;
            stage.pass(Duration::from_secs(150)).await;
            assert_eq!(stage.backlog("keeper").await, 3, "a topic with a subscription is used");
            stage.admin("POST", &format!("{NAMESPACE}/subscriptionExpirationTime"), "5").await;
            let topics = async |stage: &mut Stage| {
                stage.admin("GET", &format!("{NAMESPACE}/topics"), "").await.to_string()
            };
            assert!(topics(&mut stage).await.contains("scenario"));
            wait_for(&mut stage, async |stage| !topics(stage).await.contains("scenario")).await;
            assert!(stage.world.now() > Duration::from_secs(300));
        },
    );
}

#[test]
fn a_publish_limit_slows_one_topic_and_not_its_neighbour() {
    scenario_with(
        Topology::Standalone,
        |plan| plan.topic_pending_max = 1000,
        |mut stage| async move {
            stage.publish(1).await;
            let rate = r#"{"publishThrottlingRateInMsg": 10}"#;
            stage.admin("POST", &format!("{PATH}/publishRate"), rate).await;
            let context = stage.context();
            let (slow, fast) = stage
                .client(async move {
                    let client = WorkloadClient::connect(&context).await.unwrap();
                    let neighbour = format!("{TOPIC}-neighbour");
                    let limited = client.producer(TOPIC, 1).await.unwrap();
                    let free = client.producer(&neighbour, 1).await.unwrap();
                    let clock = context.runtime.clock.clone();
                    let (began, mut receipts) = (clock.now(), Vec::new());
                    for _ in 0..100 {
                        receipts.push(limited.send(vec![0; 100]).await.unwrap());
                    }
                    for _ in 0..100 {
                        free.send(vec![0; 100]).await.unwrap().outcome().await.unwrap();
                    }
                    let fast = clock.now().since(began);
                    for receipt in receipts {
                        receipt.outcome().await.unwrap();
                    }
                    (clock.now().since(began), fast)
                })
                .await;
            assert!(slow > Duration::from_secs(8), "{slow:?}");
            assert!(fast < Duration::from_secs(5), "{fast:?}");
        },
    );
}

#[test]
fn a_dispatch_limit_delays_deliveries() {
    scenario_with(
        Topology::Standalone,
        |_| {},
        |mut stage| async move {
            stage.keep_everything().await;
            stage.publish(100).await;
            let rate = r#"{"dispatchThrottlingRateInMsg": 10, "ratePeriodInSecond": 1}"#;
            stage.admin("POST", &format!("{PATH}/subscriptionDispatchRate"), rate).await;
            let context = stage.context();
            let receiving = stage.begin(async move {
                let client = WorkloadClient::connect(&context).await.unwrap();
                let kind = SubscriptionType::Shared;
                let mut consumer = client.consumer(TOPIC, "keeper", kind).await.unwrap();
                let clock = context.runtime.clock.clone();
                let began = clock.now();
                for _ in 0..100 {
                    consumer.receive(Duration::from_secs(30)).await.unwrap().expect("a message");
                }
                clock.now().since(began)
            });
            stage.pass(Duration::from_secs(5)).await;
            let why = stage.admin("GET", &format!("{PATH}/subscription/keeper/why"), "").await;
            assert!(why[0]["why"].as_str().unwrap().contains("rate limit"), "{why}");
            stage.pass(Duration::from_secs(20)).await;
            let took = receiving.await.unwrap();
            assert!((8..12).contains(&took.as_secs()), "{took:?}");
        },
    );
}
