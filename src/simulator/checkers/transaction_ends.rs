//! P9 and P6: the end of a transaction is final, and it comes without the client too.

use super::finding::Finding;
use crate::simulator::feature_history::{Feature, Purpose};
use crate::simulator::history::History;

/// Checks that messages after a commit are refused, and that only committed messages are visible.
pub(super) fn ended_stays_ended(history: &History, finding: &mut Finding) {
    let (topic, features) = (Feature::Transactions.topic(), &history.features);
    for (number, sent) in features.sent(Feature::Transactions).iter().enumerate() {
        finding.compared += u64::from(sent.purpose != Purpose::Plain);
        if sent.purpose == Purpose::Late && sent.receipt.is_some() {
            finding.broken(format!("{topic} took number {number} after its transaction had ended"));
        }
    }
    for (id, purpose) in features.stored_purposes(Feature::Transactions) {
        if purpose != Purpose::Plain {
            finding.broken(format!("{topic} shows {id}, which no commit includes ({purpose:?})"));
        }
    }
}

/// Checks that transactions of dead clients hold later messages back for a limited time.
pub(super) fn abandoned_ends(history: &History, finding: &mut Finding) {
    let (topic, time) = (Feature::Transactions.topic(), history.features.held_back);
    finding.compared += 1;
    if time > history.features.patience() {
        finding.broken(format!("{topic} could not be read to its end {time:?} after recovery"));
    }
}
