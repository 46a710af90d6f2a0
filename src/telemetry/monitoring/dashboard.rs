//! The Grafana dashboard: rows of panels, whose descriptions are those of the metrics they show.

use serde_json::{Value, json};

use super::query::{metrics_of, restricted};

/// Columns of Grafana's grid.
const WIDTH: usize = 24;
const PANEL_WIDTH: usize = 8;
const PANEL_HEIGHT: usize = 8;
/// The oldest version of the format that Grafana 10 reads without conversion.
const SCHEMA: u32 = 38;
/// Restricts all queries to the nodes chosen at the top of the dashboard.
const CHOSEN: &str = r#"cluster=~"$cluster", instance=~"$node""#;

struct Panel {
    title: &'static str,
    /// Grafana's name of the unit.
    unit: &'static str,
    /// Each with the name of its lines.
    queries: &'static [(&'static str, &'static str)],
}

const fn panel(
    title: &'static str,
    unit: &'static str,
    queries: &'static [(&'static str, &'static str)],
) -> Panel {
    Panel { title, unit, queries }
}

const ROWS: &[(&str, &[Panel])] = &[
    (
        "Messages",
        &[
            panel(
                "Messages",
                "mps",
                &[("sum(pulsar_rate_in)", "published"), ("sum(pulsar_rate_out)", "delivered")],
            ),
            panel(
                "Traffic",
                "Bps",
                &[
                    ("sum(pulsar_throughput_in)", "published"),
                    ("sum(pulsar_throughput_out)", "delivered"),
                ],
            ),
            panel(
                "Time to store a message",
                "ms",
                &[(
                    r#"max by (quantile) (pulsar_broker_publish_latency{quantile=~"0.5|0.99|0.999"})"#,
                    "quantile {{quantile}}",
                )],
            ),
            panel(
                "Stored entries by time",
                "ops",
                &[
                    (
                        "sum(pulsar_storage_write_latency_le_0_5 + pulsar_storage_write_latency_le_1 + \
                         pulsar_storage_write_latency_le_5) / 60",
                        "up to 5 ms",
                    ),
                    (
                        "sum(pulsar_storage_write_latency_le_10 + pulsar_storage_write_latency_le_20 + \
                         pulsar_storage_write_latency_le_50) / 60",
                        "5 to 50 ms",
                    ),
                    (
                        "sum(pulsar_storage_write_latency_le_100 + pulsar_storage_write_latency_le_200 + \
                         pulsar_storage_write_latency_le_1000) / 60",
                        "50 ms to 1 s",
                    ),
                    ("sum(pulsar_storage_write_latency_overflow) / 60", "longer"),
                ],
            ),
            panel(
                "Clients",
                "short",
                &[
                    ("sum(pulsar_producers_count)", "producers"),
                    ("sum(pulsar_consumers_count)", "consumers"),
                    ("sum(pulsar_active_connections)", "connections"),
                    ("sum(seawall_kafka_connections)", "Kafka connections"),
                ],
            ),
            panel(
                "Kafka requests",
                "ops",
                &[(
                    "sum by (api) (rate(seawall_kafka_requests_total[$__rate_interval]))",
                    "{{api}}",
                )],
            ),
            panel(
                "Connections closed by the node",
                "ops",
                &[
                    (
                        "sum(rate(seawall_pulsar_connections_refused_total[$__rate_interval]))",
                        "too many connections",
                    ),
                    (
                        "sum(rate(seawall_pulsar_protocol_errors_total[$__rate_interval]))",
                        "protocol errors",
                    ),
                ],
            ),
        ],
    ),
    (
        "Topics and subscriptions",
        &[
            panel("Busiest topics", "mps", &[("topk(10, pulsar_rate_in)", "{{topic}}")]),
            panel(
                "Largest backlogs",
                "short",
                &[("topk(10, pulsar_subscription_back_log)", "{{topic}} {{subscription}}")],
            ),
            panel(
                "Most unacknowledged messages",
                "short",
                &[("topk(10, pulsar_subscription_unacked_messages)", "{{topic}} {{subscription}}")],
            ),
            panel(
                "Most redeliveries",
                "mps",
                &[(
                    "topk(10, pulsar_subscription_msg_rate_redeliver)",
                    "{{topic}} {{subscription}}",
                )],
            ),
            panel("Largest topics", "bytes", &[("topk(10, pulsar_storage_size)", "{{topic}}")]),
            panel(
                "Loaded topics",
                "short",
                &[("sum by (instance) (pulsar_topics_count)", "{{instance}}")],
            ),
        ],
    ),
    (
        "Storage",
        &[
            panel(
                "Stored by bookies",
                "Bps",
                &[(
                    "sum by (instance) (rate(seawall_bookie_bytes_added_total[$__rate_interval]))",
                    "{{instance}}",
                )],
            ),
            panel(
                "Journal syncs",
                "ops",
                &[(
                    "sum by (instance) (rate(seawall_bookie_journal_syncs_total[$__rate_interval]))",
                    "{{instance}}",
                )],
            ),
            panel(
                "Entries in one sync",
                "short",
                &[(
                    "sum by (instance) (rate(seawall_bookie_entries_added_total[$__rate_interval])) / sum by \
                     (instance) (rate(seawall_bookie_journal_syncs_total[$__rate_interval]))",
                    "{{instance}}",
                )],
            ),
            panel("Free disk space", "bytes", &[("seawall_bookie_free_bytes", "{{instance}}")]),
            panel(
                "Reads from disk",
                "ops",
                &[(
                    "rate(seawall_bookie_read_cache_misses_total[$__rate_interval])",
                    "{{instance}}",
                )],
            ),
            panel(
                "Damaged copies found",
                "short",
                &[("seawall_bookie_corrupt_found_total", "{{instance}}")],
            ),
        ],
    ),
    (
        "Cluster",
        &[
            panel("Ready nodes", "short", &[("sum(seawall_ready)", "ready")]),
            panel(
                "Ledgers to repair",
                "short",
                &[("max(seawall_under_replicated_ledgers)", "ledgers")],
            ),
            panel(
                "Repair",
                "Bps",
                &[("rate(seawall_repair_bytes_copied_total[$__rate_interval])", "{{instance}}")],
            ),
            panel("Metadata leader", "short", &[("seawall_metadata_leader", "{{instance}}")]),
            panel(
                "Metadata changes",
                "ops",
                &[("max(deriv(seawall_metadata_committed[5m]))", "changes")],
            ),
            panel(
                "Metadata size",
                "bytes",
                &[
                    ("max(seawall_metadata_store_bytes)", "used"),
                    ("min(seawall_metadata_store_limit_bytes)", "limit"),
                ],
            ),
            panel(
                "Unavailable bookies",
                "short",
                &[
                    ("sum(seawall_bookie_read_only)", "read-only"),
                    ("sum(seawall_bookie_poisoned)", "journal failed"),
                    ("sum(seawall_bookie_draining)", "draining"),
                ],
            ),
        ],
    ),
];

