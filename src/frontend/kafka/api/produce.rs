//! Produce: checks batches and appends them in the order of their requests. Whatever `acks` says, a batch is
//! answered when it is on disk.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::access::Operation;
use crate::broker::kafka::{BatchRules, Partition};
use crate::broker::transaction::{Enlistment, Participant};
use crate::broker::{PublishError, PublishOutcome};
use crate::domain::{Instant, TopicName, TransactionId};
use crate::frontend::kafka::connection::Call;
use crate::frontend::kafka::fetch_session::TopicKey;
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::partition_writer::PartitionWriter;
use crate::frontend::kafka::refusal::{Refusal, fenced_as_epoch};
use crate::kafka_protocol::messages::produce::*;
use crate::kafka_protocol::{Batch, BatchHeader, Compression, ErrorCode, ProducerEpoch};
use crate::runtime::Clock;

/// Partitions that one connection writes to; further ones are refused.
const WRITERS_MAX: usize = 10_000;
/// The shortest wait for an outcome. Clients with `acks=1` expect their time-out to be ignored.
const TIMEOUT_MIN: Duration = Duration::from_secs(5);
/// The memory of a pending partition besides its batch, in bytes.
const PENDING_BYTES: usize = 256;
/// The time for which batches behind a refused one count as sent before the client knew of it. It stands
/// still while a request is appended, because the requests behind that one wait however early they were sent.
const OVERTAKING_TIME: Duration = Duration::from_secs(2);
/// The first versions that may use zstd, and that add a partition to a transaction by writing to it.
const ZSTD_FROM: i16 = 7;
const ADDS_FROM: i16 = 12;

/// A partition: a checksum of its topic, and its index.
type Place = (u32, i32);

/// A batch of an idempotent producer that may not have reached its partition.
struct Doubt {
    batch: BatchHeader,
    since: Instant,
    /// [`Writers::idle`] at that time.
    idle: Duration,
    /// The signal that the partition knows the producer; `None` once the batch has failed.
    known: Option<oneshot::Receiver<()>>,
}

/// The writing side of a connection.
#[derive(Default)]
pub(in crate::frontend::kafka) struct Writers {
    open: BTreeMap<TopicName, PartitionWriter>,
    doubts: BTreeMap<Place, Doubt>,
    /// The total time between requests, and the end of the last request.
    idle: Duration,
    idle_since: Option<Instant>,
}

impl Writers {
    pub(in crate::frontend::kafka) fn forget_closed(&mut self) {
        self.open.retain(|_, writer| writer.is_open());
    }

    fn begin_request(&mut self, now: Instant) {
        self.idle += self.idle_since.map_or(Duration::ZERO, |since| now.since(since));
    }

    fn end_request(&mut self, now: Instant) {
        self.idle_since = Some(now);
    }

    async fn of(
        &mut self,
        call: &Call,
        partition: &Partition,
    ) -> Result<&mut PartitionWriter, Refusal> {
        let name = partition.topic.name();
        if !self.open.get(name).is_some_and(PartitionWriter::is_open) {
            if self.open.remove(name).is_none() && self.open.len() >= WRITERS_MAX {
                let reason = "the connection writes to too many partitions";
                return Err(Refusal::new(ErrorCode::POLICY_VIOLATION, reason));
            }
            // Kafka's producers have no schema.
            let (schemas, rules) = (call.broker.schemas(), call.broker.schema_rules(name));
            Box::pin(schemas.version_for_producer(name, None, rules)).await?;
            let client = call.facts.lock().clone();
            self.open.insert(name.clone(), PartitionWriter::open(&partition.topic, client).await?);
        }
        Ok(self.open.get_mut(name).ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?)
    }

    /// Returns whether a batch follows one that the client will send again. A partition that does not know
    /// the producer yet would store it first, so a producer's second batch waits for the outcome of its first.
    async fn overtakes(&mut self, place: Place, batch: &BatchHeader, clock: &Clock) -> bool {
        let Some(doubt) = self.doubts.get_mut(&place) else { return false };
        let mut follows = doubt.batch.producer == batch.producer
            && doubt.batch.base_sequence < batch.base_sequence;
        if follows && let Some(known) = &mut doubt.known {
            match clock.timeout((doubt.since + TIMEOUT_MIN).since(clock.now()), known).await {
                Ok(Ok(())) => follows = false,
                Ok(Err(_)) => (doubt.idle, doubt.known) = (self.idle, None),
                Err(_) => return true,
            }
        }
        let overtakes = follows && self.idle - doubt.idle < OVERTAKING_TIME;
        if !overtakes {
            self.doubts.remove(&place);
        }
        overtakes
    }

    fn note(
        &mut self,
        place: Place,
        batch: BatchHeader,
        known: Option<oneshot::Receiver<()>>,
        now: Instant,
    ) {
        if self.doubts.len() >= WRITERS_MAX {
            self.doubts.clear();
        }
        let (since, idle) = (now, self.idle);
        let doubt = self.doubts.entry(place).or_insert(Doubt { batch, since, idle, known });
        (doubt.since, doubt.idle) = (since, idle);
    }
}

