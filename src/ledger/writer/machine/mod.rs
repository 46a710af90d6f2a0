//! The decisions of a writer, without effects: events are passed in (`append`, `answered`,
//! `changed`, …), then one `poll` per turn returns the effects to perform. Time is passed in,
//! nothing is awaited.
//!
//! Invariants: entry ids are consecutive. An entry is complete when `Qa` bookies of its write set
//! *in the current ensemble* have it. Entries are confirmed in order and never while the ensemble
//! is changing. An entry is sealed once, so all its copies are byte-equal. The outcome of entries
//! that are pending when the writer ends is unknown.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;

use crate::domain::{AddAnswer, AddError, BookieId, Entry, EntryId, Instant};
use crate::ledger::WriterEnd;
use crate::ledger::ensemble::{Member, Striping, vacancies};
use crate::runtime::{prefetch, prefetch_queue};
use crate::{invariant, reached};

mod effect;
mod gaps;
mod replacing;

pub use effect::{ChangeOutcome, WriterEffect, WriterSettings};
use gaps::Gaps;
use replacing::{CHANGE_AFTER, IDLE_CHANGE_PAUSE};

/// Most committed entries kept for bookies that still lack them.
pub(in crate::ledger) const RETAINED_ENTRIES_MAX: usize = 8192;
/// Most payload bytes of committed entries kept for bookies that still lack them.
const RETAINED_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Entries per request.
const BATCH_ENTRIES_MAX: usize = 4096;
/// Payload bytes per request. The entry that exceeds the limit is the last one.
const BATCH_BYTES_MAX: usize = 1024 * 1024;
/// Entries sent to a failing bookie at a time to test whether it works again.
const PROBE_ENTRIES_MAX: usize = 32;

struct Sent {
    entry: Entry,
    appended_at: Instant,
    /// Mask of the positions that have synced the entry.
    acked: u64,
    /// Mask of the positions that have received the entry and not answered.
    in_flight: u64,
}

/// The state of a writer.
pub struct WriterMachine {
    settings: WriterSettings,
    striping: Striping,
    members: Vec<Member>,
    /// Mask of the positions without a bookie. Nothing is sent to them or retained for them.
    vacant: u64,
    /// At most one for each bookie that was ever in the ensemble.
    gaps: Vec<Gaps>,
    /// Payloads appended in this turn and not sealed yet.
    queued: VecDeque<(Bytes, Instant)>,
    /// Sealed entries with consecutive ids from `sent_first` on: first committed ones that a bookie
    /// still lacks, then pending ones.
    sent: VecDeque<Sent>,
    sent_first: EntryId,
    retained_bytes: usize,
    confirmed: EntryId,
    confirmed_length: u64,
    sealed_length: u64,
    /// The highest last add confirmed sent to bookies.
    lac_sent: EntryId,
    last_sent_at: Instant,
    /// The first entry of the new ensemble while an ensemble change is in progress.
    changing: Option<EntryId>,
    changes: u32,
    next_change_at: Instant,
    ended: bool,
    effects: Vec<WriterEffect>,
}

impl WriterMachine {
    /// Creates the writer of a new ledger on `ensemble`.
    pub fn new(settings: WriterSettings, ensemble: &[BookieId], now: Instant) -> Self {
        invariant!(
            ensemble.len() == settings.quorum.ensemble as usize,
            "ledger {}: ensemble of {} bookies for {:?}",
            settings.ledger,
            ensemble.len(),
            settings.quorum
        );
        let members: Vec<Member> = ensemble.iter().copied().map(Member::new).collect();
        Self {
            striping: Striping::new(settings.quorum),
            settings,
            vacant: vacancies(&members),
            members,
            gaps: Vec::new(),
            queued: VecDeque::new(),
            sent: VecDeque::new(),
            sent_first: EntryId::FIRST,
            retained_bytes: 0,
            confirmed: EntryId::NONE,
            confirmed_length: 0,
            sealed_length: 0,
            lac_sent: EntryId::NONE,
            last_sent_at: now,
            changing: None,
            changes: 0,
            next_change_at: now,
            ended: false,
            effects: Vec::new(),
        }
    }

