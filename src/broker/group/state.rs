//! The state of one group. Pure. Members and offsets change only through the functions here, which note
//! what has to be stored and which also apply the log, so a replay gives the state that was live.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::time::Duration;

use prost::Message;

use super::record::{Header, Kind, Member, Offset, Record, Slot};
use crate::broker::transaction::Moment;
use crate::domain::{Instant, TransactionId};
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::{join_group, sync_group};

/// Members of a group, and its memory. At a limit, whatever would add to it is refused.
pub const MEMBERS_MAX: usize = 2_000;
const BYTES_MAX: usize = 32 << 20;
/// The memory of a group, a member and an offset besides their encoded size, roughly.
const GROUP_BYTES: usize = 4 << 10;
const MEMBER_BYTES: usize = 1 << 10;
const OFFSET_BYTES: usize = 200;

/// Identifies a request that waits.
pub type Ticket = u64;
pub(super) type OffsetKey = (Slot, Option<TransactionId>);

/// The end of a wait.
#[derive(Debug, PartialEq)]
pub enum Answer {
    Joined(join_group::Response),
    Synced(sync_group::Response),
    /// A heartbeat would tell the member something now.
    News,
}

/// The member that a request claims to come from.
#[derive(Clone, Copy)]
pub struct Sender<'a> {
    pub member: &'a str,
    pub instance: Option<&'a str>,
    /// Its generation or epoch.
    pub epoch: i32,
}

/// The origin of a request.
#[derive(Clone, Default)]
pub struct Client {
    pub id: String,
    pub host: String,
    /// Identifies its connection on this broker.
    pub connection: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    Join,
    Sync,
    News,
}

/// The part of a member that is not stored. The next coordinator begins it anew.
#[derive(Default)]
pub(super) struct Session {
    pub(super) heard_at: Instant,
    /// The longest time between two of its requests.
    pub(super) silence: Duration,
    pub(super) expires_at: Instant,
    /// The time by which it must have given up partitions or joined again.
    pub(super) due_at: Option<Instant>,
    /// The connection of its last request.
    pub(super) connection: Option<u64>,
    pub(super) waiting: Option<(Wait, Ticket)>,
    /// The time at which its topics were looked up.
    pub(super) resolved_at: Option<Instant>,
    /// It was sent an assignment and has not reported that it owns it.
    pub(super) owes_report: bool,
}

pub struct Group {
    pub(super) header: Header,
    stored_header: Header,
    members: BTreeMap<String, Member>,
    offsets: BTreeMap<OffsetKey, Offset>,
    changed_members: BTreeSet<String>,
    changed_offsets: BTreeSet<OffsetKey>,
    /// The number of members that may be using a partition.
    holders: BTreeMap<Slot, u32>,
    unreported: usize,
    bytes: usize,
    pub(super) sessions: BTreeMap<String, Session>,
    /// Member ids that were handed out and not used yet, with the times of that and of their end.
    pub(super) promised: BTreeMap<String, (Instant, Instant)>,
    /// The end of the current phase of a classic rebalance.
    pub(super) phase_ends_at: Option<Instant>,
    pub(super) answers: Vec<(Ticket, Result<Answer, ErrorCode>)>,
    /// The time of the current step, and the memory that the coordinator has for this group.
    pub(super) at: Moment,
    pub(super) bytes_allowed: usize,
}

pub(super) const fn millis(count: u32) -> Duration {
    Duration::from_millis(count as u64)
}

impl Group {
    pub(super) fn new(at: Moment) -> Self {
        Self {
            header: Header::default(),
            stored_header: Header::default(),
            members: BTreeMap::new(),
            offsets: BTreeMap::new(),
            changed_members: BTreeSet::new(),
            changed_offsets: BTreeSet::new(),
            holders: BTreeMap::new(),
            unreported: 0,
            bytes: 0,
            sessions: BTreeMap::new(),
            promised: BTreeMap::new(),
            phase_ends_at: None,
            answers: Vec::new(),
            at,
            bytes_allowed: 0,
        }
    }

    pub fn kind(&self) -> Kind {
        self.header.kind()
    }

    pub(super) const fn members(&self) -> &BTreeMap<String, Member> {
        &self.members
    }

    pub(super) const fn offsets(&self) -> &BTreeMap<OffsetKey, Offset> {
        &self.offsets
    }

    pub(super) fn bytes(&self) -> usize {
        GROUP_BYTES + self.header.encoded_len() + self.bytes + self.promised.len() * MEMBER_BYTES
    }

    pub(super) fn has_room(&self, more: usize) -> bool {
        more == 0 || self.bytes() + more <= BYTES_MAX.min(self.bytes_allowed)
    }

    /// Fails if there is no room for a member, which may replace the one with the id `replaced`.
    pub(super) fn check_room(&self, member: &Member, replaced: &str) -> Result<(), ErrorCode> {
        let before = self.members.get(replaced).map(Message::encoded_len);
        let fits = self.has_room(member.encoded_len().saturating_sub(before.unwrap_or(0)))
            && (before.is_some() || self.members.len() < MEMBERS_MAX);
        fits.then_some(()).ok_or(ErrorCode::GROUP_MAX_SIZE_REACHED)
    }

    /// Returns the memory that an offset would add. Only new partitions and longer metadata count, so
    /// a full coordinator lets its consumers continue.
    pub(super) fn growth(&self, offset: &Offset) -> usize {
        match self.offsets.get(&(offset.slot, offset.transaction)) {
            Some(old) => offset.metadata.len().saturating_sub(old.metadata.len()),
            None => OFFSET_BYTES + offset.encoded_len(),
        }
    }

