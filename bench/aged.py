"""Compares a lake of a year with one of a day, and erases persons from it. The bucket is 40 ms away.

Usage: aged.py WATERSHED GENERATOR FOLDER [SESSIONS_PER_HOUR]

GENERATOR is the example `aged` of the crate `watershed-actors`.
"""

import json
import shutil
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

from bucket import KEY, NAME, Bucket, serve_bucket
from node import Node, print_report, serve

TENANT = ["--tenant", "tenant-0"]
LAST_HOUR = "SELECT event_name, count(*) FROM events WHERE timestamp > now() - interval '1 hour' GROUP BY 1"
COMMITS = 10
RETENTION = 'lake.tenant_retention.tenant-17 = "335d"'
# Days, and snapshots: a day of flushes and compactions makes about 1 700, and 2 000 are kept at most.
LAKES = {"day": (1, 1_728), "year": (365, 2_000)}


def start(binary: str, folder: Path, bucket: Bucket, *settings: str, toml: str = "") -> AbstractContextManager[Node]:
    """Starts a node with empty caches. The generated hours are small, and would otherwise be merged into days."""
    shutil.rmtree(folder / "node/lake-cache", ignore_errors=True)
    file = folder / "settings.toml"
    file.write_text(toml)
    return serve(binary, folder / "node", [*bucket.settings, "lake.partition_max=hour", *settings], flags=[f"--config={file}"])


def generate(binary: str, command: list[str], folder: Path, bucket: Bucket) -> None:
    subprocess.run(command, check=True)
    with start(binary, folder, bucket, "adopt_lake=true", "shards=4"):
        bucket.wait_until_quiet()


def commit(node: Node) -> float:
    """Returns the seconds from an event to its commit."""
    began = time.monotonic()
    node.store([{"event_type": "track", "event_name": "new"}])
    node.wait_until_archived()
    return time.monotonic() - began


def everyday(binary: str, folder: Path, bucket: Bucket) -> dict[str, Any]:
    report: dict[str, Any] = {}
    with bucket.measure() as report["start"], start(binary, folder, bucket) as node:
        time.sleep(5)
        bucket.wait_until_quiet()
        report["start"]["cpu_ms"] = round(node.cpu_ms())
    with start(binary, folder, bucket, "flush_interval=1s") as node:
        time.sleep(5)
        with bucket.measure(node) as report["first query of the last hour"]:
            node.run("sql", *TENANT, LAST_HOUR)
        with bucket.measure(node) as report[f"{COMMITS} commits"]:
            for _ in range(COMMITS):
                commit(node)
        report["lake"] = json.loads(node.run("lake", "stats", "--json"))["total"]
        report["lake"]["snapshots"] = len(json.loads(node.run("lake", "snapshots", "--json")))
    return report


def erase(binary: str, folder: Path, bucket: Bucket, users: range) -> dict[str, Any]:
    """Erases while an event is committed every second."""
    (folder / "ids").write_text("".join(f"user-{number}\n" for number in users))
    command = ["lake", "delete", *TENANT, "--persons-from", str(folder / "ids")]
    with start(binary, folder, bucket, "flush_interval=1s") as node, ThreadPoolExecutor() as pool:
        waits = []
        with bucket.measure(node) as result:
            deletion = pool.submit(node.run, *command)
            while not deletion.done():
                waits.append(commit(node))
        written = [path.parent for path in map(Path, list(bucket.written)) if path.name.startswith(("compacted", "settled"))]
        if not written:
            sys.exit(f"no file has the users {users}; generate more sessions")
        result |= {"output": deletion.result().decode().strip(), "peak_mib": node.peak_mib()}
        result |= {"files_written": len(written), "partitions_written": len(set(written))}
        return result | {"longest_time_to_commit_s": round(max(waits), 1), "afterwards": node.run(*command, "--dry-run").decode().strip()}


def retain(binary: str, folder: Path, bucket: Bucket) -> dict[str, Any]:
    """One tenant keeps eleven months. The second run follows a restart, with nothing to do."""
    report: dict[str, Any] = {}
    for run in ["first", "second"]:
        with start(binary, folder, bucket, "lake.retention_interval=10s", "lake.compaction=false", toml=RETENTION) as node:
            time.sleep(5)
            with bucket.measure(node) as report[run]:
                if run == "first":
                    report[run]["output"] = node.run("lake", "maintain").decode().splitlines()
                else:
                    time.sleep(20)
    return report


def retain_by_type(binary: str, folder: Path, bucket: Bucket) -> dict[str, Any]:
    """The largest tenant keeps its spans and logs for eleven months. Its other events must keep their persons."""
    (folder / "policy.yaml").write_text("retention: {trace: 335d, log: 335d}")
    counts = (
        "SELECT event_type, count(*) AS events, count(DISTINCT person_id) AS persons, "
        "count(*) FILTER (WHERE timestamp < now() - interval '336 days') AS old FROM events GROUP BY 1 ORDER BY 1"
    )
    with start(binary, folder, bucket, "lake.compaction=false", "query_deadline=15m") as node:

        def count() -> Any:
            return json.loads(node.run("query", *TENANT, "--format=json", counts))

        report = {"before": count()}
        node.run("policies", "apply", *TENANT, "--yes", str(folder / "policy.yaml"))
        for run in ["first", "second"]:
            with bucket.measure(node) as report[run]:
                report[run]["output"] = node.run("lake", "maintain").decode().splitlines()
        return report | {"after": count()}


def main(binary: str, generator: str, root: str, sessions: str = "30") -> None:
    report: dict[str, Any] = {}
    for name, size in LAKES.items():
        folder = Path(root) / name
        is_new = not folder.exists()
        with serve_bucket(folder / "bucket") as bucket:
            if is_new:
                command = [generator, str(bucket.upstream_port), KEY, f"s3://{NAME}/bench", *map(str, size), sessions]
                generate(binary, command, folder, bucket)
            report[name] = everyday(binary, folder, bucket)
            if name == "year":
                # An id in the middle, which the files' bounds do not rule out.
                report["one person"] = erase(binary, folder, bucket, range(424, 425))
                report["100 persons"] = erase(binary, folder, bucket, range(500, 600))
                report["retention"] = retain(binary, folder, bucket)
                report["retention by type"] = retain_by_type(binary, folder, bucket)
    print_report(report)


if __name__ == "__main__":
    main(*sys.argv[1:])
