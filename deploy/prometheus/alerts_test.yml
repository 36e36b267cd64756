# Run with `promtool test rules alerts_test.yml`. In each test the node is healthy for 20 minutes.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="watershed"}', values: 1+0x20 0+0x20 }
    alert_rule_test:
      - { alertname: WatershedNodeDown, eval_time: 21m }
      - alertname: WatershedNodeDown
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: warning }
            exp_annotations:
              summary: Prometheus cannot scrape a node
              runbook: docs/monitoring/WatershedNodeDown.md
  - interval: 1m
    input_series:
      - { series: 'watershed_ready{job="watershed"}', values: 1+0x20 0+0x20 }
    alert_rule_test:
      - { alertname: WatershedNodeNotReady, eval_time: 21m }
      - alertname: WatershedNodeNotReady
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: warning }
            exp_annotations:
              summary: A node is not ready
              runbook: docs/monitoring/WatershedNodeNotReady.md
  - interval: 1m
    input_series:
      - { series: 'watershed_shard_has_quorum{shard="0",job="watershed"}', values: 1+0x20 0+0x20 }
      - { series: 'watershed_shard_has_quorum{shard="1",job="watershed"}', values: 1+0x20 1+0x20 }
      - { series: 'watershed_control_has_quorum{job="watershed"}', values: 1+0x20 1+0x20 }
    alert_rule_test:
      - { alertname: WatershedQuorumLost, eval_time: 21m }
      - alertname: WatershedQuorumLost
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: critical }
            exp_annotations:
              summary: A node cannot reach a majority of the replicas
              runbook: docs/monitoring/WatershedQuorumLost.md
  - interval: 1m
    input_series:
      - { series: 'watershed_shard_has_leader{job="watershed"}', values: 1+0x20 0+0x20 }
      - { series: 'watershed_shard_has_quorum{job="watershed"}', values: 1+0x20 1+0x20 }
    alert_rule_test:
      - { alertname: WatershedShardWithoutLeader, eval_time: 21m }
      - alertname: WatershedShardWithoutLeader
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: critical }
            exp_annotations:
              summary: A shard has a quorum but no leader
              runbook: docs/monitoring/WatershedShardWithoutLeader.md
  - interval: 1m
    input_series:
      - { series: 'watershed_control_leader{job="watershed"}', values: 2+0x20 0+0x20 }
      - { series: 'watershed_control_has_quorum{job="watershed"}', values: 1+0x20 1+0x20 }
    alert_rule_test:
      - { alertname: WatershedNoControlLeader, eval_time: 21m }
      - alertname: WatershedNoControlLeader
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: critical }
            exp_annotations:
              summary: The control group has no leader
              runbook: docs/monitoring/WatershedNoControlLeader.md
  - interval: 1m
    input_series:
      - { series: 'watershed_cluster_nodes_unreachable{job="watershed"}', values: 0+0x20 1+0x20 }
    alert_rule_test:
      - { alertname: WatershedNodeUnreachable, eval_time: 21m }
      - alertname: WatershedNodeUnreachable
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: warning }
            exp_annotations:
              summary: A member of the cluster is unreachable
              runbook: docs/monitoring/WatershedNodeUnreachable.md
  - interval: 1m
    input_series:
      - { series: 'watershed_shard_replicas_missing{shard="0",job="watershed"}', values: 0+0x20 1+0x20 }
    alert_rule_test:
      - { alertname: WatershedReplicasMissing, eval_time: 21m }
      - alertname: WatershedReplicasMissing
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: warning }
            exp_annotations:
              summary: Shards have fewer than three replicas
              runbook: docs/monitoring/WatershedReplicasMissing.md
  - interval: 1m
    input_series:
      - { series: 'watershed_shard_replica_lag_entries{job="watershed"}', values: 3+0x20 5000+0x20 }
    alert_rule_test:
      - { alertname: WatershedReplicaLagging, eval_time: 21m }
      - alertname: WatershedReplicaLagging
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: warning }
            exp_annotations:
              summary: A replica is far behind its leader
              runbook: docs/monitoring/WatershedReplicaLagging.md
  - interval: 1m
    input_series:
      - { series: 'watershed_disk_free_bytes{job="watershed"}', values: 50+0x20 10+0x20 }
      - { series: 'watershed_disk_size_bytes{job="watershed"}', values: 100+0x20 100+0x20 }
    alert_rule_test:
      - { alertname: WatershedDiskLow, eval_time: 21m }
      - alertname: WatershedDiskLow
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: warning }
            exp_annotations:
              summary: Less than 15 % of a data disk is free
              runbook: docs/monitoring/WatershedDiskLow.md
  - interval: 1m
    input_series:
      - { series: 'watershed_disk_full{shard="0",job="watershed"}', values: 0+0x20 0+0x20 }
      - { series: 'watershed_disk_stalled_seconds{job="watershed"}', values: 0+0x20 60+0x20 }
    alert_rule_test:
      - { alertname: WatershedDiskUnwritable, eval_time: 21m }
      - alertname: WatershedDiskUnwritable
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: critical }
            exp_annotations:
              summary: A data disk is full or hangs
              runbook: docs/monitoring/WatershedDiskUnwritable.md
  - interval: 1m
    input_series:
      - { series: 'watershed_certificate_expiry_timestamp_seconds{job="watershed"}', values: 9000000+0x20 600000+0x20 }
    alert_rule_test:
      - { alertname: WatershedCertificateExpiring, eval_time: 21m }
      - alertname: WatershedCertificateExpiring
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: warning }
            exp_annotations:
              summary: A certificate expires within 14 days
              runbook: docs/monitoring/WatershedCertificateExpiring.md
  - interval: 1m
    input_series:
      - { series: 'watershed_archive_failing_seconds{job="watershed"}', values: 0+0x20 400+0x20 }
    alert_rule_test:
      - { alertname: WatershedArchivingFails, eval_time: 21m }
      - alertname: WatershedArchivingFails
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: warning }
            exp_annotations:
              summary: Archiving has been failing for five minutes
              runbook: docs/monitoring/WatershedArchivingFails.md
  - interval: 1m
    input_series:
      - { series: 'watershed_hot_damaged_replicas{job="watershed"}', values: 0+0x20 1+0x20 }
    alert_rule_test:
      - { alertname: WatershedReplicaDamaged, eval_time: 20m }
      - alertname: WatershedReplicaDamaged
        eval_time: 25m
        exp_alerts:
          - exp_labels: { job: watershed, severity: warning }
            exp_annotations:
              summary: A node has found a file of its hot tier damaged
              runbook: docs/monitoring/WatershedReplicaDamaged.md
  - interval: 1m
    input_series:
      - { series: 'watershed_archive_backlog_bytes{job="watershed"}', values: 10+0x20 90+0x20 }
      - { series: 'watershed_archive_backlog_max_bytes{job="watershed"}', values: 100+0x20 100+0x20 }
    alert_rule_test:
      - { alertname: WatershedArchiveBacklogHigh, eval_time: 21m }
      - alertname: WatershedArchiveBacklogHigh
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: critical }
            exp_annotations:
              summary: The archive backlog is above 80 % of its limit
              runbook: docs/monitoring/WatershedArchiveBacklogHigh.md
  - interval: 1m
    input_series:
      - { series: 'watershed_dead_letters{job="watershed"}', values: 0+0x20 1+0x20 }
    alert_rule_test:
      - { alertname: WatershedDeadLetters, eval_time: 21m }
      - alertname: WatershedDeadLetters
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: warning }
            exp_annotations:
              summary: The lake has rejected events
              runbook: docs/monitoring/WatershedDeadLetters.md
  - interval: 1m
    input_series:
      - { series: 'watershed_lake_damaged_files{job="watershed"}', values: 0+0x20 1+0x20 0+0x40 }
      - { series: 'watershed_lake_missing_files{job="watershed"}', values: 0+0x60 1+0x20 }
    alert_rule_test:
      - { alertname: WatershedLakeDamaged, eval_time: 21m }
      - alertname: WatershedLakeDamaged
        eval_time: 40m
        exp_alerts: &lake_damaged
          - exp_labels: { job: watershed, severity: critical }
            exp_annotations:
              summary: Files of the lake are damaged or missing
              runbook: docs/monitoring/WatershedLakeDamaged.md
      - { alertname: WatershedLakeDamaged, eval_time: 55m }
      - { alertname: WatershedLakeDamaged, eval_time: 80m, exp_alerts: *lake_damaged }
  - interval: 1m
    input_series:
      - { series: 'watershed_maintenance_failing_jobs{job="watershed"}', values: 0+0x20 1+0x20 }
    alert_rule_test:
      - { alertname: WatershedMaintenanceFailing, eval_time: 30m }
      - alertname: WatershedMaintenanceFailing
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: warning }
            exp_annotations:
              summary: Maintenance of the lake keeps failing
              runbook: docs/monitoring/WatershedMaintenanceFailing.md
  - interval: 1m
    input_series:
      - { series: 'watershed_clock_in_doubt{job="watershed"}', values: 0+0x20 1+0x20 }
    alert_rule_test:
      - { alertname: WatershedClockInDoubt, eval_time: 24m }
      - alertname: WatershedClockInDoubt
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: watershed, severity: warning }
            exp_annotations:
              summary: A clock is wrong or has jumped, so retention waits
              runbook: docs/monitoring/WatershedClockInDoubt.md
  - interval: 1m
    input_series:
      - { series: 'watershed_requests_refused_total{reason="unavailable",job="watershed"}', values: 0+0x20 0+60x20 }
    alert_rule_test:
      - { alertname: WatershedWritesRefused, eval_time: 21m }
      - alertname: WatershedWritesRefused
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: warning, reason: unavailable }
            exp_annotations:
              summary: A node keeps refusing writes
              runbook: docs/monitoring/WatershedWritesRefused.md
  - interval: 1m
    input_series:
      - { series: 'watershed_queries_failed_total{reason="internal",job="watershed"}', values: 0+0x20 0+60x20 }
    alert_rule_test:
      - { alertname: WatershedQueriesFailing, eval_time: 21m }
      - alertname: WatershedQueriesFailing
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: watershed, severity: warning, reason: internal }
            exp_annotations:
              summary: Queries keep failing
              runbook: docs/monitoring/WatershedQueriesFailing.md
