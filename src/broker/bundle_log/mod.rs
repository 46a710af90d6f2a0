//! The log of a bundle: the records and the state of all its topics, and the messages of the quiet ones
//! (`docs/internals/storage_design.md`). Its ledgers are called segments.

mod audit;
mod backlog_reads;
mod checkpoint;
mod config;
mod driver;
mod format;
mod garbage;
mod inherit;
mod log;
mod pipeline;
mod read;
mod read_queue;
mod record;
mod rows;
mod runs;
mod segment;
mod share;
mod table;
mod takeover;
#[cfg(test)]
mod tests;
mod virtual_ledger;
mod wakefulness;

pub use config::SharingConfig;
pub(super) use format::SleepNote;
pub(super) use log::BundleLog;
pub use record::{LOGS_PREFIX, LogRecord};
pub(super) use record::{has_log, last_generation, log_records};
pub use rows::SleepingTopics;
pub(super) use segment::Services;
pub(super) use share::Share;
pub(super) use table::TopicSummary;
pub(super) use takeover::Takeover;
pub(super) use virtual_ledger::VirtualWriter;
pub(super) use wakefulness::Activity;
