# The OpenTelemetry Collector in front of Watershed. Untested; see docs/send/opentelemetry.md.
receivers:
  otlp:
    protocols:
      grpc:
        endpoint: 127.0.0.1:14317
      http:
        endpoint: 127.0.0.1:14318

processors:
  # Refuses data when memory is short, so that senders retry.
  memory_limiter:
    check_interval: 1s
    limit_mib: 512
  batch:
    timeout: 1s
    send_batch_size: 2048
    send_batch_max_size: 4096

exporters:
  # Older Collectors call this exporter otlphttp.
  otlp_http/watershed:
    endpoint: ${env:WATERSHED_URL}
    headers:
      # A key with the scope ingest, which also selects the tenant.
      x-api-key: ${env:WATERSHED_KEY}
    compression: zstd
    timeout: 30s
    retry_on_failure:
      enabled: true
      max_interval: 30s
      # Never give up. Watershed recognises a request that it has stored already.
      max_elapsed_time: 0s
    sending_queue:
      enabled: true
      storage: file_storage/queue
      # In batches.
      queue_size: 10000

extensions:
  file_storage/queue:
    directory: ${env:QUEUE_DIR}
    create_directory: true

service:
  extensions: [file_storage/queue]
  pipelines:
    traces:
      receivers: [otlp]
      processors: [memory_limiter, batch]
      exporters: [otlp_http/watershed]
    metrics:
      receivers: [otlp]
      processors: [memory_limiter, batch]
      exporters: [otlp_http/watershed]
    logs:
      receivers: [otlp]
      processors: [memory_limiter, batch]
      exporters: [otlp_http/watershed]
