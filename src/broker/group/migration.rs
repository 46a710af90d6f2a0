//! Classic members in a group of KIP-848, during a rolling change of its protocol. Pure. The coordinator
//! assigns in place of a leader. For such a member, joining is the heartbeat that reports its partitions.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::classic::Joining;
use super::embedded::{self, CONSUMER, Named, Subscription};
use super::record::{Interest, Kind, Member, Phase, Slot};
use super::state::{Answer, Group, Wait};
use crate::kafka_protocol::ErrorCode;

/// Assignors whose members can do without the data in their assignments, where librdkafka sends some.
const USUAL_ASSIGNORS: [&str; 4] = ["range", "roundrobin", "sticky", "cooperative-sticky"];

/// The partitions that a classic member keeps while it joins.
pub(super) struct Owned {
    /// Those in its topics, sorted.
    slots: Vec<Slot>,
    /// It has others too, in topics that it no longer wants.
    has_others: bool,
}

impl Joining {
    pub(super) fn owned(&self) -> Result<Owned, ErrorCode> {
        let reported = Subscription::of(&self.request);
        let reported = reported.ok_or(ErrorCode::INCONSISTENT_GROUP_PROTOCOL)?;
        // Absent if the group was upgraded a moment ago.
        let interest = self.interest.as_ref().ok_or(ErrorCode::REBALANCE_IN_PROGRESS)?;
        let ends: BTreeMap<_, _> = interest.topics.iter().map(|one| (&one.name, one.end)).collect();
        let mut owned = Owned { slots: Vec::new(), has_others: false };
        for Named(name, indexes) in &reported.owned {
            let end = ends.get(name);
            owned.has_others |= end.is_none() && !indexes.is_empty();
            let slots = indexes.iter().filter_map(|index| Some(Slot::new(end?.topic(), *index)));
            owned.slots.extend(slots);
        }
        owned.slots.sort();
        owned.slots.dedup();
        Ok(owned)
    }
}

impl Group {
    /// Makes a classic group one of KIP-848. Nothing is assigned until all its members have joined again.
    pub(super) fn upgrade(&mut self) -> Result<(), ErrorCode> {
        let is_consumer = |member: &Member| {
            self.header.protocol_type == CONSUMER
                && (USUAL_ASSIGNORS.contains(&self.header.protocol.as_str())
                    || embedded::is_plain_assignment(&member.assignment))
        };
        if !self.members().values().all(is_consumer) {
            return Err(ErrorCode::GROUP_ID_NOT_FOUND);
        }
        for id in [self.waiting_for(Wait::Join), self.waiting_for(Wait::Sync)].concat() {
            self.answer(&id, Err(ErrorCode::REBALANCE_IN_PROGRESS));
        }
        self.edit_members(&mut |one| (one.is_unreported, one.assignment) = (true, Bytes::new()));
        self.header.set_kind(Kind::Consumer);
        self.header.protocol_type = CONSUMER.to_owned();
        self.header.leader.clear();
        self.enter(Phase::Stable);
        Ok(())
    }

    /// Makes the group a classic one if it has only classic members left. It must rebalance then.
    pub(super) fn downgrade_if_classic(&mut self) {
        if self.kind() == Kind::Consumer
            && !self.members().is_empty()
            && self.members().values().all(Member::is_classic)
        {
            self.header.set_kind(Kind::Classic);
            self.edit_members(&mut |member| {
                (member.target, member.assigned, member.revoking) = Default::default();
                (member.interest.topics, member.is_unreported) = Default::default();
            });
            self.sessions.values_mut().for_each(|session| session.due_at = None);
        }
    }

    /// Answers a classic member that has joined, and was `before` until then.
    pub(super) fn join_mixed(&mut self, id: &str, before: &Member, owned: &Owned) {
        self.downgrade_if_classic();
        if self.kind() == Kind::Classic {
            return self.rebalance();
        }
        let (mut member, mut slots) = (self.members()[id].clone(), owned.slots.clone());
        if owned.has_others {
            slots.extend(member.assigned.iter().chain(&member.revoking));
            slots.sort();
            slots.dedup();
        }
        if member.is_unreported {
            (member.target, member.assigned) = (slots.clone(), slots.clone());
            member.is_unreported = owned.has_others;
        }
        member.revoking.retain(|slot| slots.binary_search(slot).is_ok());
        member.assigned.retain(|slot| slots.binary_search(slot).is_ok());
        let is_new = before.id.is_empty();
        let has_changed = is_new || before.is_unreported || before.interest != member.interest;
        let has_complied = member.revoking.is_empty() && !member.is_unreported;
        self.put(member);
        if has_changed {
            self.retarget(is_new);
        }
        self.set_due(id, !has_complied);
        self.reconcile(id, Some(&slots), before.epoch);
        self.answer(id, Ok(Answer::Joined(self.joined(id))));
    }

    /// Returns whether a classic member must join again.
    pub(super) fn heartbeat_mixed(&mut self, id: &str, interest: Option<Interest>) -> bool {
        let known = &self.members()[id];
        if let Some(interest) = interest
            && interest.names == known.interest.names
            && interest != known.interest
        {
            let member = Member { interest, ..known.clone() };
            if self.check_room(&member, id).is_ok() {
                self.put(member);
                self.retarget(false);
            }
        }
        let member = &self.members()[id];
        let must_join = self.can_advance(member) || !member.revoking.is_empty();
        self.set_due(id, must_join);
        must_join
    }

    /// Returns the assignment of a member in the classic format.
    pub(super) fn assignment_of(&self, member: &Member) -> Bytes {
        if self.kind() == Kind::Classic {
            return member.assignment.clone();
        }
        let named = member.named(&member.assigned).into_iter();
        embedded::encode_assignment(named.map(|(_, name, indexes)| Named(name, indexes)).collect())
    }
}
