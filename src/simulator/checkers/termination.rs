//! P2, P4: a terminated topic ends for good, and its consumers learn that after the last message.

use super::finding::Finding;
use crate::simulator::feature_history::Feature;
use crate::simulator::history::History;

/// Checks that every confirmed termination named the end of the final log, and that this log has every
/// message with a receipt.
pub(super) fn termination_is_final(history: &History, finding: &mut Finding) {
    let (topic, log) = (Feature::Termination.topic(), history.features.log(Feature::Termination));
    let last = log.last().map(|one| one.id.position);
    for end in &history.features.termination.ends {
        finding.compared += 1;
        if *end != last {
            finding.broken(format!("{topic} was terminated at {end:?}, but ends at {last:?}"));
        }
    }
    for (number, _) in history.features.committed(Feature::Termination) {
        finding.compared += 1;
        if log.iter().all(|one| one.number != number) {
            finding.broken(format!("{topic} confirmed message {number}, but ends without it"));
        }
    }
}

/// Checks that the end is announced, but only after a termination and all acknowledgements.
pub(super) fn end_comes_last(history: &History, finding: &mut Finding) {
    let (topic, own) = (Feature::Termination.topic(), &history.features.termination);
    finding.compared += 1;
    if !own.is_announced {
        finding.broken(format!("{topic} did not announce its end after the heal"));
    }
    let Some((was_requested, acknowledged)) = &own.first_notice else { return };
    if !was_requested {
        finding.broken(format!("{topic} announced its end before it was terminated"));
    }
    for one in history.features.log(Feature::Termination) {
        finding.compared += 1;
        if !acknowledged.contains(&one.number) {
            finding.broken(format!("{topic} announced its end before {} was acknowledged", one.id));
        }
    }
}
