//! Groups in which the coordinator assigns: those of KIP-848, and share groups. Pure.
//!
//! Every change of members or topics gives each member a target. A member first gives up what is not in its
//! target, and only then reaches the group's epoch. It gets a partition when nobody may be using it.

use std::collections::BTreeMap;
use std::time::Duration;

use super::assignor;
use super::record::{Interest, Kind, Member, Slot, by_topic};
use super::state::{Client, Group, Sender};
use crate::kafka_protocol::{ErrorCode, Uuid};

/// The epochs by which a member leaves for good, and a static one for a while.
const LEAVES: i32 = -1;
const AWAY: i32 = -2;
/// The interval at which the topics of a member are looked up again.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(3);
/// Partitions in the topics of one member; more are refused.
const PARTITIONS_MAX: i64 = 100_000;

/// A heartbeat. Absent values are as before.
#[derive(Default)]
pub struct Beat {
    pub is_share: bool,
    pub client: Client,
    pub rack: Option<String>,
    pub session_millis: Option<u32>,
    pub rebalance_millis: Option<u32>,
    pub interest: Option<Interest>,
    pub assignor: Option<String>,
    /// The partitions that the member uses, sorted.
    pub owned: Option<Vec<Slot>>,
    /// The member has sent all its values, as it does after a lost answer.
    pub is_full: bool,
}

#[derive(Debug, Default, PartialEq)]
pub struct BeatAnswer {
    pub epoch: i32,
    /// Absent if the member knows it.
    pub assignment: Option<Vec<Slot>>,
    /// The answer says nothing new, and the member has nothing to report.
    pub is_idle: bool,
    /// The member waits for partitions that others still have.
    pub is_waiting: bool,
}

fn has(sorted: &[Slot], slot: &Slot) -> bool {
    sorted.binary_search(slot).is_ok()
}

impl Member {
    /// Returns all partitions of its topics, which is the assignment in a share group.
    pub(super) fn all_slots(&self) -> Vec<Slot> {
        let ends = self.interest.topics.iter().map(|topic| topic.end);
        ends.flat_map(|end| (0..end.index).map(move |index| Slot::new(end.topic(), index)))
            .collect()
    }

    /// Returns partitions of its topics with the names of these.
    pub(super) fn named(&self, slots: &[Slot]) -> Vec<(Uuid, String, Vec<i32>)> {
        let topics = self.interest.topics.iter();
        let names: BTreeMap<_, _> = topics.map(|one| (one.end.topic(), &one.name)).collect();
        let named = |(id, indexes)| Some((id, (*names.get(&id)?).clone(), indexes));
        by_topic(slots).into_iter().filter_map(named).collect()
    }
}

impl Group {
    pub fn interest(&self, id: &str) -> Option<Interest> {
        self.members().get(id).map(|member| member.interest.clone())
    }

    /// Returns what a member wants if its topics should be looked up for its next heartbeat.
    pub fn stale_interest(&mut self, id: &str) -> Option<Interest> {
        let (now, assigns) = (self.at.now, self.kind() != Kind::Classic);
        let session = self.sessions.get_mut(id).filter(|_| assigns)?;
        if session.resolved_at.is_some_and(|at| now.since(at) < RESOLVE_INTERVAL) {
            return None;
        }
        session.resolved_at = Some(now);
        self.interest(id)
    }

    /// Adds, keeps or removes a member, and brings it closer to its target.
    pub fn beat(&mut self, sender: Sender<'_>, beat: Beat) -> Result<BeatAnswer, ErrorCode> {
        if self.kind() != Kind::Absent && beat.is_share != (self.kind() == Kind::Share) {
            return Err(ErrorCode::GROUP_ID_NOT_FOUND);
        }
        if beat.assignor.as_deref().is_some_and(|name| !assignor::NAMES.contains(&name)) {
            return Err(ErrorCode::UNSUPPORTED_ASSIGNOR);
        }
        let before = self.beating_member(sender, &beat)?.cloned().unwrap_or_default();
        if sender.epoch < 0 {
            match sender.epoch == AWAY && before.instance.is_some() {
                true => self.put(Member { epoch: AWAY, revoking: Vec::new(), ..before }),
                false => self.expel(&[before.id]),
            }
            self.set_due(sender.member, false);
            self.heard(sender.member, beat.client.connection);
            return Ok(BeatAnswer { epoch: sender.epoch, ..BeatAnswer::default() });
        }
        let (id, old) = (sender.member, before.clone());
        let mut member = Member {
            id: id.to_owned(),
            instance: sender.instance.map(str::to_owned).or(old.instance),
            client_id: beat.client.id,
            client_host: beat.client.host,
            rack: beat.rack.or(old.rack),
            session_millis: beat.session_millis.unwrap_or(old.session_millis),
            rebalance_millis: beat.rebalance_millis.unwrap_or(old.rebalance_millis),
            interest: beat.interest.unwrap_or(old.interest),
            assignor: beat.assignor.or(old.assignor),
            protocols: Vec::new(),
            is_unreported: false,
            ..old
        };
        if sender.epoch == 0 {
            (member.epoch, member.assigned, member.revoking, member.assignment) =
                Default::default();
        }
        self.admit(member, &before, beat.is_share)?;
        self.heard(id, beat.client.connection);
        self.reconcile(id, beat.owned.as_deref(), sender.epoch);

        let member = &self.members()[id];
        let (epoch, is_revoking) = (member.epoch, !member.revoking.is_empty());
        let is_reported = beat.owned.map(|owned| owned == member.assigned);
        let has_changed = member.assigned != before.assigned;
        let tells = beat.is_full
            || has_changed
            || sender.epoch != before.epoch
            || is_reported == Some(false)
            || member.interest != before.interest;
        let slots = || if beat.is_share { member.all_slots() } else { member.assigned.clone() };
        let assignment = (tells || sender.epoch == 0).then(slots);
        let is_waiting = !is_revoking && member.assigned != member.target;
        let mut is_idle = assignment.is_none() && epoch == sender.epoch && !is_revoking;
        if let Some(session) = self.sessions.get_mut(id) {
            let owed = session.owes_report || has_changed;
            session.owes_report = is_reported.map_or(owed, |is_reported| !is_reported);
            is_idle &= !session.owes_report;
        }
        Ok(BeatAnswer { epoch, assignment, is_idle, is_waiting })
    }

