//! A standalone node with free ports and small files.

use std::path::PathBuf;

use seawall::bookie::BookieConfig;
use seawall::node::{Endpoint, NodeConfig};

pub fn small_node(data: PathBuf) -> NodeConfig {
    NodeConfig {
        pulsar: Endpoint::with_port(0),
        http: Endpoint::with_port(0),
        grpc: Endpoint::with_port(0),
        kafka: Endpoint::with_port(0),
        bookie: BookieConfig {
            journal_file_bytes: 4 * 1024 * 1024,
            write_cache_bytes: 4 * 1024 * 1024,
            entry_log_bytes: 8 * 1024 * 1024,
            free_space_low_bytes: 0,
            ..BookieConfig::below(&data)
        },
        ..NodeConfig::standalone(data)
    }
}
