//! The chain of ledgers in memory: positions, sequence numbers and their order. Every topic record
//! written to metadata is made from it.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::hidden::Hidden;
use crate::broker::policies::Retention;
use crate::domain::{EntryId, LedgerId, Position, WallTime};
use crate::invariant;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChainLedger {
    pub id: LedgerId,
    pub entries: u64,
    /// Payload bytes of the committed entries.
    pub bytes: u64,
    /// The topic-wide index of the ledger's first message.
    pub first_index: u64,
    /// The sequence number of the first entry: entries committed to the topic before this ledger.
    pub first_number: u64,
    /// The smallest publish time in the ledger, if known.
    pub publish_min: Option<WallTime>,
    /// The largest publish time of a message in the ledger, if known.
    pub publish_max: Option<WallTime>,
    /// True if the last entry is decided.
    pub closed: bool,
    /// The clock of the broker that closed the ledger, for retention by time.
    pub closed_at: Option<WallTime>,
    /// The topic's epoch when the ledger was listed. Identifies the only owner that wrote to it.
    pub epoch: u64,
}

/// Ledgers in ascending order of id; only the last may be open.
#[derive(Clone, Debug, Default)]
pub struct Chain {
    pub ledgers: Vec<ChainLedger>,
    /// Stream settings, if the topic is a stream.
    pub stream: Option<StreamState>,
    /// True if the topic takes no more messages, for good.
    pub terminated: bool,
    /// Reads by index get no message before this one.
    pub kept_from_index: u64,
    /// The index after the last committed message. Not in the topic's record.
    pub next_index: u64,
    /// Entries that no consumer gets. Not in the topic's record.
    pub hidden: Hidden,
    /// The first message of the oldest open transaction: consumers get nothing from it on. Not in
    /// the topic's record.
    pub undecided: Option<Position>,
    /// The sequence number of the next committed entry; kept when ledgers are removed.
    next_number: u64,
    /// The highest end ever seen, so that the end never moves back in memory.
    last_confirmed: Option<Position>,
}

/// Settings of a topic that is a stream, kept in its record and changed only by the owner's
/// compare-and-set. Neither number ever decreases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamState {
    /// Appends that carry a token must carry this one; 0 if none was ever set.
    pub token: u64,
    /// Entries from this number on are kept, with or without subscriptions.
    pub kept_from: u64,
}

/// The position before all others.
pub const BEFORE_ALL: Position = Position::new(LedgerId(0), EntryId::NONE);

impl Chain {
    pub fn new(ledgers: Vec<ChainLedger>) -> Self {
        let mut chain = Self { ledgers, ..Self::default() };
        chain.note_end();
        chain
    }

    fn note_end(&mut self) {
        if let Some(last) = self.ledgers.last() {
            self.next_number = self.next_number.max(last.first_number + last.entries);
        }
        let filled = self.ledgers.iter().rev().find(|ledger| ledger.entries > 0);
        if let Some(ledger) = filled {
            let end = Position::new(ledger.id, EntryId(ledger.entries as i64 - 1));
            self.last_confirmed = self.last_confirmed.max(Some(end));
        } else if self.last_confirmed.is_none() {
            self.last_confirmed =
                self.ledgers.last().map(|ledger| Position::new(ledger.id, EntryId::NONE));
        }
    }

    /// Returns the last committed position.
    pub fn last_confirmed(&self) -> Position {
        self.last_confirmed.unwrap_or(BEFORE_ALL)
    }

    /// Returns the last position that consumers may read, which is before the first message of the
    /// oldest open transaction.
    pub fn visible_end(&self) -> Position {
        self.undecided.map_or_else(|| self.last_confirmed(), |first| self.previous_position(first))
    }

    /// Returns the last entry that consumers may get; before the first one, the position just before it.
    pub fn last_message(&self) -> Position {
        let mut last = self.visible_end();
        while let Some(first) = self.hidden.run_start(last) {
            last = self.previous_position(first);
        }
        last
    }

    /// Returns whether consumers may get the entry at a position.
    pub fn is_visible(&self, position: Position) -> bool {
        self.contains(position) && position <= self.visible_end() && !self.hidden.contains(position)
    }

