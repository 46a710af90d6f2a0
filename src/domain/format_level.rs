//! Format levels: one number for all formats that other nodes, or other versions of this node, must
//! be able to read.
//!
//! | level | entry header | journal groups | entry logs | cookies |
//! | --- | --- | --- | --- | --- |
//! | 1 | 1: fixed widths, 40 bytes | `SWJ1`: record headers of 48 bytes | `SWE1`: the same | 1 |
//! | 2 | 2: varints, about 14 bytes | `SWJ2`: record headers of about 22 bytes | `SWE2`: the same | 2 |
//! | 3 | 3: the same, then attributes | as level 2 | as level 2 | 3 |
//! | 4 | 4: the same | as level 2 | as level 2 | 4 |
//! | 5 | 5: the same | as level 2 | as level 2 | 5 |
//! | 6 | 6: the same | as level 2 | as level 2 | 6 |
//! | 7 | 7: the same | as level 2 | as level 2 | 7 |
//!
//! From level 4 on, brokers store the times of delayed messages, which older versions would take for a
//! subscription. From level 5 on, bookies keep entries in journal files, which older versions would
//! reuse. From level 6 on, entries may hold Kafka's record batches, which older versions would deliver
//! to Pulsar's clients as they are. From level 7 on, topics are in the logs of their bundles, where older
//! versions would not find them.
//!
//! Every node reads all levels up to its newest, recognized by the magic numbers in the data, and
//! writes the configured level. Formats not listed in the table are the same at all levels. A
//! cookie holds the highest level ever written to its directory, so that a version that does not
//! know the level refuses the directory before it reads any other file.

use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FormatLevel {
    /// Headers of fixed widths.
    One,
    /// Packed headers.
    Two,
    /// Entry headers with attributes.
    Three,
    /// Stored times of delayed messages.
    Four,
    /// Entries kept in journal files.
    Five,
    /// Kafka's record batches in entries.
    Six,
    /// Logs of bundles.
    Seven,
}

/// The formats written at a level: one row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredFormats {
    /// The first byte of an entry header.
    pub entry_header: u8,
    /// The first four bytes of a journal group.
    pub journal_group: [u8; 4],
    /// The first four bytes of an entry log.
    pub entry_log: [u8; 4],
    /// The format number in a cookie.
    pub cookie: u32,
}

impl FormatLevel {
    /// All levels in ascending order.
    pub const ALL: [Self; 7] =
        [Self::One, Self::Two, Self::Three, Self::Four, Self::Five, Self::Six, Self::Seven];
    /// The highest level that this version reads and writes.
    pub const NEWEST: Self = Self::Seven;
    /// The level written unless another one is configured.
    pub const DEFAULT: Self = Self::Six;

    /// Returns the number used in the configuration.
    pub const fn number(self) -> u32 {
        match self {
            Self::One => 1,
            Self::Two => 2,
            Self::Three => 3,
            Self::Four => 4,
            Self::Five => 5,
            Self::Six => 6,
            Self::Seven => 7,
        }
    }

    pub fn of_number(number: u32) -> Option<Self> {
        Self::ALL.into_iter().find(|level| level.number() == number)
    }

    /// Returns the formats written at this level.
    pub const fn stored(self) -> StoredFormats {
        match self {
            Self::One => StoredFormats {
                entry_header: 1,
                journal_group: *b"SWJ1",
                entry_log: *b"SWE1",
                cookie: 1,
            },
            Self::Two => StoredFormats {
                entry_header: 2,
                journal_group: *b"SWJ2",
                entry_log: *b"SWE2",
                cookie: 2,
            },
            Self::Three => StoredFormats { entry_header: 3, cookie: 3, ..Self::Two.stored() },
            Self::Four => StoredFormats { entry_header: 4, cookie: 4, ..Self::Two.stored() },
            Self::Five => StoredFormats { entry_header: 5, cookie: 5, ..Self::Two.stored() },
            Self::Six => StoredFormats { entry_header: 6, cookie: 6, ..Self::Two.stored() },
            Self::Seven => StoredFormats { entry_header: 7, cookie: 7, ..Self::Two.stored() },
        }
    }

    /// Returns the level that introduced the journal groups and entry logs written at this level.
    pub const fn of_records(self) -> Self {
        match self {
            Self::One => Self::One,
            _ => Self::Two,
        }
    }

    /// Finds the lowest level whose formats match, among the levels up to `self`.
    pub fn known(self, is_it: impl Fn(StoredFormats) -> bool) -> Option<Self> {
        Self::ALL.into_iter().take_while(|level| *level <= self).find(|level| is_it(level.stored()))
    }
}

impl fmt::Display for FormatLevel {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", self.number())
    }
}

/// The level that a node writes and the levels that it reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Formats {
    /// The level of new data, regardless of the level of existing data.
    pub writes: FormatLevel,
    /// Data of a higher level is refused. Only lower than the newest level when a test simulates an
    /// older version.
    pub reads_up_to: FormatLevel,
}

impl Formats {
    /// Returns the formats of this version, writing this level.
    pub const fn writing(writes: FormatLevel) -> Self {
        Self { writes, reads_up_to: FormatLevel::NEWEST }
    }

    /// Returns the formats of the older version that introduced this level and knows no newer one.
    pub const fn of_version_with(newest: FormatLevel) -> Self {
        Self { writes: newest, reads_up_to: newest }
    }
}

impl Default for Formats {
    fn default() -> Self {
        Self::writing(FormatLevel::DEFAULT)
    }
}

/// Encodes a number for a packed header (as `sint64` of Protocol Buffers): small numbers of either sign get short
/// varints. Maps 0, -1, 1, -2 … to 0, 1, 2, 3 …
pub const fn zigzag(number: i64) -> u64 {
    ((number << 1) ^ (number >> 63)) as u64
}

/// Reverses [`zigzag`].
pub const fn unzigzag(code: u64) -> i64 {
    (code >> 1) as i64 ^ -((code & 1) as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_level_has_its_own_entry_header_and_cookie_and_the_newest_is_the_last() {
        let stored = FormatLevel::ALL.map(FormatLevel::stored);
        assert!(stored.is_sorted_by(|a, b| a.entry_header < b.entry_header));
        assert!(stored.is_sorted_by(|a, b| a.cookie < b.cookie));
        for level in FormatLevel::ALL {
            let (written, records) = (level.stored(), level.of_records());
            assert_eq!(level.known(|f| f.journal_group == written.journal_group), Some(records));
            assert_eq!(level.known(|f| f.entry_log == written.entry_log), Some(records));
        }
        assert_eq!(FormatLevel::ALL.last(), Some(&FormatLevel::NEWEST));
        assert_eq!(FormatLevel::of_number(1), Some(FormatLevel::One));
        assert_eq!(FormatLevel::of_number(0), None);
        assert_eq!(FormatLevel::of_number(FormatLevel::NEWEST.number() + 1), None);
    }

    #[test]
    fn a_version_knows_levels_up_to_its_own() {
        let packed = |formats: StoredFormats| formats.entry_header == 2;
        assert_eq!(FormatLevel::Two.known(packed), Some(FormatLevel::Two));
        assert_eq!(FormatLevel::One.known(packed), None);
        assert_eq!(FormatLevel::Two.known(|formats| formats.cookie == 1), Some(FormatLevel::One));
    }
}
