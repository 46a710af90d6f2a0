//! The committed offsets of a group, and those that wait for their transactions. Pure.

use std::collections::BTreeSet;

use super::embedded::CONSUMER;
use super::record::{Header, Kind, Offset, Phase, Slot};
use super::state::{Group, Sender};
use crate::domain::TransactionId;
use crate::kafka_protocol::{ErrorCode, Uuid};

/// The time for which an offset is kept after its commit and after the last member has left.
pub(super) const KEPT_MILLIS: u64 = 7 * 24 * 3600 * 1000;

impl Group {
    /// Fails unless the sender is a member that still owns what it owned in the epoch that it names.
    pub fn check_owner(&self, sender: Sender<'_>) -> Result<(), ErrorCode> {
        let member = self.member(sender.member, sender.instance)?;
        if member.is_classic() {
            return self.current_member(sender).map(drop);
        }
        let epochs = member.owns_since.min(member.epoch).max(1)..=member.epoch;
        epochs.contains(&sender.epoch).then_some(()).ok_or(ErrorCode::STALE_MEMBER_EPOCH)
    }

    /// Commits offsets, at once or with a transaction.
    pub fn commit(
        &mut self,
        sender: Sender<'_>,
        mut offsets: Vec<Offset>,
        transaction: Option<TransactionId>,
    ) -> Result<(), ErrorCode> {
        // Producers need not say for which member they commit.
        let is_unnamed = transaction.is_some() && sender.member.is_empty();
        match self.kind() {
            Kind::Share => return Err(ErrorCode::GROUP_ID_NOT_FOUND),
            _ if sender.epoch < 0 && (self.members().is_empty() || is_unnamed) => {}
            Kind::Absent => return Err(ErrorCode::GROUP_ID_NOT_FOUND),
            _ => self.check_owner(sender)?,
        }
        if transaction.is_none() && self.header.phase() == Phase::Completing {
            return Err(ErrorCode::REBALANCE_IN_PROGRESS);
        }
        if self.kind() == Kind::Classic {
            // As in Kafka, a commit counts as a heartbeat.
            self.renew(sender.member);
        }
        for offset in &mut offsets {
            let last = self.all_of(offset.slot).map(|one| one.order).max();
            offset.order = last.map_or(0, |last| last + 1);
            (offset.committed_at, offset.transaction) = (self.at.wall.0, transaction);
        }
        if !self.has_room(offsets.iter().map(|offset| self.growth(offset)).sum()) {
            return Err(ErrorCode::INVALID_COMMIT_OFFSET_SIZE);
        }
        if self.kind() == Kind::Absent && !offsets.is_empty() {
            self.header.set_kind(Kind::Classic);
        }
        offsets.into_iter().for_each(|offset| self.put_offset(offset));
        Ok(())
    }

    fn all_of(&self, slot: Slot) -> impl Iterator<Item = &Offset> {
        let rest = self.offsets().range((slot, None)..).map(|(_, offset)| offset);
        rest.take_while(move |offset| offset.slot == slot)
    }

    pub fn committed(&self, slot: Slot) -> Option<&Offset> {
        self.offsets().get(&(slot, None))
    }

    /// Returns whether a transaction that has not ended here has an offset for a partition.
    pub fn is_unstable(&self, slot: Slot) -> bool {
        self.all_of(slot).any(|offset| offset.transaction.is_some())
    }

    /// Returns the committed offsets in a topic.
    pub fn committed_in(&self, topic: Uuid) -> impl Iterator<Item = &Offset> {
        let all = (Slot::new(topic, 0), None)..(Slot::new(topic, i32::MAX), None);
        self.offsets().range(all).map(|(_, one)| one).filter(|one| one.transaction.is_none())
    }

    /// Returns the ids and full names of the topics with offsets.
    pub fn offset_topics(&self) -> Vec<(Uuid, String)> {
        let mut all: Vec<_> = self.offsets().values().collect();
        all.dedup_by_key(|offset| offset.slot.topic());
        all.into_iter().map(|offset| (offset.slot.topic(), offset.topic.clone())).collect()
    }

    pub(super) fn transactions(&self) -> BTreeSet<TransactionId> {
        self.offsets().keys().filter_map(|(_, transaction)| *transaction).collect()
    }

    /// Applies or drops the offsets of a transaction. They replace none that has arrived after them: the
    /// ends of a producer's transactions may overtake each other.
    pub(super) fn end_transaction(&mut self, id: TransactionId, commits: bool) {
        for offset in self.remove_offsets(&|offset| offset.transaction == Some(id)) {
            let is_latest = self.committed(offset.slot).is_none_or(|one| one.order < offset.order);
            if commits && is_latest {
                self.put_offset(Offset { transaction: None, ..offset });
            }
        }
    }

