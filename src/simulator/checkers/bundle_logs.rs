//! P1, P2, P4 for topics that share the logs of their bundles.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::finding::Finding;
use crate::domain::TopicName;
use crate::node::Node;
use crate::simulator::history::History;

/// Returns the record of a topic, from metadata or from the broker with the log of its bundle.
pub(super) async fn topic_record(
    nodes: &[Arc<Node>],
    topic: &str,
) -> Result<Option<Bytes>, String> {
    let name = TopicName::parse(topic).map_err(|error| error.to_string())?;
    let mut last = "no broker serves".to_owned();
    for broker in nodes.iter().filter_map(|node| node.broker()) {
        match broker.topic_record(&name).await {
            Ok(record) => return Ok(record),
            Err(error) => last = format!("the record of {topic}: {error}"),
        }
    }
    Err(last)
}

/// Checks that each table equals the one that a takeover would find, and that its places hold what it says.
pub(super) async fn tables_are_stored(nodes: &[Arc<Node>]) -> Result<u64, String> {
    let mut compared = 0;
    for broker in nodes.iter().filter_map(|node| node.broker()) {
        compared += broker.audit_logs().await.map_err(|error| error.to_string())?;
    }
    Ok(compared)
}

/// Checks that positions of a quiet topic rise, that each committed message is delivered at its position,
/// and that none comes again after its acknowledgement.
pub fn quiet_topics_keep_all(history: &History) -> Finding {
    let mut finding = Finding::new("quiet_topics_keep_all", "P1");
    for (name, topic) in &history.quiet_topics {
        let Some(rest) = &topic.rest else { continue };
        if !topic.committed.is_sorted_by(|one, next| one.0 < next.0) {
            finding.broken_promise("P2", format!("{name}: the positions in receipts do not rise"));
        }
        for (position, payload) in &topic.committed {
            finding.compared += 1;
            let found = rest.get(position).or(topic.consumed.get(position));
            if found != Some(payload) {
                finding.broken(format!("{name}: {position} has {found:?} instead of {payload:?}"));
            }
        }
        let mut seen: BTreeSet<_> = rest.keys().collect();
        for position in topic.acknowledged.iter().filter(|position| !seen.insert(*position)) {
            finding
                .broken_promise("P4", format!("{name}: {position} came again after its receipt"));
        }
    }
    finding
}
