//! Fetch sessions (KIP-227): a request names only the partitions that have changed, and a response only
//! those with news. A connection has at most one, which ends with it. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::domain::TOPIC_NAME_BYTES_MAX;
use crate::kafka_protocol::messages::fetch::{FetchPartition, PartitionData, Request};
use crate::kafka_protocol::{ErrorCode, Uuid};

/// Partitions of a session, and the length of their topics' names. Other fetches get no session.
const PARTITIONS_MAX: usize = 10_000;
const NAME_BYTES_MAX: usize = 256;

/// A topic as a request names it: by its id if that is not 0, or else by its name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TopicKey {
    pub(super) id: Uuid,
    pub(super) name: Arc<str>,
}

impl TopicKey {
    pub(super) fn new(name: &str, id: Uuid) -> Self {
        // A name is compared for each of its partitions. One that is cut here is still too long to be valid.
        let name =
            (TOPIC_NAME_BYTES_MAX + 1..name.len()).find_map(|end| name.get(..end)).unwrap_or(name);
        Self { id, name: name.into() }
    }

    pub(super) fn named(name: &str) -> Self {
        Self::new(name, Uuid(0))
    }

    pub(super) fn partition(&self, index: i32) -> PartitionKey {
        PartitionKey { topic: self.clone(), index }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PartitionKey {
    pub(super) topic: TopicKey,
    pub(super) index: i32,
}

#[derive(Default)]
struct Member {
    wanted: FetchPartition,
    /// Partitions are read in this order. One that returns records goes last, so that none starves.
    turn: u64,
    /// The bounds of the log that the client knows.
    told: Option<[i64; 3]>,
}

#[derive(Default)]
pub(super) struct FetchSession {
    /// 0 while there is no session.
    pub(super) id: i32,
    next_epoch: i32,
    /// Its requests name topics by their ids.
    uses_ids: bool,
    members: BTreeMap<PartitionKey, Member>,
    turns: u64,
}

impl FetchSession {
    /// Returns the partitions that a request stands for. A new session gets `fresh_id`, which is positive.
    pub(super) fn begin(
        &mut self,
        request: &Request,
        uses_ids: bool,
        fresh_id: impl FnOnce() -> i32,
    ) -> Result<Vec<(PartitionKey, FetchPartition)>, ErrorCode> {
        match request.session_epoch {
            ..0 => *self = Self::default(),
            0 => *self = Self { id: fresh_id(), ..Self::default() },
            _ if self.id == 0 || self.id != request.session_id => {
                return Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
            }
            epoch if epoch != self.next_epoch => {
                return Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
            }
            // A response has either names or ids.
            _ if self.uses_ids != uses_ids => return Err(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR),
            _ => {}
        }
        self.uses_ids = uses_ids;
        self.next_epoch = self.next_epoch.checked_add(1).unwrap_or(1);
        for topic in &request.topics {
            let key = TopicKey::new(&topic.topic, topic.topic_id);
            for wanted in &topic.partitions {
                self.turns += 1;
                let fresh = Member { turn: self.turns, ..Member::default() };
                let member = self.members.entry(key.partition(wanted.partition)).or_insert(fresh);
                member.wanted = wanted.clone();
            }
        }
        for topic in &request.forgotten_topics_data {
            let key = TopicKey::new(&topic.topic, topic.topic_id);
            for index in &topic.partitions {
                self.members.remove(&key.partition(*index));
            }
        }
        let mut members: Vec<_> = self.members.iter().collect();
        members.sort_by_key(|(_, member)| member.turn);
        let all =
            members.iter().map(|&(key, member)| (key.clone(), member.wanted.clone())).collect();
        let has_long_name = request.topics.iter().any(|one| one.topic.len() > NAME_BYTES_MAX);
        if self.id == 0 || self.members.len() > PARTITIONS_MAX || has_long_name {
            *self = Self::default();
        }
        Ok(all)
    }

    /// Returns whether the response must contain the result for a partition.
    pub(super) fn is_news(&mut self, key: &PartitionKey, data: &PartitionData) -> bool {
        let Some(member) = self.members.get_mut(key) else { return true };
        let has_records = data.records.as_ref().is_some_and(|records| !records.is_empty());
        if has_records {
            self.turns += 1;
            member.turn = self.turns;
        }
        let bounds = [data.log_start_offset, data.last_stable_offset, data.high_watermark];
        let bounds = (data.error_code == ErrorCode::NONE).then_some(bounds);
        std::mem::replace(&mut member.told, bounds) != bounds || bounds.is_none() || has_records
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka_protocol::messages::fetch::FetchTopic;

    #[test]
    fn a_session_remembers_its_partitions_and_lets_them_take_turns() {
        let partitions = [0, 1].map(|partition| FetchPartition { partition, ..Default::default() });
        let topics = vec![FetchTopic { partitions: partitions.to_vec(), ..Default::default() }];
        let mut session = FetchSession::default();
        let first = Request { session_epoch: 0, topics, ..Request::default() };
        let all = session.begin(&first, false, || 9).unwrap();
        let empty = PartitionData::default();
        let full = PartitionData { records: Some("batch".into()), ..empty.clone() };
        assert!(session.is_news(&all[0].0, &full) && session.is_news(&all[1].0, &empty));
        assert!(!session.is_news(&all[1].0, &empty));

        let mut next = |session_id, session_epoch| {
            session.begin(&Request { session_id, session_epoch, ..Request::default() }, false, || 0)
        };
        assert_eq!(next(8, 1), Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
        assert_eq!(next(9, 2), Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH));
        assert_eq!(next(9, 1), Ok(vec![all[1].clone(), all[0].clone()]));
        let by_id = Request { session_id: 9, session_epoch: 2, ..Request::default() };
        assert_eq!(session.begin(&by_id, true, || 0), Err(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR));
    }
}
