//! Metrics and logs.

pub mod exposition;
mod latency;
pub mod logs;
pub mod metrics;
pub mod monitoring;
pub mod repeats;

pub use latency::{Latencies, LatencyRecord};
pub use metrics::{Metric, MetricKind, MetricSource, Sample};
