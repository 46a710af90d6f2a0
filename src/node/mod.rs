//! Starts and stops the parts of a node in order, the same for production and simulation, and
//! reports when the node can no longer serve.

mod bookie_admin;
pub mod bookie_registry;
mod broker_part;
mod config;
mod config_check;
mod damage;
mod error;
mod failing;
mod group_admin;
mod health;
mod kafka_port;
mod metrics;
mod own_metadata;
mod restart;
mod startup;
#[cfg(test)]
mod threads;

use std::sync::Arc;

pub use config::{Endpoint, MetadataConfig, NodeConfig, ReplicationConfig, Roles};
pub use error::NodeError;

use crate::bookie::Bookie;
use crate::broker::Broker;
use crate::connection::tls::TlsServer;
use crate::connection::{ConnectionCounts, ReceiveBudget};
use crate::frontend::admin::AdminFrontend;
use crate::ledger::LedgerClient;
use crate::ledger::repair::{RepairService, RepairStats};
use crate::metadata::{Metadata, ReplicatedMetadata};
use crate::runtime::{DiskLock, Runtime, Shutdown, Task};

use bookie_registry::BookieRegistration;
use broker_part::BrokerPart;
use failing::Failing;
use health::NodeHealth;

pub struct Node {
    metadata: Metadata,
    member: Option<ReplicatedMetadata>,
    bookie: Option<Bookie>,
    registration: Option<BookieRegistration>,
    broker: Option<BrokerPart>,
    repair: Option<RepairService>,
    rpc_address: Option<String>,
    rpc_server: Option<Task<()>>,
    admin: AdminFrontend,
    health: Arc<NodeHealth>,
    /// The memory for unfinished requests of all front ends.
    budget: ReceiveBudget,
    tls: Option<Arc<TlsServer>>,
    stop: Shutdown,
    _folder: Box<dyn DiskLock>,
}

impl Node {
    /// Starts the roles in order: metadata, bookie, broker, front ends. Waits without limit for
    /// metadata and for enough bookies.
    pub async fn start(runtime: Runtime, config: NodeConfig) -> Result<Self, NodeError> {
        startup::start(runtime, config).await
    }

    /// Returns `host:port` of the Pulsar port as bound.
    pub fn pulsar_address(&self) -> Option<&str> {
        self.broker.as_ref().map(|part| part.pulsar.local_address())
    }

    /// Returns `host:port` of the HTTP port as bound.
    pub fn http_address(&self) -> &str {
        self.admin.local_address()
    }

    /// Returns `host:port` of the public gRPC port as bound.
    pub fn grpc_address(&self) -> Option<&str> {
        self.broker.as_ref().map(|part| part.grpc.local_address())
    }

    /// Returns `host:port` of the Kafka port as bound.
    pub fn kafka_address(&self) -> Option<&str> {
        Some(self.broker.as_ref()?.kafka.as_ref()?.local_address())
    }

    /// Returns `host:port` of the node-to-node port as bound.
    pub fn rpc_address(&self) -> Option<&str> {
        self.rpc_address.as_deref()
    }

    /// Returns the metadata client used by this node.
    pub fn metadata(&self) -> Metadata {
        Arc::clone(&self.metadata)
    }

    /// Returns this node's member of the metadata group, if the node has the metadata role.
    pub fn metadata_member(&self) -> Option<&ReplicatedMetadata> {
        self.member.as_ref()
    }

    pub fn bookie(&self) -> Option<&Bookie> {
        self.bookie.as_ref()
    }

    /// Returns the statistics of repair on this node, if it takes part in it.
    pub fn repair(&self) -> Option<Arc<RepairStats>> {
        self.repair.as_ref().map(RepairService::stats)
    }

    pub fn broker(&self) -> Option<&Broker> {
        self.broker.as_ref().map(|part| &part.broker)
    }

    /// Returns the connection counts of the Pulsar port, if the node is a broker.
    pub fn pulsar_counts(&self) -> Option<ConnectionCounts> {
        self.broker.as_ref().map(|part| part.pulsar.connections().read())
    }

    /// Returns the broker's ledger client, if the node is a broker.
    pub fn ledgers(&self) -> Option<&LedgerClient> {
        self.broker.as_ref().map(|part| &part.ledgers)
    }

    /// Completes with the reason when the node can no longer serve because its journal or its
    /// metadata is poisoned. It must be restarted then, and acknowledges nothing until it is.
    pub async fn failed(&self) -> String {
        let reason = self.failing().reason().await;
        self.health.not_ready(&reason);
        reason
    }

    fn failing(&self) -> Failing {
        let broker = self.broker.as_ref().map(|part| part.broker.clone());
        Failing { metadata: self.member.clone(), bookie: self.bookie.clone(), broker }
    }

    /// Stops in order: clients are asked to look up their topics again, then topics, bookie and
    /// metadata are closed.
    pub async fn stop(self) {
        self.health.not_ready("stopping");
        // First, so that no election delays the brokers that take over the topics.
        if let Some(member) = &self.member {
            member.hand_over().await;
        }
        if let Some(part) = self.broker {
            part.stop().await;
        }
        self.admin.stop();
        self.stop.trigger();
        if let Some(registration) = self.registration {
            registration.ended().await;
        }
        if let Some(server) = self.rpc_server {
            // A cancelled task has ended, too.
            let _ = server.await;
        }
        if let Some(bookie) = self.bookie {
            bookie.stop().await;
        }
        if let Some(member) = self.member {
            member.stop().await;
        }
    }
}