    /// Returns the member that a heartbeat continues or replaces.
    fn beating_member(
        &self,
        sender: Sender<'_>,
        beat: &Beat,
    ) -> Result<Option<&Member>, ErrorCode> {
        if sender.epoch == 0 && !self.members().contains_key(sender.member) {
            return match self.with_instance(sender.instance) {
                Some(holder) if holder.epoch != AWAY && !holder.is_classic() => {
                    Err(ErrorCode::UNRELEASED_INSTANCE_ID)
                }
                holder => Ok(holder),
            };
        }
        let member = self.member(sender.member, sender.instance)?;
        if member.is_classic() {
            return Err(ErrorCode::UNKNOWN_MEMBER_ID);
        }
        let is_held = |slot| has(&member.assigned, slot) || has(&member.revoking, slot);
        let has_missed_answer = sender.epoch == member.previous_epoch
            && member.epoch != AWAY
            && beat.owned.iter().flatten().all(is_held);
        let is_valid = [0, LEAVES, AWAY, member.epoch].contains(&sender.epoch) || has_missed_answer;
        is_valid.then_some(Some(member)).ok_or(ErrorCode::FENCED_MEMBER_EPOCH)
    }

    /// Stores the values of a member that was `before` until now.
    fn admit(&mut self, member: Member, before: &Member, is_share: bool) -> Result<(), ErrorCode> {
        if member == *before {
            return Ok(());
        }
        let topics = &member.interest.topics;
        if topics.iter().map(|one| i64::from(one.end.index)).sum::<i64>() > PARTITIONS_MAX {
            return Err(ErrorCode::GROUP_MAX_SIZE_REACHED);
        }
        self.check_room(&member, &before.id)?;
        if is_share {
            self.share_topics(&topics.iter().map(|one| one.name.clone()).collect::<Vec<_>>())?;
        } else if self.kind() != Kind::Consumer {
            self.upgrade()?;
        }
        let is_new = before.id.is_empty() || before.is_classic();
        if !before.id.is_empty() && before.id != member.id {
            self.remove(&before.id, ErrorCode::FENCED_INSTANCE_ID);
        }
        let has_changed = member.interest != before.interest || member.assignor != before.assignor;
        self.put(member);
        if is_new || has_changed {
            self.retarget(is_new || is_share);
        }
        Ok(())
    }

    /// Computes the targets. The group's epoch rises if they change, or with `raises`.
    pub(super) fn retarget(&mut self, mut raises: bool) {
        if self.kind() == Kind::Consumer && !self.has_unreported() {
            let (name, targets) = assignor::assign(&self.members().values().collect::<Vec<_>>());
            self.header.protocol = name.to_owned();
            let mut targets = targets.into_iter();
            self.edit_members(&mut |member| {
                let target = targets.next().unwrap_or_default();
                raises |= target != member.target;
                member.target = target;
            });
        }
        self.header.epoch = self.header.epoch.saturating_add(raises.into());
    }

    /// Returns whether a member has something to give up, to get or to report.
    pub(super) fn can_advance(&self, member: &Member) -> bool {
        let loses = || member.assigned.iter().any(|slot| !has(&member.target, slot));
        let gains = || member.target.iter().any(|slot| self.is_free(slot));
        member.is_unreported || (member.assigned != member.target && (loses() || gains()))
    }

    /// Returns whether a member of KIP-848 has only gains ahead, and others still have some of them.
    pub fn awaits_more(&self, id: &str) -> bool {
        let Some(member) = self.members().get(id) else { return false };
        let is_taken = |slot| !has(&member.assigned, slot) && !self.is_free(slot);
        !member.is_classic()
            && member.revoking.is_empty()
            && member.assigned.iter().all(|slot| has(&member.target, slot))
            && member.target.iter().any(is_taken)
    }

    /// Takes the next step of a member that reports these partitions and knows this epoch.
    pub(super) fn reconcile(&mut self, id: &str, owned: Option<&[Slot]>, known_epoch: i32) {
        let mut member = self.members()[id].clone();
        let has_let_go = |slot| owned.is_some_and(|owned| !has(owned, slot));
        if !member.revoking.iter().all(has_let_go) {
            return;
        }
        if !member.revoking.is_empty() || known_epoch == 0 {
            member.owns_since = self.header.epoch;
            member.revoking.clear();
            self.put(member.clone());
            self.set_due(id, false);
        }
        let (kept, lost) = member.assigned.iter().partition(|slot| has(&member.target, slot));
        (member.assigned, member.revoking) = (kept, lost);
        if member.revoking.is_empty() {
            member.assigned.extend(member.target.iter().filter(|slot| self.is_free(slot)));
            member.assigned.sort();
            if member.epoch != self.header.epoch {
                (member.previous_epoch, member.epoch) = (known_epoch, self.header.epoch);
            }
        } else {
            self.set_due(id, true);
        }
        self.put(member);
    }
}
