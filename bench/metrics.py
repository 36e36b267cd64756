"""Compares the storage and the queries of metrics with Prometheus 3 and VictoriaMetrics.

    python bench/metrics.py target/release/watershed metrics_load.py [--targets 100] [--baseline OLD_BINARY]

The generator is a Python file with `arguments(words)` and `requests(arguments)`, which yields
the number of points and the body of each request. Its load `node` has 500 series a target,
and `app` 60, two thirds of them histograms. The first target restarts after three fifths of the
steps. `cargo xtask prepare` installs the other servers.
Fails if Watershed's answers differ from those of Prometheus. Prints JSON.
"""

import argparse
import gzip
import http.client
import json
import math
import os
import runpy
import shutil
import statistics
import struct
import sys
import tempfile
import time
import urllib.parse
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bucket import serve_bucket
from node import WAIT_MAX_S, Server, print_report, serve, serve_other, wait_until

INTERVAL_S, WINDOW_S = 15, 300
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", "target"))
SERVERS = ["watershed", "prometheus", "victoriametrics"]
HEADERS = {
    "otlp": {"Content-Type": "application/x-protobuf"},
    "remote-write": {"Content-Type": "application/x-protobuf", "Content-Encoding": "snappy"},
}
QUERIES = {
    "node": {
        "rate": "sum by (mode) (rate(node_cpu_seconds_total[5m]))",
        "ten_series": 'node_load1{instance=~"web-0[0-9][.].*"}',
    },
    "app": {
        "p99_classic": "histogram_quantile(0.99, sum by (http_route, le) (rate(http_server_request_duration_seconds_bucket[5m])))",
        "p99_native": "histogram_quantile(0.99, sum by (http_route) (rate(rpc_server_call_duration_seconds[5m])))",
        "p99_native_irate": "histogram_quantile(0.99, sum by (http_route) (irate(rpc_server_call_duration_seconds[5m])))",
    },
}
# VictoriaMetrics stores a series for each bucket of an exponential histogram.
VICTORIA_NATIVE = {"(http_route)": "(http_route, vmrange)", "seconds[": "seconds_bucket["}
# Prometheus 3.5 extrapolates the count of a native histogram to below zero; 3.14 and Watershed do not.
TOLERANCES = {"p99_native": 0.05}
LABELS = {"node": "mode", "app": "http_route"}

Report = dict[str, Any]


