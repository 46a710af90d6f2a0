//! Writes recovered entries back to their full write set. The copy that was found may be the only
//! one, so the ledger is closed only when an ack quorum has every entry. Recovery waits a short
//! time for more copies.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::domain::{AddAnswer, BookieId, Entry, EntryId, Instant};
use crate::ledger::ensemble::{Member, Striping, vacancies};
use crate::ledger::{Fragment, Quorum};
use crate::{invariant, reached};

/// Entries per request.
const BATCH_ENTRIES_MAX: usize = 1024;
/// Payload bytes per request. The entry that exceeds the limit is the last one.
const BATCH_BYTES_MAX: usize = 1024 * 1024;
/// Entries held in memory before recovery pauses reading.
const HELD_ENTRIES_MAX: usize = 2048;
/// Payload bytes held in memory before recovery pauses reading.
const HELD_BYTES_MAX: usize = 32 * 1024 * 1024;

struct Written {
    entry: Entry,
    since: Instant,
    acked: u64,
    in_flight: u64,
}

/// The entries being written back and the bookies that receive them.
pub(super) struct WriteBack {
    quorum: Quorum,
    striping: Striping,
    members: Vec<Member>,
    /// The last fragment as it will be stored, and the fragments added by replacing bookies.
    /// Metadata receives them only when the ledger is closed: another recovery must read from the
    /// bookies the writer used.
    fragments: Vec<Fragment>,
    written: VecDeque<Written>,
    first: EntryId,
    held_bytes: usize,
    /// The last entry up to which all entries are on an ack quorum.
    secured: EntryId,
    /// The lowest entry that was dropped although a bookie had not stored it.
    dropped: BTreeMap<BookieId, EntryId>,
}

impl WriteBack {
    pub(super) fn new(quorum: Quorum, fragment: &Fragment, start: EntryId) -> Self {
        Self {
            quorum,
            striping: Striping::new(quorum),
            members: fragment.ensemble.iter().copied().map(Member::new).collect(),
            fragments: vec![fragment.clone()],
            written: VecDeque::new(),
            first: start.next(),
            held_bytes: 0,
            secured: start,
            dropped: BTreeMap::new(),
        }
    }

    /// Returns the id that the next [`WriteBack::push`] must have.
    pub(super) fn next(&self) -> EntryId {
        EntryId(self.first.0 + self.written.len() as i64)
    }

    /// Returns the last entry up to which all entries are on an ack quorum.
    pub(super) fn secured(&self) -> EntryId {
        self.secured
    }

    /// Returns the ensemble that currently receives entries.
    pub(super) fn ensemble(&self) -> Vec<BookieId> {
        self.members.iter().map(|member| member.bookie).collect()
    }

    /// Returns the fragments that replace the last one of the record.
    pub(super) fn fragments(&self) -> &[Fragment] {
        &self.fragments
    }

    pub(super) fn push(&mut self, entry: Entry, now: Instant) {
        self.held_bytes += entry.payload.len();
        self.written.push_back(Written { acked: 0, entry, since: now, in_flight: 0 });
        for member in &mut self.members {
            member.is_owed = !member.bookie.is_vacancy();
        }
    }

    /// Returns the mask of the positions in an entry's write set that have a bookie.
    fn copies_of(&self, entry: EntryId) -> u64 {
        self.striping.mask(entry) & !vacancies(&self.members)
    }

    fn drop_oldest(&mut self) {
        let Some(oldest) = self.written.pop_front() else { return };
        invariant!(
            self.held_bytes >= oldest.entry.payload.len(),
            "recovery: more bytes dropped than held"
        );
        self.held_bytes -= oldest.entry.payload.len();
        let lacking = self.copies_of(self.first) & !oldest.acked;
        for (position, member) in self.members.iter().enumerate() {
            if lacking >> position & 1 == 1 {
                self.dropped.entry(member.bookie).or_insert(self.first);
            }
        }
        self.first = self.first.next();
    }

    /// Ends the write-back. Returns the bookies that lack recovered entries, each with the lowest.
    pub(super) fn gaps(&mut self) -> BTreeMap<BookieId, EntryId> {
        while !self.written.is_empty() {
            self.drop_oldest();
        }
        std::mem::take(&mut self.dropped)
    }

    pub(super) fn has_room(&self) -> bool {
        self.written.len() < HELD_ENTRIES_MAX && self.held_bytes < HELD_BYTES_MAX
    }

    pub(super) fn answered(&mut self, answer: AddAnswer, now: Instant) {
        let Some(position) = self.members.iter().position(|m| m.bookie == answer.bookie) else {
            return;
        };
        let bit = 1_u64 << position;
        for id in &answer.entries {
            let Ok(index) = usize::try_from(id.0 - self.first.0) else { continue };
            if !self.striping.holds(position, *id) {
                continue;
            }
            if let Some(written) = self.written.get_mut(index) {
                written.in_flight &= !bit;
                if answer.result.is_ok() {
                    written.acked |= bit;
                }
            }
        }
        match answer.result {
            Ok(()) => self.members[position].failure = None,
            Err(error) => self.members[position].fail(error, now),
        }
        while let Some(index) = usize::try_from(self.secured.0 + 1 - self.first.0).ok()
            && self.written.get(index).is_some_and(|w| w.acked.count_ones() >= self.quorum.ack)
        {
            self.secured = self.secured.next();
        }
    }