    /// Returns the last committed entry.
    pub fn confirmed(&self) -> EntryId {
        self.confirmed
    }

    /// Returns the payload bytes up to the last committed entry.
    pub fn confirmed_length(&self) -> u64 {
        self.confirmed_length
    }

    /// Returns the current ensemble.
    pub fn ensemble(&self) -> Vec<BookieId> {
        self.members.iter().map(|member| member.bookie).collect()
    }

    /// Returns whether [`WriterEffect::Ended`] was returned.
    pub fn has_ended(&self) -> bool {
        self.ended
    }

    /// Returns whether an ensemble change is in progress.
    pub fn is_changing(&self) -> bool {
        self.changing.is_some()
    }

    pub fn prefetch(&mut self) {
        prefetch(&self.members[..]);
        prefetch_queue(&mut self.sent);
    }

    /// Takes a payload as the next entry.
    pub fn append(&mut self, payload: Bytes, now: Instant) {
        if !self.ended {
            self.queued.push_back((payload, now));
        }
    }

    /// Handles the answer to one batch. Answers of bookies that are no longer in the ensemble are
    /// ignored.
    pub fn answered(&mut self, answer: AddAnswer, now: Instant) {
        if self.ended {
            return;
        }
        if answer.result == Err(AddError::Fenced) {
            reached!("ledger writer: fenced");
            self.end(WriterEnd::Fenced);
            return;
        }
        if answer.result.is_err()
            && let Some(first) = answer.entries.first().filter(|first| **first < self.sent_first)
        {
            self.note_gap(answer.bookie, *first);
        }
        let Some(position) = self.members.iter().position(|member| member.bookie == answer.bookie)
        else {
            reached!("ledger writer: answer of a replaced bookie ignored");
            return;
        };
        let bit = 1_u64 << position;
        let stored = answer.result.is_ok();
        for id in &answer.entries {
            if !self.striping.holds(position, *id) {
                continue;
            }
            if let Some(sent) = self.sent_mut(*id) {
                sent.in_flight &= !bit;
                if stored {
                    sent.acked |= bit;
                }
            }
        }
        self.members[position].is_stalled = false;
        match answer.result {
            Ok(()) => self.members[position].failure = None,
            Err(error) => self.members[position].fail(error, now),
        }
    }

    /// Stops the writer. The outcome of pending entries is unknown until the ledger is closed.
    pub fn close(&mut self) {
        if !self.ended {
            self.end(WriterEnd::Closed);
        }
    }

    /// Ends a turn: confirms, checks timeouts, sends, and returns the effects to perform.
    pub fn poll(&mut self, now: Instant) -> Vec<WriterEffect> {
        if !self.ended {
            self.confirm();
            self.trim(now);
            self.time_out(now);
        }
        if !self.ended {
            self.send_new(now);
            self.send_again(now);
            self.write_lac(now);
            self.report_gaps(Some(now));
            self.look_for_replacements(now);
        }
        std::mem::take(&mut self.effects)
    }

    /// Returns when [`WriterMachine::poll`] must be called at the latest.
    pub fn next_deadline(&self) -> Option<Instant> {
        if self.ended {
            return None;
        }
        let mut deadline = self.next_report();
        let mut consider = |at: Instant| {
            deadline = Some(deadline.map_or(at, |earlier| earlier.min(at)));
        };
        if let Some(front) = self.sent.front() {
            consider(front.appended_at + self.settings.add_timeout);
        }
        if let Some(head) = self.sent(self.confirmed.next()) {
            consider(head.appended_at + self.settings.add_timeout);
            if self.changing.is_none() {
                consider((head.appended_at + self.silence()).max(self.next_change_at));
            }
        }
        let idle = if self.sent.is_empty() { IDLE_CHANGE_PAUSE } else { Duration::ZERO };
        let next_change_at = self.next_change_at + idle;
        for member in &self.members {
            if (member.is_stalled || member.bookie.is_vacancy()) && self.changing.is_none() {
                consider(next_change_at);
            }
            if let Some(failure) = &member.failure {
                if member.is_owed {
                    consider(failure.retry_at);
                }
                if self.changing.is_none() {
                    let patience = if failure.is_firm() { Duration::ZERO } else { CHANGE_AFTER };
                    let due = failure.since + patience;
                    consider(due.max(next_change_at));
                }
            }
        }
        if self.confirmed > self.lac_sent {
            consider(self.last_sent_at + self.settings.lac_interval);
        }
        deadline
    }