@dataclass
class Load:
    name: str
    options: argparse.Namespace
    folder: Path

    def requests(self, form: str) -> Iterator[tuple[int, bytes]]:
        """The generator is slow, so its requests stay in a file."""
        options = self.options
        path = self.folder / f"{self.name}-{form}-{options.targets}-{options.steps}-{options.start}.gz"
        if not path.exists():
            generator = runpy.run_path(options.generator)
            words = [f"--{name}={getattr(options, name)}" for name in ["targets", "steps", "start"]]
            arguments = generator["arguments"](["", f"--profile={self.name}", f"--format={form}", *words])
            with gzip.open(path.with_suffix(".part"), "wb", 1) as output:
                for points, body in generator["requests"](arguments):
                    output.write(struct.pack("<II", points, len(body)) + body)
            path.with_suffix(".part").rename(path)
        with gzip.open(path) as file:
            while head := file.read(8):
                points, length = struct.unpack("<II", head)
                yield points, file.read(length)

    def has_start(self, at: float) -> bool:
        """Whether the window that ends here has the first points, or the restart of the generator's first target."""
        steps = [0, self.options.steps * 3 // 5]
        # A target reports at some time within its step.
        return any(0 <= at - self.options.start - step * INTERVAL_S <= WINDOW_S + INTERVAL_S for step in steps)

    def paths(self, server: str) -> dict[str, str]:
        start, end = self.options.start, self.options.start + self.options.steps * INTERVAL_S
        api = "/prometheus/api/v1/" if server == "watershed" else "/api/v1/"
        rest = f"end={end}" + ("&nocache=1" if server == "victoriametrics" else "")
        paths = {}
        for name, query in QUERIES[self.name].items():
            for old, new in VICTORIA_NATIVE.items() if server == "victoriametrics" else []:
                query = query.replace(old, new)
            text = urllib.parse.quote(query)
            paths[name] = f"{api}query_range?query={text}&step={INTERVAL_S}&start={start + WINDOW_S}&{rest}"
        for name, label in [("metric_names", "__name__"), ("label_values", LABELS[self.name])]:
            paths[name] = f"{api}label/{label}/values?start={start}&{rest}"
        return paths


class Connection:
    def __init__(self, server: Server) -> None:
        self.connection = http.client.HTTPConnection(server.url.removeprefix("http://"), timeout=WAIT_MAX_S)

    def attempt(self, path: str, body: bytes | None = None, headers: dict[str, str] | None = None) -> bytes | None:
        """Returns None while the server is busy."""
        self.connection.request("GET" if body is None else "POST", path, body, headers or {})
        response = self.connection.getresponse()
        answer = response.read()
        if response.status in (429, 503):
            return None
        if response.status >= 300:
            sys.exit(f"{path}: status {response.status}: {answer[:500]!r}")
        return answer

    def call(self, path: str, body: bytes | None = None, headers: dict[str, str] | None = None) -> bytes:
        end = time.monotonic() + WAIT_MAX_S
        while (answer := self.attempt(path, body, headers)) is None:
            if time.monotonic() > end:
                sys.exit(f"{path}: the server was busy for {WAIT_MAX_S} s")
            time.sleep(0.2)
        return answer


def send(server: Server, path: str, load: Load, form: str) -> tuple[int, float]:
    """Returns the number of points, and the server's CPU time before the first."""
    requests = load.requests(form)
    total, body = next(requests)
    connection, cpu_ms = Connection(server), server.cpu_ms()
    connection.call(path, body, HEADERS[form])
    for points, body in requests:
        connection.call(path, body, HEADERS[form])
        total += points
    return total, cpu_ms


def costs(points: int, size: int, ingest_ms: float, compaction_ms: float) -> Report:
    return {
        "points": points,
        "bytes_per_point": round(size / points, 2),
        "ingest_cpu_us_per_point": round(ingest_ms * 1000 / points, 2),
        "compaction_cpu_us_per_point": round(compaction_ms * 1000 / points, 2),
    }


def size_of(folder: Path) -> int:
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())


def timed(server: Server, path: str, rounds: int) -> tuple[Report, Any]:
    """The times of a query, and its result."""
    connection, times, cpu_ms, answer = Connection(server), [], [server.cpu_ms()], b""
    for _ in range(1 + rounds):
        began = time.monotonic()
        answer = connection.call(path)
        times.append((time.monotonic() - began) * 1000)
        cpu_ms.append(server.cpu_ms())
    data = json.loads(answer)["data"]
    result = data["result"] if isinstance(data, dict) else data
    if not result:
        sys.exit(f"{path}: the result is empty")
    figures = {
        "cpu_ms": (cpu_ms[-1] - cpu_ms[1]) / rounds,
        "median_ms": statistics.median(times[1:]),
        "first_cpu_ms": cpu_ms[1] - cpu_ms[0],
        "first_ms": times[0],
    }
    return {name: round(value, 2) for name, value in figures.items()} | {"results": len(result)}, result


def fill_watershed(binary: str, load: Load, folder: Path, settings: list[str]) -> Report:
    # Otherwise a round in the background may count as ingest.
    with serve(binary, folder, ["lake.compaction=false", "flush_interval=20s", *settings]) as node:
        points, before_ms = send(node, "/v1/metrics", load, "otlp")
        node.wait_until_archived()
        archived_ms = node.cpu_ms()
        node.run("lake", "maintain")
        compaction_ms = node.cpu_ms() - archived_ms
        lake = node.lake_size(points)
        return costs(points, lake["bytes"], archived_ms - before_ms, compaction_ms) | {"files": lake["files"]}


