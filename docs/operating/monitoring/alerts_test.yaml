# Tests of the alert rules: promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  # Node a ends after one minute.
  - interval: 1m
    input_series:
      - series: 'up{job="seawall", instance="a"}'
        values: '1 0x9'
      - series: 'up{job="seawall", instance="b"}'
        values: '1x9'
      - series: 'up{job="other", instance="a"}'
        values: '0x9'
    alert_rule_test:
      - eval_time: 2m
        alertname: SeawallNodeDown
      - eval_time: 4m
        alertname: SeawallNodeDown
        exp_alerts:
          - exp_labels: { severity: critical, job: seawall, instance: a }
            exp_annotations:
              summary: 'a does not answer'
              runbook_url: '../alerts.md#seawallnodedown'
  # Node a starts for long.
  - interval: 1m
    input_series:
      - series: 'seawall_ready{cluster="c", instance="a"}'
        values: '0x20'
      - series: 'seawall_ready{cluster="c", instance="b"}'
        values: '0x3 1x17'
    alert_rule_test:
      - eval_time: 4m
        alertname: SeawallNodeNotReady
      - eval_time: 6m
        alertname: SeawallNodeNotReady
        exp_alerts:
          - exp_labels: { severity: critical, cluster: c, instance: a }
            exp_annotations:
              summary: 'a runs but does not serve clients'
              runbook_url: '../alerts.md#seawallnodenotready'
  # The leader changes within a minute, and is lost later.
  - interval: 1m
    input_series:
      - series: 'seawall_metadata_leader{cluster="c", instance="a"}'
        values: '1 1 0x9'
      - series: 'seawall_metadata_leader{cluster="c", instance="b"}'
        values: '0 0 0 1 1 0x9'
      - series: 'seawall_metadata_leader{cluster="d", instance="x"}'
        values: '1x20'
    alert_rule_test:
      - eval_time: 4m
        alertname: SeawallNoMetadataLeader
      - eval_time: 7m
        alertname: SeawallNoMetadataLeader
        exp_alerts:
          - exp_labels: { severity: critical, cluster: c }
            exp_annotations:
              summary: 'The metadata group of c has no leader'
              runbook_url: '../alerts.md#seawallnometadataleader'
  # The metadata store of c grows until it is full after 50 minutes; that of d stays half empty.
  - interval: 1m
    input_series:
      - series: 'seawall_metadata_store_bytes{cluster="c", instance="a"}'
        values: '500+10x60'
      - series: 'seawall_metadata_store_limit_bytes{cluster="c", instance="a"}'
        values: '1000x60'
      - series: 'seawall_metadata_store_bytes{cluster="d", instance="b"}'
        values: '500x60'
      - series: 'seawall_metadata_store_limit_bytes{cluster="d", instance="b"}'
        values: '1000x60'
    alert_rule_test:
      - eval_time: 30m
        alertname: SeawallMetadataFilling
      - eval_time: 40m
        alertname: SeawallMetadataFilling
        exp_alerts:
          - exp_labels: { severity: warning, cluster: c }
            exp_annotations:
              summary: 'The metadata store of c has reached 80 % of its limit'
              runbook_url: '../alerts.md#seawallmetadatafilling'
      - eval_time: 45m
        alertname: SeawallMetadataFull
      - eval_time: 55m
        alertname: SeawallMetadataFull
        exp_alerts:
          - exp_labels: { severity: critical, cluster: c }
            exp_annotations:
              summary: 'The metadata store of c is full'
              runbook_url: '../alerts.md#seawallmetadatafull'
  # The disk of a is full.
  - interval: 1m
    input_series:
      - series: 'seawall_bookie_read_only{cluster="c", instance="a"}'
        values: '1x20'
      - series: 'seawall_bookie_read_only{cluster="c", instance="b"}'
        values: '0x20'
    alert_rule_test:
      - eval_time: 4m
        alertname: SeawallBookieReadOnly
      - eval_time: 6m
        alertname: SeawallBookieReadOnly
        exp_alerts:
          - exp_labels: { severity: warning, cluster: c, instance: a }
            exp_annotations:
              summary: 'The disks of a are nearly full'
              runbook_url: '../alerts.md#seawallbookiereadonly'
  # The disk of a loses 1 GB a minute and is full after 10 hours; that of b loses a tenth of it.
  - interval: 1m
    input_series:
      - series: 'seawall_bookie_free_bytes{cluster="c", instance="a"}'
        values: '600e9-1e9x300'
      - series: 'seawall_bookie_free_bytes{cluster="c", instance="b"}'
        values: '600e9-1e8x300'
    alert_rule_test:
      - eval_time: 20m
        alertname: SeawallDiskFilling
      - eval_time: 4h
        alertname: SeawallDiskFilling
        exp_alerts:
          - exp_labels: { severity: warning, cluster: c, instance: a }
            exp_annotations:
              summary: 'The disks of a will be full within 12 hours'
              runbook_url: '../alerts.md#seawalldiskfilling'
  # Damage is found once.
  - interval: 1m
    input_series:
      - series: 'seawall_bookie_corrupt_found_total{cluster="c", instance="a"}'
        values: '0x9 3x90'
      - series: 'seawall_bookie_corrupt_found_total{cluster="c", instance="b"}'
        values: '2x99'
    alert_rule_test:
      - eval_time: 8m
        alertname: SeawallDamagedCopies
      - eval_time: 15m
        alertname: SeawallDamagedCopies
        exp_alerts:
          - exp_labels: { severity: warning, cluster: c, instance: a }
            exp_annotations:
              summary: 'a found damaged copies of entries'
              runbook_url: '../alerts.md#seawalldamagedcopies'
  # Repair makes progress in cluster d only.
  - interval: 1m
    input_series:
      - series: 'seawall_under_replicated_ledgers{cluster="c", instance="a"}'
        values: '0x9 7x90'
      - series: 'seawall_under_replicated_ledgers{cluster="c", instance="b"}'
        values: '0x9 7x90'
      - series: 'seawall_under_replicated_ledgers{cluster="d", instance="x"}'
        values: '900-5x99'
    alert_rule_test:
      - eval_time: 30m
        alertname: SeawallRepairStuck
      - eval_time: 50m
        alertname: SeawallRepairStuck
        exp_alerts:
          - exp_labels: { severity: warning, cluster: c }
            exp_annotations:
              summary: '7 ledgers of c lack copies, and their number does not fall'
              runbook_url: '../alerts.md#seawallrepairstuck'
  # The auditor moves within a minute, and is lost later.
  - interval: 1m
    input_series:
      - series: 'seawall_auditor{cluster="c", instance="a"}'
        values: '1 0x20'
      - series: 'seawall_auditor{cluster="c", instance="b"}'
        values: '0 0 1 1 0x20'
    alert_rule_test:
      - eval_time: 4m
        alertname: SeawallNoAuditor
      - eval_time: 10m
        alertname: SeawallNoAuditor
        exp_alerts:
          - exp_labels: { severity: warning, cluster: c }
            exp_annotations:
              summary: 'No node of c looks for ledgers to repair'
              runbook_url: '../alerts.md#seawallnoauditor'
  # Node a is slow.
  - interval: 1m
    input_series:
      - series: 'pulsar_broker_publish_latency{cluster="c", instance="a", quantile="0.99"}'
        values: '1500x20'
      - series: 'pulsar_broker_publish_latency{cluster="c", instance="a", quantile="0.5"}'
        values: '1200x20'
      - series: 'pulsar_broker_publish_latency{cluster="c", instance="b", quantile="0.99"}'
        values: '20x20'
    alert_rule_test:
      - eval_time: 9m
        alertname: SeawallSlowStorage
      - eval_time: 11m
        alertname: SeawallSlowStorage
        exp_alerts:
          - exp_labels: { severity: warning, cluster: c, instance: a, quantile: "0.99" }
            exp_annotations:
              summary: 'a needs 1.5k ms or more to store one message in a hundred'
              runbook_url: '../alerts.md#seawallslowstorage'
  # Node a refuses clients for a while.
  - interval: 1m
    input_series:
      - series: 'seawall_pulsar_connections_refused_total{cluster="c", instance="a"}'
        values: '0 0 0 5 9x20'
    alert_rule_test:
      - eval_time: 2m
        alertname: SeawallConnectionsRefused
      - eval_time: 5m
        alertname: SeawallConnectionsRefused
        exp_alerts:
          - exp_labels: { severity: warning, cluster: c, instance: a }
            exp_annotations:
              summary: 'a refuses clients because too many are connected'
              runbook_url: '../alerts.md#seawallconnectionsrefused'
  # Subscription s falls behind; r is far behind and catches up.
  - interval: 1m
    input_series:
      - series: 'pulsar_subscription_back_log{cluster="c", topic="t", subscription="s"}'
        values: '90000+1000x99'
      - series: 'pulsar_subscription_back_log{cluster="c", topic="t", subscription="r"}'
        values: '900000-1000x99'
    alert_rule_test:
      - eval_time: 30m
        alertname: SeawallBacklogGrowing
      - eval_time: 50m
        alertname: SeawallBacklogGrowing
        exp_alerts:
          - exp_labels: { severity: warning, cluster: c, topic: t, subscription: s }
            exp_annotations:
              summary: 's of t falls behind'
              runbook_url: '../alerts.md#seawallbackloggrowing'
  # Topic t approaches its quota, and u has none.
  - interval: 1m
    input_series:
      - series: 'pulsar_storage_backlog_size{cluster="c", topic="t"}'
        values: '70+2x20'
      - series: 'pulsar_storage_backlog_quota_limit{cluster="c", topic="t"}'
        values: '100x20'
      - series: 'pulsar_storage_backlog_size{cluster="c", topic="u"}'
        values: '900x20'
    alert_rule_test:
      - eval_time: 9m
        alertname: SeawallBacklogQuota
      - eval_time: 12m
        alertname: SeawallBacklogQuota
        exp_alerts:
          - exp_labels: { severity: warning, cluster: c, topic: t }
            exp_annotations:
              summary: 'The backlog of t has reached 80 % of its quota'
              runbook_url: '../alerts.md#seawallbacklogquota'
  # Subscription s is blocked.
  - interval: 1m
    input_series:
      - series: 'pulsar_subscription_blocked_on_unacked_messages{cluster="c", topic="t", subscription="s"}'
        values: '1x30'
    alert_rule_test:
      - eval_time: 14m
        alertname: SeawallSubscriptionBlocked
      - eval_time: 16m
        alertname: SeawallSubscriptionBlocked
        exp_alerts:
          - exp_labels: { severity: warning, cluster: c, topic: t, subscription: s }
            exp_annotations:
              summary: 's of t does not acknowledge its messages'
              runbook_url: '../alerts.md#seawallsubscriptionblocked'
