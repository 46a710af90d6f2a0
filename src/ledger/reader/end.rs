//! The readable end of an open ledger: the highest last add confirmed that its bookies know.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::replicas::weight;
use crate::domain::{EntryId, ReadError};
use crate::ledger::ensemble::every_write_set_covered;
use crate::ledger::{BookiePool, LedgerConfig, LedgerReadError, LedgerRecord};
use crate::runtime::Clock;

/// Asks the bookies of the last fragment for the last add confirmed, without fencing. Every answer
/// is safe because a last add confirmed is only sent after the fact; a lower one is only stale.
/// Waits until the answers cover every possible ack quorum, or for all bookies. Also returns whether
/// they cover it; otherwise the result may be far behind.
pub(in crate::ledger) async fn ask_last_add_confirmed(
    clock: &Clock,
    bookies: &Arc<dyn BookiePool>,
    config: &LedgerConfig,
    record: &LedgerRecord,
) -> Result<(EntryId, bool), LedgerReadError> {
    let Some(last) = record.fragments.last() else {
        return Err(LedgerReadError::NoLedger(record.ledger));
    };
    let mut answers: FuturesUnordered<_> = last
        .ensemble
        .iter()
        .enumerate()
        .map(|(position, bookie)| {
            let client = bookies.bookie(*bookie);
            async move {
                let request = client.last_add_confirmed(record.ledger, record.creator, false);
                let answer = clock.timeout(config.read_timeout, request).await;
                (position, answer)
            }
        })
        .collect();
    // Entries before the last fragment were confirmed before that fragment began.
    let mut highest = last.first_entry.previous();
    let mut heard = 0_u64;
    let mut worst = ReadError::Absent;
    while let Some((position, answer)) = answers.next().await {
        match answer {
            Ok(Ok(answer)) => {
                heard |= 1 << position;
                highest = highest.max(answer.last_add_confirmed);
                if every_write_set_covered(record.quorum, |p| {
                    heard >> p & 1 == 1 || last.ensemble[p].is_vacancy()
                }) {
                    return Ok((highest, true));
                }
            }
            Ok(Err(error)) if weight(&error) > weight(&worst) => worst = error,
            Ok(Err(_)) => {}
            Err(elapsed) => {
                let error = ReadError::Unknown(elapsed.to_string());
                if weight(&error) > weight(&worst) {
                    worst = error;
                }
            }
        }
    }
    if heard == 0 {
        return Err(LedgerReadError::NoGoodReplica {
            ledger: record.ledger,
            entry: EntryId::NONE,
            last: worst,
        });
    }
    Ok((highest, false))
}

/// Waits until a bookie of the last fragment knows a last add confirmed above `beyond` (long poll).
/// The first such answer ends the wait and drops the other calls. Returns `None` after `patience`
/// or when all bookies have answered (fenced ones answer immediately). The caller must then read
/// the record again: a replaced or dead bookie stays silent, and bookies are not notified when a
/// ledger is closed.
pub(in crate::ledger) async fn wait_for_lac(
    clock: &Clock,
    bookies: &Arc<dyn BookiePool>,
    record: &LedgerRecord,
    beyond: EntryId,
    patience: Duration,
) -> Option<EntryId> {
    let last = record.fragments.last()?;
    let mut answers: FuturesUnordered<_> = last
        .ensemble
        .iter()
        .map(|bookie| {
            let client = bookies.bookie(*bookie);
            async move {
                let (ledger, creator) = (record.ledger, record.creator);
                client.wait_last_add_confirmed(ledger, creator, beyond, patience).await
            }
        })
        .collect();
    let until = clock.sleep(patience);
    tokio::pin!(until);
    loop {
        let answer = tokio::select! {
            biased;
            answer = answers.next() => answer,
            () = &mut until => return None,
        };
        if let Ok(end) = answer?
            && end.last_add_confirmed > beyond
        {
            return Some(end.last_add_confirmed);
        }
    }
}
