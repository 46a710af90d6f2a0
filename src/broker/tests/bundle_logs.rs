//! Topics in the logs of their bundles.

use std::ops::Range;
use std::time::Duration;

use super::cluster::{consumer, producer};
use super::reshaping::neighbours;
use super::sinks::{pause, probe, until};
use super::{Cluster, ConsumerProbe, in_runtime, options, publish};
use crate::broker::{
    BrokerError, InitialPosition, Policies, PolicyLevel, SkipTo, SubscriptionType, Topic, sleepers,
};
use crate::domain::{BookieId, FormatLevel, Formats, Position, TopicName};
use crate::ledger::testing::in_one_thread;

const RECORD: &str = "/topics/persistent://public/default/t";

pub(super) fn name() -> TopicName {
    TopicName::parse("t").unwrap()
}

/// Returns another broker, at level 7.
pub(super) fn raised(cluster: &mut Cluster) -> Cluster {
    cluster.change(|config| {
        config.formats = Formats::writing(FormatLevel::Seven);
        (config.sharing.segment_weight, config.sharing.virtual_entries_max) = (2000, 4);
        config.sharing.busy_topic_rate = 0;
    });
    cluster.another()
}

pub(super) async fn subscribed(cluster: &Cluster) -> Topic {
    let topic = cluster.topic("t").await;
    topic.create_subscription("s", InitialPosition::Earliest, Vec::new()).await.unwrap();
    topic
}

/// Takes the topic over. The first attempt may lose against the former owner's next segment.
async fn taken(cluster: &Cluster) -> Topic {
    let _ = cluster.broker.topic(&name(), true).await;
    cluster.topic("t").await
}

pub(super) async fn store(topic: &Topic, numbers: Range<u64>) -> Vec<Position> {
    let (producer, sink) = producer(topic).await;
    producer.publish(publish(numbers.clone()));
    let outcomes = sink.outcomes(numbers.count()).await;
    outcomes.into_iter().map(|(_, result)| result.unwrap()).collect()
}

pub(super) async fn expect_backlog(topic: &Topic, numbers: Range<u64>) {
    let (_consumer, sink) = consumer(topic, options("s", SubscriptionType::Shared), 100).await;
    let expected: Vec<u64> = numbers.collect();
    assert_eq!(sink.numbers(expected.len()).await, expected);
}

#[test]
fn messages_keep_their_positions_in_virtual_and_own_ledgers() {
    in_runtime(|| async {
        let first = raised(&mut Cluster::new());
        let topic = subscribed(&first).await;
        let mut positions = [store(&topic, 0..4).await, store(&topic, 4..6).await].concat();
        topic.skip("s", SkipTo::Position(positions[1])).await.unwrap();
        let second = first.another();
        let topic = taken(&second).await;
        positions.extend(store(&topic, 6..8).await);
        assert!(positions.is_sorted());
        assert_eq!([0, 4, 6].map(|at| positions[at].ledger.is_virtual()), [true, false, true]);
        expect_backlog(&topic, 2..8).await;
        assert!(!second.has(RECORD).await);
        assert!(second.broker.audit_logs().await.unwrap() > 0);
    });
}

#[test]
fn neighbours_share_the_reads_of_their_backlogs_but_not_their_damage() {
    in_one_thread(|| async {
        let cluster = Cluster::with(|config| config.formats = Formats::writing(FormatLevel::Seven));
        let (_, [one, other]) = neighbours(&cluster).await;
        let (one, other) = (cluster.topic(&one).await, cluster.topic(&other).await);
        for number in 0..300 {
            store(&one, number..number + 1).await;
            store(&other, 1000 + number..1001 + number).await;
        }
        let read = async |topic: &Topic, from| {
            let entries = topic.log().unwrap().read(from, 1000, usize::MAX).await.ok()?;
            let number = |bytes: &[u8]| str::from_utf8(bytes).unwrap().parse().unwrap();
            Some(entries.iter().map(|entry| number(&entry.client_bytes)).collect::<Vec<u64>>())
        };
        let bookie = cluster.bookies.get(BookieId(1));
        let before = bookie.reads();
        let both = tokio::join!(biased; read(&one, 0), read(&other, 0));
        assert_eq!(both, (Some((0..128).collect()), Some((1000..1128).collect())));
        assert_eq!(bookie.reads() - before, 1);
        let segment = cluster.broker.log_segments()[0];
        bookie.damage(segment, bookie.count(segment) as i64 - 6);
        let both = tokio::join!(biased; read(&one, 290), read(&other, 290));
        assert_eq!(both, (None, Some((1290..1300).collect())));
    });
}

