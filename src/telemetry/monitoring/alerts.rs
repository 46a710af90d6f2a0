//! The alert rules. Each alert has a section of its name in `docs/operating/alerts.md`.

/// The page with the sections, as seen from the file with the rules.
const PAGE: &str = "../alerts.md";

pub(super) struct Alert {
    pub(super) name: &'static str,
    pub(super) query: &'static str,
    /// The time for which the query must have results.
    hold: &'static str,
    severity: Severity,
    summary: &'static str,
}

#[derive(Clone, Copy, Debug)]
enum Severity {
    /// Clients are affected, or soon will be.
    Critical,
    Warning,
}

const fn alert(
    name: &'static str,
    severity: Severity,
    hold: &'static str,
    query: &'static str,
    summary: &'static str,
) -> Alert {
    Alert { name, query, hold, severity, summary }
}

pub(super) const ALERTS: &[Alert] = &[
    alert(
        "SeawallNodeDown",
        Severity::Critical,
        "2m",
        r#"up{job="seawall"} == 0"#,
        "{{ $labels.instance }} does not answer",
    ),
    alert(
        "SeawallNodeNotReady",
        Severity::Critical,
        "5m",
        "seawall_ready == 0",
        "{{ $labels.instance }} runs but does not serve clients",
    ),
    alert(
        "SeawallNoMetadataLeader",
        Severity::Critical,
        "1m",
        "sum by (cluster) (seawall_metadata_leader) == 0",
        "The metadata group of {{ $labels.cluster }} has no leader",
    ),
    alert(
        "SeawallMetadataFilling",
        Severity::Warning,
        "5m",
        "max by (cluster) (seawall_metadata_store_bytes / seawall_metadata_store_limit_bytes) > 0.8",
        "The metadata store of {{ $labels.cluster }} has reached 80 % of its limit",
    ),
    alert(
        "SeawallMetadataFull",
        Severity::Critical,
        "1m",
        "max by (cluster) (seawall_metadata_store_bytes / seawall_metadata_store_limit_bytes) > 0.999",
        "The metadata store of {{ $labels.cluster }} is full",
    ),
    alert(
        "SeawallBookieReadOnly",
        Severity::Warning,
        "5m",
        "seawall_bookie_read_only == 1",
        "The disks of {{ $labels.instance }} are nearly full",
    ),
    alert(
        "SeawallDiskFilling",
        Severity::Warning,
        "30m",
        "predict_linear(seawall_bookie_free_bytes[3h], 12 * 3600) < 0",
        "The disks of {{ $labels.instance }} will be full within 12 hours",
    ),
    alert(
        "SeawallDamagedCopies",
        Severity::Warning,
        "0m",
        "increase(seawall_bookie_corrupt_found_total[1h]) > 0",
        "{{ $labels.instance }} found damaged copies of entries",
    ),
    alert(
        "SeawallRepairStuck",
        Severity::Warning,
        "5m",
        "max by (cluster) (min_over_time(seawall_under_replicated_ledgers[30m])) > 0 and max by (cluster) \
         (delta(seawall_under_replicated_ledgers[30m])) >= 0",
        "{{ $value }} ledgers of {{ $labels.cluster }} lack copies, and their number does not fall",
    ),
    alert(
        "SeawallNoAuditor",
        Severity::Warning,
        "5m",
        "sum by (cluster) (seawall_auditor) == 0",
        "No node of {{ $labels.cluster }} looks for ledgers to repair",
    ),
    alert(
        "SeawallSlowStorage",
        Severity::Warning,
        "10m",
        r#"pulsar_broker_publish_latency{quantile="0.99"} > 1000"#,
        "{{ $labels.instance }} needs {{ $value | humanize }} ms or more to store one message in a hundred",
    ),
    alert(
        "SeawallConnectionsRefused",
        Severity::Warning,
        "0m",
        "increase(seawall_pulsar_connections_refused_total[5m]) > 0",
        "{{ $labels.instance }} refuses clients because too many are connected",
    ),
    alert(
        "SeawallBacklogGrowing",
        Severity::Warning,
        "30m",
        "pulsar_subscription_back_log > 100000 and delta(pulsar_subscription_back_log[30m]) > 0",
        "{{ $labels.subscription }} of {{ $labels.topic }} falls behind",
    ),
    alert(
        "SeawallBacklogQuota",
        Severity::Warning,
        "5m",
        "pulsar_storage_backlog_size / pulsar_storage_backlog_quota_limit > 0.8",
        "The backlog of {{ $labels.topic }} has reached 80 % of its quota",
    ),
    alert(
        "SeawallSubscriptionBlocked",
        Severity::Warning,
        "15m",
        "pulsar_subscription_blocked_on_unacked_messages == 1",
        "{{ $labels.subscription }} of {{ $labels.topic }} does not acknowledge its messages",
    ),
];

/// Returns the alert rules in the format that Prometheus reads.
pub fn rules() -> String {
    let mut text = "\
# Alert rules for Prometheus. Printed by `seawall config alerts`.
groups:
  - name: seawall
    rules:
"
    .to_owned();
    for Alert { name, query, hold, severity, summary } in ALERTS {
        let severity = format!("{severity:?}").to_lowercase();
        let section = name.to_lowercase();
        text.push_str(&format!(
            "      - alert: {name}
        expr: '{query}'
        for: {hold}
        labels:
          severity: {severity}
        annotations:
          summary: '{summary}'
          runbook_url: '{PAGE}#{section}'
"
        ));
    }
    text
}
