//! The table of all metrics. Where Pulsar has an equivalent metric, its name is used, so that
//! existing dashboards and alerts work; other names start with `seawall_`.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// Only increases, from 0 at each start. The exposed name ends with `_total`.
    Counter,
    /// Increases and decreases.
    Gauge,
}

/// One row of the metrics table.
#[derive(Debug)]
pub struct Metric {
    /// The name, without `_total` for counters.
    pub name: &'static str,
    /// The description, with the unit.
    pub help: &'static str,
    pub kind: MetricKind,
}

/// A value of a metric at the time of a scrape.
#[derive(Clone, Debug)]
pub struct Sample {
    pub metric: &'static Metric,
    pub labels: Vec<(&'static str, String)>,
    /// The value; exact up to 2^53.
    pub value: f64,
}

impl Metric {
    /// Returns the name by which Prometheus knows the metric.
    pub fn exposed_name(&self) -> String {
        match self.kind {
            MetricKind::Counter => format!("{}_total", self.name),
            MetricKind::Gauge => self.name.to_owned(),
        }
    }
}

impl Sample {
    /// Creates a sample without labels.
    pub const fn plain(metric: &'static Metric, value: f64) -> Self {
        Self { metric, labels: Vec::new(), value }
    }
}

/// A component with metrics; implemented by `node`. Called once per scrape and must return quickly.
pub trait MetricSource: Send + Sync {
    fn samples(&self) -> Vec<Sample>;
}

const fn gauge(name: &'static str, help: &'static str) -> Metric {
    Metric { name, help, kind: MetricKind::Gauge }
}

const fn counter(name: &'static str, help: &'static str) -> Metric {
    Metric { name, help, kind: MetricKind::Counter }
}

macro_rules! table {
    ($($constant:ident = $make:ident($name:literal, $help:literal);)+) => {
        $(
            #[doc = $help]
            pub static $constant: Metric = $make($name, $help);
        )+
        /// All metrics, in the order in which they are exposed.
        pub static ALL: &[&Metric] = &[$(&$constant),+];
    };
}

table! {
    VERSION_INFO = gauge("pulsar_version_info", "Always 1; the version is a label.");
    TOPICS = gauge("pulsar_topics_count", "Topics loaded on this node, by namespace.");
    SLEEPING_TOPICS = gauge("seawall_sleeping_topics", "Topics of this node that are unloaded until their next use, by namespace; from format level 7 on.");
    SLEEPING_BYTES = gauge("seawall_sleeping_topics_bytes", "Bytes that sleeping topics store, counting one copy.");
    SLEEPING_BACKLOG = gauge("seawall_sleeping_topics_backlog", "Unacknowledged entries of all subscriptions of sleeping topics.");
    TENANT_PRODUCERS = gauge("seawall_tenant_producers", "Producers of a tenant with a quota that are connected to this broker.");
    TENANT_CONSUMERS = gauge("seawall_tenant_consumers", "Consumers of a tenant with a quota that are connected to this broker.");
    TENANT_STORED = gauge("seawall_tenant_stored_bytes", "Bytes that a tenant stores in the cluster, counting one copy; only if its quota limits them.");
    TENANT_REFUSALS = counter("seawall_tenant_refusals", "Requests refused because a quota of the tenant was used up.");
    SUBSCRIPTIONS = gauge("pulsar_subscriptions_count", "Subscriptions.");
    PRODUCERS = gauge("pulsar_producers_count", "Connected producers.");
    CONSUMERS = gauge("pulsar_consumers_count", "Connected consumers.");
    RATE_IN = gauge("pulsar_rate_in", "Messages published per second.");
    RATE_OUT = gauge("pulsar_rate_out", "Messages delivered per second.");
    THROUGHPUT_IN = gauge("pulsar_throughput_in", "Bytes published per second.");
    THROUGHPUT_OUT = gauge("pulsar_throughput_out", "Bytes delivered per second.");
    BYTES_IN = counter("pulsar_in_bytes", "Bytes published since the topic was loaded.");
    MESSAGES_IN = counter("pulsar_in_messages", "Messages published since the topic was loaded.");
    BYTES_OUT = counter("pulsar_out_bytes", "Bytes delivered since the topic was loaded.");
    MESSAGES_OUT = counter("pulsar_out_messages", "Messages delivered since the topic was loaded.");
    AVERAGE_MESSAGE = gauge("pulsar_average_msg_size", "Mean size of a published message, bytes.");
    STORAGE = gauge("pulsar_storage_size", "Bytes stored, counting all copies of new ledgers.");
    STORAGE_LOGICAL = gauge("pulsar_storage_logical_size", "Bytes stored, counting one copy.");
    STORAGE_BACKLOG = gauge("pulsar_storage_backlog_size", "Bytes the slowest subscription has not acknowledged.");
    STORAGE_BACKLOG_MAX = gauge("pulsar_storage_backlog_quota_limit", "The backlog quota by size, bytes; absent if there is none.");
    STORAGE_WRITES = gauge("pulsar_storage_write_rate", "Entries stored per second in the last whole minute.");
    STORAGE_READS = gauge("pulsar_storage_read_rate", "Entries read for subscriptions per second, also from memory.");
    STORED_LE_0_5 = gauge("pulsar_storage_write_latency_le_0_5", "Entries stored up to 0.5 ms in the last whole minute.");
    STORED_LE_1 = gauge("pulsar_storage_write_latency_le_1", "Entries stored in 0.5 to 1 ms in the last whole minute.");
    STORED_LE_5 = gauge("pulsar_storage_write_latency_le_5", "Entries stored in 1 to 5 ms in the last whole minute.");
    STORED_LE_10 = gauge("pulsar_storage_write_latency_le_10", "Entries stored in 5 to 10 ms in the last whole minute.");
    STORED_LE_20 = gauge("pulsar_storage_write_latency_le_20", "Entries stored in 10 to 20 ms in the last whole minute.");
    STORED_LE_50 = gauge("pulsar_storage_write_latency_le_50", "Entries stored in 20 to 50 ms in the last whole minute.");
    STORED_LE_100 = gauge("pulsar_storage_write_latency_le_100", "Entries stored in 50 to 100 ms in the last whole minute.");
    STORED_LE_200 = gauge("pulsar_storage_write_latency_le_200", "Entries stored in 100 to 200 ms in the last whole minute.");
    STORED_LE_1000 = gauge("pulsar_storage_write_latency_le_1000", "Entries stored in 200 to 1000 ms in the last whole minute.");
    STORED_OVERFLOW = gauge("pulsar_storage_write_latency_overflow", "Entries that took longer than 1000 ms to store in the last whole minute.");
    STORED = gauge("pulsar_storage_write_latency_count", "Entries stored in the last whole minute.");
    SIZE_LE_128 = gauge("pulsar_entry_size_le_128", "Entries of up to 128 bytes stored in the last whole minute.");
    SIZE_LE_512 = gauge("pulsar_entry_size_le_512", "Entries of 129 to 512 bytes stored in the last whole minute.");
    SIZE_LE_1_KB = gauge("pulsar_entry_size_le_1_kb", "Entries of 513 bytes to 1 KiB stored in the last whole minute.");
    SIZE_LE_2_KB = gauge("pulsar_entry_size_le_2_kb", "Entries of 1 to 2 KiB stored in the last whole minute.");
    SIZE_LE_4_KB = gauge("pulsar_entry_size_le_4_kb", "Entries of 2 to 4 KiB stored in the last whole minute.");
    SIZE_LE_16_KB = gauge("pulsar_entry_size_le_16_kb", "Entries of 4 to 16 KiB stored in the last whole minute.");
    SIZE_LE_100_KB = gauge("pulsar_entry_size_le_100_kb", "Entries of 16 to 100 KiB stored in the last whole minute.");
    SIZE_LE_1_MB = gauge("pulsar_entry_size_le_1_mb", "Entries of 100 KiB to 1 MiB stored in the last whole minute.");
    SIZE_OVERFLOW = gauge("pulsar_entry_size_le_overflow", "Entries larger than 1 MiB stored in the last whole minute.");
    BACKLOG = gauge("pulsar_msg_backlog", "Entries not acknowledged, the sum over all subscriptions.");
    SUBSCRIPTION_BACKLOG = gauge("pulsar_subscription_back_log", "Entries not acknowledged.");
    SUBSCRIPTION_BACKLOG_NO_DELAYED = gauge("pulsar_subscription_back_log_no_delayed", "Entries not acknowledged and not delayed.");
    SUBSCRIPTION_DELAYED = gauge("pulsar_subscription_delayed", "Entries whose delivery is delayed.");
    SUBSCRIPTION_REPLAY = gauge("pulsar_subscription_in_replay", "Entries waiting to be delivered again.");
    SUBSCRIPTION_REDELIVER = gauge("pulsar_subscription_msg_rate_redeliver", "Messages delivered again per second.");
    SUBSCRIPTION_ACK_RATE = gauge("pulsar_subscription_msg_ack_rate", "Messages acknowledged per second.");
    SUBSCRIPTION_UNACKED = gauge("pulsar_subscription_unacked_messages", "Messages delivered and not acknowledged.");
    SUBSCRIPTION_BLOCKED = gauge("pulsar_subscription_blocked_on_unacked_messages", "1 when too many unacknowledged messages stop delivery.");
    SUBSCRIPTION_RATE_OUT = gauge("pulsar_subscription_msg_rate_out", "Messages delivered per second.");
    SUBSCRIPTION_THROUGHPUT_OUT = gauge("pulsar_subscription_msg_throughput_out", "Bytes delivered per second.");
    SUBSCRIPTION_CONSUMERS = gauge("pulsar_subscription_consumers_count", "Connected consumers of the subscription.");
    CONSUMER_REDELIVER = gauge("pulsar_consumer_msg_rate_redeliver", "Messages delivered to the consumer again per second.");
    CONSUMER_ACK_RATE = gauge("pulsar_consumer_msg_ack_rate", "Messages acknowledged by the consumer per second.");
    CONSUMER_UNACKED = gauge("pulsar_consumer_unacked_messages", "Messages delivered to the consumer and not acknowledged.");
    CONSUMER_BLOCKED = gauge("pulsar_consumer_blocked_on_unacked_messages", "1 when too many unacknowledged messages stop delivery to the consumer.");
    CONSUMER_RATE_OUT = gauge("pulsar_consumer_msg_rate_out", "Messages delivered to the consumer per second.");
    CONSUMER_THROUGHPUT_OUT = gauge("pulsar_consumer_msg_throughput_out", "Bytes delivered to the consumer per second.");
    CONSUMER_PERMITS = gauge("pulsar_consumer_available_permits", "Messages that the consumer can still take.");
    PUBLISH_LATENCY = gauge("pulsar_broker_publish_latency", "Time from appending an entry to its receipt, by quantile over the last one to two minutes, milliseconds.");
    PUBLISH_LATENCY_COUNT = gauge("pulsar_broker_publish_latency_count", "Entries stored since start.");
    PUBLISH_LATENCY_SUM = gauge("pulsar_broker_publish_latency_sum", "Sum of the times from appending to receipt since start, milliseconds.");
    ACTIVE_CONNECTIONS = gauge("pulsar_active_connections", "Open client connections.");
    CONNECTIONS_CREATED = gauge("pulsar_connection_created_total_count", "Client connections accepted since start.");
    CONNECTIONS_CLOSED = gauge("pulsar_connection_closed_total_count", "Client connections closed since start.");
    CONNECTIONS_REFUSED = counter("seawall_pulsar_connections_refused", "Client connections closed at once because too many were open.");
    PROTOCOL_ERRORS = counter("seawall_pulsar_protocol_errors", "Client connections closed because of what the client sent.");
    KAFKA_CONNECTIONS = gauge("seawall_kafka_connections", "Open connections of Kafka clients.");
    KAFKA_REFUSED = counter("seawall_kafka_connections_refused", "Connections of Kafka clients closed at once because too many were open.");
    KAFKA_PROTOCOL_ERRORS = counter("seawall_kafka_protocol_errors", "Connections of Kafka clients closed because of what the client sent.");
    KAFKA_FAILED_LOGINS = counter("seawall_kafka_failed_logins", "Credentials of Kafka clients that were refused.");
    KAFKA_REQUESTS = counter("seawall_kafka_requests", "Requests of Kafka clients, by API.");
    HTTP_CONNECTIONS = gauge("seawall_http_connections", "Open HTTP connections.");
    HTTP_REFUSED = counter("seawall_http_connections_refused", "HTTP connections closed at once because too many were open.");
    SPANS_SENT = counter("seawall_trace_spans_sent", "Spans of traced messages that the collector has taken.");
    SPANS_DROPPED = counter("seawall_trace_spans_dropped", "Spans of traced messages dropped because too many waited, or the collector did not take them.");
    READY = gauge("seawall_ready", "1 when the node is ready to serve.");
    TOPIC_SERIES_LEFT_OUT = gauge("seawall_topic_series_left_out", "Loaded topics without metrics of their own because there are too many.");
    CONSUMER_SERIES_LEFT_OUT = gauge("seawall_consumer_series_left_out", "Connected consumers without metrics of their own because there are too many.");
    BOOKIE_ENTRIES = counter("seawall_bookie_entries_added", "Entries made durable since start.");
    BOOKIE_BYTES = counter("seawall_bookie_bytes_added", "Payload bytes made durable since start.");
    BOOKIE_JOURNAL_SYNCS = counter("seawall_bookie_journal_syncs", "Syncs of each journal since start.");
    BOOKIE_JOURNAL_BYTES = counter("seawall_bookie_journal_bytes", "Bytes written to each journal since start, including padding.");
    BOOKIE_JOURNAL_KEPT_BYTES = gauge("seawall_bookie_journal_kept_bytes", "Size of the journal files that are kept for their entries, bytes.");
    BOOKIE_ENTRY_LOG_BYTES = counter("seawall_bookie_entry_log_bytes", "Bytes written to entry logs since start.");
    BOOKIE_FREE_BYTES = gauge("seawall_bookie_free_bytes", "Free disk space of the ledger directory with the most, bytes.");
    BOOKIE_READ_ONLY = gauge("seawall_bookie_read_only", "1 when the bookie accepts no writes.");
    BOOKIE_POISONED = gauge("seawall_bookie_poisoned", "1 when the journal has failed and the bookie accepts no writes.");
    BOOKIE_CORRUPT = counter("seawall_bookie_corrupt_found", "Damaged copies found since start.");
    BOOKIE_READ_CACHE_HITS = counter("seawall_bookie_read_cache_hits", "Reads, or parts of reads, served from the read cache since start.");
    BOOKIE_READ_CACHE_MISSES = counter("seawall_bookie_read_cache_misses", "Reads, or parts of reads, served from a disk since start.");
    BOOKIE_DRAINING = gauge("seawall_bookie_draining", "1 when the bookie is being drained.");
    BOOKIES_REACHABLE = gauge("seawall_reachable_bookies", "Registered bookies that answer this broker's probes.");
    BROKER_ISOLATED = gauge("seawall_broker_isolated", "1 while this broker is cut off from the cluster and has given up its topics.");
    REPAIR_LEDGERS = gauge("seawall_under_replicated_ledgers", "Ledgers marked for repair when this node last looked.");
    REPAIR_ENTRIES = counter("seawall_repair_entries_copied", "Entries this node copied to restore replication since start.");
    REPAIR_BYTES = counter("seawall_repair_bytes_copied", "Payload bytes this node copied to restore replication since start.");
    REPAIR_PLACES = counter("seawall_repair_places_repaired", "Ensemble positions repaired by this node since start.");
    REPAIR_FAILURES = counter("seawall_repair_attempts_failed", "Failed attempts to repair a ledger since start.");
    REPAIR_AUDITOR = gauge("seawall_auditor", "1 while this node is the auditor.");
    METADATA_LEADER = gauge("seawall_metadata_leader", "1 while this node leads the metadata group.");
    METADATA_BYTES = gauge("seawall_metadata_store_bytes", "Size of the metadata store: its keys and values, and 128 bytes for each key.");
    METADATA_BYTES_LIMIT = gauge("seawall_metadata_store_limit_bytes", "Size at which the metadata store is full and only its reserve is left.");
    METADATA_COMMITTED = gauge("seawall_metadata_committed", "Position of the last committed change in the log of the metadata group, as this member knows it.");
}

/// Entries by the time it took to store them, shortest first.
pub static STORED_BY_LATENCY: [&Metric; 10] = [
    &STORED_LE_0_5,
    &STORED_LE_1,
    &STORED_LE_5,
    &STORED_LE_10,
    &STORED_LE_20,
    &STORED_LE_50,
    &STORED_LE_100,
    &STORED_LE_200,
    &STORED_LE_1000,
    &STORED_OVERFLOW,
];

/// Entries by their size, smallest first.
pub static STORED_BY_SIZE: [&Metric; 9] = [
    &SIZE_LE_128,
    &SIZE_LE_512,
    &SIZE_LE_1_KB,
    &SIZE_LE_2_KB,
    &SIZE_LE_4_KB,
    &SIZE_LE_16_KB,
    &SIZE_LE_100_KB,
    &SIZE_LE_1_MB,
    &SIZE_OVERFLOW,
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_well_formed() {
        let mut names: Vec<_> = ALL.iter().map(|metric| metric.name).collect();
        let count = names.len();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), count);
        for name in names {
            let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
            assert!(name.bytes().all(|byte| is_plain(byte) || byte == b'_'), "{name}");
            assert!(!name.ends_with("_total"), "the encoder adds it: {name}");
        }
    }
}
