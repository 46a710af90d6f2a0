//! Policies for messages, for subscribing and for snapshots.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::cluster::{consumer, producer};
use super::deduplication::{entries, join};
use super::sinks::{probe, until};
use super::{
    Cluster, ConsumerProbe, ProducerProbe, in_runtime, options, producer_options, publish,
};
use crate::broker::SubscriptionType::Shared;
use crate::broker::{BrokerError, Policies, PolicyLevel, ProducerOptions, PublishError};
use crate::domain::NamespaceName;
use crate::pulsar_protocol::{encode_entry, proto};
use crate::runtime::interleaved::runtime;

const TOPICS: [&str; 2] = ["t", "non-persistent://public/default/t"];

/// Replaces the policies of the default namespace.
async fn set(cluster: &Cluster, new: Value) {
    let change = |policies: &mut Policies| {
        *policies = serde_json::from_value(new.clone()).unwrap();
        Ok(())
    };
    let level = PolicyLevel::Namespace(NamespaceName::public_default());
    cluster.broker.change_policies(&level, change).await.unwrap();
}

#[test]
fn only_encrypted_messages_pass_where_that_is_required() {
    in_runtime(|| async {
        for name in TOPICS {
            let cluster = Cluster::new();
            let topic = cluster.topic(name).await;
            let (_consumer, received) = consumer(&topic, options("s", Shared), 10).await;
            let (_plain, plain_sink) = producer(&topic).await;
            let encrypting = ProducerOptions { encrypts: true, ..producer_options(None) };
            let sink = probe::<ProducerProbe>();
            let given = Arc::<ProducerProbe>::clone(&sink);
            let encrypting = topic.add_producer(encrypting, given).await.unwrap();
            set(&cluster, json!({ "encryption_required": true })).await;
            let late = topic.add_producer(producer_options(None), probe::<ProducerProbe>()).await;
            assert!(matches!(late.err(), Some(BrokerError::EncryptionRequired(_))), "{name}");
            plain_sink.closed().await;

            let encryption_keys = vec![proto::EncryptionKeys::default()];
            let metadata = proto::MessageMetadata { encryption_keys, ..Default::default() };
            let mut sent = entries(0..2);
            sent[0].client_bytes = encode_entry(&metadata, b"secret");
            encrypting.publish(sent.clone());
            assert_eq!(sink.outcomes(2).await[1], (1, Err(PublishError::NotEncrypted)));
            assert_eq!(received.take(1).await[0].client_bytes, sent[0].client_bytes);
            received.nothing().await;
        }
    });
}

#[test]
fn a_message_that_is_too_large_is_refused_and_not_overtaken() {
    in_runtime(|| async {
        for (name, deduplicates) in [(TOPICS[0], false), (TOPICS[0], true), (TOPICS[1], false)] {
            let cluster = Cluster::with(|config| config.defaults.deduplication = deduplicates);
            set(&cluster, json!({ "maxMessageSize": 1 })).await;
            let topic = cluster.topic(name).await;
            let (_consumer, received) = consumer(&topic, options("s", Shared), 10).await;
            let (producer, sink) = join(&topic).await;
            let mut sent = publish(0..3);
            sent[1].client_bytes = "11".into();
            producer.publish(sent);
            producer.publish(publish(3..4));
            assert_eq!(sink.outcomes(2).await[1], (1, Err(PublishError::TooLarge(1))));
            sink.closed().await;
            let (producer, _sink) = join(&topic).await;
            let mut chunk = publish(10..11);
            let attributes = &mut chunk[0].attributes;
            (attributes.part_of, attributes.is_first_part) = (Some(1), true);
            producer.publish([publish(2..4), chunk].concat());
            assert_eq!(received.numbers(4).await, [0, 2, 3, 10], "{name}");
        }
    });
}

#[test]
fn each_consumer_subscribes_at_its_rate() {
    in_runtime(|| async {
        for name in TOPICS {
            let cluster = Cluster::new();
            let topic = cluster.topic(name).await;
            let rate =
                json!({ "subscribeThrottlingRatePerConsumer": 2, "ratePeriodInSecond": 3600 });
            set(&cluster, json!({ "clusterSubscribeRate": rate })).await;
            let refusal = async |address: &str, id| {
                let mut options = options("s", Shared);
                (options.connection.address, options.consumer_id) = (address.to_owned(), id);
                topic.subscribe(options, probe::<ConsumerProbe>()).await.err()
            };
            for (address, id) in [("a:1", 1), ("a:2", 1), ("a:2", 2), ("b:1", 1)] {
                assert_eq!(refusal(address, id).await, None);
            }
            assert!(matches!(refusal("a:3", 1).await, Some(BrokerError::NotAllowed(_))), "{name}");
            set(&cluster, json!({})).await;
            assert_eq!(refusal("a:3", 1).await, None);
        }
    });
}

/// Ledgers are kept until a snapshot covers them, which shows when one was stored.
#[test]
fn snapshots_wait_for_their_interval() {
    in_runtime(|| async {
        let cluster = Cluster::with(|config| {
            config.defaults.deduplication = true;
            config.trim_interval = Duration::from_millis(20);
            config.ledger_entries_max = 2;
        });
        let every = |seconds: u32| json!({ "deduplicationSnapshotIntervalSeconds": seconds });
        set(&cluster, every(3600)).await;
        let topic = cluster.topic("t").await;
        let (producer, sink) = join(&topic).await;
        for number in 0..7 {
            producer.publish(entries(number..number + 1));
            sink.outcomes(1).await;
        }
        let first = || topic.log().unwrap().info().first_number;
        for seconds in [0, 1] {
            runtime().clock.sleep(Duration::from_millis(200)).await;
            assert_eq!(first(), 0);
            set(&cluster, every(seconds)).await;
        }
        until("a snapshot", || (first() > 0).then_some(())).await;
    });
}
