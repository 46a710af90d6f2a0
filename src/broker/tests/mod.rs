//! Tests of a broker over in-memory ledgers and metadata, used the way a front end uses it.

mod cluster;
mod reshaping;
mod sinks;

mod access;
mod administration;
mod bundle_logs;
mod compaction;
mod deduplication;
mod delays;
mod groups;
mod kafka_cleanup;
mod lifecycle;
mod policies;
mod publishing;
mod quotas;
mod sharing;
mod subscriptions;
mod transactions;
mod transient;

use crate::ledger::testing::in_runtime;
use cluster::{Cluster, options, producer_options, publish};
use sinks::{ConsumerProbe, ProducerProbe};