/// A batch on its way to the disk.
struct Written {
    partition: Partition,
    outcome: oneshot::Receiver<PublishOutcome>,
    log_append_time: Option<i64>,
}

/// A request whose batches are appended or refused.
pub(super) struct Appended {
    /// Without the batches.
    request: Request,
    /// One for each partition of the request.
    results: Vec<Result<Written, Refusal>>,
}

pub(super) async fn append(call: &Call, mut request: Request, writers: &mut Writers) -> Appended {
    let clock = &call.runtime.clock;
    writers.begin_request(clock.now());
    let (mut keys, mut sets) = (Vec::new(), Vec::new());
    for topic in &mut request.topic_data {
        let key = TopicKey::new(&topic.name, topic.topic_id);
        let checksum = crc32c::crc32c(topic.name.as_bytes()) ^ topic.topic_id.0 as u32;
        for data in &mut topic.partition_data {
            keys.push((key.partition(data.index), -1));
            sets.push(((checksum, data.index), data.records.take().unwrap_or_default()));
        }
    }
    let partitions = match request.acks {
        -1..=1 => Lookups::new(call, Operation::Write).partitions(&keys).await,
        _ => vec![Err(ErrorCode::INVALID_REQUIRED_ACKS.into()); keys.len()],
    };
    let id = request.transactional_id.as_deref();
    let mut transaction = Transaction { id, partitions: &partitions, found: None };
    let mut results = Vec::with_capacity(keys.len());
    for (partition, (place, set)) in partitions.iter().zip(sets) {
        let header = BatchHeader::of_set(&set).unwrap_or_default();
        if writers.overtakes(place, &header, clock).await && partition.is_ok() {
            results.push(Err(PublishError::SessionBroken.into()));
            continue;
        }
        let result = match partition {
            Ok(partition) => write(call, partition, (place, set), writers, &mut transaction).await,
            Err(refusal) => Err(refusal.clone()),
        };
        if header.producer.is_some() && result.as_ref().is_err_and(is_transient) {
            writers.note(place, header, None, clock.now());
        }
        results.push(result.map_err(|refusal| refusal.at(results.len())));
        if header.compression != Compression::None {
            // Decompression may have taken long.
            tokio::task::yield_now().await;
        }
    }
    writers.end_request(clock.now());
    Appended { request, results }
}

fn is_transient(refusal: &Refusal) -> bool {
    matches!(
        refusal.code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::NOT_ENOUGH_REPLICAS
            | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            | ErrorCode::UNKNOWN_TOPIC_ID
    )
}

fn check(call: &Call, rules: &BatchRules, set: Bytes) -> Result<Batch, Refusal> {
    let bytes_max = call.config.batch_bytes_max.min(rules.bytes_max);
    if set.len() > bytes_max {
        let reason = format!("the batch has {} bytes, and the limit is {bytes_max}", set.len());
        return Err(Refusal::new(ErrorCode::MESSAGE_TOO_LARGE, reason));
    }
    let batch = rules.apply(set, call.runtime.clock.wall())?;
    if batch.header.compression == Compression::Zstd && call.version() < ZSTD_FROM {
        return Err(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE.into());
    }
    Ok(batch)
}

async fn write(
    call: &Call,
    partition: &Partition,
    (place, set): (Place, Bytes),
    writers: &mut Writers,
    transaction: &mut Transaction<'_>,
) -> Result<Written, Refusal> {
    let writer = writers.of(call, partition).await?;
    writer.rules.refresh(&call.broker, partition.topic.name());
    let batch = check(call, &writer.rules, set)?;
    let header = batch.header;
    let id = match (header.producer.filter(|_| header.is_transactional), writer.transaction()) {
        (None, _) => None,
        (Some(producer), Some((known, id))) if producer == known => Some(id),
        (Some(producer), _) => {
            let id = Box::pin(transaction.of(call, producer)).await?;
            // Older producers keep their epoch, so their coordinator is asked each time.
            writer.set_transaction((call.version() >= ADDS_FROM).then_some((producer, id)));
            Some(id)
        }
    };
    let log_append_time = header.has_append_time.then_some(header.max_timestamp);
    let (outcome, known) = writer.write(&batch, id);
    if known.is_some() {
        writers.note(place, header, known, call.runtime.clock.now());
    }
    Ok(Written { partition: partition.clone(), outcome, log_append_time })
}

/// The transaction of a request. Its coordinator is asked once for all partitions.
struct Transaction<'a> {
    id: Option<&'a str>,
    partitions: &'a [Result<Partition, Refusal>],
    found: Option<(ProducerEpoch, Result<TransactionId, ErrorCode>)>,
}

