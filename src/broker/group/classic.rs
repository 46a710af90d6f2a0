//! The classic protocol, in which a leader among the members assigns. Pure.
//!
//! ```text
//!  Stable --a member comes, goes or changes--> Preparing --all have joined--> Completing
//!     ^------------------------------ the leader has assigned ---------------------'
//! ```

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;

use super::embedded::{CONSUMER, Subscription};
use super::record::{Interest, Kind, Member, Phase, Protocol};
use super::state::{Answer, Client, Group, MEMBERS_MAX, Sender, Ticket, Wait, millis};
use crate::domain::Instant;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::join_group::{self, JoinGroupResponseMember};
use crate::kafka_protocol::messages::sync_group;

const SESSION_MILLIS: RangeInclusive<i32> = 6_000..=1_800_000;
/// Protocols of one member; more are refused.
const PROTOCOLS_MAX: usize = 32;
/// The time for which a rebalance waits for a client that has just been given its member id.
const NEWCOMER_TIME: Duration = Duration::from_millis(500);
/// The first versions of JoinGroup in which a client asks for its id first, and in which a leader can be
/// told not to assign.
const ASKS_ID_FROM: i16 = 4;
const SKIPS_FROM: i16 = 9;

/// A request to join.
pub struct Joining {
    pub request: join_group::Request,
    pub version: i16,
    pub client: Client,
    /// The id of the member if it has none.
    pub fresh_id: String,
    /// Its topics, which only a group of [`Kind::Consumer`] needs.
    pub interest: Option<Interest>,
}

impl Joining {
    /// Returns a member with all the properties of this request.
    fn update(&self, member: Member) -> Member {
        let request = &self.request;
        let id = if request.member_id.is_empty() { &self.fresh_id } else { &request.member_id };
        // Copied, so that the connection's buffer is not kept.
        let protocols = request.protocols.iter().map(|one| Protocol {
            name: one.name.clone(),
            metadata: Bytes::copy_from_slice(&one.metadata),
        });
        let names = Subscription::of(request).map(|wanted| wanted.topics).unwrap_or_default();
        let session_millis = request.session_timeout_ms.unsigned_abs();
        let rebalance = u32::try_from(request.rebalance_timeout_ms).ok().filter(|time| *time > 0);
        Member {
            id: id.clone(),
            instance: request.group_instance_id.clone().or(member.instance),
            client_id: self.client.id.clone(),
            client_host: self.client.host.clone(),
            session_millis,
            rebalance_millis: rebalance.unwrap_or(session_millis),
            protocols: protocols.collect(),
            interest: self.interest.clone().unwrap_or(Interest { names, ..Interest::default() }),
            ..member
        }
    }
}

impl Group {
    /// Adds or updates a member, and answers with [`Answer::Joined`] when its generation begins.
    pub fn join(&mut self, joining: &Joining, ticket: Ticket) -> Result<(), ErrorCode> {
        let request = &joining.request;
        if !SESSION_MILLIS.contains(&request.session_timeout_ms) {
            return Err(ErrorCode::INVALID_SESSION_TIMEOUT);
        }
        let instance = request.group_instance_id.as_deref();
        let before = match request.member_id.as_str() {
            "" => self.with_instance(instance),
            id if instance.is_none() && self.promised.contains_key(id) => None,
            id => Some(self.classic_member(id, instance)?),
        };
        let before = before.cloned().unwrap_or_default();
        let member = joining.update(before.clone());
        self.check_protocols(&request.protocol_type, &member, &before.id)?;
        self.check_room(&member, &before.id)?;
        if self.members().is_empty() {
            self.header.set_kind(Kind::Classic);
            self.header.protocol_type.clone_from(&request.protocol_type);
        }
        if request.member_id.is_empty() && instance.is_none() && joining.version >= ASKS_ID_FROM {
            if self.promised.len() >= MEMBERS_MAX {
                self.promised.pop_first();
            }
            let now = self.at.now;
            self.promised.insert(member.id, (now, now + millis(member.session_millis)));
            return Err(ErrorCode::MEMBER_ID_REQUIRED);
        }
        let is_mixed = self.kind() == Kind::Consumer;
        let owned = is_mixed.then(|| joining.owned()).transpose()?;
        let id = member.id.clone();
        let is_replaced = !before.id.is_empty() && before.id != id;
        let keeps_generation = self.keeps_generation(&before, &member);
        let leader = self.header.leader.clone();
        if is_replaced {
            self.remove(&before.id, ErrorCode::FENCED_INSTANCE_ID);
            if leader == before.id {
                self.header.leader.clone_from(&id);
            }
        }
        self.promised.remove(&id);
        self.put(member);
        self.heard(&id, joining.client.connection);
        self.wait(&id, Wait::Join, ticket);
        if let Some(owned) = owned {
            self.join_mixed(&id, &before, &owned);
        } else if keeps_generation {
            let mut joined = self.joined(&id);
            match is_replaced && leader == before.id {
                true if joining.version >= SKIPS_FROM => joined.skip_assignment = true,
                // An older client must not learn that it leads, or it would assign in vain.
                true => (joined.leader, joined.members) = (leader, Vec::new()),
                false => {}
            }
            self.answer(&id, Ok(Answer::Joined(joined)));
        } else {
            self.rebalance();
        }
        Ok(())
    }

