//! P4: one consumer of a Shared subscription gets all chunks of a message, in order.

use std::collections::BTreeMap;

use super::finding::Finding;
use crate::simulator::feature_history::{CHUNKS, Feature};
use crate::simulator::history::History;

/// Checks that each consumer gets each message from its first chunk on, and that one got all chunks.
pub(super) fn chunks_stay_together(history: &History, finding: &mut Finding) {
    let (topic, chunks) = (Feature::Chunks.topic(), &history.features.chunks);
    for received in &chunks.received {
        let mut next = BTreeMap::new();
        for number in received {
            let (message, index) = (number / CHUNKS, number % CHUNKS);
            let expected = next.insert(message, index + 1).unwrap_or(0);
            finding.compared += 1;
            if index != expected {
                finding.broken(format!(
                    "{topic} gave a consumer chunk {index} of message {message}, not {expected}"
                ));
            }
        }
    }
    finding.compared += chunks.committed.len() as u64;
    for message in chunks.committed.difference(&chunks.assembled) {
        finding.broken(format!("{topic} gave no consumer all chunks of message {message}"));
    }
}
