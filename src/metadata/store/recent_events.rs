//! The newest changes, kept for watchers that resume on this node: a watcher that has seen all
//! changes up to a revision still covered here continues without reading the state again.

use std::collections::VecDeque;

use super::limits::{RECENT_BYTES_MAX, RECENT_EVENTS_MAX};
use crate::invariant;
use crate::metadata::{Revision, WatchEvent};

/// The newest changes, in order.
#[derive(Default)]
pub(super) struct RecentEvents {
    events: VecDeque<WatchEvent>,
    bytes: usize,
    /// All changes after this revision are present.
    covered_from: Revision,
}

/// Returns the size of an event, in bytes.
fn cost(event: &WatchEvent) -> usize {
    match event {
        WatchEvent::Put { key, value } => key.len() + value.value.len(),
        WatchEvent::Deleted { key, .. } => key.len(),
    }
}

impl RecentEvents {
    /// Creates an empty list for a store that is already at `revision`.
    pub(super) fn behind(revision: Revision) -> Self {
        Self { covered_from: revision, ..Self::default() }
    }

    /// Appends changes and discards the oldest ones beyond the limits.
    pub(super) fn keep(&mut self, events: &[WatchEvent]) {
        for event in events {
            let newest = self.events.back().map_or(self.covered_from, WatchEvent::revision);
            invariant!(
                event.revision().0 == newest.0 + 1,
                "revision {:?} is dispatched behind {newest:?}",
                event.revision()
            );
            self.bytes += cost(event);
            self.events.push_back(event.clone());
        }
        while self.events.len() > RECENT_EVENTS_MAX || self.bytes > RECENT_BYTES_MAX {
            let Some(oldest) = self.events.pop_front() else { return };
            self.bytes -= cost(&oldest);
            self.covered_from = oldest.revision();
        }
    }

    /// Returns the changes under a prefix after `after`, if all of them are present. A store at a
    /// revision older than `after` is not the one the watcher has seen.
    pub(super) fn after(
        &self,
        after: Revision,
        prefix: &str,
        newest: Revision,
    ) -> Option<Vec<WatchEvent>> {
        if after < self.covered_from || after > newest {
            return None;
        }
        let first = self.events.partition_point(|event| event.revision() <= after);
        let missed = self.events.iter().skip(first);
        Some(missed.filter(|event| event.key().starts_with(prefix)).cloned().collect())
    }
}
