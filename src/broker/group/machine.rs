//! The groups of one coordinator. Pure: requests in, answers and records out.
//!
//! The caller stores the records in order, and gives no answer before the records up to it are stored. If
//! one cannot be stored, it gives the machine up and restores another one from the log.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::record::{Kind, Record};
use super::state::{Answer, Group, Ticket};
use crate::broker::transaction::Moment;
use crate::domain::{Instant, TransactionId};
use crate::kafka_protocol::ErrorCode;

/// The memory of all groups, which also bounds their number. At the limit, whatever would add to it is
/// refused.
const BYTES_MAX: usize = 256 << 20;
/// Ends of transactions that are remembered. Offsets that more ends have overtaken must be sent again.
const ENDS_MAX: usize = 10_000;

#[derive(Default)]
pub(super) struct Machine {
    pub(super) groups: BTreeMap<String, Box<Group>>,
    bytes: usize,
    deadlines: BTreeSet<(Instant, String)>,
    /// The transactions that have ended here last, and the number of all.
    ended: VecDeque<TransactionId>,
    pub(super) ends: usize,
    pub(super) records: Vec<Record>,
    pub(super) answers: Vec<(Ticket, Result<Answer, ErrorCode>)>,
}

impl Machine {
    /// Takes a step of a group, which need not exist before or afterwards.
    pub(super) fn step<T>(
        &mut self,
        name: &str,
        at: Moment,
        step: impl FnOnce(&mut Group) -> T,
    ) -> T {
        let mut group = self.take(name, at);
        let result = step(&mut group);
        self.put_back(name, group);
        result
    }

    fn take(&mut self, name: &str, at: Moment) -> Box<Group> {
        let known = self.groups.remove(name).inspect(|group| self.bytes -= group.bytes());
        let mut group = known.unwrap_or_else(|| Box::new(Group::new(at)));
        let deadline = group.next_deadline();
        (group.at, group.bytes_allowed) = (at, BYTES_MAX.saturating_sub(self.bytes));
        if let Some(deadline) = deadline {
            self.deadlines.remove(&(deadline, name.to_owned()));
            if deadline <= at.now {
                group.expire();
            }
        }
        group
    }

    fn put_back(&mut self, name: &str, mut group: Box<Group>) {
        group.spread_news();
        self.records.extend(group.take_record(name));
        self.answers.append(&mut group.answers);
        if group.kind() != Kind::Absent {
            self.bytes += group.bytes();
            self.deadlines.extend(group.next_deadline().map(|at| (at, name.to_owned())));
            self.groups.insert(name.to_owned(), group);
        }
    }

    /// Applies a record of the log. [`Self::resume`] must follow the last one.
    pub(super) fn apply(&mut self, record: Record, at: Moment) {
        let name = record.group.clone();
        let group = self.groups.entry(name.clone()).or_insert_with(|| Box::new(Group::new(at)));
        group.apply(record);
        if group.kind() == Kind::Absent {
            self.groups.remove(&name);
        }
    }

    /// Continues the groups of the log.
    pub(super) fn resume(&mut self, at: Moment) {
        for (name, mut group) in std::mem::take(&mut self.groups) {
            group.at = at;
            group.resume();
            self.put_back(&name, group);
        }
    }

    /// Returns records that make up the whole state.
    pub(super) fn checkpoint(&self) -> Vec<Record> {
        self.groups.iter().map(|(name, group)| group.whole_record(name)).collect()
    }

    /// Returns the time at which [`Self::expire`] has something to do.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    pub(super) fn expire(&mut self, at: Moment) {
        let due = self.deadlines.iter().take_while(|(deadline, _)| *deadline <= at.now);
        for name in due.map(|(_, name)| name.clone()).collect::<Vec<_>>() {
            self.step(&name, at, |_| {});
        }
    }

    /// Ends a transaction in a group. Idempotent.
    pub(super) fn end_transaction(
        &mut self,
        name: &str,
        id: TransactionId,
        commits: bool,
        at: Moment,
    ) {
        self.ends += 1;
        self.ended.truncate(ENDS_MAX - 1);
        self.ended.push_front(id);
        self.step(name, at, |group| group.end_transaction(id, commits));
    }

    /// Fails if a transaction that was open after `ends` ends may have ended here. Its offsets would wait
    /// for an end that never comes.
    pub(super) fn check_open(&self, id: TransactionId, ends: usize) -> Result<(), ErrorCode> {
        let since = self.ends - ends;
        if self.ended.iter().take(since).any(|ended| *ended == id) {
            return Err(ErrorCode::INVALID_TXN_STATE);
        }
        (since <= ENDS_MAX).then_some(()).ok_or(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
    }
}
