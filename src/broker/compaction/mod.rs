//! Compaction: a ledger with the newest message of each key, for consumers that read compacted.
//!
//! Runs at the topic's owner in two passes over the log. The first notes the newest message of each
//! key, the second copies these messages. Only keys and positions are held in memory. The topic's
//! record names the result once it is complete; until then nothing changes for readers.

mod cleaner;
mod cleanup;
mod compactor;
mod contents;
mod newest;
mod pace;
mod records;
mod selection;

pub(in crate::broker) use cleanup::Cleanup;
pub(in crate::broker) use compactor::Compactor;
pub use compactor::{CompactionState, CompactionStats};
