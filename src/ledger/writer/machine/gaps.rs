//! Gaps: committed entries that a bookie of their write set lacks and that the writer no longer
//! holds. They are reported to repair, the first one at once and further ones at a limited rate.

use std::time::Duration;

use super::{WriterEffect, WriterMachine};
use crate::domain::{BookieId, EntryId, Instant};
use crate::{invariant, reached};

/// Interval between reports about a bookie that stores entries again, so that repair can fill the gap.
const INTERVAL_WORKING: Duration = Duration::from_secs(5);
/// Interval between reports about a bookie that still fails. Its marker normally stays meanwhile.
const INTERVAL_FAILING: Duration = Duration::from_secs(60);

/// The gaps of one bookie.
pub(super) struct Gaps {
    bookie: BookieId,
    /// The lowest entry that was dropped since the last report.
    unreported: Option<EntryId>,
    reported_at: Option<Instant>,
}

impl WriterMachine {
    /// Drops the oldest entry, which is committed. A copy in flight is a gap only if it fails.
    pub(super) fn drop_oldest(&mut self) {
        let Some(oldest) = self.sent.pop_front() else { return };
        let entry = self.sent_first;
        invariant!(
            entry <= self.confirmed && self.retained_bytes >= oldest.entry.payload.len(),
            "ledger {}: drops {entry}, which was not retained",
            self.settings.ledger
        );
        self.retained_bytes -= oldest.entry.payload.len();
        self.sent_first = entry.next();
        let mut lacking = self.copies_of(entry) & !oldest.acked & !oldest.in_flight;
        while lacking != 0 {
            self.note_gap(self.members[lacking.trailing_zeros() as usize].bookie, entry);
            lacking &= lacking - 1;
        }
    }

    /// Drops all committed entries.
    pub(super) fn drop_committed(&mut self) {
        while self.sent_first <= self.confirmed && !self.sent.is_empty() {
            self.drop_oldest();
        }
    }

    pub(super) fn note_gap(&mut self, bookie: BookieId, entry: EntryId) {
        match self.gaps.iter_mut().find(|gaps| gaps.bookie == bookie) {
            Some(gaps) => gaps.unreported = Some(gaps.unreported.unwrap_or(entry).min(entry)),
            None => self.gaps.push(Gaps { bookie, unreported: Some(entry), reported_at: None }),
        }
    }

    /// Returns the gaps that were not reported yet, each with its lowest entry, when the writer is dropped.
    pub fn abandon(&mut self) -> impl Iterator<Item = (BookieId, EntryId)> {
        self.drop_committed();
        self.gaps.drain(..).filter_map(|gaps| Some((gaps.bookie, gaps.unreported?)))
    }

    /// Returns when the next report is due.
    pub(super) fn next_report(&self) -> Option<Instant> {
        self.gaps.iter().filter_map(|gaps| self.report_at(gaps)).min()
    }

    fn report_at(&self, gaps: &Gaps) -> Option<Instant> {
        gaps.unreported?;
        let member = self.members.iter().find(|member| member.bookie == gaps.bookie);
        let is_failing = member.is_some_and(|member| member.failure.is_some() || member.is_stalled);
        let interval = if is_failing { INTERVAL_FAILING } else { INTERVAL_WORKING };
        Some(gaps.reported_at.map_or(Instant(0), |at| at + interval))
    }

    /// Reports the gaps that are due at `now`; without a time, all of them.
    pub(super) fn report_gaps(&mut self, now: Option<Instant>) {
        for index in 0..self.gaps.len() {
            let due = self.report_at(&self.gaps[index]);
            let gaps = &mut self.gaps[index];
            if due.is_some_and(|due| now.is_none_or(|now| due <= now))
                && let Some(first) = gaps.unreported.take()
            {
                reached!("ledger writer: a gap was reported");
                gaps.reported_at = now;
                self.effects.push(WriterEffect::ReportGap { bookie: gaps.bookie, first });
            }
        }
    }
}
