//! Ledgers that were deleted between a backup of metadata and its restore: the topic's record lists them
//! again, and nothing can read them.

use super::chain::ChainLedger;
use super::error::ManagedLedgerError;
use super::shared::BrokerContext;
use crate::ledger::LEDGER_IDS;
use crate::metadata::{Metadata, MetadataError, RestoreRecord};
use crate::reached;

/// Drops deleted ledgers from the front of the list, where trimming deletes. The last one stays as an empty
/// ledger, because the numbers of later entries follow from it.
pub(super) async fn drop_deleted(
    context: &BrokerContext,
    ledgers: &mut Vec<ChainLedger>,
) -> Result<(), ManagedLedgerError> {
    let failed = |error: MetadataError| ManagedLedgerError::Metadata(error.to_string());
    let metadata: &Metadata = &context.metadata;
    let restored = context.restored.get_or_try_init(|| RestoreRecord::load(metadata)).await;
    let Some(restored) = restored.map_err(failed)? else { return Ok(()) };
    let mut count = 0;
    for (place, ledger) in ledgers.iter().enumerate() {
        // The log of a bundle deletes a virtual ledger in the change that unlists it.
        if ledger.id.is_virtual() || (ledger.closed && ledger.entries == 0) {
            continue;
        }
        let is_older = restored.covers(LEDGER_IDS, ledger.id.counted());
        if !is_older || !context.ledgers.is_deleted(ledger.id).await.map_err(failed)? {
            break;
        }
        count = place + 1;
        tracing::info!(ledger = %ledger.id, "a restored topic had deleted this ledger after the backup");
        // Its data is gone already. If this fails, the record stays behind as an orphan.
        let _ = context.ledgers.delete(ledger.id).await;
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
            bookie.delete(listed[0].id);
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
