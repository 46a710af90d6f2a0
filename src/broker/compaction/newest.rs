//! The newest message of each key: everything that compaction holds in memory. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::contents::{Contents, Keyed};
use crate::domain::Position;

/// Memory of one key besides its text, in bytes.
const KEY_BYTES: usize = 96;

#[derive(Clone, Debug, PartialEq, Eq)]
enum Newest {
    /// The message at this place in its entry.
    Message(Position, u32),
    /// The chunks with this id.
    Chunks(Box<str>),
}

/// The parts of an entry that compaction keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Nothing,
    Whole,
    /// By message of the batch.
    Part(Vec<bool>),
}

/// The keys need more memory than compaction may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the keys need more memory than broker.compaction_memory, {0} bytes")]
pub(super) struct TooManyKeys(usize);

/// The newest message of each key. Entries must be noted in the order of the log.
#[derive(Debug)]
pub(super) struct NewestMessages {
    keys: BTreeMap<Box<[u8]>, Newest>,
    /// Ids of messages whose last chunk was not seen. Their chunks are kept.
    unfinished: BTreeSet<Box<str>>,
    bytes: usize,
    bytes_max: usize,
}

impl NewestMessages {
    /// Creates an empty table that may use about this much memory.
    pub(super) const fn new(bytes_max: usize) -> Self {
        Self { keys: BTreeMap::new(), unfinished: BTreeSet::new(), bytes: 0, bytes_max }
    }

    /// Notes the messages of the next entry.
    pub(super) fn note(&mut self, at: Position, contents: &Contents) -> Result<(), TooManyKeys> {
        match contents {
            Contents::Message(keyed) => self.note_message(keyed, at, 0),
            Contents::Batch(messages) => {
                for (index, keyed) in (0..).zip(messages) {
                    if let Some(keyed) = keyed {
                        self.note_message(keyed, at, index);
                    }
                }
            }
            Contents::Chunk { key: Some(key), uuid, is_last: true } => {
                if self.unfinished.remove(uuid.as_str()) {
                    self.bytes -= uuid.len() + KEY_BYTES;
                }
                self.put(key, Newest::Chunks(uuid.as_str().into()));
            }
            Contents::Chunk { key: Some(_), uuid, is_last: false } => {
                if self.unfinished.insert(uuid.as_str().into()) {
                    self.bytes += uuid.len() + KEY_BYTES;
                }
            }
            Contents::Chunk { key: None, .. } | Contents::Unreadable => {}
        }
        match self.bytes > self.bytes_max {
            true => Err(TooManyKeys(self.bytes_max)),
            false => Ok(()),
        }
    }

    fn note_message(&mut self, keyed: &Keyed, at: Position, index: u32) {
        let Some(key) = &keyed.key else { return };
        if !keyed.deletes {
            self.put(key, Newest::Message(at, index));
        } else if self.keys.remove(key.as_slice()).is_some() {
            self.bytes -= key.len() + KEY_BYTES;
        }
    }

    fn put(&mut self, key: &[u8], newest: Newest) {
        match self.keys.get_mut(key) {
            Some(known) => *known = newest,
            None => {
                self.keys.insert(key.into(), newest);
                self.bytes += key.len() + KEY_BYTES;
            }
        }
    }

    /// Returns the part to keep of an entry that was noted.
    pub(super) fn verdict(&self, at: Position, contents: &Contents) -> Verdict {
        let newest = |key: &Option<Vec<u8>>| self.keys.get(key.as_deref()?);
        let is_kept =
            |keyed: &Keyed, index| newest(&keyed.key) == Some(&Newest::Message(at, index));
        let is_whole = match contents {
            Contents::Message(keyed) => is_kept(keyed, 0),
            Contents::Unreadable => true,
            Contents::Chunk { key, uuid, .. } => {
                let is_newest =
                    matches!(newest(key), Some(Newest::Chunks(chunks)) if **chunks == **uuid);
                is_newest || (key.is_some() && self.unfinished.contains(uuid.as_str()))
            }
            Contents::Batch(messages) => {
                let keep = |(index, keyed): (u32, &Option<Keyed>)| {
                    keyed.as_ref().is_some_and(|keyed| is_kept(keyed, index))
                };
                let kept: Vec<bool> = (0..).zip(messages).map(keep).collect();
                let is_unchanged =
                    messages.iter().zip(&kept).all(|(one, kept)| one.is_some() == *kept);
                if kept.contains(&true) && !is_unchanged {
                    return Verdict::Part(kept);
                }
                kept.contains(&true)
            }
        };
        if is_whole { Verdict::Whole } else { Verdict::Nothing }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{EntryId, LedgerId};

    fn at(entry: usize) -> Position {
        Position::new(LedgerId(1), EntryId(entry as i64))
    }

    fn keyed(key: &str, deletes: bool) -> Keyed {
        Keyed { key: (!key.is_empty()).then(|| key.into()), deletes }
    }

    fn verdicts(log: &[Contents]) -> Vec<Verdict> {
        let mut newest = NewestMessages::new(10_000);
        for (entry, contents) in log.iter().enumerate() {
            newest.note(at(entry), contents).unwrap();
        }
        let verdict = |(entry, contents)| newest.verdict(at(entry), contents);
        log.iter().enumerate().map(verdict).collect()
    }

    #[test]
    fn the_newest_message_of_each_key_is_kept() {
        use Verdict::{Nothing, Part, Whole};
        let message = |key, deletes| Contents::Message(keyed(key, deletes));
        let log = [
            message("a", false),
            message("b", false),
            message("", false),
            message("a", false),
            message("b", true),
            Contents::Unreadable,
        ];
        assert_eq!(verdicts(&log), [Nothing, Nothing, Nothing, Whole, Nothing, Whole]);
        let batch = |messages: &[(&str, bool)]| {
            Contents::Batch(messages.iter().map(|(key, gone)| Some(keyed(key, *gone))).collect())
        };
        let log = [
            batch(&[("a", false), ("b", false), ("a", false)]),
            batch(&[("c", false), ("b", true)]),
            batch(&[("c", false)]),
            Contents::Batch(vec![None, Some(keyed("d", false))]),
        ];
        assert_eq!(verdicts(&log), [Part(vec![false, false, true]), Nothing, Whole, Whole]);
    }

    #[test]
    fn the_chunks_of_a_message_stay_together() {
        use Verdict::{Nothing, Whole};
        let chunk = |uuid: &str, is_last| Contents::Chunk {
            key: Some("a".into()),
            uuid: uuid.to_owned(),
            is_last,
        };
        let log = [
            chunk("1", false),
            chunk("2", false),
            chunk("1", true),
            chunk("2", true),
            chunk("3", false),
        ];
        assert_eq!(verdicts(&log), [Nothing, Whole, Nothing, Whole, Whole]);
    }

    #[test]
    fn memory_is_bounded() {
        let mut newest = NewestMessages::new(3 * (KEY_BYTES + 1));
        let mut note = |key: u32, deletes| {
            newest.note(at(0), &Contents::Message(keyed(&key.to_string(), deletes)))
        };
        assert!((0..3).chain(0..3).all(|key| note(key, false).is_ok()));
        assert!(note(0, true).is_ok() && note(4, false).is_ok());
        assert!(note(5, false).is_err());
    }
}
