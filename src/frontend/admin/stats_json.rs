//! Statistics in the JSON format that Pulsar's clients, consoles and scripts read. Fields that are
//! not measured have their neutral value; `docs/internals/pulsar_compatibility.md` lists them.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use serde::Serialize;

use crate::broker::{
    AccessMode, ConnectionInfo, ConsumerStats, Flow, PublisherStats, SubscriptionStats,
    SubscriptionType, TopicStats,
};
use crate::domain::{LedgerId, Position, WallTime};

/// A map that is always empty.
type Nothing = BTreeMap<String, u8>;

#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TopicJson {
    msg_rate_in: f64,
    msg_throughput_in: f64,
    msg_rate_out: f64,
    msg_throughput_out: f64,
    bytes_in_counter: u64,
    msg_in_counter: u64,
    bytes_out_counter: u64,
    msg_out_counter: u64,
    average_msg_size: f64,
    msg_chunk_published: bool,
    storage_size: u64,
    backlog_size: u64,
    publish_rate_limited_times: u64,
    earliest_msg_publish_time_in_backlogs: u64,
    offloaded_storage_size: u64,
    last_offload_ledger_id: u64,
    last_offload_success_time_stamp: u64,
    last_offload_failure_time_stamp: u64,
    ongoing_txn_count: u64,
    aborted_txn_count: u64,
    committed_txn_count: u64,
    publishers: Vec<PublisherJson>,
    waiting_publishers: u64,
    subscriptions: BTreeMap<String, SubscriptionJson>,
    replication: Nothing,
    deduplication_status: &'static str,
    topic_epoch: Option<u64>,
    non_contiguous_deleted_messages_ranges: u64,
    non_contiguous_deleted_messages_ranges_serialized_size: u64,
    delayed_message_index_size_in_bytes: u64,
    compaction: CompactionJson,
    topic_creation_time_stamp: u64,
    last_publish_timestamp: u64,
    owner_broker: String,
    metadata: Nothing,
}

/// Statistics of the compactions at the topic's present owner.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CompactionJson {
    last_compaction_removed_event_count: u64,
    last_compaction_succeed_timestamp: u64,
    last_compaction_failed_timestamp: u64,
    last_compaction_duration_time_in_mills: u64,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PublisherJson {
    access_mode: &'static str,
    producer_id: u64,
    producer_name: String,
    msg_rate_in: f64,
    msg_throughput_in: f64,
    average_msg_size: f64,
    chunked_message_rate: f64,
    supports_partial_producer: bool,
    #[serde(flatten)]
    peer: PeerJson,
    metadata: BTreeMap<String, String>,
}

