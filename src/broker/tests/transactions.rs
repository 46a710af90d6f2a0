//! Transactions: isolation of their messages, takeovers of topics and coordinators, late requests.

use std::time::Duration;

use super::cluster::{consumer, producer};
use super::sinks::number_of;
use super::{Cluster, deduplication, in_runtime, options, publish};
use crate::access::Principal;
use crate::broker::transaction::{Participant, TransactionError};
use crate::broker::{
    AckError, AckType, CloseReason, InitialPosition, Publish, PublishError, SubscriptionType,
    TransactionAck,
};
use crate::domain::TransactionId;

const MINUTE: Duration = Duration::from_secs(60);

/// Begins a transaction with messages in topic `t`.
pub(super) async fn begin(cluster: &Cluster) -> TransactionId {
    let id =
        cluster.broker.begin_transaction(0, MINUTE, &Principal::everyone()).await.expect("an id");
    let topic =
        Participant { topic: "persistent://public/default/t".to_owned(), subscription: None };
    cluster.broker.join_transaction(id, vec![topic]).await.expect("added");
    id
}

fn within(id: TransactionId, numbers: std::ops::Range<u64>) -> Vec<Publish> {
    let mut entries = publish(numbers);
    entries.iter_mut().for_each(|entry| entry.attributes.transaction = Some(id));
    entries
}

#[test]
fn messages_come_together_at_the_commit_or_never() {
    in_runtime(|| async {
        let cluster = Cluster::new();
        let topic = cluster.topic("t").await;
        let (producer, receipts) = producer(&topic).await;
        let (reader, sink) = consumer(&topic, options("s", SubscriptionType::Exclusive), 100).await;
        let (committed, aborted) = (begin(&cluster).await, begin(&cluster).await);
        producer.publish(publish(0..1));
        producer.publish(within(committed, 1..2));
        producer.publish(within(aborted, 2..4));
        producer.publish(within(committed, 4..5));
        producer.publish(publish(5..6));
        let stored = receipts.outcomes(6).await;
        assert!(stored.iter().all(|(_, result)| result.is_ok()));
        assert_eq!(sink.numbers(1).await, [0]);
        sink.nothing().await;
        // A subscription that begins now sees the whole transaction.
        let mut late = options("late", SubscriptionType::Shared);
        late.initial_position = InitialPosition::Latest;
        let (_late, late_sink) = consumer(&topic, late, 100).await;
        cluster.broker.end_transaction(committed, true).await.expect("committed");
        assert_eq!(sink.numbers(1).await, [1]);
        sink.nothing().await;
        cluster.broker.end_transaction(aborted, false).await.expect("aborted");
        assert_eq!(sink.numbers(2).await, [4, 5]);
        assert_eq!(late_sink.numbers(3).await, [1, 4, 5]);
        let last = reader.last_message().await.expect("an end");
        assert_eq!(last.position, Some(stored[5].1.clone().expect("stored")));
        let stats = topic.stats().await;
        assert_eq!(stats.subscriptions[1].backlog_entries, 4, "without markers and aborted ones");
    });
}

#[test]
fn a_decision_outlives_the_owners_of_coordinator_and_topic() {
    in_runtime(|| async {
        let first = Cluster::new();
        let topic = first.topic("t").await;
        let (producer, receipts) = producer(&topic).await;
        let (one, two) = (begin(&first).await, begin(&first).await);
        producer.publish(within(one, 0..1));
        producer.publish(within(two, 1..2));
        producer.publish(publish(2..3));
        receipts.outcomes(3).await;
        let second = first.another();
        let (_reader, sink) =
            consumer(&second.topic("t").await, options("s", SubscriptionType::Shared), 100).await;
        sink.nothing().await;
        second.broker.end_transaction(one, true).await.expect("committed");
        assert_eq!(sink.numbers(1).await, [0]);
        // The deposed coordinator can store nothing.
        let late = first.broker.end_transaction(two, true).await;
        assert!(matches!(late, Err(TransactionError::NotReady(_))), "{late:?}");
        second.broker.end_transaction(two, false).await.expect("aborted");
        assert_eq!(sink.numbers(1).await, [2]);
        let third = first.another();
        assert_eq!(third.broker.end_transaction(one, true).await, Ok(()), "asked again");
        let opposite = third.broker.end_transaction(two, true).await;
        assert_eq!(opposite, Err(TransactionError::Decided { commits: false }));
        let (_reader, sink) =
            consumer(&third.topic("t").await, options("u", SubscriptionType::Shared), 100).await;
        assert_eq!(sink.numbers(2).await, [0, 2]);
        sink.nothing().await;
    });
}

