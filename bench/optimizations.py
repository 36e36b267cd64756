"""Measures the server CPU of one request for each optimization, with it on and off.

    python bench/optimizations.py target/release/watershed [NAME...]

Stores 300 000 events in the lake and 100 000 in the hot tier of a temporary node, then sends each
request in turns to that node and to a copy without the optimization.
Prints JSON. Fails if a result depends on the setting, or if a statement does not use
its optimization. Needs Linux.
"""

import json
import random
import shutil
import sys
import tempfile
import time
import uuid
from datetime import datetime, timedelta, timezone

from node import Node, print_report, serve

DAY_EVENTS, LAKE_DAYS, HOT_DAYS, REQUEST_EVENTS = 50_000, 6, 2, 5_000
RUNS = 40
START = datetime(2025, 3, 1, tzinfo=timezone.utc)
SETTINGS = ["shards=1", "lake.partition=day", "lake.partition_max=day"]
ARCHIVING = [*SETTINGS, "flush_interval=2s", "archive_rows=500000", "archive_bytes=256MiB"]
KEEPING = [*SETTINGS, "lake.compaction=false", "flush_interval=1h", "archive_rows=100000000", "archive_bytes=8GiB"]
WORDS = "the request for order item of user was sent to payment service and card declined after retry".split()

LAKE = f"FROM events WHERE timestamp < '{(START + timedelta(days=LAKE_DAYS)).date()}'"
HOT = LAKE.replace("<", ">=")
NEWEST = "SELECT * FROM events WHERE event_name = 'Signup' ORDER BY timestamp DESC LIMIT 100"
FUNNEL = (
    "SELECT sum(reached) FROM (SELECT window_funnel('1d', timestamp, _shard, _seq, event_name = 'View', "
    f"event_name = 'Signup') AS reached {LAKE} GROUP BY actor_id)"
)
# `{run}` differs in each run, so that no cache has the result.
REQUESTS = {
    "search": NEWEST,
    "direct_lookup": "/jaeger/api/traces/{run:032x}",
    "keys_first": f"SELECT count(properties) {LAKE} AND trace_id IN (SELECT trace_id {LAKE} AND id = 'event-0-{{run}}')",
    "word_index": f"SELECT count(*) {LAKE} AND has_word(log_message, '{{run}}')",
    "hot_ids": f"SELECT count(properties) {HOT} AND id = 'event-{LAKE_DAYS}-{{run}}'",
    "header_counts": "SELECT count(*) FROM events",
    "manifest_counts": "SELECT count(*) FROM events",
    "time_buckets": "SELECT date_trunc('day', timestamp), count(*) FROM events_at('2200-01-01') GROUP BY 1 ORDER BY 1",
    "cached_states": "SELECT date_trunc('hour', timestamp), count(*) FROM events_at('2200-01-01') GROUP BY 1 ORDER BY 1",
    "prepared_packs": f"SELECT person.plan, count(*) {LAKE} GROUP BY 1 ORDER BY 1",
    "file_constants": f"SELECT count(*) {LAKE} AND service_name = 'shop'",
    "dictionaries": f"SELECT count(*) {LAKE} AND regexp_like(lower(event_name), '^s.*p$')",
    "derived_columns": f"SELECT properties.plan, count(*) {LAKE} GROUP BY 1 ORDER BY 1",
    "shared_distinct": f"SELECT count(DISTINCT actor_id) {LAKE}",
    "single_phase": FUNNEL,
    "substring_search": f"SELECT count(*) {LAKE} AND outcome_reason ILIKE '%Card Declined%'",
    "in_memory": f"SELECT event_name, count(*) {LAKE} GROUP BY 1 ORDER BY 1",
}


def ask(node: Node, request: str) -> bytes:
    return node.call(request) if request.startswith("/") else node.call("/v1/sql", {"sql": request})


