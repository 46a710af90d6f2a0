//! The two steps of a rollover: decide the end of the last ledger, create and list the next.

use std::sync::Arc;
use std::time::Duration;

use super::any_ledger::AnyWriter;
use super::chain::ChainLedger;
use super::compare_and_set::CasError;
use super::error::ManagedLedgerError;
use super::shared::Shared;
use crate::broker::bundle_log::VirtualWriter;
use crate::domain::{LedgerId, Priority, StorageFull, WallTime};
use crate::ledger::{CloseError, ClosedLedger, CreateError};
use crate::{in_state, reached};

/// Attempts of one step before the log is given up, and the longest pause between them. Together
/// with the ledger client's own attempts this takes about half a minute.
const TRIES: u32 = 10;
const PAUSE_MAX: Duration = Duration::from_secs(3);

/// The reason the log cannot continue here.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(in crate::broker) enum RollError {
    #[error("another owner took the topic: {0}")]
    Deposed(String),
    #[error("storage is unavailable: {0}")]
    Storage(String),
    /// No ledger of this priority can be created now. The log continues.
    #[error("{0}")]
    Full(StorageFull, Priority),
}

fn pause(attempt: u32) -> Duration {
    (Duration::from_millis(50) * 2_u32.pow(attempt.min(8))).min(PAUSE_MAX)
}

/// Decides the last entry of `ledger`: closes it if its writer is alive, else recovers it. After an
/// unconfirmed close it recovers too, because the entry count must be exact.
pub(super) async fn end_ledger(
    shared: &Shared,
    ledger: LedgerId,
    writer: Option<AnyWriter>,
) -> Result<ClosedLedger, RollError> {
    if let Some(writer) = writer {
        match writer.close().await {
            Ok(closed) => return Ok(closed),
            Err(CloseError::Metadata(_)) => {
                reached!("managed ledger: a close was not confirmed");
            }
            Err(error) => return Err(RollError::Deposed(error.to_string())),
        }
    }
    if let Some(share) = shared.share().filter(|_| ledger.is_virtual()) {
        return share.end_of(ledger).await.map_err(|error| RollError::Deposed(error.to_string()));
    }
    recover(shared, ledger).await
}

/// Recovers a ledger, with retries.
async fn recover(shared: &Shared, ledger: LedgerId) -> Result<ClosedLedger, RollError> {
    let mut last = String::new();
    for attempt in 0..TRIES {
        match shared.context.ledgers.recover(ledger).await {
            Ok(closed) => return Ok(closed),
            Err(error) => last = error.to_string(),
        }
        shared.context.runtime.clock.sleep(pause(attempt)).await;
    }
    Err(RollError::Storage(last))
}

/// Creates a ledger and adds it to the topic's record; closed empty ledgers are removed in the same
/// change. Nothing may be written to the new ledger before this returns.
pub(super) async fn create_next(
    shared: &Shared,
    first_index: u64,
    is_busy: bool,
    priority: Priority,
) -> Result<AnyWriter, RollError> {
    let _state = in_state!("managed ledger: the next ledger");
    let writer = create(shared, is_busy, priority).await?;
    let ledger = writer.ledger();
    let mut held = shared.record.lock().await;
    let mut next = shared.chain.lock().clone();
    let is_empty = |entries, closed| entries == 0 && closed;
    let dropped: Vec<_> =
        next.ledgers.iter().filter(|l| is_empty(l.entries, l.closed)).map(|l| l.id).collect();
    next.ledgers.retain(|l| !is_empty(l.entries, l.closed));
    next.push(ledger, first_index, shared.record.claim.epoch);
    match shared.record.write(&mut held, &next).await {
        Ok(()) => {}
        Err(CasError::Conflict) => {
            reached!("managed ledger: lost the list to another owner");
            drop(writer);
            // The ledger never held an entry and is certainly not listed.
            shared.delete_ledgers(&[ledger]).await;
            return Err(RollError::Deposed("the topic's record was changed".to_owned()));
        }
        // The ledger may be listed; the next owner finds out.
        Err(CasError::Unknown(error)) => return Err(RollError::Storage(error)),
    }
    {
        // Trimming also holds the record's lock, so only the end of the chain can have changed, and
        // only this task changes it.
        let mut chain = shared.chain.lock();
        chain.ledgers.retain(|l| !is_empty(l.entries, l.closed));
        chain.push(ledger, first_index, shared.record.claim.epoch);
    }
    drop(held);
    shared.delete_ledgers(&dropped).await;
    Ok(writer)
}

async fn create(
    shared: &Shared,
    is_busy: bool,
    priority: Priority,
) -> Result<AnyWriter, RollError> {
    let context = &shared.context;
    let mut last = String::new();
    for attempt in 0..TRIES {
        match create_once(shared, is_busy, priority).await {
            Ok(writer) => return Ok(writer),
            Err(ManagedLedgerError::Full(full)) => return Err(RollError::Full(full, priority)),
            Err(error) => last = error.to_string(),
        }
        context.runtime.clock.sleep(pause(attempt)).await;
    }
    Err(RollError::Storage(last))
}

/// Creates a virtual ledger for a quiet topic in the log of a bundle, and else a ledger of its own.
async fn create_once(
    shared: &Shared,
    is_busy: bool,
    priority: Priority,
) -> Result<AnyWriter, ManagedLedgerError> {
    let (context, quorum) = (&shared.context, shared.quorum());
    let (purpose, events) = (format!("topic {}", shared.name), Arc::clone(&shared.events));
    context.ledgers.check_space(quorum, priority)?;
    let ledgers = context.ledgers.with_priority(priority);
    let created = match shared.share() {
        None => ledgers.create(quorum, &purpose, events).await,
        Some(share) if !is_busy && quorum == context.config.quorum && share.has_room() => {
            return VirtualWriter::create(share).await.map(AnyWriter::Virtual);
        }
        Some(share) => {
            reached!("bundle log: a topic got a ledger of its own");
            let id = share.own_id().await?;
            ledgers.create_reserved(id, quorum, &purpose, events).await
        }
    };
    match created {
        Ok(writer) => Ok(AnyWriter::Own(Arc::new(writer))),
        Err(CreateError::Full(full)) => Err(full.into()),
        Err(error) => Err(ManagedLedgerError::Storage(error.to_string())),
    }
}

/// Closes the current ledger of a topic that ends here. Lists it as closed if `is_known`: every
/// entry has its outcome.
pub(super) async fn close_last(shared: &Shared, writer: &AnyWriter, is_known: bool) {
    let Ok(closed) = writer.close().await else { return };
    if !is_known {
        return;
    }
    let mut held = shared.record.lock().await;
    let chain = {
        let mut chain = shared.chain.lock();
        let now = shared.context.runtime.clock.wall();
        chain.update_last(|last| mark_closed(last, &closed, now));
        chain.clone()
    };
    // Only an optimization: the next owner recovers any ledger not listed as closed.
    if let Err(error) = shared.record.write(&mut held, &chain).await {
        tracing::debug!(%error, topic = &*shared.name, "topic record not updated at close");
    }
}

/// Applies the decided end of a ledger to the chain.
pub(super) fn mark_closed(last: &mut ChainLedger, closed: &ClosedLedger, now: WallTime) {
    last.entries = u64::try_from(closed.last_entry.0 + 1).unwrap_or(0);
    last.bytes = closed.length;
    last.closed = true;
    last.closed_at.get_or_insert(now);
}
