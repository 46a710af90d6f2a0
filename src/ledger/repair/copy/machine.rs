//! The decisions of a copy. An entry is copied when the target has synced it. The copy is complete
//! when the target has every entry of the range that the position must hold; if a single one is
//! missing, the whole copy fails. An entry without a good replica is never skipped.

use std::collections::BTreeMap;
use std::time::Duration;

use super::segment::{Segment, Stage};
use crate::domain::{
    AddAnswer, AddError, BookieId, Entry, EntryId, Instant, LedgerId, ReadError, ReadRequest,
};
use crate::ledger::LedgerRecord;
use crate::ledger::ensemble::Striping;
use crate::ledger::reader::good_run;
use crate::ledger::repair::RepairConfig;
use crate::{invariant, reached};

/// Failed attempts for a segment, of all sources or of adds to the target, before the copy fails.
const FAILURES_MAX: u32 = 4;
/// Pause after the first failure; doubles.
const PAUSE: Duration = Duration::from_millis(200);
/// Longest time for the target to answer an add.
const ADD_TIMEOUT: Duration = Duration::from_secs(10);

/// The entries to copy, their sources and their target.
#[derive(Clone, Debug)]
pub struct CopyOrder {
    /// The ledger's record as read before the copy began.
    pub record: LedgerRecord,
    pub ensemble: Vec<BookieId>,
    /// The position whose entries are copied.
    pub position: usize,
    /// The bookie that receives the copies.
    pub target: BookieId,
    pub first: EntryId,
    /// The last entry, inclusive.
    pub last: EntryId,
    /// True if the target is asked first for entries that it already has.
    pub probes: bool,
    /// Sources to ask first.
    pub preferred: Vec<BookieId>,
}

/// The progress of a copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyCount {
    /// Entries written to the target.
    pub entries: u64,
    /// Payload bytes written to the target.
    pub bytes: u64,
    /// Entries that the target already had.
    pub held: u64,
}

/// The reason why a copy is incomplete.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CopyFailure {
    /// All sources answered, and none has a good copy.
    #[error("no replica has a good copy of entry {0}")]
    NoGoodCopy(EntryId),
    /// Some sources did not answer or gave no conclusive answer.
    #[error("entry {entry} cannot be read now: {detail}")]
    Unreadable { entry: EntryId, detail: String },
    /// The target rejects the copies.
    #[error("bookie {bookie} does not take the copies: {detail}")]
    Target {
        bookie: BookieId,
        detail: String,
        /// True if the error is permanent.
        is_firm: bool,
    },
    #[error("the ledger was deleted")]
    Deleted,
}

/// An instruction to the driver.
#[derive(Clone, Debug)]
pub enum CopyEffect {
    /// Reads entries and passes the answer to [`CopyMachine::read_answered`].
    Read {
        /// The segment that the entries belong to.
        number: u64,
        bookie: BookieId,
        request: ReadRequest,
    },
    /// Sends recovery adds to the target and passes the answer to [`CopyMachine::add_answered`].
    Add {
        /// The entries with the writer's seal.
        entries: Vec<Entry>,
    },
    /// The target has synced every entry.
    Done,
    /// The copy is incomplete.
    Failed(CopyFailure),
}

/// A rate limiter in bytes per second. Callers pass the time in.
#[derive(Clone, Copy, Debug)]
pub struct Pacer {
    bytes_per_second: u64,
    free_at: Instant,
}

impl Pacer {
    /// Creates a rate limiter; 0 means no limit.
    pub const fn new(bytes_per_second: u64) -> Self {
        Self { bytes_per_second, free_at: Instant(0) }
    }

    /// Counts bytes that were processed.
    pub fn spend(&mut self, bytes: usize, now: Instant) {
        if self.bytes_per_second == 0 {
            return;
        }
        let micros = (bytes as u64).saturating_mul(1_000_000) / self.bytes_per_second;
        self.free_at = self.free_at.max(now) + Duration::from_micros(micros);
    }

    /// Returns when the next bytes may be processed.
    pub const fn free_at(&self) -> Instant {
        self.free_at
    }
}

/// Copies the entries of one position to one bookie.
pub struct CopyMachine {
    order: CopyOrder,
    striping: Striping,
    batch_entries: u32,
    batch_bytes: u32,
    requests_max: usize,
    pacer: Pacer,
    /// The first entry that is in no segment yet.
    next: EntryId,
    /// The number of entries in segments so far.
    begun: u64,
    numbers: u64,
    segments: BTreeMap<u64, Segment>,
    count: CopyCount,
    detail: String,
    /// True once the target was overloaded. It gets one add at a time from then on.
    is_throttled: bool,
    has_ended: bool,
    effects: Vec<CopyEffect>,
}

