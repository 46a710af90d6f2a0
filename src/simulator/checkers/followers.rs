//! P6: a reader that follows an open ledger wakes when an entry is committed, and not before.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join;

use super::cluster_state::{ClusterState, Failure, ensure};
use crate::domain::{EntryId, LedgerId};
use crate::ledger::{Quorum, WriterEnd, WriterEvents};

/// Time for which nothing is appended.
const IDLE: Duration = Duration::from_millis(300);
/// Time in which an idle writer tells its bookies what is committed.
const NEWS_LIMIT: Duration = Duration::from_secs(2);
const PATIENCE: Duration = Duration::from_secs(20);

struct Ignored;

impl WriterEvents for Ignored {
    fn confirmed(&self, _ledger: LedgerId, _up_to: EntryId) {}

    fn ended(&self, _ledger: LedgerId, _last_confirmed: EntryId, _reason: WriterEnd) {}
}

/// Writes, follows and deletes a ledger. Returns the number of answers compared.
pub(super) async fn followers_wake(state: &ClusterState) -> Result<u64, Failure> {
    let ledgers = state.nodes.iter().find_map(|node| node.ledgers()).ok_or("no node serves")?;
    let (clock, ensemble) = (&state.runtime.clock, state.bookies.len().min(3) as u32);
    let quorum = Quorum { ensemble, write: ensemble.min(2), ack: ensemble.min(2) };
    let writer = ledgers.create(quorum, "simulator", Arc::new(Ignored)).await?;
    let (ledger, payload) = (writer.ledger(), Bytes::from_static(b"followed"));
    let reader = ledgers.open(ledger).await?;
    for entry in [EntryId(0), EntryId(1)] {
        let began = clock.now();
        let follow = async {
            reader.wait_beyond(entry.previous(), PATIENCE, PATIENCE).await;
            clock.now().since(began)
        };
        let append = async {
            clock.sleep(IDLE).await;
            writer.append(vec![payload.clone()])
        };
        let (waited, appended) = join(follow, append).await;
        appended?;
        ensure((IDLE..IDLE + NEWS_LIMIT).contains(&waited), || {
            format!("an entry is appended after {IDLE:?}, and its reader wakes after {waited:?}")
        })?;
        let read = reader.read(entry, u32::MAX, u32::MAX, EntryId::NONE).await?;
        ensure(read.iter().map(|one| &one.payload).eq([&payload]), || {
            format!("it reads {read:?}")
        })?;
    }
    writer.close().await?;
    let before = ledgers.is_deleted(ledger).await?;
    ledgers.delete(ledger).await?;
    let deleted = (before, ledgers.is_deleted(ledger).await?);
    ensure(deleted == (false, true), || format!("ledger {ledger} is deleted: {deleted:?}"))?;
    Ok(5)
}
