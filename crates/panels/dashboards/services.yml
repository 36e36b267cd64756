title: Services
description: Requests, errors and durations, from server spans.
variables:
  - {name: service, field: service_name}
panels:
  - title: Requests per second
    query:
      promql: sum by (service) (rate(traces_spanmetrics_calls_total{span_kind="SPAN_KIND_SERVER", service="$service"}[$step]))
    unit: /s
  - title: Failed requests per second
    query:
      promql: sum by (service) (rate(traces_spanmetrics_calls_total{span_kind="SPAN_KIND_SERVER", status_code="STATUS_CODE_ERROR", service="$service"}[$step]))
      search: event_type:trace outcome:error
    unit: /s
  - title: Duration, p95
    query:
      promql: histogram_quantile(0.95, sum by (service, le) (rate(traces_spanmetrics_latency_bucket{span_kind="SPAN_KIND_SERVER", service="$service"}[$step])))
    unit: s
  - title: Durations of all spans
    query: {search: "event_type:trace service_name:$service"}
    display: heatmap
  - title: Failed spans by operation
    query: {search: "event_type:trace outcome:error service_name:$service", by: [service_name, event_name]}
    display: table
  - title: Newest errors
    query: {search: "(outcome:error OR level:>=error) service_name:$service"}
    display: events