/// The address and the software of a connected client.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PeerJson {
    address: String,
    connected_since: String,
    client_version: String,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SubscriptionJson {
    #[serde(rename = "type")]
    subscription_type: SubscriptionType,
    is_durable: bool,
    durable: bool,
    is_replicated: bool,
    replicated: bool,
    msg_rate_out: f64,
    msg_throughput_out: f64,
    bytes_out_counter: u64,
    msg_out_counter: u64,
    msg_rate_redeliver: f64,
    message_ack_rate: f64,
    chunked_message_rate: f64,
    msg_backlog: u64,
    backlog_size: i64,
    earliest_msg_publish_time_in_backlog: u64,
    msg_backlog_no_delayed: u64,
    msg_delayed: u64,
    msg_in_replay: u64,
    blocked_subscription_on_unacked_msgs: bool,
    unacked_messages: u64,
    active_consumer_name: Option<String>,
    msg_drop_rate: f64,
    msg_rate_expired: f64,
    total_msg_expired: u64,
    last_expire_timestamp: u64,
    last_consumed_flow_timestamp: u64,
    last_consumed_timestamp: u64,
    last_acked_timestamp: u64,
    last_mark_delete_advanced_timestamp: u64,
    consumers: Vec<ConsumerJson>,
    allow_out_of_order_delivery: bool,
    key_shared_mode: Option<&'static str>,
    consumers_after_mark_delete_position: Nothing,
    non_contiguous_deleted_messages_ranges: u64,
    non_contiguous_deleted_messages_ranges_serialized_size: u64,
    delayed_message_index_size_in_bytes: u64,
    subscription_properties: BTreeMap<String, String>,
    filter_processed_msg_count: u64,
    filter_accepted_msg_count: u64,
    filter_rejected_msg_count: u64,
    filter_rescheduled_msg_count: u64,
    /// A field of our own: the reason nothing is being delivered; empty when there is none.
    idle_reason: String,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ConsumerJson {
    consumer_name: String,
    msg_rate_out: f64,
    msg_throughput_out: f64,
    bytes_out_counter: u64,
    msg_out_counter: u64,
    msg_rate_redeliver: f64,
    message_ack_rate: f64,
    chunked_message_rate: f64,
    available_permits: i64,
    unacked_messages: u64,
    avg_messages_per_entry: u64,
    blocked_consumer_on_unacked_msgs: bool,
    #[serde(flatten)]
    peer: PeerJson,
    last_acked_timestamp: u64,
    last_consumed_timestamp: u64,
    last_consumed_flow_timestamp: u64,
    read_position_when_joining: Option<String>,
    key_hash_ranges: Option<Vec<String>>,
    key_hash_range_arrays: Option<Vec<(u16, u16)>>,
    metadata: BTreeMap<String, String>,
}

/// The sum over a partitioned topic and the statistics of its partitions.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct PartitionedJson {
    #[serde(flatten)]
    sum: TopicSum,
    metadata: PartitionsJson,
    partitions: BTreeMap<String, TopicJson>,
}

/// The fields of a topic without `metadata`, which has another meaning on a partitioned topic.
type TopicSum = serde_json::Map<String, serde_json::Value>;

#[derive(Clone, Debug, Serialize)]
pub(crate) struct PartitionsJson {
    partitions: u32,
    deleted: bool,
}

/// The response of `internalStats`.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InternalStatsJson {
    entries_added_counter: u64,
    number_of_entries: u64,
    total_size: u64,
    current_ledger_entries: u64,
    current_ledger_size: u64,
    last_ledger_created_timestamp: Option<String>,
    last_ledger_creation_failure_timestamp: Option<String>,
    waiting_cursors_count: u64,
    pending_add_entries_count: u64,
    last_confirmed_entry: String,
    state: &'static str,
    ledgers: Vec<LedgerJson>,
    cursors: BTreeMap<String, CursorJson>,
    schema_ledgers: Vec<LedgerJson>,
    compacted_ledger: LedgerJson,
}

#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LedgerJson {
    ledger_id: i64,
    entries: i64,
    size: i64,
    offloaded: bool,
    under_replicated: bool,
}

#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CursorJson {
    mark_delete_position: String,
    read_position: String,
    waiting_read_op: bool,
    pending_read_ops: u64,
    messages_consumed_counter: u64,
    cursor_ledger: i64,
    cursor_ledger_last_entry: i64,
    individually_deleted_messages: String,
    total_non_contiguous_deleted_messages_range: u64,
    state: &'static str,
    number_of_entries_since_first_not_acked_message: u64,
    subscription_have_pending_read: bool,
    subscription_have_pending_replay_read: bool,
    properties: BTreeMap<String, u64>,
}

