//! Configuration of a bookie.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::BookieObserver;
use crate::domain::{Formats, Rack};
use crate::settings;
use crate::settings::{HOUR, MILLISECOND, SECOND, TEN_YEARS};

settings! {
    /// The directories and limits of a bookie.
    pub struct BookieConfig {
        /// Directory of the journal, ideally on a disk of its own. Default: `journal` in the data
        /// folder.
        pub journal_directory: PathBuf = PathBuf::new(),
        /// Directories of several journals, each on a disk of its own, instead of
        /// `journal_directory`. At most 16. A directory must keep its place in the list
        /// (docs/operating/standalone.md, "Several disks").
        pub journal_directories: Vec<PathBuf> = Vec::new(),
        /// Directory of entry logs and index. Default: `ledgers` in the data folder.
        pub ledger_directory: PathBuf = PathBuf::new(),
        /// Directories for entry logs, each on a disk of its own, instead of `ledger_directory`. At
        /// most 16. A directory must keep its place in the list.
        pub ledger_directories: Vec<PathBuf> = Vec::new(),
        /// The journal directories after the first one, in the order of the configuration.
        #[internal]
        pub more_journal_directories: Vec<PathBuf> = Vec::new(),
        /// The ledger directories after the first one, in the order of the configuration.
        #[internal]
        pub more_ledger_directories: Vec<PathBuf> = Vec::new(),
        /// Fault domain of this bookie, such as a rack or zone. Copies of an entry are spread over
        /// racks.
        pub rack: Rack = Rack::default(),
        /// Size of a journal file. Files are allocated in advance and reused.
        #[allowed(1 << 20..=16 << 30)]
        pub journal_file_bytes: u64 = 32 << 20,
        /// Size at which a group of journal records is closed and synced.
        #[allowed(4 << 10..=64 << 20)]
        pub journal_group_bytes: usize = 512 << 10,
        /// The idle time after which an empty group follows the last one. It proves that the last
        /// group was synced, so that later damage to it cannot be mistaken for a torn end.
        #[internal]
        pub journal_marker_delay: Duration = 100 * MILLISECOND,
        /// Maximum size of the entries that wait for one journal. Further ones are refused, and
        /// writers use other bookies.
        #[allowed(1 << 20..=64 << 30)]
        pub journal_queue_bytes: usize = 64 << 20,
        /// Time for which the entries of busy ledgers stay in the journal's files. Only those that
        /// still exist afterwards are written a second time, to the entry log.
        #[allowed(SECOND..=TEN_YEARS)]
        pub journal_keep_time: Duration = 600 * SECOND,
        /// Disk space of each journal for such files; at most half of the free space is used.
        /// Beyond it, and with 0, entries are copied to the entry log at once.
        pub journal_keep_bytes: u64 = 8 << 30,
        /// A ledger is busy if one read of the journal returns at least so much of it on average.
        #[internal]
        pub journal_run_bytes_min: u64 = 64 << 10,
        /// Size of each half of the write cache. A full half starts a checkpoint.
        #[allowed(1 << 20..=64 << 30)]
        pub write_cache_bytes: usize = 64 << 20,
        /// Memory for entries that are read ahead of sequential readers; 0 disables reading ahead.
        #[allowed(0..=64 << 30)]
        pub read_cache_bytes: usize = 32 << 20,
        /// Size of the steps in which a large read from the disk proceeds while entries are being
        /// written. It pauses between them, so that consumers of an old backlog do not delay
        /// producers. Larger steps let consumers catch up sooner; 0 disables the pauses.
        #[allowed(0..=64 << 30)]
        pub read_step_bytes: u64 = 128 << 10,
        /// Maximum time between two checkpoints, which empty the write cache.
        #[allowed(10 * MILLISECOND..=HOUR)]
        pub checkpoint_interval: Duration = 5 * SECOND,
        /// Size at which an entry log is closed and a new one is started.
        #[allowed(1 << 20..=64 << 30)]
        pub entry_log_bytes: u64 = 512 << 20,
        /// Free disk space below which the bookie becomes read-only. It is the reserve for cursors, recovery
        /// and deletions (docs/operating/full_stores.md).
        pub free_space_low_bytes: u64 = 256 << 20,
        /// Interval at which deleted ledgers are looked up and their disk space is reclaimed. A bookie
        /// that is nearly full does it every few seconds.
        #[allowed(100 * MILLISECOND..=TEN_YEARS)]
        pub garbage_interval: Duration = 60 * SECOND,
        /// Rate at which stored entries are checked for damage, in bytes per second; 0 disables the
        /// check.
        pub scrub_bytes_per_second: u64 = 4 << 20,
        /// The format levels that are written and understood.
        #[internal]
        pub formats: Formats = Formats::default(),
        /// Receives everything that the bookie confirms.
        #[internal]
        pub observer: BookieObserver = BookieObserver::default(),
    }
}

pub const JOURNAL_DIRECTORIES_MAX: usize = 16;
pub const LEDGER_DIRECTORIES_MAX: usize = 16;

impl BookieConfig {
    /// Returns all journal directories, in the order of the configuration.
    pub fn journal_directories(&self) -> Vec<PathBuf> {
        std::iter::once(&self.journal_directory)
            .chain(&self.more_journal_directories)
            .cloned()
            .collect()
    }

    /// Returns the directory of the index of entries.
    pub fn index_directory(&self) -> PathBuf {
        self.ledger_directory.join("index")
    }

    /// Returns all directories with entry logs, in the order of the configuration.
    pub fn ledger_directories(&self) -> Vec<PathBuf> {
        std::iter::once(&self.ledger_directory)
            .chain(&self.more_ledger_directories)
            .cloned()
            .collect()
    }

    /// Returns the defaults, with all directories in one data folder.
    pub fn below(data: &Path) -> Self {
        let mut config = Self::default();
        config.resolve_directories(data);
        config
    }

    /// Puts directories that are not configured into the data folder, and splits lists of
    /// directories into the first one and the others. Has no further effect if called again.
    pub fn resolve_directories(&mut self, data: &Path) {
        for (list, first, more, default) in [
            (
                &mut self.journal_directories,
                &mut self.journal_directory,
                &mut self.more_journal_directories,
                "journal",
            ),
            (
                &mut self.ledger_directories,
                &mut self.ledger_directory,
                &mut self.more_ledger_directories,
                "ledgers",
            ),
        ] {
            if !list.is_empty() {
                *first = list.remove(0);
                *more = std::mem::take(list);
            }
            if first.as_os_str().is_empty() {
                *first = data.join(default);
            }
        }
    }
}
