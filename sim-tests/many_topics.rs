//! Many quiet topics in the logs of their bundles. `SEAWALL_TOPICS=10000` runs it with more of them.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use seawall::broker::{Broker, Reshape, SharingConfig};
use seawall::client::{OutgoingMessage, ProducerOptions};
use seawall::domain::{FormatLevel, Formats, NamespaceName, TopicName};
use seawall::simulator::checkers::quiet_topics_keep_all;
use seawall::simulator::history::{MessageNumber, encode_body};
use seawall::simulator::plan::{Plan, Topology};
use seawall::simulator::workloads::{WorkloadClient, read_quiet_topic};

use crate::support::{Stage, TOPIC, scenario_with};

/// Topics in a run without `SEAWALL_TOPICS`. It ends before load balancing moves a bundle.
const DEFAULT_COUNT: u64 = 300;

fn sharing(plan: &mut Plan) {
    plan.formats = Formats::writing(FormatLevel::Seven);
    let sharing = SharingConfig { topic_sleep_time: Duration::ZERO, ..Default::default() };
    plan.sharing = Some(SharingConfig { segment_weight: 64 << 10, ..sharing });
    (plan.shape.brokers, plan.http2) = (2, false);
}

fn brokers(stage: &Stage) -> Vec<Broker> {
    stage.cluster.nodes.iter().filter_map(|node| node.serving()?.broker().cloned()).collect()
}

/// Publishes a message to each topic and reads all that it has. Returns the number of visits that were
/// repeated because load balancing moved their bundle.
async fn use_all(stage: &mut Stage, count: u64) -> u64 {
    let context = stage.context();
    let work = async move {
        let context = &context;
        let one = |number| async move {
            let Err(error) = read_quiet_topic(context, number).await else { return 0 };
            assert!(!error.is_violation && count > DEFAULT_COUNT, "{error}");
            read_quiet_topic(context, number).await.unwrap();
            1
        };
        let visits = stream::iter(0..count).map(one).buffer_unordered(20);
        visits.fold(0, |sum, one| async move { sum + one }).await
    };
    stage.client(work).await
}

/// P1, and nothing in metadata for each topic.
#[test]
fn many_topics_sleep_and_outlive_their_brokers() {
    let count =
        std::env::var("SEAWALL_TOPICS").map_or(DEFAULT_COUNT, |count| count.parse().unwrap());
    scenario_with(Topology::Cluster, sharing, move |mut stage| async move {
        let mut repeated = use_all(&mut stage, count).await;
        stage.pass(Duration::from_secs(20)).await;
        let asleep = brokers(&stage).into_iter().flat_map(|broker| broker.sleeping_topics());
        let sums = asleep.fold((0, 0), |sum, (_, one)| (sum.0 + one.topics, sum.1 + one.backlog));
        assert_eq!(sums.0, count);
        assert!((count..=count + repeated).contains(&sums.1), "backlog {}", sums.1);
        assert!(brokers(&stage).iter().all(|broker| broker.loaded_topics().is_empty()));
        stage.machine("broker-0").crash();
        stage.machine("broker-1").crash();
        stage.pass(Duration::from_secs(10)).await;
        for broker in brokers(&stage) {
            let listing = async move { broker.topics(&NamespaceName::public_default()).await };
            assert_eq!(stage.client(listing).await.unwrap().len() as u64, count);
        }
        repeated += use_all(&mut stage, count).await;
        let finding = quiet_topics_keep_all(&stage.history.lock());
        assert_eq!(finding.violations, Vec::new());
        assert!((2 * count..=2 * count + repeated).contains(&finding.compared));
        let metadata = stage.cluster.nodes[0].serving().unwrap().metadata();
        let keys = stage.client(async move { metadata.list("/", None, 1000).await }).await;
        assert!(keys.unwrap().len() < 250);
    });
}

async fn bundle_count(stage: &mut Stage) -> usize {
    let broker = brokers(stage).remove(0);
    let listing = async move { broker.bundles(&NamespaceName::public_default()).await };
    stage.client(listing).await.unwrap().len()
}

/// P1 while the bundles follow the number of topics.
#[test]
fn bundles_are_split_as_topics_come_and_merged_as_they_go() {
    let small = |plan: &mut Plan| {
        sharing(plan);
        let sharing = plan.sharing.as_mut().unwrap();
        (sharing.bundle_topics_max, sharing.light_rounds) = (8, 2);
    };
    scenario_with(Topology::Cluster, small, |mut stage| async move {
        use_all(&mut stage, 80).await;
        stage.pass(Duration::from_secs(45)).await;
        assert!(bundle_count(&mut stage).await >= 10);
        use_all(&mut stage, 80).await;
        let finding = quiet_topics_keep_all(&stage.history.lock());
        assert_eq!((finding.violations, finding.compared), (Vec::new(), 160));
        let names: Vec<_> = stage.history.lock().quiet_topics.keys().cloned().collect();
        for name in names {
            let (name, brokers) = (TopicName::parse(&name).unwrap(), brokers(&stage));
            let deleting = async move {
                brokers[0].delete_topic(&name, true).await.is_ok()
                    || brokers[1].delete_topic(&name, true).await.is_ok()
            };
            stage.client(deleting).await;
        }
        stage.pass(Duration::from_secs(100)).await;
        assert_eq!(bundle_count(&mut stage).await, 4);
    });
}

/// P6: a producer only waits for a moment, and no message is lost or stored twice.
#[test]
fn a_split_and_a_merge_delay_a_producer_briefly() {
    scenario_with(Topology::Cluster, sharing, |mut stage| async move {
        stage.keep_everything().await;
        use_all(&mut stage, 40).await;
        let context = stage.context();
        let publishing = stage.begin(async move {
            let client = WorkloadClient::connect(&context).await.unwrap().into_inner();
            let producer = client.producer(TOPIC, ProducerOptions::default()).await.unwrap();
            let (clock, mut longest) = (&context.runtime.clock, Duration::ZERO);
            for number in 0..500 {
                let (began, body) = (clock.now(), encode_body(MessageNumber(number), 100));
                producer.send(OutgoingMessage::new(body)).await.unwrap().await.unwrap();
                longest = longest.max(clock.now().since(began));
                clock.sleep(Duration::from_millis(40)).await;
            }
            longest
        });
        let (brokers, name) = (brokers(&stage), TopicName::parse(TOPIC).unwrap());
        let clock = stage.client_runtime().clock;
        let reshaping = async move {
            clock.sleep(Duration::from_secs(1)).await;
            let broker = &brokers[0];
            let source = broker.bundle_of(&name).await.unwrap();
            let (bundle, lower, at) = (source.clone(), source.bounds().0, vec![source.middle()]);
            broker.reshape(&Reshape::Split { bundle, at, is_automatic: false }).await.unwrap();
            clock.sleep(Duration::from_secs(1)).await;
            for broker in &brokers {
                assert_eq!(broker.other_owner(&source).await, Ok(None), "the source is released");
            }
            clock.sleep(Duration::from_secs(13)).await;
            let bundles = broker.bundles(name.namespace()).await.unwrap();
            let half = bundles.into_iter().find(|half| half.bounds().0 == lower).unwrap();
            broker.reshape(&Reshape::Merge(half)).await.unwrap();
        };
        stage.client(reshaping).await;
        let longest = stage.client(publishing).await.unwrap();
        assert!(longest < Duration::from_millis(500), "a publish took {longest:?}");
        let stored = stage.read_all().await.into_iter().map(|(number, _)| number.0);
        assert!(stored.eq(0..500));
    });
}
