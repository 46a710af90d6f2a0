//! Pulsar's binary protocol, version 20, as used by 4.x client libraries.
//! `docs/internals/pulsar_compatibility.md` documents the behaviour of each command.

mod commands;
mod config;
mod connection;
mod error_map;
mod listener;
mod relay;
mod tunnel;

pub use config::PulsarConfig;
pub use listener::{PulsarFrontend, host_for_tls};
