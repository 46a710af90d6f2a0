//! P4: a seek moves a subscription exactly to its target, but never beyond the end of the log.

use super::finding::Finding;
use crate::simulator::feature_history::{Feature, Sought};
use crate::simulator::history::History;

/// Checks the first message after each seek to a message of a batch or to a time.
pub(super) fn seek_is_exact(history: &History, finding: &mut Finding) {
    let (topic, log) = (Feature::Seeks.topic(), history.features.log(Feature::Seeks));
    for &(sought, first) in &history.features.seeks {
        let expected = match sought {
            Sought::Message(id) => Some(id),
            Sought::Time(time) => log.iter().find(|one| one.publish_time >= time).map(|one| one.id),
            Sought::BeyondEnd(_) => continue,
        };
        finding.compared += 1;
        if expected != Some(first) {
            finding.broken(format!("{topic} delivered {first} after a seek to {sought:?}"));
        }
    }
}

/// Checks that a cursor that was sent beyond the end of the log gets the next message published.
pub(super) fn cursor_within_log(history: &History, finding: &mut Finding) {
    let topic = Feature::Seeks.topic();
    for &(sought, first) in &history.features.seeks {
        let Sought::BeyondEnd(next) = sought else { continue };
        finding.compared += 1;
        if first != next {
            finding.broken(format!(
                "{topic} delivered {first} after a seek beyond its end, not {next}"
            ));
        }
    }
}