/// Returns the dashboard in the format that Grafana imports.
pub fn dashboard() -> String {
    let mut panels = Vec::new();
    let mut top = 0;
    for (title, row) in ROWS {
        let position = json!({ "x": 0, "y": top, "w": WIDTH, "h": 1 });
        let id = panels.len() + 1;
        panels.push(
            json!({ "id": id, "type": "row", "title": title, "gridPos": position, "panels": [] }),
        );
        top += 1;
        for (index, panel) in row.iter().enumerate() {
            let (line, column) = (index * PANEL_WIDTH / WIDTH, index * PANEL_WIDTH % WIDTH);
            let place = (column, top + line * PANEL_HEIGHT);
            panels.push(panel_json(panel, panels.len() + 1, place));
        }
        top += row.len().div_ceil(WIDTH / PANEL_WIDTH) * PANEL_HEIGHT;
    }
    let dashboard = json!({
        "uid": "seawall",
        "title": "Seawall",
        "description": "Printed by `seawall config dashboard`.",
        "tags": ["seawall"],
        "schemaVersion": SCHEMA,
        "editable": true,
        "refresh": "30s",
        "time": { "from": "now-1h", "to": "now" },
        "templating": { "list": [
            { "name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus" },
            variable("cluster", "Cluster", "label_values(seawall_ready, cluster)"),
            variable("node", "Node", r#"label_values(seawall_ready{cluster=~"$cluster"}, instance)"#),
        ] },
        "panels": panels,
    });
    format!("{dashboard:#}\n")
}

/// Returns a choice of label values at the top of the dashboard; all of them by default.
fn variable(name: &str, label: &str, query: &str) -> Value {
    json!({
        "name": name,
        "label": label,
        "type": "query",
        "datasource": source(),
        "query": { "query": query, "refId": name },
        "refresh": 2,
        "sort": 1,
        "multi": true,
        "includeAll": true,
        "allValue": ".*",
        "current": { "text": "All", "value": "$__all" },
    })
}

fn source() -> Value {
    json!({ "type": "prometheus", "uid": "${datasource}" })
}

fn panel_json(panel: &Panel, id: usize, (x, y): (usize, usize)) -> Value {
    let mut described = Vec::new();
    let mut targets = Vec::new();
    for ((query, legend), name) in panel.queries.iter().zip('A'..) {
        for metric in metrics_of(query) {
            described.push(format!("`{}`: {}", metric.exposed_name(), metric.help));
        }
        targets.push(json!({
            "refId": name.to_string(),
            "datasource": source(),
            "expr": restricted(query, CHOSEN),
            "legendFormat": legend,
        }));
    }
    json!({
        "id": id,
        "type": "timeseries",
        "title": panel.title,
        "description": described.join("\n\n"),
        "datasource": source(),
        "gridPos": { "x": x, "y": y, "w": PANEL_WIDTH, "h": PANEL_HEIGHT },
        "fieldConfig": { "defaults": { "unit": panel.unit, "min": 0 }, "overrides": [] },
        "options": { "tooltip": { "mode": "multi", "sort": "desc" } },
        "targets": targets,
    })
}
