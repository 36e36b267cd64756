# The format is binary. With this in its configuration, Prometheus sends it.
remote_write:
  - url: http://127.0.0.1:4318/prometheus/api/v1/write
    protobuf_message: io.prometheus.write.v2.Request
    send_exemplars: true