    /// Changes the last ledger and updates the end of the log.
    pub fn update_last(&mut self, change: impl FnOnce(&mut ChainLedger)) {
        if let Some(last) = self.ledgers.last_mut() {
            change(last);
        }
        self.note_end();
    }

    pub fn push(&mut self, id: LedgerId, first_index: u64, epoch: u64) {
        let last = self.ledgers.last().map(|last| last.id);
        invariant!(last < Some(id), "ledger {id} is listed after {last:?}");
        self.ledgers.push(ChainLedger {
            id,
            entries: 0,
            bytes: 0,
            first_index,
            first_number: self.next_number,
            publish_min: None,
            publish_max: None,
            closed: false,
            closed_at: None,
            epoch,
        });
    }

    /// Returns the sequence number of the next committed entry.
    pub fn next_number(&self) -> u64 {
        self.next_number
    }

    /// Returns the first sequence number that a stream reader may read.
    pub fn first_number(&self) -> u64 {
        let first = self.ledgers.first().map_or(self.next_number, |ledger| ledger.first_number);
        self.stream.map_or(first, |stream| first.max(stream.kept_from))
    }

    /// Returns the position of a committed entry by its sequence number, if it is still stored.
    pub fn position_of(&self, number: u64) -> Option<Position> {
        let behind = self.ledgers.partition_point(|ledger| ledger.first_number <= number);
        // An empty ledger has the same first number as the next one.
        let holder = self.ledgers[..behind].iter().rev().find(|ledger| ledger.entries > 0)?;
        let entry = number - holder.first_number;
        (entry < holder.entries).then(|| Position::new(holder.id, EntryId(entry as i64)))
    }

    /// Returns the sequence number at a position, if its ledger is still listed.
    pub fn number_of(&self, position: Position) -> Option<u64> {
        let ledger = self.get(position.ledger)?;
        u64::try_from(position.entry.0).ok().map(|entry| ledger.first_number + entry)
    }

    pub fn get(&self, id: LedgerId) -> Option<&ChainLedger> {
        let at = self.ledgers.binary_search_by_key(&id, |ledger| ledger.id).ok()?;
        self.ledgers.get(at)
    }

    /// Returns the first stored position, or the position the first entry will get.
    pub fn first_position(&self) -> Position {
        self.next_entry(BEFORE_ALL).unwrap_or_else(|| self.next_position(self.last_confirmed()))
    }

    /// Returns the first committed entry after `position`.
    pub fn next_entry(&self, position: Position) -> Option<Position> {
        let start = self.ledgers.partition_point(|ledger| ledger.id < position.ledger);
        for ledger in self.ledgers.iter().skip(start) {
            let entry =
                if ledger.id == position.ledger { position.entry.next() } else { EntryId(0) };
            if entry.0 < ledger.entries as i64 {
                return Some(Position::new(ledger.id, entry.max(EntryId(0))));
            }
        }
        None
    }

    /// Returns the position before the first ledger that is kept.
    pub fn before_first(&self) -> Position {
        let first = self.ledgers.first().map(|ledger| Position::new(ledger.id, EntryId::NONE));
        first.unwrap_or_else(|| self.last_confirmed())
    }

    /// Returns the next entry after `position`, or the position it will get.
    pub fn next_position(&self, position: Position) -> Position {
        if let Some(next) = self.next_entry(position) {
            return next;
        }
        match self.ledgers.last() {
            Some(last) if !last.closed && last.id > position.ledger => {
                Position::new(last.id, EntryId(last.entries as i64))
            }
            _ => Position::new(position.ledger, position.entry.next()),
        }
    }

    /// Returns the last committed entry before `position`, or a position just before the first
    /// stored entry.
    pub fn previous_position(&self, position: Position) -> Position {
        for ledger in self.ledgers.iter().rev().filter(|ledger| ledger.id <= position.ledger) {
            let last = ledger.entries as i64 - 1;
            let entry =
                if ledger.id == position.ledger { last.min(position.entry.0 - 1) } else { last };
            if entry >= 0 {
                return Position::new(ledger.id, EntryId(entry));
            }
        }
        match self.ledgers.first() {
            Some(first) => Position::new(first.id, EntryId::NONE).min(self.last_confirmed()),
            None => self.last_confirmed(),
        }
    }