impl CopyMachine {
    pub fn new(order: CopyOrder, config: &RepairConfig, pacer: Pacer) -> Self {
        let mut members = order.ensemble.iter().enumerate();
        invariant!(
            members.all(|(position, bookie)| *bookie != order.target || position == order.position),
            "ledger {}: bookie {} would hold two positions",
            order.record.ledger,
            order.target
        );
        Self {
            striping: Striping::new(order.record.quorum),
            batch_entries: config.batch_entries.max(1),
            batch_bytes: config.batch_bytes,
            requests_max: config.requests_max.max(1),
            pacer,
            next: order.first,
            begun: 0,
            numbers: 0,
            segments: BTreeMap::new(),
            count: CopyCount::default(),
            detail: String::new(),
            is_throttled: false,
            has_ended: false,
            effects: Vec::new(),
            order,
        }
    }

    pub fn ledger(&self) -> LedgerId {
        self.order.record.ledger
    }

    pub fn count(&self) -> CopyCount {
        self.count
    }

    /// Returns the rate limiter, for the next copy.
    pub fn pacer(&self) -> Pacer {
        self.pacer
    }

    /// Handles the answer to a [`CopyEffect::Read`].
    pub fn read_answered(
        &mut self,
        number: u64,
        answer: Result<Vec<Entry>, ReadError>,
        now: Instant,
    ) {
        let ledger = self.ledger();
        let Some(segment) = self.segments.get_mut(&number) else { return };
        let answer =
            answer.and_then(|entries| good_run(ledger, segment.first, segment.count, entries));
        match (segment.stage.clone(), answer) {
            (Stage::Probing, Ok(held)) => self.held(number, &held, now),
            (Stage::Probing, Err(error)) => {
                // Copies the entries whatever the error is: writing a copy twice is harmless.
                segment.stage = Stage::ToRead;
                self.detail = error.to_string();
            }
            (Stage::Reading(_), Ok(entries)) => self.found(number, entries, now),
            (Stage::Reading(position), Err(error)) => {
                segment.is_unsure |= !matches!(error, ReadError::Absent | ReadError::Corrupt(_));
                segment.tried |= 1 << position;
                segment.stage = Stage::ToRead;
                self.detail = format!("bookie {}: {error}", self.order.ensemble[position]);
            }
            _ => {}
        }
    }

    /// Handles the target's answer to a [`CopyEffect::Add`].
    pub fn add_answered(&mut self, answer: AddAnswer, now: Instant) {
        let Some(first) = answer.entries.first() else { return };
        let found = self.segments.iter().find(|(_, segment)| {
            segment.first == *first && matches!(segment.stage, Stage::Adding(_))
        });
        let Some(number) = found.map(|(number, _)| *number) else { return };
        match answer.result {
            Ok(()) => {
                if let Some(segment) = self.segments.remove(&number)
                    && let Stage::Adding(entries) = segment.stage
                {
                    self.count.entries += entries.len() as u64;
                    self.count.bytes +=
                        entries.iter().map(|entry| entry.payload.len() as u64).sum::<u64>();
                }
            }
            Err(AddError::Deleted) => self.fail(CopyFailure::Deleted),
            Err(AddError::Overloaded) => self.slow_down(number, now),
            Err(error) => {
                let is_firm = matches!(
                    error,
                    AddError::WrongCreator
                        | AddError::Fenced
                        | AddError::ReadOnly
                        | AddError::Poisoned(_)
                );
                self.add_failed(number, error.to_string(), is_firm, now);
            }
        }
    }

    /// Ends a turn and returns the effects to perform.
    pub fn poll(&mut self, now: Instant) -> Vec<CopyEffect> {
        self.give_up_on_late_adds(now);
        if !self.has_ended {
            self.begin_segments(now);
        }
        for number in self.segments.keys().copied().collect::<Vec<_>>() {
            if !self.has_ended {
                self.advance(number, now);
            }
        }
        if !self.has_ended && self.segments.is_empty() && self.next > self.order.last {
            invariant!(
                self.count.entries + self.count.held == self.begun,
                "ledger {}: {:?} of {} entries copied",
                self.ledger(),
                self.count,
                self.begun
            );
            self.has_ended = true;
            self.effects.push(CopyEffect::Done);
        }
        std::mem::take(&mut self.effects)
    }

