//! Starts and stops the front end.

use std::sync::Arc;

use super::config::KafkaConfig;
use super::connection::Shared;
use super::metrics::Metrics;
use super::serve::serve;
use crate::broker::Broker;
use crate::connection::Connections;
use crate::runtime::{Listener, Runtime, Shutdown, Task};
use crate::telemetry::MetricSource;

/// Connections, half of them from one address. At the limit a new one replaces one that has only
/// negotiated, or is refused.
const CONNECTIONS_MAX: usize = 10_000;

/// A running Kafka front end. Dropping it does not stop it.
pub struct KafkaFrontend {
    local_address: String,
    connections: Connections,
    metrics: Arc<Metrics>,
    stop: Shutdown,
    serving: Task<()>,
}

impl KafkaFrontend {
    pub fn start(runtime: &Runtime, broker: Broker, config: KafkaConfig, port: Listener) -> Self {
        let connections =
            Connections::new("Kafka", runtime, CONNECTIONS_MAX, config.budget.clone());
        let metrics = Arc::new(Metrics::new(connections.clone()));
        let shared = Arc::new(Shared::new(runtime.clone(), broker, config, Arc::clone(&metrics)));
        let (local_address, stop) = (port.local_address(), Shutdown::new());
        let (accepting, signal) = (connections.clone(), stop.signal());
        let serving = runtime.tasks.spawn("kafka-listener", async move {
            let serve = |accepted, open| serve(Arc::clone(&shared), accepted, open);
            accepting.serve(port, signal, serve).await;
        });
        Self { local_address, connections, metrics, stop, serving }
    }

    pub const fn connections(&self) -> &Connections {
        &self.connections
    }

    pub fn metrics(&self) -> Arc<dyn MetricSource> {
        Arc::<Metrics>::clone(&self.metrics)
    }

    /// Returns the bound address, `host:port`.
    pub fn local_address(&self) -> &str {
        &self.local_address
    }

    /// Stops listening and closes every connection.
    pub async fn stop(self) {
        self.stop.trigger();
        // A cancelled task has stopped too.
        let _ = self.serving.await;
    }
}
