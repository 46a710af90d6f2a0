//! P8: brokers keep no connections, producers or consumers of clients that have disconnected, and no topics
//! that another broker has taken over.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::broker::SubscriptionStats;
use crate::node::Node;

/// Returns the number of objects checked, or a description of those left. All clients must have
/// disconnected.
pub async fn nothing_left_behind(nodes: &[Arc<Node>]) -> Result<u64, String> {
    let (mut compared, mut loaded) = (0, BTreeSet::new());
    for node in nodes {
        let (Some(counts), Some(broker)) = (node.pulsar_counts(), node.broker()) else { continue };
        compared += counts.connections_closed;
        if counts.active_connections > 0 {
            return Err(format!("{} Pulsar connections are still open", counts.active_connections));
        }
        for topic in broker.loaded_topics() {
            if !loaded.insert(topic.name().to_string()) {
                return Err(format!("two brokers have {} loaded", topic.name()));
            }
            let stats = topic.stats().await;
            compared += 1 + stats.subscriptions.len() as u64;
            // Brokers keep their own producers to the topics of the transaction coordinators.
            let is_own = topic.name().namespace().tenant == "pulsar";
            if let Some(producer) = stats.publishers.first().filter(|_| !is_own) {
                return Err(format!(
                    "{} still has producer {}",
                    topic.name(),
                    producer.producer_name
                ));
            }
            let holds = |subscription: &&SubscriptionStats| !subscription.consumers.is_empty();
            if let Some(subscription) = stats.subscriptions.iter().find(holds) {
                return Err(format!("{}/{} still has a consumer", topic.name(), subscription.name));
            }
        }
    }
    Ok(compared)
}
