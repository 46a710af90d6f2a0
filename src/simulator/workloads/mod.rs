//! Client behaviour in a run, through the real Pulsar front end and the metadata service. Workloads
//! only act and record; checkers judge. They run on any runtime: simulated, or real in `chaos`.

mod consume;
mod damage;
mod drain;
mod features;
mod guests;
mod join;
pub(super) mod kafka;
mod ledgers;
mod maintenance;
mod publish;
mod quiet_topics;
mod registers;
mod requests;
mod rewind;
mod session;
mod streams;
mod tables;
mod transfers;
mod unreliable_bookies;

pub use consume::{ConsumerRole, consume, receive_unacknowledged};
pub use damage::damage;
pub use drain::{read_whole_log, setup_topic};
pub use features::{
    FEATURE_CLIENTS, create_features, finish_features, use_feature, watch_topic_list,
};
pub use guests::{TOKEN_KEY, access_for_guests, change_permission, revoke_tokens, visit};
pub use join::{JOINERS, join};
pub use kafka::{KAFKA_CLIENTS, KafkaClient, KafkaStep};
pub use ledgers::use_ledgers;
pub use maintenance::maintain;
pub use publish::{check_writable, publish, publish_one};
pub use quiet_topics::{read_quiet_topic, visit_quiet_topic};
pub use registers::{read_registers, use_registers, watch_registers};
pub(super) use requests::{administer, ask, call_admin, connect, receive};
pub use rewind::rewind;
pub use session::{
    Received, SendOutcome, SessionError, WorkloadClient, WorkloadConsumer, WorkloadProducer,
    property,
};
pub use streams::{read_stream, write_stream};
pub use tables::{TABLE, read_table, write_table};
pub use transfers::{create_transfers, feed_transfers, read_transfers, transfer, watch_transfers};

use std::sync::Arc;

use super::history::{HistoryClock, SharedHistory};
use super::plan::Plan;
pub use super::run_spec::Workload;
use crate::runtime::{Runtime, ShutdownSignal};

/// Context of a workload.
#[derive(Clone)]
pub struct WorkloadContext {
    /// Runtime of the client machine.
    pub runtime: Runtime,
    /// Addresses of the brokers' Pulsar ports, `host:port`, separated by commas.
    pub broker: String,
    /// Node-to-node addresses of the nodes with the metadata role.
    pub metadata_addresses: Vec<String>,
    /// Addresses of the brokers' gRPC ports.
    pub stream_addresses: Vec<String>,
    pub history: SharedHistory,
    pub plan: Arc<Plan>,
    /// The clock that stamps all events of the history.
    pub clock: HistoryClock,
    /// Ends the workload.
    pub stop: ShutdownSignal,
}

/// A subscription that never acknowledges, so that nothing is trimmed and the whole log can be
/// read. Topics with trimming do not have it.
pub const KEEPER: &str = "keeper";

impl WorkloadContext {
    /// Returns the history's current time in nanoseconds.
    pub fn stamp(&self) -> u64 {
        u64::try_from(self.clock.now().as_nanos()).unwrap_or(u64::MAX)
    }
}