def run_watershed(load: Load, folder: Path, results: Report) -> Report:
    report = fill_watershed(load.options.binary, load, folder, [])
    for name, path in load.paths("watershed").items():
        # After a restart the first query is cold, and the peak of memory is that of this query.
        with serve(load.options.binary, folder, []) as node:
            node.wait_until_archived()
            before_mib = node.peak_mib()
            report[name], results[name] = timed(node, path, load.options.rounds)
            report[name]["peak_growth_mib"] = node.peak_mib() - before_mib
    return report


def run_in_bucket(load: Load, folder: Path) -> Report:
    """The first query after a restart without caches, and the second."""
    binary, data = load.options.binary, folder / "data"
    with serve_bucket(folder / "s3") as bucket:
        report = fill_watershed(binary, load, data, bucket.settings)
        for name, path in load.paths("watershed").items():
            shutil.rmtree(data / "lake-cache", ignore_errors=True)
            with serve(binary, data, bucket.settings) as node:
                for run in ("first", "repeated"):
                    bucket.wait_until_quiet()
                    with bucket.measure(node) as report[f"{name}_{run}"]:
                        node.call(path)
        return report


def run_prometheus(load: Load, folder: Path, results: Report) -> Report:
    folder.mkdir()
    (folder / "empty.yml").touch()
    command = [str(load.options.programs / "prometheus"), f"--config.file={folder}/empty.yml", f"--storage.tsdb.path={folder}"]
    command += ["--web.listen-address=127.0.0.1:0", "--web.enable-remote-write-receiver", "--web.enable-admin-api"]
    with serve_other([*command, "--enable-feature=native-histograms", "--log.level=error"]) as server:
        Connection(server).call("/-/ready")
        points, before_ms = send(server, "/api/v1/write", load, "remote-write")
        received_ms = server.cpu_ms()
        # A snapshot writes the samples in memory as a block, with its index.
        Connection(server).call("/api/v1/admin/tsdb/snapshot", b"")
        report = costs(points, size_of(folder / "snapshots"), received_ms - before_ms, server.cpu_ms() - received_ms)
        for name, path in load.paths("prometheus").items():
            report[name], results[name] = timed(server, path, load.options.rounds)
        return report


def run_victoriametrics(load: Load, folder: Path, results: Report) -> Report:
    command = [str(load.options.programs / "victoria-metrics"), f"-storageDataPath={folder}", "-httpListenAddr=127.0.0.1:0"]
    with serve_other([*command, "-opentelemetry.usePrometheusNaming", "-loggerLevel=ERROR"]) as server:
        route, form = ("/api/v1/write", "remote-write") if load.name == "node" else ("/opentelemetry/v1/metrics", "otlp")
        points, before_ms = send(server, route, load, form)
        server.call("/internal/force_flush")
        received_ms = server.cpu_ms()
        server.call("/internal/force_merge")

        def is_on_disk() -> bool:
            lines = server.call("/metrics").decode().splitlines()
            busy = ("vm_active_force_merges", "vm_active_merges", "vm_pending_rows", 'vm_rows{type="storage/inmemory"')
            return all(line.endswith(" 0") for line in lines if line.startswith((*busy, 'vm_rows{type="indexdb/inmemory"')))

        # It updates its own metrics once a second.
        time.sleep(1.5)
        wait_until("VictoriaMetrics has merged its parts", is_on_disk, 1.5)
        report = costs(points, size_of(folder / "data"), received_ms - before_ms, server.cpu_ms() - received_ms)
        for name, path in load.paths("victoriametrics").items():
            report[name], results[name] = timed(server, path, load.options.rounds)
        return report


