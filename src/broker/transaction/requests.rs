//! Requests about transactions, of clients and of other brokers.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::coordinator::{Coordinator, Participants};
use super::machine::{TransactionError, TransactionView};
use super::peers::{PeerRequest, Peers};
use super::record::Participant;
use super::{coordinators, owner_tag};
use crate::access::Principal;
use crate::broker::error::BrokerError;
use crate::broker::ownership::Lookup;
use crate::broker::service::Broker;
use crate::broker::topic::Topic;
use crate::domain::{FormatLevel, TopicName, TransactionId};
use crate::reached;
use crate::runtime::ShutdownSignal;

/// Interval at which topics with old transactions ask about them.
const DOUBT_INTERVAL: Duration = Duration::from_secs(20);

fn not_ready(error: BrokerError) -> TransactionError {
    match error {
        BrokerError::NotAllowed(reason) => TransactionError::Invalid(reason),
        error => TransactionError::NotReady(error.to_string()),
    }
}

impl Broker {
    /// Sets the way to other brokers. Without it, transactions end only in topics served here.
    pub fn set_peers(&self, peers: Arc<dyn Peers>) {
        // Set once, before the broker joins the cluster.
        let _ = self.coordinators.peers.set(peers);
    }

    /// Returns the number of coordinators, which is fixed at the first use.
    pub(in crate::broker) async fn coordinator_count(&self) -> Result<u32, BrokerError> {
        let off = || BrokerError::NotAllowed("Transactions are not enabled.".to_owned());
        let topic = coordinators::topic().ok_or_else(off)?;
        if let Some(count) = self.partitions.count(&topic).await? {
            return Ok(count);
        }
        let count = self.config.transaction_coordinators;
        // Older formats cannot name the transaction of an entry.
        if count == 0 || self.config.formats.writes < FormatLevel::Three {
            return Err(off());
        }
        self.create_internal(&topic, count).await
    }

    /// Creates the topic of `count` coordinators unless it exists, and returns their number.
    pub(in crate::broker) async fn create_internal(
        &self,
        topic: &TopicName,
        count: u32,
    ) -> Result<u32, BrokerError> {
        match self.ownership.namespaces.create(topic.namespace(), None).await {
            Ok(()) | Err(BrokerError::Exists(_)) => {}
            Err(error) => return Err(error),
        }
        match self.partitions.create(topic, count).await {
            Ok(()) => Ok(count),
            Err(BrokerError::TopicExists(_)) => {
                let gone = || BrokerError::TopicNotFound(topic.clone());
                self.partitions.count(topic).await?.ok_or_else(gone)
            }
            Err(error) => Err(error),
        }
    }

    /// Returns a coordinator if this broker should run it.
    pub(super) async fn coordinator(
        &self,
        number: u64,
    ) -> Result<Arc<Coordinator>, TransactionError> {
        let missing = || TransactionError::Invalid(format!("there is no coordinator {number}"));
        let door = match self.coordinators.doors.known(number) {
            Some(door) => door,
            None if number < u64::from(self.coordinator_count().await.map_err(not_ready)?) => {
                self.coordinators.doors.door(number)
            }
            None => return Err(missing()),
        };
        let mut door = door.lock().await;
        if let Some(open) = door.upgrade() {
            if !open.progress.has_ended() {
                return Ok(open);
            }
            open.progress.close().await;
        }
        let index = u32::try_from(number).map_err(|_| missing())?;
        let name = coordinators::topic().ok_or_else(missing)?.with_partition(index);
        let topic = self.load_topic(&name, true).await.map_err(not_ready)?;
        let participants = Arc::new(self.clone());
        let open = Coordinator::open(self.runtime(), number, topic, participants);
        let open = open.await.map_err(not_ready)?;
        *door = Arc::downgrade(&open);
        Ok(open)
    }

    /// Fails unless this broker runs the coordinator.
    pub async fn connect_coordinator(&self, number: u64) -> Result<(), TransactionError> {
        self.coordinator(number).await.map(drop)
    }

    /// Begins a transaction of a principal.
    pub async fn begin_transaction(
        &self,
        coordinator: u64,
        timeout: Duration,
        principal: &Principal,
    ) -> Result<TransactionId, TransactionError> {
        let owner = self.gate().is_enabled().then(|| principal.role().to_owned());
        self.coordinator(coordinator).await?.begin(timeout, owner, self.config.formats.writes).await
    }

    /// Returns the topic whose broker coordinates a transaction.
    pub fn coordinator_topic(&self, id: TransactionId) -> Option<TopicName> {
        let number = u32::try_from(id.coordinator).ok()?;
        coordinators::topic().map(|topic| topic.with_partition(number))
    }

    /// Returns the state of a transaction that this broker coordinates. `None` if it is settled or was never
    /// begun.
    pub async fn transaction(
        &self,
        id: TransactionId,
    ) -> Result<Option<TransactionView>, TransactionError> {
        Ok(self.coordinator(id.coordinator).await?.view(id.number))
    }

    /// Fails if another role than the principal's began the transaction.
    pub async fn authorize_transaction(
        &self,
        principal: &Principal,
        id: TransactionId,
    ) -> Result<(), TransactionError> {
        if self.gate().is_superuser(principal) {
            return Ok(());
        }
        match self.coordinator(id.coordinator).await?.owner(id.number) {
            Some(owner) if owner != principal.role() => Err(TransactionError::Foreign),
            _ => Ok(()),
        }
    }

    /// Returns whether a principal may publish and acknowledge in a transaction of any coordinator.
    pub fn may_use_transaction(&self, principal: &Principal, id: TransactionId) -> bool {
        self.gate().is_superuser(principal) || owner_tag::admits(id.number, principal.role())
    }

