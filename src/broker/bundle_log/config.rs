//! The settings of the logs of bundles.

use std::time::Duration;

use crate::settings;
use crate::settings::{SECOND, TEN_YEARS};

settings! {
    /// Settings of the storage that topics share from format level 7 on.
    pub struct SharingConfig {
        /// From format level 7 on: entries or KiB a second from which a topic continues in a ledger of
        /// its own, instead of the log of its bundle.
        pub busy_topic_rate: u64 = 1000,
        /// From format level 7 on: time without clients after which a topic is unloaded until its next use.
        #[allowed(Duration::ZERO..=TEN_YEARS)]
        pub topic_sleep_time: Duration = 60 * SECOND,
        /// From format level 7 on: time for which the log of a bundle keeps a ledger that it no longer
        /// needs. An older backup of metadata may name deleted ones, and then cannot restore the bundle.
        #[allowed(SECOND..=TEN_YEARS)]
        pub bundle_ledger_keep_time: Duration = 900 * SECOND,
        /// From format level 7 on: topics above which a bundle is split. The halves are merged again when
        /// each has had at most a quarter of this and of `bundle_rate_max` for 20 `shedding_interval`s.
        #[allowed(1..)]
        pub bundle_topics_max: u64 = 20_000,
        /// From format level 7 on: messages or KiB a second, published and delivered, above which a
        /// bundle is split so that other brokers can take a part.
        #[allowed(1..)]
        pub bundle_rate_max: u64 = 100_000,
        /// Rounds with little load after which a bundle may be merged.
        #[internal]
        pub light_rounds: u32 = 20,
        /// Loaded topics of a broker above which those without clients are unloaded within seconds.
        #[internal]
        pub awake_topics_max: usize = 10_000,
        /// Weight of the changes after which a log continues in a new segment. A takeover reads them.
        #[internal]
        pub segment_weight: u64 = 32 << 20,
        /// Size up to which messages, and parts of a checkpoint, are put into one entry.
        #[internal]
        pub log_entry_bytes: usize = 48 << 10,
        /// Entries after which a virtual ledger ends.
        #[internal]
        pub virtual_entries_max: u64 = 1000,
        /// Size after which a virtual ledger ends.
        #[internal]
        pub virtual_bytes_max: u64 = 4 << 20,
        /// Runs in the table of a bundle, 16 bytes each. At the limit, topics get ledgers of their own.
        #[internal]
        pub table_runs_max: usize = 4_000_000,
    }
}

impl SharingConfig {
    /// Returns whether a topic that stored this much in `time` needs a ledger of its own.
    pub(in crate::broker) fn is_busy(&self, entries: u64, bytes: u64, time: Duration) -> bool {
        let stored = u128::from(entries.max(bytes / 1024));
        stored * 1000 >= u128::from(self.busy_topic_rate) * time.as_millis()
    }
}
