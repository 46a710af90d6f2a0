//! The bookie's port to the list of ledgers, backed by metadata.

use std::collections::BTreeMap;

use async_trait::async_trait;

use super::CookieRecord;
use crate::bookie::{LedgerDirectory, LedgerPresence};
use crate::domain::{BookieId, LedgerId};
use crate::ledger::repair::RepairMarker;
use crate::ledger::{LEDGER_IDS, LedgerRecord, LedgerState};
use crate::metadata::{Expect, Metadata, MetadataError, RestoreRecord, Versioned};
use crate::reached;

/// The number of records in one page when many ledgers are looked up.
const PAGE: usize = 128;

/// Looks up ledger records in metadata.
pub struct MetadataLedgers(Metadata);

impl MetadataLedgers {
    pub fn new(metadata: Metadata) -> Self {
        Self(metadata)
    }

    /// Returns whether a ledger may be under repair: the copies stored here may soon be part of its
    /// record. Only saves work, because a marker may appear the moment after.
    async fn is_marked(&self, ledger: LedgerId) -> bool {
        !matches!(self.0.get(&RepairMarker::key(ledger)).await, Ok(None))
    }

    async fn recorded(&self, ledger: LedgerId, bookie: BookieId) -> LedgerPresence {
        // A ledger counts as deleted only if the store itself answers so, because its data is then
        // removed.
        match self.0.get(&LedgerRecord::key(ledger)).await {
            Ok(Some(found)) if is_elsewhere(&found, bookie) && !self.is_marked(ledger).await => {
                LedgerPresence::Elsewhere
            }
            Ok(Some(_)) => LedgerPresence::Exists,
            Ok(None) => LedgerPresence::Gone,
            Err(error) => {
                tracing::debug!(%ledger, %error, "cannot determine whether the ledger exists");
                LedgerPresence::Unknown
            }
        }
    }

    /// Replaces answers that would delete data by *unknown* if they prove nothing.
    async fn doubt(&self, bookie: BookieId, ledgers: &[LedgerId], answers: &mut [LedgerPresence]) {
        let deletes = |answer: &LedgerPresence| {
            matches!(answer, LedgerPresence::Gone | LedgerPresence::Elsewhere)
        };
        if !answers.iter().any(deletes) {
            return;
        }
        let kept = Kept::read(&self.0, bookie).await;
        let mut count = 0;
        for (ledger, answer) in ledgers.iter().zip(answers).filter(|(_, answer)| deletes(answer)) {
            if kept.as_ref().map_or(true, |kept| kept.keeps(*ledger, *answer)) {
                *answer = LedgerPresence::Unknown;
                count += 1;
            }
        }
        if count > 0 {
            reached!("registry: ledgers unknown to metadata were kept");
            tracing::warn!(%bookie, ledgers = count, "kept ledgers that metadata does not know: it was lost or restored");
        }
    }
}

/// Ledgers that a bookie keeps although metadata does not name it.
enum Kept {
    Nothing,
    /// Metadata does not know the bookie itself: it was lost, or belongs to another cluster.
    Everything,
    /// Metadata was restored from a backup. It knows neither the ledgers created later nor the bookies that
    /// got copies later.
    OfLostCluster(RestoreRecord),
}

impl Kept {
    async fn read(metadata: &Metadata, bookie: BookieId) -> Result<Self, MetadataError> {
        if metadata.get(&CookieRecord::key(bookie)).await?.is_none() {
            return Ok(Self::Everything);
        }
        Ok(RestoreRecord::load(metadata).await?.map_or(Self::Nothing, Self::OfLostCluster))
    }

    fn keeps(&self, ledger: LedgerId, presence: LedgerPresence) -> bool {
        match self {
            Self::Nothing => false,
            Self::Everything => presence == LedgerPresence::Gone,
            Self::OfLostCluster(restored) => {
                !restored.discarded && restored.covers(LEDGER_IDS, ledger.counted())
            }
        }
    }
}

/// Returns whether the record can only change in its list of bookies, and does not name this one. A
/// ledger that is not closed may be written back to a bookie that no record names yet.
fn is_elsewhere(found: &Versioned, bookie: BookieId) -> bool {
    serde_json::from_slice::<LedgerRecord>(&found.value).is_ok_and(|record| {
        let is_closed = matches!(record.state, LedgerState::Closed { .. });
        is_closed && record.fragments.iter().all(|fragment| !fragment.ensemble.contains(&bookie))
    })
}

#[async_trait]
impl LedgerDirectory for MetadataLedgers {
    async fn presence(&self, ledger: LedgerId, bookie: BookieId) -> LedgerPresence {
        let mut answer = [self.recorded(ledger, bookie).await];
        self.doubt(bookie, &[ledger], &mut answer).await;
        answer[0]
    }

    /// Reads whole pages instead of single records: a ledger between two records of a page does not
    /// exist.
    async fn presences(&self, ledgers: &[LedgerId], bookie: BookieId) -> Vec<LedgerPresence> {
        let mut answers = Vec::with_capacity(ledgers.len());
        while let Some(next) = ledgers.get(answers.len()) {
            let after = next.0.checked_sub(1).map(|before| LedgerRecord::key(LedgerId(before)));
            let page = match self.0.list(LedgerRecord::PREFIX, after.as_deref(), PAGE).await {
                Ok(page) => page,
                Err(error) => {
                    tracing::debug!(%error, "cannot determine which ledgers exist");
                    answers.resize(ledgers.len(), LedgerPresence::Unknown);
                    return answers;
                }
            };
            let end = page.last().filter(|_| page.len() >= PAGE).map(|(key, _)| key.as_str());
            let found: BTreeMap<&str, &Versioned> =
                page.iter().map(|(key, found)| (key.as_str(), found)).collect();
            for ledger in &ledgers[answers.len()..] {
                let key = LedgerRecord::key(*ledger);
                if end.is_some_and(|end| key.as_str() > end) {
                    break;
                }
                answers.push(match found.get(key.as_str()) {
                    Some(found) if is_elsewhere(found, bookie) => LedgerPresence::Elsewhere,
                    Some(_) => LedgerPresence::Exists,
                    None => LedgerPresence::Gone,
                });
            }
        }
        for (ledger, answer) in ledgers.iter().zip(&mut answers) {
            if *answer == LedgerPresence::Elsewhere && self.is_marked(*ledger).await {
                *answer = LedgerPresence::Exists;
            }
        }
        self.doubt(bookie, ledgers, &mut answers).await;
        answers
    }

    /// Writes the record again unchanged. Its new version makes the compare-and-set of every repair
    /// fail that copied to this bookie under an older one.
    async fn release(&self, ledger: LedgerId, bookie: BookieId) -> bool {
        let key = LedgerRecord::key(ledger);
        let Ok(Some(found)) = self.0.get(&key).await else { return false };
        if !is_elsewhere(&found, bookie) {
            reached!("registry: a ledger came back while it was to be dropped");
            return false;
        }
        self.0.put(&key, found.value, Expect::Version(found.version), None).await.is_ok()
    }
}
