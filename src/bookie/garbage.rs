//! Finding ledgers that were deleted or have moved to other bookies. Data is removed only after a
//! definite answer from metadata.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use super::checkpointer::CheckpointerCommand;
use super::fence::{begin_burial, end_burial};
use super::ledger_state::LedgerState;
use super::shared::Shared;
use super::{BookieStep, LedgerDirectory, LedgerPresence};
use crate::domain::{EntryId, LedgerId};
use crate::reached;
use crate::runtime::MailboxSender;

/// The number of tombstones queued before waiting for them, so that they share journal groups.
const BURIED_AT_ONCE: usize = 256;

/// The pause between two collections while space is short.
const SHORT_PAUSE: Duration = Duration::from_secs(2);
const PAUSE_PER_LEDGER: Duration = Duration::from_micros(20);

/// Collects garbage every `garbage_interval`, and more often while space is short, until the bookie stops.
pub(super) async fn run(
    shared: Arc<Shared>,
    directory: Arc<dyn LedgerDirectory>,
    checkpointer: MailboxSender<CheckpointerCommand>,
) {
    let stop = shared.shutdown.signal();
    loop {
        tokio::select! {
            biased;
            () = stop.triggered() => return,
            () = shared.runtime.clock.sleep(shared.config.garbage_interval) => {}
            () = until_short(&shared) => {}
        }
        tokio::select! {
            biased;
            () = stop.triggered() => return,
            () = collect(&shared, directory.as_ref(), &checkpointer) => {}
        }
    }
}

/// Pauses until space is short. Each collection reads all ledger records, so a bookie with many ledgers
/// pauses longer.
async fn until_short(shared: &Shared) {
    let pause = SHORT_PAUSE + PAUSE_PER_LEDGER.saturating_mul(shared.ledgers.len() as u32);
    loop {
        shared.runtime.clock.sleep(pause).await;
        if shared.spaces.is_short() {
            return;
        }
    }
}

/// Looks up all ledgers in metadata, writes tombstones for deleted ledgers, drops the entries of
/// ledgers stored elsewhere and lets the checkpointer reclaim the space.
pub(super) async fn collect(
    shared: &Shared,
    directory: &dyn LedgerDirectory,
    checkpointer: &MailboxSender<CheckpointerCommand>,
) {
    let kept: Vec<Arc<LedgerState>> =
        shared.ledgers.all().into_iter().filter(|ledger| !ledger.info().deleted).collect();
    let ids: Vec<LedgerId> = kept.iter().map(|ledger| ledger.id).collect();
    let presences = directory.presences(&ids, shared.id).await;
    let (mut gone, mut being_dropped) = (Vec::new(), Vec::new());
    for (ledger, presence) in kept.into_iter().zip(presences) {
        match presence {
            LedgerPresence::Gone => gone.push(ledger),
            LedgerPresence::Elsewhere => {
                if drop_if_released(shared, &ledger, directory).await {
                    being_dropped.push(ledger.id);
                }
            }
            LedgerPresence::Exists | LedgerPresence::Unknown => {}
        }
    }
    if let Err(reason) = bury(shared, &gone).await {
        tracing::warn!(reason, "the tombstone of a deleted ledger could not be written");
    }
    let (done, completed) = oneshot::channel();
    if checkpointer.send(CheckpointerCommand::Collect(done)).await.is_ok() {
        let _ = completed.await;
    }
    for ledger in being_dropped {
        // If the checkpointer has not handled the ledger, the next round must ask for permission
        // again: from now on copies may be added.
        shared.gone().remove(&ledger);
        shared.being_dropped.remove(ledger);
    }
}

/// Writes tombstones for deleted ledgers. Stops at the first failure.
async fn bury(shared: &Shared, gone: &[Arc<LedgerState>]) -> Result<(), String> {
    for some in gone.chunks(BURIED_AT_ONCE) {
        reached!("bookie: ledger buried");
        some.iter().for_each(|ledger| shared.tell(BookieStep::Deletes(ledger.id)));
        shared.gone().extend(some.iter().map(|ledger| ledger.id));
        let buried: Vec<_> = some.iter().map(|ledger| begin_burial(shared, ledger)).collect();
        for buried in buried {
            end_burial(buried).await?;
        }
    }
    Ok(())
}

/// Returns whether the entries of a ledger stored elsewhere may be dropped. The order matters:
/// first the bookie stops accepting copies, then it asks for permission, which makes every client
/// that copied something to this bookie check again, and only then do the entries go. The fence and
/// the creator are kept forever.
async fn drop_if_released(
    shared: &Shared,
    ledger: &Arc<LedgerState>,
    directory: &dyn LedgerDirectory,
) -> bool {
    let is_stored = match shared.poison_on_error(shared.index.page(ledger.id, EntryId::FIRST)) {
        Ok(page) => page.first().is_some_and(|run| run.ledger == ledger.id),
        Err(_) => return false,
    };
    if !is_stored && !shared.cache.lock().holds(ledger.id) {
        return false;
    }
    {
        // The ledger's lock is held, so every add admitted earlier is already in the journal's
        // queue.
        let _info = ledger.info();
        shared.being_dropped.insert(ledger.id);
    }
    let released = directory.release(ledger.id, shared.id).await;
    if released {
        reached!("bookie: entries of a ledger kept elsewhere dropped");
        shared.tell(BookieStep::Deletes(ledger.id));
        shared.gone().insert(ledger.id);
    } else {
        shared.being_dropped.remove(ledger.id);
    }
    released
}
