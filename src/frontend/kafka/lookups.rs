//! Finds the topics, partitions and leaders that one request names. Each is read from metadata at most once.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;

use super::connection::Call;
use super::fetch_session::{PartitionKey, TopicKey};
use super::refusal::{Node, Refusal};
use super::rights::Object;
use crate::access::Operation;
use crate::broker::Bundle;
use crate::broker::kafka::{KafkaTopic, Partition};
use crate::domain::TopicName;
use crate::kafka_protocol::{ErrorCode, Uuid};

/// Topic ids whose names are remembered, and partitions of a connection. At the limit all are forgotten.
const NAMES_MAX: usize = 200_000;
const PARTITIONS_MAX: usize = 20_000;
/// Topics, leaders or partitions that one request reads or loads at the same time.
const LOADS_MAX: usize = 32;
/// Partitions of a request after which other tasks get a turn.
const KEYS_PER_TURN: usize = 1024;
/// Searches for unknown topic ids in one request. Further ids count as unknown, and clients ask again.
const SEARCHES_MAX: u32 = 4;

pub(super) struct Lookups<'a> {
    call: &'a Call,
    /// The operation that the request performs on each topic.
    operation: Operation,
    topics: BTreeMap<TopicKey, Result<KafkaTopic, Refusal>>,
    leaders: BTreeMap<Bundle, Option<(Node, i32)>>,
    searches: u32,
}

impl<'a> Lookups<'a> {
    pub(super) const fn new(call: &'a Call, operation: Operation) -> Self {
        Self { call, operation, topics: BTreeMap::new(), leaders: BTreeMap::new(), searches: 0 }
    }

    fn authorize(&self, name: &TopicName) -> Result<(), Refusal> {
        self.call.check(self.operation, Object::Topic(name))
    }

    /// Returns the topics in the port's namespace on which the client has the right.
    pub(super) async fn all(&self) -> Result<Vec<KafkaTopic>, Refusal> {
        let mut all = self.call.broker.kafka_topics(&self.call.namespace).await?;
        all.retain(|topic| self.call.permits(self.operation, Object::Topic(&topic.name)));
        Ok(all)
    }

    /// Returns a topic that exists and on which the client has the right.
    pub(super) async fn topic(&mut self, key: &TopicKey) -> Result<KafkaTopic, Refusal> {
        if let Some(known) = self.topics.get(key) {
            return known.clone();
        }
        let mut found = Box::pin(self.read_topic(key)).await;
        if key.id != Uuid(0) {
            let is_gone = match &found {
                Ok(topic) => topic.id != key.id,
                Err(refusal) => refusal.code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            };
            if is_gone {
                found = Err(ErrorCode::UNKNOWN_TOPIC_ID.into());
            }
        }
        self.topics.insert(key.clone(), found.clone());
        found
    }

    async fn read_topic(&mut self, key: &TopicKey) -> Result<KafkaTopic, Refusal> {
        let name = match key.id {
            Uuid(0) => self.call.topic_name(&key.name)?,
            id => self.name_of(id).await?,
        };
        self.authorize(&name)?;
        let topic = self.call.broker.kafka_topic(&name).await?;
        self.remember(&topic);
        Ok(topic)
    }

    async fn name_of(&mut self, id: Uuid) -> Result<TopicName, Refusal> {
        let mut name = self.call.names.lock().get(&id).cloned();
        if name.is_none() && self.searches < SEARCHES_MAX {
            self.searches += 1;
            let topics = self.call.broker.kafka_topics_near(id).await?;
            topics.iter().for_each(|topic| self.remember(topic));
            name = topics.into_iter().find(|topic| topic.id == id).map(|topic| topic.name);
        }
        Ok(name.ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?)
    }

    fn remember(&self, topic: &KafkaTopic) {
        let mut names = self.call.names.lock();
        if names.len() >= NAMES_MAX {
            names.clear();
        }
        names.entry(topic.id).or_insert_with(|| topic.name.clone());
    }

    /// Returns the name of the topic that stores a partition.
    pub(super) async fn partition_name(
        &mut self,
        key: &PartitionKey,
    ) -> Result<TopicName, Refusal> {
        let name = self.topic(&key.topic).await?.partition(key.index);
        Ok(name.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?)
    }

