//! Production: tokio, and the sockets, files, clocks and entropy of the operating system. Only this
//! module may call them.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the door to the operating system: everything banned elsewhere is performed here"
)]

mod blocking;
mod child;
mod connection_owner;
mod disk;
mod file;
mod index;
mod network;
mod process;
mod service_manager;
mod system;

use std::sync::Arc;
use std::time::Duration;

use super::{Clock, Disk, Network, OrderedIndexFactory, Random, Reloads, Runtime, Tasks};

pub use child::{ChildProcess, ChildSignal, end_with_parent, free_port, free_ports, own_process};
pub use connection_owner::connection_owner;
pub use process::{ProcessSignals, ReloadSignal, run};
pub use service_manager::{ServiceState, notify_service_manager};

/// Returns the production indexes. An index whose opening makes no progress for `patience` fails to
/// open.
pub fn indexes(patience: Duration) -> OrderedIndexFactory {
    Arc::new(index::SledIndexes::new(patience))
}

/// Returns the production runtime. Must be called inside [`run`] or another multi-threaded tokio
/// runtime.
pub fn runtime() -> Runtime {
    Runtime {
        clock: Clock::new(Arc::new(system::SystemClock::new())),
        tasks: Tasks::new(Arc::new(system::TokioTasks)),
        network: Network::new(Arc::new(network::TcpNetwork)),
        disk: Disk::new(Arc::new(disk::FileSystem)),
        indexes: indexes(index::PATIENCE),
        random: Random::new(Arc::new(system::SystemRandom::new())),
        reloads: Reloads::default(),
    }
}
