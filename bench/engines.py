"""Runs the queries of `watershed bench search` in ClickHouse and DuckDB, and checks their results."""

import csv
import io
import os
import re
import sys
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import duckdb
from chdb import session

# Neither engine may look for credentials of the machine.
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

CLICKHOUSE = {
    r"json_get": "JSONExtractString",
    r"window_funnel\('1d', timestamp, _shard, _seq": "windowFunnel(86400000000)(toUInt64(toUnixTimestamp64Micro(timestamp))",
    r"approx_percentile_cont\((\w+), (\S+)\)": r"quantileTDigest(\2)(\1)",
}
DUCKDB = {
    r"json_get\((\w+), '": r"json_extract_string(\1, '/",
    r"approx_percentile_cont": "approx_quantile",
}


@dataclass
class Engine:
    name: str
    version: str
    dialect: dict[str, str]
    column_n: Callable[[str], list[int]]
    close: Callable[[], None]

    def supports(self, query: dict[str, Any]) -> bool:
        return self.name != "duckdb" or "window_funnel" not in query["sql"]

    def run(self, query: dict[str, Any]) -> None:
        sql = query["sql"]
        for pattern, replacement in self.dialect.items():
            sql = re.sub(pattern, replacement, sql)
        check(self.name, self.column_n(sql), query)


def check(engine: str, column: list[int], query: dict[str, Any]) -> None:
    if (len(column), sum(column)) != (query["rows"], query["checksum"]):
        sys.exit(f"{engine}: {len(column)} rows with the sum {sum(column)}, expected {query}")


def open_clickhouse(table: str, *settings: str) -> Engine:
    """`table` is an expression that replaces `events`."""
    connection: Any = session.Session()  # type: ignore[no-untyped-call]
    connection.query(", ".join(["SET use_hive_partitioning = 0, session_timezone = 'UTC'", *settings]))

    def column_n(sql: str) -> list[int]:
        result = connection.query(sql.replace("FROM events", f"FROM {table}"), "CSVWithNames")
        return [int(row["n"]) for row in csv.DictReader(io.StringIO(str(result)))]

    version = str(connection.query("SELECT version()", "TSV")).strip()
    return Engine("clickhouse", version, CLICKHOUSE, column_n, connection.close)


def open_duckdb(table: str, setup: str = "") -> Engine:
    connection = duckdb.connect(config={"autoinstall_known_extensions": False})
    connection.execute(f"SET TimeZone = 'UTC'; SET parquet_metadata_cache = true; SET enable_progress_bar = false; {setup}")

    def column_n(sql: str) -> list[int]:
        return [int(n) for n in connection.execute(sql.replace("FROM events", f"FROM {table}")).fetchnumpy()["n"]]

    return Engine("duckdb", duckdb.__version__, DUCKDB, column_n, connection.close)
