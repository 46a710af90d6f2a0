//! The coverage marks of the logs of bundles, and of splits and merges; see `mark_list.rs`.

use super::listed_mark::{ListedMark, seeds, unit};

/// Sorted by name.
pub(super) const BUNDLE_LOG_MARKS: &[ListedMark] = &[
    seeds(100, "bundle log: a segment was deleted"),
    seeds(100, "bundle log: a sparse segment is copied"),
    seeds(100, "bundle log: a topic fell asleep"),
    seeds(100, "bundle log: a topic got a ledger of its own"),
    seeds(1_000, "bundle log: a topic was asked for while it fell asleep"),
    unit("bundle_logs::an_older_topic", "bundle log: a topic was imported"),
    seeds(300, "bundle log: a topic was loaded for its upkeep"),
    seeds(100, "bundle log: an heir was settled"),
    seeds(300, "bundle log: another broker was asked for its topics"),
    seeds(100, "bundle log: continued in a new segment"),
    unit(
        "bundle_logs::a_broker_of_a_lower",
        "bundle log: created while another broker used metadata",
    ),
    unit("reshaping::a_broker_with_an_old", "bundle log: its bundle was replaced"),
    unit("bundle_logs::a_deposed_owner", "bundle log: its record names another owner"),
    unit("bundle_logs::changes_that_a_failed", "bundle log: its writer failed"),
    seeds(300, "bundle log: neighbouring places were read together"),
    seeds(300, "bundle log: replayed by the next owner"),
    seeds(100, "bundle log: topics were inherited"),
    seeds(300, "nemesis: bundles were split or merged"),
    seeds(300, "ownership: a bundle is split by load"),
    seeds(10_000, "ownership: a bundle was replaced while it was taken"),
    seeds(3_000, "ownership: light bundles are merged"),
    seeds(1_000, "ownership: two brokers changed a division at once"),
];
