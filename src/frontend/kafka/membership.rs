//! Common steps of the requests about groups.
//!
//! Members hear of a rebalance only through their heartbeats. So one that has nothing to tell is held until
//! there is news or another request, if the client is known to go on meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::connection::{Attention, Call, Connection};
use super::fetch_session::TopicKey;
use super::lookups::Lookups;
use super::pattern;
use super::rights::Object;
use crate::access::Operation;
use crate::broker::group::{
    Beat, BeatAnswer, Client, Group, GroupHandle, Interest, Sender, Slot, TopicShape,
};
use crate::broker::kafka::KafkaTopic;
use crate::kafka_protocol::ErrorCode;

/// Groups that learn of the end of one connection. The members of further ones just time out.
const GROUPS_MAX: usize = 16;
/// Topics that a member names; more are refused.
const NAMES_MAX: usize = 10_000;
/// The time for which members share one list of topics, and for which a heartbeat waits for metadata.
const LIST_AGE: Duration = Duration::from_secs(2);
const LOOKUP_LIMIT: Duration = Duration::from_secs(5);
/// The intervals of heartbeats that the coordinator chooses, in milliseconds.
const SHORT_INTERVAL: i32 = 150;
const LONG_INTERVAL: i32 = 1000;
/// The time for which such a heartbeat is held. Meanwhile the member cannot change its subscription.
const HOLD_TIME: Duration = Duration::from_millis(750);
/// Both for Java's client, which spins while an answer is later than the interval. It begins a changed
/// interval anew, so it always gets the same.
const STEADY_INTERVAL: i32 = 300;
const STEADY_HOLD_TIME: Duration = Duration::from_millis(240);

/// The reaction of a client to a held heartbeat.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Patience {
    /// It stops fetching (sarama, KafkaJS), or it is not known.
    None,
    /// If the coordinator chooses the interval, it waits no longer than that.
    WithinInterval,
    Full,
}

/// Returns the code for a topic that could not be looked up.
pub(super) fn at_coordinator(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::NOT_LEADER_OR_FOLLOWER => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode::INVALID_TOPIC_EXCEPTION => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        code => code,
    }
}

/// Returns names without repetitions, which would multiply the size of a response.
pub(super) fn distinct(mut names: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    names
}

impl Lookups<'_> {
    /// Returns a topic, or the error that a coordinator gives for it.
    pub(super) async fn group_topic(&mut self, key: &TopicKey) -> Result<KafkaTopic, ErrorCode> {
        self.topic(key).await.map_err(|refusal| at_coordinator(refusal.code))
    }
}

impl Connection {
    pub(super) fn patience(&self) -> Patience {
        match self.facts.lock().client_version.split(' ').next().unwrap_or_default() {
            "apache-kafka-java" | "kgo" | "kafka-python" => Patience::Full,
            name if name == "librdkafka" || name.starts_with("confluent-kafka-") => {
                Patience::WithinInterval
            }
            _ => Patience::None,
        }
    }

    /// Tells the client's groups that it has closed the connection.
    pub(super) fn leave_groups(&self) {
        // Other clients send their heartbeats irregularly.
        if self.patience() != Patience::None && !self.open.stop().signal().is_triggered() {
            let groups = std::mem::take(&mut *self.groups.lock());
            groups.keys().for_each(|name| self.broker.disconnect_group(name, self.open.number()));
        }
    }
}

impl Call {
    /// Returns a group that this broker coordinates and on which the client has the right.
    pub(super) async fn group(
        &self,
        operation: Operation,
        name: &str,
    ) -> Result<GroupHandle, ErrorCode> {
        self.check(operation, Object::Group(name)).map_err(|refusal| refusal.code)?;
        self.broker.group(name).await
    }

    /// Returns the group of a member's request.
    pub(super) async fn own_group(&self, name: &str) -> Result<GroupHandle, ErrorCode> {
        if name.is_empty() {
            return Err(ErrorCode::INVALID_GROUP_ID);
        }
        let group = self.group(Operation::Read, name).await?;
        let mut groups = self.groups.lock();
        if groups.len() < GROUPS_MAX {
            groups.entry(name.to_owned()).or_default();
        }
        Ok(group)
    }

    pub(super) fn client(&self) -> Client {
        let (host, _) = self.open.address().rsplit_once(':').unwrap_or_default();
        let (id, connection) = (self.header.client_id.clone(), self.open.number());
        Client { id, host: format!("/{host}"), connection }
    }

    pub(super) fn new_member_id(&self, instance: Option<&str>) -> String {
        let (name, random) = (instance.unwrap_or(&self.header.client_id), &self.runtime.random);
        format!("{name:.200}-{:016x}{:016x}", random.next(), random.next())
    }

