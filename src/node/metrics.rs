//! Metrics of the node's parts.

use std::sync::Arc;

use crate::bookie::Bookie;
use crate::broker::Broker;
use crate::connection::Connections;
use crate::ledger::LedgerClient;
use crate::ledger::repair::RepairStats;
use crate::metadata::ReplicatedMetadata;
use crate::telemetry::metrics;
use crate::telemetry::{MetricSource, Sample};
use crate::traces::Tracer;

pub(super) struct BookieMetrics(pub(super) Bookie);

impl MetricSource for BookieMetrics {
    fn samples(&self) -> Vec<Sample> {
        let stats = self.0.stats();
        let flag = |on: bool| f64::from(u8::from(on));
        let mut samples = vec![
            Sample::plain(&metrics::BOOKIE_ENTRIES, stats.entries_added as f64),
            Sample::plain(&metrics::BOOKIE_BYTES, stats.bytes_added as f64),
            Sample::plain(&metrics::BOOKIE_ENTRY_LOG_BYTES, stats.entry_log_bytes as f64),
            Sample::plain(&metrics::BOOKIE_FREE_BYTES, stats.free_bytes as f64),
            Sample::plain(&metrics::BOOKIE_READ_ONLY, flag(stats.read_only)),
            Sample::plain(&metrics::BOOKIE_DRAINING, flag(stats.draining)),
            Sample::plain(&metrics::BOOKIE_POISONED, flag(stats.poisoned.is_some())),
            Sample::plain(&metrics::BOOKIE_CORRUPT, stats.corrupt_found as f64),
            Sample::plain(&metrics::BOOKIE_READ_CACHE_HITS, stats.read_cache_hits as f64),
            Sample::plain(&metrics::BOOKIE_READ_CACHE_MISSES, stats.read_cache_misses as f64),
        ];
        for (journal, number) in stats.journals.iter().zip(1..) {
            for (metric, value) in [
                (&metrics::BOOKIE_JOURNAL_SYNCS, journal.syncs as f64),
                (&metrics::BOOKIE_JOURNAL_BYTES, journal.bytes as f64),
                (&metrics::BOOKIE_JOURNAL_KEPT_BYTES, journal.kept_bytes as f64),
            ] {
                // A single journal needs no label.
                let labels = match stats.journals.len() {
                    1 => Vec::new(),
                    _ => vec![("journal", number.to_string())],
                };
                samples.push(Sample { metric, labels, value });
            }
        }
        samples
    }
}

pub(super) struct RepairMetrics(pub(super) Arc<RepairStats>);

impl MetricSource for RepairMetrics {
    fn samples(&self) -> Vec<Sample> {
        let stats = &self.0;
        let auditor = f64::from(u8::from(stats.is_auditor()));
        vec![
            Sample::plain(&metrics::REPAIR_LEDGERS, stats.under_replicated() as f64),
            Sample::plain(&metrics::REPAIR_ENTRIES, stats.entries_copied() as f64),
            Sample::plain(&metrics::REPAIR_BYTES, stats.bytes_copied() as f64),
            Sample::plain(&metrics::REPAIR_PLACES, stats.places_repaired() as f64),
            Sample::plain(&metrics::REPAIR_FAILURES, stats.failures() as f64),
            Sample::plain(&metrics::REPAIR_AUDITOR, auditor),
        ]
    }
}

/// The broker's view of the cluster.
pub(super) struct AvailabilityMetrics(pub(super) Broker, pub(super) LedgerClient);

impl MetricSource for AvailabilityMetrics {
    fn samples(&self) -> Vec<Sample> {
        vec![
            Sample::plain(&metrics::BROKER_ISOLATED, f64::from(u8::from(self.0.is_isolated()))),
            Sample::plain(&metrics::BOOKIES_REACHABLE, self.1.bookie_counts().reachable.into()),
        ]
    }
}

/// The state of this node's member of the metadata group.
pub(super) struct MemberMetrics(pub(super) ReplicatedMetadata);

impl MetricSource for MemberMetrics {
    fn samples(&self) -> Vec<Sample> {
        let status = self.0.status();
        let leads = f64::from(u8::from(status.leader == Some(status.id)));
        vec![
            Sample::plain(&metrics::METADATA_LEADER, leads),
            Sample::plain(&metrics::METADATA_COMMITTED, status.commit as f64),
            Sample::plain(&metrics::METADATA_BYTES, status.store_bytes as f64),
            Sample::plain(&metrics::METADATA_BYTES_LIMIT, status.capacity.0 as f64),
        ]
    }
}

/// The counters of the Pulsar port.
pub(super) struct ConnectionMetrics(pub(super) Connections);

impl MetricSource for ConnectionMetrics {
    fn samples(&self) -> Vec<Sample> {
        let counts = self.0.read();
        vec![
            Sample::plain(&metrics::ACTIVE_CONNECTIONS, counts.active_connections as f64),
            Sample::plain(&metrics::CONNECTIONS_CREATED, counts.connections_created as f64),
            Sample::plain(&metrics::CONNECTIONS_CLOSED, counts.connections_closed as f64),
            Sample::plain(&metrics::CONNECTIONS_REFUSED, counts.connections_refused as f64),
            Sample::plain(&metrics::PROTOCOL_ERRORS, counts.protocol_errors as f64),
        ]
    }
}

/// The spans of traced messages.
pub(super) struct TraceMetrics(pub(super) Tracer);

impl MetricSource for TraceMetrics {
    fn samples(&self) -> Vec<Sample> {
        let (sent, dropped) = self.0.counts();
        vec![
            Sample::plain(&metrics::SPANS_SENT, sent as f64),
            Sample::plain(&metrics::SPANS_DROPPED, dropped as f64),
        ]
    }
}
