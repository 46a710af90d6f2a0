//! The runs whose topics share the logs of their bundles, with limits so small that segments end, entries
//! are copied, bundles are split and merged, and topics sleep and change between virtual and own ledgers.

use std::time::Duration;

use super::draw::Draw;
use super::shape::Topology;
use crate::broker::SharingConfig;

/// Share of swarm seeds at format level 7.
const SHARING_PERCENT: u64 = 30;
/// A number of topics, or a rate, that no bundle of a run reaches.
const NEVER: u64 = 100_000;

pub(super) fn reshapes_by_load(config: &SharingConfig) -> bool {
    config.bundle_topics_max.min(config.bundle_rate_max) < NEVER
}

/// Returns the settings of a seed, if it is one of these runs.
pub(super) fn draw_sharing(draw: &Draw, topology: Topology) -> Option<SharingConfig> {
    (topology == Topology::Swarm && draw.chance("sharing", SHARING_PERCENT)).then(|| {
        SharingConfig {
            busy_topic_rate: draw.pick("busy rate", &[10, 30, 1000]),
            topic_sleep_time: Duration::from_secs(draw.pick("sleep time", &[0, 0, 8])),
            bundle_ledger_keep_time: Duration::from_secs(1),
            bundle_topics_max: draw.pick("bundle topics", &[2, 4, NEVER, NEVER]),
            bundle_rate_max: draw.pick("bundle rate", &[20, NEVER]),
            light_rounds: 2,
            awake_topics_max: draw.pick("awake topics", &[0, 0, 1000]),
            segment_weight: draw.pick("segment", &[8 << 10, 32 << 10, 256 << 10]),
            log_entry_bytes: draw.pick("log entry", &[200, 16 << 10]),
            virtual_entries_max: draw.pick("virtual entries", &[5, 30, 1000]),
            virtual_bytes_max: 256 << 10,
            table_runs_max: draw.pick("table runs", &[100, 100_000, 100_000]),
        }
    })
}
