#!/bin/bash
# Starts the queue, the model, the worker and the API on free loopback ports, prints DESK_URL, and stops them when it ends.
: "${TELEMETRY_URL:?}"
cd "$(dirname "$0")" || exit
# A closed connection keeps each port in TIME_WAIT, so that the kernel gives it to no other program meanwhile.
read -r api queue model < <(python3 -c '
import socket
for server in [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]:
    with socket.create_connection(server.getsockname()):
        server.accept()[0].close()
    print(server.getsockname()[1], end=" ")
print()')
export QUEUE_URL=redis://127.0.0.1:$queue MODEL_URL=http://127.0.0.1:$model/v1
export OTEL_EXPORTER_OTLP_ENDPOINT=$TELEMETRY_URL OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf
export OTEL_TRACES_EXPORTER=otlp OTEL_METRICS_EXPORTER=otlp OTEL_LOGS_EXPORTER=otlp OTEL_METRIC_EXPORT_INTERVAL=10000
export OTEL_RESOURCE_ATTRIBUTES=deployment.environment.name=production,service.version=1.1.0
export OTEL_PYTHON_LOGGING_AUTO_INSTRUMENTATION_ENABLED=true OTEL_PYTHON_FLASK_EXCLUDED_URLS=/assets/,/jobs/
export OTEL_INSTRUMENTATION_GENAI_CAPTURE_MESSAGE_CONTENT=${OTEL_INSTRUMENTATION_GENAI_CAPTURE_MESSAGE_CONTENT:-true}
trap 'kill $(jobs -p)' EXIT

# Starts a program and waits for its port.
serve() {
  PORT=$1 "${@:2}" &
  until (: < "/dev/tcp/127.0.0.1/$1") 2> /dev/null; do
    kill -0 $! || { echo "$2 did not start" >&2; exit 1; }
    sleep 0.2
  done
}

serve "$queue" "$(command -v valkey-server || echo redis-server)" --bind 127.0.0.1 --port "$queue" --save "" --loglevel warning
serve "$model" python3 model.py
OTEL_SERVICE_NAME=desk-worker opentelemetry-instrument celery --quiet --app worker worker --pool threads --concurrency 2 --without-mingle --loglevel INFO &
OTEL_SERVICE_NAME=desk-api serve "$api" opentelemetry-instrument python3 api.py
echo "DESK_URL=http://127.0.0.1:$api"
wait
