//! Finds and keeps the coordinators of groups. The hash of a group's name chooses its coordinator.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::coordinator::{Coordinator, GroupHandle};
use super::record::Offset;
use super::state::Sender;
use crate::broker::error::BrokerError;
use crate::broker::ownership::Lookup;
use crate::broker::service::Broker;
use crate::broker::transaction::{Enlistment, Participant, Transactor, groups_topic};
use crate::domain::{TopicName, TransactionId};
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::list_groups::ListedGroup;

/// The interval at which old offsets and those of deleted topics are removed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(600);
const UNAVAILABLE: ErrorCode = ErrorCode::COORDINATOR_NOT_AVAILABLE;

impl Broker {
    /// Returns the topic whose broker coordinates a group. The first call in a cluster creates the
    /// coordinators.
    pub async fn topic_of_group(&self, name: &str) -> Result<TopicName, ErrorCode> {
        if name.len() > self.config.name_bytes_max {
            return Err(ErrorCode::INVALID_GROUP_ID);
        }
        let topic = groups_topic().ok_or(UNAVAILABLE)?;
        let creating = || Box::pin(self.create_internal(&topic, self.config.group_coordinators));
        let count = self.groups.count.get_or_try_init(creating).await.map_err(|_| UNAVAILABLE)?;
        Ok(topic.with_partition(crc32c::crc32c(name.as_bytes()) % count))
    }

    /// Returns the topics of all coordinators; none before the first group.
    pub(super) async fn topics_of_groups(&self) -> Result<Vec<TopicName>, BrokerError> {
        let Some(topic) = groups_topic() else { return Ok(Vec::new()) };
        let count = match self.groups.count.get() {
            Some(count) => *count,
            None => self.partitions.count(&topic).await?.unwrap_or(0),
        };
        Ok((0..count).map(|number| topic.with_partition(number)).collect())
    }

    /// Returns the coordinator with this topic if this broker should run it.
    pub(super) async fn group_coordinator(
        &self,
        topic: &TopicName,
    ) -> Result<Arc<Coordinator>, BrokerError> {
        let door = self.groups.doors.door(topic.partition().unwrap_or_default().into());
        let mut door = door.lock().await;
        if let Some(open) = door.upgrade() {
            if !open.progress.has_ended() {
                return Ok(open);
            }
            open.progress.close().await;
        }
        let topic = Box::pin(self.load_topic(topic, true)).await?;
        let open = Box::pin(Coordinator::open(self.runtime(), topic)).await?;
        *door = Arc::downgrade(&open);
        Ok(open)
    }

    /// Returns a group that this broker coordinates.
    pub async fn group(&self, name: &str) -> Result<GroupHandle, ErrorCode> {
        let coordinator = self.group_coordinator(&self.topic_of_group(name).await?).await;
        let coordinator = coordinator.map_err(|_| ErrorCode::NOT_COORDINATOR)?;
        Ok(GroupHandle { coordinator, name: name.to_owned() })
    }

    /// Returns the groups that this broker coordinates.
    pub async fn list_groups(&self) -> Result<Vec<ListedGroup>, ErrorCode> {
        let mut all = Vec::new();
        for topic in self.topics_of_groups().await.map_err(|_| UNAVAILABLE)? {
            if self.locate(&topic, false).await.map_err(|_| UNAVAILABLE)? == Lookup::Local {
                let coordinator = self.group_coordinator(&topic).await.map_err(|_| UNAVAILABLE)?;
                let ((), appended) = coordinator.ask(true, |machine, _| {
                    all.extend(machine.groups.iter().map(|(name, group)| group.listed(name)));
                });
                coordinator.stored(appended).await.map_err(|_| UNAVAILABLE)?;
            }
        }
        Ok(all)
    }

    /// Tells a group that a client has closed a connection.
    pub fn disconnect_group(&self, name: &str, connection: u64) {
        for coordinator in self.groups.doors.open() {
            coordinator.ask(false, |own, at| own.step(name, at, |one| one.disconnect(connection)));
        }
    }

