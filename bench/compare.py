"""Runs `watershed bench search`, then the same queries in ClickHouse and DuckDB over the same files.

    pip install chdb duckdb
    python bench/compare.py target/release/watershed DATA_DIR [--events N] [--spans] [--only NAME] [--no-duckdb]

An empty DATA_DIR is filled first. Prints JSON, and fails if the results differ.
"""

import csv
import io
import json
import re
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import duckdb
from chdb import session

SETTINGS = [
    "grpc_addr=127.0.0.1:0",
    "http_addr=127.0.0.1:0",
    "query_memory=8GiB",
    "query_deadline=10m",
    "archive_rows=500000",
    "archive_bytes=256MiB",
    "flush_interval=5s",
    # Without compaction, every Parquet file in the folder belongs to the current snapshot.
    "lake.compaction=false",
]
CLICKHOUSE = {
    r"json_get": "JSONExtractString",
    r"window_funnel\('1d', timestamp, _shard, _seq": (
        "windowFunnel(86400000000)(toUInt64(toUnixTimestamp64Micro(timestamp))"
    ),
    r"approx_percentile_cont\((\w+), (\S+)\)": r"quantileTDigest(\2)(\1)",
}
DUCKDB = {
    r"json_get\((\w+), '": r"json_extract_string(\1, '/",
    r"approx_percentile_cont": "approx_quantile",
}


def watershed(binary: str, folder: str, flags: list[str]) -> dict[str, Any]:
    command = [binary, "serve", "--data-dir", folder, *(f"--set={setting}" for setting in SETTINGS)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as node:
        try:
            endpoint = next(line.split("=")[1].strip() for line in node.stderr or [] if "OTLP/gRPC" in line)
            bench = [binary, "bench", "search", "--endpoint", endpoint, "--pid", str(node.pid), *flags]
            return dict(json.loads(subprocess.check_output(bench)))
        finally:
            node.terminate()


def cpu_ms(run: Callable[[str], list[int]], dialect: dict[str, str], ours: dict[str, Any]) -> float:
    """Checks the column `n` that `run` returns, then repeats the query for a second."""
    sql = ours["sql"]
    for pattern, replacement in dialect.items():
        sql = re.sub(pattern, replacement, sql)
    column = run(sql)
    if (len(column), sum(column)) != (ours["rows"], ours["checksum"]):
        sys.exit(f"{sql}: {len(column)} rows with the sum {sum(column)}, expected {ours}")
    end, before, runs = time.monotonic() + 1, time.process_time(), 0
    while time.monotonic() < end:
        run(sql)
        runs += 1
    return round((time.process_time() - before) * 1000 / runs, 1)


def main() -> None:
    binary, folder, *flags = sys.argv[1:]
    report = watershed(binary, folder, [flag for flag in flags if flag != "--no-duckdb"])
    files = f"{Path(folder).resolve()}/lake/**/*.parquet"
    clickhouse, duck = session.Session(), duckdb.connect()
    clickhouse.query("SET use_hive_partitioning = 0, session_timezone = 'UTC'")
    duck.execute("SET TimeZone = 'UTC'; SET parquet_metadata_cache = true")

    def in_clickhouse(sql: str) -> list[int]:
        result = clickhouse.query(sql.replace("FROM events", f"FROM file('{files}')"), "CSVWithNames")
        return [int(row["n"]) for row in csv.DictReader(io.StringIO(str(result)))]

    def in_duckdb(sql: str) -> list[int]:
        source = f"FROM read_parquet('{files}', hive_partitioning = false)"
        return [int(n) for n in duck.execute(sql.replace("FROM events", source)).fetchnumpy()["n"]]

    for query in report["queries"].values():
        query["clickhouse_cpu_ms"] = cpu_ms(in_clickhouse, CLICKHOUSE, query)
        if "window_funnel" not in query["sql"] and "--no-duckdb" not in flags:
            query["duckdb_cpu_ms"] = cpu_ms(in_duckdb, DUCKDB, query)
    report["files"] = len(list(Path(folder).rglob("*.parquet")))
    report["settings"] = SETTINGS
    report["clickhouse"] = str(clickhouse.query("SELECT version()", "TSV")).strip()
    report["duckdb"] = duckdb.__version__
    print(json.dumps(report, indent=2))


if __name__ == "__main__":
    main()