    /// Returns when [`CopyMachine::poll`] must be called at the latest.
    pub fn next_deadline(&self, now: Instant) -> Option<Instant> {
        if self.has_ended {
            return None;
        }
        let waiting = self.segments.values().filter_map(|segment| match segment.stage {
            Stage::Probing | Stage::Reading(_) => None,
            Stage::Adding(_) => segment.deadline,
            Stage::ToAdd(_) if !self.may_add() => None,
            _ => Some(segment.due),
        });
        let may_begin = self.segments.len() < self.requests_max && self.next <= self.order.last;
        let begin = may_begin.then(|| self.pacer.free_at().max(now));
        waiting.chain(begin).min()
    }

    fn begin_segments(&mut self, now: Instant) {
        while self.segments.len() < self.requests_max && self.pacer.free_at() <= now {
            // Skips entries that belong to other positions of the ensemble.
            while self.next <= self.order.last
                && !self.striping.holds(self.order.position, self.next)
            {
                self.next = self.next.next();
            }
            if self.next > self.order.last {
                return;
            }
            let left = u32::try_from(self.order.last.0 - self.next.0 + 1).unwrap_or(u32::MAX);
            let run = self.striping.run_length(self.order.position, self.next);
            let count = run.min(left).min(self.batch_entries);
            let stage = if self.order.probes { Stage::ToProbe } else { Stage::ToRead };
            self.begin(self.next, count, stage, now);
            self.next = EntryId(self.next.0 + i64::from(count));
            self.begun += u64::from(count);
        }
    }

    fn begin(&mut self, first: EntryId, count: u32, stage: Stage, now: Instant) {
        self.numbers += 1;
        self.segments.insert(self.numbers, Segment::new(first, count, stage, now));
    }

    fn may_add(&self) -> bool {
        let is_adding = |segment: &Segment| matches!(segment.stage, Stage::Adding(_));
        !self.is_throttled || !self.segments.values().any(is_adding)
    }

    fn advance(&mut self, number: u64, now: Instant) {
        let may_add = self.may_add();
        let Some(segment) = self.segments.get_mut(&number) else { return };
        if !segment.is_ready(now) {
            return;
        }
        match std::mem::replace(&mut segment.stage, Stage::ToRead) {
            Stage::ToProbe => {
                segment.stage = Stage::Probing;
                let (first, count) = (segment.first, segment.count);
                let target = self.order.target;
                self.push_read(number, target, first, count);
            }
            Stage::ToRead => self.ask_next_source(number, now),
            Stage::ToAdd(entries) if may_add => {
                segment.is_alone = self.is_throttled;
                segment.deadline = Some(now + ADD_TIMEOUT);
                segment.stage = Stage::Adding(entries.clone());
                let bytes = entries.iter().map(|entry| entry.payload.len()).sum();
                self.pacer.spend(bytes, now);
                self.effects.push(CopyEffect::Add { entries });
            }
            other => segment.stage = other,
        }
    }

    fn push_read(&mut self, number: u64, bookie: BookieId, first: EntryId, count: u32) {
        let request = ReadRequest {
            ledger: self.order.record.ledger,
            creator: self.order.record.creator,
            first,
            entries_max: count,
            bytes_max: self.batch_bytes,
            fence: false,
        };
        self.effects.push(CopyEffect::Read { number, bookie, request });
    }

    fn ask_next_source(&mut self, number: u64, now: Instant) {
        let Some(segment) = self.segments.get_mut(&number) else { return };
        let (first, tried) = (segment.first, segment.tried);
        let source = self.sources(first).into_iter().find(|place| tried >> place & 1 == 0);
        let Some(segment) = self.segments.get_mut(&number) else { return };
        if let Some(position) = source {
            segment.stage = Stage::Reading(position);
            // Limits the request to the consecutive entries on this position.
            let count = segment.count.min(self.striping.run_length(position, first));
            let bookie = self.order.ensemble[position];
            return self.push_read(number, bookie, first, count);
        }
        if !segment.is_unsure {
            reached!("repair: no replica has a good copy of an entry");
            return self.fail(CopyFailure::NoGoodCopy(first));
        }
        segment.failures += 1;
        if segment.failures >= FAILURES_MAX {
            let detail = std::mem::take(&mut self.detail);
            return self.fail(CopyFailure::Unreadable { entry: first, detail });
        }
        reached!("repair: all sources asked again");
        (segment.tried, segment.is_unsure) = (0, false);
        segment.due = now + PAUSE * 2_u32.pow(segment.failures - 1);
    }

