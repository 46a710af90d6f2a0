//! A bookie: stores entries of ledgers and does not interpret them. An acknowledged entry is on
//! synced storage and survives any crash that leaves the disks intact.
//! `docs/internals/data_files.md` describes the files and the reasons for the order of writes.

mod add;
mod checkpointer;
mod config;
mod cookie;
mod fence;
mod garbage;
pub mod inspect;
mod journal;
mod kept_files;
mod ledger_state;
mod observer;
mod read;
mod read_back;
mod read_cache;
mod read_pace;
mod reclaim;
mod record;
mod scrub;
mod server;
mod service;
mod shared;
mod space;
mod start;
mod storage;
mod wait;
mod write_cache;

#[cfg(test)]
mod tests;

pub use config::{BookieConfig, JOURNAL_DIRECTORIES_MAX, LEDGER_DIRECTORIES_MAX};
pub use observer::{BookieObserver, BookieStep};
pub use server::{BookieServer, BookieService, READ_BYTES_MAX, STREAM_BYTES_MAX};
pub use service::{
    Bookie, BookieStartError, BookieStats, JournalStats, LedgerDirectory, LedgerPresence,
};
