//! Takeover of a value: recover its ledger (which fences a writer that is still alive), read the last
//! entry and those it builds on, and claim the record, which only the topic's owner may do. If the ledger is
//! lost, the record still has an older value: users get along with it, since the log is read again after
//! its position.

use bytes::Bytes;

use super::error::StateError;
use super::format::{self, Part};
use super::name::StateName;
use super::storage::Storage;
use super::store::{RECORD_BYTES_MAX, Store};
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::domain::{EntryId, LedgerId, Position, ReadError};
use crate::ledger::{LedgerReadError, LedgerReader, RecoveryError};
use crate::metadata::Versioned;
use crate::{in_state, reached};

/// Claims lost in a row before reading the value fails.
const CLAIMS_MAX: u32 = 5;

/// A value that this owner has taken over.
pub(super) struct Recovered {
    pub(super) parts: Vec<Bytes>,
    pub(super) needs_after: Position,
    pub(super) store: Store,
}

/// Recovers a value; returns `None` if there is none.
pub(super) async fn recover(
    storage: &Storage,
    name: &StateName,
) -> Result<Option<Recovered>, StateError> {
    let _state = in_state!("state: recovery");
    for _ in 0..CLAIMS_MAX {
        let found = storage.broker.metadata.get(&storage.key(name)).await;
        let Some(found) = found.map_err(|error| StateError::Failed(error.to_string()))? else {
            return Ok(None);
        };
        // The order matters: an owner that takes the topic after this check claims the value later, and
        // then this claim is lost. A broker deposed earlier would set the value back to an old state.
        let is_owner = storage.record.claim.is_recorded().await;
        if !is_owner.map_err(|error: ManagedLedgerError| StateError::Failed(error.to_string()))? {
            reached!("state: a deposed owner would have claimed a value");
            return Err(StateError::Ended);
        }
        match claim(storage, name, found).await {
            Err(StateError::Ended) => reached!("state: lost a claim"),
            claimed => return claimed.map(Some),
        }
    }
    Err(StateError::Ended)
}

async fn claim(
    storage: &Storage,
    name: &StateName,
    found: Versioned,
) -> Result<Recovered, StateError> {
    let recorded = format::decode(&found.value).map_err(StateError::Damaged)?;
    let (ledger, recorded_value) = (recorded.ledger, recorded.content.clone());
    let newest = match ledger {
        Some(ledger) => last_parts(storage, name, ledger).await?,
        None => None,
    };
    let parts = newest.unwrap_or_else(|| vec![recorded]);
    // What does not fit into the record stays in its (now closed) ledger until the next write.
    let fits = parts.len() == 1 && parts[0].content.len() <= RECORD_BYTES_MAX;
    let short = if fits { parts[0].content.clone() } else { recorded_value.clone() };
    let mut store = Store::of_record(found.version, ledger, recorded_value, short.clone(), fits);
    store.record(storage, name, if fits { None } else { ledger }, &short).await?;
    let needs_after = parts.last().map(|last| last.needs_after);
    let needs_after = needs_after.ok_or_else(|| StateError::Damaged("it is empty".to_owned()))?;
    let parts = parts.into_iter().map(|part| part.content).collect();
    Ok(Recovered { parts, needs_after, store })
}

/// The reason entries of a value's ledger were not read.
enum Unread {
    /// They are certainly unreadable.
    Lost(String),
    /// The read may succeed later.
    Failed(String),
}

/// Returns the last value in a ledger and the additions to it; `None` if there certainly is no readable
/// one.
async fn last_parts(
    storage: &Storage,
    name: &StateName,
    ledger: LedgerId,
) -> Result<Option<Vec<Part>>, StateError> {
    match read_last(storage, ledger).await {
        Ok(parts) => Ok(Some(parts)),
        Err(Unread::Failed(error)) => Err(StateError::Failed(error)),
        Err(Unread::Lost(reason)) => {
            reached!("state: fell back to the record");
            tracing::warn!(?name, topic = &*storage.topic, %ledger, reason, "an older state of the topic is used");
            Ok(None)
        }
    }
}

async fn read_last(storage: &Storage, ledger: LedgerId) -> Result<Vec<Part>, Unread> {
    let closed = storage.broker.ledgers.recover(ledger).await.map_err(|error| match error {
        RecoveryError::NoLedger(_) => Unread::Lost(error.to_string()),
        _ => Unread::Failed(error.to_string()),
    })?;
    if closed.last_entry == EntryId::NONE {
        return Err(Unread::Lost("its ledger is empty".to_owned()));
    }
    let reader = storage.broker.ledgers.open(ledger).await.map_err(unread)?;
    let last = read_parts(&reader, closed.last_entry, closed.last_entry).await?;
    let back = last.first().map_or(0, |last| last.back);
    if back == 0 {
        return Ok(last);
    }
    reached!("state: recovered with additions");
    let first = EntryId(closed.last_entry.0 - i64::from(back));
    let parts = read_parts(&reader, first, closed.last_entry).await?;
    let is_complete = parts.iter().zip(0..).all(|(part, back)| part.back == back);
    is_complete.then_some(parts).ok_or_else(|| Unread::Lost("it builds on no value".to_owned()))
}

fn unread(error: LedgerReadError) -> Unread {
    match error {
        LedgerReadError::NoLedger(_)
        | LedgerReadError::NoGoodReplica {
            last: ReadError::Absent | ReadError::Corrupt(_), ..
        } => Unread::Lost(error.to_string()),
        error => Unread::Failed(error.to_string()),
    }
}

async fn read_parts(
    reader: &LedgerReader,
    first: EntryId,
    last: EntryId,
) -> Result<Vec<Part>, Unread> {
    let mut parts = Vec::new();
    let mut from = first;
    while from <= last {
        let count = u32::try_from(last.0 - from.0 + 1).unwrap_or(u32::MAX);
        let run = reader.read(from, count, u32::MAX, last).await.map_err(unread)?;
        for entry in &run {
            parts.push(format::decode(&entry.payload).map_err(Unread::Lost)?);
            from = entry.entry.next();
        }
        if run.is_empty() {
            return Err(Unread::Failed(format!("entry {from} is missing")));
        }
    }
    Ok(parts)
}
