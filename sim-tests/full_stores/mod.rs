//! Protects P6 when bookies or the metadata store are full: publishers learn why they are refused, consumers
//! and administrators go on, also after a restart, and deleting or consuming ends it within a minute. The
//! intervals and the sizes of ledgers and entry logs are those of production.

mod bookies;
mod clients;
mod metadata;

use std::time::Duration;

use seawall::bookie::BookieConfig;
use seawall::broker::{BrokerConfig, SharingConfig};
use seawall::domain::{FormatLevel, Formats};
use seawall::ledger::Quorum;
use seawall::node::NodeConfig;
use seawall::simulator::plan::{Plan, Topology};
use seawall::simulator::shape::Shape;

use crate::support::{Stage, scenario_with};

const MEBIBYTE: u64 = 1 << 20;
/// `bookie.free_space_low_bytes`.
const RESERVE: u64 = 4 * MEBIBYTE;
const STORE_BYTES: u64 = 256 << 10;

fn three_nodes(plan: &mut Plan) {
    let quorum = Quorum { ensemble: 3, write: 3, ack: 2 };
    plan.shape = Shape { metadata: 3, bookies: 3, brokers: 3, shares_nodes: true, quorum };
}

fn plain(plan: &mut Plan) {
    (plan.http2, plan.tunnel, plan.is_tight, plan.deduplication) = (false, false, false, false);
    (plan.journal_directories, plan.ledger_directories) = (1, 1);
    plan.journal_file_bytes = RESERVE / 8;
    plan.workloads.clear();
    if plan.topology != Topology::Standalone {
        three_nodes(plan);
    }
}

fn like_production(config: &mut NodeConfig) {
    let (bookie, broker) = (BookieConfig::default(), BrokerConfig::default());
    config.bookie.free_space_low_bytes = RESERVE;
    config.bookie.write_cache_bytes = RESERVE as usize / 4;
    config.bookie.entry_log_bytes = bookie.entry_log_bytes;
    config.bookie.garbage_interval = bookie.garbage_interval;
    config.bookie.checkpoint_interval = bookie.checkpoint_interval;
    config.broker.trim_interval = broker.trim_interval;
    config.broker.ledger_entries_max = broker.ledger_entries_max;
    config.broker.cursor_ledger_entries_max = broker.cursor_ledger_entries_max;
    config.broker.topic_pending_max = broker.topic_pending_max;
    // All topics stay in the logs of their bundles.
    let sharing = SharingConfig { busy_topic_rate: u64::MAX, ..SharingConfig::default() };
    config.broker.sharing = SharingConfig { segment_weight: RESERVE / 8, ..sharing };
    config.metadata.store_bytes_max = STORE_BYTES;
}

/// Plays a scenario on one node or on three with all roles.
fn play<F>(topology: Topology, level: FormatLevel, play: fn(Stage) -> F)
where
    F: Future<Output = ()> + 'static,
{
    scenario_with(topology, plain, move |mut stage| async move {
        for node in &mut stage.cluster.nodes {
            node.configure(like_production);
            node.set_formats(Formats::writing(level));
        }
        restart_all(&mut stage).await;
        play(stage).await;
    });
}

async fn restart_all(stage: &mut Stage) {
    for node in &stage.cluster.nodes {
        node.machine.crash();
    }
    stage.pass(Duration::from_secs(1)).await;
    stage.wait_until_served().await;
    // The sessions of the former brokers end.
    stage.pass(Duration::from_secs(6)).await;
}

/// Defines a test for each level, on one node and on three.
macro_rules! everywhere {
    ($scenario:ident) => {
        mod $scenario {
            use seawall::domain::FormatLevel::{Seven, Six};
            use seawall::simulator::plan::Topology::{Cluster, Standalone};

            use crate::full_stores::play;

            #[test]
            fn alone_at_level_6() {
                play(Standalone, Six, super::$scenario);
            }

            #[test]
            fn alone_at_level_7() {
                play(Standalone, Seven, super::$scenario);
            }

            #[test]
            fn on_three_nodes_at_level_6() {
                play(Cluster, Six, super::$scenario);
            }

            #[test]
            fn on_three_nodes_at_level_7() {
                play(Cluster, Seven, super::$scenario);
            }
        }
    };
}
use everywhere;