#[test]
fn transactions_and_producers_are_restored_from_one_log() {
    in_runtime(|| async {
        let first = Cluster::with(|config| config.defaults.deduplication = true);
        let topic = first.topic("t").await;
        let (own, receipts) = deduplication::join(&topic).await;
        own.publish(deduplication::entries(0..2));
        assert!(receipts.outcomes(2).await.iter().all(|(_, result)| result.is_ok()));
        // Transactions are tracked from here on.
        let (other, receipts) = producer(&topic).await;
        let id = begin(&first).await;
        other.publish(within(id, 2..3));
        receipts.outcomes(1).await[0].1.clone().expect("stored");

        let next = first.another();
        let topic = next.topic("t").await;
        assert_eq!(deduplication::join(&topic).await.0.last_stored(), Some(1));
        let (_reader, sink) =
            consumer(&topic, options("s", SubscriptionType::Exclusive), 100).await;
        assert_eq!(sink.take(2).await.len(), 2);
        sink.nothing().await;
        next.broker.end_transaction(id, true).await.expect("committed");
        assert_eq!(sink.numbers(1).await, [2]);
    });
}

#[test]
fn what_comes_after_the_end_is_refused() {
    in_runtime(|| async {
        let cluster = Cluster::new();
        let topic = cluster.topic("t").await;
        let (producer, receipts) = producer(&topic).await;
        let id = begin(&cluster).await;
        producer.publish(within(id, 0..1));
        receipts.outcomes(1).await[0].1.clone().expect("stored");
        cluster.broker.end_transaction(id, true).await.expect("committed");
        producer.publish(within(id, 1..2));
        producer.publish(publish(2..3));
        let outcomes = receipts.outcomes(2).await;
        assert_eq!(outcomes[0].1, Err(PublishError::TransactionEnded));
        assert!(outcomes[1].1.is_ok());
        let late = cluster.broker.join_transaction(id, Vec::new()).await;
        assert_eq!(late, Err(TransactionError::NotFound(id.number)));
        let unknown = cluster.broker.begin_transaction(1000, MINUTE, &Principal::everyone()).await;
        assert!(matches!(unknown, Err(TransactionError::Invalid(_))), "{unknown:?}");
    });
}

#[test]
fn acknowledgements_count_at_the_commit_and_are_undone_by_an_abort() {
    in_runtime(|| async {
        let first = Cluster::new();
        let topic = first.topic("t").await;
        let (producer, receipts) = producer(&topic).await;
        producer.publish(publish(0..4));
        receipts.outcomes(4).await;
        for kind in
            [SubscriptionType::Shared, SubscriptionType::Exclusive, SubscriptionType::KeyShared]
        {
            let name = format!("{kind:?}");
            let (one, sink) = consumer(&topic, options(&name, kind), 100).await;
            let taken: Vec<_> = sink.take(4).await.iter().map(|one| one.position).collect();
            let (kept, undone) = (begin(&first).await, begin(&first).await);
            let subscription = Participant {
                topic: "persistent://public/default/t".to_owned(),
                subscription: Some(name.clone()),
            };
            let ack = |position| TransactionAck { position, left: Vec::new(), batch_size: 0 };
            for (id, place) in [(kept, 0), (undone, 1), (undone, 2)] {
                first.broker.join_transaction(id, vec![subscription.clone()]).await.expect("added");
                let acked =
                    one.acknowledge_in(id, AckType::Individual, vec![ack(taken[place])]).await;
                assert_eq!(acked.expect("an answer"), Ok(()));
            }
            let twice = one.acknowledge_in(kept, AckType::Individual, vec![ack(taken[1])]).await;
            assert!(matches!(twice.expect("an answer"), Err(AckError::Conflict(_))));
            one.redeliver(None, None);
            assert_eq!(sink.numbers(1).await, [3], "the others are held back");
            first.broker.end_transaction(undone, false).await.expect("aborted");
            let mut again = sink.take(2).await;
            if kind == SubscriptionType::Exclusive {
                // It goes back to the first of them, to keep the order.
                again.extend(sink.take(1).await);
            }
            assert_eq!(again[..2].iter().map(number_of).collect::<Vec<_>>(), [1, 2]);
            first.broker.end_transaction(kept, true).await.expect("committed");
            one.redeliver(None, None);
            assert_eq!(sink.numbers(3).await, [1, 2, 3]);
            let stats = topic.stats().await;
            let own = stats.subscriptions.iter().find(|one| one.name == name);
            assert_eq!(own.map(|one| one.backlog_entries), Some(3));
            one.close().await;
        }
    });
}

