"""Metrics of pods that come and go, and their cases. There are 25 jobs, and a pod has 100 series and lives for two hours."""

import struct
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

import numpy as np
from node import Server, serve_other
from otlp import field

from busy.client import Case, Client, iso
from busy.events import NOUNS, Request, octets, varint

JOBS, POD_SERIES, LIFE_S, REQUEST_PODS = 25, 100, 7200, 50
ROUTES, BOUNDS = NOUNS[:5], "0.005 0.01 0.025 0.05 0.1 0.25 0.5 1 2.5 +Inf".split()
SERIES = [{"__name__": "http_duration_seconds_bucket", "route": route, "le": bound} for route in ROUTES for bound in BOUNDS]
BUCKETS = len(SERIES)
SERIES += [
    {"__name__": "http_requests_total", "route": route, "code": code} for route in ROUTES for code in "200 302 404 500".split()
]
COUNTERS = len(SERIES)
SERIES += [{"__name__": f"process_pool{number}_bytes"} for number in range(POD_SERIES - COUNTERS)]
# A sample ends its series: 8 bytes of the value, a tag, and 6 bytes of the time.
SAMPLE_BYTES = 15


class Pods:
    """The pods of one request of remote write."""

    def __init__(self, numbers: range, generation: int) -> None:
        records = []
        for number in numbers:
            job = f"job{number % JOBS}"
            target = {"job": job, "pod": f"{job}-{generation}-{number}", "namespace": "shop", "node": f"node{number // 20}"}
            target["instance"] = f"10.{generation}.{number // 256}.{number % 256}:8080"
            for own in SERIES:
                labels = (
                    field(1, field(1, key.encode()) + field(2, value.encode())) for key, value in sorted((own | target).items())
                )
                records.append(field(1, b"".join(labels) + field(2, b"\x09" + bytes(SAMPLE_BYTES))))
        self.text = np.frombuffer(b"".join(records), np.uint8).copy()
        self.places = np.cumsum([len(record) for record in records])[:, None] + np.arange(-SAMPLE_BYTES, 0)
        self.values = np.zeros((len(numbers), POD_SERIES))

    def scrape(self, rng: np.random.Generator, time_s: int) -> Request:
        counts = rng.poisson(20, self.values.shape)
        buckets = rng.poisson(40 / 2 ** np.arange(len(BOUNDS)), (len(counts), len(ROUTES), len(BOUNDS)))
        counts[:, :BUCKETS] = buckets.cumsum(2).reshape(-1, BUCKETS)
        self.values += counts
        self.values[:, COUNTERS:] = 4096 * counts[:, COUNTERS:]
        self.text[self.places[:, :8]] = octets(self.values, "<f8")
        self.text[self.places[:, 8:]] = list(b"\x10" + varint(time_s * 1000))
        # A Snappy block of one literal.
        head = varint(len(self.text)) + struct.pack("<BI", 63 << 2, len(self.text) - 1)
        return "/api/v1/write", self.values.size, head + self.text.tobytes()


def requests(day: dict[str, Any]) -> Iterator[Request]:
    rng, births = np.random.default_rng(day["seed"]), range(day["from_s"], day["to_s"], LIFE_S)
    alive = range(max(day["series"] // POD_SERIES // len(births), 1))
    for generation, born_s in enumerate(births):
        groups = [Pods(alive[first : first + REQUEST_PODS], generation) for first in alive[::REQUEST_PODS]]
        for time_s in range(born_s, min(born_s + LIFE_S, day["to_s"]), day["scrape_s"]):
            for group in groups:
                yield group.scrape(rng, time_s)


def serve_victoriametrics(programs: Path, folder: Path) -> AbstractContextManager[Server]:
    command = [
        str(programs / "victoria-metrics"),
        f"-storageDataPath={folder}",
        "-httpListenAddr=127.0.0.1:0",
        "-loggerLevel=ERROR",
        "-search.maxQueryDuration=5m",
    ]
    return serve_other([*command, "-retentionPeriod=100y", "-search.disableCache", "-search.maxUniqueTimeseries=100000000"])


def cases(scrape_s: int) -> list[Case]:
    def case(name: str, kind: str, path: str, expected: str, query: dict[str, Any]) -> Case:
        def run(client: Client) -> Any:
            # VictoriaMetrics counts the series of one date.
            date = {"date": iso((client.from_s + client.to_s) / 2)[:10]} if path == "status/tsdb" else {}
            bounds = {"start": client.from_s, "end": client.to_s} | date
            return client.send(f"/prometheus/api/v1/{path}", bounds | query)["data"]

        return Case(name, kind, run, expected)

    def promql(name: str, query: str) -> Case:
        return case(name, "promql", "query_range", "job0", {"query": query.replace("[]", f"[{5 * scrape_s}s]"), "step": scrape_s})

    p99 = "histogram_quantile(0.99, sum by (job, le) (rate(http_duration_seconds_bucket%s[])))"
    return [
        case("jobs", "listing", "label/job/values", "job0", {}),
        case("labels", "listing", "labels", "pod", {}),
        case("labels_of_metric", "listing", "labels", "code", {"match[]": "http_requests_total"}),
        case("metric_names", "listing", "label/__name__/values", "http_requests_total", {}),
        case("pods_of_job", "listing", "label/pod/values", "job0-0-0", {"match[]": '{job="job0"}'}),
        case("series_of_pod", "listing", "series", "job0-0-0", {"match[]": '{pod="job0-0-0"}'}),
        case("cardinality", "listing", "status/tsdb", "http_requests_total", {"limit": 100}),
        promql("rate_of_pod", 'sum by (job) (rate(http_requests_total{pod="job0-0-0"}[]))'),
        promql("rate_by_job", "sum by (job) (rate(http_requests_total[]))"),
        promql("p99_of_job", p99 % '{job="job0"}'),
        promql("p99_by_job", p99 % ""),
    ]
