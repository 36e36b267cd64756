"""Measures what a subscription costs that comes back: after six events, and from the start.

Usage: resume.py absence WATERSHED FILES [WRITER]
       resume.py replay WATERSHED EVENTS

For an absence, the bucket is 40 ms away, and each file has a busy and a quiet shard. WRITER is an
earlier release that writes the lake and gives the token.
"""

import json
import shutil
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from bucket import Bucket, serve_bucket
from node import WAIT_MAX_S, Node, print_report, serve

KINDS = ["log", "track", "page"]
# The shards of a flush share at most 64 files.
FLUSH_HOURS = 21
# The hours are small, and would otherwise be merged into days.
SETTINGS = ["shards=4", "lake.partition_max=hour", "lake.compaction=false", "flush_interval=1s"]


def send_hours(node: Node, hours: range) -> None:
    for tenant, rows in [("main", 20), ("zeta", 1)]:
        events = [
            {"id": f"{hour}-{kind}-{row}", "event_type": kind, "event_name": "n", "timestamp": (1_700_000_000 + hour * 3600) * 10**6}
            for hour in hours
            for kind in KINDS
            for row in range(rows)
        ]
        request = urllib.request.Request(f"{node.url}/v1/native", json.dumps(events).encode(), {"Content-Type": "application/json", "X-Scope-OrgID": tenant})
        urllib.request.urlopen(request, timeout=WAIT_MAX_S).close()
    node.wait_until_archived()


def messages(node: Node, query: str) -> Iterator[bytes]:
    with urllib.request.urlopen(f"{node.url}/v1/stream?{query}", timeout=WAIT_MAX_S) as response:
        yield from (line[6:] for line in response if line.startswith(b"data: "))


def write_lake(folder: Path, writer: str, files: int) -> str:
    """Returns the quiet tenant's token from before its last six events."""
    hours = files // len(KINDS)
    with serve_bucket(folder / "bucket") as bucket, serve(writer, folder / "node", [*bucket.settings, *SETTINGS]) as node:
        for first in range(0, hours, FLUSH_HOURS):
            send_hours(node, range(first, min(first + FLUSH_HOURS, hours)))
        token = str(json.loads(next(messages(node, "tenant=zeta&from=now")))["token"])
        send_hours(node, range(hours, hours + 2))
        # After a deletion, streams read all earlier events from the lake.
        node.run("lake", "delete", "--tenant", "zeta", "--actor", "absent")
        return token


def resume(folder: Path, binary: str, token: str, bucket: Bucket) -> dict[str, Any]:
    shutil.rmtree(folder / "node/lake-cache", ignore_errors=True)
    with serve(binary, folder / "node", [*bucket.settings, *SETTINGS]) as node:
        bucket.wait_until_quiet(5)
        with bucket.measure(node) as report:
            found = (json.loads(message).get("events") for message in messages(node, f"tenant=zeta&from={token}"))
            report["events"] = len(next(filter(None, found)))
        return report


def absence(folder: Path, binary: str, token: str) -> dict[str, Any]:
    with serve_bucket(folder / "bucket") as bucket:
        report = {"with the snapshot of the token": resume(folder, binary, token, bucket)}
        with serve(binary, folder / "node", [*bucket.settings, *SETTINGS, "lake.snapshot_retention=1s", "lake.snapshots_kept=1"]) as node:
            bucket.wait_until_quiet(5)
            with bucket.measure(node) as report["maintenance"]:
                node.run("lake", "maintain")
            report["lake"] = json.loads(node.run("lake", "stats", "--json"))["total"]
        return report | {"after it has expired": resume(folder, binary, token, bucket)}


def replay(folder: Path, binary: str, events: int) -> dict[str, Any]:
    with serve(binary, folder, []) as node:
        while node.sql("SELECT count(*) AS n FROM events")[0]["n"] < events:
            node.run("bench", "ingest", f"--pid={node.pid}", "--seconds=10")
        node.wait_until_archived()
        report: dict[str, Any] = {"ingest_cpu_ms": round(node.cpu_ms())}
        node.run("lake", "maintain")
        report["with_compaction_cpu_ms"] = round(node.cpu_ms())
        node.run("lake", "delete", "--tenant", "default", "--actor", "absent")
        report["lake"] = json.loads(node.run("lake", "stats", "--json"))["total"]
    return report | {"replays": [read_all(folder, binary, count) for count in (events // 4, report["lake"]["rows"])]}


def read_all(folder: Path, binary: str, count: int) -> dict[str, Any]:
    with serve(binary, folder, ["streams.rate=0", "lake.compaction=false"]) as node:
        before_ms = node.cpu_ms()
        subprocess.run([binary, "tail", f"--endpoint={node.grpc_url}", "--from=earliest", f"--count={count}"], stdout=subprocess.DEVNULL, check=True)
        return {"events": count, "cpu_ms": round(node.cpu_ms() - before_ms), "peak_mib": node.peak_mib()}


def main(case: str, binary: str, count: str, writer: str = "") -> None:
    with tempfile.TemporaryDirectory() as folder:
        if case == "absence":
            print_report(absence(Path(folder), binary, write_lake(Path(folder), writer or binary, int(count))))
        else:
            print_report(replay(Path(folder), binary, int(count)))


if __name__ == "__main__":
    main(*sys.argv[1:])
