//! The first table of a bundle that a split or merge has made: its topics in the logs of its sources.
//!
//! An heir first *seals* the record of a source, so that no owner continues in another segment, and then
//! recovers the last one. All heirs of a source therefore find the same table.

use std::time::Duration;

use super::format::Tenure;
use super::record::{self, LogRecord};
use super::segment::{Services, failed, recovered_table};
use super::table::Table;
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::broker::managed_ledger::compare_and_set::{CasError, compare_and_set};
use crate::broker::ownership::{Bundle, Lineage, has_live_owner};
use crate::domain::LedgerId;
use crate::metadata::Expect;
use crate::{in_state, reached};

/// Time for the owner of a source to finish its publishes and release it. After that it is fenced.
const RELEASE_LIMIT: Duration = Duration::from_secs(5);
const RELEASE_PAUSE: Duration = Duration::from_millis(20);
/// Attempts to seal a record that others change.
const SEALS_MAX: u32 = 4;

pub(super) async fn inherit(
    services: &Services,
    heir: &Bundle,
    lineage: &Lineage,
) -> Result<Table, ManagedLedgerError> {
    let mut table = Table::default();
    for source in &lineage.sources {
        let _state = in_state!("bundle log: inheriting");
        let Some(ledger) = seal(services, source, lineage.generation).await? else { continue };
        let theirs = recovered_table(&services.ledgers, ledger).await?;
        let is_own = |topic: &str| heir.holds_logged(topic);
        table.inherit(theirs, tenure(heir, source), is_own).map_err(failed)?;
        reached!("bundle log: topics were inherited");
    }
    Ok(table)
}

/// Returns the right of an heir to the segments of a source. They pass to the heir with its first hash.
fn tenure(heir: &Bundle, source: &Bundle) -> Tenure {
    let ((lower, upper), (source_lower, source_upper)) = (heir.bounds(), source.bounds());
    if lower > source_lower {
        Tenure::Borrowed
    } else if upper < source_upper {
        Tenure::Lent
    } else {
        Tenure::Own
    }
}

/// Ends the log of a source for good. Returns its last segment, if it has had a log.
async fn seal(
    services: &Services,
    source: &Bundle,
    generation: u64,
) -> Result<Option<LedgerId>, ManagedLedgerError> {
    let (metadata, clock) = (&services.metadata, &services.runtime.clock);
    let until = clock.now() + RELEASE_LIMIT;
    let mut attempts = 0;
    while attempts < SEALS_MAX {
        let (ledger, expect) = match LogRecord::load(metadata, source).await? {
            None => (None, Expect::Absent),
            Some((found, _)) if found.is_sealed() && found.generation == generation => {
                return Ok(found.ledger);
            }
            Some((found, _)) if found.generation >= generation => break,
            // Left by a deleted namespace of this name.
            Some((found, version)) if found.is_sealed() => (None, Expect::Version(version)),
            Some((found, version)) => (found.ledger, Expect::Version(version)),
        };
        if clock.now() < until && has_live_owner(metadata, source).await? {
            clock.sleep(RELEASE_PAUSE).await;
            continue;
        }
        let sealed = LogRecord::new(ledger, None, generation).encode();
        match compare_and_set(metadata, clock, &record::key(source), sealed, expect).await {
            Ok(_) => return Ok(ledger),
            Err(CasError::Conflict) => attempts += 1,
            Err(CasError::Unknown(error)) => return Err(ManagedLedgerError::Metadata(error)),
        }
    }
    Err(ManagedLedgerError::Fenced)
}
