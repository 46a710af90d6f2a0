//! Fetch: reads partitions until there are enough bytes, an error, or the time is over.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::BytesMut;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use crate::access::Operation;
use crate::broker::LogEnd;
use crate::broker::kafka::Partition;
use crate::connection::{Charge, RECEIVE_BYTES_MAX};
use crate::frontend::kafka::connection::{Call, UNCHARGED_BYTES_MAX};
use crate::frontend::kafka::lookups::Lookups;
use crate::frontend::kafka::refusal::Refusal;
use crate::kafka_protocol::messages::fetch::*;
use crate::kafka_protocol::{Compression, ErrorCode};

/// The records of one response, whatever the client allows. Its first batch is sent even if it is larger.
const RESPONSE_BYTES_MAX: usize = 8 << 20;
/// The longest wait for records. Rights are checked again with the next request.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(30);
/// The first versions that may get zstd, and that name topics by their ids.
const ZSTD_FROM: i16 = 10;
const IDS_FROM: i16 = 13;

/// The progress of one partition.
struct Reading {
    partition: Result<Partition, Refusal>,
    next: i64,
    bytes_max: usize,
    /// The end of the log at the last read.
    end: Option<LogEnd>,
    data: PartitionData,
    records: BytesMut,
}

/// The progress of the whole request.
struct Progress {
    bytes: usize,
    bytes_max: usize,
    charge: Charge,
    reads_committed: bool,
    reads_zstd: bool,
    /// Waiting would not help: there is an error, or more than fits.
    is_urgent: bool,
}

pub(super) async fn handle(call: &Call, request: Request) -> Response {
    let fresh_id = || 1 + call.runtime.random.below(i32::MAX as u64) as i32;
    let wanted =
        match call.fetch_session.lock().begin(&request, call.version() >= IDS_FROM, fresh_id) {
            Ok(wanted) => wanted,
            Err(error_code) => return Response { error_code, ..Response::default() },
        };
    let keys: Vec<_> =
        wanted.iter().map(|(key, one)| (key.clone(), one.current_leader_epoch)).collect();
    let partitions = Lookups::new(call, Operation::Read).partitions(&keys).await;
    let mut readings: Vec<_> = partitions
        .into_iter()
        .zip(&wanted)
        .map(|(partition, (_, wanted))| Reading::new(partition, wanted))
        .collect();
    gather(call, &request, &mut readings).await;

    let mut session = call.fetch_session.lock();
    let mut response = Response { session_id: session.id, ..Response::default() };
    let (mut places, mut leaders) = (BTreeMap::new(), BTreeSet::new());
    for ((key, _), Reading { partition, mut data, records, .. }) in keys.iter().zip(readings) {
        match partition {
            Ok(_) => data.records = Some(records.freeze()),
            Err(Refusal { code, leader, .. }) => {
                data.error_code = code;
                if let Some((node, leader_epoch)) = leader {
                    data.current_leader = LeaderIdAndEpoch { leader_id: node.id, leader_epoch };
                    leaders.insert(node);
                }
            }
        }
        if session.is_news(key, &data) {
            let topics = &mut response.responses;
            let place = *places.entry(&key.topic).or_insert_with(|| {
                let (topic, topic_id) = (key.topic.name.to_string(), key.topic.id);
                topics.push(FetchableTopicResponse { topic, topic_id, partitions: Vec::new() });
                topics.len() - 1
            });
            topics[place].partitions.push(data);
        }
    }
    for node in leaders {
        let (node_id, host, port) = (node.id, node.host, node.port);
        response.node_endpoints.push(NodeEndpoint { node_id, host, port, rack: None });
    }
    response
}

pub(super) fn size(bytes: i32) -> usize {
    usize::try_from(bytes).unwrap_or(0).min(RESPONSE_BYTES_MAX)
}

/// Returns the size of the next response. It shrinks while clients are slow to read theirs, long before the
/// node's budget would close their connections.
pub(super) fn affordable(call: &Call) -> usize {
    let free = (RECEIVE_BYTES_MAX / 4).saturating_sub(call.config.budget.held());
    (free / 8).max(UNCHARGED_BYTES_MAX / 2)
}

