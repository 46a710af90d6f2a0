//! The decisions of a recovery. A single good copy makes an entry part of the ledger. The ledger
//! ends only where so many bookies explicitly lack an entry that the others cannot form an ack
//! quorum. Everything else is undecidable, and the recovery fails without a decision. A vacant
//! position never stores an entry, so it counts as fenced and as lacking every entry.

use std::collections::BTreeMap;
use std::time::Duration;

use super::write_back::WriteBack;
use crate::domain::{
    AddAnswer, BookieId, Entry, EntryId, Instant, LastAddConfirmed, ReadError, ReadRequest,
};
use crate::ledger::ensemble::{Striping, every_write_set_covered};
use crate::ledger::reader::good_run;
use crate::ledger::writer::machine::RETAINED_ENTRIES_MAX;
use crate::ledger::{Fragment, LedgerRecord, LedgerState, RecoveryError};
use crate::{invariant, reached};

/// Payload bytes per read request.
const READ_BYTES_MAX: u32 = 1024 * 1024;
/// Longest wait for copies beyond the ack quorum.
const GRACE: Duration = Duration::from_millis(200);
/// Time after which a bookie that rejects recovered entries is replaced if there is a spare.
const REPLACE_AFTER: Duration = Duration::from_secs(1);

/// An instruction to the driver. Effects are performed in order.
#[derive(Clone, Debug)]
pub enum RecoveryEffect {
    /// Fences the ledger on a bookie and asks for its last add confirmed.
    Fence {
        /// Position in the last fragment's ensemble.
        position: usize,
        bookie: BookieId,
    },
    /// Reads consecutive entries.
    Read {
        /// Position in the fragment's ensemble.
        position: usize,
        bookie: BookieId,
        request: ReadRequest,
    },
    /// Sends recovery adds.
    Add {
        bookie: BookieId,
        /// The entries as they were read.
        entries: Vec<Entry>,
    },
    /// Chooses spares for these positions and calls [`RecoveryMachine::replace`].
    FindReplacements(Vec<usize>),
    /// Closes the record.
    Close(RecoveredEnd),
    /// Ends this attempt; the ledger stays in recovery.
    Fail(RecoveryError),
}

