# Alert rules for Prometheus. Printed by `seawall config alerts`.
groups:
  - name: seawall
    rules:
      - alert: SeawallNodeDown
        expr: 'up{job="seawall"} == 0'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} does not answer'
          runbook_url: '../alerts.md#seawallnodedown'
      - alert: SeawallNodeNotReady
        expr: 'seawall_ready == 0'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} runs but does not serve clients'
          runbook_url: '../alerts.md#seawallnodenotready'
      - alert: SeawallNoMetadataLeader
        expr: 'sum by (cluster) (seawall_metadata_leader) == 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The metadata group of {{ $labels.cluster }} has no leader'
          runbook_url: '../alerts.md#seawallnometadataleader'
      - alert: SeawallMetadataFilling
        expr: 'max by (cluster) (seawall_metadata_store_bytes / seawall_metadata_store_limit_bytes) > 0.8'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The metadata store of {{ $labels.cluster }} has reached 80 % of its limit'
          runbook_url: '../alerts.md#seawallmetadatafilling'
      - alert: SeawallMetadataFull
        expr: 'max by (cluster) (seawall_metadata_store_bytes / seawall_metadata_store_limit_bytes) > 0.999'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The metadata store of {{ $labels.cluster }} is full'
          runbook_url: '../alerts.md#seawallmetadatafull'
      - alert: SeawallBookieReadOnly
        expr: 'seawall_bookie_read_only == 1'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The disks of {{ $labels.instance }} are nearly full'
          runbook_url: '../alerts.md#seawallbookiereadonly'
      - alert: SeawallDiskFilling
        expr: 'predict_linear(seawall_bookie_free_bytes[3h], 12 * 3600) < 0'
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: 'The disks of {{ $labels.instance }} will be full within 12 hours'
          runbook_url: '../alerts.md#seawalldiskfilling'
      - alert: SeawallDamagedCopies
        expr: 'increase(seawall_bookie_corrupt_found_total[1h]) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} found damaged copies of entries'
          runbook_url: '../alerts.md#seawalldamagedcopies'
      - alert: SeawallRepairStuck
        expr: 'max by (cluster) (min_over_time(seawall_under_replicated_ledgers[30m])) > 0 and max by (cluster) (delta(seawall_under_replicated_ledgers[30m])) >= 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} ledgers of {{ $labels.cluster }} lack copies, and their number does not fall'
          runbook_url: '../alerts.md#seawallrepairstuck'
      - alert: SeawallNoAuditor
        expr: 'sum by (cluster) (seawall_auditor) == 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'No node of {{ $labels.cluster }} looks for ledgers to repair'
          runbook_url: '../alerts.md#seawallnoauditor'
      - alert: SeawallSlowStorage
        expr: 'pulsar_broker_publish_latency{quantile="0.99"} > 1000'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} needs {{ $value | humanize }} ms or more to store one message in a hundred'
          runbook_url: '../alerts.md#seawallslowstorage'
      - alert: SeawallConnectionsRefused
        expr: 'increase(seawall_pulsar_connections_refused_total[5m]) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} refuses clients because too many are connected'
          runbook_url: '../alerts.md#seawallconnectionsrefused'
      - alert: SeawallBacklogGrowing
        expr: 'pulsar_subscription_back_log > 100000 and delta(pulsar_subscription_back_log[30m]) > 0'
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.subscription }} of {{ $labels.topic }} falls behind'
          runbook_url: '../alerts.md#seawallbackloggrowing'
      - alert: SeawallBacklogQuota
        expr: 'pulsar_storage_backlog_size / pulsar_storage_backlog_quota_limit > 0.8'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The backlog of {{ $labels.topic }} has reached 80 % of its quota'
          runbook_url: '../alerts.md#seawallbacklogquota'
      - alert: SeawallSubscriptionBlocked
        expr: 'pulsar_subscription_blocked_on_unacked_messages == 1'
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.subscription }} of {{ $labels.topic }} does not acknowledge its messages'
          runbook_url: '../alerts.md#seawallsubscriptionblocked'