async fn gather(call: &Call, request: &Request, readings: &mut [Reading]) {
    let wait = Duration::from_millis(request.max_wait_ms.try_into().unwrap_or(0));
    let mut deadline = call.runtime.clock.sleep(wait.min(WAIT_MAX));
    let mut progress = Progress {
        bytes: 0,
        bytes_max: size(request.max_bytes),
        charge: call.open.charge(),
        reads_committed: request.isolation_level == 1,
        reads_zstd: call.version() >= ZSTD_FROM,
        is_urgent: wait.is_zero(),
    };
    loop {
        for reading in &mut *readings {
            if let Err(refusal) = reading.advance(call, &mut progress).await {
                (reading.partition, progress.is_urgent) = (Err(refusal), true);
            }
        }
        if progress.is_urgent
            || progress.bytes >= size(request.min_bytes).min(progress.bytes_max.max(1))
        {
            return;
        }
        let is_large = progress.bytes > UNCHARGED_BYTES_MAX;
        progress.charge.set(if is_large { progress.bytes } else { 0 }, false);
        let mut changes: FuturesUnordered<_> = readings
            .iter()
            .filter_map(|one| Some(one.partition.as_ref().ok()?.log.moved_from(one.end?)))
            .collect();
        tokio::select! {
            biased;
            () = &mut deadline => return,
            () = call.ended() => return,
            changed = changes.next() => progress.is_urgent = changed.is_none(),
        }
    }
}

impl Reading {
    fn new(partition: Result<Partition, Refusal>, wanted: &FetchPartition) -> Self {
        let data = PartitionData {
            partition_index: wanted.partition,
            high_watermark: -1,
            aborted_transactions: Some(Vec::new()),
            ..PartitionData::default()
        };
        let (next, bytes_max) = (wanted.fetch_offset, size(wanted.partition_max_bytes));
        Self { partition, next, bytes_max, end: None, data, records: BytesMut::new() }
    }

    /// Reads what is new since the last call.
    async fn advance(&mut self, call: &Call, progress: &mut Progress) -> Result<(), Refusal> {
        let partition = self.partition.as_ref().map_err(Refusal::clone)?;
        let log = &partition.log;
        log.check_open()?;
        let end = log.end();
        if self.end.replace(end) == Some(end) {
            return Ok(());
        }
        let (first, stable) = (log.first_index(), partition.limit(end, true).await?);
        self.data.log_start_offset = first as i64;
        self.data.last_stable_offset = stable.max(first) as i64;
        self.data.high_watermark = end.index as i64;
        let next = u64::try_from(self.next).ok().filter(|next| (first..=end.index).contains(next));
        let Some(next) = next else {
            // The consumer may have read further at the next leader, and would give up its position.
            log.check_owned().await?;
            return Err(ErrorCode::OFFSET_OUT_OF_RANGE.into());
        };
        let limit = if progress.reads_committed { stable } else { end.index };
        if next >= limit {
            return Ok(());
        }
        let now = call.runtime.clock.now();
        let allowance @ 1.. = partition.topic.fetch_allowance(now) else { return Ok(()) };
        progress.bytes_max = progress.bytes_max.min(affordable(call));
        let room = self.bytes_max.saturating_sub(self.records.len()).min(allowance);
        let room = room.min(progress.bytes_max.saturating_sub(progress.bytes));
        if room > 0 || progress.bytes == 0 {
            // Charged in advance, because many requests may wait for the disk together.
            progress.charge.set(progress.bytes + room, false);
            let fetched = partition.fetch(next..limit, room, progress.reads_committed).await?;
            // Only the first batch of a response may exceed the limits.
            if fetched.batches.len() > 1 || fetched.bytes <= room || progress.bytes == 0 {
                self.records.reserve(fetched.bytes);
                for (offset, batch) in &fetched.batches {
                    if batch.header.compression == Compression::Zstd && !progress.reads_zstd {
                        return Err(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE.into());
                    }
                    batch.put(*offset as i64, partition.leader_epoch, &mut self.records);
                }
                let records =
                    fetched.batches.iter().map(|(_, batch)| u64::from(batch.header.count));
                partition.topic.count_fetched(records.sum(), fetched.bytes as u64, now);
                progress.bytes += fetched.bytes;
                self.next = fetched.next as i64;
            }
        }
        progress.is_urgent |= (self.next as u64) < limit;
        Ok(())
    }
}
