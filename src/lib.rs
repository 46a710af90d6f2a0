//! The map of Seawall: one line per module, lowest layer first. Imports point down only (`tidy` checks it).
//! The path of one message through these modules is told in `docs/ARCHITECTURE.md`.

#[cfg(not(madsim))]
compile_error!(
    "build with --cfg madsim: .cargo/config.toml sets it, and an environment RUSTFLAGS replaces that line"
);

/// Credentials, permissions, and the decision who may do what.
pub mod access;
/// Stores entries of ledgers it does not understand.
pub mod bookie;
/// Topics, cursors, subscriptions; stores messages as clients send them, but knows no commands.
pub mod broker;
/// The words a person types.
pub mod cli;
/// Our own Pulsar client, used by the command line, the bench and the simulator's workloads.
pub mod client;
/// Connections of clients, below every protocol: accept loop, queues and limits.
pub mod connection;
/// Shared nouns: ids, positions, names, entries. No effects.
pub mod domain;
/// Translate client protocols to broker calls; decide nothing.
pub mod frontend;
/// `invariant!`, `reached!` and `in_state!`: assertions and coverage marks.
pub mod invariant;
/// Kafka's frames, messages and record batches.
pub mod kafka_protocol;
/// Experiments on whole clusters: campaigns of simulated runs, benchmarks, faults injected into real processes.
pub mod lab;
/// The client that makes bookies into a log: writer, reader, recovery.
pub mod ledger;
/// Small, strongly consistent, watched key-value store.
pub mod metadata;
/// Puts parts together, the same for production and simulation.
pub mod node;
/// Pulsar's frames, commands and entries, shared by the front ends and the client.
pub mod pulsar_protocol;
/// Generated node-to-node messages and services, and how they ride on runtime streams.
pub mod rpc;
/// The only door to the outside: clock, tasks, network, disk, ordered index, randomness.
pub mod runtime;
/// The definition of settings: type, default, bounds and documentation in one place.
pub mod settings;
/// Tries to break it all, from a seed.
pub mod simulator;
/// Metrics and logs.
pub mod telemetry;
/// Follows single messages from publish to delivery, for OpenTelemetry.
pub mod traces;

#[cfg(test)]
extern crate self as seawall;
#[cfg(test)]
mod tidy;
#[cfg(test)]
#[path = "../sim-tests/visited_marks.rs"]
mod visited_marks;
