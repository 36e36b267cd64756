"""A small product's week in a delayed bucket: its size, its compaction, and the console's queries.

    python bench/week.py target/release/watershed [--writer EARLIER_RELEASE]

Each query runs after a restart with an empty cache, and then once more. Prints JSON.
"""

import argparse
import json
import shutil
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

from bucket import serve_bucket
from node import Node, print_report, serve
from product import product_events

PER_TYPE_AND_HOUR = 100
# As in console/lib/event.js and console/views/explore.
SUMMARY_COLUMNS = "_shard,_seq,timestamp,event_type,event_name,service_name,duration_ms,outcome,log_level,log_message,error_message"
LIST_COLUMNS = f"{SUMMARY_COLUMNS},actor_id,http_status,metric_value,vital_value"
FACETS = ["event_type", "service_name", "outcome", "log_level", "event_name"]
BUCKET_MS = 3 * 3_600_000

Request = tuple[str, Any]


def queries(start: datetime, end: datetime, trace_id: str) -> dict[str, list[Request]]:
    """The requests of one query are sent at the same time."""
    where = f"timestamp >= '{start.isoformat()}' AND timestamp <= '{end.isoformat()}'"
    p95 = "SELECT service_name, date_trunc('day', timestamp), approx_percentile_cont(duration_ms, 0.95) FROM events"
    events = f"SELECT {LIST_COLUMNS} FROM events WHERE {where} AND true ORDER BY timestamp DESC, _shard DESC, _seq DESC LIMIT 200"
    facets = {"fields": FACETS, "filters": ["true"], "bucket_ms": BUCKET_MS, "from": start.isoformat(), "to": end.isoformat()}
    text = " OR ".join(f"{name} ILIKE '%zeppelin%'" for name in ("event_name", "service_name", "log_message", "error_message"))

    def newest(condition: str) -> list[Request]:
        return [("/v1/sql", {"sql": f"SELECT * FROM events WHERE {condition} ORDER BY timestamp DESC LIMIT 100"})]

    return {
        "newest": newest("true"),
        "trace": [(f"/v1/traces/{trace_id}", None)],
        "p95": [("/v1/sql", {"sql": f"{p95} WHERE event_type = 'trace' GROUP BY 1, 2"})],
        "absent_word": newest("has_word(log_message, 'zeppelin')"),
        "absent_text": newest(text),
        "newest_errors": newest("outcome = 'error'"),
        "explore": [("/v1/sql", {"sql": events}), ("/v1/facets", facets)],
    }


def send(node: Node, requests: list[Request]) -> list[bytes]:
    with ThreadPoolExecutor() as pool:
        return list(pool.map(lambda request: node.call(*request), requests))


def check(name: str, responses: list[bytes], events: list[dict[str, Any]], trace_id: str) -> None:
    result, *facets = map(json.loads, responses)
    newest = sorted(events, key=lambda event: event["timestamp"], reverse=True)
    errors = [event for event in newest if event.get("outcome") == "error"]
    expected = {"newest": newest[:100], "newest_errors": errors[:100], "explore": newest[:200], "absent_word": [], "absent_text": []}
    if name == "trace":
        is_right = all(event["id"].encode() in responses[0] for event in events if event.get("trace_id") == trace_id)
    elif name == "p95":
        is_right = len(result) == len({(e["service_name"], e["timestamp"][:10]) for e in events if e["event_type"] == "trace"})
    else:
        is_right = [row["timestamp"][:19] for row in result] == [event["timestamp"][:19] for event in expected[name]]
    if not is_right or any(counts["total"] != len(events) for counts in facets):
        sys.exit(f"{name}: wrong result {responses[-1][:500]!r}")


def main(binary: str, writer: str | None, hours: int) -> None:
    end = datetime.now(timezone.utc).replace(minute=0, second=0, microsecond=0)
    start = end - timedelta(hours=hours)
    events = [event for hour in range(hours) for event in product_events(start + timedelta(hours=hour), PER_TYPE_AND_HOUR)]
    trace_id = next(event["trace_id"] for event in events[len(events) // 2 :] if "trace_id" in event)
    report: dict[str, Any] = {"events": len(events), "queries": {}}
    with tempfile.TemporaryDirectory(dir=".") as folder, serve_bucket(Path(folder, "s3")) as bucket:
        data, settings = Path(folder, "node"), [*bucket.settings, "flush_interval=2s"]
        with serve(writer or binary, data, [*settings, "lake.compaction=false"]) as node:
            node.store(events)
            node.wait_until_archived()
            report["written"] = node.lake_size(len(events))
        with serve(binary, data, settings) as node:
            with bucket.measure(node) as report["maintenance"]:
                node.run("lake", "maintain")
            report["maintained"] = node.lake_size(len(events))
        for name, requests in queries(start, end, trace_id).items():
            shutil.rmtree(data / "lake-cache", ignore_errors=True)
            runs = report["queries"][name] = {}
            with ExitStack() as stack:
                with bucket.measure() as report["start"]:
                    node = stack.enter_context(serve(binary, data, settings))
                    bucket.wait_until_quiet()
                for run in ("first", "repeated"):
                    with bucket.measure(node) as runs[run]:
                        responses = send(node, requests)
                    check(name, responses, events, trace_id)
                    bucket.wait_until_quiet()
    print_report(report)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--writer", help="another release, which stores the events")
    parser.add_argument("--hours", type=int, default=7 * 24)
    main(**vars(parser.parse_args()))
