title: Services
description: Requests, errors and durations, as the view Services counts them.
variables:
  - {name: service, field: service_name}
panels:
  - title: Requests per minute
    query: {measure: request_rate, search: "service_name:$service", by: service_name}
  - title: Error rate
    query: {measure: error_rate, search: "service_name:$service", by: service_name}
    releases: true
  - title: Latency, p95
    query: {measure: latency_p95, search: "service_name:$service", by: service_name}
  - title: Durations of requests
    query: {search: "is_request:true service_name:$service"}
    display: heatmap
  - title: Failed spans by operation
    query: {search: "event_type:trace is_error:true service_name:$service", by: [service_name, event_name]}
    display: table
  - title: Newest errors
    query: {search: "is_error:true service_name:$service"}
    display: events
