//! Committed offsets, and the partitions that a member of a group holds.

use super::link::{Link, TOPIC, ok, only};
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::{offset_commit, offset_fetch};
use crate::simulator::kafka_history::{Claim, Commit, PARTITIONS, Resumed};
use crate::simulator::workloads::{SessionError, WorkloadContext};

/// The time for which a member stays in its group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stay {
    Turns(u64),
    /// Until it holds all partitions.
    UntilAlone,
}

/// The state that members of both protocols have.
pub(super) struct Member {
    group: &'static str,
    stay: Stay,
    pub(super) id: String,
    pub(super) generation: i32,
    pub(super) claims: Vec<Claim>,
}

/// Returns the committed offsets of all partitions. Fails while a transaction has offsets of the group.
pub(super) async fn committed(link: &mut Link<'_>, group: &str) -> Result<Vec<i64>, SessionError> {
    let partition_indexes = (0..PARTITIONS).collect();
    let topic = offset_fetch::OffsetFetchRequestTopic { name: TOPIC.to_owned(), partition_indexes };
    let request = offset_fetch::Request {
        group_id: group.to_owned(),
        topics: Some(vec![topic]),
        require_stable: true,
        ..Default::default()
    };
    let response = link.call(7, &request).await?;
    ok(response.error_code)?;
    let partitions = only(response.topics)?.partitions;
    partitions.iter().map(|one| ok(one.error_code).map(|()| one.committed_offset)).collect()
}

/// Commits offsets without a member, so that the group is never forgotten and its generations never repeat.
pub(super) async fn create_group(
    context: &WorkloadContext,
    group: &'static str,
) -> Result<(), SessionError> {
    let mut nobody = Member::new(group, Stay::UntilAlone);
    nobody.hold(context, &Vec::from_iter(0..PARTITIONS));
    nobody.commit(&mut Link::to_group(context, group).await?).await
}

impl Member {
    pub(super) const fn new(group: &'static str, stay: Stay) -> Self {
        Self { group, stay, id: String::new(), generation: -1, claims: Vec::new() }
    }

    /// Takes an assignment.
    pub(super) fn hold(&mut self, context: &WorkloadContext, partitions: &[i32]) {
        let Self { group, generation, .. } = *self;
        self.claims.retain(|claim| partitions.contains(&claim.partition));
        for &partition in partitions {
            if self.claims.iter().all(|claim| claim.partition != partition) {
                let (member, since) = (self.id.clone(), context.stamp());
                let claim = Claim { group, partition, member, generation, since };
                context.history.lock().kafka.claims.push(claim.clone());
                self.claims.push(claim);
            }
        }
    }

    /// Reads and commits the offsets of its partitions. Returns whether it stays for another turn.
    pub(super) async fn take_turn(&mut self, link: &mut Link<'_>) -> Result<bool, SessionError> {
        if !self.claims.is_empty() {
            self.resume(link).await?;
            self.commit(link).await?;
        }
        Ok(match &mut self.stay {
            Stay::UntilAlone => self.claims.len() < PARTITIONS as usize,
            Stay::Turns(turns) => {
                *turns = turns.saturating_sub(1);
                *turns > 0
            }
        })
    }

    async fn resume(&self, link: &mut Link<'_>) -> Result<(), SessionError> {
        let asked_at = link.context.stamp();
        let offsets = committed(link, self.group).await?;
        let history = &mut link.context.history.lock().kafka;
        for claim in &self.claims {
            let offset = offsets.get(claim.partition as usize).copied().unwrap_or(-1);
            if let Some(commit) = history.commits.get_mut(offset as usize) {
                commit.known_at.get_or_insert(link.context.stamp());
            }
            history.resumed.push(Resumed { claim: claim.clone(), asked_at, offset });
        }
        Ok(())
    }

    /// Fails unless the coordinator takes the offsets, or refuses them because the member is out of date.
    async fn commit(&self, link: &mut Link<'_>) -> Result<(), SessionError> {
        let context = link.context;
        let first = context.history.lock().kafka.commits.len();
        let partitions = (first..).zip(&self.claims).map(|(number, claim)| {
            let (claim, sent_at) = (claim.clone(), context.stamp());
            let partition_index = claim.partition;
            let commit = Commit { claim, sent_at, known_at: None, is_refused: false };
            context.history.lock().kafka.commits.push(commit);
            offset_commit::OffsetCommitRequestPartition {
                partition_index,
                committed_offset: number as i64,
                ..Default::default()
            }
        });
        let (name, partitions) = (TOPIC.to_owned(), partitions.collect());
        let request = offset_commit::Request {
            group_id: self.group.to_owned(),
            generation_id_or_member_epoch: self.generation,
            member_id: self.id.clone(),
            topics: vec![offset_commit::OffsetCommitRequestTopic {
                name,
                partitions,
                ..Default::default()
            }],
            ..Default::default()
        };
        let results = only(link.call(9, &request).await?.topics)?.partitions;
        for (commit, result) in
            context.history.lock().kafka.commits[first..].iter_mut().zip(results)
        {
            match result.error_code {
                ErrorCode::ILLEGAL_GENERATION
                | ErrorCode::UNKNOWN_MEMBER_ID
                | ErrorCode::REBALANCE_IN_PROGRESS
                | ErrorCode::STALE_MEMBER_EPOCH => commit.is_refused = true,
                code => {
                    ok(code)?;
                    commit.known_at.get_or_insert(context.stamp());
                }
            }
        }
        Ok(())
    }
}