impl TopicJson {
    /// Converts the statistics of a topic owned by `owner`.
    pub(crate) fn new(stats: &TopicStats, owner: &str) -> Self {
        Self {
            msg_rate_in: finite(stats.inward.message_rate),
            msg_throughput_in: finite(stats.inward.byte_rate),
            msg_rate_out: finite(stats.outward.message_rate),
            msg_throughput_out: finite(stats.outward.byte_rate),
            bytes_in_counter: stats.inward.bytes,
            msg_in_counter: stats.inward.messages,
            bytes_out_counter: stats.outward.bytes,
            msg_out_counter: stats.outward.messages,
            average_msg_size: finite(stats.average_message_bytes),
            storage_size: stats.storage_bytes,
            backlog_size: stats.backlog_bytes,
            publishers: stats.publishers.iter().map(publisher).collect(),
            subscriptions: stats
                .subscriptions
                .iter()
                .map(|stats| (stats.name.clone(), subscription(stats)))
                .collect(),
            publish_rate_limited_times: stats.throttled,
            non_contiguous_deleted_messages_ranges: stats
                .subscriptions
                .iter()
                .map(|one| one.acknowledged_range_count)
                .sum(),
            compaction: CompactionJson {
                last_compaction_removed_event_count: stats.compaction.removed,
                last_compaction_succeed_timestamp: stats.compaction.last_success.0,
                last_compaction_failed_timestamp: stats.compaction.last_failure.0,
                last_compaction_duration_time_in_mills: stats.compaction.took.as_millis() as u64,
            },
            earliest_msg_publish_time_in_backlogs: stats
                .subscriptions
                .iter()
                .fold(0, |found, one| earlier(found, one.oldest_unacknowledged.0)),
            ongoing_txn_count: stats.transactions.open,
            committed_txn_count: stats.transactions.committed,
            aborted_txn_count: stats.transactions.aborted,
            delayed_message_index_size_in_bytes: stats
                .subscriptions
                .iter()
                .map(|one| one.delayed_bytes)
                .sum(),
            topic_creation_time_stamp: stats.created.0,
            last_publish_timestamp: stats.last_publish.0,
            waiting_publishers: stats.waiting_producers,
            topic_epoch: stats.producer_epoch,
            deduplication_status: if stats.deduplicates { "Enabled" } else { "Disabled" },
            owner_broker: owner.to_owned(),
            ..Self::default()
        }
    }
}

impl PartitionedJson {
    /// Converts the statistics of a partitioned topic.
    pub(crate) fn new(sum: TopicJson, count: u32, partitions: BTreeMap<String, TopicJson>) -> Self {
        let mut fields = match serde_json::to_value(sum) {
            Ok(serde_json::Value::Object(fields)) => fields,
            _ => TopicSum::new(),
        };
        fields.remove("metadata");
        Self {
            sum: fields,
            metadata: PartitionsJson { partitions: count, deleted: false },
            partitions,
        }
    }
}

impl InternalStatsJson {
    /// Converts a topic's ledgers and cursors.
    pub(crate) fn new(stats: &TopicStats) -> Self {
        let ledger = |&(id, entries, bytes): &(u64, u64, u64)| LedgerJson {
            ledger_id: signed(id),
            entries: signed(entries),
            size: signed(bytes),
            offloaded: false,
            under_replicated: false,
        };
        let (_, current_entries, current_bytes) = stats.ledgers.last().copied().unwrap_or_default();
        let compacted = stats.compaction.result;
        let compacted_ledger = compacted.map_or(
            LedgerJson { ledger_id: -1, entries: -1, size: -1, ..LedgerJson::default() },
            |result| ledger(&(result.ledger.0, result.entries, result.bytes)),
        );
        // Pulsar keeps the progress of compaction in a cursor of this name.
        let horizon = compacted.map(|result| CursorJson {
            mark_delete_position: place(result.horizon),
            state: "Open",
            properties: [("CompactedTopicLedger".to_owned(), result.ledger.0)].into(),
            ..CursorJson::default()
        });
        Self {
            entries_added_counter: stats.entries_added,
            number_of_entries: stats.ledgers.iter().map(|(_, entries, _)| entries).sum(),
            total_size: stats.storage_bytes,
            current_ledger_entries: current_entries,
            current_ledger_size: current_bytes,
            last_ledger_created_timestamp: None,
            last_ledger_creation_failure_timestamp: None,
            waiting_cursors_count: 0,
            pending_add_entries_count: stats.pending_adds,
            last_confirmed_entry: stats.last_position.map_or("-1:-1".to_owned(), place),
            state: if stats.is_terminated { "Terminated" } else { "LedgerOpened" },
            ledgers: stats.ledgers.iter().map(ledger).collect(),
            cursors: stats
                .subscriptions
                .iter()
                .map(|stats| (stats.name.clone(), cursor(stats)))
                .chain(horizon.map(|cursor| ("__compaction".to_owned(), cursor)))
                .collect(),
            schema_ledgers: Vec::new(),
            compacted_ledger,
        }
    }
}

