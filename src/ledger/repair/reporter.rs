//! Marks ledgers for repair on behalf of writers and recoveries, which know when a copy is left out
//! and must not wait for metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use super::marker::{Flaw, FlawKind, Markers};
use crate::domain::{BookieId, EntryId, LedgerId};
use crate::metadata::Metadata;
use crate::runtime::{Clock, Runtime, Watched};

/// Ledgers that wait for their marker. Further ones are left to the auditor's periodic check.
const PENDING_MAX: usize = 1_000_000;
/// Markers written concurrently.
const WRITES_MAX: usize = 16;
/// Pause after a marker could not be written.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

struct Report {
    flaws: BTreeSet<Flaw>,
    /// The lowest entry that lacks a copy.
    first: EntryId,
}

/// The queue of markers to write. Reports about one ledger are merged.
#[derive(Default)]
pub(in crate::ledger) struct Reporter {
    pending: Watched<BTreeMap<LedgerId, Report>>,
}

impl Reporter {
    /// Starts the task, which runs until the node stops.
    pub(in crate::ledger) fn start(runtime: &Runtime, metadata: Metadata) -> Arc<Self> {
        let reporter = Arc::new(Self::default());
        let (running, clock) = (Arc::clone(&reporter), runtime.clock.clone());
        let markers = Markers::new(metadata);
        runtime.tasks.detach("repair reporter", async move { running.run(&markers, &clock).await });
        reporter
    }

    /// Reports that a bookie or a vacancy lacks committed entries, none of them before `first`.
    pub(in crate::ledger) fn report(&self, ledger: LedgerId, bookie: BookieId, first: EntryId) {
        let kind = if bookie.is_vacancy() { FlawKind::Vacant } else { FlawKind::Absent };
        self.add(ledger, Report { flaws: BTreeSet::from([Flaw { bookie, kind }]), first });
    }

    fn add(&self, ledger: LedgerId, report: Report) {
        self.pending.update(|pending| {
            if let Some(known) = pending.get_mut(&ledger) {
                known.flaws.extend(report.flaws);
                known.first = known.first.min(report.first);
            } else if pending.len() < PENDING_MAX {
                pending.insert(ledger, report);
            }
        });
    }

    async fn run(&self, markers: &Markers, clock: &Clock) {
        loop {
            let take = |pending: &mut BTreeMap<LedgerId, Report>| {
                let taken: Vec<_> =
                    std::iter::from_fn(|| pending.pop_first()).take(WRITES_MAX).collect();
                (!taken.is_empty()).then_some(taken)
            };
            let reports = self.pending.wait_until(take).await;
            let writes = reports.into_iter().map(|(ledger, report)| async move {
                let flaws: Vec<Flaw> = report.flaws.iter().copied().collect();
                let written = markers.note_from(ledger, &flaws, report.first).await;
                if let Err(error) = &written {
                    tracing::debug!(%ledger, %error, "cannot mark a ledger for repair; will retry");
                    self.add(ledger, report);
                }
                written.is_ok()
            });
            if join_all(writes).await.contains(&false) {
                clock.sleep(RETRY_PAUSE).await;
            }
        }
    }
}