impl Transaction<'_> {
    async fn of(
        &mut self,
        call: &Call,
        producer: ProducerEpoch,
    ) -> Result<TransactionId, ErrorCode> {
        if let Some((first, found)) = self.found {
            return if first == producer { found } else { Err(ErrorCode::INVALID_PRODUCER_EPOCH) };
        }
        let id = self.id.ok_or(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)?;
        let sender = call.transactor(id, producer.id, producer.epoch)?;
        let topics = self.partitions.iter().flatten().map(|one| one.topic.name().to_string());
        let participants = topics.map(|topic| Participant { topic, subscription: None }).collect();
        let request = Enlistment { sender, participants, adds: call.version() >= ADDS_FROM };
        let found = call.broker.enlist(request).await.map_err(|code| match code {
            // Not every producer retries a write after a coordinator's error.
            ErrorCode::NOT_COORDINATOR
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
            | ErrorCode::CONCURRENT_TRANSACTIONS => ErrorCode::NOT_ENOUGH_REPLICAS,
            code => fenced_as_epoch(code, false),
        });
        self.found = Some((producer, found));
        found
    }
}

impl Written {
    /// Waits for the outcome, and returns the response without the partition's index.
    async fn stored(
        self,
        call: &Call,
        until: Instant,
    ) -> Result<PartitionProduceResponse, Refusal> {
        let clock = &call.runtime.clock;
        let Ok(Ok(outcome)) = clock.timeout(until.since(clock.now()), self.outcome).await else {
            return Err(Refusal::new(
                ErrorCode::REQUEST_TIMED_OUT,
                "the batch may be stored or not",
            ));
        };
        match outcome.result {
            Ok(_) | Err(PublishError::Duplicate) => Ok(PartitionProduceResponse {
                base_offset: outcome.index as i64,
                log_append_time_ms: self.log_append_time.unwrap_or(-1),
                log_start_offset: self.partition.log.first_index() as i64,
                ..PartitionProduceResponse::default()
            }),
            Err(error) => {
                // The producer may have continued its sequence at the next leader.
                if let PublishError::OutOfSequence { .. } = error {
                    Box::pin(self.partition.log.check_owned()).await?;
                }
                Err(error.into())
            }
        }
    }
}

impl Appended {
    /// Returns the memory that it holds besides the batches.
    pub(super) fn memory(&self) -> usize {
        (self.request.topic_data.len() + self.results.len()) * PENDING_BYTES
    }

    /// Waits for the outcomes.
    pub(super) async fn response(self, call: &Call) -> Response {
        let timeout = Duration::from_millis(self.request.timeout_ms.try_into().unwrap_or(0));
        let until = call.runtime.clock.now() + timeout.max(TIMEOUT_MIN);
        let (mut response, mut leaders) = (Response::default(), BTreeSet::new());
        let mut results = self.results.into_iter();
        for TopicProduceData { name, topic_id, partition_data } in self.request.topic_data {
            let mut partition_responses = Vec::with_capacity(partition_data.len());
            for (data, result) in partition_data.iter().zip(&mut results) {
                let stored = async { result?.stored(call, until).await }.await;
                let found = stored.unwrap_or_else(|Refusal { code, message, leader }| {
                    let mut current_leader = LeaderIdAndEpoch::default();
                    if let Some((node, leader_epoch)) = leader {
                        current_leader = LeaderIdAndEpoch { leader_id: node.id, leader_epoch };
                        leaders.insert(node);
                    }
                    PartitionProduceResponse {
                        error_code: code,
                        error_message: message,
                        base_offset: -1,
                        current_leader,
                        ..PartitionProduceResponse::default()
                    }
                });
                partition_responses.push(PartitionProduceResponse { index: data.index, ..found });
            }
            response.responses.push(TopicProduceResponse { name, topic_id, partition_responses });
        }
        for node in leaders {
            let (node_id, host, port) = (node.id, node.host, node.port);
            response.node_endpoints.push(NodeEndpoint { node_id, host, port, rack: None });
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::sim::{World, WorldSettings};

    #[test]
    fn batches_that_wait_for_a_slow_lookup_do_not_overtake_a_refused_one() {
        World::run(1, WorldSettings::default(), |world| async move {
            let clock = world.create_node("n", "n").runtime().clock;
            let batch = |base_sequence| BatchHeader { base_sequence, ..BatchHeader::default() };
            let (mut writers, place) = (Writers::default(), (0, 0));
            writers.note(place, batch(0), None, clock.now());
            writers.end_request(clock.now());
            for sequence in 1..3 {
                writers.begin_request(clock.now());
                world.sleep(2 * OVERTAKING_TIME).await;
                assert!(writers.overtakes(place, &batch(sequence), &clock).await);
                writers.end_request(clock.now());
            }
            // By now the client may have sent the first batch to another leader.
            world.sleep(2 * OVERTAKING_TIME).await;
            writers.begin_request(clock.now());
            assert!(!writers.overtakes(place, &batch(3), &clock).await);
        });
    }
}
