# Rules for any product. `watershed alerts init` and the console add them.
groups:
  - name: first-rules
    rules:
      - alert: ServiceFailing
        measure: error_rate
        search: -http_status:4xx
        by: [service_name, resource_ns]
        above: 5%
        samples: 3
        annotations:
          summary: >-
            {{ $value | humanizePercentage }} of the requests and jobs of
            {{ $labels.service_name }}{{ with $labels.resource_ns }} in {{ . }}{{ end }} failed
      # Only requests over HTTP, because a job may take any time.
      - alert: ServiceSlow
        measure: latency_p95
        search: http_status:* -http_status:4xx
        by: [service_name, resource_ns]
        above: 2s
        samples: 3
        annotations:
          summary: >-
            One in 20 requests of {{ $labels.service_name }}{{ with $labels.resource_ns }} in {{ . }}{{ end }}
            was slower than 2 s
      # A service without visitors has no spans, but goes on sending metrics.
      - alert: ServiceSilent
        search: event_type:metric service_name:*
        by: [service_name, resource_ns]
        absent: true
        annotations:
          summary: >-
            {{ $labels.service_name }}{{ with $labels.resource_ns }} in {{ . }}{{ end }} stopped sending metrics
      - alert: NewError
        errors: new_or_returned
        search: -http_status:4xx
        samples: 1
      - alert: ChangesMissing
        search: event_name:cdc.GAP
        samples: 3
        annotations:
          summary: Change capture missed changes of a database, so the stored rows may be wrong
