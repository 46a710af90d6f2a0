//! ShareFetch: acknowledges records, and locks further ones as soon as there are any.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};

use super::fetch::{WAIT_MAX, affordable, size};
use crate::access::Operation;
use crate::broker::share::Appetite;
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::{PartitionKey, TopicKey};
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::refusal::{Node, Refusal};
use crate::frontend::kafka::share_session::{CLOSES, OPENS, ShareSession};
use crate::frontend::kafka::sharing::AckBatch;
use crate::kafka_protocol::ErrorCode;
use crate::kafka_protocol::messages::share_fetch::*;

/// Partitions of a session; with more it is refused.
const PARTITIONS_MAX: usize = 10_000;
/// Records of a response, apart from the rest of a batch.
const RECORDS_MAX: i32 = 10_000;
/// Subscriptions that one request joins at the same time.
const JOINS_MAX: usize = 32;
/// The mode in which `max_records` is a strict limit (KIP-1206).
const RECORD_LIMIT: i8 = 1;

/// The parts of a response.
#[derive(Default)]
struct Results {
    partitions: BTreeMap<PartitionKey, PartitionData>,
    leaders: BTreeSet<Node>,
    /// It has records or an error.
    is_urgent: bool,
}

impl Results {
    fn of(&mut self, key: &PartitionKey) -> &mut PartitionData {
        let empty = PartitionData { partition_index: key.index, ..PartitionData::default() };
        self.partitions.entry(key.clone()).or_insert(empty)
    }

    fn refuse(&mut self, key: &PartitionKey, refusal: Refusal) {
        self.of(key).current_leader = hint(&refusal, &mut self.leaders);
        (self.of(key).error_code, self.of(key).error_message) = (refusal.code, refusal.message);
        self.is_urgent = true;
    }
}

pub(super) fn acks_of(topics: Vec<FetchTopic>) -> BTreeMap<PartitionKey, Vec<AckBatch>> {
    let mut acks = BTreeMap::<_, Vec<_>>::new();
    for FetchTopic { topic_id, partitions } in topics {
        let topic = TopicKey::new("", topic_id);
        for FetchPartition { partition_index, acknowledgement_batches } in partitions {
            let batches = acknowledgement_batches.into_iter();
            let batches = batches.map(|it| (it.first_offset, it.last_offset, it.acknowledge_types));
            acks.entry(topic.partition(partition_index)).or_default().extend(batches);
        }
    }
    acks
}

/// Returns the leader that a refusal names, and adds it to `leaders`.
pub(super) fn hint(refusal: &Refusal, leaders: &mut BTreeSet<Node>) -> LeaderIdAndEpoch {
    let Some((node, leader_epoch)) = &refusal.leader else { return LeaderIdAndEpoch::default() };
    leaders.insert(node.clone());
    LeaderIdAndEpoch { leader_id: node.id, leader_epoch: *leader_epoch }
}

pub(super) fn endpoints(leaders: BTreeSet<Node>) -> Vec<NodeEndpoint> {
    let endpoint = |Node { id, host, port }| NodeEndpoint { node_id: id, host, port, rack: None };
    leaders.into_iter().map(endpoint).collect()
}

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let refused = |error_code| Response { error_code, ..Response::default() };
    fetch(call, request).await.unwrap_or_else(refused)
}

