//! Ledgers that were deleted between a backup of metadata and its restore: the topic's record lists them
//! again, and nothing can read them.

use futures_util::{StreamExt, stream};

use super::chain::ChainLedger;
use super::error::ManagedLedgerError;
use super::shared::{BrokerContext, Shared};
use crate::domain::LedgerId;
use crate::ledger::LEDGER_IDS;
use crate::metadata::{MetadataError, RestoreRecord};
use crate::reached;

/// Ledgers of a topic about which bookies are asked at the same time.
const CHECKS_MAX: usize = 32;

/// Returns whether a ledger is older than the last restore, and was deleted.
async fn is_deleted(context: &BrokerContext, ledger: LedgerId) -> Result<bool, MetadataError> {
    let restored = context.restored.get_or_try_init(|| RestoreRecord::load(&context.metadata));
    let is_older = |restored: &RestoreRecord| restored.covers(LEDGER_IDS, ledger.counted());
    // The log of a bundle deletes a virtual ledger in the change that unlists it.
    if ledger.is_virtual() || !restored.await?.as_ref().is_some_and(is_older) {
        return Ok(false);
    }
    context.ledgers.is_deleted(ledger).await
}

/// Closes the topic if a ledger that it could not read turns out to be deleted, so that the next load drops
/// it. The bookies that know of the deletion may have been away at the last load.
pub(super) async fn close_if_deleted(shared: &Shared, ledger: LedgerId) {
    if is_deleted(&shared.context, ledger).await == Ok(true)
        && shared.chain.lock().get(ledger).is_some()
    {
        shared.record.lost(format!("ledger {ledger} was deleted before metadata was restored"));
    }
}

/// Drops the newest deleted ledger and all before it. Trimming deletes from the front, but each bookie collects
/// garbage at its own time, so older ledgers may still exist. The last one stays as an empty ledger, because
/// the numbers of later entries follow from it.
pub(super) async fn drop_deleted(
    context: &BrokerContext,
    ledgers: &mut Vec<ChainLedger>,
) -> Result<(), ManagedLedgerError> {
    // A rollover deletes a ledger that has stayed empty, which says nothing about those before it.
    if let Some(last) = ledgers.last_mut().filter(|last| !last.closed && last.entries == 0) {
        last.closed = is_deleted(context, last.id).await?;
    }
    let mut newest_first = Vec::new();
    for (place, ledger) in ledgers.iter().enumerate().rev() {
        if ledger.entries > 0 {
            newest_first.push((place, ledger.id));
        }
    }
    let check = |(place, id)| async move { (place, is_deleted(context, id).await) };
    let mut checks = stream::iter(newest_first).map(check).buffered(CHECKS_MAX);
    let mut count = 0;
    while count == 0
        && let Some((place, is_deleted)) = checks.next().await
    {
        count = if is_deleted? { place + 1 } else { 0 };
    }
    drop(checks);
    for &ChainLedger { id, .. } in &ledgers[..count] {
        if id.is_virtual() {
            continue;
        }
        tracing::info!(ledger = %id, "a restored topic had deleted this ledger after the backup");
        // If this fails, the ledger stays behind as an orphan.
        let _ = context.ledgers.delete(id).await;
    }
    if count == 0 {
        return Ok(());
    }
    reached!("managed ledger: a ledger was deleted after the backup");
    let last = ledgers.len() - 1;
    if count > last {
        let ledger = &mut ledgers[last];
        ledger.first_number += std::mem::take(&mut ledger.entries);
        (ledger.bytes, ledger.closed) = (0, true);
    }
    ledgers.drain(..count.min(last));
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;

    use super::super::testing::world;
    use super::*;
    use crate::broker::writer_progress::WriterProgress;
    use crate::domain::BookieId;
    use crate::ledger::testing::in_runtime;
    use crate::metadata::Expect;

    #[test]
    fn ledgers_deleted_after_the_backup_are_no_longer_listed() {
        in_runtime(|| async {
            let world = world();
            let (context, mut listed) = (&world.context, Vec::new());
            for number in 0..4 {
                let quorum = context.config.quorum;
                let events = Arc::new(WriterProgress::default());
                let writer = context.ledgers.create(quorum, "t", events).await.unwrap();
                listed.push(ChainLedger {
                    id: writer.ledger(),
                    entries: 5,
                    bytes: 50,
                    first_index: number * 10,
                    first_number: number * 5,
                    publish_min: None,
                    publish_max: None,
                    closed: true,
                    closed_at: None,
                    epoch: 1,
                });
            }
            let bookie = world.bookies.get(BookieId(1));
            bookie.delete(listed[1].id);
            let mut ledgers = listed.clone();
            drop_deleted(context, &mut ledgers).await.unwrap();
            assert_eq!(ledgers, listed, "metadata was not restored");
            let context =
                BrokerContext { restored: Arc::default(), ..BrokerContext::clone(context) };
            let restored = Bytes::from_static(RestoreRecord::OF_TESTS);
            context.metadata.put(RestoreRecord::KEY, restored, Expect::Any, None).await.unwrap();
            drop_deleted(&context, &mut ledgers).await.unwrap();
            assert_eq!(ledgers, listed[2..]);
            let empty = ChainLedger { id: listed[1].id, entries: 0, closed: false, ..listed[3] };
            let mut rolled = vec![listed[2].clone(), empty.clone()];
            drop_deleted(&context, &mut rolled).await.unwrap();
            assert_eq!(rolled, [listed[2].clone(), ChainLedger { closed: true, ..empty }]);
            bookie.delete(listed[2].id);
            bookie.delete(listed[3].id);
            // The second time the ledgers' records are gone, too.
            for _ in 0..2 {
                drop_deleted(&context, &mut ledgers).await.unwrap();
                let [last] = &ledgers[..] else { panic!("{ledgers:?}") };
                assert_eq!((last.id, last.entries, last.first_number), (listed[3].id, 0, 20));
            }
        });
    }
}