#[test]
fn changes_that_a_failed_segment_lacks_are_stored_in_the_next() {
    in_runtime(|| async {
        let cluster = raised(&mut Cluster::new());
        cluster.bookies.get(BookieId(1)).refuse_from(3);
        let topic = subscribed(&cluster).await;
        for number in 0..3 {
            store(&topic, number..number + 1).await;
        }
        cluster.broker.audit_logs().await.unwrap();
        expect_backlog(&taken(&cluster.another()).await, 0..3).await;
    });
}

#[test]
fn a_deposed_owner_stores_nothing_and_admits_no_consumer() {
    in_runtime(|| async {
        let mut first = raised(&mut Cluster::new());
        first.change(|config| config.sharing.segment_weight = 1 << 20);
        let topic = subscribed(&first.another()).await;
        store(&topic, 0..2).await;
        let (producer, sink) = producer(&topic).await;
        let second = first.another().topic("t").await;
        producer.publish(publish(2..3));
        assert!(sink.outcomes(1).await[0].1.is_err());
        let third = first.topic("t").await;
        let late =
            second.subscribe(options("s", SubscriptionType::Shared), probe::<ConsumerProbe>());
        assert!(late.await.is_err());
        expect_backlog(&third, 0..2).await;
    });
}

#[test]
fn an_older_topic_is_imported_and_stays_deleted() {
    in_runtime(|| async {
        let mut old = Cluster::new();
        let topic = subscribed(&old).await;
        let positions = store(&topic, 0..3).await;
        topic.skip("s", SkipTo::Position(positions[0])).await.unwrap();
        let new = raised(&mut old);
        let topic = new.topic("t").await;
        store(&topic, 3..5).await;
        expect_backlog(&topic, 1..5).await;
        assert!(!new.has(RECORD).await);
        // As after a crash at the end of the import.
        new.put(RECORD, r#"{"format":1,"epoch":1,"next_index":0,"ledgers":[]}"#).await;
        assert_eq!(new.broker.topics(name().namespace()).await.unwrap(), [name()]);
        new.broker.delete_topic(&name(), true).await.unwrap();
        let gone = new.broker.topic(&name(), false).await;
        assert_eq!(gone.err(), Some(BrokerError::TopicNotFound(name())));
    });
}

#[test]
fn a_broker_of_a_lower_level_continues_a_log_that_it_did_not_know() {
    in_runtime(|| async {
        let mut low = Cluster::new();
        // Finds no log, and neither a topic.
        assert!(low.broker.topic(&name(), false).await.is_err());
        store(&subscribed(&raised(&mut low)).await, 0..2).await;
        assert!(low.broker.topic(&name(), true).await.is_err());
        expect_backlog(&taken(&low).await, 0..2).await;
    });
}

#[test]
fn a_sleeping_topic_is_listed_and_follows_a_new_policy() {
    in_one_thread(|| async {
        let cluster = raised(&mut Cluster::with(|config| {
            config.trim_interval = Duration::from_millis(50);
            config.sharing.topic_sleep_time = Duration::ZERO;
        }));
        let broker = &cluster.broker;
        store(&subscribed(&cluster).await, 0..3).await;
        let backlog_asleep = async || {
            sleepers::round(&broker.served, false).await;
            let sums = || broker.sleeping_topics()[name().namespace()];
            let is_asleep = || broker.loaded_topics().is_empty() && sums().topics == 1;
            until("sleep", || is_asleep().then(|| sums().backlog)).await
        };
        assert_eq!(backlog_asleep().await, 3);
        assert_eq!(broker.topics(name().namespace()).await.unwrap(), [name()]);
        assert!(broker.loaded_topics().is_empty());
        let expiring = |policies: &mut Policies| {
            policies.message_ttl = Some(1);
            Ok(())
        };
        broker.change_policies(&PolicyLevel::Topic(name()), expiring).await.unwrap();
        for _ in 0..3000 {
            if backlog_asleep().await == 0 {
                return;
            }
            pause().await;
        }
        panic!("the messages do not expire");
    });
}