    /// Looks up the topics that a member wants, with its own rights. A list of this `age` is good enough
    /// for its pattern.
    pub(super) async fn resolve(
        &self,
        interest: Interest,
        age: Duration,
    ) -> Result<Interest, ErrorCode> {
        if interest.names.len() > NAMES_MAX {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        let (mut found, mut lookups) = (BTreeMap::new(), Lookups::new(self, Operation::Describe));
        let mut add = |name, topic: KafkaTopic| {
            let end = Slot::new(topic.id, topic.partitions as i32);
            found.insert(topic.id, TopicShape { name, end });
        };
        if !interest.pattern.is_empty() {
            let pattern = pattern::compile(&interest.pattern)?;
            let (asked_at, mut listed) = (self.runtime.clock.now(), self.listed.lock().await);
            if listed.as_ref().is_none_or(|(at, _)| *at + age <= asked_at) {
                let now = self.runtime.clock.now();
                let all = Box::pin(self.broker.kafka_topics(&self.namespace)).await;
                *listed = Some((now, all.map_err(|_| ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)?));
            }
            for topic in listed.iter().flat_map(|(_, all)| all) {
                let name = &topic.name;
                if pattern.is_match(name.local())
                    && self.permits(Operation::Describe, Object::Topic(name))
                {
                    add(name.local().to_owned(), topic.clone());
                }
            }
        }
        for name in &interest.names {
            match lookups.group_topic(&TopicKey::named(name)).await {
                Ok(topic) => add(name.clone(), topic),
                Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {}
                Err(code) => return Err(code),
            }
        }
        Ok(Interest { topics: found.into_values().collect(), ..interest })
    }

    /// Looks up the topics of a member again if that is due. They stay as they are if that takes long.
    pub(super) async fn refresh(&self, group: &GroupHandle, member: &str) -> Option<Interest> {
        let stale = group.peek(|group| group.stale_interest(member))?;
        let resolving = Box::pin(self.resolve(stale, LIST_AGE));
        self.runtime.clock.timeout(LOOKUP_LIMIT, resolving).await.ok()?.ok()
    }

    /// Holds a heartbeat for a while. Fails if the connection ends.
    pub(super) async fn hold(
        &self,
        group: &GroupHandle,
        member: &str,
        time: Duration,
    ) -> Result<(), ErrorCode> {
        let is_needed = |own: &mut Attention| (own.has_next || own.has_ended).then_some(());
        let given_up = Box::pin(async {
            let _ = self.runtime.clock.timeout(time, self.attention.wait_until(is_needed)).await;
        });
        let begin = |group: &mut Group, ticket| {
            group.await_news(member, ticket);
            Ok(())
        };
        // Whatever ends the wait, the group is asked again.
        let _ = group.wait(&begin, given_up).await;
        (!self.attention.get().has_ended).then_some(()).ok_or(ErrorCode::NOT_COORDINATOR)
    }

    /// Handles a heartbeat to a group in which the coordinator assigns, with the member's new topics and
    /// pattern. Returns the answer and the interval of the next heartbeat.
    pub(super) async fn beat(
        &self,
        name: &str,
        sender: Sender<'_>,
        (names, pattern): (Option<Vec<String>>, Option<String>),
        mut beat: Beat,
    ) -> Result<(BeatAnswer, i32), ErrorCode> {
        let subscribes = names.is_some() || pattern.is_some();
        if name.is_empty() || sender.member.is_empty() || (sender.epoch == 0 && !subscribes) {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        let group = self.own_group(name).await?;
        let wanted = (subscribes && sender.epoch >= 0).then(|| {
            let known = group.peek(|group| group.interest(sender.member));
            let known = known.filter(|_| sender.epoch > 0);
            let Interest { names: old_names, pattern: old, topics } =
                known.clone().unwrap_or_default();
            let (mut names, pattern) = (names.unwrap_or(old_names), pattern.unwrap_or(old));
            names.sort();
            Some(Interest { names, pattern, topics }).filter(|new| Some(new) != known.as_ref())
        });
        if let Some(wanted) = wanted.flatten() {
            beat.interest = Some(Box::pin(self.resolve(wanted, Duration::ZERO)).await?);
            let configs = self.broker.group_configs(name).await;
            let configs = configs.map_err(|_| ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)?;
            beat.session_millis = Some(configs.session_millis(beat.is_share));
        } else if sender.epoch > 0 {
            beat.interest = self.refresh(&group, sender.member).await;
        }
        beat.client = self.client();
        let patience = if beat.is_share { Patience::None } else { self.patience() };
        // Each assignment costs a member a commit and a poll, so free partitions wait briefly for the rest.
        let gathers = patience == Patience::Full
            && sender.epoch > 0
            && group.peek(|group| group.awaits_more(sender.member));
        if gathers {
            self.hold(&group, sender.member, STEADY_HOLD_TIME).await?;
        }
        let mut answer = group.decide(|group| group.beat(sender, beat)).await?;
        let has_time = self.groups.lock().get(name) == Some(&LONG_INTERVAL);
        let waits = patience == Patience::Full || (patience != Patience::None && has_time);
        if answer.is_idle && waits && !gathers {
            let time = if patience == Patience::Full { STEADY_HOLD_TIME } else { HOLD_TIME };
            self.hold(&group, sender.member, time).await?;
            let again = Beat { client: self.client(), ..Beat::default() };
            answer = group.decide(|group| group.beat(sender, again)).await?;
        }
        let interval = match patience {
            Patience::Full => STEADY_INTERVAL,
            _ if answer.is_waiting => SHORT_INTERVAL,
            _ => LONG_INTERVAL,
        };
        if let Some(told) = self.groups.lock().get_mut(name) {
            *told = interval;
        }
        Ok((answer, interval))
    }
}
