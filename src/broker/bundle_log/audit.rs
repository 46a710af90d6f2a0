//! Compares the table in memory with what bookies have stored.

use futures_util::{StreamExt, stream};

use super::garbage::{copy_of, pieces};
use super::log::BundleLog;
use super::segment::{READS_MAX, failed, replay};
use crate::broker::managed_ledger::ManagedLedgerError;
use crate::domain::{EntryId, LedgerId};

impl BundleLog {
    /// Returns the segments that this log has to delete.
    pub(in crate::broker) fn segments(&self) -> Vec<LedgerId> {
        self.table.lock().own_segments().map(|segment| LedgerId(segment.ledger)).collect()
    }

    /// Checks that the next owner would find the same table, that every virtual ledger belongs to one
    /// topic, and that every place holds what the table says. Returns the number of places.
    pub(in crate::broker) async fn audit(&self) -> Result<u64, ManagedLedgerError> {
        let table = self.table.lock().clone();
        let segment = table.segments.last().ok_or_else(|| failed("it has no segment"))?;
        let (ledger, last) = (LedgerId(segment.ledger), EntryId(table.entries.into()).previous());
        if !replay(&self.services.ledgers, ledger, last).await?.has_content_of(&table) {
            return Err(failed(format!("the table differs from ledger {ledger} up to {last}")));
        }
        let mut listed: Vec<u64> =
            table.rows.starting_at("").flat_map(|(_, row)| row.ledgers).collect();
        listed.sort_unstable();
        if !listed.iter().eq(table.ledgers.keys()) {
            return Err(failed("its virtual ledgers are not those that its topics list"));
        }
        let is_own = |topic: &str| self.bundle.holds_logged(topic) == Ok(true);
        if let Some((topic, _)) = table.rows.starting_at("").find(|(topic, _)| !is_own(topic)) {
            return Err(failed(format!("{topic} belongs to another bundle")));
        }
        let all = pieces(&table, &(0..=segment.number).collect(), 0);
        let count = all.len() as u64;
        let mut reads = stream::iter(all).map(|piece| copy_of(self, piece)).buffered(READS_MAX);
        while let Some(read) = reads.next().await {
            read?;
        }
        Ok(count)
    }
}
