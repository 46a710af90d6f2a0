//! Common steps of the requests about the records and offsets of share groups.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;

use super::connection::Call;
use super::fetch_session::{PartitionKey, TopicKey};
use super::lookups::Lookups;
use super::refusal::Refusal;
use super::rights::Object;
use super::share_session::ShareSession;
use crate::access::Operation;
use crate::broker::group::GroupHandle;
use crate::broker::kafka::KafkaTopic;
use crate::broker::share::{ShareProgress, ShareRequest, Verdict};
use crate::domain::{Instant, TopicName};
use crate::kafka_protocol::{ErrorCode, Uuid};

/// The interval at which a session reads the configs of its group again.
const CONFIGS_INTERVAL: Duration = Duration::from_secs(10);

/// The first and last offset of acknowledged records, with one type for all or one for each.
pub(super) type AckBatch = (i64, i64, Vec<i8>);

fn verdicts(batches: &[AckBatch], until: Instant) -> Option<Vec<(Range<u64>, Verdict)>> {
    let (mut all, mut next) = (Vec::new(), 0);
    for (first, last, types) in batches {
        next = u64::try_from(*first).ok().filter(|first| *first >= next)?;
        let count = u64::try_from(*last).ok()?.checked_sub(next)? + 1;
        if types.len() != 1 && types.len() as u64 != count {
            return None;
        }
        for same in types.chunk_by(i8::eq) {
            let verdict = match same[0] {
                0 | 1 | 3 => Verdict::Finish,
                2 => Verdict::Release,
                4 => Verdict::Renew(until),
                _ => return None,
            };
            let end = next + if types.len() == 1 { count } else { same.len() as u64 };
            all.push((next..end, verdict));
            next = end;
        }
    }
    Some(all)
}

impl Call {
    /// Returns the subscription of a group in a topic. Outside the group's namespace it has the long name, so
    /// the right to a group is none to another namespace's subscriptions.
    pub(super) fn subscription_of(&self, group: &str, topic: &TopicName) -> String {
        let (namespace, name) = self.place_of(group);
        if namespace == *topic.namespace() {
            name.to_owned()
        } else {
            format!("{namespace}/{name}")
        }
    }

    /// Takes the connection's session for a request, which puts it back unless it closes it.
    pub(super) async fn take_share_session(
        &self,
        group: Option<String>,
        member: Option<String>,
        epoch: i32,
    ) -> Result<ShareSession, ErrorCode> {
        let names = group.zip(member).filter(|(one, other)| !one.is_empty() && !other.is_empty());
        let (group, member) = names.ok_or(ErrorCode::INVALID_REQUEST)?;
        self.check(Operation::Read, Object::Group(&group)).map_err(|refusal| refusal.code)?;
        self.share_session.lock().advance(group, member, epoch)?;
        let mut session = std::mem::take(&mut *self.share_session.lock());
        let now = self.runtime.clock.now();
        if session.configured_at.is_none_or(|at| now.since(at) >= CONFIGS_INTERVAL) {
            match self.broker.group_configs(&session.group).await {
                Ok(configs) => session.configs = configs,
                Err(_) if session.configured_at.is_some() => {}
                Err(_) => return Err(ErrorCode::SHARE_SESSION_NOT_FOUND),
            }
            session.configured_at = Some(now);
        }
        Ok(session)
    }

    /// Acknowledges records. Returns the outcome of each partition when they are on disk.
    pub(super) async fn acknowledge(
        &self,
        session: &ShareSession,
        acks: BTreeMap<PartitionKey, Vec<AckBatch>>,
    ) -> Vec<(PartitionKey, Refusal)> {
        let keys: Vec<_> = acks.keys().map(|key| (key.clone(), -1)).collect();
        let partitions = Box::pin(Lookups::new(self, Operation::Read).partitions(&keys)).await;
        let until = self.runtime.clock.now() + session.configs.lock_time();
        let mut judging = Vec::new();
        for ((key, batches), partition) in acks.iter().zip(partitions) {
            judging.push(async move {
                if partition.map(|_| batches.is_empty())? {
                    return Ok(());
                }
                let verdicts = verdicts(batches, until).ok_or(ErrorCode::INVALID_REQUEST)?;
                let lease = session.leases.get(key).ok_or(ErrorCode::INVALID_RECORD_STATE)?;
                lease.judge(&verdicts).await.map_err(Refusal::from)
            });
        }
        let outcomes = join_all(judging).await.into_iter().map(|it| it.err().unwrap_or_default());
        acks.into_keys().zip(outcomes).collect()
    }

    /// Carries out a request about the subscription of a group in one partition.
    pub(super) async fn ask_share(
        &self,
        group: &str,
        topic: &Result<KafkaTopic, ErrorCode>,
        index: i32,
        request: ShareRequest,
    ) -> Result<ShareProgress, ErrorCode> {
        let name = topic.as_ref().map_err(|code| *code)?.partition(index);
        let name = name.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        self.broker.ask_share(&name, self.subscription_of(group, &name), request).await
    }

    /// Deletes the subscriptions of a share group in a topic, and returns the topic's id.
    pub(super) async fn unshare(
        &self,
        group: &GroupHandle,
        topic: &str,
    ) -> Result<Uuid, ErrorCode> {
        let found = Lookups::new(self, Operation::Read).group_topic(&TopicKey::named(topic)).await;
        let count = match &found {
            Ok(found) => found.partitions as i32,
            Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => 0,
            Err(code) => return Err(*code),
        };
        for index in 0..count {
            self.ask_share(&group.name, &found, index, ShareRequest::Delete).await?;
        }
        group.prove(|group| group.unshare_topic(topic)).await?;
        found.map(|found| found.id)
    }
}
