//! A member's contact with its group: the leader, and the members that do not answer it. Each
//! change is one line in the log. Consensus depends on none of it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::shared::MemberStatus;
use crate::domain::Instant;
use crate::metadata::consensus::{Body, MemberId, Membership, Role, Term};

/// The time without an answer after which a leader reports a member as lost.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// The time without a leader after which a member reports that there is no quorum: several elections.
const LEADERLESS_MAX: Duration = Duration::from_secs(3);
/// The most time that counts between two updates: a suspended member has missed no answers.
const STEP_MAX: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Contact {
    updated: Option<Instant>,
    /// The last leader that was reported, unless its loss was reported since.
    leader: Option<(MemberId, Term)>,
    leaderless: Duration,
    /// The time since each other member's last answer; empty unless this member leads.
    silence: BTreeMap<MemberId, Duration>,
    lost: BTreeSet<MemberId>,
    membership: Membership,
}

impl Contact {
    /// Notes a message. Only an answer shows that messages arrive in both directions.
    pub(super) fn heard(&mut self, member: MemberId, body: &Body) {
        if matches!(body, Body::AppendAnswer(_) | Body::SnapshotAnswer { .. }) {
            self.silence.entry(member).and_modify(|silence| *silence = Duration::ZERO);
        }
    }

    /// Logs the changes since the last call, and sets `status.lost`.
    pub(super) fn update(&mut self, now: Instant, status: &mut MemberStatus) {
        let passed = self.updated.replace(now).map(|last| now.since(last).min(STEP_MAX));
        let passed = passed.unwrap_or_default();
        if self.membership != status.membership && !status.membership.is_joint() {
            self.membership = status.membership.clone();
            let names = |members: &BTreeSet<MemberId>| {
                let name = |id: &MemberId| format!("{id}@{}", address_of(status, *id));
                members.iter().map(name).collect::<Vec<_>>().join(",")
            };
            let Membership { voters, learners, .. } = &status.membership;
            let (voters, learners) = (names(voters), names(learners));
            tracing::info!(voters, learners, "metadata group membership");
        }
        self.update_leader(passed, status);
        self.update_members(passed, status);
        if status.lost != self.lost {
            status.lost.clone_from(&self.lost);
        }
    }

    fn update_leader(&mut self, passed: Duration, status: &MemberStatus) {
        let Some(leader) = status.leader else {
            let before = self.leaderless;
            self.leaderless += passed;
            if before < LEADERLESS_MAX && self.leaderless >= LEADERLESS_MAX {
                self.leader = None;
                if status.membership.members().contains(&status.id) {
                    tracing::warn!("no metadata quorum: this node has no contact with a leader");
                } else {
                    let member = status.id.0;
                    tracing::info!(member, "this node is not a member of the metadata group");
                }
            }
            return;
        };
        let had_no_quorum = std::mem::take(&mut self.leaderless) >= LEADERLESS_MAX;
        if self.leader.replace((leader, status.term)) == Some((leader, status.term)) {
            return;
        }
        let (member, address, term) = (leader.0, address_of(status, leader), status.term);
        if had_no_quorum {
            tracing::info!(member, address, term, "metadata quorum is back, with this leader");
        } else {
            tracing::info!(member, address, term, "new metadata leader");
        }
    }

    fn update_members(&mut self, passed: Duration, status: &MemberStatus) {
        // `matched` names the other members while this one leads.
        let is_followed =
            |id: &MemberId| status.role == Role::Leader && status.matched.contains_key(id);
        self.silence.retain(|id, _| is_followed(id));
        self.lost.retain(is_followed);
        for id in status.matched.keys() {
            let silence = self.silence.entry(*id).and_modify(|silence| *silence += passed);
            let is_silent = *silence.or_default() >= SILENCE_MAX;
            if is_silent && self.lost.insert(*id) {
                let address = address_of(status, *id);
                tracing::warn!(member = id.0, address, "metadata member lost: it does not answer");
            } else if !is_silent && self.lost.remove(id) {
                let address = address_of(status, *id);
                tracing::info!(member = id.0, address, "metadata member is back");
            }
        }
    }
}

fn address_of(status: &MemberStatus, member: MemberId) -> &str {
    status.membership.addresses.get(&member).map_or("", String::as_str)
}
