//! Membership of the group, queried and changed in steps. Each step may be repeated, so an
//! operator's command survives the loss of the leader.

use std::time::Duration;

use tokio::sync::oneshot;
use tonic::{Request as Call, Response, Status};

use super::handle::ReplicatedMetadata;
use super::request::Request;
use super::shared::MemberStatus;
use crate::metadata::MetadataError;
use crate::metadata::consensus::{MemberId, Membership, Role};
use crate::metadata::wire::error_to_wire;
use crate::reached;
use crate::rpc::generated::metadata as wire;
use crate::rpc::generated::metadata::members_server;

/// The maximum number of members, including learners.
const MEMBERS_MAX: usize = 15;
/// The maximum length of a member's address, in bytes.
const ADDRESS_BYTES_MAX: usize = 255;

/// The longest wait for another member to lead before a stop.
const HAND_OVER_PATIENCE: Duration = Duration::from_secs(1);
/// The interval at which the role is checked meanwhile.
const HAND_OVER_LOOK: Duration = Duration::from_millis(20);

/// The result of a step towards another membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberStep {
    /// The requested membership is committed.
    Done,
    /// The step must be repeated.
    UnderWay,
}

impl ReplicatedMetadata {
    /// Changes voters and learners of the group. Returns once the change is committed; a joint
    /// membership ends soon after.
    pub async fn change_members(&self, membership: Membership) -> Result<(), MetadataError> {
        let (answer, answered) = oneshot::channel();
        self.ask(Request::Members { base: None, membership, answer }, answered).await
    }

    /// Requests a transfer of leadership if this member leads; it may fail without notice.
    pub async fn transfer_leadership(&self, to: MemberId) {
        // A member that has stopped does not lead.
        let _ = self.requests.send(Request::Transfer { to }).await;
    }

    /// Performs the next step of adding a voter: first as a learner, then as a voter once it has
    /// caught up.
    pub async fn add_member(
        &self,
        member: MemberId,
        address: &str,
    ) -> Result<MemberStep, MetadataError> {
        let Some(membership) = self.settled()? else { return Ok(MemberStep::UnderWay) };
        if member.0 == 0 || address.len() > ADDRESS_BYTES_MAX || !address.contains(':') {
            let reason = format!("member {member} at {address:?}: an id above 0 and host:port");
            return Err(MetadataError::Refused(reason));
        }
        let is_new = membership.addresses.get(&member).is_none_or(|known| known != address);
        if membership.voters.contains(&member) && !is_new {
            return Ok(MemberStep::Done);
        }
        let status = self.status();
        if let Some(known) = membership.addresses.get(&member)
            && membership.voters.contains(&member)
            && !status.lost.contains(&member)
            && !membership.is_sole_voter(member)
        {
            return Err(MetadataError::Refused(format!(
                "member {member} is running at {known}: a new member needs an id that was never \
                 used, and a member that moves must be stopped first"
            )));
        }
        let base = membership;
        let mut wanted = base.clone();
        wanted.addresses.insert(member, address.to_owned());
        if wanted.learners.contains(&member) && !is_new {
            wanted.learners.remove(&member);
            wanted.voters.insert(member);
        } else if !wanted.voters.contains(&member) {
            wanted.learners.insert(member);
        }
        if wanted.members().len() > MEMBERS_MAX {
            let reason = format!("a group has at most {MEMBERS_MAX} members");
            return Err(MetadataError::Refused(reason));
        }
        self.step(base, wanted).await
    }

    /// Performs the next step of removing a member.
    pub async fn remove_member(&self, member: MemberId) -> Result<MemberStep, MetadataError> {
        let Some(base) = self.settled()? else { return Ok(MemberStep::UnderWay) };
        let mut wanted = base.clone();
        if !wanted.members().contains(&member) {
            return Ok(MemberStep::Done);
        }
        wanted.voters.remove(&member);
        wanted.learners.remove(&member);
        wanted.addresses.remove(&member);
        if wanted.voters.is_empty() {
            let reason = format!("member {member} is the only one that votes");
            return Err(MetadataError::Refused(reason));
        }
        // Such a change could neither be committed nor taken back.
        let lost: Vec<u64> =
            wanted.voters.intersection(&self.status().lost).map(|lost| lost.0).collect();
        if 2 * lost.len() >= wanted.voters.len() {
            return Err(MetadataError::Refused(format!(
                "without member {member} the group would have no quorum, because members {lost:?} \
                 do not answer: start or remove them first"
            )));
        }
        self.step(base, wanted).await
    }

    /// Performs the next step of transferring leadership to this member.
    pub async fn transfer_leader(&self, member: MemberId) -> Result<MemberStep, MetadataError> {
        let status = self.leading_status()?;
        // Checked first, because a removed leader still leads for a moment.
        if !status.membership.voters.contains(&member) {
            return Err(MetadataError::Refused(format!("member {member} does not vote")));
        }
        if status.id == member {
            return Ok(MemberStep::Done);
        }
        self.transfer_leadership(member).await;
        Ok(MemberStep::UnderWay)
    }