    /// Returns the mask of the positions in an entry's write set that have a bookie.
    fn copies_of(&self, id: EntryId) -> u64 {
        self.striping.mask(id) & !self.vacant
    }

    fn index(&self, id: EntryId) -> Option<usize> {
        usize::try_from(id.0 - self.sent_first.0).ok()
    }

    fn sent(&self, id: EntryId) -> Option<&Sent> {
        self.sent.get(self.index(id)?)
    }

    fn sent_mut(&mut self, id: EntryId) -> Option<&mut Sent> {
        let index = self.index(id)?;
        self.sent.get_mut(index)
    }

    /// Seals the entries appended in this turn with the current last add confirmed and sends them
    /// to their write sets.
    fn send_new(&mut self, now: Instant) {
        if self.queued.is_empty() {
            return;
        }
        invariant!(
            self.sent_first <= self.confirmed.next(),
            "ledger {}: pending entries after {} were dropped",
            self.settings.ledger,
            self.confirmed
        );
        let first = self.sent.len();
        for (payload, appended_at) in std::mem::take(&mut self.queued) {
            let id = EntryId(self.sent_first.0 + self.sent.len() as i64);
            self.sealed_length += payload.len() as u64;
            let entry =
                Entry::seal(self.settings.ledger, id, self.confirmed, self.sealed_length, payload);
            self.sent.push_back(Sent { entry, appended_at, acked: 0, in_flight: 0 });
        }
        for position in 0..self.members.len() {
            let member = &self.members[position];
            if member.bookie.is_vacancy() {
                continue;
            }
            if member.failure.is_some() || member.is_owed || member.is_stalled {
                // Older entries that it lacks go first; `send_again` also sends the new ones.
                self.members[position].is_owed = true;
            } else {
                self.send_from(position, first, usize::MAX, now);
            }
        }
    }

    /// Sends bookies the entries they lack: all of them to a healthy bookie, a few to a failing
    /// one.
    fn send_again(&mut self, now: Instant) {
        for position in 0..self.members.len() {
            let member = &self.members[position];
            if !member.is_owed || member.is_stalled {
                continue;
            }
            match &member.failure {
                None => {
                    self.send_from(position, 0, usize::MAX, now);
                    self.members[position].is_owed = false;
                }
                Some(failure) if failure.retry_at <= now => {
                    let bit = 1_u64 << position;
                    let is_probing = self.sent.iter().any(|sent| sent.in_flight & bit != 0);
                    if !is_probing {
                        reached!("ledger writer: a failing bookie tried again");
                        let count = self.send_from(position, 0, PROBE_ENTRIES_MAX, now);
                        self.members[position].is_owed = count > 0;
                    }
                    self.members[position].probed(now);
                }
                Some(_) => {}
            }
        }
    }

    /// Sends at most `limit` entries, from index `from` on, that the position must hold and lacks.
    /// Returns their number.
    fn send_from(&mut self, position: usize, from: usize, limit: usize, now: Instant) -> usize {
        let bit = 1_u64 << position;
        let bookie = self.members[position].bookie;
        let striping = self.striping;
        let sendable = self.sent.len().saturating_sub(from);
        let mut entries = Vec::with_capacity(sendable.min(limit).min(BATCH_ENTRIES_MAX));
        let mut bytes = 0;
        let mut count = 0;
        for sent in self.sent.range_mut(from..) {
            if (sent.acked | sent.in_flight) & bit != 0
                || !striping.holds(position, sent.entry.entry)
            {
                continue;
            }
            sent.in_flight |= bit;
            self.lac_sent = self.lac_sent.max(sent.entry.last_add_confirmed);
            bytes += sent.entry.payload.len();
            count += 1;
            entries.push(sent.entry.clone());
            if entries.len() >= BATCH_ENTRIES_MAX || bytes >= BATCH_BYTES_MAX || count >= limit {
                bytes = 0;
                let entries = std::mem::take(&mut entries);
                self.effects.push(WriterEffect::Send { bookie, entries });
                if count >= limit {
                    break;
                }
            }
        }
        if !entries.is_empty() {
            self.effects.push(WriterEffect::Send { bookie, entries });
        }
        if count > 0 {
            self.last_sent_at = now;
        }
        count
    }