    /// Returns the last position before another one. It need not be in the log any more: compacted reads
    /// begin before the first ledger.
    pub fn before(&self, position: Position) -> Position {
        if position < self.before_first() {
            return Position::new(position.ledger, position.entry.previous().max(EntryId::NONE));
        }
        self.previous_position(position)
    }

    /// Returns whether a committed entry exists at `position`.
    pub fn contains(&self, position: Position) -> bool {
        position.entry.0 >= 0
            && self.get(position.ledger).is_some_and(|l| position.entry.0 < l.entries as i64)
    }

    /// Counts committed entries up to and including `position`.
    fn rank(&self, position: Position) -> u64 {
        self.ledgers
            .iter()
            .take_while(|ledger| ledger.id <= position.ledger)
            .map(|ledger| {
                if ledger.id < position.ledger {
                    ledger.entries
                } else {
                    ledger.entries.min(u64::try_from(position.entry.0 + 1).unwrap_or(0))
                }
            })
            .sum()
    }

    /// Counts committed entries in `(after, up_to]`.
    pub fn entries_between(&self, after: Position, up_to: Position) -> u64 {
        self.rank(up_to).saturating_sub(self.rank(after))
    }

    /// Counts the ledgers at the front that lie below the stream's trim point; all ledgers if the
    /// topic is not a stream.
    pub fn given_up(&self) -> usize {
        let Some(stream) = self.stream else { return self.ledgers.len() };
        let is_below =
            |ledger: &&ChainLedger| ledger.first_number + ledger.entries <= stream.kept_from;
        self.ledgers.iter().take_while(is_below).count()
    }

    /// Estimates the bytes of the committed entries after a position: the entries of one ledger count
    /// alike.
    pub fn bytes_after(&self, position: Position) -> u64 {
        let behind = self.ledgers.iter().rev().take_while(|ledger| ledger.id >= position.ledger);
        let bytes = behind.map(|ledger| {
            let before = u64::try_from(position.entry.0 + 1).unwrap_or(0);
            let rest = if ledger.id > position.ledger {
                ledger.entries
            } else {
                ledger.entries.saturating_sub(before)
            };
            share(ledger.bytes, rest, ledger.entries)
        });
        bytes.sum()
    }

    /// Returns the last entry before the newest entries of about `bytes` together.
    pub fn end_before_last_bytes(&self, bytes: u64) -> Position {
        let mut left = bytes;
        for ledger in self.ledgers.iter().rev() {
            if ledger.bytes > left {
                let kept = share(ledger.entries, left, ledger.bytes);
                return Position::new(ledger.id, EntryId((ledger.entries - kept) as i64 - 1));
            }
            left -= ledger.bytes;
        }
        self.previous_position(self.first_position())
    }

    /// Counts the ledgers at the front, up to `count`, that retention no longer keeps.
    pub fn beyond_retention(&self, count: usize, retention: Retention, now: WallTime) -> usize {
        let deleted = self.deleted_by_index().min(count);
        let mut rest: u64 = self.ledgers.iter().map(|ledger| ledger.bytes).sum();
        let is_over = |ledger: &&ChainLedger| {
            rest -= ledger.bytes;
            let age = now.0.saturating_sub(ledger.closed_at.unwrap_or(now).0);
            !retention.keeps(Duration::from_millis(age), rest)
        };
        self.ledgers.iter().take(count).take_while(is_over).count().max(deleted)
    }

    /// Returns the last entry in the first `count` ledgers.
    pub fn last_of(&self, count: usize) -> Option<Position> {
        let filled = self.ledgers.iter().take(count).rfind(|ledger| ledger.entries > 0)?;
        Some(Position::new(filled.id, EntryId(filled.entries as i64 - 1)))
    }

