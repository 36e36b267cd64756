"""Times a dashboard of 20 panels over one hour of spans, logs and exceptions in a delayed bucket.

    python bench/dashboards.py target/release/watershed FOLDER [--events 10000000] [--each]

The events are those of debugging.py, and stay in FOLDER; the next run continues them. `first` has empty
caches, and `again` a range that has moved by 30 s. Before each refresh, 30 s of further events are sent. Prints JSON.
"""

import argparse
import json
import shutil
import sys
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path
from typing import Any

from bucket import Bucket, serve_bucket
from debugging import fill, requests
from node import Node, print_report, serve
from otlp import SETTINGS, send

SERVER = 'span_kind="SPAN_KIND_SERVER"'
SPANS, LOGS = "event_type:trace", "event_type:log"
REFRESHES, REFRESH_S = 10, 30
QUERIES: dict[str, tuple[str, dict[str, Any]]] = {
    "spans": ("number", {"search": SPANS}),
    "failed spans": ("number", {"search": f"{SPANS} outcome:error"}),
    "error logs": ("number", {"search": f"{LOGS} level:>=error"}),
    "slow spans": ("number", {"search": "duration_ms:>500"}),
    "events by type": ("bars", {"search": "", "by": "event_type"}),
    "spans by service": ("lines", {"search": SPANS, "by": "service_name"}),
    "failures by service": ("lines", {"search": "outcome:error", "by": "service_name"}),
    "logs by level": ("bars", {"search": LOGS, "by": "log_level"}),
    "responses by status": ("bars", {"search": "http_status:*", "by": "http_status"}),
    "operations of a service": ("lines", {"search": f"{SPANS} service_name:service3", "by": "event_name"}),
    "cache misses": ("lines", {"search": f"{LOGS} cache miss"}),
    "durations": ("heatmap", {"search": SPANS}),
    "failures by operation": ("table", {"search": "outcome:error", "by": ["service_name", "event_name"]}),
    "events by version": ("table", {"search": "", "by": "service_version"}),
    "newest errors": ("events", {"search": "outcome:error"}),
    "requests": ("lines", {"promql": f"sum by (service) (rate(traces_spanmetrics_calls_total{{{SERVER}}}[$step]))"}),
    "p95": (
        "lines",
        {"promql": f"histogram_quantile(0.95, sum by (le) (rate(traces_spanmetrics_latency_bucket{{{SERVER}}}[$step])))"},
    ),
    "mean duration": ("lines", {"sql": "SELECT date_bin($step, timestamp), avg(duration_ms) FROM events GROUP BY 1"}),
    "share of errors": (
        "lines",
        {"sql": "SELECT date_bin($step, timestamp), avg(CAST(http_status >= 500 AS INT)) FROM events GROUP BY 1"},
    ),
    "queries": ("lines", {"count": {"event": "SELECT"}}),
}
PANELS = [{"title": title, "display": display, "query": query} for title, (display, query) in QUERIES.items()]


def measure(node: Node, bucket: Bucket, panels: list[dict[str, Any]], end_s: int) -> dict[str, Any]:
    bounds = [datetime.fromtimestamp(s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ") for s in (end_s - 3600, end_s)]
    request = {"panels": panels, "from": bounds[0], "to": bounds[1]}
    bucket.wait_until_quiet()
    with bucket.measure(node) as result:
        lines = node.call("/v1/panels", request)
    for line in map(json.loads, lines.splitlines()):
        if "error" in line or not (line["data"]["series"] or line["data"].get("rows")):
            sys.exit(f"{panels[line['index']]['title']}: {line}")
    return result


def refreshes(node: Node, bucket: Bucket, events: int, end_s: int) -> list[dict[str, Any]]:
    """The last three."""
    count = events // 5_000
    signals = {name: requests(name, count, end_s * 10**9) for name in ("traces", "logs")}
    found = []
    for known_s in range(end_s, end_s + REFRESHES * REFRESH_S, REFRESH_S):
        for name, bodies in signals.items():
            send(node, f"/v1/{name}", islice(bodies, count * REFRESH_S // 3600 + 1))
        found.append(measure(node, bucket, PANELS, known_s + REFRESH_S))
    return found[-3:]


def main(binary: str, folder: Path, events: int, each: bool) -> None:
    filled = folder / "filled.json"
    if not filled.exists():
        with serve_bucket(folder / "s3") as bucket, serve(binary, folder / "data", [*bucket.settings, *SETTINGS]) as node:
            fill(node, events)
            [stored] = node.sql("SELECT count(*) AS events, CAST(max(timestamp) AS BIGINT) / 1000000 AS s FROM events")
            filled.write_text(json.dumps(stored | node.lake_size(stored["events"])))
    report = json.loads(filled.read_text())
    end_s = report.pop("s")
    filled.write_text(json.dumps(report | {"s": end_s + REFRESHES * REFRESH_S}))
    shutil.rmtree(folder / "data/lake-cache", ignore_errors=True)
    with serve_bucket(folder / "s3") as bucket, serve(binary, folder / "data", bucket.settings) as node:
        report["first"] = measure(node, bucket, PANELS, end_s)
        report["again"] = measure(node, bucket, PANELS, end_s + REFRESH_S)
        report["refreshes"] = refreshes(node, bucket, report["events"], end_s)
        end_s += REFRESHES * REFRESH_S
        for panel in PANELS if each else []:
            runs = [measure(node, bucket, [panel], end_s + moved_s) for moved_s in (0, REFRESH_S)]
            report[panel["title"]] = f"{runs[0]['cpu_ms']} ms of CPU, {runs[1]['cpu_ms']} ms for a refresh"
        print_report(report | {"peak_mib": node.peak_mib()})


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("folder", type=Path)
    parser.add_argument("--events", type=int, default=10_000_000)
    parser.add_argument("--each", action="store_true", help="also time each panel alone")
    main(**vars(parser.parse_args()))
