"""Measures a trace through Jaeger's API among hot spans, and rows through Flight SQL and PostgreSQL's protocol from both tiers.

    python bench/protocols.py target/release/watershed [--spans 1000000]

Needs the packages of tests/foreign/requirements.txt. A trace has 7 spans. Prints JSON.
"""

import argparse
import http.client
import json
import random
import statistics
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import grpc
import psycopg
from adbc_driver_flightsql import dbapi
from debugging import HOUR_NS, REQUEST_TRACES, requests
from node import Node, print_report, serve
from otlp import field, send

TRACE_SPANS = 7
COLUMNS = "timestamp, trace_id, service_name, event_name, duration_ms, http_status"
SETTINGS = ["flush_interval=1h", "archive_rows=100000000", "archive_bytes=8GiB", "query_rows=1000000000", "query_deadline=10m", "pg_addr=127.0.0.1:0"]


def lookups(node: Node, count: int) -> dict[str, Any]:
    """Each way looks up the same traces, in a random order, over a connection that stays open."""
    ids = [row["trace_id"] for row in node.sql(f"SELECT trace_id FROM events WHERE is_root ORDER BY trace_id LIMIT {count}")]
    connection = http.client.HTTPConnection(node.url.removeprefix("http://"))
    with closing(connection), grpc.insecure_channel(node.grpc_url.removeprefix("http://")) as channel:

        def get(path: str) -> bytes:
            connection.request("GET", path)
            return connection.getresponse().read()

        get_trace = channel.unary_unary("/watershed.v1.QueryService/GetTrace")
        ways: dict[str, Callable[[str], bytes]] = {
            "jaeger": lambda trace: get(f"/jaeger/api/traces/{trace}"),
            "own_grpc": lambda trace: get_trace(field(1, trace.encode())),
            "own_http": lambda trace: get(f"/v1/traces/{trace}"),
        }
        assert len(json.loads(ways["jaeger"](ids[0]))["data"][0]["spans"]) == TRACE_SPANS
        times: dict[str, list[float]] = {name: [] for name in ways}
        rng = random.Random(1)
        for trace in ids:
            for name in rng.sample(list(ways), len(ways)):
                began = time.monotonic()
                response = ways[name](trace)
                times[name].append((time.monotonic() - began) * 1000)
                assert response.count(trace.encode()) >= TRACE_SPANS, response
    medians = {name: round(statistics.median(values), 2) for name, values in times.items()}
    p99 = {name: round(statistics.quantiles(values, n=100, method="inclusive")[98], 2) for name, values in times.items()}
    ratios = {name: round(medians["jaeger"] / medians[name], 2) for name in ["own_grpc", "own_http"]}
    return {"median_ms": medians, "p99_ms": p99, "jaeger_over": ratios}


def read(node: Node, count_rows: Callable[[str], int], rows: int) -> dict[str, Any]:
    Path(f"/proc/{node.pid}/clear_refs").write_text("5")  # Resets the peak.
    cpu_ms, start_mib = node.cpu_ms(), node.peak_mib()
    assert count_rows(f"SELECT {COLUMNS} FROM events LIMIT {rows}") == rows
    rate = round(rows * 1000 / (node.cpu_ms() - cpu_ms))
    return {"rows": rows, "rows_per_cpu_second": rate, "peak_growth_mib": node.peak_mib() - start_mib}


def flight(node: Node, spans: int) -> list[dict[str, Any]]:
    """A tenth of the rows, then all: the memory must not grow with them."""
    with dbapi.connect(node.grpc_url.replace("http:", "grpc:"), autocommit=True) as connection, connection.cursor() as cursor:

        def count_rows(sql: str) -> int:
            cursor.execute(sql)
            return sum(len(batch) for batch in cursor.fetch_record_batch())

        return [read(node, count_rows, rows) for rows in [spans // 10, spans, spans]]


def postgres(node: Node, spans: int) -> dict[str, list[dict[str, Any]]]:
    """The same in both formats."""
    with psycopg.connect(node.postgres_url, autocommit=True) as connection:

        def reads(binary: bool) -> list[dict[str, Any]]:
            return [read(node, lambda sql: connection.execute(sql, binary=binary).rowcount, rows) for rows in [spans // 10, spans, spans]]

        return {"text": reads(False), "binary": reads(True)}


def main(binary: str, spans: int, traces: int) -> None:
    count = -(-spans // (REQUEST_TRACES * TRACE_SPANS))
    spans = count * REQUEST_TRACES * TRACE_SPANS
    with tempfile.TemporaryDirectory(dir=".") as folder, serve(binary, folder, SETTINGS) as node:
        send(node, "/v1/traces", requests("traces", count, time.time_ns() - HOUR_NS))
        [hot] = node.sql("SELECT count(*) AS n FROM events WHERE _tier = 'hot'")
        report = {"spans": spans, "hot_spans": hot["n"], "trace": lookups(node, traces), "flight_hot": flight(node, spans)}
        report["postgres_hot"] = postgres(node, spans)
        # A deletion archives everything first.
        node.run("lake", "delete", "--tenant", "default", "--actor", "no such actor")
        node.wait_until_archived()
        print_report(report | {"flight_lake": flight(node, spans), "postgres_lake": postgres(node, spans)})


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--spans", type=int, default=1_000_000)
    parser.add_argument("--traces", type=int, default=200)
    main(**vars(parser.parse_args()))
