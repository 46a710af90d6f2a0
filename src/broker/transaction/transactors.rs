//! Requests of Kafka's transactional producers. The hash of a transactional id chooses its coordinator.

use std::sync::Arc;
use std::time::Duration;

use super::coordinator::Coordinator;
use super::coordinators;
use super::identities::{Enlistment, Transactor};
use super::machine::TransactionView;
use super::record::Identity;
use crate::broker::error::BrokerError;
use crate::broker::ownership::Lookup;
use crate::broker::peer_call::PeerCall;
use crate::broker::service::Broker;
use crate::domain::{TopicName, TransactionId};
use crate::kafka_protocol::{ErrorCode, ProducerEpoch};

fn unavailable(error: BrokerError) -> ErrorCode {
    match error {
        // Transactions are switched off, and clients must not retry.
        BrokerError::NotAllowed(_) => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
    }
}

impl Broker {
    /// Returns a producer id. It is random, so it needs no coordination and survives a restore of metadata.
    pub fn new_producer_id(&self) -> i64 {
        (self.runtime().random.next() >> 2) as i64
    }

    async fn coordinator_topics(&self) -> Result<(TopicName, u32), ErrorCode> {
        let count = self.coordinators.count.get_or_try_init(|| self.coordinator_count()).await;
        let topic = coordinators::topic().ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        Ok((topic, *count.map_err(unavailable)?))
    }

    /// Returns the topic whose broker coordinates a transactional id.
    pub async fn topic_of_transactional_id(&self, id: &str) -> Result<TopicName, ErrorCode> {
        let (topic, count) = self.coordinator_topics().await?;
        Ok(topic.with_partition(crc32c::crc32c(id.as_bytes()) % count))
    }

    async fn coordinator_of(&self, topic: &TopicName) -> Result<Arc<Coordinator>, ErrorCode> {
        let number = topic.partition().unwrap_or_default();
        self.coordinator(number.into()).await.map_err(|_| ErrorCode::NOT_COORDINATOR)
    }

    async fn coordinator_for(&self, id: &str) -> Result<Arc<Coordinator>, ErrorCode> {
        self.coordinator_of(&self.topic_of_transactional_id(id).await?).await
    }

    /// Fails unless this broker coordinates a transactional id.
    pub async fn check_coordinates(&self, id: &str) -> Result<(), ErrorCode> {
        self.coordinator_for(id).await.map(drop)
    }

    /// Fences the producers of a transactional id that this broker coordinates, and returns the next one.
    pub async fn init_transactor(
        &self,
        sender: &Transactor,
        timeout: Duration,
    ) -> Result<ProducerEpoch, ErrorCode> {
        let coordinator = self.coordinator_for(&sender.transactional_id).await?;
        let id = self.new_producer_id();
        coordinator.prove(|machine, at| machine.init_producer(sender, timeout, id, at)).await
    }

    /// Returns the open transaction of a producer, wherever it is coordinated.
    pub async fn enlist(&self, request: Enlistment) -> Result<TransactionId, ErrorCode> {
        let topic = self.topic_of_transactional_id(&request.sender.transactional_id).await?;
        match self.locate(&topic, false).await.map_err(unavailable)? {
            Lookup::Local => self.enlist_here(&request).await,
            Lookup::Remote(peer) | Lookup::Redirect(peer) => {
                self.call_peer(peer, &PeerCall::Enlist(request)).await.map_err(unavailable)?
            }
        }
    }

    /// Returns the open transaction of a producer that this broker coordinates.
    pub async fn enlist_here(&self, request: &Enlistment) -> Result<TransactionId, ErrorCode> {
        let coordinator = self.coordinator_for(&request.sender.transactional_id).await?;
        let number = coordinator.prove(|machine, at| machine.enlist(request, at)).await?;
        Ok(TransactionId::new(coordinator.number, number))
    }

    /// Ends the transaction of a producer, and returns the producer for the next one. `raises` gives it a
    /// new epoch.
    pub async fn end_transaction_of(
        &self,
        sender: &Transactor,
        commits: bool,
        raises: bool,
    ) -> Result<ProducerEpoch, ErrorCode> {
        let coordinator = self.coordinator_for(&sender.transactional_id).await?;
        let ending = coordinator.prove(|own, at| own.end_of_producer(sender, commits, raises, at));
        let (next, ended) = ending.await?;
        if let Some(number) = ended {
            coordinator.await_settled(number).await;
        }
        Ok(next)
    }

    /// Returns the transactional ids that this broker coordinates, with their open transactions.
    pub async fn transactional_ids(
        &self,
    ) -> Result<Vec<(Identity, Option<TransactionView>)>, ErrorCode> {
        let (topic, count) = self.coordinator_topics().await?;
        let mut all = Vec::new();
        for topic in (0..count).map(|number| topic.with_partition(number)) {
            if self.locate(&topic, false).await.map_err(unavailable)? == Lookup::Local {
                let coordinator = self.coordinator_of(&topic).await?;
                all.extend(coordinator.prove(|machine, _| Ok(machine.transactional_ids())).await?);
            }
        }
        Ok(all)
    }
}
