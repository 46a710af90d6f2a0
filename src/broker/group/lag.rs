//! The progress of groups in a topic, collected from coordinators and from the leaders of its partitions.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};

use crate::broker::error::BrokerError;
use crate::broker::peer_call::PeerCall;
use crate::broker::service::Broker;
use crate::broker::share::{ShareProgress, ShareRequest};
use crate::domain::TopicName;
use crate::kafka_protocol::{ErrorCode, Uuid};

/// Offsets that one coordinator reports; further groups are left out.
const OFFSETS_MAX: usize = 50_000;
/// Partitions whose leaders are asked at the same time.
const ASKED_TOGETHER: usize = 32;

/// A group with committed offsets in a topic.
#[derive(Serialize, Deserialize)]
pub struct GroupLag {
    group: String,
    r#type: String,
    state: String,
    members: usize,
    /// The offsets that are kept from the committed ones on.
    lag: i64,
    partitions: Vec<PartitionLag>,
}

#[derive(Serialize, Deserialize)]
struct PartitionLag {
    partition: i32,
    offset: i64,
    lag: i64,
}

impl Broker {
    /// Returns the groups with committed offsets in a topic or in one partition.
    pub async fn group_lags(&self, name: &TopicName) -> Result<Vec<GroupLag>, BrokerError> {
        let topic = match self.kafka_topic(&name.partitioned()).await {
            // It may be a topic that Kafka's clients cannot use.
            Err(BrokerError::TopicNotFound(_)) => {
                return self.partitions(name, false).await.map(|_| Vec::new());
            }
            found => found?,
        };
        let mut groups = Vec::new();
        for coordinator in self.topics_of_groups().await? {
            let call = PeerCall::GroupOffsets(coordinator.to_string(), topic.id.0);
            groups.extend(self.call_owner::<Vec<GroupLag>>(&coordinator, &call).await?);
        }
        let mut indexes = BTreeSet::new();
        groups.retain_mut(|GroupLag { partitions, .. }| {
            partitions.retain(|one| name.partition().is_none_or(|it| it as i32 == one.partition));
            indexes.extend(partitions.iter().map(|one| one.partition));
            !partitions.is_empty()
        });
        let (mut bounds, topic) = (BTreeMap::new(), &topic);
        for some in Vec::from_iter(indexes).chunks(ASKED_TOGETHER) {
            let asking = some.iter().copied().map(|index| async move {
                let Some(name) = topic.partition(index) else { return Ok((0, 0)) };
                self.call_owner::<(i64, i64)>(&name, &PeerCall::Bounds(name.to_string())).await
            });
            let found = try_join_all(asking.collect::<Vec<_>>()).await?;
            bounds.extend(some.iter().copied().zip(found));
        }
        for group in &mut groups {
            for one in &mut group.partitions {
                let (first, end) = bounds[&one.partition];
                one.lag = (end - one.offset.max(first)).max(0);
                group.lag += one.lag;
            }
        }
        groups.sort_by(|one, other| one.group.cmp(&other.group));
        Ok(groups)
    }

    /// Returns the offsets in a topic that a coordinator on this broker has, without their lags.
    pub(in crate::broker) async fn group_offsets(
        &self,
        coordinator: &TopicName,
        topic: u128,
    ) -> Result<Vec<GroupLag>, BrokerError> {
        let (mut groups, mut count) = (Vec::new(), 0);
        if !self.topics_of_groups().await?.contains(coordinator) {
            return Ok(groups);
        }
        self.group_coordinator(coordinator).await?.ask(false, |machine, _| {
            for (name, group) in &machine.groups {
                let offsets = group.committed_in(Uuid(topic));
                let partitions: Vec<_> = offsets
                    .map(|one| PartitionLag {
                        partition: one.slot.index,
                        offset: one.offset,
                        lag: 0,
                    })
                    .collect();
                count += partitions.len();
                if !partitions.is_empty() && count <= OFFSETS_MAX {
                    let (listed, members) = (group.listed(name), group.members().len());
                    let (group, r#type, state) =
                        (listed.group_id, listed.group_type, listed.group_state);
                    groups.push(GroupLag { group, r#type, state, members, lag: 0, partitions });
                }
            }
        });
        Ok(groups)
    }

    /// Has the leader of a partition carry out a request about the subscription of a share group.
    pub async fn ask_share(
        &self,
        partition: &TopicName,
        subscription: String,
        request: ShareRequest,
    ) -> Result<ShareProgress, ErrorCode> {
        let call = PeerCall::Share(partition.to_string(), subscription, request);
        let answer = Box::pin(self.call_owner(partition, &call)).await;
        answer.unwrap_or(Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS))
    }
}
