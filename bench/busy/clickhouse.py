"""The events in ClickHouse's own table.

A day is sorted by type, service, name and time, with Bloom filters of traces and users. The months of a
product are sorted by day, name and person, and each row already has its true person and plan.
"""

import json
import os
import time
from contextlib import closing
from pathlib import Path
from typing import Any

from node import wait_until

# ClickHouse may not look for credentials of the machine.
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

NAMES = "event_type service_name service_version event_name outcome log_level error_type".split()
TEXTS = "trace_id span_id parent_id actor_id session_id http_path log_message error_message attributes properties".split()
COLUMNS = {"timestamp": "DateTime64(6) CODEC(Delta, ZSTD(1))", "duration_ms": "Float64"}
COLUMNS |= dict.fromkeys(NAMES, "LowCardinality(String)") | dict.fromkeys(TEXTS, "String")
SETTINGS = """SETTINGS default_compression_codec = 'ZSTD(1)', old_parts_lifetime = 0,
    cleanup_delay_period = 1, max_cleanup_delay_period = 2, cleanup_delay_period_random_add = 0"""


def connect(folder: Path) -> Any:
    from chdb import session

    connection: Any = session.Session(str(folder))  # type: ignore[no-untyped-call]
    connection.query("SET use_hive_partitioning = 0, session_timezone = 'UTC', use_query_condition_cache = 0")
    return connection


def store(folder: Path, files: list[Path]) -> None:
    with closing(connect(folder)) as connection:
        connection.query(
            f"""CREATE TABLE events ({", ".join(f"{name} {kind}" for name, kind in COLUMNS.items())},
            is_error ALIAS outcome = 'error' OR log_level = 'error',
            INDEX traces trace_id TYPE bloom_filter(0.001) GRANULARITY 1, INDEX users actor_id TYPE bloom_filter GRANULARITY 1)
            ENGINE = MergeTree PARTITION BY toDate(timestamp) ORDER BY (event_type, service_name, event_name, timestamp) {SETTINGS}"""
        )
        structure = ", ".join(f"{name} {kind.split()[0]}" for name, kind in COLUMNS.items())
        for path in files:
            connection.query(f"INSERT INTO events SELECT * FROM file('{path}', Parquet, '{structure}')")
        merge(connection)


def store_product(folder: Path, truth: Path) -> None:
    columns = "timestamp DateTime64(3), name LowCardinality(String), person String, plan LowCardinality(String), path String, price UInt32"
    with closing(connect(folder)) as connection:
        connection.query(
            f"""CREATE TABLE events ({columns}) ENGINE = MergeTree PARTITION BY toYYYYMM(timestamp)
            ORDER BY (toDate(timestamp), name, person) {SETTINGS}"""
        )
        connection.query(f"INSERT INTO events SELECT * FROM file('{truth}', TSV, '{columns}')")
        merge(connection)


def merge(connection: Any) -> None:
    connection.query("OPTIMIZE TABLE events FINAL")
    # Each later session would load the replaced parts in the background, while it is measured.
    replaced = "SELECT name FROM system.parts WHERE table = 'events' AND NOT active"
    wait_until("ClickHouse has removed its replaced parts", lambda: not connection.query(replaced).bytes(), 1)


def measure(folder: Path, statement: str, from_s: int, to_s: int, timeout_s: float) -> dict[str, Any]:
    """The first run in a new session."""
    statement = statement.replace("$range", f"timestamp BETWEEN toDateTime({from_s}) AND now()")
    with closing(connect(folder)) as connection:
        # Loading the table is part of the start.
        connection.query(f"SET max_execution_time = {timeout_s}; SELECT count() FROM events")
        before = time.process_time()
        try:
            result = connection.query(statement.replace("now()", f"toDateTime({to_s})"), "JSONEachRow")
        except RuntimeError as error:
            return {"error": str(error)}
        cpu_s = time.process_time() - before
        figures = [float(row["n"]) for line in result.bytes().splitlines() if "n" in (row := json.loads(line))]
        return {"cpu_s": cpu_s, "figures": figures} if result.bytes() else {"error": "the result is empty"}
