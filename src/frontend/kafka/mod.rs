//! The Kafka front end (`docs/internals/kafka.md`): `serve.rs` reads requests, and `api` has a handler for
//! each.

mod api;
mod config;
mod connection;
mod fetch_session;
mod listener;
mod lookups;
mod membership;
mod partition_writer;
mod refusal;
mod rights;
mod serve;
mod share_session;
mod sharing;

pub use config::KafkaConfig;
pub use listener::KafkaFrontend;
