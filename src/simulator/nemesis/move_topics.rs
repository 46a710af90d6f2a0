//! Topics that change their broker at an operator's request: unload, release of a bundle, or
//! orderly stop of a broker.

use super::Nemesis;
use crate::broker::{Broker, Topic};
use crate::reached;
use crate::runtime::Shutdown;
use crate::simulator::cluster::Cluster;

impl Nemesis {
    pub(super) fn move_topics(&mut self, cluster: &Cluster) {
        let brokers: Vec<_> = cluster.nodes.iter().filter(|node| node.roles.broker).collect();
        let chosen = self.below(brokers.len() as u64) as usize;
        let what = self.below(4);
        let which = self.below(16) as usize;
        let Some(node) = brokers.get(chosen) else { return };
        let serving = node.serving();
        let Some(broker) = serving.as_ref().and_then(|node| node.broker().cloned()) else { return };
        if what == 0 {
            if node.machine.admit_operation(0) {
                node.stop_in_order();
            }
            return;
        }
        let topics = broker.loaded_topics();
        if topics.is_empty() || !node.machine.admit_operation(what) {
            return;
        }
        let topic = topics[which % topics.len()].clone();
        let asked = Shutdown::new();
        // Clients that were redirected make all brokers claim the bundle at once.
        for rival in brokers.iter().filter(|_| what == 3) {
            let Some(broker) = rival.serving().and_then(|node| node.broker().cloned()) else {
                continue;
            };
            let (name, asked) = (topic.name().clone(), asked.signal());
            rival.machine.spawn("redirected client", async move {
                asked.triggered().await;
                broker.locate(&name, true).await.is_ok()
            });
        }
        node.machine.spawn("operator", async move {
            ask(broker, topic, what == 1).await;
            asked.trigger();
        });
    }
}

async fn ask(broker: Broker, topic: Topic, only_unload: bool) {
    if only_unload {
        topic.unload().await;
        return;
    }
    // If the broker cannot determine the bundle now, skip this fault.
    let Ok(bundle) = broker.bundle_of(topic.name()).await else { return };
    if broker.release(&bundle).await.is_ok() {
        reached!("nemesis: a bundle was given up");
    }
}
