//! The Kafka front end (`docs/internals/kafka.md`): `serve.rs` reads requests, and `api` has a handler for
//! each.

mod acls;
mod api;
mod config;
mod connection;
mod fetch_session;
mod listener;
mod login;
mod lookups;
mod membership;
mod metrics;
mod partition_writer;
mod pattern;
mod refusal;
mod rights;
mod sasl;
mod serve;
mod share_session;
mod sharing;

pub use config::KafkaConfig;
pub use listener::KafkaFrontend;