    /// Returns whether a member can join without a rebalance.
    fn keeps_generation(&self, before: &Member, member: &Member) -> bool {
        let is_same = before.protocols == member.protocols;
        match self.header.phase() {
            Phase::Preparing => false,
            // The leader assigns to the id that it was told.
            Phase::Completing => is_same && before.id == member.id,
            Phase::Stable if before.id == member.id => is_same && member.id != self.header.leader,
            // The metadata of a restarted consumer lacks the partitions that it owned.
            Phase::Stable if self.header.protocol_type == CONSUMER => {
                let names = before.protocols.iter().map(|one| &one.name);
                names.eq(member.protocols.iter().map(|one| &one.name))
                    && before.interest.names == member.interest.names
            }
            Phase::Stable => is_same,
        }
    }

    fn check_protocols(
        &self,
        kind: &str,
        member: &Member,
        replaced: &str,
    ) -> Result<(), ErrorCode> {
        let fits = self.kind() != Kind::Share
            && !kind.is_empty()
            && (self.members().is_empty() || kind == self.header.protocol_type)
            && member.protocols.len() <= PROTOCOLS_MAX
            && member.protocols.iter().any(|one| self.all_support(&one.name, replaced));
        fits.then_some(()).ok_or(ErrorCode::INCONSISTENT_GROUP_PROTOCOL)
    }

    fn all_support(&self, protocol: &str, but_not: &str) -> bool {
        let mut others =
            self.members().values().filter(|one| one.is_classic() && one.id != but_not);
        others.all(|member| member.metadata(protocol).is_some())
    }

