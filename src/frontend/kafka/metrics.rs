//! The metrics of the port. Messages and bytes are counted by their topics.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::connection::Connections;
use crate::runtime::Mutex;
use crate::telemetry::{MetricSource, Sample, metrics};

pub(super) struct Metrics {
    connections: Connections,
    /// By the name of their API.
    requests: Mutex<BTreeMap<&'static str, u64>>,
    failed_logins: AtomicU64,
}

impl Metrics {
    pub(super) fn new(connections: Connections) -> Self {
        // Panels show 0 instead of nothing before the first client.
        let requests = Mutex::new([("Produce", 0), ("Fetch", 0)].into());
        Self { connections, requests, failed_logins: AtomicU64::new(0) }
    }

    pub(super) fn count_request(&self, api: &'static str) {
        *self.requests.lock().entry(api).or_default() += 1;
    }

    pub(super) fn count_failed_login(&self) {
        self.failed_logins.fetch_add(1, Ordering::Relaxed);
    }
}

impl MetricSource for Metrics {
    fn samples(&self) -> Vec<Sample> {
        let (counts, failed_logins) =
            (self.connections.read(), self.failed_logins.load(Ordering::Relaxed));
        let mut samples = vec![
            Sample::plain(&metrics::KAFKA_CONNECTIONS, counts.active_connections as f64),
            Sample::plain(&metrics::KAFKA_REFUSED, counts.connections_refused as f64),
            Sample::plain(&metrics::KAFKA_PROTOCOL_ERRORS, counts.protocol_errors as f64),
            Sample::plain(&metrics::KAFKA_FAILED_LOGINS, failed_logins as f64),
        ];
        for (api, count) in self.requests.lock().iter() {
            let labels = vec![("api", (*api).to_owned())];
            samples.push(Sample { metric: &metrics::KAFKA_REQUESTS, labels, value: *count as f64 });
        }
        samples
    }
}
