//! Reports damage that a bookie found on its own disks to repair.

use std::sync::Arc;

use crate::bookie::Bookie;
use crate::ledger::repair::{Flaw, FlawKind, Markers, RepairConfig};
use crate::metadata::Metadata;
use crate::reached;
use crate::runtime::{Runtime, Shutdown};

/// Polls the bookie for damaged ledgers and marks them for repair, until the stop.
pub(super) fn tell_damage(
    runtime: &Runtime,
    metadata: &Metadata,
    bookie: &Bookie,
    config: &RepairConfig,
    stop: &Shutdown,
) {
    let (stop, clock, interval) =
        (stop.signal(), runtime.clock.clone(), config.replicator_interval);
    let (markers, bookie) = (Markers::new(Arc::clone(metadata)), bookie.clone());
    let telling = async move {
        loop {
            clock.sleep(interval).await;
            for ledger in bookie.take_damaged() {
                let flaw = Flaw { bookie: bookie.id(), kind: FlawKind::Corrupt };
                reached!("registry: a bookie's damage was told");
                // If the marker cannot be written, the scrubber finds the damage again.
                if let Err(error) = markers.note(ledger, &[flaw]).await {
                    tracing::info!(%ledger, %error, "cannot mark a damaged ledger");
                }
            }
        }
    };
    runtime.tasks.detach("bookie damage", async move {
        tokio::select! {
            biased;
            () = stop.triggered() => {}
            () = telling => {}
        }
    });
}
