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
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from bucket import serve_bucket
from node import WAIT_MAX_S, Node, print_report, serve

KINDS = ["log", "track", "page"]
# The hours are small, and would otherwise be merged into days.
SETTINGS = ["shards=4", "lake.partition_max=hour", "lake.compaction=false", "flush_interval=2s"]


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


def absence(folder: Path, binary: str, files: int, writer: str) -> dict[str, Any]:
    hours, report = files // len(KINDS), dict[str, Any]()
    with serve_bucket(folder / "bucket") as bucket:
        settings = [*bucket.settings, *SETTINGS]
        with serve(writer, folder / "node", settings) as node:
            for first in range(0, hours, 100):
                send_hours(node, range(first, min(first + 100, hours)))
            token = json.loads(next(messages(node, "tenant=zeta&from=now")))["token"]
            send_hours(node, range(hours, hours + 2))
            # After a deletion, streams read all earlier events from the lake.
            node.run("lake", "delete", "--tenant", "zeta", "--actor", "absent")
            report["lake"] = json.loads(node.run("lake", "stats", "--json"))["total"]
        with bucket.measure() as report["first start"], serve(binary, folder / "node", settings):
            time.sleep(5)
            bucket.wait_until_quiet()
        for name in ["with the snapshot of the token", "after it has expired"]:
            shutil.rmtree(folder / "node/lake-cache", ignore_errors=True)
            with serve(binary, folder / "node", [*settings, "lake.snapshot_retention=1s", "lake.snapshots_kept=1"]) as node:
                bucket.wait_until_quiet()
                with bucket.measure(node) as report[name]:
                    found = (json.loads(message).get("events") for message in messages(node, f"tenant=zeta&from={token}"))
                    report[name]["events"] = len(next(filter(None, found)))
                node.run("lake", "maintain")
    return report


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
            print_report(absence(Path(folder), binary, int(count), writer or binary))
        else:
            print_report(replay(Path(folder), binary, int(count)))


if __name__ == "__main__":
    main(*sys.argv[1:])
