"""A funnel by person, against the same funnel without links and against ClickHouse with a join.

    pip install chdb duckdb
    python bench/persons.py target/release/watershed DIR [--events N] [--baseline OTHER_BINARY]

An empty DIR is filled first. Each visitor has five events; every second one signs in, which is one
link in ten events. ClickHouse reads the lake's files. Prints JSON, and fails if the results differ.
"""

import argparse
import json
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import duckdb
from engines import open_clickhouse
from node import Node, print_report, serve

SETTINGS = ["flush_interval=5s", "query_deadline=10m"]
STEPS = ["View", "Cart", "Purchase"]
RUNS = 3

EVENTS = """
SELECT to_timestamp(1767225600 + visitor * 2500000 // {visitors} + step * 60) AS time,
  CASE WHEN visitor % 2 = 0 AND step >= 3 THEN 'user-' || visitor END AS user_id,
  CASE WHEN visitor % 2 = 1 OR step <= 3 THEN md5(visitor::TEXT)::UUID::TEXT END AS anonymous_id,
  CASE WHEN step = 2 AND hash(visitor) % 4 > 0 THEN 'Cart'
       WHEN step = 3 AND visitor % 2 = 0 THEN 'identify'
       WHEN step = 4 AND hash(visitor) % 3 > 0 THEN 'Purchase' ELSE 'View' END AS name
FROM (SELECT range // 5 AS visitor, range % 5 AS step FROM range({visitors} * 5))"""

LINKS = """SELECT anonymous_id, argMin(actor_id, (timestamp, actor_id)) AS owner FROM events
WHERE actor_id IS NOT NULL AND anonymous_id IS NOT NULL GROUP BY anonymous_id"""
REACHED = f"""SELECT windowFunnel(86400000000)(toUInt64(toUnixTimestamp64Micro(timestamp)),
{", ".join(f"event_name = '{step}'" for step in STEPS)}) AS reached
FROM events AS e LEFT JOIN ({LINKS}) AS links USING (anonymous_id) WHERE event_name IN {tuple(STEPS)}
GROUP BY coalesce(actor_id, owner, anonymous_id)"""
FUNNEL = f"SELECT arrayJoin([countIf(reached >= 1), countIf(reached >= 2), countIf(reached >= 3)]) AS n FROM ({REACHED})"


def fill(binary: str, folder: Path, events: int) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    file = folder / "events.parquet"
    duckdb.sql(f"COPY ({EVENTS.format(visitors=events // 5)}) TO '{file}'")
    with serve(binary, folder / "data", SETTINGS) as node:
        node.run("import", str(file), "--time=time", "--actor=user_id", "--anonymous=anonymous_id", "--event-column=name")
        node.wait_until_archived()
        node.run("lake", "maintain")
    file.unlink()


def funnel(node: Node, **options: str) -> list[int]:
    request = {"steps": [{"event": step} for step in STEPS], "within": "1d"} | options
    return [step["actors"] for step in json.loads(node.call("/v1/analytics/funnel", request))["groups"][0]["steps"]]


def measure(run: Callable[[], list[int]], cpu_ms: Callable[[], float]) -> dict[str, Any]:
    wall, cpu = [], []
    for _ in range(RUNS + 1):
        started, used = time.monotonic(), cpu_ms()
        actors = run()
        wall.append(round((time.monotonic() - started) * 1000))
        cpu.append(round(cpu_ms() - used))
    medians = {"ms": statistics.median(wall[1:]), "cpu_ms": statistics.median(cpu[1:])}
    return {"actors": actors, "first_ms": wall[0], "first_cpu_ms": cpu[0]} | medians


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("folder", type=Path)
    parser.add_argument("--events", type=int, default=10_000_000)
    parser.add_argument("--baseline", help="a binary whose default actor does not follow links")
    options = parser.parse_args()
    data = options.folder / "data"
    if not data.exists():
        fill(options.binary, options.folder, options.events)
    report: dict[str, Any] = {"events": options.events}
    settings = [*SETTINGS, "lake.compaction=false"]
    if options.baseline:
        with serve(options.baseline, data, settings) as node:
            report["baseline"] = measure(lambda: funnel(node), node.cpu_ms)
    with serve(options.binary, data, settings) as node:
        report["unlinked"] = measure(lambda: funnel(node, actor="unlinked"), node.cpu_ms)
        report["person"] = measure(lambda: funnel(node), node.cpu_ms)
        paths = [file["path"].removeprefix("file://") for file in json.loads(node.run("lake", "files", "--json"))["files"]]
    columns = "event_name String, timestamp DateTime64(6), actor_id Nullable(String), anonymous_id Nullable(String)"
    with tempfile.TemporaryDirectory(dir=options.folder) as live:
        for number, path in enumerate(paths):
            Path(live, f"{number}.parquet").hardlink_to(path)
        clickhouse = open_clickhouse(f"file('{live}/*.parquet', Parquet, '{columns}')", "join_use_nulls = 1")
        report["clickhouse"] = measure(lambda: clickhouse.column_n(FUNNEL), lambda: time.process_time() * 1000)
    if report["clickhouse"]["actors"] != report["person"]["actors"]:
        sys.exit(f"the results differ: {report}")
    print_report(report | {"files": len(paths), "clickhouse_version": clickhouse.version})


if __name__ == "__main__":
    main()
