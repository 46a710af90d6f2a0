//! The pace of large reads. A sync of the journal waits for the reads that the disk got before it, so a
//! consumer that reads an old backlog at full speed would delay every publish. Pure.

use std::time::Duration;

/// The pause between two steps of a read while a journal has work.
pub(super) const REST: Duration = Duration::from_millis(1);
/// A step may take this many times what the journals have written since the step before. So consumers
/// are not held below the rate of producers.
const LEAD_FACTOR: u64 = 4;
/// Reads stay divided into steps for this long after a sync, since another one is likely.
const WRITING_TIME: Duration = Duration::from_millis(50);

/// The activity of all journals of a bookie.
#[derive(Clone, Copy)]
pub(super) struct JournalLoad {
    /// Bytes written since the start.
    pub(super) written: u64,
    pub(super) has_work: bool,
    /// The time since the last sync.
    pub(super) idle: Duration,
}

/// The pace of one request.
pub(super) struct ReadPace {
    /// 0 if reads are never divided.
    step_bytes: u64,
    /// The bytes that are left of the current step.
    allowance: u64,
    /// The bytes that the journals had written when it began.
    written: u64,
    /// Some bytes were not in the page cache. It is not asked again, because asking loads the page.
    is_cold: bool,
    has_rested: bool,
}

impl ReadPace {
    pub(super) const fn new(step_bytes: u64, load: JournalLoad) -> Self {
        let written = load.written;
        Self { step_bytes, allowance: step_bytes, written, is_cold: false, has_rested: false }
    }

    /// Returns how many of `wanted` bytes may be read now; `None` if the caller must ask again after
    /// [`REST`]. That never happens twice in a row, in the first step, or for bytes in the page cache.
    pub(super) fn grant(
        &mut self,
        wanted: u64,
        load: JournalLoad,
        is_cached: impl FnOnce() -> bool,
    ) -> Option<u64> {
        let has_rested = std::mem::take(&mut self.has_rested);
        if wanted > self.allowance && !has_rested {
            let is_writing = load.has_work || load.idle < WRITING_TIME;
            if !is_writing || self.step_bytes == 0 || (!self.is_cold && is_cached()) {
                return Some(wanted);
            }
            self.is_cold = true;
        }
        if self.allowance == 0 {
            if load.has_work && !has_rested {
                self.has_rested = true;
                return None;
            }
            let lead = LEAD_FACTOR * (load.written - self.written);
            (self.allowance, self.written) = (self.step_bytes.max(lead), load.written);
        }
        let granted = wanted.min(self.allowance);
        self.allowance -= granted;
        Some(granted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUSY: JournalLoad = JournalLoad { written: 0, has_work: true, idle: Duration::MAX };

    #[test]
    fn only_reads_from_the_disk_are_divided() {
        let mut pace = ReadPace::new(100, BUSY);
        assert_eq!(pace.grant(800, BUSY, || true), Some(800));
        assert_eq!(pace.grant(800, BUSY, || false), Some(100));
        // The question before has loaded the page.
        assert_eq!(pace.grant(700, BUSY, || true), None);
        assert_eq!(pace.grant(700, BUSY, || true), Some(100));
    }

    #[test]
    fn steps_continue_without_pauses_for_a_while_after_a_sync() {
        let idle = |idle| JournalLoad { has_work: false, idle, ..BUSY };
        let mut pace = ReadPace::new(100, BUSY);
        assert_eq!(pace.grant(800, idle(REST), || false), Some(100));
        assert_eq!(pace.grant(700, idle(REST), || false), Some(100));
        assert_eq!(pace.grant(600, idle(WRITING_TIME), || false), Some(600));
    }
}
