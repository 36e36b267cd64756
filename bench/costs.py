"""Counts a node's requests to its bucket: while idle, for a flush, and for compaction and expiry.

    python bench/costs.py target/release/watershed

Prints JSON. Needs `minio`.
"""

import sys
import tempfile
import time
from datetime import datetime, timezone
from pathlib import Path
from typing import Any

from bucket import serve_bucket
from node import print_report, serve
from product import product_events

FLUSHES, IDLE_S = 10, 30


def main(binary: str) -> None:
    report: dict[str, Any] = {"flushes": FLUSHES, "idle_s": IDLE_S}
    with tempfile.TemporaryDirectory(dir=".") as folder, serve_bucket(Path(folder, "s3")) as bucket:
        data, settings = Path(folder, "node"), [*bucket.settings, "flush_interval=1s"]
        with serve(binary, data, [*settings, "lake.compaction=false"]) as node:

            def flush(events: list[dict[str, Any]]) -> None:
                node.store(events)
                node.wait_until_archived()
                bucket.wait_until_quiet()

            def recent() -> list[dict[str, Any]]:
                return product_events(datetime.now(timezone.utc), 2, seconds=1)

            flush(recent())
            with bucket.measure() as report["flushes_of_one_type"]:
                for _ in range(FLUSHES):
                    flush([event for event in recent() if event["event_type"] == "trace"])
            with bucket.measure() as report["flushes_of_five_types"]:
                for _ in range(FLUSHES):
                    flush(recent())
            events = 10 + FLUSHES * 12
            report["before_compaction"] = node.lake_size(events)
        with bucket.measure() as report["start_and_compaction"], serve(binary, data, [*settings, "lake.compaction_interval=2s"]) as node:
            time.sleep(10)
            bucket.wait_until_quiet()
        with serve(binary, data, [*settings, "lake.compaction_interval=2s"]) as node:
            report["after_compaction"] = node.lake_size(events)
            time.sleep(5)
            with bucket.measure() as report["idle"]:
                time.sleep(IDLE_S)
        with serve(binary, data, [*settings, "lake.snapshot_retention=1s", "lake.snapshots_kept=1"]) as node:
            with bucket.measure() as report["expiry_and_orphans"]:
                node.run("lake", "maintain")
    print_report(report)


if __name__ == "__main__":
    main(sys.argv[1])
