//! P4: a consumer holds a limited number of messages, and those that it always returns reach the dead
//! letter topic.

use super::finding::Finding;
use crate::simulator::feature_history::{Feature, Purpose, UNACKED_MAX};
use crate::simulator::history::History;

/// Checks that the limit of unacknowledged messages holds, and that deliveries resume after it.
pub(super) fn unacked_limit(history: &History, finding: &mut Finding) {
    let (topic, features) = (Feature::Poison.topic(), &history.features);
    for &held in &features.held {
        finding.compared += 1;
        if held > UNACKED_MAX {
            finding
                .broken(format!("a consumer of {topic} held {held} messages, not {UNACKED_MAX}"));
        }
    }
    for (number, sent) in features.committed(Feature::Poison) {
        finding.compared += 1;
        if sent.purpose == Purpose::Plain && !features.handled.contains(&number) {
            finding.broken(format!("{topic} never delivered number {number}"));
        }
    }
}

/// Checks that the dead letter topic has every poison message at least once.
pub(super) fn dead_letters(history: &History, finding: &mut Finding) {
    let (topic, features) = (Feature::Poison.topic(), &history.features);
    let committed = features.committed(Feature::Poison);
    for (number, _) in committed.filter(|(_, sent)| sent.purpose == Purpose::Poison) {
        finding.compared += 1;
        let mut letters = features.stored_purposes(Feature::DeadLetters);
        if !letters.any(|(_, purpose)| purpose == Purpose::CopyOf(number)) {
            finding.broken(format!("number {number} of {topic} is not in the dead letter topic"));
        }
    }
}
