//! The pace of large reads. A sync of the journal waits for the reads that the disk got before it, so a
//! consumer that reads an old backlog at full speed would delay every publish.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::shared::Shared;
use crate::reached;

/// The pause between two steps of a read while a journal has work.
const REST: Duration = Duration::from_millis(1);
/// A step may take this many times what the journals have written since the step before. So consumers
/// are not held below the rate of producers.
const LEAD_FACTOR: u64 = 4;
/// Reads stay divided into steps for this long after a sync, since another one is likely.
const WRITING_TIME: Duration = Duration::from_millis(50);

/// The pace of one request.
pub(super) struct ReadPace<'a> {
    shared: &'a Shared,
    /// The bytes that are left of the current step.
    allowance: u64,
    /// The bytes that the journals had written when it began.
    written: u64,
    /// Some bytes were not in the page cache. It is not asked again, because asking loads the page.
    is_cold: bool,
}

impl<'a> ReadPace<'a> {
    pub(super) fn new(shared: &'a Shared) -> Self {
        let allowance = shared.config.read_step_bytes;
        Self { shared, allowance, written: written(shared), is_cold: false }
    }

    /// Returns how many of `wanted` bytes may be read now. Never waits in the first step, nor for bytes
    /// in the page cache.
    pub(super) async fn grant(&mut self, wanted: u64, is_cached: impl FnOnce() -> bool) -> u64 {
        let shared = self.shared;
        if wanted > self.allowance {
            if !self.applies() || (!self.is_cold && is_cached()) {
                return wanted;
            }
            self.is_cold = true;
        }
        if self.allowance == 0 {
            if has_work(shared) {
                reached!("bookie: a large read waits for the journal");
                shared.runtime.clock.sleep(REST).await;
            }
            let before = std::mem::replace(&mut self.written, written(shared));
            let lead = LEAD_FACTOR * (self.written - before);
            self.allowance = shared.config.read_step_bytes.max(lead);
        }
        let granted = wanted.min(self.allowance);
        self.allowance -= granted;
        granted
    }

    /// Returns whether reads are divided into steps at this time.
    fn applies(&self) -> bool {
        let (shared, now) = (self.shared, self.shared.runtime.clock.now());
        let synced_at = shared.journals.iter().filter_map(|one| *one.synced_at.lock()).max();
        let is_writing =
            has_work(shared) || synced_at.is_some_and(|at| now.since(at) < WRITING_TIME);
        is_writing && shared.config.read_step_bytes > 0
    }
}

fn has_work(shared: &Shared) -> bool {
    shared.journals.iter().any(|journal| journal.bytes() > 0)
}

fn written(shared: &Shared) -> u64 {
    shared.journals.iter().map(|journal| journal.bytes_written.load(Ordering::Relaxed)).sum()
}
