//! A member of a group with the classic protocol. An assignment has one byte for each partition.

use bytes::Bytes;

use super::link::{Link, ok, pause};
use super::offsets::{Member, Stay};
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::{heartbeat, join_group, leave_group, sync_group};
use crate::simulator::kafka_history::PARTITIONS;
use crate::simulator::workloads::{SessionError, WorkloadContext};

pub(super) const GROUP: &str = "classic";

/// Joins the group and stays a member, over any number of connections.
pub(super) async fn take_part(context: &WorkloadContext, stay: Stay) -> Result<(), SessionError> {
    let mut member = Member::new(GROUP, stay);
    while let Err(error) = use_connection(context, &mut member).await {
        context.ended("classic member", Err(error));
        pause(context, 600).await;
    }
    Ok(())
}

async fn use_connection(
    context: &WorkloadContext,
    member: &mut Member,
) -> Result<(), SessionError> {
    let (mut link, group_id) = (Link::to_group(context, GROUP).await?, GROUP.to_owned());
    while member.take_turn(&mut link).await? {
        let request = heartbeat::Request {
            group_id: group_id.clone(),
            generation_id: member.generation,
            member_id: member.id.clone(),
            group_instance_id: None,
        };
        let code = match member.generation {
            -1 => join(&mut link, member).await?,
            _ => link.call(4, &request).await?.error_code,
        };
        match code {
            ErrorCode::UNKNOWN_MEMBER_ID => member.id.clear(),
            ErrorCode::REBALANCE_IN_PROGRESS
            | ErrorCode::ILLEGAL_GENERATION
            | ErrorCode::MEMBER_ID_REQUIRED => {}
            code => {
                ok(code)?;
                // A member that stalls goes on with partitions that it has lost.
                pause(context, if context.runtime.random.chance(0.05) { 6000 } else { 1000 }).await;
                continue;
            }
        }
        member.generation = -1;
        member.claims.clear();
    }
    let request =
        leave_group::Request { group_id, member_id: member.id.clone(), members: Vec::new() };
    link.call(2, &request).await.map(drop)
}

/// Takes part in a rebalance.
async fn join(link: &mut Link<'_>, member: &mut Member) -> Result<ErrorCode, SessionError> {
    let protocol =
        join_group::JoinGroupRequestProtocol { name: "bytes".to_owned(), metadata: Bytes::new() };
    let request = join_group::Request {
        group_id: GROUP.to_owned(),
        session_timeout_ms: 6000,
        rebalance_timeout_ms: 2000,
        member_id: member.id.clone(),
        protocol_type: "workload".to_owned(),
        protocols: vec![protocol],
        ..Default::default()
    };
    let joined = link.call(9, &request).await?;
    if let ErrorCode::NONE | ErrorCode::MEMBER_ID_REQUIRED = joined.error_code {
        member.id = joined.member_id;
    }
    if joined.error_code != ErrorCode::NONE {
        return Ok(joined.error_code);
    }
    // Two assignments for one generation are likely to differ.
    let (count, shift) = (joined.members.len(), link.context.runtime.random.below(6) as usize);
    let assignments = joined.members.into_iter().enumerate().map(|(place, one)| {
        let own = (0..PARTITIONS as u8)
            .filter(|partition| (usize::from(*partition) + shift) % count == place);
        sync_group::SyncGroupRequestAssignment {
            member_id: one.member_id,
            assignment: own.collect(),
        }
    });
    let request = sync_group::Request {
        group_id: GROUP.to_owned(),
        generation_id: joined.generation_id,
        member_id: member.id.clone(),
        assignments: assignments.collect(),
        ..Default::default()
    };
    let synced = link.call(4, &request).await?;
    if synced.error_code == ErrorCode::NONE {
        member.generation = joined.generation_id;
        member.hold(link.context, &Vec::from_iter(synced.assignment.into_iter().map(i32::from)));
    }
    Ok(synced.error_code)
}
