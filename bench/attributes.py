"""Queries by attributes over a week of spans, beside ClickHouse's own Map and JSON tables.

    python bench/attributes.py target/release/watershed FOLDER [--spans 2000000]

Spans of 12 services have 20 attributes and 10 resource attributes. ClickHouse has the order of
OpenTelemetry's exporter, zstd 1 and one part for each day. Each request runs once after a restart,
and then with its range moved by 30 s. All results must be equal. The events stay in FOLDER for the
next run. Needs chdb. Prints JSON.
"""

import argparse
import json
import random
import struct
import sys
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from chdb import session
from debugging import pairs
from node import Node, print_report, serve
from otlp import SETTINGS, field, ingest

DAY_S, DAYS, SERVICES, TRACE_SPANS, REQUEST_TRACES = 86_400, 7, 12, 4, 250
# The number of values of each attribute. The spans of a trace share those of OF_TRACE.
OF_TRACE = {"app.customer": 500, "app.plan": 4, "app.region": 8, "app.experiment": 6, "app.client.version": 12}
OF_SPAN = {"app.feature": 20, "app.cache.result": 2, "app.retries": 3, "app.shard": 16, "app.queue": 5, "thread.name": 32}
OF_SPAN |= {"code.function.name": 40, "code.file.path": 10, "rpc.method": 10, "rpc.service": 3, "network.peer.address": 24}
OF_SPAN |= {"network.protocol.version": 2, "network.transport": 1, "server.address": 4}
RESOURCE = ["k8s.pod.name", "k8s.node.name", "k8s.namespace.name", "k8s.deployment.name", "container.image.name"]
RESOURCE += ["cloud.region", "telemetry.sdk.language", "telemetry.sdk.version", "service.version"]

# `{a[KEY]}` is an attribute of the span, and `{r[KEY]}` one of its resource. A dot in a key is a slash.
CUSTOMER = "{a[app/customer]} = 'customer-5'"
STATEMENTS = {
    "filter": f"SELECT count(*) FROM events WHERE {{range}} AND {CUSTOMER}",
    "group": "SELECT {a[app/feature]}, count(*), round(max(duration_ms)) FROM events WHERE {range} GROUP BY 1 ORDER BY 1",
    "facet": f"SELECT service_name, event_name, count(*) FROM events WHERE {{range}} AND {CUSTOMER} GROUP BY 1, 2 ORDER BY 1, 2",
    "newest": f"SELECT span_id, event_name FROM events WHERE {{range}} AND {CUSTOMER} ORDER BY timestamp DESC LIMIT 200",
    "group_by_resource": "SELECT {r[k8s/pod/name]}, count(*) FROM events WHERE {range} GROUP BY 1 ORDER BY 1",
    "operations": "SELECT event_name, count(*), round(max(duration_ms)) FROM events WHERE {range} AND service_name = 'service3' "
    "GROUP BY 1 ORDER BY 1",
    "volume": "SELECT service_name, CAST(extract(hour FROM timestamp) AS INT), count(*) FROM events WHERE {range} "
    "GROUP BY 1, 2 ORDER BY 1, 2",
    "filter_by_resource": "SELECT count(*) FROM events WHERE {range} AND {r[k8s/pod/name]} = 'name-3-1'",
}
ACCESS = {"watershed": "json_get({}, '{}')", "map": "{}['{}']", "json": "{}.{}.:String"}
TYPES = {"map": "Map(LowCardinality(String), String)", "json": "JSON"}


