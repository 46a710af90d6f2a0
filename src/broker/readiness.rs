//! The broker's ability to serve, for health checks and front ends.

use super::ownership::{BrokerAddresses, Leader, Unavailable};
use super::service::Broker;

impl Broker {
    /// Returns the reason this broker is not ready, if there is one. Contacts nobody.
    pub fn check_available(&self) -> Result<(), Unavailable> {
        self.ownership.check_available()
    }

    /// Counts the topics that cannot store messages at present, for example because disks are full.
    pub fn topics_without_storage(&self) -> usize {
        self.served.outages()
    }

    /// Returns whether this broker is cut off from the cluster. It then has no topics, and answers
    /// lookups with a retriable error.
    pub fn is_isolated(&self) -> bool {
        self.ownership.is_isolated()
    }

    /// Completes when [`Self::is_isolated`] has this value.
    pub async fn wait_for_isolation(&self, is_isolated: bool) {
        self.ownership.wait_for_isolation(is_isolated).await;
    }

    /// Returns the node ids and addresses of the other brokers, as last known. Contacts nobody.
    pub fn known_peers(&self) -> Vec<(i32, BrokerAddresses)> {
        let peers = self.ownership.known_peers().into_iter();
        peers.map(|(start, addresses)| (Leader::narrow(start.0), addresses)).collect()
    }
}
