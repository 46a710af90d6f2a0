//! P2: every step of a member of the metadata group follows the rules of Raft, and a repeated change gets
//! the answer of its first attempt.

use std::collections::BTreeMap;

use super::finding::Finding;
use crate::simulator::history::History;

/// Reports the verdict of `member_steps.rs`.
pub(super) fn rules_of_raft(history: &History, finding: &mut Finding) {
    let steps = &history.metadata.steps;
    finding.compared += steps.count;
    if let Some(detail) = &steps.broken {
        finding.broken(detail.clone());
    }
}

/// Compares the results of all attempts at a change that succeeded, as long as its client waits for one.
pub(super) fn same_answer(history: &History, finding: &mut Finding) {
    let mut answered_below: BTreeMap<u64, u64> = BTreeMap::new();
    let mut made = BTreeMap::new();
    for (index, id, result) in &history.metadata.results {
        let below = answered_below.entry(id.client).or_default();
        *below = id.answered_below.max(*below);
        let first = *made.entry((id.client, id.sequence)).or_insert(result);
        finding.compared += 1;
        if first.is_ok() && id.sequence >= *below && first != result {
            finding.broken(format!("{id:?} got {first:?}, and {result:?} at entry {index}"));
        }
    }
}
