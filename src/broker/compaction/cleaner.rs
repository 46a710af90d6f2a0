//! Applies Kafka's rules at a topic's upkeep. Retention moves the start of the log for Kafka's consumers;
//! trimming and the next compaction free what lies before it.

use super::cleanup::Cleanup;
use crate::broker::managed_ledger::{BEFORE_ALL, ManagedLedger, ManagedLedgerError, NumberedError};
use crate::broker::policies::{Policies, PolicyLevel};
use crate::domain::{Position, TopicName, WallTime};
use crate::runtime::Mutex;

/// Old messages are looked for this many times during the time of retention.
const SEARCHES: u32 = 8;

/// Reads the policies in force from metadata: this broker may not have seen their last change.
pub(super) async fn confirmed_policies(
    ledger: &ManagedLedger,
) -> Result<Policies, ManagedLedgerError> {
    let Ok(name) = TopicName::parse(ledger.name()) else { return Ok(Policies::default()) };
    let read = ledger.context().policies.read_in_force(&PolicyLevel::Topic(name)).await;
    read.map_err(|error| ManagedLedgerError::Metadata(error.to_string()))
}

/// Returns the last position that may be compacted, which is not before the last result's.
pub(super) async fn compactable_end(
    ledger: &ManagedLedger,
    rules: Option<&Cleanup>,
    now: WallTime,
) -> Result<Position, ManagedLedgerError> {
    let horizon = ledger.compacted().map_or(BEFORE_ALL, |result| result.at.horizon);
    // Nothing behind the first message of an open transaction is decided.
    let mut end = ledger.visible_end();
    if let Some(rules) = rules.filter(|rules| !rules.lag_min.is_zero()) {
        end = end.min(
            ledger.received_before(horizon, now.before(rules.lag_min)).await?.unwrap_or(horizon),
        );
    }
    Ok(end.max(horizon))
}

pub(super) async fn is_compaction_due(
    ledger: &ManagedLedger,
    rules: &Cleanup,
    now: WallTime,
) -> Result<bool, ManagedLedgerError> {
    if rules.threshold.is_none() {
        return Ok(false);
    }
    let result = ledger.compacted().map(|result| result.at);
    if result.map_or(ledger.deleted_before() > 0, |result| {
        rules.is_outdated(&result, ledger.deleted_before(), now)
    }) {
        return Ok(true);
    }
    let (horizon, compacted) =
        result.map_or((BEFORE_ALL, 0), |result| (result.horizon, result.bytes));
    let end = compactable_end(ledger, Some(rules), now).await?;
    let new = ledger.bytes_after(horizon).saturating_sub(ledger.bytes_after(end));
    let age = rules.due_at_age(new, compacted);
    Ok(new > 0
        && (age.is_zero() || ledger.received_before(horizon, now.before(age)).await?.is_some()))
}

/// Deletes the messages that retention no longer keeps. `searched_at` is the time of the last search by age.
pub(super) async fn expire(
    ledger: &ManagedLedger,
    rules: &Cleanup,
    searched_at: &Mutex<WallTime>,
    now: WallTime,
) -> Result<(), NumberedError> {
    let Some(retention) = rules.retention else { return Ok(()) };
    let result = ledger
        .compacted()
        .filter(|result| result.at.cleaned.is_some() || rules.threshold.is_some());
    let time = retention.time().filter(|time| *searched_at.lock() <= now.before(*time / SEARCHES));
    let mut first = match time {
        Some(time) => ledger.index_at(result.as_deref(), now.before(time)).await?,
        None => 0,
    };
    let (bytes_max, mut is_used_up) = (retention.bytes().unwrap_or(u64::MAX), false);
    let before = result.as_ref().map(|result| result.at);
    match result {
        Some(result) if rules.threshold.is_some() => {
            first = first.max(
                ledger
                    .index_after_bytes(&result, result.at.bytes.saturating_sub(bytes_max))
                    .await?,
            );
        }
        // The topic is not compacted any more. Its last result goes as a whole, like a ledger.
        Some(result) => {
            let end = ledger.index_after(&result, result.at.entries).await?;
            if ledger.bytes_to_compact() >= bytes_max {
                first = first.max(end);
            }
            is_used_up = first.max(ledger.deleted_before()) >= end;
        }
        None => {}
    }
    if first > ledger.deleted_before() || is_used_up {
        if Cleanup::of(&confirmed_policies(ledger).await?) != Some(*rules) {
            return Ok(());
        }
        ledger.delete_before(first).await?;
    }
    if is_used_up
        && let Ok(_turn) = ledger.context().compaction.try_acquire()
        && ledger.compacted().map(|result| result.at) == before
    {
        ledger.drop_result().await?;
    }
    if time.is_some() {
        *searched_at.lock() = now;
    }
    Ok(())
}
