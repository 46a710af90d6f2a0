//! Retention and compaction by Kafka's rules, in virtual time.

use std::time::Duration;

use super::cluster::{consumer, producer};
use super::transactions::begin;
use super::{Cluster, options, publish};
use crate::broker::kafka::Partition;
use crate::broker::{Publish, SubscriptionType};
use crate::domain::{EntryAttributes, FormatLevel, Formats, TransactionId};
use crate::kafka_protocol::{Batch, BatchHeader, Compression, Record};
use crate::runtime::interleaved::{interleave, runtime};

const EAGER: &str = "cleanup.policy=compact max.compaction.lag.ms=1";

fn cluster() -> Cluster {
    Cluster::with(|config| config.ledger_entries_max = 1)
}

/// Lets the topic have two upkeeps for each minute.
async fn pass(minutes: u64) {
    runtime().clock.sleep(Duration::from_secs(60 * minutes + 5)).await;
}

impl Cluster {
    async fn configure(&self, configs: &str) {
        let pairs = || configs.split(' ').filter_map(|pair| pair.split_once('='));
        let values = || pairs().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        self.broker.configure(self.topic("t").await.name(), &|_| Ok(values())).await.unwrap();
    }

    /// Appends a batch of `key=value`. A key alone is a tombstone.
    async fn write(&self, records: &str, transaction: Option<TransactionId>) {
        let records = (0..).zip(records.split(' ')).map(|(offset_delta, text)| {
            let mut parts = text.split('=').map(str::as_bytes);
            Record { offset_delta, key: parts.next(), value: parts.next(), ..Record::default() }
        });
        let records: Vec<_> = records.collect();
        let message_count = records.len() as u32;
        let compression = if message_count > 1 { Compression::Zstd } else { Compression::None };
        let header =
            BatchHeader { compression, last_offset_delta: message_count - 1, ..Default::default() };
        let client_bytes = Batch::of_records(header, &records).unwrap().stored;
        let attributes = EntryAttributes { transaction, is_kafka: true, ..Default::default() };
        let (sender, outcomes) = producer(&self.topic("t").await).await;
        sender.publish(vec![Publish {
            message_count,
            is_batch: true,
            attributes,
            client_bytes,
            ..publish(0..1).remove(0)
        }]);
        assert!(outcomes.outcomes(1).await[0].1.is_ok());
    }

    /// Returns all records, aborted ones too, each after its offset and with one letter of its value.
    async fn read(&self) -> String {
        let topic = self.topic("t").await;
        let partition = Partition { log: topic.log().unwrap().clone(), topic, leader_epoch: 0 };
        let (mut left, mut all) =
            (partition.log.first_index()..partition.log.end().index, Vec::new());
        while !left.is_empty() {
            let fetched = partition.fetch(left.clone(), 1, false).await.unwrap();
            for (base, batch) in
                fetched.batches.iter().filter(|(_, batch)| !batch.header.is_control)
            {
                for record in batch.records().unwrap().iter().flatten() {
                    let key = String::from_utf8_lossy(record.key.unwrap());
                    let value =
                        record.value.map(|value| format!("={:.1}", String::from_utf8_lossy(value)));
                    all.push(format!(
                        "{}{key}{}",
                        base + u64::from(record.offset_delta),
                        value.unwrap_or_default()
                    ));
                }
            }
            left.start = fetched.next;
        }
        all.join(" ")
    }

    /// Counts the entries whose ledgers are deleted.
    async fn trimmed(&self) -> u64 {
        self.topic("t").await.log().unwrap().info().first_number
    }
}

