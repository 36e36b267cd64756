"""Runs queries that keep most of their input, in memory and with the memory of a pod.

    python bench/large_queries.py target/release/watershed DIR [--events 100000000]

Fills DIR once with a month of events, 50 for each visitor. Then runs each query on a node with
memory to spare, and on one with a limit of 2 GiB, where it spills. On the
second, another tenant sends events meanwhile. Needs root, cgroup v1 and `duckdb`.
"""

import argparse
import json
import sys
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import duckdb
from cgroups import limited
from node import Node, print_report, serve

# For nodes that do not spill. The deadline is longer than the default, so that a slow query is measured too.
SETTINGS = ["query_deadline=10m", "lake.compaction=false"]
FILE_EVENTS = 10_000_000
EVENTS = """
SELECT to_timestamp(1767225600 + n * 2500000 // {events}) AS time,
  CASE WHEN visitor % 2 = 0 THEN 'user-' || visitor END AS user_id,
  CASE WHEN visitor % 2 = 1 OR hash(n, 2) % 25 = 0 THEN 'visitor-' || visitor END AS anonymous_id,
  ['View', 'View', 'View', 'Search', 'Cart', 'Purchase'][1 + (hash(n, 1) % 6)::INT] AS name
FROM (SELECT range AS n, hash(range) % ({events} // 50) AS visitor FROM range({first}, {end}))"""
STATEMENTS = {
    "grouping": "SELECT count(*) FROM (SELECT actor_id, event_name, date_trunc('day', timestamp), count(*) "
    "FROM events GROUP BY 1, 2, 3)",
    "window": "SELECT count(gap) FROM (SELECT timestamp - lag(timestamp) OVER (PARTITION BY actor_id ORDER BY timestamp) "
    "AS gap FROM events)",
    "join": "SELECT count(*) FROM events JOIN (SELECT DISTINCT actor_id FROM events WHERE event_name = 'Purchase') b "
    "USING (actor_id)",
    "distinct count": "SELECT count(DISTINCT id) FROM events",
}
FUNNEL = {"steps": [{"event": name} for name in ["View", "Cart", "Purchase"]], "within": "1d"}


def fill(binary: str, folder: Path, events: int) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    settings = ["flush_interval=5s", "archive_rows=1000000", "archive_bytes=256MiB", "lake.compaction=false"]
    with serve(binary, folder / "data", settings) as node:
        for first in range(0, events, FILE_EVENTS):
            file = folder / f"events-{first}.parquet"
            duckdb.sql(f"COPY ({EVENTS.format(events=events, first=first, end=min(events, first + FILE_EVENTS))}) TO '{file}'")
            node.run("import", str(file), "--time=time", "--actor=user_id", "--anonymous=anonymous_id", "--event-column=name")
            file.unlink()
        node.wait_until_archived()


def ask(node: Node, name: str) -> Any:
    try:
        if name in STATEMENTS:
            return list(node.sql(STATEMENTS[name])[0].values())
        return [step["actors"] for step in json.loads(node.call("/v1/analytics/funnel", FUNNEL))["groups"][0]["steps"]]
    except urllib.error.HTTPError as error:
        sys.exit(f"{name}: {error.read().decode()}")


def spilled_mib(node: Node) -> int:
    return int(node.metric("watershed_query_disk_written_bytes_total")) >> 20


def measure(node: Node, name: str) -> dict[str, Any]:
    started, cpu_ms, spilled = time.monotonic(), node.cpu_ms(), spilled_mib(node)
    return {
        "result": ask(node, name),
        "s": round(time.monotonic() - started, 1),
        "cpu_s": round((node.cpu_ms() - cpu_ms) / 1000, 1),
        "spilled_mib": spilled_mib(node) - spilled,
    }


def ingest_p99_ms(node: Node, meanwhile: Callable[[], object]) -> float:
    """Sends 100 events every 20 ms while `meanwhile` runs."""
    body = json.dumps([{"event_type": "track", "event_name": "Ping"}] * 100).encode()
    request = urllib.request.Request(f"{node.url}/v1/native", body, {"Content-Type": "application/json", "X-Scope-OrgID": "other"})
    other, latencies = threading.Thread(target=meanwhile), []
    other.start()
    while other.is_alive():
        started = time.monotonic()
        with urllib.request.urlopen(request, timeout=60) as response:
            response.read()
        latencies.append(time.monotonic() - started)
        time.sleep(max(0.0, 0.02 - latencies[-1]))
    return round(sorted(latencies)[len(latencies) * 99 // 100] * 1000, 1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("folder", type=Path)
    parser.add_argument("--events", type=int, default=100_000_000)
    options = parser.parse_args()
    data, names = options.folder / "data", [*STATEMENTS, "funnel by person"]
    if not data.exists():
        fill(options.binary, options.folder, options.events)
    report: dict[str, Any] = {"events": options.events}
    for label, gib, settings in [("in memory", 20, [*SETTINGS, "memory_budget=40GiB", "query_memory=16GiB"]), ("pod", 2, ["lake.compaction=false"])]:
        with limited("memory.limit_in_bytes", gib << 30) as pod, serve(options.binary, data, settings, launcher=pod) as node:
            # This loads the manifests, the footers and the links between ids.
            node.sql("SELECT max(person_id) FROM events")
            results = report[label] = {}
            if label == "pod":
                report["ingest_p99_ms"] = {
                    "alone": ingest_p99_ms(node, lambda: time.sleep(15)),
                    "with queries": ingest_p99_ms(node, partial(results.update, ((name, measure(node, name)) for name in names))),
                }
            else:
                results.update((name, measure(node, name)) for name in names)
            report[label]["peak_mib"] = node.peak_mib()
    print_report(report)
    if any(report["pod"][name]["result"] != report["in memory"][name]["result"] for name in names):
        sys.exit("the results differ")


if __name__ == "__main__":
    main()
