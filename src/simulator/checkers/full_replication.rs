//! P1 after repair: every confirmed entry of every ledger is on all bookies of its write set, byte
//! for byte the same. Reads each bookie directly. An open ledger counts up to the highest last add
//! confirmed that a bookie knows.

use std::collections::BTreeMap;

use super::cluster_state::{Holder, client_of};
use crate::domain::{BookieId, Entry, EntryId, ReadError, ReadRequest};
use crate::ledger::{LedgerRecord, LedgerState};
use crate::metadata::{Metadata, MetadataError, Pages};

/// Entries per read request.
const BATCH: u32 = 256;

/// Returns the number of copies compared, or the first entry that lacks a copy. `bookies` must
/// contain every bookie of the cluster, running.
pub async fn full_replication(metadata: &Metadata, bookies: &[Holder]) -> Result<u64, String> {
    let mut compared = 0;
    let mut pages = Pages::new(metadata, LedgerRecord::PREFIX);
    let unlisted = |error: MetadataError| format!("the list of ledgers cannot be read: {error}");
    while let Some(page) = pages.next().await.map_err(unlisted)? {
        for (key, versioned) in &page {
            let record: LedgerRecord = serde_json::from_slice(&versioned.value)
                .map_err(|error| format!("record {key}: {error}"))?;
            compared += check_ledger(&record, bookies).await?;
        }
    }
    Ok(compared)
}

async fn check_ledger(record: &LedgerRecord, bookies: &[Holder]) -> Result<u64, String> {
    let mut compared = 0;
    for (index, fragment) in record.fragments.iter().enumerate() {
        let next = record.fragments.get(index + 1).map(|next| next.first_entry.previous());
        let last = match (record.state, next) {
            (LedgerState::Closed { last_entry, .. }, Some(next)) => last_entry.min(next),
            (LedgerState::Closed { last_entry, .. }, None) => last_entry,
            (_, Some(next)) => next,
            (_, None) => confirmed(record, &fragment.ensemble, bookies).await?,
        };
        let mut originals: BTreeMap<EntryId, Entry> = BTreeMap::new();
        for holder in fragment.ensemble.iter().copied() {
            let mut next = fragment.first_entry;
            while next <= last {
                if !record.write_set(fragment, next).contains(&holder) {
                    next = next.next();
                    continue;
                }
                let run = read(record, bookies, holder, next, last).await?;
                for entry in run.into_iter().take_while(|entry| entry.entry <= last) {
                    next = entry.entry.next();
                    compared += 1;
                    let original = originals.entry(entry.entry).or_insert_with(|| entry.clone());
                    if *original != entry {
                        let place = format!("{}:{}", record.ledger, entry.entry);
                        return Err(format!(
                            "the copy of {place} on bookie {holder} differs from another"
                        ));
                    }
                }
            }
        }
    }
    Ok(compared)
}

/// Returns the highest last add confirmed of an open ledger. Its next entries need all of its bookies, too.
async fn confirmed(
    record: &LedgerRecord,
    ensemble: &[BookieId],
    bookies: &[Holder],
) -> Result<EntryId, String> {
    let (mut confirmed, ledger) = (EntryId::NONE, record.ledger);
    for holder in ensemble {
        let place = format!("open ledger {ledger} ({})", record.purpose);
        let Some(bookie) = client_of(bookies, *holder) else {
            return Err(format!("{place} names bookie {holder}, which does not exist"));
        };
        match bookie.last_add_confirmed(ledger, record.creator, false).await {
            Ok(end) => confirmed = confirmed.max(end.last_add_confirmed),
            // After damage a bookie never knows the end again. Its copies are read all the same.
            Err(ReadError::Unknown(_)) => {}
            Err(error) => return Err(format!("{place} has no end on bookie {holder}: {error}")),
        }
    }
    Ok(confirmed)
}

/// Reads at least one entry, starting at `first`.
async fn read(
    record: &LedgerRecord,
    bookies: &[Holder],
    holder: BookieId,
    first: EntryId,
    last: EntryId,
) -> Result<Vec<Entry>, String> {
    let place = format!("{}:{first} ({})", record.ledger, record.purpose);
    let Some(bookie) = client_of(bookies, holder) else {
        return Err(format!("{place} should be on bookie {holder}, which does not exist"));
    };
    let request = ReadRequest {
        ledger: record.ledger,
        creator: record.creator,
        first,
        entries_max: BATCH.min(u32::try_from(last.0 - first.0 + 1).unwrap_or(BATCH)),
        bytes_max: 1024 * 1024,
        fence: false,
    };
    bookie
        .read(request)
        .await
        .map_err(|error| format!("{place} cannot be read from bookie {holder}: {error}"))
}