def largest_difference(load: Load, name: str, ours: list[Any], theirs: list[Any]) -> float:
    """The largest relative difference of values. Labels and times must be equal."""
    if isinstance(theirs[0], str):
        # The generator writes no `target_info` to Prometheus.
        if differing := (set(ours) - {"target_info"}) ^ set(theirs):
            sys.exit(f"{name}: only one server has {sorted(differing)}")
        return 0.0
    mine, other = (
        {(json.dumps(series["metric"], sort_keys=True), at): float(value) for series in result for at, value in series["values"]}
        for result in (ours, theirs)
    )
    if unpaired := mine.keys() ^ other.keys():
        sys.exit(f"{name}: only one server has {min(unpaired)}")
    # Prometheus does not use start times, so the windows with the start or with a restart differ.
    pairs = [(value, other[key]) for key, value in mine.items() if not load.has_start(key[1])]
    if not pairs:
        sys.exit(f"{name}: every window has a start or a restart; raise --steps")
    differences = (
        abs(a - b) / max(abs(a), abs(b), 1e-300) if math.isfinite(a - b) else math.inf for a, b in pairs if repr(a) != repr(b)
    )
    return max(differences, default=0.0)


def measure(load: Load) -> Report:
    runs = {"watershed": run_watershed, "prometheus": run_prometheus, "victoriametrics": run_victoriametrics}
    report: Report = {}
    results: dict[str, Report] = {server: {} for server in SERVERS}
    folder = Path(tempfile.mkdtemp(prefix=f"{load.name}-", dir=load.folder))
    for server in load.options.servers:
        report[server] = runs[server](load, folder / server, results[server])
        print(folder / server, json.dumps(report[server]), file=sys.stderr)
    if load.options.bucket:
        report["bucket"] = run_in_bucket(load, folder / "bucket")
    if load.options.baseline:
        report["baseline"] = fill_watershed(load.options.baseline, load, folder / "baseline", [])
    for name in results["watershed"].keys() & results["prometheus"].keys():
        difference = largest_difference(load, name, results["watershed"][name], results["prometheus"][name])
        report["watershed"][name]["difference_from_prometheus"] = difference
    return report


def main(options: argparse.Namespace) -> None:
    if options.steps * INTERVAL_S <= WINDOW_S:
        sys.exit(f"--steps is {options.steps}, and must be above {WINDOW_S // INTERVAL_S}")
    # Files settle only when their hour is over.
    options.start = options.start or (int(time.time()) // 3600 - 1) * 3600 - options.steps * INTERVAL_S
    with tempfile.TemporaryDirectory() as temporary:
        folder = options.keep or Path(temporary)
        folder.mkdir(parents=True, exist_ok=True)
        loads = {name: measure(Load(name, options, folder)) for name in options.loads}
    print_report({"targets": options.targets, "steps": options.steps, "start": options.start} | loads)
    for load, report in loads.items():
        for name in QUERIES[load]:
            if report.get("watershed", {}).get(name, {}).get("difference_from_prometheus", 0) > TOLERANCES.get(name, 1e-9):
                sys.exit(f"{name}: the values differ from those of Prometheus")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary")
    parser.add_argument("generator")
    parser.add_argument("--targets", type=int, default=10)
    parser.add_argument("--steps", type=int, default=240, help=f"of {INTERVAL_S} s each")
    parser.add_argument("--start", type=int, help="Unix seconds; with the same value, --keep reuses the requests")
    parser.add_argument("--rounds", type=int, default=50, help="repetitions of a query")
    parser.add_argument("--servers", nargs="+", choices=SERVERS, default=SERVERS)
    parser.add_argument("--loads", nargs="+", choices=list(QUERIES), default=list(QUERIES))
    parser.add_argument("--baseline", help="another binary of Watershed, which only stores the loads")
    parser.add_argument("--bucket", action="store_true", help="also queries a delayed bucket")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="keeps the requests and the servers' data here")
    parser.add_argument("--programs", type=Path, default=TARGET / "foreign/prometheus/usr/bin")
    main(parser.parse_args())
