"""Runs `watershed bench search`, then the same queries in ClickHouse and DuckDB over the same files.

    pip install chdb duckdb
    python bench/compare.py target/release/watershed DATA_DIR [--events N] [--spans] [--only NAME] [--no-duckdb]

An empty DATA_DIR is filled first. Prints JSON, and fails if the results differ.
"""

import json
import sys
import time
from pathlib import Path
from typing import Any

from engines import Engine, open_clickhouse, open_duckdb
from node import print_report, serve

SETTINGS = [
    # The other engines scan in each run.
    "lake.state_cache=0",
    "query_deadline=10m",
    "archive_rows=500000",
    "archive_bytes=256MiB",
    "flush_interval=5s",
    # Without compaction, every Parquet file in the folder belongs to the current snapshot.
    "lake.compaction=false",
]


def cpu_ms(engine: Engine, query: dict[str, Any]) -> float:
    """Runs the query once, then repeats it for a second."""
    engine.run(query)
    end, before, runs = time.monotonic() + 1, time.process_time(), 0
    while time.monotonic() < end:
        engine.run(query)
        runs += 1
    return round((time.process_time() - before) * 1000 / runs, 1)


def main() -> None:
    binary, folder, *flags = sys.argv[1:]
    with serve(binary, folder, SETTINGS) as node:
        report = json.loads(node.run("bench", "search", f"--pid={node.pid}", *(flag for flag in flags if flag != "--no-duckdb")))
    files = f"{Path(folder).resolve()}/lake/**/*.parquet"
    # A file has only the columns for which it has values.
    engines = [open_clickhouse(f"file('{files}')", "schema_inference_mode = 'union'")]
    if "--no-duckdb" not in flags:
        engines.append(open_duckdb(f"read_parquet('{files}', hive_partitioning = false, union_by_name = true)"))
    for engine in engines:
        report[engine.name] = engine.version
        for query in filter(engine.supports, report["queries"].values()):
            query[f"{engine.name}_cpu_ms"] = cpu_ms(engine, query)
    print_report(report | {"files": len(list(Path(folder, "lake").rglob("*.parquet"))), "settings": SETTINGS})


if __name__ == "__main__":
    main()
