title: Watershed
description: The nodes' own metrics, as Prometheus or a Collector scrapes and sends them.
variables:
  - {name: instance, label: instance}
panels:
  - title: Stored events
    query:
      promql: sum by (signal) (rate(watershed_events_accepted_total{instance="$instance"}[$window]))
    unit: /s
  - title: Time to the acknowledgement, p99
    query:
      promql: histogram_quantile(0.99, sum by (instance, le) (rate(watershed_ack_seconds_bucket{instance="$instance"}[$window])))
    unit: s
  - title: Refused requests
    query:
      promql: sum by (reason) (rate(watershed_requests_refused_total{instance="$instance"}[$window]))
    unit: /s
    width: 4
  - title: Failed queries
    query:
      promql: sum by (reason) (rate(watershed_queries_failed_total{instance="$instance"}[$window]))
    unit: /s
    width: 4
  - title: Missing replicas
    query:
      promql: sum by (instance) (watershed_shard_replicas_missing{instance="$instance"})
    width: 4
  - title: Archive backlog
    query:
      promql: max by (instance) (watershed_archive_backlog_bytes{instance="$instance"})
    unit: By
    width: 4
  - title: Reserved memory
    query:
      promql: sum by (instance) (watershed_memory_used_bytes{instance="$instance"})
    unit: By
    width: 4
  - title: Free disk space
    query:
      promql: min by (instance) (watershed_disk_free_bytes{instance="$instance"})
    unit: By
    width: 4
