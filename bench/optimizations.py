"""Measures the server CPU of one request for each optimization, with it on and off.

    python bench/optimizations.py target/release/watershed [NAME...]

Stores 300 000 events in the lake and 100 000 in the hot tier of a temporary node, then restarts that
node with each setting in turn. Prints a Markdown table. Fails if a result depends on the setting, or
if a statement does not use its optimization. Needs Linux.
"""

import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from typing import Any

DAY_EVENTS, LAKE_DAYS, HOT_DAYS, REQUEST_EVENTS = 50_000, 6, 2, 5_000
ROUNDS, MEASURED_SECONDS = 2, 0.6
START = datetime(2025, 3, 1, tzinfo=timezone.utc)
SETTINGS = ["grpc_addr=127.0.0.1:0", "http_addr=127.0.0.1:0", "shards=1", "lake.compaction=false", "query_memory=1GiB"]
ARCHIVING = ["flush_interval=2s", "archive_rows=500000", "archive_bytes=256MiB"]
KEEPING = ["flush_interval=1h", "archive_rows=100000000", "archive_bytes=8GiB"]

LAKE = f"FROM events WHERE timestamp < '{(START + timedelta(days=LAKE_DAYS)).date()}'"
HOT = LAKE.replace("<", ">=")
NEWEST = "SELECT * FROM events WHERE event_name = 'Signup' ORDER BY timestamp DESC LIMIT 100"
FUNNEL = (
    "SELECT sum(reached) FROM (SELECT window_funnel('1d', timestamp, _shard, _seq, event_name = 'View', "
    f"event_name = 'Signup') AS reached {LAKE} GROUP BY actor_id)"
)
# `{run}` differs in each run, because the node caches the rows of an id.
REQUESTS = {
    "search": NEWEST,
    "search_planning": NEWEST,
    "direct_lookup": "/v1/traces/{run:032x}",
    "page_search": f"SELECT count(id) {LAKE} AND actor_id = 'user-3{{run:04}}'",
    "hot_ids": f"SELECT count(properties) {HOT} AND id = 'event-{LAKE_DAYS}-{{run}}'",
    "header_counts": "SELECT count(*) FROM events",
    "manifest_counts": "SELECT count(*) FROM events",
    "time_buckets": "SELECT date_trunc('day', timestamp), count(*) FROM events_at('2200-01-01') GROUP BY 1 ORDER BY 1",
    "file_constants": f"SELECT count(*) {LAKE} AND service_name = 'shop'",
    "dictionaries": f"SELECT count(*) {LAKE} AND lower(event_name) LIKE '%sign%'",
    "shared_distinct": f"SELECT count(DISTINCT actor_id) {LAKE}",
    "single_phase": FUNNEL,
    "group_by_hash": FUNNEL,
    "substring_search": f"SELECT count(*) {LAKE} AND properties ILIKE '%Team%'",
    "json_key_search": f"SELECT count(*) {LAKE} AND json_get(properties, 'plan') = 'team'",
}


@dataclass
class Node:
    url: str
    pid: int

    def call(self, path: str, body: Any = None) -> bytes:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, {"Content-Type": "application/json"})
        with urllib.request.urlopen(request, timeout=120) as response:
            return bytes(response.read())

    def ask(self, request: str) -> bytes:
        return self.call(request) if request.startswith("/") else self.call("/v1/sql", {"sql": request})

    def count(self, tier: str) -> int:
        return int(json.loads(self.ask(f"SELECT count(*) AS n FROM events WHERE _tier = '{tier}'"))[0]["n"])

    def cpu_ms(self) -> float:
        # The id of a process's CPU clock, as `clock_getcpuclockid` computes it.
        return time.clock_gettime(~self.pid << 3 | 2) * 1000


@contextmanager
def serve(binary: str, folder: str, settings: list[str], disabled: str = "") -> Iterator[Node]:
    command = [binary, "serve", "--data-dir", folder, *(f"--set={setting}" for setting in SETTINGS + settings)]
    environment = os.environ | ({"WATERSHED_DISABLED_OPTIMIZATIONS": disabled} if disabled else {})
    with tempfile.NamedTemporaryFile("r") as log, open(log.name, "w") as output:
        with subprocess.Popen(command, stderr=output, env=environment) as process:
            try:
                text = ""
                while not (lines := [line for line in text.split("\n")[:-1] if "OTLP/HTTP" in line]):
                    if process.poll() is not None:
                        sys.exit(text + log.read())
                    time.sleep(0.02)
                    text += log.read()
                yield Node(lines[0].split("=")[1].split()[0], process.pid)
            finally:
                # A node that shuts down archives its hot events.
                process.kill()


def store(node: Node, days: range) -> None:
    for day in days:
        rng = random.Random(day)
        events = [
            {
                "id": f"event-{day}-{n}",
                "event_type": "track",
                "event_name": rng.choice(["View", "View", "View", "Search", "Signup", "Purchase"]),
                "timestamp": (START + timedelta(days=day, seconds=n)).isoformat(),
                "service_name": "shop",
                "actor_id": f"user-{rng.randrange(60_000):05}",
                "trace_id": f"{1 + (day * DAY_EVENTS + n) // 8:032x}",
                "properties": {"page": f"/items/{rng.randrange(9_999)}", "plan": rng.choice(["free", "pro", "team"]), "price": n},
            }
            for n in range(DAY_EVENTS)
        ]
        for first in range(0, DAY_EVENTS, REQUEST_EVENTS):
            node.call("/v1/native", events[first : first + REQUEST_EVENTS])


def measure(node: Node, request: str) -> tuple[bytes, float]:
    """The result of a first run, and the CPU of the following ones."""
    result = node.ask(request.format(run=1))
    end, before, runs = time.monotonic() + MEASURED_SECONDS, node.cpu_ms(), 0
    while runs < 2 or time.monotonic() < end:
        node.ask(request.format(run=2 + runs))
        runs += 1
    return result, (node.cpu_ms() - before) / runs


def check_use(node: Node, name: str) -> None:
    if not REQUESTS[name].startswith("/"):
        rows = json.loads(node.ask("EXPLAIN ANALYZE " + REQUESTS[name].format(run=0)))
        if name not in rows[-1]["plan"].split(", "):
            sys.exit(f"{name}: the statement uses only {rows[-1]}")


def main(binary: str, names: list[str]) -> None:
    with tempfile.TemporaryDirectory() as folder:
        with serve(binary, folder, ARCHIVING) as node:
            store(node, range(LAKE_DAYS))
            while node.count("lake") < LAKE_DAYS * DAY_EVENTS:
                time.sleep(0.5)
        with serve(binary, folder, KEEPING) as node:
            store(node, range(LAKE_DAYS, LAKE_DAYS + HOT_DAYS))
            for name in names:
                check_use(node, name)
        print("| optimization | on (CPU ms) | off (CPU ms) | off / on |\n|---|---|---|---|")
        for name in names:
            runs = []
            for disabled in ["", name] * ROUNDS:
                with serve(binary, folder, KEEPING, disabled) as node:
                    runs.append(measure(node, REQUESTS[name]))
                    if node.count("hot") != HOT_DAYS * DAY_EVENTS:
                        sys.exit("the node has archived its hot events")
            if len({result for result, _ in runs}) > 1:
                sys.exit(f"{name}: the results differ")
            on, off = (statistics.mean(cpu_ms for _, cpu_ms in runs[first::2]) for first in (0, 1))
            print(f"| `{name}` | {on:.1f} | {off:.1f} | {off / on:.2f} |", flush=True)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:] or list(REQUESTS))
