//! Takeovers of group coordinators.

use super::{Cluster, in_runtime};
use crate::broker::group::{GroupHandle, Offset, Sender, Slot};
use crate::domain::{TopicName, TransactionId};
use crate::kafka_protocol::ErrorCode;

async fn commit(group: &GroupHandle, offset: Offset) -> Result<(), ErrorCode> {
    let (sender, within) = (Sender { member: "", instance: None, epoch: -1 }, offset.transaction);
    group.prove(|group| group.commit(sender, vec![offset], within)).await
}

async fn committed(group: &GroupHandle) -> Result<Option<i64>, ErrorCode> {
    group.prove(|group| Ok(group.committed(Slot::default()).map(|one| one.offset))).await
}

#[test]
fn a_deposed_group_coordinator_tells_no_offsets() {
    in_runtime(|| async {
        let first = Cluster::new();
        assert_eq!(first.broker.list_groups().await, Ok(Vec::new()));
        assert!(
            !first.has("/partitioned/persistent://pulsar/system/kafka_group_coordinator").await
        );
        let old = first.broker.group("g").await.unwrap();
        // Enough for a checkpoint.
        for offset in 1..=12 {
            let metadata = "x".repeat(1 << 20);
            commit(&old, Offset { offset, metadata, ..Offset::default() }).await.unwrap();
        }
        let id = TransactionId::new(0, 1);
        let staged = Offset { offset: 13, transaction: Some(id), ..Offset::default() };
        commit(&old, staged).await.unwrap();

        let next = first.another().broker;
        let (new, own) =
            (next.group("g").await.unwrap(), next.group_participant("g").await.unwrap());
        let topic = next.load_topic(&TopicName::parse(&own.topic).unwrap(), false).await.unwrap();
        assert!(topic.log().unwrap().info().first_number > 0);
        assert_eq!(committed(&new).await, Ok(Some(12)));
        next.end_participant(&own, id, true).await.unwrap();
        assert_eq!(committed(&new).await, Ok(Some(13)));
        assert_eq!(committed(&old).await, Err(ErrorCode::NOT_COORDINATOR));
    });
}