async fn fetch(call: &Call, mut request: Request) -> Result<Response, ErrorCode> {
    let (epoch, mut acks) = (request.share_session_epoch, acks_of(take(&mut request.topics)));
    let (group, member) = (request.group_id.take(), request.member_id.take());
    let mut session = call.take_share_session(group, member, epoch).await?;
    session.wanted.extend(acks.keys().cloned());
    for ForgottenTopic { topic_id, partitions } in &request.forgotten_topics_data {
        for index in partitions {
            session.wanted.remove(&TopicKey::new("", *topic_id).partition(*index));
        }
    }
    let mut results = Results::default();
    acks.retain(|key, batches| {
        results.of(key);
        !batches.is_empty()
    });
    let partitions = session.wanted.len().max(session.leases.len());
    if partitions > PARTITIONS_MAX || (epoch == OPENS && !acks.is_empty()) {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    for (key, outcome) in call.acknowledge(&session, acks).await {
        results.of(&key).acknowledge_error_code = outcome.code;
    }
    let acquisition_lock_timeout_ms = session.configs.lock_time().as_millis() as i32;
    if epoch != CLOSES {
        if request.max_records > 0 && request.max_bytes > 0 {
            Box::pin(lease(call, &mut session, &mut results)).await;
            session.served = Box::pin(gather(call, &request, &session, &mut results)).await;
        }
        *call.share_session.lock() = session;
    }
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for (key, data) in results.partitions {
        topics.entry(key.topic.id).or_default().push(data);
    }
    let topic = |(topic_id, partitions)| ShareFetchableTopicResponse { topic_id, partitions };
    let responses = topics.into_iter().map(topic).collect();
    let node_endpoints = endpoints(results.leaders);
    Ok(Response { acquisition_lock_timeout_ms, responses, node_endpoints, ..Response::default() })
}

/// Gives the session a lease on each of its partitions that is served here and that it may read.
async fn lease(call: &Call, session: &mut ShareSession, results: &mut Results) {
    let keys: Vec<_> = session.wanted.iter().map(|key| (key.clone(), -1)).collect();
    let partitions = Lookups::new(call, Operation::Read).partitions(&keys).await;
    let mut missing = Vec::new();
    for ((key, _), partition) in keys.into_iter().zip(partitions) {
        match partition {
            Ok(_) if session.leases.contains_key(&key) => {}
            Ok(partition) => missing.push((key, partition)),
            Err(refusal) => {
                session.leases.remove(&key);
                results.refuse(&key, refusal);
            }
        }
    }
    for some in missing.chunks(JOINS_MAX) {
        let mut leasing = Vec::new();
        for (_, partition) in some {
            let name = call.subscription_of(&session.group, partition.topic.name());
            let subscription = (name, session.configs.initial_position());
            let holder = (call.open.number(), call.facts.lock().clone());
            leasing.push(call.queues.lease(&call.runtime, partition.clone(), subscription, holder));
        }
        for ((key, _), lease) in some.iter().zip(join_all(leasing).await) {
            match lease {
                Ok(lease) => drop(session.leases.insert(key.clone(), lease)),
                Err(error) => results.refuse(key, error.into()),
            }
        }
    }
}

/// Waits for records and locks them. Returns the last partition that had some.
async fn gather(
    call: &Call,
    request: &Request,
    session: &ShareSession,
    results: &mut Results,
) -> Option<PartitionKey> {
    let (clock, mut served) = (&call.runtime.clock, session.served.as_ref());
    let wait = Duration::from_millis(request.max_wait_ms.try_into().unwrap_or(0));
    let mut deadline = clock.sleep(wait.min(WAIT_MAX));
    let mut leases: Vec<_> = session.leases.iter().collect();
    leases.retain(|(key, _)| session.wanted.contains(*key));
    let behind = leases.partition_point(|(key, _)| Some(*key) <= served);
    leases.rotate_left(behind);
    let records = request.max_records.min(RECORDS_MAX) as u64;
    loop {
        let mut appetite = Appetite {
            records,
            bytes: size(request.max_bytes).min(affordable(call)),
            is_strict: request.share_acquire_mode == RECORD_LIMIT,
            until: clock.now() + session.configs.lock_time(),
            deliveries_max: session.configs.deliveries_max(),
        };
        for &(key, lease) in &leases {
            let is_ready = lease.ready(records).now_or_never() == Some(true);
            if !is_ready || appetite.records == 0 || appetite.bytes == 0 {
                continue;
            }
            match lease.acquire(&mut appetite).await {
                Ok((acquired, _)) if acquired.records.is_empty() => {}
                Ok((acquired, batches)) => {
                    let ranges = acquired.records.into_iter();
                    let ranges = ranges.map(|(offsets, delivery_count)| AcquiredRecords {
                        first_offset: offsets.start as i64,
                        last_offset: offsets.end as i64 - 1,
                        delivery_count,
                    });
                    let data = results.of(key);
                    (data.acquired_records, data.records) = (ranges.collect(), batches);
                    (served, results.is_urgent) = (Some(key), true);
                }
                Err(error) => {
                    results.refuse(key, Refusal::new(ErrorCode::NOT_LEADER_OR_FOLLOWER, error));
                }
            }
        }
        let mut ready: FuturesUnordered<_> =
            leases.iter().map(|(_, it)| it.ready(records)).collect();
        let goes_on = !results.is_urgent
            && tokio::select! {
                biased;
                () = &mut deadline => false,
                () = call.ended() => false,
                is_open = ready.next() => is_open == Some(true),
            };
        if !goes_on {
            return served.cloned();
        }
    }
}