#[test]
fn last_values_outlive_retention_and_tombstones_their_compaction() {
    interleave(2, || async {
        let cluster = cluster();
        cluster.configure("retention.ms=-1").await;
        for batch in ["a=1 b=1 c= d=1", "a=2", "a=3 d", "b"] {
            cluster.write(batch, None).await;
        }
        pass(4).await;
        let configs = format!("{EAGER} retention.ms=1 delete.retention.ms=180000");
        cluster.configure(&configs).await;
        pass(2).await;
        assert_eq!((&*cluster.read().await, cluster.trimmed().await), ("2c= 5a=3 6d 7b", 3));
        cluster.topic("t").await.unload().await;
        let cluster = cluster.another();
        // Brokers of these tests do not follow metadata.
        cluster.configure(&configs).await;
        cluster.write("e", None).await;
        pass(2).await;
        assert_eq!(cluster.read().await, "2c= 5a=3 8e");

        let mut reader = options("reader", SubscriptionType::Exclusive);
        (reader.durable, reader.read_compacted) = (false, true);
        let (_consumer, sink) = consumer(&cluster.topic("t").await, reader, 100).await;
        let left: Vec<_> = sink.take(3).await.into_iter().map(|one| one.ack_set).collect();
        assert_eq!(left, [Some(vec![0b100]), Some(vec![0b1]), None]);
    });
}

#[test]
fn young_undecided_and_aborted_records_replace_nothing() {
    interleave(2, || async {
        let cluster = cluster();
        cluster.configure(&format!("{EAGER} min.compaction.lag.ms=600000")).await;
        cluster.write("a=1 a=2", None).await;
        pass(1).await;
        assert_eq!(cluster.read().await, "0a=1 1a=2");
        let open = begin(&cluster).await;
        cluster.write("a=3", Some(open)).await;
        cluster.configure(EAGER).await;
        runtime().clock.sleep(Duration::from_secs(45)).await;
        assert_eq!(cluster.read().await, "1a=2 2a=3");
        cluster.broker.end_transaction(open, false).await.unwrap();
        pass(1).await;
        assert_eq!(cluster.read().await, "1a=2");
    });
}

#[test]
fn retention_takes_compacted_records_when_they_are_old() {
    for policy in ["delete", "compact,delete"] {
        interleave(1, move || async move {
            let cluster = cluster();
            cluster.configure(&format!("{EAGER} retention.ms=-1")).await;
            for batch in ["a=1 b=1", "b=2"] {
                cluster.write(batch, None).await;
                pass(2).await;
            }
            assert_eq!(cluster.trimmed().await, 1);
            cluster.configure(&format!("cleanup.policy={policy} retention.ms=360000")).await;
            cluster.write("c=1", None).await;
            for left in ["0a=1 2b=2 3c=1", "2b=2 3c=1", "3c=1", ""] {
                pass(1).await;
                assert_eq!(cluster.read().await, left, "{policy}");
                pass(1).await;
            }
            let result = cluster.topic("t").await.compaction().result;
            assert_eq!(result.map(|result| result.entries), (policy != "delete").then_some(0));
        });
    }
}

#[test]
fn retention_bounds_the_size_of_compacted_records() {
    interleave(1, || async {
        let cluster = cluster();
        cluster
            .configure(&format!("{EAGER} cleanup.policy=compact,delete retention.bytes=1048576"))
            .await;
        for key in ["a", "b", "c"] {
            cluster.write(&format!("{key}={}", "x".repeat(600_000)), None).await;
        }
        pass(2).await;
        assert_eq!(cluster.read().await, "1b=x 2c=x");
    });
}

#[test]
fn a_sleeping_topic_is_compacted() {
    interleave(1, || async {
        let cluster = Cluster::with(|config| {
            config.formats = Formats::writing(FormatLevel::Seven);
            config.sharing.topic_sleep_time = Duration::ZERO;
        });
        cluster.configure("cleanup.policy=compact segment.ms=240000").await;
        cluster.write("a=1 a=2", None).await;
        pass(5).await;
        assert!(cluster.broker.loaded_topics().is_empty());
        crate::broker::sleepers::round(&cluster.broker.served, false).await;
        pass(1).await;
        assert_eq!(cluster.read().await, "1a=2");
    });
}
