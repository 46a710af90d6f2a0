//! The coverage marks of serving while a node is away; see `mark_list.rs`.

use super::listed_mark::{ListedMark, scenario};

/// Sorted by name.
pub(super) const AVAILABILITY_MARKS: &[ListedMark] = &[
    scenario("node_away::a_recovery_reports", "ledger recovery: a gap was reported"),
    scenario("node_away::an_open_ledger", "ledger writer: a gap was reported"),
    scenario("too_few_bookies::with_one_of_three", "ledger: created with a vacancy"),
    scenario("node_away::a_frozen_leader", "metadata: a call was redirected to a new leader"),
    scenario("node_away::a_cut_off_node", "ownership: the broker's isolation began or ended"),
];
