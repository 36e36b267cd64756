"""Counts with Python's OpenTelemetry SDK in a server with four forked workers, and in 50 short runs of a job.

Usage: count_otlp.py HTTP_URL. Each combination of temporality and resource is a service. Prints the true totals of one.
"""

import itertools
import json
import os
import sys
import time

from opentelemetry import metrics as api
from opentelemetry.exporter.otlp.proto.http.metric_exporter import OTLPMetricExporter
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import PeriodicExportingMetricReader
from opentelemetry.sdk.resources import Resource

WORKERS, REQUESTS, RUNS, MAILS = 4, 40, 50, 3


def start(attributes: dict[str, str]) -> MeterProvider:
    reader = PeriodicExportingMetricReader(OTLPMetricExporter(sys.argv[1] + "/v1/metrics", timeout=60), export_interval_millis=200)
    return MeterProvider([reader], Resource.create(attributes))


def fork(work, *arguments) -> int:
    if pid := os.fork():
        return pid
    work(*arguments)
    os._exit(0)


def wait(pid: int) -> None:
    assert os.waitpid(pid, 0)[1] == 0


def serve(provider: MeterProvider, requests: api.Counter, durations: api.Histogram) -> None:
    for _ in range(REQUESTS):
        requests.add(1)
        durations.record(2)
        time.sleep(0.025)
    provider.shutdown()


def run_job(attributes: dict[str, str]) -> None:
    provider = start(attributes)
    provider.get_meter("job").create_counter("mails").add(MAILS)
    provider.shutdown()


for temporality, resource in itertools.product(["cumulative", "delta"], ["shared", "default"]):
    os.environ["OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE"] = temporality
    attributes = {"service.name": f"{temporality}-{resource}"} | ({"service.instance.id": "host"} if resource == "shared" else {})
    # The application is loaded before the workers are forked, as with Gunicorn's `--preload`.
    server = start(attributes)
    instruments = server.get_meter("server").create_counter("requests"), server.get_meter("server").create_histogram("work")
    for worker in [fork(serve, server, *instruments) for _ in range(WORKERS)]:
        wait(worker)
    server.shutdown()
    for _ in range(RUNS):
        wait(fork(run_job, attributes))
print(json.dumps({"requests_total": WORKERS * REQUESTS, "work_count": WORKERS * REQUESTS, "work_sum": 2 * WORKERS * REQUESTS, "mails_total": RUNS * MAILS}))
