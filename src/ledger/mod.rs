//! The ledger client: replicates append-only ledgers over bookies. One writer creates a ledger,
//! appends to it and closes it. If the writer is gone, another client fences, recovers and closes
//! the ledger. A closed ledger never changes, except for the bookies that hold it. The protocol and
//! its reasons are described in `docs/internals/ledger_protocol.md`.

mod bookie_client;
mod client;
mod config;
mod create;
mod ensemble;
mod error;
mod reader;
mod record;
mod records;
pub mod recovery;
mod remote_bookie;
pub mod repair;
mod reserve;
pub mod writer;

pub use bookie_client::{BookieClient, BookiePool};
pub use client::{BookieCounts, LedgerClient};
pub use config::LedgerConfig;
pub use error::{
    AppendRefused, CloseError, CreateError, DeleteError, LedgerReadError, RecoveryError, WriterEnd,
};
pub use reader::LedgerReader;
pub use record::{
    ClosedLedger, ENSEMBLE_MAX, Fragment, LedgerRecord, LedgerState, Quorum, QuorumError,
};
pub use records::{COOKIES_PREFIX, LEDGER_IDS};
pub use remote_bookie::{RemoteBookie, RemoteBookieConfig};
pub use writer::{Confirmation, FenceCheck, LedgerWriter, WriterEvents, WriterObserver};

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
