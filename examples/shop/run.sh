#!/bin/bash
# Starts the four services on free loopback ports, prints SHOP_URL, and stops them when it ends.
: "${TELEMETRY_URL:?}" "${DATABASE_URL:?}"
cd "$(dirname "$0")" || exit
# A closed connection keeps each port in TIME_WAIT, so that the kernel gives it to no other program meanwhile.
read -r web orders payments < <(python3 -c '
import socket
for server in [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]:
    with socket.create_connection(server.getsockname()):
        server.accept()[0].close()
    print(server.getsockname()[1], end=" ")
print()')
export ORDERS_URL=http://127.0.0.1:$orders PAYMENTS_URL=http://127.0.0.1:$payments
export OTEL_EXPORTER_OTLP_ENDPOINT=$TELEMETRY_URL OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf
export OTEL_TRACES_EXPORTER=otlp OTEL_METRICS_EXPORTER=otlp OTEL_LOGS_EXPORTER=otlp OTEL_METRIC_EXPORT_INTERVAL=30000
export OTEL_RESOURCE_ATTRIBUTES=deployment.environment.name=production,service.version=1.4.0
export OTEL_PYTHON_LOGGING_AUTO_INSTRUMENTATION_ENABLED=true OTEL_NODE_RESOURCE_DETECTORS=env,os
# The services turn this one on themselves, with an option.
export OTEL_PYTHON_DISABLED_INSTRUMENTATIONS=psycopg2
trap 'kill $(jobs -p)' EXIT
OTEL_SERVICE_NAME=payments PORT=$payments opentelemetry-instrument python3 payments.py &
OTEL_SERVICE_NAME=orders PORT=$orders opentelemetry-instrument python3 orders.py &
OTEL_SERVICE_NAME=worker opentelemetry-instrument python3 worker.py &
OTEL_SERVICE_NAME=web PORT=$web node --require @opentelemetry/auto-instrumentations-node/register web.js &
for port in "$payments" "$orders" "$web"; do
  until (: < "/dev/tcp/127.0.0.1/$port") 2> /dev/null; do
    [ "$(jobs -pr | wc -l)" = 4 ] || { echo "a service did not start" >&2; exit 1; }
    sleep 0.2
  done
done
echo "SHOP_URL=http://127.0.0.1:$web"
wait