    fn classic_member(&self, id: &str, instance: Option<&str>) -> Result<&Member, ErrorCode> {
        let member = self.member(id, instance)?;
        member.is_classic().then_some(member).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)
    }

    /// Returns the classic member that sent a request in its current generation.
    pub(super) fn current_member(&self, sender: Sender<'_>) -> Result<&Member, ErrorCode> {
        let member = self.classic_member(sender.member, sender.instance)?;
        (member.epoch == sender.epoch).then_some(member).ok_or(ErrorCode::ILLEGAL_GENERATION)
    }

    pub(super) fn enter(&mut self, phase: Phase) {
        self.header.set_phase(phase);
        let longest = self.members().values().map(|member| member.rebalance_millis).max();
        let end = self.at.now + millis(longest.unwrap_or(0));
        self.phase_ends_at = (phase != Phase::Stable).then_some(end);
    }

    /// Begins a rebalance unless members are joining already.
    pub(super) fn rebalance(&mut self) {
        if self.header.phase() != Phase::Preparing {
            for id in self.waiting_for(Wait::Sync) {
                self.answer(&id, Err(ErrorCode::REBALANCE_IN_PROGRESS));
            }
            self.enter(Phase::Preparing);
        }
        self.complete_if_joined();
    }

    /// Returns the time until which a rebalance waits for clients that are about to join.
    pub(super) fn newcomers_due(&self) -> Option<Instant> {
        let last = self.promised.values().map(|(since, _)| *since + NEWCOMER_TIME).max();
        last.filter(|due| *due > self.at.now)
    }

    pub(super) fn complete_if_joined(&mut self) {
        if self.header.phase() == Phase::Preparing
            && self.members().keys().all(|id| self.waits_for(id) == Some(Wait::Join))
            && (self.members().is_empty() || self.newcomers_due().is_none())
        {
            self.begin_generation();
        }
    }

    /// Goes on without the members that have let the rebalance time-out pass. Static members that have not
    /// joined stay until their sessions end.
    pub(super) fn end_phase(&mut self) {
        let is_preparing = self.header.phase() == Phase::Preparing;
        let is_late = |member: &&Member| match is_preparing {
            true => self.waits_for(&member.id) != Some(Wait::Join) && member.instance.is_none(),
            false => self.waits_for(&member.id) != Some(Wait::Sync),
        };
        let late = self.members().values().filter(is_late).map(|member| member.id.clone());
        self.expel(&late.collect::<Vec<_>>());
        if is_preparing && self.header.phase() == Phase::Preparing {
            match self.waiting_for(Wait::Join).is_empty() {
                true => self.enter(Phase::Preparing),
                false => self.begin_generation(),
            }
        }
    }

    fn begin_generation(&mut self) {
        let generation = self.header.epoch.saturating_add(1);
        self.header.epoch = generation;
        self.header.protocol = self.vote();
        let joined = self.waiting_for(Wait::Join);
        if !joined.contains(&self.header.leader) {
            self.header.leader = joined.first().cloned().unwrap_or_default();
        }
        self.edit_members(&mut |member| member.epoch = generation);
        self.enter(if joined.is_empty() { Phase::Stable } else { Phase::Completing });
        for id in joined {
            self.answer(&id, Ok(Answer::Joined(self.joined(&id))));
        }
    }

    /// Returns the protocol that most members prefer among those that all support.
    fn vote(&self) -> String {
        let offered = self.members().values().take(1).flat_map(|member| &member.protocols);
        let common = offered.filter(|one| self.all_support(&one.name, ""));
        let mut votes: BTreeMap<_, u32> = common.map(|one| (&one.name, 0)).collect();
        for member in self.members().values() {
            if let Some(first) = member.protocols.iter().find(|one| votes.contains_key(&one.name)) {
                *votes.entry(&first.name).or_default() += 1;
            }
        }
        let winner = votes.into_iter().max_by_key(|(_, votes)| *votes);
        winner.map(|(name, _)| name.clone()).unwrap_or_default()
    }

    /// Returns the protocol that a classic member is told to use.
    pub(super) fn protocol_of<'a>(&'a self, member: &'a Member) -> &'a str {
        let own = member.protocols.first().filter(|_| self.kind() == Kind::Consumer);
        own.map_or(&self.header.protocol, |own| &own.name)
    }

    pub(super) fn joined(&self, id: &str) -> join_group::Response {
        let (header, member) = (&self.header, &self.members()[id]);
        let shown = self.members().values().take_while(|_| id == header.leader);
        let shown = shown.map(|one| JoinGroupResponseMember {
            member_id: one.id.clone(),
            group_instance_id: one.instance.clone(),
            metadata: one.metadata(&header.protocol).unwrap_or_default(),
        });
        join_group::Response {
            generation_id: member.epoch,
            protocol_type: Some(header.protocol_type.clone()),
            protocol_name: Some(self.protocol_of(member).to_owned()),
            leader: header.leader.clone(),
            member_id: id.to_owned(),
            members: shown.collect(),
            ..join_group::Response::default()
        }
    }

    /// Takes the leader's assignment, and answers with [`Answer::Synced`] when there is one.
    pub fn sync(&mut self, request: &sync_group::Request, ticket: Ticket) -> Result<(), ErrorCode> {
        let (id, instance) = (request.member_id.as_str(), request.group_instance_id.as_deref());
        let member =
            self.current_member(Sender { member: id, instance, epoch: request.generation_id })?;
        let has_missed_upgrade = member.is_unreported && member.epoch < self.header.epoch;
        if self.header.phase() == Phase::Preparing || has_missed_upgrade {
            return Err(ErrorCode::REBALANCE_IN_PROGRESS);
        }
        if request.protocol_type.as_ref().is_some_and(|kind| *kind != self.header.protocol_type)
            || request.protocol_name.as_ref().is_some_and(|name| name != self.protocol_of(member))
        {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        if self.header.phase() == Phase::Completing && id == self.header.leader {
            let given = request.assignments.iter();
            let given: BTreeMap<_, _> =
                given.map(|one| (&one.member_id, &one.assignment)).collect();
            let before: usize = self.members().values().map(|one| one.assignment.len()).sum();
            let after: usize = given.values().map(|bytes| bytes.len()).sum();
            if !self.has_room(after.saturating_sub(before)) {
                return Err(ErrorCode::GROUP_MAX_SIZE_REACHED);
            }
            self.edit_members(&mut |member| {
                let own = given.get(&member.id).map(|bytes| Bytes::copy_from_slice(bytes));
                member.assignment = own.unwrap_or_default();
            });
            self.enter(Phase::Stable);
        }
        self.wait(id, Wait::Sync, ticket);
        if self.header.phase() == Phase::Stable {
            for id in self.waiting_for(Wait::Sync) {
                let member = &self.members()[&id];
                let synced = sync_group::Response {
                    protocol_type: Some(self.header.protocol_type.clone()),
                    protocol_name: Some(self.protocol_of(member).to_owned()),
                    assignment: self.assignment_of(member),
                    ..sync_group::Response::default()
                };
                self.answer(&id, Ok(Answer::Synced(synced)));
            }
        }
        Ok(())
    }

    /// Keeps a classic member. Returns whether it must join again. `interest` is what
    /// [`Self::stale_interest`] has asked for.
    pub fn heartbeat(
        &mut self,
        sender: Sender<'_>,
        connection: u64,
        interest: Option<Interest>,
    ) -> Result<bool, ErrorCode> {
        self.current_member(sender)?;
        self.heard(sender.member, connection);
        Ok(match self.kind() {
            Kind::Consumer => self.heartbeat_mixed(sender.member, interest),
            _ => self.header.phase() == Phase::Preparing,
        })
    }

    /// Removes a member. Administrators name a static one by its instance alone.
    pub fn leave(&mut self, id: &str, instance: Option<&str>) -> Result<(), ErrorCode> {
        if self.promised.remove(id).is_some() {
            self.complete_if_joined();
            return Ok(());
        }
        let member = match self.with_instance(instance) {
            Some(member) if id.is_empty() => member,
            _ => self.member(id, instance)?,
        };
        let id = member.id.clone();
        self.expel(&[id]);
        Ok(())
    }
}
