//! P3: with deduplication, a repeated message is stored once, and no message is taken for a duplicate
//! that was never stored.

use super::finding::Finding;
use crate::simulator::feature_history::Feature;
use crate::simulator::history::History;

/// Checks that the log counts from 0 without gaps and includes every message with a receipt.
pub(super) fn stored_once(history: &History, finding: &mut Finding) {
    let (topic, log) =
        (Feature::Deduplication.topic(), history.features.log(Feature::Deduplication));
    for (expected, stored) in log.iter().enumerate() {
        finding.compared += 1;
        if stored.number != expected {
            let (number, id) = (stored.number, stored.id);
            return finding
                .broken(format!("{topic} has sequence id {number} at {id}, not {expected}"));
        }
    }
    for (number, _) in history.features.committed(Feature::Deduplication) {
        finding.compared += 1;
        if number >= log.len() {
            finding.broken(format!("{topic} confirmed sequence id {number}, but does not have it"));
        }
    }
}
