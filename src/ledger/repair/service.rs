//! The tasks of repair on one node.

use std::sync::Arc;
use std::time::Duration;

use super::auditor::Auditor;
use super::ledger_repair::Environment;
use super::replicator::Replicator;
use super::{BookieStatuses, Markers, RepairConfig, RepairStats};
use crate::ledger::records::Records;
use crate::ledger::{BookiePool, LedgerClient, LedgerConfig};
use crate::metadata::Metadata;
use crate::runtime::{Runtime, ShutdownSignal};

/// The dependencies of [`RepairService`].
pub struct RepairParts {
    pub runtime: Runtime,
    pub metadata: Metadata,
    /// The node's ledger client. Repair uses it to recover open ledgers.
    pub ledgers: LedgerClient,
    pub bookies: Arc<dyn BookiePool>,
    pub statuses: Arc<dyn BookieStatuses>,
    pub ledger_config: LedgerConfig,
    pub config: RepairConfig,
    /// This node's name in locks and logs.
    pub holder: String,
}

/// A node's part in repair: a candidate for auditor and a replicator.
pub struct RepairService {
    stats: Arc<RepairStats>,
}

impl RepairService {
    /// Runs both tasks until `stop`.
    pub fn start(parts: RepairParts, stop: &ShutdownSignal) -> Self {
        let stats = Arc::new(RepairStats::default());
        let environment = Arc::new(Environment {
            records: Records::new(parts.metadata.clone()),
            random: parts.runtime.random.fork("repair"),
            runtime: parts.runtime,
            metadata: parts.metadata,
            ledgers: parts.ledgers,
            bookies: parts.bookies,
            statuses: parts.statuses,
            ledger_config: parts.ledger_config,
            config: parts.config,
            stats: Arc::clone(&stats),
            holder: parts.holder,
        });
        let (tasks, audited, stopped) =
            (&environment.runtime.tasks, Arc::clone(&environment), stop.clone());
        tasks.detach("auditor", async move {
            tokio::select! {
                biased;
                () = stopped.triggered() => {}
                () = Auditor::new(&audited).run() => {}
            }
        });
        let (repaired, stopped) = (Arc::clone(&environment), stop.clone());
        tasks.detach("replicator", async move {
            tokio::select! {
                biased;
                () = stopped.triggered() => {}
                () = Replicator::new(&repaired).run() => {}
            }
        });
        Self { stats }
    }

    /// Only counts marked ledgers, for the metrics of a node without a bookie.
    pub fn watch(
        runtime: &Runtime,
        metadata: Metadata,
        interval: Duration,
        stop: &ShutdownSignal,
    ) -> Self {
        let stats = Arc::new(RepairStats::default());
        let (counted, clock, stop) = (Arc::clone(&stats), runtime.clock.clone(), stop.clone());
        let markers = Markers::new(metadata);
        runtime.tasks.detach("repair watch", async move {
            loop {
                tokio::select! {
                    biased;
                    () = stop.triggered() => return,
                    () = clock.sleep(interval) => {}
                }
                if let Ok(marked) = markers.list().await {
                    counted.set_under_replicated(marked.len());
                }
            }
        });
        Self { stats }
    }

    pub fn stats(&self) -> Arc<RepairStats> {
        Arc::clone(&self.stats)
    }
}
