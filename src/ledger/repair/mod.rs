//! Automatic re-replication. An elected auditor finds ledgers with missing, leaving or damaged
//! copies and marks them, as do writers and recoveries that leave out a copy; a replicator on every
//! bookie's node repairs marked ledgers. Repair never decides which entries are committed: it copies
//! confirmed entries and changes only the bookies that hold them.

mod auditor;
mod config;
mod copy;
mod drain;
mod ledger_repair;
mod lock;
mod marker;
mod plan;
mod replicator;
mod reporter;
mod service;
mod session;
mod stats;

pub use auditor::{AuditMachine, AuditWork};
pub use config::RepairConfig;
pub use copy::{CopyCount, CopyEffect, CopyFailure, CopyMachine, CopyOrder, Pacer};
pub use drain::{DrainRecord, DrainState, Drains, names_bookie};
pub use lock::RepairProgress;
pub use marker::{Flaw, FlawKind, Markers, RepairMarker};
pub use plan::{BookieStatus, BookieStatuses, RepairAction, RepairPlan, RepairTask, plan};
pub(super) use reporter::Reporter;
pub use service::{RepairParts, RepairService};
pub use stats::RepairStats;