def requests(spans: int, first_s: int) -> Iterator[bytes]:
    def encoded(counts: dict[str, int]) -> list[list[bytes]]:
        return [[pairs(9, {key: f"{key.rsplit('.')[-1]}-{n}"}) for n in range(count)] for key, count in counts.items()]

    of_trace, of_span, rng = encoded(OF_TRACE), encoded(OF_SPAN), random.Random(1)
    traces = spans // TRACE_SPANS
    for first in range(0, traces, REQUEST_TRACES):
        parts: list[list[bytes]] = [[] for _ in range(SERVICES)]
        for trace in range(first, min(first + REQUEST_TRACES, traces)):
            start, length = first_s * 10**9 + trace * (DAYS * DAY_S * 10**9 // traces), int(rng.lognormvariate(17.5, 1))
            ids, parent = field(1, rng.randbytes(16)), b""
            shared = b"".join(map(rng.choice, of_trace)) + pairs(9, {"app.order.id": rng.randbytes(8).hex()})
            for depth, service in enumerate(rng.sample(range(SERVICES), TRACE_SPANS)):
                own, name = rng.randbytes(8), field(5, b"operation %d" % rng.randrange(10))
                times = struct.pack("<BQBQ", 0x39, start + depth * 1000, 0x41, start + (length >> depth) + 4000)
                values = b"".join([choices[at % len(choices)] for choices, at in zip(of_span, rng.randbytes(len(of_span)))])
                parts[service].append(field(2, ids + field(2, own) + parent + name + b"\x30\x02" + times + shared + values))
                parent = field(4, own)
        pod, body = rng.randrange(4), b""
        for service, part in enumerate(parts):
            resource = {key: f"{key.rsplit('.')[-1]}-{service}-{pod}" for key in RESOURCE} | {"service.name": f"service{service}"}
            body += field(1, field(1, pairs(1, resource)) + field(2, b"".join(part)))
        yield body


class Keys(dict[str, str]):
    def __init__(self, engine: str, column: str) -> None:
        self.engine, self.column = engine, column

    def __missing__(self, key: str) -> str:
        prefix = "resource." if (self.engine, self.column) == ("watershed", "context") else ""
        return ACCESS[self.engine].format(self.column, prefix + key.replace("/", "."))


def statement(name: str, engine: str, from_s: int) -> str:
    start, end = (datetime.fromtimestamp(from_s + s, UTC).strftime("%Y-%m-%d %H:%M:%S") for s in (0, DAYS * DAY_S))
    within = f"timestamp >= '{start}' AND timestamp < '{end}'"
    return STATEMENTS[name].format(range=within, a=Keys(engine, "attributes"), r=Keys(engine, "context"))


def open_clickhouse(folder: Path) -> Any:
    connection: Any = session.Session(str(folder / "clickhouse"))  # type: ignore[no-untyped-call]
    connection.query("SET use_hive_partitioning = 0, session_timezone = 'UTC', use_query_condition_cache = 0")
    return connection


def copy_to_clickhouse(folder: Path, node: Node) -> None:
    connection = open_clickhouse(folder)
    files = [file["path"].removeprefix("file://") for file in json.loads(node.run("lake", "files", "--json"))["files"]]
    for table, kind in TYPES.items():
        columns = f"""timestamp DateTime64(6) CODEC(Delta, ZSTD(1)), trace_id String, span_id String, parent_id String,
            service_name LowCardinality(String), event_name LowCardinality(String), duration_ms Float64,
            attributes {kind}, context {kind}"""
        connection.query(
            f"""CREATE TABLE {table} ({columns}) ENGINE = MergeTree PARTITION BY toDate(timestamp)
            ORDER BY (service_name, event_name, toDateTime(timestamp)) SETTINGS default_compression_codec = 'ZSTD(1)'"""
        )
        documents = ["ifNull(attributes, '')", "JSONExtractRaw(ifNull(context, ''), 'resource')"]
        if table == "map":
            documents = [f"JSONExtract({text}, '{kind}')" for text in documents]
        selected = f"timestamp, trace_id, span_id, parent_id, service_name, event_name, duration_ms, {', '.join(documents)}"
        for path in files:
            connection.query(f"INSERT INTO {table} SELECT {selected} FROM file('{path}', Parquet)")
        connection.query(f"OPTIMIZE TABLE {table} FINAL")
    connection.close()


def measure(binary: str, folder: Path, name: str, from_s: int) -> dict[str, list[int]]:
    """The CPU milliseconds of the first run and of the moved one."""
    cpu_ms: dict[str, list[int]] = {engine: [] for engine in ACCESS}
    expected = {}
    with serve(binary, folder / "node", []) as node:
        for start in (from_s, from_s + 30):
            before = node.cpu_ms()
            expected[start] = [list(row.values()) for row in node.sql(statement(name, "watershed", start))]
            cpu_ms["watershed"].append(round(node.cpu_ms() - before))
    for table in TYPES:
        connection = open_clickhouse(folder)
        for start, rows in expected.items():
            before = time.process_time()
            result = connection.query(statement(name, table, start).replace("FROM events", f"FROM {table}"), "JSONCompact")
            cpu_ms[table].append(round((time.process_time() - before) * 1000))
            if json.loads(str(result))["data"] != rows:
                sys.exit(f"{name}: the table {table} has {str(result)[:600]}, expected {rows[:3]}")
        connection.close()
    return cpu_ms


def main(binary: str, folder: Path, spans: int) -> None:
    stored = folder / "stored.json"
    if not stored.exists():
        from_s = (int(time.time()) // DAY_S - DAYS - 2) * DAY_S
        with serve(binary, folder / "node", SETTINGS) as node:
            written = ingest(node, "/v1/traces", requests(spans, from_s), spans)
            copy_to_clickhouse(folder, node)
        stored.write_text(json.dumps({"from_s": from_s, "spans": spans, "written": written}))
    report = json.loads(stored.read_text())
    from_s = report.pop("from_s")
    print_report(report | {"cpu_ms": {name: measure(binary, folder, name, from_s) for name in STATEMENTS}})


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("folder", type=Path)
    parser.add_argument("--spans", type=int, default=2_000_000)
    main(**vars(parser.parse_args()))
