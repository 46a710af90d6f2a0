//! Sequences of requests that real clients send rarely, or not on demand.

use std::time::Duration;

use bytes::BytesMut;

use super::tests::Port;
use super::*;
use crate::broker::BrokerConfig;
use crate::kafka_protocol::sample::Sample;
use crate::kafka_protocol::{Batch, BatchHeader, ErrorCode, ProducerEpoch, Record};
use crate::ledger::Quorum;

/// A superuser's connection to a broker with the topic `x`, which has one partition.
struct Client {
    call: Call,
    writers: Writers,
}

impl Client {
    async fn new(change: fn(&mut BrokerConfig)) -> Self {
        let mut config = BrokerConfig::with_quorum(Quorum::new(1, 1, 1).unwrap());
        change(&mut config);
        let mut call = Port::with(config).await.call_of("superuser").await;
        call.header.version = 12;
        let name = call.topic_name("x").unwrap();
        call.broker.create_kafka_topic(&name, 1, &Default::default()).await.unwrap();
        Self { call, writers: Writers::default() }
    }

    /// Sends one request with a batch for each header, and returns their errors and offsets.
    async fn write(&mut self, headers: &[BatchHeader]) -> Vec<(ErrorCode, i64)> {
        let mut request = messages::produce::Request::sample("x");
        let batches = headers.iter().map(|header| {
            let mut set = BytesMut::new();
            Batch::of_records(*header, &[Record::default()]).unwrap().put(0, -1, &mut set);
            messages::produce::PartitionProduceData { index: 0, records: Some(set.freeze()) }
        });
        request.topic_data[0].partition_data = batches.collect();
        let appended = produce::append(&self.call, request, &mut self.writers).await;
        let answers = appended.response(&self.call).await.responses.remove(0).partition_responses;
        answers.into_iter().map(|one| (one.error_code, one.base_offset)).collect()
    }
}

const RETRY: (ErrorCode, i64) = (ErrorCode::NOT_ENOUGH_REPLICAS, -1);

const fn stored(offset: i64) -> (ErrorCode, i64) {
    (ErrorCode::NONE, offset)
}

#[tokio::test]
async fn no_batch_is_stored_before_a_first_one_that_failed() {
    let mut client = Client::new(|config| config.topic_pending_max = 1).await;
    let (plain, producer) = (BatchHeader::default(), ProducerEpoch::given(1, 0));
    let [first, second] =
        [0, 1].map(|base_sequence| BatchHeader { producer, base_sequence, ..plain });
    assert_eq!(client.write(&[plain, first]).await, [stored(0), RETRY]);
    assert_eq!(client.write(&[second]).await, [RETRY]);
    assert_eq!(client.write(&[first]).await, [stored(1)]);
    assert_eq!(client.write(&[second]).await, [stored(2)]);
}

#[tokio::test]
async fn the_coordinator_judges_a_batch_behind_the_end_of_its_transaction() {
    for (raises, judged) in [(true, (ErrorCode::INVALID_PRODUCER_EPOCH, -1)), (false, stored(2))] {
        let mut client = Client::new(|_| {}).await;
        let (broker, mut sender) =
            (client.call.broker.clone(), client.call.transactor("x", -1, -1).unwrap());
        sender.producer = broker.init_transactor(&sender, Duration::from_secs(600)).await.unwrap();
        let producer = Some(sender.producer);
        let first = BatchHeader { producer, is_transactional: true, ..BatchHeader::default() };
        assert_eq!(client.write(&[first]).await, [stored(0)]);
        broker.end_transaction_of(&sender, false, raises).await.unwrap();
        let second = BatchHeader { base_sequence: 1, ..first };
        assert_eq!(client.write(&[second]).await, [RETRY]);
        assert_eq!(client.write(&[second]).await, [judged]);
    }
}

#[tokio::test]
async fn clients_bring_back_no_partition_of_a_topic_that_is_being_deleted() {
    let Client { call, .. } = Client::new(|_| {}).await;
    let (broker, name) = (&call.broker, call.topic_name("wide").unwrap());
    broker.create_kafka_topic(&name, 8, &Default::default()).await.unwrap();
    let (topic, first) = (broker.kafka_topic(&name).await.unwrap(), name.with_partition(0));
    let old = broker.partition(&first).await.unwrap();
    let using = async {
        loop {
            assert!(!old.is_closed() || broker.partition(&first).await.is_err());
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        biased;
        deleted = broker.delete_everywhere(&topic) => deleted.unwrap(),
        () = using => {}
    }
    assert_eq!(broker.topics(name.namespace()).await.unwrap().len(), 1);

    broker.create_kafka_topic(&name, 8, &Default::default()).await.unwrap();
    assert!(broker.delete_everywhere(&topic).await.is_err(), "a late request deletes a new topic");
}

#[tokio::test]
async fn the_refusal_of_an_empty_name_has_that_name() {
    let Client { call, .. } = Client::new(|_| {}).await;
    let topic = metadata::handle(&call, Sample::sample("")).await.topics.remove(0);
    assert_eq!(
        (topic.error_code, topic.name.as_deref()),
        (ErrorCode::INVALID_TOPIC_EXCEPTION, Some(""))
    );
}
