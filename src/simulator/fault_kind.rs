//! The kinds of faults a run may inject.

use serde::{Deserialize, Serialize};

use super::shape::{Shape, Topology};
use crate::listed_enum;

listed_enum! {
    /// A kind of fault.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    pub enum FaultKind {
        /// A process crashes and restarts. Its unsynced data survives.
        Crash,
        /// A node loses power. Unsynced data and names are lost, kept or torn.
        PowerLoss,
        /// A process is suspended for a while (SIGSTOP).
        Pause,
        /// Links are cut in both directions, in one, or around one node.
        Partition,
        /// Connections are reset while both ends are alive.
        Reset,
        /// Links have high latency.
        SlowLink,
        /// A disk is slow or stalls.
        SlowDisk,
        SyncError,
        ReadError,
        /// Bits flip in stored files.
        BitRot,
        /// A disk is full for a while.
        DiskFull,
        /// Clocks drift, jump or freeze, per node.
        Clock,
        /// A process crashes and its index is lost.
        IndexLoss,
        /// Topics are unloaded, bundles released, split or merged, brokers stopped in order.
        MoveTopics,
        /// A bookie's disk is emptied. Its process restarts soon, possibly while its old registration
        /// is still valid.
        DiskWiped,
        /// A bookie is away for longer than its registration lasts; then a new one with an empty disk
        /// appears at its address.
        BookieReplaced,
        /// The leader of the metadata group crashes, is suspended, is cut off, or is asked to transfer
        /// leadership.
        MetadataLeader,
        /// An operator removes a member of the metadata group and adds its node again, empty, as a new
        /// member.
        MetadataMember,
    }
}

impl FaultKind {
    /// Returns whether a cluster of this shape has a target for the fault.
    pub(super) const fn fits(self, shape: Shape) -> bool {
        match self {
            Self::MetadataLeader => shape.metadata > 1,
            // The disk is emptied, so it must not hold a bookie's entries.
            Self::MetadataMember => shape.metadata > 1 && !shape.shares_nodes,
            _ => true,
        }
    }

    /// Returns whether any cluster of this topology has a target for the fault.
    pub(super) const fn can_hit(self, topology: Topology) -> bool {
        match self {
            Self::MetadataLeader | Self::MetadataMember => {
                matches!(topology, Topology::Swarm | Topology::Loaded)
            }
            // These faults destroy one copy, so there must be others.
            Self::BitRot | Self::DiskWiped | Self::BookieReplaced => {
                !matches!(topology, Topology::Standalone)
            }
            _ => true,
        }
    }

    /// Returns the name used in reports.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Crash => "crash",
            Self::PowerLoss => "power_loss",
            Self::Pause => "pause",
            Self::Partition => "partition",
            Self::Reset => "reset",
            Self::SlowLink => "slow_link",
            Self::SlowDisk => "slow_disk",
            Self::SyncError => "sync_error",
            Self::ReadError => "read_error",
            Self::BitRot => "bit_rot",
            Self::DiskFull => "disk_full",
            Self::Clock => "clock",
            Self::IndexLoss => "index_loss",
            Self::MoveTopics => "move_topics",
            Self::MetadataLeader => "metadata_leader",
            Self::MetadataMember => "metadata_member",
            Self::DiskWiped => "disk_wiped",
            Self::BookieReplaced => "bookie_replaced",
        }
    }
}