/// The end of the ledger, as found by a recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveredEnd {
    pub last_entry: EntryId,
    /// Payload bytes of the whole ledger.
    pub length: u64,
    /// The last fragment and those added by this recovery; they replace the last fragment of the
    /// record.
    pub tail: Vec<Fragment>,
    /// The bookies that may lack entries, each with the lowest such entry.
    pub gaps: BTreeMap<BookieId, EntryId>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Vote {
    Silent,
    Absent,
    /// The bookie has fenced the ledger; only while fencing.
    Fenced,
    /// An inconclusive answer: a timeout, damage or *unknown*.
    Other(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Fencing,
    Reading,
    /// Nothing was found after the start: reads the entry at the start for the ledger's length.
    Measuring,
    /// The end is found; entries are being written back.
    Finishing,
    Done,
}

/// One attempt to recover a ledger. Every attempt uses a new machine.
pub struct RecoveryMachine {
    record: LedgerRecord,
    /// The last fragment as it was when the ledger was claimed. Reads always use it.
    fragment: Fragment,
    striping: Striping,
    read_batch: u32,
    add_timeout: Duration,
    phase: Phase,
    votes: Vec<Vote>,
    /// False if the record may be out of date, so that a vacancy may have been filled.
    trusts_vacancies: bool,
    /// The highest entry that each position is known to have; `None` while it has not answered.
    last_entries: Vec<Option<EntryId>>,
    heard: EntryId,
    start: EntryId,
    /// The entry being decided.
    next: EntryId,
    is_read_due: bool,
    length: u64,
    write_back: WriteBack,
    grace_until: Option<Instant>,
    next_replacement_at: Option<Instant>,
    has_no_spares: bool,
    effects: Vec<RecoveryEffect>,
}

impl RecoveryMachine {
    /// Begins the recovery of a ledger whose record is in recovery. Returns `None` if it has no
    /// fragment.
    pub fn new(record: LedgerRecord, read_batch: u32, add_timeout: Duration) -> Option<Self> {
        let fragment = record.fragments.last()?.clone();
        invariant!(
            record.state == LedgerState::InRecovery,
            "ledger {}: recovered without a claim",
            record.ledger
        );
        let effects = fragment
            .ensemble
            .iter()
            .enumerate()
            .filter(|(_, bookie)| !bookie.is_vacancy())
            .map(|(position, bookie)| RecoveryEffect::Fence { position, bookie: *bookie })
            .collect();
        Some(Self {
            striping: Striping::new(record.quorum),
            read_batch: read_batch.max(1),
            add_timeout,
            phase: Phase::Fencing,
            votes: initial_votes(&fragment, &Vote::Fenced),
            trusts_vacancies: true,
            last_entries: vec![None; fragment.ensemble.len()],
            heard: EntryId::NONE,
            start: EntryId::NONE,
            next: EntryId::FIRST,
            is_read_due: false,
            length: 0,
            write_back: WriteBack::new(record.quorum, &fragment, EntryId::NONE),
            grace_until: None,
            next_replacement_at: None,
            has_no_spares: false,
            record,
            fragment,
            effects,
        })
    }

    /// Makes vacancies count like bookies that do not answer. A record from a backup of metadata does not
    /// show a bookie that took the position later.
    pub fn distrust_vacancies(&mut self) {
        self.trusts_vacancies = false;
        self.votes = initial_votes(&self.fragment, &self.vacant_vote(Vote::Fenced));
    }

    fn vacant_vote(&self, trusted: Vote) -> Vote {
        if self.trusts_vacancies { trusted } else { Vote::Other("may have been filled".to_owned()) }
    }

    /// Handles the answer to [`RecoveryEffect::Fence`].
    pub fn fence_answered(&mut self, position: usize, answer: Result<LastAddConfirmed, ReadError>) {
        if let Some(last) = self.last_entries.get_mut(position) {
            *last = Some(answer.as_ref().map_or(EntryId::NONE, |answer| answer.last_entry));
        }
        if self.phase != Phase::Fencing || position >= self.votes.len() {
            return;
        }
        self.votes[position] = match answer {
            // The record is older than the deletion: metadata was restored from a backup.
            Err(ReadError::Deleted) => {
                return self.fail(RecoveryError::NoLedger(self.record.ledger));
            }
            Ok(answer) => {
                self.heard = self.heard.max(answer.last_add_confirmed);
                match answer.fenced {
                    true => Vote::Fenced,
                    false => Vote::Other("not fenced".to_owned()),
                }
            }
            Err(error) => Vote::Other(error.to_string()),
        };
        let is_covered = every_write_set_covered(self.record.quorum, |position| {
            self.votes[position] == Vote::Fenced
        });
        if is_covered {
            // Entries before the last fragment are committed, but its bookies may not know that.
            let floor = self.fragment.first_entry.previous();
            self.start = self.heard.max(floor);
            self.write_back = WriteBack::new(self.record.quorum, &self.fragment, self.start);
            self.phase = Phase::Reading;
            self.begin_round(self.start.next());
        } else if self.votes.iter().all(|vote| *vote != Vote::Silent) {
            reached!("ledger recovery: too few bookies fenced");
            self.fail_undecidable(EntryId::NONE);
        }
    }

    /// Handles the answer to a [`RecoveryEffect::Read`] that began at `first`.
    pub fn read_answered(
        &mut self,
        position: usize,
        first: EntryId,
        answer: Result<Vec<Entry>, ReadError>,
        now: Instant,
    ) {
        let is_awaited = matches!(self.phase, Phase::Reading | Phase::Measuring);
        if !is_awaited || first != self.next || !self.striping.holds(position, first) {
            return;
        }
        let batch = self.batch(position, first);
        let vote =
            match answer.and_then(|entries| good_run(self.record.ledger, first, batch, entries)) {
                Ok(entries) => {
                    self.found(entries, now);
                    return;
                }
                Err(ReadError::Absent) => Vote::Absent,
                Err(error) => Vote::Other(error.to_string()),
            };
        self.votes[position] = vote;
        let count = |wanted: fn(&Vote) -> bool| {
            self.striping.positions(first).filter(|p| wanted(&self.votes[*p])).count()
        };
        let absent = count(|vote| *vote == Vote::Absent);
        let needed = self.record.quorum.coverage() as usize;
        let silent = count(|vote| *vote == Vote::Silent);
        if self.phase == Phase::Reading && absent >= needed {
            self.end_found();
        } else if silent == 0 {
            reached!("ledger recovery: an entry could not be decided");
            self.fail_undecidable(first);
        }
    }

    /// Handles the answer to [`RecoveryEffect::Add`].
    pub fn add_answered(&mut self, answer: AddAnswer, now: Instant) {
        self.write_back.answered(answer, now);
    }

    /// Handles the result of [`RecoveryEffect::FindReplacements`]; it may be empty.
    pub fn replace(&mut self, replacements: &[(usize, BookieId)]) {
        if self.phase != Phase::Done {
            self.has_no_spares = replacements.is_empty();
            self.write_back.replace(replacements);
        }
    }

    /// Returns the ensemble to which entries are written back.
    pub fn ensemble(&self) -> Vec<BookieId> {
        self.write_back.ensemble()
    }

    pub(super) fn phase(&self) -> Phase {
        self.phase
    }

    /// Returns the highest entry known to be part of the ledger. Valid once the ledger is fenced.
    pub(super) fn last_found(&self) -> EntryId {
        self.write_back.next().previous()
    }

    /// Ends a turn and returns the effects to perform.
    pub fn poll(&mut self, now: Instant) -> Vec<RecoveryEffect> {
        if self.phase != Phase::Done {
            self.check_write_back(now);
        }
        if self.phase != Phase::Done {
            self.write_back.trim();
            for (bookie, entries) in self.write_back.take_due(now) {
                self.effects.push(RecoveryEffect::Add { bookie, entries });
            }
            if self.is_read_due && self.write_back.has_room() {
                self.is_read_due = false;
                self.send_reads();
            }
            self.finish(now);
        }
        std::mem::take(&mut self.effects)
    }

    /// Returns when [`RecoveryMachine::poll`] must be called at the latest.
    pub fn next_deadline(&self) -> Option<Instant> {
        if self.phase == Phase::Done {
            return None;
        }
        let deadlines = [
            self.write_back.next_deadline(self.add_timeout),
            self.grace_until,
            self.write_back.oldest_unsecured().and(self.next_replacement_at),
        ];
        deadlines.into_iter().flatten().min()
    }

    fn batch(&self, position: usize, first: EntryId) -> u32 {
        if self.phase == Phase::Measuring {
            return 1;
        }
        self.read_batch.min(self.striping.run_length(position, first))
    }

    fn begin_round(&mut self, first: EntryId) {
        self.next = first;
        // The entry that is measured may be in an earlier fragment.
        let fragment = self.record.fragment_of(first).unwrap_or(&self.fragment);
        self.votes = initial_votes(fragment, &self.vacant_vote(Vote::Absent));
        self.is_read_due = true;
    }

    fn send_reads(&mut self) {
        let ensemble = match self.phase {
            Phase::Measuring => match self.record.fragment_of(self.next) {
                Some(fragment) => fragment.ensemble.clone(),
                None => return,
            },
            _ => self.fragment.ensemble.clone(),
        };
        for position in self.striping.positions(self.next) {
            let request = ReadRequest {
                ledger: self.record.ledger,
                creator: self.record.creator,
                first: self.next,
                entries_max: self.batch(position, self.next),
                bytes_max: READ_BYTES_MAX,
                // A fencing read makes *absent* final: the bookie will not accept the entry from
                // the writer later. The entry read while measuring is committed, so there is
                // nothing to decide.
                fence: self.phase == Phase::Reading,
            };
            let Some(bookie) = ensemble.get(position).copied() else { continue };
            if !bookie.is_vacancy() {
                self.effects.push(RecoveryEffect::Read { position, bookie, request });
            }
        }
    }

    fn found(&mut self, entries: Vec<Entry>, now: Instant) {
        let Some(last) = entries.last() else { return };
        invariant!(
            last.length >= self.length && last.last_add_confirmed < last.entry,
            "ledger {}: entry {} has length {} and carries {}",
            self.record.ledger,
            last.entry,
            last.length,
            last.last_add_confirmed
        );
        self.length = last.length;
        let next = last.entry.next();
        if self.phase == Phase::Measuring {
            self.phase = Phase::Finishing;
            return;
        }
        for entry in entries {
            invariant!(
                entry.entry == self.write_back.next(),
                "ledger {}: recovered {} out of order",
                self.record.ledger,
                entry.entry
            );
            // The entry keeps the writer's seal, so all copies stay byte-equal. The last add
            // confirmed in it was confirmed by the writer, so it is below every possible end.
            self.write_back.push(entry, now);
        }
        self.begin_round(next);
    }

    fn end_found(&mut self) {
        let found = self.next.previous();
        invariant!(
            found >= self.start,
            "ledger {}: the end {found} is below the confirmed {}",
            self.record.ledger,
            self.start
        );
        if found == self.start && found >= EntryId::FIRST {
            self.phase = Phase::Measuring;
            self.begin_round(found);
        } else {
            self.phase = Phase::Finishing;
        }
    }

    fn check_write_back(&mut self, now: Instant) {
        let Some(since) = self.write_back.oldest_unsecured() else {
            self.next_replacement_at = None;
            return;
        };
        let failing = self.write_back.failing();
        if failing.is_empty() {
            self.next_replacement_at = None;
        } else {
            let patience =
                if self.write_back.is_hopeless() { Duration::ZERO } else { REPLACE_AFTER };
            let due = *self.next_replacement_at.get_or_insert(now + patience);
            if now >= due {
                self.next_replacement_at = Some(now + REPLACE_AFTER);
                self.effects.push(RecoveryEffect::FindReplacements(failing));
            }
        }
        let is_hopeless = self.has_no_spares && self.write_back.is_hopeless();
        if now.since(since) < self.add_timeout && !is_hopeless {
            return;
        }
        reached!("ledger recovery: write back failed");
        let secured = self.write_back.secured();
        self.fail(RecoveryError::WriteBack {
            ledger: self.record.ledger,
            entry: secured.next(),
            detail: self.write_back.detail(),
        });
    }

    fn finish(&mut self, now: Instant) {
        if self.phase != Phase::Finishing || self.write_back.oldest_unsecured().is_some() {
            return;
        }
        if !self.write_back.is_everywhere() && self.write_back.expects_more() {
            let until = *self.grace_until.get_or_insert(now + GRACE);
            if now < until {
                return;
            }
            reached!("ledger recovery: closed with fewer copies than the write quorum");
        }
        self.close(self.write_back.secured());
    }

    fn close(&mut self, last_entry: EntryId) {
        invariant!(
            last_entry == self.last_found() && last_entry >= self.start,
            "ledger {}: closed at {last_entry}, but {} was found and {} is confirmed",
            self.record.ledger,
            self.last_found(),
            self.start
        );
        self.phase = Phase::Done;
        let gaps = self.gaps();
        self.effects.push(RecoveryEffect::Close(RecoveredEnd {
            last_entry,
            length: self.length,
            tail: self.write_back.fragments().to_vec(),
            gaps,
        }));
    }

    /// Returns the bookies that may lack entries: recovered ones, or confirmed ones beyond their last.
    /// One that is merely slow to answer may lack those that the writer still retained.
    fn gaps(&mut self) -> BTreeMap<BookieId, EntryId> {
        let mut gaps = self.write_back.gaps();
        if self.record.quorum.write == self.record.quorum.ack {
            return gaps;
        }
        let retained = EntryId(self.start.0 - RETAINED_ENTRIES_MAX as i64);
        for (position, bookie) in self.fragment.ensemble.iter().enumerate() {
            let first = self.last_entries[position].map_or(retained, EntryId::next);
            let unknown = (first.max(self.fragment.first_entry).0..=self.start.0).map(EntryId);
            let mut lacking = unknown.filter(|entry| self.striping.holds(position, *entry));
            if let Some(first) = lacking.next().filter(|_| !bookie.is_vacancy()) {
                gaps.insert(*bookie, first);
            }
        }
        gaps
    }

    fn fail_undecidable(&mut self, entry: EntryId) {
        let answers = self.votes.iter().enumerate().map(|(position, vote)| {
            let who = self.fragment.ensemble.get(position).copied().unwrap_or(BookieId(0));
            format!("{who}: {vote:?}")
        });
        let detail = answers.collect::<Vec<_>>().join("; ");
        self.fail(RecoveryError::Undecidable { ledger: self.record.ledger, entry, detail });
    }

    fn fail(&mut self, error: RecoveryError) {
        self.phase = Phase::Done;
        self.effects.push(RecoveryEffect::Fail(error));
    }
}

/// Returns the votes before any answer: `vacant` for a position without a bookie.
fn initial_votes(fragment: &Fragment, vacant: &Vote) -> Vec<Vote> {
    let vote = |bookie: &BookieId| if bookie.is_vacancy() { vacant.clone() } else { Vote::Silent };
    fragment.ensemble.iter().map(vote).collect()
}
