//! All effects of Seawall. Other modules receive a [`Runtime`] for time, tasks, streams, files,
//! ordered indexes and randomness. `runtime/real` implements them on the operating system,
//! `runtime/sim` in a seeded simulation with the same guarantees.
//!
//! The traits document these guarantees and the conformance tests in `proptests/` check both
//! implementations. Rules for deterministic runs: no other source of time, randomness or ordering;
//! only `biased` selects; no iteration over maps with a random hasher; no I/O in `Drop`.

mod clock;
mod disk;
mod index;
#[cfg(test)]
pub(crate) mod interleaved;
mod lock;
mod mailbox;
mod network;
mod prefetch;
mod random;
mod refreshed;
mod reloads;
mod shutdown;
mod tasks;
mod watched;

pub mod real;
pub mod sim;

pub use clock::{Clock, ClockSource, Elapsed};
pub use disk::{
    CreateMode, DirectoryEntry, Disk, DiskDriver, DiskError, DiskErrorKind, DiskLock,
    DiskOperation, DiskResult, File, FileDriver, OpenMode,
};
pub use index::{
    IndexChange, IndexDriver, IndexError, IndexFactoryDriver, OrderedIndex, OrderedIndexFactory,
};
pub use lock::{AtomicUsize, Mutex, MutexGuard, RwLock};
pub use mailbox::{Mailbox, MailboxSender, mailbox};
pub use network::{
    Accepted, ByteStream, ByteStreamIo, Listener, ListenerDriver, Network, NetworkDriver, Parcel,
    ParcelStream, PeerCertificate, is_any_host, is_loopback,
};
pub use prefetch::{prefetch, prefetch_queue};
pub use random::{Random, RandomSource, mix};
pub use refreshed::{FILES_INTERVAL, Refreshed, ValueSource};
pub use reloads::Reloads;
pub use shutdown::{Shutdown, ShutdownSignal};
pub use tasks::{Task, TaskCancelled, TaskDriver, Tasks};
pub use watched::Watched;

/// The handles to a node's effects. Cheap to clone.
#[derive(Clone)]
pub struct Runtime {
    pub clock: Clock,
    pub tasks: Tasks,
    pub network: Network,
    pub disk: Disk,
    pub indexes: OrderedIndexFactory,
    pub random: Random,
    pub reloads: Reloads,
}
