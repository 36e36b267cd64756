"""The day in ClickHouse's own table: sorted by type, service, name and time, with Bloom filters of traces and users."""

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
            ENGINE = MergeTree PARTITION BY toDate(timestamp) ORDER BY (event_type, service_name, event_name, timestamp)
            SETTINGS default_compression_codec = 'ZSTD(1)', old_parts_lifetime = 0,
            cleanup_delay_period = 1, max_cleanup_delay_period = 2, cleanup_delay_period_random_add = 0"""
        )
        structure = ", ".join(f"{name} {kind.split()[0]}" for name, kind in COLUMNS.items())
        for path in files:
            connection.query(f"INSERT INTO events SELECT * FROM file('{path}', Parquet, '{structure}')")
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
        return {"cpu_s": time.process_time() - before} if result.bytes() else {"error": "the result is empty"}
