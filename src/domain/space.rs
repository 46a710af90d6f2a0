//! The reserve of a store that fills up: the writes that may use it, and what is left of it. Bookies and
//! the metadata store follow the same rules (`docs/internals/full_stores.md`).

use serde::{Deserialize, Serialize};

/// The claim of a write to the reserve of a full store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// Messages and new objects. They never use the reserve.
    #[default]
    Normal,
    /// The progress of consumers and the ends of transactions. Clients decide how much of this is written,
    /// so it gets only the first part of the reserve.
    High,
    /// Deletions, ownership, recovery and checkpoints.
    Critical,
}

impl Priority {
    pub const fn number(self) -> u8 {
        self as u8
    }

    /// Decodes [`Self::number`]. An unknown number has no claim to the reserve.
    pub const fn of_number(number: u32) -> Self {
        match number {
            1 => Self::High,
            2 => Self::Critical,
            _ => Self::Normal,
        }
    }
}

/// The space left in a store, from most to least.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Space {
    #[default]
    Enough,
    /// The store is full; only its reserve is left.
    Low,
    /// Only the part of the reserve for [`Priority::Critical`] is left.
    Scarce,
    /// The reserve is used up.
    Exhausted,
}

impl Space {
    pub const ALL: [Self; 4] = [Self::Enough, Self::Low, Self::Scarce, Self::Exhausted];

    /// Returns the lowest priority that is accepted, if any is.
    pub const fn priority_min(self) -> Option<Priority> {
        match self {
            Self::Enough => Some(Priority::Normal),
            Self::Low => Some(Priority::High),
            Self::Scarce => Some(Priority::Critical),
            Self::Exhausted => None,
        }
    }

    pub fn accepts(self, priority: Priority) -> bool {
        self.priority_min().is_some_and(|lowest| priority >= lowest)
    }

    pub const fn is_full(self) -> bool {
        !matches!(self, Self::Enough)
    }
}

/// The store that has refused a write for lack of space. Nothing was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StorageFull {
    #[error("the disks of the bookies are full: consume or delete messages, or add disk space")]
    Bookies,
    #[error(
        "the metadata store is full: delete topics, subscriptions or schemas, or raise metadata.store_bytes_max"
    )]
    Metadata,
}