def count(node: Node, tier: str) -> int:
    return int(node.sql(f"SELECT count(*) AS n FROM events WHERE _tier = '{tier}'")[0]["n"])


def session(number: int) -> str:
    return str(uuid.uuid5(uuid.NAMESPACE_URL, str(number)))


def store(node: Node, days: range) -> None:
    for day in days:
        rng = random.Random(day)
        events = [
            {
                "id": f"event-{day}-{n}",
                "event_type": "trace" if day == 0 and n < 8 * (1 + RUNS) else "track",
                "event_name": rng.choice(["View", "View", "View", "Search", "Signup", "Purchase"]),
                "timestamp": (START + timedelta(days=day, seconds=n)).isoformat(),
                "service_name": "shop",
                "actor_id": f"user-{rng.randrange(60_000):05}",
                "trace_id": f"{1 + (day * DAY_EVENTS + n) // 8:032x}",
                "session_id": session(day * DAY_EVENTS + n // 4),
                "span_id": f"{1 + n:016x}",
                "outcome_reason": " ".join(rng.choices(WORDS, k=24)),
                "properties": {"page": f"/items/{rng.randrange(9_999)}", "plan": rng.choice(["free", "pro", "team"]), "price": n},
                "log_message": f"order {day * DAY_EVENTS + n} was paid",
            }
            for n in range(DAY_EVENTS)
        ]
        for first in range(0, DAY_EVENTS, REQUEST_EVENTS):
            node.call("/v1/native", events[first : first + REQUEST_EVENTS])


def measure(nodes: list[Node], name: str) -> list[float]:
    """The CPU of a request on each node. The first run warms their caches."""
    cpu_ms = [0.0 for _ in nodes]
    for run in range(1 + RUNS):
        results = set()
        for index, node in enumerate(nodes):
            before = node.cpu_ms()
            results.add(ask(node, REQUESTS[name].format(run=1 + run)))
            cpu_ms[index] += (node.cpu_ms() - before) / RUNS if run else 0
        if len(results) > 1:
            sys.exit(f"{name}: the results differ")
    if any(count(node, "hot") != HOT_DAYS * DAY_EVENTS for node in nodes):
        sys.exit("a node has archived its hot events")
    return cpu_ms


def check_use(node: Node, name: str) -> None:
    # `EXPLAIN ANALYZE` runs without these two.
    if not REQUESTS[name].startswith("/") and name not in ("cached_states", "keys_first"):
        rows = json.loads(ask(node, "EXPLAIN ANALYZE " + REQUESTS[name].format(run=0)))
        if name not in rows[-1]["plan"].split(", "):
            sys.exit(f"{name}: the statement uses only {rows[-1]}")


def main(binary: str, names: list[str]) -> None:
    with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryDirectory() as copy:
        with serve(binary, folder, ARCHIVING) as node:
            store(node, range(LAKE_DAYS))
            while count(node, "lake") < LAKE_DAYS * DAY_EVENTS:
                time.sleep(0.5)
            # Only compaction builds word indexes.
            node.run("lake", "maintain")
        with serve(binary, folder, KEEPING) as node:
            store(node, range(LAKE_DAYS, LAKE_DAYS + HOT_DAYS))
            for name in names:
                check_use(node, name)
        shutil.copytree(folder, copy, dirs_exist_ok=True)
        cpu_ms = {}
        for name in names:
            # Cached states would hide the others. Packs are states, so they need that cache.
            settings = KEEPING if name in ("cached_states", "prepared_packs") else [*KEEPING, "lake.state_cache=0"]
            without = {"WATERSHED_DISABLED_OPTIMIZATIONS": name}
            with serve(binary, folder, settings) as first, serve(binary, copy, settings, without) as second:
                on, off = measure([first, second], name)
            cpu_ms[name] = {"on": round(on, 2), "off": round(off, 2)}
        print_report({"cpu_ms": cpu_ms})


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:] or list(REQUESTS))