fn publisher(stats: &PublisherStats) -> PublisherJson {
    PublisherJson {
        access_mode: access_name(stats.access),
        producer_id: stats.producer_id,
        producer_name: stats.producer_name.clone(),
        msg_rate_in: finite(stats.inward.message_rate),
        msg_throughput_in: finite(stats.inward.byte_rate),
        average_msg_size: finite(stats.average_message_bytes),
        chunked_message_rate: 0.0,
        supports_partial_producer: false,
        peer: peer(&stats.connection),
        metadata: stats.metadata.iter().cloned().collect(),
    }
}

fn subscription(stats: &SubscriptionStats) -> SubscriptionJson {
    let Flow { message_rate, byte_rate, messages, bytes } = stats.outward;
    SubscriptionJson {
        subscription_type: stats.subscription_type,
        is_durable: stats.is_durable,
        durable: stats.is_durable,
        is_replicated: false,
        replicated: false,
        msg_rate_out: finite(message_rate),
        msg_throughput_out: finite(byte_rate),
        bytes_out_counter: bytes,
        msg_out_counter: messages,
        msg_rate_redeliver: finite(stats.redeliver_rate),
        message_ack_rate: finite(stats.ack_rate),
        chunked_message_rate: 0.0,
        msg_backlog: stats.backlog_entries,
        backlog_size: signed(stats.backlog_bytes),
        earliest_msg_publish_time_in_backlog: stats.oldest_unacknowledged.0,
        msg_backlog_no_delayed: stats.backlog_entries.saturating_sub(stats.delayed),
        msg_delayed: stats.delayed,
        msg_in_replay: stats.in_replay,
        blocked_subscription_on_unacked_msgs: stats.blocked_on_unacked,
        unacked_messages: stats.unacked_messages,
        active_consumer_name: stats.active_consumer.clone(),
        msg_drop_rate: finite(stats.dropped.message_rate),
        msg_rate_expired: finite(stats.expired.message_rate),
        total_msg_expired: stats.expired.messages,
        last_expire_timestamp: stats.last_expired.0,
        last_consumed_flow_timestamp: stats.last_flow.0,
        last_consumed_timestamp: stats.last_consumed.0,
        last_acked_timestamp: stats.last_acked.0,
        last_mark_delete_advanced_timestamp: 0,
        consumers: stats.consumers.iter().map(consumer).collect(),
        allow_out_of_order_delivery: stats.key_sharing.allow_out_of_order,
        key_shared_mode: (stats.subscription_type == SubscriptionType::KeyShared)
            .then_some(if stats.key_sharing.is_sticky { "STICKY" } else { "AUTO_SPLIT" }),
        consumers_after_mark_delete_position: Nothing::new(),
        non_contiguous_deleted_messages_ranges: stats.acknowledged_range_count,
        non_contiguous_deleted_messages_ranges_serialized_size: 0,
        delayed_message_index_size_in_bytes: stats.delayed_bytes,
        subscription_properties: stats.properties.iter().cloned().collect(),
        filter_processed_msg_count: 0,
        filter_accepted_msg_count: 0,
        filter_rejected_msg_count: 0,
        filter_rescheduled_msg_count: 0,
        idle_reason: stats.idle_reason.clone(),
    }
}