    /// Adds topics and subscriptions to a transaction, before it is used there.
    pub async fn join_transaction(
        &self,
        id: TransactionId,
        participants: Vec<Participant>,
    ) -> Result<(), TransactionError> {
        self.coordinator(id.coordinator).await?.join(id.number, participants).await
    }

    /// Commits or aborts a transaction everywhere.
    pub async fn end_transaction(
        &self,
        id: TransactionId,
        commits: bool,
    ) -> Result<(), TransactionError> {
        self.coordinator(id.coordinator).await?.end(id.number, commits).await
    }

    /// Ends a transaction at a participant that this broker serves. One that was deleted, or can never
    /// hold messages, has nothing to end.
    pub async fn end_participant(
        &self,
        participant: &Participant,
        id: TransactionId,
        commits: bool,
    ) -> Result<(), BrokerError> {
        let Ok(name) = TopicName::parse(&participant.topic) else { return Ok(()) };
        if let Some(group) = &participant.subscription
            && Some(name.partitioned()) == coordinators::groups_topic()
        {
            return Box::pin(self.end_in_group(&name, group, id, commits)).await;
        }
        let ended = match self.topic(&name, false).await {
            Ok(topic) => topic.end_transaction(participant.subscription.clone(), id, commits).await,
            Err(error) => Err(error),
        };
        match ended {
            Err(
                BrokerError::TopicNotFound(_)
                | BrokerError::NamespaceNotFound(_)
                | BrokerError::SubscriptionNotFound(_)
                | BrokerError::NotAllowed(_)
                | BrokerError::Invalid(_),
            ) => Ok(()),
            ended => ended,
        }
    }

    async fn ask_peer(
        &self,
        address: String,
        request: PeerRequest,
    ) -> Result<(), TransactionError> {
        match self.coordinators.peers.get() {
            Some(peers) => peers.ask(address, request).await,
            None => Err(TransactionError::NotReady("other brokers cannot be asked".to_owned())),
        }
    }

    async fn end_anywhere(
        &self,
        participant: Participant,
        id: TransactionId,
        commits: bool,
    ) -> Result<(), BrokerError> {
        let Ok(name) = TopicName::parse(&participant.topic) else { return Ok(()) };
        match self.locate(&name, false).await {
            Ok(Lookup::Local) => self.end_participant(&participant, id, commits).await,
            Ok(Lookup::Remote(broker) | Lookup::Redirect(broker)) => {
                let request = PeerRequest::End { participant, id, commits };
                let answer = self.ask_peer(broker.pulsar, request).await;
                answer.map_err(|error| BrokerError::NotReady(error.to_string()))
            }
            Err(BrokerError::NamespaceNotFound(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Asks about transactions that have been open in a topic for long, until the stop. Their coordinator
    /// may not know that they use the topic: a client must say so first, but need not have done it, and
    /// a message may arrive after the end of its transaction.
    pub(in crate::broker) async fn resolve_transactions(self, stop: ShutdownSignal) {
        loop {
            tokio::select! {
                biased;
                () = stop.triggered() => return,
                () = self.runtime().clock.sleep(DOUBT_INTERVAL) => {}
            }
            if let Some(peers) = self.coordinators.peers.get() {
                peers.rest().await;
            }
            for topic in self.loaded_topics() {
                for (id, subscription) in topic.old_transactions().await {
                    self.resolve(&topic, id, subscription).await;
                }
            }
            Box::pin(self.keep_groups()).await;
        }
    }

    /// Adds a participant to a transaction wherever it is coordinated. Returns true if the transaction is
    /// settled or was never begun.
    pub(in crate::broker) async fn is_unknown_transaction(
        &self,
        participant: Participant,
        id: TransactionId,
    ) -> bool {
        let name = self.coordinator_topic(id);
        let located = match &name {
            Some(name) => self.locate(name, false).await,
            None => Err(BrokerError::Invalid("there is no such coordinator".to_owned())),
        };
        let answer = match located {
            Ok(Lookup::Local) => self.join_transaction(id, vec![participant]).await,
            Ok(Lookup::Remote(broker) | Lookup::Redirect(broker)) => {
                self.ask_peer(broker.pulsar, PeerRequest::Join { participant, id }).await
            }
            // Without the namespace of the coordinators, no transaction has ever begun.
            Err(BrokerError::Invalid(_) | BrokerError::NamespaceNotFound(_)) => {
                Err(TransactionError::NotFound(id.number))
            }
            Err(error) => Err(not_ready(error)),
        };
        matches!(answer, Err(TransactionError::NotFound(_) | TransactionError::Invalid(_)))
    }

    async fn resolve(&self, topic: &Topic, id: TransactionId, subscription: Option<String>) {
        let participant =
            Participant { topic: topic.name().to_string(), subscription: subscription.clone() };
        if self.is_unknown_transaction(participant, id).await {
            reached!("transactions: a topic gives up one that its coordinator does not know");
            tracing::info!(topic = %topic.name(), %id, "an unknown transaction is aborted");
            if let Err(error) = topic.end_transaction(subscription, id, false).await {
                tracing::debug!(topic = %topic.name(), %id, %error, "unknown transaction not aborted; will retry");
            }
        }
    }
}

impl Participants for Broker {
    fn end(
        &self,
        participant: Participant,
        id: TransactionId,
        commits: bool,
    ) -> BoxFuture<'static, Result<(), BrokerError>> {
        let broker = self.clone();
        Box::pin(async move { broker.end_anywhere(participant, id, commits).await })
    }
}
