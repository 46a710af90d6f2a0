//! A member of a group whose coordinator assigns the partitions (KIP-848).

use super::link::{Link, TOPIC, ok, only, pause};
use super::offsets::{Member, Stay};
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::consumer_group_heartbeat::{Request, TopicPartitions};
use crate::kafka_protocol::messages::incremental_alter_configs as configs;
use crate::simulator::workloads::{SessionError, WorkloadContext};

pub(super) const GROUP: &str = "reconciled";

/// Lets sessions end within the time of a fault.
pub(super) async fn shorten_sessions(context: &WorkloadContext) -> Result<(), SessionError> {
    const GROUPS: i8 = 32;
    let (name, value) = ("consumer.session.timeout.ms".to_owned(), Some("6000".to_owned()));
    let resources = vec![configs::AlterConfigsResource {
        resource_type: GROUPS,
        resource_name: GROUP.to_owned(),
        configs: vec![configs::AlterableConfig { name, value, config_operation: 0 }],
    }];
    let request = configs::Request { resources, validate_only: false };
    ok(only(Link::to_any(context).await?.call(1, &request).await?.responses)?.error_code)
}

/// Joins the group and stays a member, over any number of connections.
pub(super) async fn take_part(context: &WorkloadContext, stay: Stay) -> Result<(), SessionError> {
    let mut member = Member::new(GROUP, stay);
    member.id = format!("member-{}", context.history.lock().new_producer());
    let mut request = Request {
        group_id: GROUP.to_owned(),
        member_id: member.id.clone(),
        rebalance_timeout_ms: 2000,
        subscribed_topic_names: Some(vec![TOPIC.to_owned()]),
        topic_partitions: Some(Vec::new()),
        ..Request::default()
    };
    while let Err(error) = use_connection(context, &mut member, &mut request).await {
        context.ended("reconciled member", Err(error));
        pause(context, 600).await;
    }
    Ok(())
}

/// Sends heartbeats. `request` is the next one.
async fn use_connection(
    context: &WorkloadContext,
    member: &mut Member,
    request: &mut Request,
) -> Result<(), SessionError> {
    let mut link = Link::to_group(context, GROUP).await?;
    while member.take_turn(&mut link).await? {
        let response = link.call(1, &*request).await?;
        let (epoch, assigned) = match response.error_code {
            ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_MEMBER_EPOCH => (0, Some(Vec::new())),
            code => {
                ok(code)?;
                (response.member_epoch, response.assignment.map(|all| all.topic_partitions))
            }
        };
        (member.generation, request.member_epoch) = (epoch, epoch);
        if let Some(topics) = assigned {
            // A real client commits before it gives partitions up.
            let kept = topics.first().map_or(&[][..], |topic| &topic.partitions);
            if epoch > 0 && member.claims.iter().any(|claim| !kept.contains(&claim.partition)) {
                pause(context, 1000).await;
                member.take_turn(&mut link).await?;
            }
            member.hold(context, kept);
            let owned = topics
                .into_iter()
                .map(|one| TopicPartitions { topic_id: one.topic_id, partitions: one.partitions });
            request.topic_partitions = Some(owned.collect());
        }
        // A member that stalls goes on with partitions that it has lost.
        pause(context, if context.runtime.random.chance(0.05) { 6000 } else { 1000 }).await;
    }
    member.claims.clear();
    link.call(1, &Request { member_epoch: -1, ..request.clone() }).await.map(drop)
}
