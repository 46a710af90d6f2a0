//! Positions in one journal and in all journals of a bookie.

use crate::invariant;

/// The start of a group; all earlier groups precede this position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::bookie) struct JournalPosition {
    /// The sequence number of the group that starts here; grows by one per group, across files and
    /// restarts.
    pub sequence: u64,
    pub file: u64,
    pub offset: u64,
}

/// A file of one of the journals. The index and the checkpoint file name it by a log id: the highest
/// bit, the journal in the next seven bits, then the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::bookie) struct JournalFileId {
    pub journal: usize,
    pub file: u64,
}

impl JournalFileId {
    /// The lowest log id of a journal file. The ids of entry logs are below it.
    pub const FIRST_LOG: u64 = 1 << 63;
    const FILE_BITS: u32 = 56;

    pub fn log(self) -> u64 {
        invariant!(self.file >> Self::FILE_BITS == 0 && self.journal < 128, "{self:?} has no id");
        Self::FIRST_LOG | (self.journal as u64) << Self::FILE_BITS | self.file
    }

    /// Returns `None` for the id of an entry log.
    pub fn of_log(log: u64) -> Option<Self> {
        let id = log.checked_sub(Self::FIRST_LOG)?;
        Some(Self { journal: (id >> Self::FILE_BITS) as usize, file: id % (1 << Self::FILE_BITS) })
    }
}

/// A position in each of a bookie's journals, in the order of the configuration. The type is
/// deliberately not ordered: of two values, each can be ahead in a different journal, and every
/// rule must hold for each journal separately.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::bookie) struct JournalPositions(Vec<JournalPosition>);

impl JournalPositions {
    /// Takes one position per journal, in the order of the configuration.
    pub const fn new(positions: Vec<JournalPosition>) -> Self {
        Self(positions)
    }

    /// Returns the number of journals.
    pub const fn len(&self) -> usize {
        self.0.len()
    }

    pub fn iter(&self) -> impl Iterator<Item = JournalPosition> {
        self.0.iter().copied()
    }

    /// Moves the position of one journal.
    pub fn set(&mut self, journal: usize, position: JournalPosition) {
        let known = &mut self.0[journal];
        invariant!(*known < position, "journal {journal} goes back from {known:?} to {position:?}");
        *known = position;
    }

    /// Appends the position of an added journal.
    pub fn push(&mut self, position: JournalPosition) {
        self.0.push(position);
    }

    /// Returns whether no journal's position precedes its position in `other`.
    pub fn is_nowhere_behind(&self, other: &Self) -> bool {
        self.len() == other.len() && self.0.iter().zip(&other.0).all(|(mine, other)| mine >= other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_journal_is_compared_on_its_own() {
        let at = |sequences: &[u64]| {
            let position =
                |sequence: &u64| JournalPosition { sequence: *sequence, file: 1, offset: 0 };
            JournalPositions::new(sequences.iter().map(position).collect())
        };
        assert!(at(&[2, 2]).is_nowhere_behind(&at(&[2, 1])));
        assert!(at(&[2, 2]).is_nowhere_behind(&at(&[2, 2])));
        assert!(!at(&[2, 1]).is_nowhere_behind(&at(&[1, 2])));
        assert!(!at(&[1, 2]).is_nowhere_behind(&at(&[2, 1])));
        assert!(!at(&[2]).is_nowhere_behind(&at(&[2, 1])));
        let mut moved = at(&[2, 1]);
        moved.set(1, JournalPosition { sequence: 5, file: 1, offset: 0 });
        assert_eq!(moved, at(&[2, 5]));
    }
}
