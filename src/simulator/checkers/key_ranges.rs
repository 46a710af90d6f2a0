//! P4: consumers and readers that choose a range of keys get all of these keys, and no others.

use super::finding::Finding;
use crate::simulator::feature_history::{Feature, RangeSession, is_in};
use crate::simulator::history::History;

pub(super) fn only_own_keys(history: &History, finding: &mut Finding) {
    let topic = Feature::KeyRanges.topic();
    for RangeSession { range, received, .. } in &history.features.ranges {
        finding.compared += received.len() as u64;
        if let Some(number) = received.iter().find(|number| !is_in(**number, *range)) {
            finding.broken(format!("{topic} gave message {number} to the wrong range {range:?}"));
        }
    }
}

/// Checks that the subscription got the whole log, and each reader its part without gaps.
pub(super) fn ranges_miss_nothing(history: &History, finding: &mut Finding) {
    let (topic, features) = (Feature::KeyRanges.topic(), &history.features);
    finding.compared += features.log(Feature::KeyRanges).len() as u64;
    for id in features.missed_by_ranges() {
        finding.broken(format!("{topic} gave {id} to no consumer"));
    }
    for RangeSession { range, received, .. } in features.ranges.iter().filter(|one| one.is_reader) {
        let stored: Vec<usize> = features.stored_in(*range).collect();
        finding.compared += received.len() as u64;
        if !stored.starts_with(received) {
            finding
                .broken(format!("{topic} has {stored:?} in {range:?}; a reader got {received:?}"));
        }
    }
}
