//! Limits and timeouts of the ledger client.

use std::time::Duration;

use super::{ENSEMBLE_MAX, WriterObserver};

use crate::settings;
use crate::settings::{HOUR, MILLISECOND, SECOND};

settings! {
    /// Limits and timeouts of the ledger client. All durations are measured by the node's monotonic
    /// clock.
    pub struct LedgerConfig {
        /// Maximum time to store an entry. After it the outcome of the entry is unknown and the
        /// ledger is closed.
        #[allowed(10 * MILLISECOND..=HOUR)]
        pub add_timeout: Duration = 10 * SECOND,
        /// Maximum time for a bookie to respond to a read.
        #[allowed(10 * MILLISECOND..=HOUR)]
        pub read_timeout: Duration = 5 * SECOND,
        /// Delay after which a read is also sent to another bookie.
        #[allowed(MILLISECOND..=HOUR)]
        pub speculative_read_delay: Duration = 500 * MILLISECOND,
        /// Maximum number of unconfirmed entries of a ledger; more are refused.
        #[allowed(1..=10_000_000)]
        pub pending_entries_max: usize = 50_000,
        /// Maximum size of unconfirmed entries of a ledger; more are refused.
        #[allowed(1 << 20..=64 << 30)]
        pub pending_bytes_max: usize = 128 << 20,
        /// Idle time after which a writer sends its last add confirmed to the ensemble without an
        /// entry.
        #[internal]
        pub explicit_last_add_confirmed_interval: Duration = 500 * MILLISECOND,
        /// Entries per read request of a recovery.
        #[internal]
        pub recovery_read_batch: u32 = 64,
        /// Minimum number of racks that the copies of an entry are on. With 1, copies are spread
        /// over racks as far as possible. With more, a copy is left out until a suitable bookie is
        /// available, and no ledger is created if an ack quorum would share too few racks.
        #[allowed(1..=ENSEMBLE_MAX)]
        pub racks_min: u32 = 1,
        /// The configured write quorum. A ledger with a higher one gets no vacancy unless the cluster
        /// has so many bookies, because nothing could fill it.
        #[internal]
        pub write_quorum: u32 = 3,
        /// Receives every confirmation of a writer.
        #[internal]
        pub observer: WriterObserver = WriterObserver::default(),
    }
}