    /// Returns a group as a participant of transactions.
    pub async fn group_participant(&self, name: &str) -> Result<Participant, ErrorCode> {
        let topic = self.topic_of_group(name).await?.to_string();
        Ok(Participant { topic, subscription: Some(name.to_owned()) })
    }

    /// Commits offsets with the open transaction of a producer. With `adds`, the group is added to that.
    pub async fn commit_in_transaction(
        &self,
        GroupHandle { coordinator, name }: &GroupHandle,
        (producer, adds): (Transactor, bool),
        sender: Sender<'_>,
        offsets: Vec<Offset>,
    ) -> Result<(), ErrorCode> {
        let participants = vec![self.group_participant(name).await?];
        let (ends, _) = coordinator.ask(false, |machine, _| machine.ends);
        let id = self.enlist(Enlistment { sender: producer, participants, adds }).await;
        let id = id.map_err(|code| match code {
            // These are about the other coordinator.
            ErrorCode::NOT_COORDINATOR | UNAVAILABLE | ErrorCode::CONCURRENT_TRANSACTIONS => {
                ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            }
            code => code,
        })?;
        let (answer, appended) = coordinator.ask(true, |machine, at| {
            // The retry asks the other coordinator, which knows whether the producer is fenced.
            machine.check_open(id, ends).map_err(|_| ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)?;
            machine.step(name, at, |group| group.commit(sender, offsets, Some(id)))
        });
        coordinator.stored(appended).await.and(answer)
    }

    /// Ends a transaction in a group whose coordinator has this topic, durably and idempotently.
    pub(in crate::broker) async fn end_in_group(
        &self,
        topic: &TopicName,
        name: &str,
        id: TransactionId,
        commits: bool,
    ) -> Result<(), BrokerError> {
        if !self.topics_of_groups().await?.contains(topic) {
            return Ok(());
        }
        let coordinator = self.group_coordinator(topic).await?;
        let ((), appended) =
            coordinator.ask(true, |machine, at| machine.end_transaction(name, id, commits, at));
        coordinator.stored(appended).await.map_err(|_| BrokerError::NotServed(topic.clone()))
    }

    /// Asks about the transactions for which offsets wait, because a transaction coordinator that has moved
    /// runs only when somebody asks for it. Sweeps the groups when that is due.
    pub(in crate::broker) async fn keep_groups(&self) {
        for coordinator in self.groups.doors.open() {
            let mut open = Vec::new();
            coordinator.ask(false, |machine, _| {
                for (name, group) in &machine.groups {
                    open.extend(group.transactions().into_iter().map(|id| (name.clone(), id)));
                }
            });
            for (name, id) in open {
                let (topic, subscription) = (coordinator.topic.clone(), Some(name.clone()));
                if self.is_unknown_transaction(Participant { topic, subscription }, id).await {
                    coordinator.ask(false, |own, at| own.end_transaction(&name, id, false, at));
                }
            }
            let now = self.runtime().clock.now();
            if now.since(*coordinator.swept_at.lock()) >= SWEEP_INTERVAL {
                *coordinator.swept_at.lock() = now;
                self.sweep_groups(&coordinator).await;
            }
        }
    }

    async fn sweep_groups(&self, coordinator: &Coordinator) {
        let (mut names, mut topics, mut deleted) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
        coordinator.ask(false, |machine, _| {
            names.extend(machine.groups.keys().cloned());
            topics.extend(machine.groups.values().flat_map(|group| group.offset_topics()));
        });
        for (id, name) in topics {
            let Ok(name) = TopicName::parse(&name) else { continue };
            match self.kafka_topic(&name).await {
                Ok(topic) if topic.id == id => {}
                Ok(_) | Err(BrokerError::TopicNotFound(_) | BrokerError::NamespaceNotFound(_)) => {
                    deleted.insert(id);
                }
                Err(_) => break,
            }
        }
        coordinator.ask(false, |machine, at| {
            names.iter().for_each(|name| machine.step(name, at, |group| group.sweep(&deleted)));
        });
    }
}
