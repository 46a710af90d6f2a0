//! The members of a group, and its quorums.

use std::collections::{BTreeMap, BTreeSet};

use super::Index;

/// Identifies a member. An id is never reused: a member whose disk was lost returns under a new id,
/// because the votes and acknowledgements given under the old one are lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberId(pub u64);

impl std::fmt::Display for MemberId {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}", self.0)
    }
}

/// The members of a group. While `outgoing` is not empty the membership is *joint*: a decision
/// needs a quorum of `voters` and a quorum of `outgoing`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Membership {
    /// Members that vote and count for commits.
    pub voters: BTreeSet<MemberId>,
    /// The voters before the change under way; empty when there is none.
    pub outgoing: BTreeSet<MemberId>,
    /// Members that receive the log without counting.
    pub learners: BTreeSet<MemberId>,
    /// The node-to-node address of each member. Not used by consensus itself.
    pub addresses: BTreeMap<MemberId, String>,
}

impl Membership {
    /// Creates a group of these voters.
    pub fn of_voters(voters: impl IntoIterator<Item = (MemberId, String)>) -> Self {
        let addresses: BTreeMap<MemberId, String> = voters.into_iter().collect();
        Self { voters: addresses.keys().copied().collect(), addresses, ..Self::default() }
    }

    /// Returns whether a change of voters is under way.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Returns whether this member's vote counts.
    pub fn is_voter(&self, member: MemberId) -> bool {
        self.voters.contains(&member) || self.outgoing.contains(&member)
    }

    /// Returns whether this member is a quorum by itself.
    pub fn is_sole_voter(&self, member: MemberId) -> bool {
        self.voters.len() == 1 && self.voters.contains(&member) && !self.is_joint()
    }

    /// Returns all members that receive the log.
    pub fn members(&self) -> BTreeSet<MemberId> {
        self.voters.iter().chain(&self.outgoing).chain(&self.learners).copied().collect()
    }

    /// Returns whether the members for which `has` is true are a quorum; of a joint membership, in
    /// both halves.
    pub fn is_quorum(&self, has: impl Fn(MemberId) -> bool) -> bool {
        let majority = |half: &BTreeSet<MemberId>| {
            half.iter().filter(|member| has(**member)).count() > half.len() / 2
        };
        majority(&self.voters) && (!self.is_joint() || majority(&self.outgoing))
    }

    /// Returns the highest index that a quorum has, given the index of each member.
    pub fn quorum_index(&self, has: impl Fn(MemberId) -> Index) -> Index {
        let candidates = self.voters.iter().chain(&self.outgoing).map(|member| has(*member));
        let reached = |index: &Index| self.is_quorum(|member| has(member) >= *index);
        candidates.filter(reached).max().unwrap_or(0)
    }

    /// Returns the membership that ends the change under way.
    pub(super) fn left(&self) -> Self {
        let mut left = self.clone();
        left.outgoing = BTreeSet::new();
        let members = left.members();
        left.addresses.retain(|member, _| members.contains(member));
        left
    }

    pub(super) fn cost(&self) -> usize {
        let ids = self.voters.len() + self.outgoing.len() + self.learners.len();
        16 * ids + self.addresses.values().map(|address| 16 + address.len()).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(members: &[u64]) -> BTreeSet<MemberId> {
        members.iter().copied().map(MemberId).collect()
    }

    fn group(voters: &[u64], outgoing: &[u64], learners: &[u64]) -> Membership {
        let mut group = Membership {
            voters: ids(voters),
            outgoing: ids(outgoing),
            learners: ids(learners),
            ..Membership::default()
        };
        group.addresses =
            group.members().into_iter().map(|member| (member, "here".to_owned())).collect();
        group
    }

    fn agrees(group: &Membership, members: &[u64]) -> bool {
        let members = ids(members);
        group.is_quorum(|member| members.contains(&member))
    }

    #[test]
    fn more_than_half_is_a_quorum() {
        for (size, needed) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3)] {
            let everyone: Vec<u64> = (1..=size).collect();
            let group = group(&everyone, &[], &[7]);
            for count in 0..=everyone.len() {
                assert_eq!(
                    agrees(&group, &everyone[..count]),
                    count >= needed,
                    "{count} of {size}"
                );
            }
            assert!(!agrees(&group, &[7, 8, 9]), "of members without a vote");
        }
    }

    #[test]
    fn a_joint_membership_needs_both_halves() {
        let group = group(&[1, 2, 3], &[3, 4, 5], &[6]);
        assert!(group.is_joint() && !group.left().is_joint());
        for (members, are_enough) in [
            (&[1, 2, 3][..], false),
            (&[3, 4, 5], false),
            (&[1, 2, 4], false),
            (&[1, 4, 5], false),
            (&[1, 3, 4], true),
            (&[1, 2, 4, 5], true),
        ] {
            assert_eq!(agrees(&group, members), are_enough, "{members:?}");
        }
        assert!(group.is_voter(MemberId(1)) && group.is_voter(MemberId(5)));
        assert!(!group.is_voter(MemberId(6)));
        assert_eq!(group.members(), ids(&[1, 2, 3, 4, 5, 6]));
        let left = group.left();
        assert_eq!((left.voters.clone(), left.members()), (ids(&[1, 2, 3]), ids(&[1, 2, 3, 6])));
        assert_eq!(left.addresses.into_keys().collect::<BTreeSet<_>>(), ids(&[1, 2, 3, 6]));
    }

    #[test]
    fn what_a_quorum_has_is_the_highest_index_that_so_many_reach() {
        let index = |group: &Membership, has: &[u64]| {
            group.quorum_index(|MemberId(member)| has[member as usize - 1])
        };
        assert_eq!(index(&group(&[1], &[], &[]), &[4]), 4);
        assert_eq!(index(&group(&[1, 2], &[], &[]), &[4, 9]), 4);
        assert_eq!(index(&group(&[1, 2, 3], &[], &[]), &[9, 5, 7]), 7);
        assert_eq!(index(&group(&[1, 2, 3, 4], &[], &[]), &[8, 5, 7, 6]), 6);
        assert_eq!(index(&group(&[1, 2, 3], &[], &[4, 5]), &[3, 2, 1, 9, 9]), 2);
        // Two of the first half have 9, two of the second half have 4.
        assert_eq!(index(&group(&[1, 2, 3], &[3, 4, 5], &[]), &[9, 9, 1, 4, 6]), 4);
    }
}