fn consumer(stats: &ConsumerStats) -> ConsumerJson {
    let ranges = Some(&stats.key_ranges).filter(|ranges| !ranges.is_empty());
    let text = |(first, last): &(u16, u16)| format!("[{first}, {last}]");
    ConsumerJson {
        consumer_name: stats.consumer_name.clone(),
        msg_rate_out: finite(stats.outward.message_rate),
        msg_throughput_out: finite(stats.outward.byte_rate),
        bytes_out_counter: stats.outward.bytes,
        msg_out_counter: stats.outward.messages,
        msg_rate_redeliver: finite(stats.redeliver_rate),
        message_ack_rate: finite(stats.ack_rate),
        chunked_message_rate: 0.0,
        available_permits: stats.available_permits,
        unacked_messages: stats.unacked_messages,
        // Pulsar uses an integer here; the conversion saturates.
        avg_messages_per_entry: finite(stats.average_messages_per_entry).round() as u64,
        blocked_consumer_on_unacked_msgs: stats.blocked_on_unacked,
        peer: peer(&stats.connection),
        last_acked_timestamp: stats.last_acked.0,
        last_consumed_timestamp: stats.last_consumed.0,
        last_consumed_flow_timestamp: stats.last_flow.0,
        read_position_when_joining: None,
        key_hash_ranges: ranges.map(|ranges| ranges.iter().map(text).collect()),
        key_hash_range_arrays: ranges.cloned(),
        metadata: stats.metadata.iter().cloned().collect(),
    }
}

fn cursor(stats: &SubscriptionStats) -> CursorJson {
    // Pulsar writes ranges without their first position.
    let range = |(ledger, first, last): &(LedgerId, u32, u32)| {
        format!("({ledger}:{}..{ledger}:{last}]", i64::from(*first) - 1)
    };
    let ranges: Vec<String> = stats.acknowledged_ranges.iter().map(range).collect();
    CursorJson {
        mark_delete_position: place(stats.mark_delete),
        read_position: place(stats.read_position),
        waiting_read_op: false,
        pending_read_ops: 0,
        messages_consumed_counter: stats.outward.messages,
        cursor_ledger: -1,
        cursor_ledger_last_entry: -1,
        individually_deleted_messages: format!("[{}]", ranges.join(",")),
        total_non_contiguous_deleted_messages_range: stats.acknowledged_range_count,
        state: "Open",
        number_of_entries_since_first_not_acked_message: stats.backlog_entries,
        subscription_have_pending_read: false,
        subscription_have_pending_replay_read: stats.in_replay > 0,
        properties: BTreeMap::new(),
    }
}

fn peer(facts: &ConnectionInfo) -> PeerJson {
    PeerJson {
        address: if facts.address.starts_with('/') {
            facts.address.clone()
        } else {
            // Java prints socket addresses with a leading slash, and scripts remove it.
            format!("/{}", facts.address)
        },
        connected_since: time(facts.connected_since),
        client_version: facts.client_version.clone(),
    }
}

/// Returns Pulsar's name of an access mode.
const fn access_name(access: AccessMode) -> &'static str {
    match access {
        AccessMode::Shared => "Shared",
        AccessMode::Exclusive => "Exclusive",
        AccessMode::ExclusiveWithFencing => "ExclusiveWithFencing",
        AccessMode::WaitForExclusive => "WaitForExclusive",
    }
}

fn place(position: Position) -> String {
    position.to_string()
}

/// Formats a time as RFC 3339 in UTC. Times after the year 9999 are shown as the end of that year.
pub(super) fn time(time: WallTime) -> String {
    const LATEST: u64 = 253_402_300_799_000;
    let since = Duration::from_millis(time.0.min(LATEST));
    humantime::format_rfc3339_millis(SystemTime::UNIX_EPOCH + since).to_string()
}

/// Replaces infinite and undefined rates, which JSON cannot represent, by 0.
fn finite(value: f64) -> f64 {
    if value.is_finite() { value } else { 0.0 }
}

/// Returns the earlier of two times, of which 0 is unknown.
pub(super) fn earlier(one: u64, two: u64) -> u64 {
    if one == 0 || two == 0 { one.max(two) } else { one.min(two) }
}

fn signed(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
