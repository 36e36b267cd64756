"""Runs large and small queries on one, three and six nodes of half a core each, over the delayed bucket.

    python bench/distribution.py target/release/watershed DIR [--days 6] [--nodes 3 6]

DIR is the folder that large_queries.py has filled. The queries read its first days, with warm caches
and default settings but for the deadline and compaction. Reports the faster of two runs.
Needs root and cgroup v1.
"""

import argparse
import json
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from bucket import serve_bucket
from cgroups import limited
from large_queries import FUNNEL, SETTINGS, STATEMENTS
from node import Node, free_address, print_report, serve, wait_until

HALF_CORE_US = 50_000
LARGE = {
    "scan": "SELECT event_name, date_trunc('day', timestamp), count(*) FROM events WHERE id LIKE '%77%' OR actor_id LIKE '%77%' "
    "GROUP BY 1, 2 ORDER BY 1, 2",
    "grouping": STATEMENTS["grouping"],
    "join": STATEMENTS["join"],
}
SMALL = "SELECT event_name, count(*) FROM events WHERE timestamp < '2026-01-01T01:00:00Z' GROUP BY 1"


def ask(node: Node, name: str, end: str) -> Any:
    if name in LARGE:
        return node.sql(LARGE[name].replace("FROM events", f"FROM (SELECT * FROM events WHERE timestamp < '{end}') events"))
    return json.loads(node.call("/v1/analytics/funnel", FUNNEL | {"to": end}))["groups"]


def over_even(values: list[float]) -> float:
    return round(max(values) / statistics.mean(values), 2) if any(values) else 1


def measure(nodes: list[Node], end: str, results: dict[str, Any]) -> dict[str, Any]:
    def counters() -> list[list[float]]:
        return [[node.metric("watershed_query_assigned_bytes_total") for node in nodes], [node.cpu_ms() for node in nodes]]

    report: dict[str, Any] = {}
    nodes[0].sql(f"SELECT max(person_id), max(id), max(event_name), max(_seq), max(timestamp) FROM events WHERE timestamp < '{end}'")
    for name in [*LARGE, "funnel by person"] * 2:
        before, started = counters(), time.monotonic()
        result = ask(nodes[0], name, end)
        seconds = time.monotonic() - started
        if results.setdefault(name, result) != result:
            sys.exit(f"{name}: {len(nodes)} nodes have another result")
        sizes, cpu_ms = ([b - a for a, b in zip(old, new)] for old, new in zip(before, counters()))
        if name not in report or seconds < report[name]["s"]:
            report[name] = {"s": round(seconds, 2), "cpu_s": round(sum(cpu_ms) / 1000, 2)}
            report[name] |= {"most_bytes": over_even(sizes), "most_cpu": over_even(cpu_ms)}
    small = []
    for _ in range(100):
        started = nodes[0].cpu_ms()
        nodes[0].sql(SMALL)
        small.append(nodes[0].cpu_ms() - started)
    report["small_cpu_ms"] = round(statistics.median(small), 2)
    report["failed_attempts"] = nodes[0].metric("watershed_queries_distributed_failed_total")
    print(len(nodes), report, file=sys.stderr)
    return report


def main(binary: str, folder: Path, days: int, sizes: list[int]) -> None:
    end, backup = f"2026-01-{1 + days:02}T00:00:00Z", folder / "backup"
    if not backup.exists():
        with serve(binary, folder / "data", SETTINGS) as node:
            node.run("backup", str(backup))
    with ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=folder)))
        bucket = stack.enter_context(serve_bucket(work / "s3"))
        (work / "secret").write_text("the secret of a benchmark")
        settings = [*SETTINGS, *bucket.settings, "lake.catalog=cluster", "lake.state_cache=0"]
        subprocess.check_output([binary, "restore", backup, f"--data-dir={work / '0'}", *(f"--set={one}" for one in settings)])
        nodes: list[Node] = []
        results: dict[str, Any] = {}
        first, report = free_address(), {}
        for size in [1, *sizes]:
            while len(nodes) < size:
                address = free_address() if nodes else first
                member = [f"join={first}", f"cluster_addr={address}", f"advertise_addr={address}", f"cluster_secret_file={work / 'secret'}"]
                launcher = stack.enter_context(limited("cpu.cfs_quota_us", HALF_CORE_US))
                nodes.append(stack.enter_context(serve(binary, work / str(len(nodes)), settings + member, launcher=launcher)))
            wait_until("the replicas are placed", lambda: not json.loads(nodes[0].run("cluster", "status", "--json")).get("next_step"), 1)
            report[size] = measure(nodes, end, results)
        [events] = nodes[0].sql(f"SELECT count(*) AS events FROM events WHERE timestamp < '{end}'")
        print_report(events | {"nodes": report})


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("folder", type=Path)
    parser.add_argument("--days", type=int, default=6)
    parser.add_argument("--nodes", dest="sizes", type=int, nargs="+", default=[3, 6])
    main(**vars(parser.parse_args()))