    /// Transfers leadership before this member stops; otherwise the group would be without a leader
    /// for an election timeout.
    pub async fn hand_over(&self) {
        let status = self.status();
        if status.role != Role::Leader {
            return;
        }
        let others = status.membership.voters.iter().filter(|member| **member != status.id);
        let Some(to) = others.max_by_key(|member| status.matched.get(member)) else { return };
        self.transfer_leadership(*to).await;
        let until = self.clock.now() + HAND_OVER_PATIENCE;
        while self.status().role == Role::Leader && self.clock.now() < until {
            self.clock.sleep(HAND_OVER_LOOK).await;
        }
    }

    /// Returns this member's status if it leads.
    fn leading_status(&self) -> Result<MemberStatus, MetadataError> {
        if self.shared.ended().is_some() {
            return Err(self.unavailable());
        }
        let status = self.status();
        if status.role == Role::Leader {
            return Ok(status);
        }
        let leader = status.leader.filter(|leader| *leader != status.id);
        let leader = leader.and_then(|leader| status.membership.addresses.get(&leader).cloned());
        Err(MetadataError::NotLeader { leader })
    }

    /// Returns the membership a change may start from, or `None` while a change is under way.
    fn settled(&self) -> Result<Option<Membership>, MetadataError> {
        let membership = self.leading_status()?.membership;
        Ok((!membership.is_joint()).then_some(membership))
    }

    /// Requests a membership based on `base`, so that two concurrent operators cannot undo each
    /// other's change unnoticed.
    async fn step(
        &self,
        base: Membership,
        membership: Membership,
    ) -> Result<MemberStep, MetadataError> {
        let (answer, answered) = oneshot::channel();
        let request = Request::Members { base: Some(base), membership, answer };
        match self.ask(request, answered).await {
            // The member is behind, a change is under way, or the leader was lost: the next step
            // starts from the membership valid then.
            Ok(()) | Err(MetadataError::Unavailable(_) | MetadataError::OutcomeUnknown(_)) => {
                Ok(MemberStep::UnderWay)
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the members as the leader knows them.
    async fn members(&self) -> Result<wire::ListMembersAnswer, MetadataError> {
        // A former leader must not return an old membership.
        self.prove().await?;
        let status = self.leading_status()?;
        let membership = &status.membership;
        let info = |member: MemberId| wire::MemberInfo {
            id: member.0,
            address: membership.addresses.get(&member).cloned().unwrap_or_default(),
            votes: membership.voters.contains(&member),
            leaves: !membership.voters.contains(&member) && !membership.learners.contains(&member),
            leads: member == status.id,
            matched: match status.matched.get(&member) {
                _ if member == status.id => status.last,
                matched => matched.copied().unwrap_or(0),
            },
        };
        Ok(wire::ListMembersAnswer {
            members: membership.members().into_iter().map(info).collect(),
            term: status.term,
            commit: status.commit,
            failure: None,
        })
    }
}

/// Serves membership queries and changes.
pub struct MembersService(ReplicatedMetadata);

/// The generated service around [`MembersService`].
pub type MembersServer = members_server::MembersServer<MembersService>;

impl MembersService {
    /// Creates the service for `rpc::Routes`. `None` stands for a node whose metadata is not part
    /// of a group.
    pub fn server(member: ReplicatedMetadata) -> MembersServer {
        members_server::MembersServer::new(Self(member))
    }
}

fn answer(
    result: Result<MemberStep, MetadataError>,
) -> Result<Response<wire::ChangeAnswer>, Status> {
    Ok(Response::new(match result {
        Ok(step) => {
            let number = u64::from(step == MemberStep::UnderWay);
            wire::ChangeAnswer { number, failure: None }
        }
        Err(error) => wire::ChangeAnswer { number: 0, failure: Some(error_to_wire(error)) },
    }))
}

#[tonic::async_trait]
impl members_server::Members for MembersService {
    async fn list_members(
        &self,
        _call: Call<wire::ListMembersRequest>,
    ) -> Result<Response<wire::ListMembersAnswer>, Status> {
        Ok(Response::new(self.0.members().await.unwrap_or_else(|error| wire::ListMembersAnswer {
            failure: Some(error_to_wire(error)),
            ..Default::default()
        })))
    }

    async fn add_member(
        &self,
        call: Call<wire::AddMemberRequest>,
    ) -> Result<Response<wire::ChangeAnswer>, Status> {
        let wire::AddMemberRequest { id, address } = call.into_inner();
        answer(self.0.add_member(MemberId(id), &address).await)
    }

    async fn remove_member(
        &self,
        call: Call<wire::MemberRequest>,
    ) -> Result<Response<wire::ChangeAnswer>, Status> {
        let id = call.into_inner().id;
        answer(self.0.remove_member(MemberId(id)).await)
    }

    async fn transfer_leader(
        &self,
        call: Call<wire::MemberRequest>,
    ) -> Result<Response<wire::ChangeAnswer>, Status> {
        reached!("metadata: an operator moved leadership");
        let id = call.into_inner().id;
        answer(self.0.transfer_leader(MemberId(id)).await)
    }
}
