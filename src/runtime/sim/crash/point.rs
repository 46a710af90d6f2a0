//! A moment at which the power may fail: the durable state and the unsynced changes with their
//! possible outcomes.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::{CrashBound, CrashState, CrashStates};
use crate::runtime::sim::disk::{DiskContent, DiskFork};
use crate::runtime::sim::index::{IndexContent, IndexFork};
use crate::runtime::sim::keyed::mix;

/// The surviving part of a write of several sectors. Sectors are counted from the first one of the
/// write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tear {
    /// Only the first sectors, this many.
    First(u64),
    /// All sectors from this one on.
    From(u64),
    /// Only this sector.
    Only(u64),
    /// All sectors except this one.
    AllBut(u64),
    /// No data, but the file has the new length.
    Zeros,
    /// Only the part before the former end of the file, and the former length.
    Inside,
}

/// The outcome of an unsynced change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Kept,
    Lost,
    /// A part of the write survives.
    Torn(Tear),
    /// Only the first changes of an index survive, this many.
    Prefix(usize),
}

/// The kind of an unsynced change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnsyncedChange {
    /// A write to a file.
    Write {
        offset: u64,
        /// The number of bytes written.
        bytes: u64,
    },
    /// A change of a file's length.
    Length {
        /// The new length.
        length: u64,
    },
    /// A new name.
    Created,
    /// A renamed file or directory.
    Renamed {
        /// The former name.
        from: PathBuf,
    },
    /// A removed name.
    Removed,
    /// Changes of an index.
    Index {
        /// The number of changes.
        changes: usize,
    },
}

/// An unsynced change and its possible outcomes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsynced {
    /// The path of the file, name or index.
    pub path: PathBuf,
    pub what: UnsyncedChange,
    /// The outcomes that are examined: kept, lost, and others.
    pub fates: Vec<Fate>,
    /// The number of all possible outcomes.
    pub possible: u128,
}

/// The reason why files and directories are not accepted as the result of a power loss.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unlikely {
    /// No combination of outcomes gives this result.
    Impossible(String),
    /// There are too many combinations to examine.
    TooMany,
}

/// A disk and its indexes after a power loss. Everything on it is durable.
#[derive(Clone)]
pub struct Surviving {
    pub(in crate::runtime::sim) disk: DiskContent,
    pub(in crate::runtime::sim) indexes: IndexContent,
}

impl Surviving {
    /// Returns a hash of the content.
    pub fn sum(&self) -> u64 {
        mix(self.disk.sum() ^ self.indexes.sum())
    }
}

/// The event at a [`CrashPoint`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CrashEvent {
    /// A sync began. The data is not durable yet.
    SyncBegun,
    /// A sync succeeded. Its caller has not been notified yet.
    SyncDone,
    /// The observer requested this point.
    Asked,
}

/// Receives the event and the kind of each crash point, and a function that copies the disk. Called
/// during an operation, so it must not use the node.
pub(in crate::runtime::sim) type CrashWatch =
    Arc<dyn Fn(CrashEvent, u64, &dyn Fn() -> CrashPoint) + Send + Sync>;

/// A moment at which the power may fail.
pub struct CrashPoint {
    /// The event at that moment.
    pub event: CrashEvent,
    /// The synced file or index; for a directory, its first name that was not durable.
    pub path: PathBuf,
    /// Virtual time since the start of the run.
    pub at: Duration,
    disk: DiskFork,
    indexes: IndexFork,
    unsynced: Vec<Unsynced>,
}

impl CrashPoint {
    pub(in crate::runtime::sim) fn new(
        (event, path): (CrashEvent, PathBuf),
        at: Duration,
        disk: DiskFork,
        indexes: IndexFork,
    ) -> Self {
        let mut unsynced = disk.unsynced();
        unsynced.extend(indexes.unsynced());
        Self { event, path, at, disk, indexes, unsynced }
    }

    /// Returns all unsynced changes.
    pub fn unsynced(&self) -> &[Unsynced] {
        &self.unsynced
    }

    /// Returns the states within a bound, in a fixed order.
    pub fn states(&self, bound: CrashBound) -> CrashStates {
        CrashStates::of(self.unsynced.iter().map(|one| one.fates.len()).collect(), bound)
    }

    /// Returns the number of all states that a power loss may leave, saturating at the maximum.
    pub fn possible(&self) -> u128 {
        self.unsynced.iter().fold(1, |all, one| all.saturating_mul(one.possible))
    }

    /// Returns the disk and indexes in a state.
    pub fn surviving(&self, state: &CrashState) -> Surviving {
        let fates: Vec<Fate> =
            self.unsynced.iter().zip(state).map(|(one, fate)| one.fates[*fate]).collect();
        let mut fates = fates.into_iter();
        let disk = self.disk.content(fates.by_ref());
        Surviving { disk, indexes: self.indexes.content(fates) }
    }

    /// Checks whether a power loss at this moment may leave exactly these files (with their
    /// content) and directories (`None`). Indexes are not examined.
    pub fn may_leave(&self, found: &BTreeMap<PathBuf, Option<Bytes>>) -> Result<(), Unlikely> {
        self.disk.may_leave(found)
    }

    /// Describes a state by the outcome of every unsynced change.
    pub fn describe(&self, state: &CrashState) -> Vec<String> {
        let fate = |(one, fate): (&Unsynced, &usize)| format!("{one}: {}", one.fates[*fate]);
        self.unsynced.iter().zip(state).map(fate).collect()
    }
}

impl fmt::Display for Fate {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kept => formatter.write_str("kept"),
            Self::Lost => formatter.write_str("lost"),
            Self::Torn(Tear::First(count)) => write!(formatter, "the first {count} sectors kept"),
            Self::Torn(Tear::From(first)) => write!(formatter, "kept from sector {first} on"),
            Self::Torn(Tear::Only(only)) => write!(formatter, "only sector {only} kept"),
            Self::Torn(Tear::AllBut(missing)) => write!(formatter, "sector {missing} lost"),
            Self::Torn(Tear::Inside) => {
                formatter.write_str("kept as far as the file went, with its length")
            }
            Self::Torn(Tear::Zeros) => formatter.write_str("its length kept, zeros for its bytes"),
            Self::Prefix(count) => write!(formatter, "the first {count} kept"),
        }
    }
}

impl fmt::Display for Unsynced {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.display();
        match &self.what {
            UnsyncedChange::Write { offset, bytes } => {
                write!(formatter, "{bytes} bytes at {offset} of {path}")
            }
            UnsyncedChange::Length { length } => write!(formatter, "length {length} of {path}"),
            UnsyncedChange::Created => write!(formatter, "new name {path}"),
            UnsyncedChange::Renamed { from } => {
                write!(formatter, "name {path} in place of {}", from.display())
            }
            UnsyncedChange::Removed => write!(formatter, "removal of {path}"),
            UnsyncedChange::Index { changes } => write!(formatter, "{changes} changes of {path}"),
        }
    }
}
