//! P4 for compacted reads: the newest message of each key is there, whatever was compacted, trimmed
//! or interrupted.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::bundle_logs::topic_record;
use super::cluster_state::ClusterState;
use super::finding::Finding;
use crate::domain::LedgerId;
use crate::ledger::LedgerRecord;
use crate::metadata::{MetadataError, Pages};
use crate::simulator::history::History;
use crate::simulator::table_history::{TableFate, TableRead, TableWrite};

/// Compares the final compacted read with what was written.
pub(super) fn compacted_view(history: &History, finding: &mut Finding) {
    let table = &history.tables;
    let Some(view) = &table.view else { return };
    if !view.is_sorted_by(|one, two| one.place < two.place) {
        finding.broken("a compacted read returned messages out of order or twice".to_owned());
    }
    let mut newest: BTreeMap<u64, (_, &TableWrite)> = BTreeMap::new();
    for write in &table.writes {
        if let TableFate::Committed(place) = write.fate {
            let known = newest.entry(write.key).or_insert((place, write));
            if known.0 <= place {
                *known = (place, write);
            }
        }
    }
    let read: BTreeMap<u64, &TableRead> = view.iter().map(|read| (read.key, read)).collect();
    let is_unknown = |key: u64, value: Option<u64>| {
        let is_it = |one: &&TableWrite| one.key == key && one.value == value;
        table.writes.iter().filter(is_it).any(|one| one.fate == TableFate::Unknown)
    };
    for (key, (place, write)) in newest {
        finding.compared += 1;
        let is_right = match read.get(&key) {
            Some(read) if read.place == place => read.value == write.value,
            // A message without an answer may have been stored later.
            Some(read) => read.place > place && is_unknown(key, read.value),
            None => write.value.is_none() || is_unknown(key, None),
        };
        if !is_right {
            let found = read.get(&key);
            finding.broken(format!("key {key}: {write:?} is the newest message, read: {found:?}"));
        }
    }
}

#[derive(Deserialize)]
struct Record {
    #[serde(default)]
    properties: Vec<(String, String)>,
}

/// Returns whether a topic's result of compaction names a ledger, as the present one or as one to delete.
fn names(result: &str, ledger: LedgerId) -> bool {
    let Ok(result) = serde_json::from_str::<Value>(result) else { return false };
    let is_this = |found: &Value| *found == ledger.0;
    let unused = result["unused"].as_array();
    is_this(&result["current"]["ledger"]) || unused.is_some_and(|all| all.iter().any(is_this))
}

/// Returns the number of compacted ledgers and topics, or a ledger that its topic's record does not
/// name: nothing would ever delete it.
pub async fn compacted_ledgers_are_named(state: &ClusterState) -> Result<u64, String> {
    let unread = |error: MetadataError| format!("metadata cannot be read: {error}");
    let mut compared = 1;
    let mut pages = Pages::new(&state.metadata, LedgerRecord::PREFIX);
    while let Some(page) = pages.next().await.map_err(unread)? {
        for (key, versioned) in &page {
            let ledger: LedgerRecord = serde_json::from_slice(&versioned.value)
                .map_err(|error| format!("record {key}: {error}"))?;
            let Some(topic) = ledger.purpose.strip_prefix("compaction of ") else { continue };
            let found = topic_record(&state.nodes, topic).await?;
            let record = found.and_then(|found| serde_json::from_slice::<Record>(&found).ok());
            let named = record.into_iter().flat_map(|record| record.properties);
            let mut results = named.filter(|(name, _)| name == "compaction");
            compared += 1;
            if !results.any(|(_, result)| names(&result, ledger.ledger)) {
                return Err(format!(
                    "{topic} does not name its compacted ledger {}",
                    ledger.ledger
                ));
            }
        }
    }
    Ok(compared)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{EntryId, LedgerId, Position};
    use crate::simulator::history::Place;

    fn place(entry: i64) -> Place {
        Place { position: Position::new(LedgerId(1), EntryId(entry)), batch_index: -1 }
    }

    /// Returns the violations of a read, after key 1 was set twice, key 2 deleted, and key 3 set by a
    /// message without an answer.
    fn broken(view: &[(u64, Option<u64>, i64)]) -> usize {
        let mut history = History::default();
        for (key, deletes) in [(1, false), (2, false), (1, false), (2, true), (3, false)] {
            let index = history.tables.sent(key, deletes);
            history.tables.writes[index].fate = TableFate::Committed(place(index as i64));
        }
        history.tables.writes[4].fate = TableFate::Unknown;
        let read = |(key, value, entry): &(u64, Option<u64>, i64)| TableRead {
            key: *key,
            value: *value,
            place: place(*entry),
        };
        history.tables.view = Some(view.iter().map(read).collect());
        let mut finding = Finding::new("compacted_view", "P4");
        compacted_view(&history, &mut finding);
        assert_eq!(finding.compared, 2);
        finding.violations.len()
    }

    #[test]
    fn the_newest_message_of_each_key_must_be_there() {
        assert_eq!(broken(&[(1, Some(3), 2)]), 0);
        assert_eq!(broken(&[(1, Some(3), 2), (2, None, 3), (3, Some(5), 4)]), 0, "the log");
        assert_eq!(broken(&[]), 1, "key 1 is lost");
        assert_eq!(broken(&[(1, Some(1), 0)]), 1, "an old value");
        assert_eq!(broken(&[(2, Some(2), 1), (1, Some(3), 2)]), 1, "a deleted key");
        assert_eq!(broken(&[(1, Some(3), 2), (1, Some(3), 2)]), 1, "twice");
    }
}
