//! The results of compaction: stored in the topic's record, replaced and deleted.

use std::sync::Arc;

use super::chain::BEFORE_ALL;
use super::compaction::{Compacted, CompactedLog, Compaction, CompactionRecord};
use super::error::ManagedLedgerError;
use super::handle::ManagedLedger;
use super::shared::BrokerContext;
use crate::broker::bundle_log::Share;
use crate::broker::topic_state::{Change, StateName};
use crate::domain::LedgerId;
use crate::ledger::Quorum;

impl ManagedLedger {
    /// Returns the services that the log uses.
    pub(in crate::broker) fn context(&self) -> &BrokerContext {
        &self.shared().context
    }

    /// Returns the topic's part of the log of its bundle, if the bundle has one.
    pub(in crate::broker) fn share(&self) -> Option<&Arc<Share>> {
        self.shared().share()
    }

    /// Returns the full name of the topic.
    pub(in crate::broker) fn name(&self) -> &str {
        &self.shared().name
    }

    /// Returns the replication of new ledgers.
    pub(in crate::broker) fn quorum(&self) -> Quorum {
        self.shared().quorum()
    }

    /// Takes over the state of compaction from the topic's record.
    pub(in crate::broker) async fn load_compaction(&self) -> Result<(), ManagedLedgerError> {
        let stored = self.state().value(StateName::Compaction).read().await?;
        let Some(stored) = stored.and_then(|mut parts| parts.pop()) else { return Ok(()) };
        let record: CompactionRecord = serde_json::from_slice(&stored)
            .map_err(|error| ManagedLedgerError::Metadata(format!("compaction: {error}")))?;
        **self.shared().compaction.lock() = Compaction::of(record);
        Ok(())
    }

    /// Returns the result of the last compaction.
    pub(in crate::broker) fn compacted(&self) -> Option<Arc<CompactedLog>> {
        self.shared().compaction.lock().current()
    }

    /// Estimates the bytes that were not compacted yet.
    pub(in crate::broker) fn bytes_to_compact(&self) -> u64 {
        let horizon = self.shared().compaction.lock().record().current.map(|last| last.horizon);
        let horizon = horizon.unwrap_or(BEFORE_ALL);
        self.bytes_after(horizon)
    }

    /// Keeps the log from being trimmed beyond the last result while a compaction is running.
    pub(in crate::broker) fn set_compacting(&self, is_running: bool) {
        self.shared().compaction.lock().set_running(is_running);
    }

    /// Reserves a ledger for a result and lists it in the topic's record as one to delete.
    pub(in crate::broker) async fn reserve_result(&self) -> Result<LedgerId, ManagedLedgerError> {
        let reserved = self.context().ledgers.reserve().await;
        let ledger = reserved.map_err(|error| ManagedLedgerError::Metadata(error.to_string()))?;
        let record = {
            let compaction = self.shared().compaction.lock();
            let mut unused = compaction.left();
            unused.push(ledger);
            CompactionRecord { current: compaction.record().current, unused }
        };
        self.change_compaction(record).await?;
        Ok(ledger)
    }

    /// Makes a complete result the current one. The former one is to be deleted.
    pub(in crate::broker) async fn adopt_result(
        &self,
        result: Compacted,
    ) -> Result<(), ManagedLedgerError> {
        let mut record = self.shared().compaction.lock().record().clone();
        record.unused.retain(|ledger| *ledger != result.ledger);
        let former = record.current.replace(result);
        record.unused.extend(former.map(|former| former.ledger));
        self.change_compaction(record).await
    }

    /// Gives the current result up. No compaction may be running.
    pub(in crate::broker) async fn drop_result(&self) -> Result<(), ManagedLedgerError> {
        let mut record = self.shared().compaction.lock().record().clone();
        record.unused.extend(record.current.take().map(|former| former.ledger));
        self.change_compaction(record).await
    }

    async fn change_compaction(&self, record: CompactionRecord) -> Result<(), ManagedLedgerError> {
        let value = serde_json::to_vec(&record)
            .map_err(|error| ManagedLedgerError::Metadata(error.to_string()))?;
        self.shared().compaction.lock().begin_change();
        // Its results keep the log in their own way (`Compaction::trim_limit`).
        let change = Change::Put(value.into());
        self.state().value(StateName::Compaction).write(change, None).await?;
        self.shared().compaction.lock().changed(record);
        Ok(())
    }

    /// Deletes unfinished results, and former ones without readers.
    pub(in crate::broker) async fn delete_unused_results(&self) {
        let deletable = self.shared().compaction.lock().deletable();
        for ledger in deletable {
            match self.context().ledgers.delete(ledger).await {
                Ok(()) => self.shared().compaction.lock().deleted(ledger),
                Err(error) => {
                    tracing::warn!(%ledger, %error, topic = self.name(), "compacted ledger not deleted");
                }
            }
        }
    }
}
