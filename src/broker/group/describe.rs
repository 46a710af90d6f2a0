//! Groups as tools see them. Pure.

use super::record::{Kind, Member, Phase, Slot};
use super::state::Group;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::consumer_group_describe::{self, Assignment, TopicPartitions};
use crate::kafka_protocol::messages::describe_groups::{self, DescribedGroupMember};
use crate::kafka_protocol::messages::list_groups::ListedGroup;

fn assignment(member: &Member, slots: &[Slot]) -> Assignment {
    let topic =
        |(topic_id, topic_name, partitions)| TopicPartitions { topic_id, topic_name, partitions };
    Assignment { topic_partitions: member.named(slots).into_iter().map(topic).collect() }
}

impl Group {
    /// Returns Kafka's name of the group's state.
    pub(super) fn state(&self) -> &'static str {
        let is_settled = |one: &Member| one.assigned == one.target && one.revoking.is_empty();
        match self.header.phase() {
            _ if self.members().is_empty() => "Empty",
            Phase::Preparing => "PreparingRebalance",
            Phase::Completing => "CompletingRebalance",
            Phase::Stable if self.has_unreported() => "Assigning",
            Phase::Stable if self.members().values().all(is_settled) => "Stable",
            Phase::Stable => "Reconciling",
        }
    }

    pub(super) fn listed(&self, name: &str) -> ListedGroup {
        ListedGroup {
            group_id: name.to_owned(),
            protocol_type: self.header.protocol_type.clone(),
            group_state: self.state().to_owned(),
            group_type: format!("{:?}", self.kind()).to_lowercase(),
        }
    }

    pub fn check_kind(&self, kind: Kind) -> Result<(), ErrorCode> {
        (self.kind() == kind).then_some(()).ok_or(ErrorCode::GROUP_ID_NOT_FOUND)
    }

    /// Describes a classic group, without its name.
    pub fn describe_classic(&self) -> Result<describe_groups::DescribedGroup, ErrorCode> {
        self.check_kind(Kind::Classic)?;
        let protocol = Some(&self.header.protocol).filter(|_| self.header.phase() == Phase::Stable);
        let members = self.members().values().map(|member| DescribedGroupMember {
            member_id: member.id.clone(),
            group_instance_id: member.instance.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            member_metadata: protocol.and_then(|name| member.metadata(name)).unwrap_or_default(),
            member_assignment: protocol.map(|_| member.assignment.clone()).unwrap_or_default(),
        });
        Ok(describe_groups::DescribedGroup {
            group_state: self.state().to_owned(),
            protocol_type: self.header.protocol_type.clone(),
            protocol_data: protocol.cloned().unwrap_or_default(),
            members: members.collect(),
            ..Default::default()
        })
    }

    /// Describes a group in which the coordinator assigns, without its name.
    pub fn describe(
        &self,
        kind: Kind,
    ) -> Result<consumer_group_describe::DescribedGroup, ErrorCode> {
        self.check_kind(kind)?;
        let members = self.members().values().map(|member| consumer_group_describe::Member {
            member_id: member.id.clone(),
            instance_id: member.instance.clone(),
            rack_id: member.rack.clone(),
            member_epoch: member.epoch,
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            subscribed_topic_names: member.interest.names.clone(),
            subscribed_topic_regex: Some(member.interest.pattern.clone()),
            assignment: match kind {
                Kind::Share => assignment(member, &member.all_slots()),
                _ => assignment(member, &member.assigned),
            },
            target_assignment: assignment(member, &member.target),
            member_type: (!member.is_classic()).into(),
        });
        Ok(consumer_group_describe::DescribedGroup {
            group_state: self.state().to_owned(),
            group_epoch: self.header.epoch,
            assignment_epoch: self.header.epoch,
            assignor_name: self.header.protocol.clone(),
            members: members.collect(),
            ..Default::default()
        })
    }
}