#[test]
fn acknowledgements_in_a_transaction_survive_a_takeover() {
    in_runtime(|| async {
        let first = Cluster::new();
        let topic = first.topic("t").await;
        let (producer, receipts) = producer(&topic).await;
        producer.publish(publish(0..2));
        receipts.outcomes(2).await;
        let (one, sink) = consumer(&topic, options("s", SubscriptionType::Shared), 100).await;
        let taken = sink.take(2).await;
        let id = begin(&first).await;
        let subscription = Participant {
            topic: "persistent://public/default/t".to_owned(),
            subscription: Some("s".to_owned()),
        };
        first.broker.join_transaction(id, vec![subscription]).await.expect("added");
        let ack = TransactionAck { position: taken[0].position, left: Vec::new(), batch_size: 0 };
        let acked = one.acknowledge_in(id, AckType::Individual, vec![ack]).await;
        assert_eq!(acked.expect("an answer"), Ok(()));
        let second = first.another();
        let (_reader, sink) =
            consumer(&second.topic("t").await, options("s", SubscriptionType::Shared), 100).await;
        assert_eq!(sink.numbers(1).await, [1]);
        sink.nothing().await;
        second.broker.end_transaction(id, false).await.expect("aborted");
        assert_eq!(sink.numbers(1).await, [0]);
    });
}

/// The next consumer is of another type, and does not read in order.
#[test]
fn an_abort_returns_everything_up_to_a_message() {
    in_runtime(|| async {
        let cluster = Cluster::new();
        let topic = cluster.topic("t").await;
        let (producer, receipts) = producer(&topic).await;
        producer.publish(publish(0..4));
        receipts.outcomes(4).await;
        let (one, sink) = consumer(&topic, options("s", SubscriptionType::Exclusive), 100).await;
        let taken = sink.take(4).await;
        let id = begin(&cluster).await;
        let subscription = Participant {
            topic: "persistent://public/default/t".to_owned(),
            subscription: Some("s".to_owned()),
        };
        cluster.broker.join_transaction(id, vec![subscription]).await.expect("added");
        let ack = TransactionAck { position: taken[2].position, left: Vec::new(), batch_size: 0 };
        let acked = one.acknowledge_in(id, AckType::Cumulative, vec![ack]).await;
        assert_eq!(acked.expect("an answer"), Ok(()));
        one.close().await;
        let (_two, sink) = consumer(&topic, options("s", SubscriptionType::Shared), 100).await;
        assert_eq!(sink.numbers(1).await, [3]);
        cluster.broker.end_transaction(id, false).await.expect("aborted");
        assert_eq!(sink.closed().await, CloseReason::TopicMoved);
        let (_three, sink) = consumer(&topic, options("s", SubscriptionType::Shared), 100).await;
        assert_eq!(sink.numbers(4).await, [0, 1, 2, 3]);
    });
}
