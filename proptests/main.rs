//! Property tests: models, codecs and conformance, in one binary.

#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod bookie_model;
mod both_conformance;
mod clock_conformance;
mod consensus_exploration;
mod consensus_model;
mod consensus_scripts;
mod consensus_storms;
mod consensus_world;
mod crash_states;
mod cursor_model;
mod disk_conformance;
mod dispatch_model;
mod fidelity;
mod fuzz;
mod grpc_ledgers;
mod grpc_streams;
mod hostile;
mod hostile_http;
mod index_conformance;
mod index_damage;
mod journal_model;
mod ledger_world;
mod ledger_writer_model;
mod logins;
mod managed_ledger_model;
mod metadata_group_in_simulation;
mod metadata_migration;
mod metadata_store_model;
mod network_conformance;
mod node_place;
mod node_start;
mod pulsar_codec;
mod recovery_model;
mod remote_bookie_in_simulation;
mod repair_model;
mod repair_world;
mod roles;
mod rpc_in_simulation;
mod small_node;
mod streams_model;
mod traces;
mod transactions_model;
#[path = "../sim-tests/visited_marks.rs"]
mod visited_marks;
