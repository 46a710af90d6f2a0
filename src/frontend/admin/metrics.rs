//! The metrics endpoint: figures of every loaded topic and of every component of the node.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};

use super::AdminState;
use super::refusal::Refusal;
use super::table::{GET, Table};
use crate::access::Right;
use crate::broker::{Broker, ConsumerStats, SubscriptionStats, TopicStats};
use crate::telemetry::{Metric, Sample, exposition, metrics};

type Labels = Vec<(&'static str, String)>;

pub(super) fn routes() -> Table {
    let summary = "Returns all metrics in OpenMetrics format";
    Table::default()
        .add(GET, "/metrics", summary, scrape)
        .add(GET, "/metrics/", summary, scrape)
        .all_need(Right::LoggedIn)
}

/// Returns all metrics in OpenMetrics text format.
async fn scrape(State(state): State<Arc<AdminState>>) -> Result<Response, Refusal> {
    let connections = state.connections.read();
    let mut samples = vec![
        Sample {
            metric: &metrics::VERSION_INFO,
            labels: vec![("version", env!("CARGO_PKG_VERSION").to_owned())],
            value: 1.0,
        },
        Sample::plain(&metrics::READY, f64::from(u8::from(state.health.ready().is_ok()))),
        Sample::plain(&metrics::HTTP_CONNECTIONS, connections.active_connections as f64),
        Sample::plain(&metrics::HTTP_REFUSED, connections.connections_refused as f64),
    ];
    if let Ok(broker) = state.broker() {
        add_latencies(broker, &mut samples);
        add_tenants(broker, &mut samples);
        add_topics(&state, broker, &mut samples).await;
    }
    for source in state.sources() {
        samples.extend(source.samples());
    }
    let text = exposition::encode(samples, &state.config.cluster)
        .map_err(|error| Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
    Ok(([(header::CONTENT_TYPE, exposition::CONTENT_TYPE)], text).into_response())
}

/// Adds the latency of publishing, under Pulsar's name and with its quantiles.
fn add_latencies(broker: &Broker, samples: &mut Vec<Sample>) {
    const QUANTILES: [(&str, f64); 7] = [
        ("0.0", 0.0),
        ("0.5", 0.5),
        ("0.95", 0.95),
        ("0.99", 0.99),
        ("0.999", 0.999),
        ("0.9999", 0.9999),
        ("1.0", 1.0),
    ];
    let latencies = broker.latencies();
    for (name, share) in QUANTILES {
        if let Some(value) = latencies.quantile(share) {
            let labels = vec![("quantile", name.to_owned())];
            samples.push(Sample { metric: &metrics::PUBLISH_LATENCY, labels, value });
        }
    }
    samples.push(Sample::plain(&metrics::PUBLISH_LATENCY_COUNT, latencies.count as f64));
    samples.push(Sample::plain(&metrics::PUBLISH_LATENCY_SUM, latencies.sum));
}

fn add_tenants(broker: &Broker, samples: &mut Vec<Sample>) {
    for tenant in broker.limited_tenants() {
        let labels = vec![("tenant", tenant.name)];
        let values = [
            (&metrics::TENANT_PRODUCERS, tenant.producers as f64),
            (&metrics::TENANT_CONSUMERS, tenant.consumers as f64),
            (&metrics::TENANT_REFUSALS, tenant.refusals as f64),
        ];
        add_all(&values, &labels, samples);
        let stored = tenant.stored_bytes.map(|bytes| (&metrics::TENANT_STORED, bytes as f64));
        add_all(stored.as_slice(), &labels, samples);
    }
}

async fn add_topics(state: &AdminState, broker: &Broker, samples: &mut Vec<Sample>) {
    let mut topics = broker.loaded_topics();
    topics.sort_by(|left, right| left.name().cmp(right.name()));
    let mut by_namespace: BTreeMap<String, u64> = BTreeMap::new();
    let mut left_out = 0_u64;
    let mut consumers = Consumers { room: state.config.consumer_series_max, left_out: 0 };
    for (index, topic) in topics.iter().enumerate() {
        let namespace = topic.name().namespace().to_string();
        *by_namespace.entry(namespace.clone()).or_default() += 1;
        if index >= state.config.topic_series_max {
            left_out += 1;
            continue;
        }
        let labels = vec![("namespace", namespace), ("topic", topic.name().to_string())];
        add_topic(&topic.stats().await, &labels, &mut consumers, samples);
    }
    for (namespace, count) in by_namespace {
        let labels = vec![("namespace", namespace)];
        samples.push(Sample { metric: &metrics::TOPICS, labels, value: count as f64 });
    }
    for (namespace, sleeping) in broker.sleeping_topics() {
        let values = [
            (&metrics::SLEEPING_TOPICS, sleeping.topics as f64),
            (&metrics::SLEEPING_BYTES, sleeping.bytes as f64),
            (&metrics::SLEEPING_BACKLOG, sleeping.backlog as f64),
        ];
        add_all(&values, &vec![("namespace", namespace.to_string())], samples);
    }
    samples.push(Sample::plain(&metrics::TOPIC_SERIES_LEFT_OUT, left_out as f64));
    samples.push(Sample::plain(&metrics::CONSUMER_SERIES_LEFT_OUT, consumers.left_out as f64));
}

fn add_topic(
    stats: &TopicStats,
    labels: &Labels,
    consumers: &mut Consumers,
    samples: &mut Vec<Sample>,
) {
    let consumer_count: usize = stats.subscriptions.iter().map(|one| one.consumers.len()).sum();
    let backlog: u64 = stats.subscriptions.iter().map(|one| one.backlog_entries).sum();
    let stored: u64 = stats.store_latencies.iter().sum();
    let values: [(&'static Metric, f64); 19] = [
        (&metrics::SUBSCRIPTIONS, stats.subscriptions.len() as f64),
        (&metrics::PRODUCERS, stats.publishers.len() as f64),
        (&metrics::CONSUMERS, consumer_count as f64),
        (&metrics::RATE_IN, stats.inward.message_rate),
        (&metrics::RATE_OUT, stats.outward.message_rate),
        (&metrics::THROUGHPUT_IN, stats.inward.byte_rate),
        (&metrics::THROUGHPUT_OUT, stats.outward.byte_rate),
        (&metrics::BYTES_IN, stats.inward.bytes as f64),
        (&metrics::MESSAGES_IN, stats.inward.messages as f64),
        (&metrics::BYTES_OUT, stats.outward.bytes as f64),
        (&metrics::MESSAGES_OUT, stats.outward.messages as f64),
        (&metrics::AVERAGE_MESSAGE, stats.average_message_bytes),
        (&metrics::STORAGE, (stats.storage_bytes * u64::from(stats.copies)) as f64),
        (&metrics::STORAGE_LOGICAL, stats.storage_bytes as f64),
        (&metrics::STORAGE_BACKLOG, stats.backlog_bytes as f64),
        (&metrics::STORAGE_WRITES, stored as f64 / 60.0),
        (&metrics::STORAGE_READS, stats.read_rate),
        (&metrics::STORED, stored as f64),
        (&metrics::BACKLOG, backlog as f64),
    ];
    add_all(&values, labels, samples);
    let limit = stats.backlog_bytes_max.map(|limit| (&metrics::STORAGE_BACKLOG_MAX, limit as f64));
    add_all(limit.as_slice(), labels, samples);
    for (metrics, counts) in [
        (&metrics::STORED_BY_LATENCY[..], &stats.store_latencies),
        (&metrics::STORED_BY_SIZE[..], &stats.entry_sizes),
    ] {
        let values = metrics.iter().zip(counts).map(|(metric, count)| (*metric, *count as f64));
        add_all(&values.collect::<Vec<_>>(), labels, samples);
    }
    for subscription in &stats.subscriptions {
        let mut labels = labels.clone();
        labels.push(("subscription", subscription.name.clone()));
        add_subscription(subscription, &labels, samples);
        consumers.add(&subscription.consumers, &labels, samples);
    }
}

fn add_subscription(stats: &SubscriptionStats, labels: &Labels, samples: &mut Vec<Sample>) {
    let undelayed = stats.backlog_entries.saturating_sub(stats.delayed);
    let values: [(&'static Metric, f64); 11] = [
        (&metrics::SUBSCRIPTION_BACKLOG, stats.backlog_entries as f64),
        (&metrics::SUBSCRIPTION_BACKLOG_NO_DELAYED, undelayed as f64),
        (&metrics::SUBSCRIPTION_DELAYED, stats.delayed as f64),
        (&metrics::SUBSCRIPTION_REPLAY, stats.in_replay as f64),
        (&metrics::SUBSCRIPTION_REDELIVER, stats.redeliver_rate),
        (&metrics::SUBSCRIPTION_ACK_RATE, stats.ack_rate),
        (&metrics::SUBSCRIPTION_UNACKED, stats.unacked_messages as f64),
        (&metrics::SUBSCRIPTION_BLOCKED, f64::from(u8::from(stats.blocked_on_unacked))),
        (&metrics::SUBSCRIPTION_RATE_OUT, stats.outward.message_rate),
        (&metrics::SUBSCRIPTION_THROUGHPUT_OUT, stats.outward.byte_rate),
        (&metrics::SUBSCRIPTION_CONSUMERS, stats.consumers.len() as f64),
    ];
    add_all(&values, labels, samples);
}

/// The consumers with metrics of their own, which are bounded because clients come and go.
struct Consumers {
    /// Consumers that may be added.
    room: usize,
    left_out: usize,
}

impl Consumers {
    fn add(&mut self, consumers: &[ConsumerStats], labels: &Labels, samples: &mut Vec<Sample>) {
        // Clients choose names and ids, so several consumers may have the same.
        let mut by_name: BTreeMap<(&str, u64), Vec<&ConsumerStats>> = BTreeMap::new();
        for consumer in consumers {
            let name = (consumer.consumer_name.as_str(), consumer.consumer_id);
            by_name.entry(name).or_default().push(consumer);
        }
        for ((name, id), same) in by_name {
            if self.room == 0 {
                self.left_out += same.len();
                continue;
            }
            self.room -= 1;
            let sum = |value: fn(&ConsumerStats) -> f64| same.iter().map(|one| value(one)).sum();
            let is_blocked = same.iter().any(|one| one.blocked_on_unacked);
            let values: [(&'static Metric, f64); 7] = [
                (&metrics::CONSUMER_REDELIVER, sum(|one| one.redeliver_rate)),
                (&metrics::CONSUMER_ACK_RATE, sum(|one| one.ack_rate)),
                (&metrics::CONSUMER_UNACKED, sum(|one| one.unacked_messages as f64)),
                (&metrics::CONSUMER_BLOCKED, f64::from(u8::from(is_blocked))),
                (&metrics::CONSUMER_RATE_OUT, sum(|one| one.outward.message_rate)),
                (&metrics::CONSUMER_THROUGHPUT_OUT, sum(|one| one.outward.byte_rate)),
                (&metrics::CONSUMER_PERMITS, sum(|one| one.available_permits as f64)),
            ];
            let mut labels = labels.clone();
            labels.push(("consumer_name", name.to_owned()));
            labels.push(("consumer_id", id.to_string()));
            add_all(&values, &labels, samples);
        }
    }
}

fn add_all(values: &[(&'static Metric, f64)], labels: &Labels, samples: &mut Vec<Sample>) {
    samples.extend(values.iter().map(|&(metric, value)| Sample {
        metric,
        labels: labels.clone(),
        value,
    }));
}