    /// Returns whether every entry is on its whole write set.
    pub(super) fn is_everywhere(&self) -> bool {
        self.written.iter().all(|w| w.acked == self.copies_of(w.entry.entry))
    }

    /// Returns whether a healthy bookie still lacks an entry, so that waiting may give more copies.
    pub(super) fn expects_more(&self) -> bool {
        self.written.iter().any(|written| {
            let lacking = self.copies_of(written.entry.entry) & !written.acked;
            self.members
                .iter()
                .enumerate()
                .any(|(position, member)| lacking >> position & 1 == 1 && member.failure.is_none())
        })
    }

    /// Drops entries that are on their whole write set and, when too much is held, entries on an
    /// ack quorum.
    pub(super) fn trim(&mut self) {
        while let Some(front) = self.written.front() {
            let is_everywhere = front.acked == self.copies_of(self.first);
            let may_go = self.first <= self.secured && (is_everywhere || !self.has_room());
            if !may_go {
                break;
            }
            self.drop_oldest();
        }
    }

    /// Returns the batches to send now, for every bookie that lacks entries and is not in a retry
    /// pause.
    pub(super) fn take_due(&mut self, now: Instant) -> Vec<(BookieId, Vec<Entry>)> {
        let mut sends = Vec::new();
        for (position, member) in self.members.iter_mut().enumerate() {
            let is_waiting = member.failure.as_ref().is_some_and(|failure| failure.retry_at > now);
            if !member.is_owed || is_waiting {
                continue;
            }
            member.probed(now);
            member.is_owed = false;
            let bit = 1_u64 << position;
            let striping = self.striping;
            let mut entries = Vec::new();
            let mut bytes = 0;
            for written in &mut self.written {
                let is_due = (written.acked | written.in_flight) & bit == 0
                    && striping.holds(position, written.entry.entry);
                if is_due && entries.len() < BATCH_ENTRIES_MAX && bytes < BATCH_BYTES_MAX {
                    bytes += written.entry.payload.len();
                    written.in_flight |= bit;
                    entries.push(written.entry.clone());
                } else if is_due {
                    member.is_owed = true;
                    break;
                }
            }
            if !entries.is_empty() {
                sends.push((member.bookie, entries));
            }
        }
        sends
    }

    /// Returns the time of the next retry, or when the oldest unsecured entry exceeds `limit`.
    pub(super) fn next_deadline(&self, limit: Duration) -> Option<Instant> {
        let retries = self
            .members
            .iter()
            .filter(|member| member.is_owed)
            .filter_map(|member| member.failure.as_ref())
            .map(|failure| failure.retry_at);
        let oldest = self.oldest_unsecured().map(|since| since + limit);
        retries.chain(oldest).min()
    }

    /// Returns when the oldest unsecured entry was found.
    pub(super) fn oldest_unsecured(&self) -> Option<Instant> {
        let index = usize::try_from(self.secured.0 + 1 - self.first.0).ok()?;
        self.written.get(index).map(|written| written.since)
    }

    /// Returns the positions that are vacant or whose bookies are failing.
    pub(super) fn failing(&self) -> Vec<usize> {
        let is_failing = |member: &Member| member.failure.is_some() || member.bookie.is_vacancy();
        (0..self.members.len()).filter(|p| is_failing(&self.members[*p])).collect()
    }

    /// Returns whether so many bookies failed permanently that an entry cannot reach an ack quorum.
    pub(super) fn is_hopeless(&self) -> bool {
        let tolerated = self.quorum.write - self.quorum.ack;
        self.written.iter().any(|written| {
            let lost = self.members.iter().enumerate().filter(|(position, member)| {
                self.striping.holds(*position, written.entry.entry)
                    && written.acked >> position & 1 == 0
                    && (member.bookie.is_vacancy()
                        || member.failure.as_ref().is_some_and(|failure| failure.is_firm()))
            });
            written.entry.entry > self.secured && lost.count() > tolerated as usize
        })
    }

    /// Replaces bookies and sends unsecured entries to the new ones.
    pub(super) fn replace(&mut self, replacements: &[(usize, BookieId)]) {
        if replacements.is_empty() {
            return;
        }
        reached!("ledger recovery: a bookie replaced locally");
        let start = self.secured.next();
        while self.first < start && !self.written.is_empty() {
            self.drop_oldest();
        }
        for (position, bookie) in replacements {
            invariant!(
                self.members.iter().all(|member| member.bookie != *bookie),
                "recovery: replacement {bookie} is already in the ensemble"
            );
            self.members[*position] = Member::new(*bookie);
            self.members[*position].is_owed = true;
            for written in &mut self.written {
                written.acked &= !(1 << position);
                written.in_flight &= !(1 << position);
            }
        }
        let ensemble = self.ensemble();
        match self.fragments.last_mut() {
            Some(last) if last.first_entry == start => last.ensemble = ensemble,
            _ => self.fragments.push(Fragment { first_entry: start, ensemble }),
        }
    }

    /// Describes the failing bookies, for an error message.
    pub(super) fn detail(&self) -> String {
        let failures = self.members.iter().filter_map(|member| {
            let failure = member.failure.as_ref()?;
            Some(format!("bookie {}: {}", member.bookie, failure.error))
        });
        let detail = failures.collect::<Vec<_>>().join("; ");
        if detail.is_empty() { "no answer".to_owned() } else { detail }
    }
}
