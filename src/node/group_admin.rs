//! Answers requests of the admin front end about the metadata group, from this node's member.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::sync::Semaphore;

use crate::frontend::admin::{GroupAdmin, GroupRefusal, GroupView, MemberRow};
use crate::metadata::consensus::{MemberId, Membership};
use crate::metadata::{
    MemberStatus, MembershipAdmin, Metadata, MetadataError, RemoteMetadataConfig,
    ReplicatedMetadata, RestoreRecord, back_up,
};
use crate::runtime::Runtime;

pub(super) struct OwnGroup {
    member: ReplicatedMetadata,
    metadata: Metadata,
    runtime: Runtime,
    /// Changes the membership wherever the leader is; `None` if other nodes cannot reach this one.
    admin: Option<MembershipAdmin>,
    /// Allows one backup at a time, because each holds a copy of all keys.
    backups: Arc<Semaphore>,
}

impl OwnGroup {
    /// `addresses` are node-to-node addresses of members, this one included.
    pub(super) fn new(
        nodes: &Runtime,
        metadata: &Metadata,
        member: &ReplicatedMetadata,
        addresses: &[String],
    ) -> Self {
        let admin =
            || MembershipAdmin::new(nodes.clone(), addresses, RemoteMetadataConfig::default());
        Self {
            member: member.clone(),
            metadata: Arc::clone(metadata),
            runtime: nodes.clone(),
            admin: (!addresses.is_empty()).then(admin),
            backups: Arc::new(Semaphore::new(1)),
        }
    }

    /// Returns the status if this member leads, otherwise a refusal.
    fn leading(&self) -> Result<MemberStatus, GroupRefusal> {
        let status = self.member.status();
        match status.leader {
            Some(leader) if leader == status.id => Ok(status),
            other => Err(GroupRefusal::NotLeader(other.map(|member| member.0))),
        }
    }

    async fn change(&self, membership: Membership) -> Result<(), GroupRefusal> {
        match self.member.change_members(membership).await {
            Err(MetadataError::NotLeader { .. }) => {
                Err(GroupRefusal::NotLeader(self.member.status().leader.map(|member| member.0)))
            }
            other => Ok(other?),
        }
    }
}

#[async_trait]
impl GroupAdmin for OwnGroup {
    fn group(&self) -> GroupView {
        let status = self.member.status();
        let membership = &status.membership;
        let row = |member: MemberId| {
            let role = match () {
                () if membership.voters.contains(&member) => "voter",
                () if membership.learners.contains(&member) => "learner",
                () => "leaving",
            };
            let address = membership.addresses.get(&member).cloned();
            MemberRow { member: member.0, address, role, leads: status.leader == Some(member) }
        };
        GroupView {
            own: status.id.0,
            term: status.term,
            committed: status.commit,
            last: status.last,
            bytes: status.store_bytes,
            limit: status.capacity.0,
            members: membership.members().into_iter().map(row).collect(),
        }
    }

    async fn transfer_leadership(&self, to: u64) -> Result<(), GroupRefusal> {
        let status = self.leading()?;
        if !status.membership.voters.contains(&MemberId(to)) {
            return Err(GroupRefusal::Senseless(format!("member {to} is no voter")));
        }
        self.member.transfer_leadership(MemberId(to)).await;
        Ok(())
    }

    async fn add(&self, member: u64, address: &str, is_learner: bool) -> Result<(), GroupRefusal> {
        if let Some(admin) = self.admin.as_ref().filter(|_| !is_learner) {
            return Ok(admin.add_member(member, address).await?);
        }
        let mut membership = self.leading()?.membership;
        let member = MemberId(member);
        if membership.voters.contains(&member) {
            return Err(GroupRefusal::Senseless(format!("member {member} is a voter already")));
        }
        membership.addresses.insert(member, address.to_owned());
        if is_learner {
            membership.learners.insert(member);
        } else {
            membership.learners.remove(&member);
            membership.voters.insert(member);
        }
        self.change(membership).await
    }

    async fn remove(&self, member: u64) -> Result<(), GroupRefusal> {
        if let Some(admin) = &self.admin {
            return Ok(admin.remove_member(member).await?);
        }
        let mut membership = self.leading()?.membership;
        let member = MemberId(member);
        if !membership.members().contains(&member) {
            return Err(GroupRefusal::Senseless(format!("there is no member {member}")));
        }
        if membership.voters.len() == 1 && membership.voters.contains(&member) {
            return Err(GroupRefusal::Senseless("it is the last voter".to_owned()));
        }
        membership.voters.remove(&member);
        membership.learners.remove(&member);
        membership.addresses.remove(&member);
        self.change(membership).await
    }

    async fn back_up(&self) -> Result<Box<dyn Iterator<Item = Bytes> + Send>, GroupRefusal> {
        let busy = |_| GroupRefusal::Senseless("this node is making another backup".to_owned());
        let permit = Arc::clone(&self.backups).try_acquire_owned().map_err(busy)?;
        let parts = back_up(&self.runtime, &self.metadata, &self.member).await?;
        // Held until the last part was taken, or the client is gone.
        Ok(Box::new(parts.inspect(move |_| {
            let _ = &permit;
        })))
    }

    async fn discard_lost(&self) -> Result<(), GroupRefusal> {
        Ok(RestoreRecord::discard_lost(&self.metadata).await?)
    }
}
