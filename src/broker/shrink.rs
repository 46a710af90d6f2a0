//! Frees the spare memory of collections, which adds up over many idle topics.

use std::collections::BTreeMap;

/// Frees the node that a map keeps after its last item is removed.
pub(super) fn shrink_map<K, V>(map: &mut BTreeMap<K, V>) {
    if map.is_empty() {
        *map = BTreeMap::new();
    }
}