    /// Counts the ledgers at the front that hold nothing above `limit`; never includes the last.
    pub fn consumed(&self, limit: Position) -> usize {
        let candidates = self.ledgers.len().saturating_sub(1);
        self.ledgers
            .iter()
            .take(candidates)
            .take_while(|l| {
                l.entries == 0 || limit >= Position::new(l.id, EntryId(l.entries as i64 - 1))
            })
            .count()
    }
}

/// Returns `whole * part / of`; 0 if `of` is 0.
fn share(whole: u64, part: u64, of: u64) -> u64 {
    let share = (u128::from(whole) * u128::from(part)).checked_div(u128::from(of));
    u64::try_from(share.unwrap_or(0)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_estimated_and_retention_begins_at_the_front() {
        let mut chain = Chain::default();
        for (id, closed_at) in [(1, 0), (2, 60_000), (3, 120_000)] {
            chain.push(LedgerId(id), 0, 1);
            chain.update_last(|last| {
                (last.entries, last.bytes, last.closed_at) =
                    (10, 1 << 20, Some(WallTime(closed_at)));
            });
        }
        assert_eq!(chain.bytes_after(at(1, 9)), 2 << 20);
        assert_eq!(chain.bytes_after(at(2, 4)), 3 << 19);
        assert_eq!(chain.end_before_last_bytes(3 << 19), at(2, 4));
        assert_eq!(chain.end_before_last_bytes(u64::MAX), at(1, -1));
        let now = WallTime(180_000);
        let keep =
            |minutes, mebibytes| chain.beyond_retention(2, Retention { minutes, mebibytes }, now);
        assert_eq!((keep(0, 0), keep(-1, -1)), (2, 0));
        assert_eq!((keep(3, -1), keep(2, -1), keep(-1, 2)), (1, 2, 1));
    }

    fn at(ledger: u64, entry: i64) -> Position {
        Position::new(LedgerId(ledger), EntryId(entry))
    }

    #[test]
    fn positions_move_over_borders() {
        let mut chain = Chain::default();
        assert_eq!(chain.last_confirmed(), BEFORE_ALL);
        for (id, entries) in [(3, 2), (5, 0), (8, 4)] {
            chain.push(LedgerId(id), 0, 1);
            chain.update_last(|last| last.entries = entries);
        }
        assert_eq!(chain.last_confirmed(), at(8, 3));
        assert_eq!(chain.first_position(), at(3, 0));
        assert_eq!(chain.next_position(at(3, 1)), at(8, 0));
        assert_eq!(chain.next_position(at(8, 3)), at(8, 4));
        assert_eq!(chain.previous_position(at(8, 0)), at(3, 1));
        assert_eq!(chain.previous_position(at(3, 0)), at(3, -1));
        assert_eq!(chain.entries_between(at(3, 0), at(8, 1)), 3);
        assert_eq!(chain.entries_between(at(0, -1), at(8, 3)), 6);
        assert_eq!((chain.consumed(at(3, 0)), chain.consumed(at(3, 1))), (0, 2));
        let places: Vec<_> = (0..7).map(|number| chain.position_of(number)).collect();
        let held = [at(3, 0), at(3, 1), at(8, 0), at(8, 1), at(8, 2), at(8, 3)];
        assert!(held.iter().eq(places.iter().flatten()) && places[6].is_none());
        assert_eq!((chain.first_number(), chain.next_number()), (0, 6));
        assert_eq!(chain.number_of(at(8, 1)), Some(3));
        assert!(
            chain.contains(at(8, 3)) && !chain.contains(at(8, 4)) && !chain.contains(at(8, -1))
        );
        chain.ledgers.remove(0);
        assert_eq!((chain.first_number(), chain.position_of(1)), (2, None));
        chain.ledgers.clear();
        assert_eq!((chain.first_position(), chain.before(at(0, 0))), (at(8, 4), at(0, -1)));
        chain.push(LedgerId(9), 0, 1);
        assert_eq!((chain.first_position(), chain.before(at(0, 0))), (at(9, 0), at(0, -1)));
        chain.update_last(|last| last.closed = true);
        assert_eq!((chain.first_position(), chain.before(at(0, 0))), (at(8, 4), at(0, -1)));
        assert_eq!((chain.first_number(), chain.next_number()), (6, 6));
    }
}
