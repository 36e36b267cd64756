"""Stores a year of invoices in a delayed bucket, and ten events in a file of their own.

    python bench/history.py target/release/watershed INVOICES_CSV

The CSV has the columns InvoiceNo, InvoiceDate, CustomerID, Country, Value and Lines. Prints JSON.
"""

import csv
import sys
import tempfile
from datetime import datetime, timezone
from pathlib import Path
from typing import Any

from bucket import serve_bucket
from node import print_report, serve
from product import product_events


def invoice(row: dict[str, str]) -> dict[str, Any]:
    return {
        "id": row["InvoiceNo"],
        "event_type": "track",
        "event_name": "Refund" if row["InvoiceNo"].startswith("C") else "Purchase",
        "timestamp": f"{row['InvoiceDate'].replace(' ', 'T')}Z",
        "actor_id": row["CustomerID"] or None,
        "properties": {"country": row["Country"], "value": float(row["Value"]), "lines": int(row["Lines"])},
    }


def measure(binary: str, events: list[dict[str, Any]]) -> dict[str, Any]:
    report: dict[str, Any] = {"events": len(events)}
    with tempfile.TemporaryDirectory(dir=".") as folder, serve_bucket(Path(folder, "s3")) as bucket:
        with serve(binary, Path(folder, "node"), [*bucket.settings, "flush_interval=2s"]) as node:
            with bucket.measure(node) as report["archiving"]:
                node.store(events)
                node.wait_until_archived()
            report["written"] = node.lake_size(len(events))
            node.run("lake", "maintain")
            return report | {"maintained": node.lake_size(len(events)), "peak_mib": node.peak_mib()}


def main(binary: str, path: str) -> None:
    with open(path, newline="") as file:
        report = {"invoices": measure(binary, [invoice(row) for row in csv.DictReader(file)])}
    events = product_events(datetime.now(timezone.utc).replace(minute=0, second=0), 10, seconds=1)
    for event_type in ("trace", "log", "track"):
        report[f"ten_of_{event_type}"] = measure(binary, [event for event in events if event["event_type"] == event_type])
    print_report(report)


if __name__ == "__main__":
    main(*sys.argv[1:])