    pub(super) fn remove_offsets(&mut self, goes: &dyn Fn(&Offset) -> bool) -> Vec<Offset> {
        let keys = self.offsets().iter().filter(|(_, offset)| goes(offset)).map(|(key, _)| *key);
        let keys: Vec<_> = keys.collect();
        keys.into_iter().filter_map(|key| self.remove_offset(key)).collect()
    }

    /// Returns those of these topics that a member may be reading.
    fn subscribed(&self, topics: &[(Uuid, String)]) -> BTreeSet<Uuid> {
        let (mut names, mut is_unknown) = (BTreeSet::new(), false);
        for member in self.members().values() {
            let found = member.interest.topics.iter().map(|topic| &topic.name);
            let all = member.interest.names.iter().chain(found);
            names.extend(all.map(|name| name.rsplit('/').next()));
            is_unknown |= member.is_classic() && member.interest.names.is_empty();
        }
        let is_read = |name: &str| is_unknown || names.contains(&name.rsplit('/').next());
        topics.iter().filter(|(_, name)| is_read(name)).map(|(id, _)| *id).collect()
    }

    /// Deletes offsets in these topics, except in those that members read, which are returned.
    pub fn delete_offsets(
        &mut self,
        topics: &[(Uuid, String)],
        slots: &BTreeSet<Slot>,
    ) -> Result<BTreeSet<Uuid>, ErrorCode> {
        if matches!(self.kind(), Kind::Absent | Kind::Share) {
            return Err(ErrorCode::GROUP_ID_NOT_FOUND);
        }
        if self.header.protocol_type != CONSUMER {
            self.check_empty()?;
        }
        let read = self.subscribed(topics);
        self.remove_offsets(&|one| slots.contains(&one.slot) && !read.contains(&one.slot.topic()));
        Ok(read)
    }

    /// Fails unless the group exists and has no members.
    pub fn check_empty(&self) -> Result<(), ErrorCode> {
        match self.kind() {
            Kind::Absent => Err(ErrorCode::GROUP_ID_NOT_FOUND),
            _ => self.members().is_empty().then_some(()).ok_or(ErrorCode::NON_EMPTY_GROUP),
        }
    }

    /// Deletes the group with its offsets.
    pub fn delete(&mut self) -> Result<(), ErrorCode> {
        self.check_empty()?;
        self.remove_offsets(&|_| true);
        self.header = Header::default();
        Ok(())
    }

    /// Removes old offsets and those of deleted topics, and the group if nothing is left of it.
    pub(super) fn sweep(&mut self, deleted: &BTreeSet<Uuid>) {
        let read = self.subscribed(&self.offset_topics());
        let is_old = |one: &&Offset| {
            let used_at = one.committed_at.max(self.header.emptied_at);
            self.at.wall.0.saturating_sub(used_at) >= KEPT_MILLIS.max(one.kept_millis)
                && !read.contains(&one.slot.topic())
                && !self.is_unstable(one.slot)
        };
        let old: BTreeSet<_> = self.offsets().values().filter(is_old).map(|one| one.slot).collect();
        self.remove_offsets(&|one| old.contains(&one.slot) || deleted.contains(&one.slot.topic()));
        let is_unused = self.members().is_empty() && self.promised.is_empty();
        if is_unused && self.offsets().is_empty() && self.header.shared_topics.is_empty() {
            self.header = Header::default();
        }
    }

    /// Returns the topics in which a share group may have subscriptions, which hold its offsets.
    pub fn shared_topics(&self) -> &[String] {
        &self.header.shared_topics
    }

    /// Adds to these topics, and creates the share group if necessary.
    pub fn share_topics(&mut self, names: &[String]) -> Result<(), ErrorCode> {
        if !matches!(self.kind(), Kind::Absent | Kind::Share) {
            return Err(ErrorCode::GROUP_ID_NOT_FOUND);
        }
        let new = names.iter().filter(|name| self.shared_topics().binary_search(name).is_err());
        let is_created = self.kind() == Kind::Absent;
        if !self.has_room(new.map(String::len).sum::<usize>() + usize::from(is_created)) {
            return Err(ErrorCode::GROUP_MAX_SIZE_REACHED);
        }
        self.header.set_kind(Kind::Share);
        "share".clone_into(&mut self.header.protocol_type);
        let all = &mut self.header.shared_topics;
        all.extend_from_slice(names);
        all.sort();
        all.dedup();
        Ok(())
    }

    /// Forgets a topic whose subscriptions are deleted.
    pub fn unshare_topic(&mut self, name: &str) -> Result<(), ErrorCode> {
        self.check_empty()?;
        self.header.shared_topics.retain(|known| known != name);
        Ok(())
    }
}