    pub(super) const fn has_unreported(&self) -> bool {
        self.unreported > 0
    }

    /// Returns whether no member may be using a partition.
    pub(super) fn is_free(&self, slot: &Slot) -> bool {
        !self.holders.contains_key(slot)
    }

    pub(super) fn with_instance(&self, instance: Option<&str>) -> Option<&Member> {
        instance?;
        self.members.values().find(|member| member.instance.as_deref() == instance)
    }

    /// Returns the member that sent a request, whatever its epoch.
    pub(super) fn member(&self, id: &str, instance: Option<&str>) -> Result<&Member, ErrorCode> {
        match self.members.get(id) {
            Some(member) if instance.is_none() || member.instance.as_deref() == instance => {
                Ok(member)
            }
            _ if self.with_instance(instance).is_some() => Err(ErrorCode::FENCED_INSTANCE_ID),
            _ => Err(ErrorCode::UNKNOWN_MEMBER_ID),
        }
    }

    /// Adds or replaces a member.
    pub(super) fn put(&mut self, member: Member) {
        if self.members.get(&member.id) == Some(&member) {
            return;
        }
        self.unlist(&member.id);
        for slot in member.assigned.iter().chain(&member.revoking) {
            *self.holders.entry(*slot).or_default() += 1;
        }
        self.unreported += usize::from(member.is_unreported);
        self.bytes += MEMBER_BYTES + member.encoded_len();
        let (heard_at, expires_at) = (self.at.now, self.at.now + millis(member.session_millis));
        let session = Session { heard_at, expires_at, ..Session::default() };
        self.sessions.entry(member.id.clone()).or_insert(session);
        self.members.insert(member.id.clone(), member);
    }

    /// Changes every member.
    pub(super) fn edit_members(&mut self, edit: &mut dyn FnMut(&mut Member)) {
        for mut member in self.members.clone().into_values() {
            edit(&mut member);
            self.put(member);
        }
    }

    fn unlist(&mut self, id: &str) {
        self.changed_members.insert(id.to_owned());
        let Some(member) = self.members.remove(id) else { return };
        for slot in member.assigned.iter().chain(&member.revoking) {
            if let Some(count @ 2..) = self.holders.remove(slot) {
                self.holders.insert(*slot, count - 1);
            }
        }
        self.unreported -= usize::from(member.is_unreported);
        self.bytes -= MEMBER_BYTES + member.encoded_len();
    }

    /// Removes a member, and refuses the request with which it waits.
    pub(super) fn remove(&mut self, id: &str, reason: ErrorCode) {
        self.answer(id, Err(reason));
        self.sessions.remove(id);
        self.unlist(id);
    }

    pub(super) fn put_offset(&mut self, offset: Offset) {
        let key = (offset.slot, offset.transaction);
        self.remove_offset(key);
        self.bytes += OFFSET_BYTES + offset.encoded_len();
        self.offsets.insert(key, offset);
    }

    pub(super) fn remove_offset(&mut self, key: OffsetKey) -> Option<Offset> {
        self.changed_offsets.insert(key);
        let removed = self.offsets.remove(&key)?;
        self.bytes -= OFFSET_BYTES + removed.encoded_len();
        Some(removed)
    }

    /// Returns whether the current step has changed more than offsets.
    pub(super) fn has_changed(&self) -> bool {
        !self.changed_members.is_empty() || self.header != self.stored_header
    }

    /// Returns the changes since the last call.
    pub(super) fn take_record(&mut self, name: &str) -> Option<Record> {
        if !self.has_changed() && self.changed_offsets.is_empty() {
            return None;
        }
        let mut record = Record { group: name.to_owned(), ..Record::default() };
        if self.header != self.stored_header {
            self.stored_header = self.header.clone();
            record.header = Some(self.header.clone());
        }
        for id in take(&mut self.changed_members) {
            match self.members.get(&id) {
                Some(member) => record.members.push(member.clone()),
                None => record.removed_members.push(id),
            }
        }
        for (slot, transaction) in take(&mut self.changed_offsets) {
            let removed = Offset { slot, transaction, ..Offset::default() };
            match self.offsets.get(&(slot, transaction)) {
                Some(offset) => record.offsets.push(offset.clone()),
                None => record.removed_offsets.push(removed),
            }
        }
        Some(record)
    }

    /// Returns the record that makes up the whole group.
    pub(super) fn whole_record(&self, name: &str) -> Record {
        Record {
            group: name.to_owned(),
            header: Some(self.header.clone()),
            members: self.members.values().cloned().collect(),
            offsets: self.offsets.values().cloned().collect(),
            ..Record::default()
        }
    }

    /// Applies a record of the log.
    pub(super) fn apply(&mut self, record: Record) {
        if let Some(header) = record.header {
            (self.stored_header, self.header) = (header.clone(), header);
        }
        for id in record.removed_members {
            self.remove(&id, ErrorCode::UNKNOWN_MEMBER_ID);
        }
        for offset in record.removed_offsets {
            self.remove_offset((offset.slot, offset.transaction));
        }
        record.members.into_iter().for_each(|member| self.put(member));
        record.offsets.into_iter().for_each(|offset| self.put_offset(offset));
        self.changed_members.clear();
        self.changed_offsets.clear();
    }
}
