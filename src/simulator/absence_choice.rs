//! The choice of the nodes that stay away, and of the fault that keeps them away.

use super::draw::Draw;
use super::shape::Shape;
use crate::node::Roles;
use crate::runtime::Random;

/// Share of the swarms with faults that draw an absence. Some of them cannot spare a node, so about half
/// of all swarms have one.
const ABSENCE_PERCENT: u64 = 64;

/// The fault that keeps nodes away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    /// An orderly stop, as by SIGTERM.
    Stopped,
    /// A crash, of which peers are not notified.
    Crashed,
    /// SIGSTOP.
    Frozen,
    /// Cut off from all other nodes and from clients.
    Isolated,
    /// Cut off from the other nodes, while clients still reach them.
    CutOff,
    /// Like `CutOff`, but what they send arrives.
    CutInbound,
    /// Like `CutOff`, but what the others send arrives.
    CutOutbound,
}

impl Absence {
    const ALL: [Self; 7] = [
        Self::Stopped,
        Self::Crashed,
        Self::Frozen,
        Self::Isolated,
        Self::CutOff,
        Self::CutInbound,
        Self::CutOutbound,
    ];

    /// Returns the fault of a seed, if it has one.
    pub(super) fn draw(draw: &Draw) -> Option<Self> {
        draw.chance("stays away", ABSENCE_PERCENT).then(|| draw.pick("absence", &Self::ALL))
    }

    /// Returns the name used in reports and by `--with`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Stopped => "stopped",
            Self::Crashed => "crashed",
            Self::Frozen => "frozen",
            Self::Isolated => "isolated",
            Self::CutOff => "cut-off",
            Self::CutInbound => "cut-inbound",
            Self::CutOutbound => "cut-outbound",
        }
    }

    /// Returns whether the absent nodes answer clients.
    pub(super) const fn is_reachable(self) -> bool {
        matches!(self, Self::CutOff | Self::CutInbound | Self::CutOutbound)
    }
}

/// Returns whether a cluster must keep serving without nodes of these roles. A metadata quorum, a broker and
/// an ack quorum of bookies must remain, and fewer than an ack quorum of bookies may leave: they could hold
/// the only copies of an entry, and recovery could not rule out that they do.
pub(super) fn is_tolerable(shape: Shape, away: impl Iterator<Item = Roles> + Clone) -> bool {
    let count = |has: fn(&Roles) -> bool| away.clone().filter(has).count();
    let (bookies, ack) = (count(|roles| roles.bookie), shape.quorum.ack as usize);
    2 * count(|roles| roles.metadata) < shape.metadata
        && count(|roles| roles.broker) < shape.brokers
        && bookies < ack
        && bookies + ack <= shape.bookies
}

/// Returns whether a cluster of this shape can spare any node.
pub(super) fn spares_a_node(shape: Shape) -> bool {
    shape.roles().into_iter().any(|roles| is_tolerable(shape, std::iter::once(roles)))
}

/// Returns a random tolerable set of the candidates, by their index in [`Shape::roles`]. Most sets are as
/// large as possible.
pub(super) fn choose(shape: Shape, mut candidates: Vec<usize>, random: &Random) -> Vec<usize> {
    let (roles, mut chosen) = (shape.roles(), Vec::new());
    while !candidates.is_empty() && (chosen.is_empty() || random.chance(0.9)) {
        chosen.push(candidates.swap_remove(random.below(candidates.len() as u64) as usize));
        if !is_tolerable(shape, chosen.iter().map(|index| roles[*index])) {
            chosen.pop();
        }
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::Quorum;
    use crate::simulator::plan::{Plan, Topology};

    #[test]
    fn a_quorum_of_every_role_remains() {
        let tolerates = |(ensemble, write, ack), bookies, away: &[Roles]| {
            let quorum = Quorum { ensemble, write, ack };
            let shape = Shape { metadata: 3, bookies, brokers: 2, shares_nodes: false, quorum };
            is_tolerable(shape, away.iter().copied())
        };
        assert!(tolerates((3, 3, 2), 3, &[Roles::METADATA, Roles::BOOKIE, Roles::BROKER]));
        assert!(!tolerates((3, 3, 2), 3, &[Roles::METADATA; 2]));
        assert!(!tolerates((3, 3, 2), 3, &[Roles::BROKER; 2]));
        assert!(!tolerates((5, 3, 2), 7, &[Roles::BOOKIE; 2]));
        assert!(tolerates((2, 2, 2), 3, &[Roles::BOOKIE]));
        assert!(!tolerates((2, 2, 2), 2, &[Roles::BOOKIE]));
        assert!(!tolerates((3, 2, 1), 5, &[Roles::BOOKIE]));
    }

    #[test]
    fn half_of_the_swarms_have_an_absence_and_many_of_these_three_equal_nodes() {
        let plans = (0..2000).map(|seed| Plan::draw(seed, Topology::Swarm));
        let plans: Vec<Plan> = plans.filter(|plan| plan.absence.is_some()).collect();
        assert!((950..1100).contains(&plans.len()), "{} of 2000", plans.len());
        for (ensemble, has_logs) in [(3, false), (3, true), (2, false), (2, true)] {
            let is_wanted = |plan: &&Plan| {
                plan.shape.roles() == [Roles::STANDALONE; 3]
                    && plan.shape.quorum == Quorum { ensemble, write: ensemble, ack: 2 }
                    && plan.sharing.is_some() == has_logs
            };
            assert!(plans.iter().filter(is_wanted).count() > 30, "{ensemble}, {has_logs}");
        }
    }
}
