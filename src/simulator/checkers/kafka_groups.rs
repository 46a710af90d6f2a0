//! P4 and P5 for Kafka's groups.

use super::finding::Finding;
use crate::simulator::history::History;
use crate::simulator::kafka_history::{Claim, Commit, Resumed};

fn is_same_partition(one: &Claim, other: &Claim) -> bool {
    (one.group, one.partition) == (other.group, other.partition)
}

/// Checks that a partition has one owner in each generation, and that the former owner cannot commit once
/// the next one has been told.
pub(super) fn one_owner(history: &History, finding: &mut Finding) {
    let history = &history.kafka;
    for claim in &history.claims {
        let is_rival =
            |other: &Claim| is_same_partition(claim, other) && other.member != claim.member;
        let is_equal = |other: &&Claim| is_rival(other) && other.generation == claim.generation;
        let is_late = |commit: &&Commit| {
            is_rival(&commit.claim)
                && commit.claim.generation < claim.generation
                && commit.sent_at > claim.since
                && commit.known_at.is_some()
        };
        finding.compared += 1;
        if let Some(other) = history.claims.iter().find(is_equal) {
            finding.broken(format!("two owners: {claim:?} and {other:?}"));
        } else if let Some(commit) = history.commits.iter().find(is_late) {
            finding.broken(format!("{commit:?} was taken after {claim:?}"));
        }
    }
}

/// Checks that a member resumes at an offset that was committed, and not at one that was replaced.
pub(super) fn commits_never_go_back(history: &History, finding: &mut Finding) {
    let commits = &history.kafka.commits;
    for resumed @ Resumed { claim, asked_at, offset } in &history.kafka.resumed {
        finding.compared += 1;
        let found = commits.get(*offset as usize);
        let Some(found) =
            found.filter(|one| is_same_partition(claim, &one.claim) && !one.is_refused)
        else {
            finding.broken(format!("nobody has committed {resumed:?}"));
            continue;
        };
        // A commit without a response may arrive after later ones of the same member.
        let replaces = |other: &&Commit| {
            let is_successor = other.claim.member != found.claim.member
                && other.claim.generation > found.claim.generation;
            is_same_partition(claim, &other.claim)
                && other.known_at.is_some_and(|at| at < *asked_at)
                && (is_successor || found.known_at.is_some_and(|at| at <= other.sent_at))
        };
        if let Some(later) = commits.iter().find(replaces) {
            finding.broken(format!("{resumed:?} is older than {later:?}"));
        }
    }
}
