//! Scripted scenarios in simulated time, each with the promise that it protects
//! (`docs/internals/scenarios.md`).
#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the scenario")]
#![allow(clippy::disallowed_methods, reason = "each world needs a thread of its own")]

mod bookie_loss;
mod compaction;
mod deduplication;
mod determinism;
mod failed_sync;
mod flipped_bytes;
mod full_stores;
mod journal_directories;
mod ledger_directories;
mod many_topics;
mod metadata_group;
mod metadata_members;
mod mixed_versions;
mod node_away;
mod non_persistent;
mod ownership;
mod policies;
mod recording;
mod repair;
mod restored_metadata;
mod schemas;
mod shrunk_runs;
mod stories;
mod story;
mod streams;
mod subscribers;
mod support;
mod too_few_bookies;
mod transactions;
mod tunnels;
mod visited_marks;
