//! P6: after the heal, a watcher knows exactly the topics that exist and match its pattern.

use super::finding::Finding;
use crate::simulator::history::History;

pub(super) fn watcher_knows_topics(history: &History, finding: &mut Finding) {
    let (watched, existing) = &history.features.final_lists;
    finding.compared += watched.union(existing).count() as u64;
    if watched != existing {
        finding.broken(format!("a watcher knows {watched:?}, but the topics are {existing:?}"));
    }
}