    /// Reads named topics concurrently, so that [`Self::topic`] knows them.
    pub(super) async fn read_topics(&mut self, names: &[&str]) {
        let call = self.call;
        let permitted = names.iter().filter_map(|text| {
            let name = call.topic_name(text).ok()?;
            call.permits(self.operation, Object::Topic(&name))
                .then(|| (TopicKey::named(text), name))
        });
        let permitted: Vec<_> = permitted.collect::<BTreeMap<_, _>>().into_iter().collect();
        for group in permitted.chunks(LOADS_MAX) {
            let reading = join_all(group.iter().map(|(_, name)| call.broker.kafka_topic(name)));
            for ((key, _), found) in group.iter().zip(reading.await) {
                let found = found.inspect(|topic| self.remember(topic)).map_err(Refusal::from);
                self.topics.insert(key.clone(), found);
            }
        }
    }

    /// Finds the leaders of all partitions of these topics concurrently, so that [`Self::leader`] knows them.
    pub(super) async fn find_leaders(&mut self, topics: &[&KafkaTopic]) {
        let (call, mut bundles) = (self.call, BTreeSet::new());
        for topic in topics {
            for name in (0..).map_while(|index| topic.partition(index)) {
                let Ok(bundle) = call.broker.bundle_of(&name).await else { break };
                bundles.insert(bundle);
            }
        }
        for group in Vec::from_iter(bundles).chunks(LOADS_MAX) {
            let leaders = join_all(group.iter().map(|bundle| leader_of(call, bundle))).await;
            self.leaders.extend(group.iter().cloned().zip(leaders));
        }
    }

    /// Returns the leader of a partition and its epoch, if there is one at the moment.
    pub(super) async fn leader(&mut self, partition: &TopicName) -> Option<(Node, i32)> {
        let bundle = self.call.broker.bundle_of(partition).await.ok()?;
        if let Some(known) = self.leaders.get(&bundle) {
            return known.clone();
        }
        let leader = leader_of(self.call, &bundle).await;
        self.leaders.insert(bundle, leader.clone());
        leader
    }

    /// Returns partitions that this broker serves. Each key comes with the leader epoch that the client
    /// expects, or -1.
    pub(super) async fn partitions(
        &mut self,
        keys: &[(PartitionKey, i32)],
    ) -> Vec<Result<Partition, Refusal>> {
        let call = self.call;
        let (mut found, mut missing) = (Vec::with_capacity(keys.len()), Vec::new());
        for (place, (key, _)) in keys.iter().enumerate() {
            if place % KEYS_PER_TURN == KEYS_PER_TURN - 1 {
                tokio::task::yield_now().await;
            }
            let known = call.partitions.lock().get(key).cloned();
            if let Some(known) = known
                && known.is_current(&call.broker).await
            {
                found.push(self.authorize(known.topic.name()).map(|()| known));
                continue;
            }
            call.partitions.lock().remove(key);
            let name = self.partition_name(key).await;
            found.push(Err(name.clone().err().unwrap_or_default().at(place)));
            missing.extend(name.map(|name| (place, name)));
        }
        for group in missing.chunks(LOADS_MAX) {
            let loading = join_all(group.iter().map(|(_, name)| call.broker.partition(name)));
            for ((place, name), loaded) in group.iter().zip(loading.await) {
                found[*place] = match loaded {
                    Ok(partition) => Ok(self.keep(&keys[*place].0, partition)),
                    Err(error) => Err(self.with_leader(error.into(), name).await.at(*place)),
                };
            }
        }
        for (found, (_, expected)) in found.iter_mut().zip(keys) {
            let Ok(partition) = found else { continue };
            if *expected > partition.leader_epoch {
                *found = Err(ErrorCode::UNKNOWN_LEADER_EPOCH.into());
            } else if (0..partition.leader_epoch).contains(expected) {
                let fenced = ErrorCode::FENCED_LEADER_EPOCH.into();
                *found = Err(self.with_leader(fenced, partition.topic.name()).await);
            }
        }
        found
    }

    fn keep(&self, key: &PartitionKey, partition: Partition) -> Partition {
        let mut known = self.call.partitions.lock();
        if known.len() >= PARTITIONS_MAX {
            known.clear();
        }
        known.insert(key.clone(), partition.clone());
        partition
    }

    async fn with_leader(&mut self, mut refusal: Refusal, partition: &TopicName) -> Refusal {
        if let ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::FENCED_LEADER_EPOCH = refusal.code {
            refusal.leader = self.leader(partition).await;
        }
        refusal
    }
}

async fn leader_of(call: &Call, bundle: &Bundle) -> Option<(Node, i32)> {
    let leader = Box::pin(call.broker.leader(bundle)).await.ok()?;
    Some((call.node(leader.node_id, &leader.addresses)?, leader.epoch))
}
