//! Bundles that an operator splits or merges, through any broker.

use super::Nemesis;
use crate::broker::{Broker, BrokerError, Reshape};
use crate::domain::NamespaceName;
use crate::reached;
use crate::simulator::cluster::Cluster;

impl Nemesis {
    pub(super) fn reshape(&mut self, cluster: &Cluster) {
        let brokers: Vec<_> = cluster.nodes.iter().filter(|node| node.roles.broker).collect();
        let chosen = self.below(brokers.len() as u64) as usize;
        let (first, parts) = (self.below(16) as usize, self.below(3) as u32 + 1);
        let Some(node) = brokers.get(chosen) else { return };
        let Some(broker) = node.serving().and_then(|node| node.broker().cloned()) else { return };
        if node.machine.admit_operation(4) {
            node.machine.spawn("operator", async move { ask(&broker, first, parts).await.is_ok() });
        }
    }
}

/// Splits a bundle into `parts`, or merges it with the next one if that is 1. Tries the bundles in turn
/// from `first` on, because heirs are refused until they are settled.
async fn ask(broker: &Broker, first: usize, parts: u32) -> Result<(), BrokerError> {
    let mut bundles = broker.bundles(&NamespaceName::public_default()).await?;
    let count = bundles.len();
    bundles.rotate_left(first % count);
    for bundle in bundles {
        let (lower, upper) = bundle.bounds();
        let at = (1..parts).map(|part| lower + (upper - lower) / parts * part).collect();
        let reshape = match parts {
            1 => Reshape::Merge(bundle),
            _ => Reshape::Split { bundle, at, is_automatic: first.is_multiple_of(2) },
        };
        if broker.reshape(&reshape).await.is_ok() {
            reached!("nemesis: bundles were split or merged");
            break;
        }
    }
    Ok(())
}
