//! Decisions about compaction on a disk that is nearly full.

use super::storage::Run;
use crate::domain::MEBIBYTE;

/// The share of garbage from which a log is compacted, in percent: before the bookie is full, and then.
const GARBAGE_PERCENT_SHORT: u64 = 25;
const GARBAGE_PERCENT_FULL: u64 = 5;
/// Less garbage than this part of `free_space_low_bytes` is not worth a new log.
const GARBAGE_PART_MIN: u64 = 256;
const GARBAGE_BYTES_ENOUGH: u64 = MEBIBYTE;
/// One step copies this part of `free_space_low_bytes`, and leaves as much free.
pub(super) const STEP_PART: u64 = 16;
const STEP_BYTES_MAX: u64 = 32 * MEBIBYTE;

/// Returns the logs to compact, the one with the largest share of garbage first. Each of `logs` is an id, a
/// length and the bytes in use.
pub(super) fn wasteful(
    logs: impl Iterator<Item = (u64, u64, u64)>,
    is_full: bool,
    low: u64,
) -> Vec<u64> {
    let percent_min = if is_full { GARBAGE_PERCENT_FULL } else { GARBAGE_PERCENT_SHORT };
    let bytes_min = (low / GARBAGE_PART_MIN).min(GARBAGE_BYTES_ENOUGH);
    let mut found = Vec::new();
    for (log, length, used) in logs {
        let garbage = length.saturating_sub(used);
        let percent = garbage * 100 / length.max(1);
        if percent >= percent_min && garbage >= bytes_min {
            found.push((percent, log));
        }
    }
    found.sort_unstable_by(|one, other| other.cmp(one));
    found.into_iter().map(|(_, log)| log).collect()
}

/// Takes the last runs, as many as one step copies; none if the free space does not allow it.
pub(super) fn take_step(runs: &mut Vec<Run>, free: u64, low: u64) -> Vec<Run> {
    let size = (low / STEP_PART).min(STEP_BYTES_MAX);
    let (mut step, mut bytes) = (Vec::new(), 0);
    while bytes <= size
        && let Some(run) = runs.pop_if(|run| bytes + u64::from(run.length) + size <= free)
    {
        bytes += u64::from(run.length);
        step.push(run);
    }
    // In ascending order, entries are appended to a half instead of inserted.
    step.sort_by_key(|run| (run.ledger, run.first));
    step
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_bookie_compacts_logs_with_little_garbage_last() {
        let logs = [(1, 1000, 900), (2, 1000, 0), (3, 1000, 990), (4, 1000, 500), (5, 10, 5)];
        assert_eq!(wasteful(logs.into_iter(), false, 2560), [2, 4]);
        assert_eq!(wasteful(logs.into_iter(), true, 2560), [2, 4, 1]);
    }
}
