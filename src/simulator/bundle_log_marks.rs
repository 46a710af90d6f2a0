//! The coverage marks of the logs of bundles; see `mark_list.rs`.

use super::mark_list::{ListedMark, seeds, unit};

/// Sorted by name.
pub(super) const BUNDLE_LOG_MARKS: &[ListedMark] = &[
    seeds(100, "bundle log: a segment was deleted"),
    seeds(100, "bundle log: a sparse segment is copied"),
    seeds(100, "bundle log: a topic fell asleep"),
    seeds(100, "bundle log: a topic got a ledger of its own"),
    seeds(1_000, "bundle log: a topic was asked for while it fell asleep"),
    unit("bundle_logs::an_older_topic", "bundle log: a topic was imported"),
    seeds(300, "bundle log: a topic was loaded for its upkeep"),
    seeds(300, "bundle log: another broker was asked for its topics"),
    seeds(100, "bundle log: continued in a new segment"),
    unit(
        "bundle_logs::a_broker_of_a_lower",
        "bundle log: created while another broker used metadata",
    ),
    unit("bundle_logs::a_deposed_owner", "bundle log: its record names another owner"),
    unit("bundle_logs::changes_that_a_failed", "bundle log: its writer failed"),
    seeds(300, "bundle log: replayed by the next owner"),
];