    /// Returns the positions that may have an entry, preferred ones first. A draining bookie is a
    /// source like any other; the target is not a source.
    fn sources(&self, entry: EntryId) -> Vec<usize> {
        let mut places: Vec<usize> = self
            .striping
            .positions(entry)
            .filter(|place| self.order.ensemble.get(*place) != Some(&self.order.target))
            .filter(|place| !self.order.ensemble[*place].is_vacancy())
            .collect();
        places.sort_by_key(|place| !self.order.preferred.contains(&self.order.ensemble[*place]));
        places
    }

    /// Handles entries that the target already has.
    fn held(&mut self, number: u64, held: &[Entry], now: Instant) {
        let Some(segment) = self.segments.get_mut(&number) else { return };
        let count = held.len() as u32;
        self.count.held += u64::from(count);
        self.pacer.spend(held.iter().map(|entry| entry.payload.len()).sum(), now);
        if count >= segment.count {
            self.segments.remove(&number);
        } else {
            segment.first = EntryId(segment.first.0 + i64::from(count));
            segment.count -= count;
            segment.stage = Stage::ToProbe;
        }
    }

    /// Handles good copies from a source. Entries missing from the answer become a new segment.
    fn found(&mut self, number: u64, entries: Vec<Entry>, now: Instant) {
        let Some(segment) = self.segments.get_mut(&number) else { return };
        let got = entries.len() as u32;
        let rest = segment.count.saturating_sub(got);
        let rest_first = EntryId(segment.first.0 + i64::from(got));
        segment.count = got;
        segment.stage = Stage::ToAdd(entries);
        if rest > 0 {
            let stage = if self.order.probes { Stage::ToProbe } else { Stage::ToRead };
            self.begin(rest_first, rest, stage, now);
        }
    }

    fn give_up_on_late_adds(&mut self, now: Instant) {
        let late = |segment: &Segment| segment.deadline.is_some_and(|deadline| deadline <= now);
        let is_late = self
            .segments
            .values()
            .any(|segment| matches!(segment.stage, Stage::Adding(_)) && late(segment));
        if is_late && !self.has_ended {
            reached!("repair: the target did not answer");
            let detail = format!("no answer within {ADD_TIMEOUT:?}");
            self.fail(CopyFailure::Target { bookie: self.order.target, detail, is_firm: true });
        }
    }

    /// Handles an add for which the target had no room. The copy's own adds may have filled its queue, and a
    /// busy queue never has room for a large one. So adds are first sent one at a time and then halved; only
    /// the refusal of a single entry counts as a failure.
    fn slow_down(&mut self, number: u64, now: Instant) {
        self.is_throttled = true;
        let Some(segment) = self.segments.get_mut(&number) else { return };
        if segment.is_alone && segment.count == 1 {
            return self.add_failed(number, AddError::Overloaded.to_string(), false, now);
        }
        let Stage::Adding(mut entries) = std::mem::replace(&mut segment.stage, Stage::ToRead)
        else {
            return;
        };
        if !segment.is_alone {
            segment.stage = Stage::ToAdd(entries);
            return;
        }
        let rest = entries.split_off(entries.len() / 2);
        segment.count = entries.len() as u32;
        (segment.stage, segment.due) = (Stage::ToAdd(entries), now + PAUSE);
        self.batch_entries = self.batch_entries.min(segment.count);
        let first = EntryId(segment.first.0 + i64::from(segment.count));
        self.begin(first, rest.len() as u32, Stage::ToAdd(rest), now + PAUSE);
    }

    fn add_failed(&mut self, number: u64, detail: String, is_firm: bool, now: Instant) {
        let Some(segment) = self.segments.get_mut(&number) else { return };
        segment.failures += 1;
        if is_firm || segment.failures >= FAILURES_MAX {
            return self.fail(CopyFailure::Target { bookie: self.order.target, detail, is_firm });
        }
        if let Stage::Adding(entries) = std::mem::replace(&mut segment.stage, Stage::ToRead) {
            segment.stage = Stage::ToAdd(entries);
            segment.due = now + PAUSE * 2_u32.pow(segment.failures - 1);
        }
    }

    fn fail(&mut self, failure: CopyFailure) {
        if !self.has_ended {
            self.has_ended = true;
            self.segments.clear();
            self.effects.push(CopyEffect::Failed(failure));
        }
    }
}
