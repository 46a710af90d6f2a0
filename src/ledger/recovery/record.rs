//! The two changes of a ledger's record during a recovery: the claim before any bookie is
//! contacted, and the close after everything found is secured. Recovery writes nothing else to
//! metadata.

use super::machine::RecoveredEnd;
use crate::domain::LedgerId;
use crate::ledger::records::{Records, Swap, VersionedRecord};
use crate::ledger::{ClosedLedger, LedgerState, RecoveryError};
use crate::metadata::MetadataError;
use crate::reached;

/// Consecutive conflicts before the recovery fails. Each conflict is the progress of another
/// client.
const ATTEMPTS_MAX: u32 = 10;

/// The result of a claim.
pub(super) enum Claim {
    /// The record is in recovery: the writer can no longer close the ledger or change its ensemble.
    Claimed(VersionedRecord),
    /// The ledger was already closed.
    Closed(ClosedLedger),
}

/// Sets the record to "in recovery" unless it is already in recovery or closed.
pub(super) async fn claim(records: &Records, ledger: LedgerId) -> Result<Claim, RecoveryError> {
    for _ in 0..ATTEMPTS_MAX {
        let found = load(records, ledger).await?;
        match found.record.state {
            LedgerState::Closed { last_entry, length } => {
                return Ok(Claim::Closed(ClosedLedger { ledger, last_entry, length }));
            }
            LedgerState::InRecovery => return Ok(Claim::Claimed(found)),
            LedgerState::Open => {}
        }
        let mut record = found.record;
        record.state = LedgerState::InRecovery;
        if let Swap::Done(version) = records.swap(&record, found.version).await? {
            return Ok(Claim::Claimed(VersionedRecord { record, version }));
        }
        reached!("ledger recovery: claim read again");
    }
    Err(too_many_conflicts())
}

/// Closes the record at the end that was found. If another recovery closed it first, returns that
/// end: entries found beyond it are never read. Edits of older fragments by repair are kept.
pub(super) async fn close(
    records: &Records,
    claimed: VersionedRecord,
    end: &RecoveredEnd,
) -> Result<ClosedLedger, RecoveryError> {
    let ledger = claimed.record.ledger;
    let mut current = claimed;
    for _ in 0..ATTEMPTS_MAX {
        let mut record = current.record;
        match record.state {
            LedgerState::Closed { last_entry, length } => {
                reached!("ledger recovery: another recovery closed first");
                let own = end.last_entry;
                tracing::debug!(%ledger, %last_entry, length, %own, "another recovery closed first");
                return Ok(ClosedLedger { ledger, last_entry, length });
            }
            LedgerState::Open => return Err(malformed("is open again")),
            LedgerState::InRecovery => {}
        }
        let first = end.tail.first().map(|fragment| fragment.first_entry);
        if record.fragments.last().map(|fragment| fragment.first_entry) != first {
            return Err(malformed("has another last fragment"));
        }
        let is_changed = end.tail.len() > 1 || record.fragments.last() != end.tail.first();
        if is_changed {
            record.fragments.pop();
            record.fragments.extend(end.tail.iter().cloned());
        }
        record.state = LedgerState::Closed { last_entry: end.last_entry, length: end.length };
        if let Swap::Done(_) = records.swap(&record, current.version).await? {
            let (last_entry, length) = (end.last_entry, end.length);
            tracing::debug!(%ledger, %last_entry, length, "recovery closed the ledger");
            return Ok(ClosedLedger { ledger, last_entry, length });
        }
        reached!("ledger recovery: close read again");
        current = load(records, ledger).await?;
    }
    Err(too_many_conflicts())
}

async fn load(records: &Records, ledger: LedgerId) -> Result<VersionedRecord, RecoveryError> {
    records.load(ledger).await?.ok_or(RecoveryError::NoLedger(ledger))
}

fn malformed(what: &str) -> RecoveryError {
    MetadataError::Refused(format!("the record in recovery {what}")).into()
}

fn too_many_conflicts() -> RecoveryError {
    MetadataError::OutcomeUnknown("the record kept changing".to_owned()).into()
}
