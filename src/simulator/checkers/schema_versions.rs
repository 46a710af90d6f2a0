//! P2: a version names one schema for ever, at every broker.

use std::collections::BTreeMap;

use super::finding::Finding;
use crate::simulator::history::History;

/// Checks each answer about a version against the first one, which confirmed it.
pub(super) fn one_schema_per_version(history: &History, finding: &mut Finding) {
    let mut known = BTreeMap::new();
    for (version, schema) in &history.features.schemas {
        let first = *known.entry(version.as_ref()).or_insert(schema);
        finding.compared += 1;
        if first != schema {
            finding.broken(format!("schema version {version:x} was {first:?}, then {schema:?}"));
        }
    }
}