    fn write_lac(&mut self, now: Instant) {
        invariant!(
            self.lac_sent <= self.confirmed,
            "ledger {}: sent {} as confirmed, which is {}",
            self.settings.ledger,
            self.lac_sent,
            self.confirmed
        );
        if self.confirmed > self.lac_sent
            && now.since(self.last_sent_at) >= self.settings.lac_interval
        {
            self.lac_sent = self.confirmed;
            self.effects.push(WriterEffect::WriteLac(self.confirmed));
        }
    }

    fn is_complete(&self, sent: &Sent) -> bool {
        sent.acked.count_ones() >= self.settings.quorum.ack
    }

    /// Confirms entries in order, from the oldest pending one up to the first incomplete one.
    fn confirm(&mut self) {
        if self.changing.is_some() {
            return;
        }
        let before = self.confirmed;
        let mut bytes = 0;
        while let Some(sent) = self.sent(self.confirmed.next()) {
            if !self.is_complete(sent) {
                break;
            }
            let entry = &sent.entry;
            invariant!(
                entry.entry == self.confirmed.next() && entry.last_add_confirmed <= self.confirmed,
                "ledger {}: confirms {} after {}",
                self.settings.ledger,
                entry.entry,
                self.confirmed
            );
            invariant!(
                sent.acked & !self.striping.mask(entry.entry) == 0,
                "ledger {}: copies of {} outside its write set",
                self.settings.ledger,
                entry.entry
            );
            let length = entry.length;
            invariant!(
                length == self.confirmed_length + entry.payload.len() as u64,
                "ledger {}: length {length} at {}",
                self.settings.ledger,
                entry.entry
            );
            bytes += entry.payload.len();
            self.confirmed_length = length;
            self.confirmed = self.confirmed.next();
        }
        if self.confirmed > before {
            self.retained_bytes += bytes;
            self.effects.push(WriterEffect::Confirmed {
                up_to: self.confirmed,
                length: self.confirmed_length,
                bytes,
            });
        }
    }

    /// Drops committed entries that are on their whole write set, too old or too many.
    fn trim(&mut self, now: Instant) {
        while let Some(front) = self.sent.front() {
            if self.sent_first > self.confirmed {
                break;
            }
            invariant!(
                front.acked & front.in_flight == 0,
                "ledger {}: a bookie has {} and still owes an answer",
                self.settings.ledger,
                self.sent_first
            );
            let everywhere = front.acked == self.copies_of(self.sent_first);
            let expired = now.since(front.appended_at) >= self.settings.add_timeout;
            let retained = (self.confirmed.0 - self.sent_first.0 + 1) as usize;
            let crowded =
                retained > RETAINED_ENTRIES_MAX || self.retained_bytes > RETAINED_BYTES_MAX;
            if !everywhere && !expired && !crowded {
                break;
            }
            if !everywhere {
                reached!("ledger writer: a committed entry left to repair");
            }
            if expired {
                for (position, member) in self.members.iter_mut().enumerate() {
                    // Further requests to this bookie would only accumulate.
                    member.is_stalled |= front.in_flight >> position & 1 == 1;
                }
            }
            self.drop_oldest();
        }
    }

    fn time_out(&mut self, now: Instant) {
        let head = self.confirmed.next();
        let late = self
            .sent(head)
            .is_some_and(|sent| now.since(sent.appended_at) >= self.settings.add_timeout);
        if late {
            reached!("ledger writer: an entry timed out");
            self.end(WriterEnd::TimedOut(head));
        }
    }

    fn end(&mut self, reason: WriterEnd) {
        self.drop_committed();
        self.report_gaps(None);
        self.ended = true;
        self.queued.clear();
        self.sent.clear();
        self.effects.push(WriterEffect::Ended(reason));
    }
}
