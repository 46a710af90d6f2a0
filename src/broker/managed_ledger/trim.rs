//! Trimming. Unneeded ledgers are chosen and removed from the chain in one critical section with
//! the cursors, so a cursor created later starts after them. Data is deleted only after the shorter
//! record is written.

use std::collections::BTreeMap;

use super::chain::Chain;
use super::compare_and_set::CasError;
use super::error::ManagedLedgerError;
use super::shared::Shared;
use crate::broker::cursor::Cursor;
use crate::broker::policies::{Policies, PolicyLevel, Retention};
use crate::domain::{LedgerId, Position, TopicName};
use crate::{in_state, reached};

/// The reasons to keep entries that every stored cursor has acknowledged.
#[derive(Clone, Copy, Default)]
struct Keeping {
    retention: Retention,
    /// True if the topic has a compaction threshold: nothing is deleted before its first compaction.
    /// `None` ignores compaction.
    compacts: Option<bool>,
}

impl Keeping {
    fn by(policies: &Policies) -> Self {
        let retention =
            policies.retention.filter(|_| !policies.compaction_replaces_log()).unwrap_or_default();
        Self { retention, compacts: Some(policies.compacts_at().is_some()) }
    }
}

/// Returns the position up to which neither the topic's state nor compaction needs any entry.
fn needed(
    shared: &Shared,
    cursors: &BTreeMap<String, Cursor>,
    chain: &Chain,
    compacts: Option<bool>,
) -> Position {
    // Cursors may have moved back since they were stored.
    let positions = cursors.values().map(Cursor::mark_delete).chain(shared.state.needs_after());
    // Whoever subscribes now gets the messages of open transactions once these are committed.
    let acknowledged = positions.fold(chain.visible_end(), Position::min);
    let compacted = compacts.and_then(|wanted| shared.compaction.lock().trim_limit(wanted));
    compacted.map_or(acknowledged, |compacted| compacted.min(acknowledged))
}

/// Returns whether even the last ledger would be deleted, as far as this broker knows the policies.
pub(super) fn needs_no_ledger(shared: &Shared) -> bool {
    let policies = TopicName::parse(&shared.name).map(|name| shared.context.policies.of(&name));
    let keeping = policies.map(|policies| Keeping::by(&policies)).unwrap_or_default();
    let now = shared.context.runtime.clock.wall();
    let cursors = shared.cursors.lock();
    let chain = shared.chain.lock();
    needed(shared, &cursors, &chain, keeping.compacts) >= chain.last_confirmed()
        && chain.beyond_retention(chain.given_up(), keeping.retention, now) == chain.ledgers.len()
}

/// Returns the policies in force, confirmed in metadata; `None` if nothing can be deleted now. This
/// broker may not have seen the last change of the topic's policies.
async fn keeping(shared: &Shared) -> Result<Option<Keeping>, ManagedLedgerError> {
    let Ok(name) = TopicName::parse(&shared.name) else {
        return Ok(Some(Keeping::by(&Policies::default())));
    };
    let (policies, now) = (&shared.context.policies, shared.context.runtime.clock.wall());
    let seen = Keeping::by(&policies.of(&name));
    let is_any = {
        let cursors = shared.cursors.lock();
        let chain = shared.chain.lock();
        let limit = needed(shared, &cursors, &chain, seen.compacts);
        let count = chain.consumed(limit).min(chain.given_up());
        chain.beyond_retention(count, seen.retention, now) > 0
    };
    if !is_any {
        return Ok(None);
    }
    let confirmed = policies.read_in_force(&PolicyLevel::Topic(name)).await;
    let confirmed = confirmed.map_err(|error| ManagedLedgerError::Metadata(error.to_string()))?;
    Ok(Some(Keeping::by(&confirmed)))
}

/// Deletes ledgers that neither a stored cursor nor compaction needs and that retention does not
/// keep. `truncates` ignores retention and compaction.
pub(super) async fn trim(shared: &Shared, truncates: bool) -> Result<(), ManagedLedgerError> {
    let _state = in_state!("managed ledger: trim");
    finish_earlier(shared).await?;
    let keeping = match truncates {
        true => Some(Keeping::default()),
        false => keeping(shared).await?,
    };
    let Some(keeping) = keeping else { return Ok(()) };
    let now = shared.context.runtime.clock.wall();
    let mut held = shared.record.lock().await;
    if shared.record.closed.load(std::sync::atomic::Ordering::Acquire) {
        return Err(ManagedLedgerError::Fenced);
    }
    let (dropped, chain) = {
        let cursors = shared.cursors.lock();
        let mut chain = shared.chain.lock();
        let limit = needed(shared, &cursors, &chain, keeping.compacts);
        // A stream keeps its entries until they are trimmed by number, with or without
        // subscriptions.
        let count = chain.consumed(limit).min(chain.given_up());
        let count = chain.beyond_retention(count, keeping.retention, now);
        if count == 0 {
            return Ok(());
        }
        if let Some(last) = chain.last_of(count) {
            shared.compaction.lock().trimmed(last);
        }
        let dropped: Vec<_> = chain.ledgers.drain(..count).map(|ledger| ledger.id).collect();
        if let Some(first) = chain.ledgers.first().map(|ledger| ledger.id) {
            chain.hidden.forget_before(first);
        }
        (dropped, chain.clone())
    };
    reached!("managed ledger: trimmed");
    match shared.record.write(&mut held, &chain).await {
        Ok(()) => {}
        Err(CasError::Conflict) => return Err(ManagedLedgerError::Fenced),
        Err(CasError::Unknown(error)) => {
            shared.trimmed.lock().extend(dropped);
            return Err(ManagedLedgerError::Metadata(error));
        }
    }
    drop(held);
    delete(shared, &dropped).await;
    Ok(())
}

/// Writes the record again after a trim that failed to, and deletes the ledgers of that trim.
async fn finish_earlier(shared: &Shared) -> Result<(), ManagedLedgerError> {
    if shared.trimmed.lock().is_empty() {
        return Ok(());
    }
    let mut record = shared.record.lock().await;
    if shared.record.is_closed() {
        return Err(ManagedLedgerError::Fenced);
    }
    let chain = shared.chain.lock().clone();
    shared.record.write(&mut record, &chain).await.map_err(|error| match error {
        CasError::Conflict => ManagedLedgerError::Fenced,
        CasError::Unknown(reason) => ManagedLedgerError::Metadata(reason),
    })?;
    let dropped = std::mem::take(&mut *shared.trimmed.lock());
    drop(record);
    delete(shared, &dropped).await;
    Ok(())
}

/// Deletes ledgers that the record no longer lists.
async fn delete(shared: &Shared, dropped: &[LedgerId]) {
    shared.readers.lock().retain(|(id, _)| !dropped.contains(id));
    if let Some(read_ahead) = shared.read_ahead.lock().used() {
        read_ahead.forget(dropped);
    }
    shared.delete_ledgers(dropped).await;
}
