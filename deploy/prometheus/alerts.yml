# Prometheus alert rules. Each alert has a page in docs/monitoring.
groups:
  - name: watershed
    rules:
      - alert: WatershedNodeDown
        expr: up{job=~".*watershed.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Prometheus cannot scrape a node
          runbook: docs/monitoring/WatershedNodeDown.md
      - alert: WatershedNodeNotReady
        expr: watershed_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A node is not ready
          runbook: docs/monitoring/WatershedNodeNotReady.md
      - alert: WatershedQuorumLost
        expr: min without (shard) (watershed_shard_has_quorum) == 0 or watershed_control_has_quorum == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A node cannot reach a majority of the replicas
          runbook: docs/monitoring/WatershedQuorumLost.md
      - alert: WatershedShardWithoutLeader
        expr: watershed_shard_has_leader == 0 and watershed_shard_has_quorum == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A shard has a quorum but no leader
          runbook: docs/monitoring/WatershedShardWithoutLeader.md
      - alert: WatershedNoControlLeader
        expr: watershed_control_leader == 0 and watershed_control_has_quorum == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The control group has no leader
          runbook: docs/monitoring/WatershedNoControlLeader.md
      - alert: WatershedNodeUnreachable
        expr: watershed_cluster_nodes_unreachable > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: A member of the cluster is unreachable
          runbook: docs/monitoring/WatershedNodeUnreachable.md
      - alert: WatershedReplicasMissing
        expr: max without (shard) (watershed_shard_replicas_missing) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Shards have fewer than three replicas
          runbook: docs/monitoring/WatershedReplicasMissing.md
      - alert: WatershedReplicaLagging
        expr: watershed_shard_replica_lag_entries > 1000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A replica is far behind its leader
          runbook: docs/monitoring/WatershedReplicaLagging.md
      - alert: WatershedDiskLow
        expr: watershed_disk_free_bytes / watershed_disk_size_bytes < 0.15
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Less than 15 % of a data disk is free
          runbook: docs/monitoring/WatershedDiskLow.md
      - alert: WatershedReplicaDamaged
        expr: watershed_hot_damaged_replicas > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A node has found a file of its hot tier damaged
          runbook: docs/monitoring/WatershedReplicaDamaged.md
      - alert: WatershedDiskUnwritable
        expr: max without (shard) (watershed_disk_full) == 1 or watershed_disk_stalled_seconds > 10
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A data disk is full or hangs
          runbook: docs/monitoring/WatershedDiskUnwritable.md
      - alert: WatershedCertificateExpiring
        expr: watershed_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A certificate expires within 14 days
          runbook: docs/monitoring/WatershedCertificateExpiring.md
      - alert: WatershedArchivingFails
        expr: watershed_archive_failing_seconds > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Archiving has been failing for five minutes
          runbook: docs/monitoring/WatershedArchivingFails.md
      - alert: WatershedArchiveBacklogHigh
        expr: watershed_archive_backlog_bytes / watershed_archive_backlog_max_bytes > 0.8
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The archive backlog is above 80 % of its limit
          runbook: docs/monitoring/WatershedArchiveBacklogHigh.md
      - alert: WatershedDeadLetters
        expr: watershed_dead_letters > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The lake has rejected events
          runbook: docs/monitoring/WatershedDeadLetters.md
      - alert: WatershedLakeDamaged
        expr: watershed_lake_damaged_files > 0 or watershed_lake_missing_files > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Files of the lake are damaged or missing
          runbook: docs/monitoring/WatershedLakeDamaged.md
      - alert: WatershedMaintenanceFailing
        expr: watershed_maintenance_failing_jobs > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Maintenance of the lake keeps failing
          runbook: docs/monitoring/WatershedMaintenanceFailing.md
      - alert: WatershedClockInDoubt
        expr: watershed_clock_in_doubt > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A clock is wrong or has jumped, so retention waits
          runbook: docs/monitoring/WatershedClockInDoubt.md
      - alert: WatershedWritesRefused
        expr: rate(watershed_requests_refused_total{reason=~"unavailable|overloaded|internal"}[5m]) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A node keeps refusing writes
          runbook: docs/monitoring/WatershedWritesRefused.md
      - alert: WatershedQueriesFailing
        expr: rate(watershed_queries_failed_total{reason!="invalid"}[5m]) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Queries keep failing
          runbook: docs/monitoring/WatershedQueriesFailing.md
