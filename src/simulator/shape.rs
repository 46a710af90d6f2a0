//! Number of nodes per role, and replication of ledgers.

use std::iter::repeat_n;

use serde::{Deserialize, Serialize};

use super::draw::Draw;
use crate::ledger::Quorum;
use crate::node::Roles;

/// Kind of cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Topology {
    /// One node with all roles, 1/1/1
    Standalone,
    /// One metadata node, three bookies with 3/3/2, one broker
    Cluster,
    /// A cluster whose node counts and quorums are drawn from the seed
    Swarm,
    /// Three metadata nodes, five bookies with 5/3/2, two brokers, four producers at high load;
    /// used to measure speed
    Loaded,
}

impl Topology {
    /// Returns the name on the command line.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Standalone => "standalone",
            Self::Cluster => "cluster",
            Self::Swarm => "swarm",
            Self::Loaded => "loaded",
        }
    }
}

/// The shape of a cluster. All counts are 0 for a standalone node, which has every role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    /// Nodes with the metadata role. Several form a group.
    pub metadata: usize,
    /// Nodes with the bookie role, at least the ensemble size.
    pub bookies: usize,
    /// Nodes with the broker role.
    pub brokers: usize,
    /// True if every node is a bookie and the first ones have the other roles too, as in small
    /// clusters.
    pub shares_nodes: bool,
    /// Replication of every ledger.
    pub quorum: Quorum,
}

/// Ensemble, write quorum and ack quorum: the common setting; ensemble wider than the write quorum;
/// ack quorum equal to the write quorum; one missing copy allowed; no replication.
const QUORUMS: [Quorum; 5] = [
    Quorum { ensemble: 3, write: 3, ack: 2 },
    Quorum { ensemble: 5, write: 3, ack: 2 },
    Quorum { ensemble: 4, write: 2, ack: 2 },
    Quorum { ensemble: 3, write: 2, ack: 1 },
    Quorum { ensemble: 1, write: 1, ack: 1 },
];

/// Share of the swarms with an absence that have three nodes with all roles.
const THREE_NODES_PERCENT: u64 = 40;
/// The quorums of these runs: mostly the default.
const THREE_NODES_QUORUMS: [Quorum; 3] =
    [QUORUMS[0], QUORUMS[0], Quorum { ensemble: 2, write: 2, ack: 2 }];

impl Shape {
    /// One node with all roles.
    const ALONE: Self =
        Self { metadata: 0, bookies: 0, brokers: 0, shares_nodes: false, quorum: Quorum::SINGLE };
    /// The simplest cluster. Its metadata is not a group: it serves to find bugs outside consensus,
    /// with the shortest runs.
    const PLAIN: Self =
        Self { metadata: 1, bookies: 3, brokers: 1, shares_nodes: false, quorum: QUORUMS[0] };

    /// A small production cluster.
    const LOADED: Self =
        Self { metadata: 3, bookies: 5, brokers: 2, shares_nodes: false, quorum: QUORUMS[1] };

    /// Returns the shape that a seed has on a topology. Runs with an absence favour the usual production
    /// cluster, which has no node to spare.
    pub(super) fn draw(draw: &Draw, topology: Topology, has_absence: bool) -> Self {
        match topology {
            Topology::Standalone => Self::ALONE,
            Topology::Cluster => Self::PLAIN,
            Topology::Loaded => Self::LOADED,
            Topology::Swarm if has_absence && draw.chance("three nodes", THREE_NODES_PERCENT) => {
                let quorum = draw.pick("quorum", &THREE_NODES_QUORUMS);
                Self { metadata: 3, bookies: 3, brokers: 3, shares_nodes: true, quorum }
            }
            Topology::Swarm => {
                let quorum = draw.pick("quorum", &QUORUMS);
                let least = quorum.ensemble.max(3) as u64;
                let bookies = draw.between("bookies", least, 7.min(least + 2)) as usize;
                let brokers = draw.between("brokers", 1, 3) as usize;
                let metadata = draw.pick("metadata", &[1, 3, 3, 5]);
                let shares_nodes = metadata <= bookies && draw.chance("shares nodes", 30);
                Self { metadata, bookies, brokers, shares_nodes, quorum }
            }
        }
    }

    /// Returns the number of nodes.
    pub const fn nodes(&self) -> usize {
        match (self.bookies, self.shares_nodes) {
            (0, _) => 1,
            (bookies, true) => bookies,
            (bookies, false) => self.metadata + bookies + self.brokers,
        }
    }

    /// Returns the roles of the nodes of a cluster; those with the metadata role come first.
    pub fn roles(&self) -> Vec<Roles> {
        if self.shares_nodes {
            let roles = |number| Roles {
                metadata: number < self.metadata,
                bookie: true,
                broker: number < self.brokers,
            };
            return (0..self.bookies).map(roles).collect();
        }
        let metadata = repeat_n(Roles::METADATA, self.metadata);
        let bookies = repeat_n(Roles::BOOKIE, self.bookies);
        metadata.chain(bookies).chain(repeat_n(Roles::BROKER, self.brokers)).collect()
    }

    /// Returns whether the promises allow the loss of one copy.
    pub const fn spares_a_copy(&self) -> bool {
        self.quorum.ack >= 2
    }
}
