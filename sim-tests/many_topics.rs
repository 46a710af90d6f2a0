//! Many quiet topics in the logs of their bundles. `SEAWALL_TOPICS=10000` runs it with more of them.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use seawall::broker::{Broker, SharingConfig};
use seawall::domain::{FormatLevel, Formats, NamespaceName};
use seawall::simulator::checkers::quiet_topics_keep_all;
use seawall::simulator::plan::{Plan, Topology};
use seawall::simulator::workloads::read_quiet_topic;

use crate::support::{Stage, scenario_with};

fn sharing(plan: &mut Plan) {
    plan.formats = Formats::writing(FormatLevel::Seven);
    let sharing = SharingConfig { topic_sleep_time: Duration::ZERO, ..Default::default() };
    plan.sharing = Some(SharingConfig { segment_weight: 64 << 10, ..sharing });
    (plan.shape.brokers, plan.http2) = (2, false);
}

fn brokers(stage: &Stage) -> Vec<Broker> {
    stage.cluster.nodes.iter().filter_map(|node| node.serving()?.broker().cloned()).collect()
}

/// Publishes a message to each topic and reads all that it has.
async fn use_all(stage: &mut Stage, count: u64) {
    let context = stage.context();
    let work = async move {
        let context = &context;
        let one = |number| async move { read_quiet_topic(context, number).await.unwrap() };
        stream::iter(0..count).for_each_concurrent(20, one).await;
    };
    stage.client(work).await;
}

/// P1, and nothing in metadata for each topic.
#[test]
fn many_topics_sleep_and_outlive_their_brokers() {
    let count = std::env::var("SEAWALL_TOPICS").map_or(300, |count| count.parse().unwrap());
    scenario_with(Topology::Cluster, sharing, move |mut stage| async move {
        use_all(&mut stage, count).await;
        stage.pass(Duration::from_secs(20)).await;
        let asleep = brokers(&stage).into_iter().flat_map(|broker| broker.sleeping_topics());
        let sums = asleep.fold((0, 0), |sum, (_, one)| (sum.0 + one.topics, sum.1 + one.backlog));
        assert_eq!(sums, (count, count));
        assert!(brokers(&stage).iter().all(|broker| broker.loaded_topics().is_empty()));
        stage.machine("broker-0").crash();
        stage.machine("broker-1").crash();
        stage.pass(Duration::from_secs(10)).await;
        for broker in brokers(&stage) {
            let listing = async move { broker.topics(&NamespaceName::public_default()).await };
            assert_eq!(stage.client(listing).await.unwrap().len() as u64, count);
        }
        use_all(&mut stage, count).await;
        let finding = quiet_topics_keep_all(&stage.history.lock());
        assert_eq!((finding.violations, finding.compared), (Vec::new(), 2 * count));
        let metadata = stage.cluster.nodes[0].serving().unwrap().metadata();
        let keys = stage.client(async move { metadata.list("/", None, 1000).await }).await;
        assert!(keys.unwrap().len() < 250);
    });
}
