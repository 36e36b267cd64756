"""A month of product events in a delayed bucket, with empty caches: against the local disk, ClickHouse and DuckDB.

    pip install chdb duckdb==1.5.5 duckdb-extensions duckdb-extension-{avro,httpfs,iceberg}==1.5.5
    python bench/month.py target/release/watershed DIR [--events N] [--only NAME] [--no-engines]

An empty DIR is filled first: a local lake, and a copy of it in the bucket. The other engines read
the Iceberg table in the bucket. Prints JSON, and fails if the results differ.
"""

import argparse
import json
import shutil
import sqlite3
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

from bucket import KEY, REGION, Bucket, serve_bucket
from duckdb_extensions import import_extension
from engines import Engine, check, open_clickhouse, open_duckdb
from node import print_report, serve

SETTINGS = ["flush_interval=5s", "query_deadline=10m"]


def fill(binary: str, folder: Path, events: int, bucket: Bucket) -> dict[str, Any]:
    """Returns the lake's size, and the queries with their results."""
    with serve(binary, folder / "local", SETTINGS) as node:
        search = ["bench", "search", f"--pid={node.pid}", f"--events={events}", "--days=30"]
        node.run(*search, "--only=none")
        node.run("lake", "maintain")
        found = json.loads(node.run(*search))["queries"]
        report = {"events": events} | node.lake_size(events)
        node.run("backup", str(folder / "backup"))
    settings = (f"--set={setting}" for setting in bucket.settings)
    subprocess.check_output([binary, "restore", folder / "backup", f"--data-dir={folder / 'remote'}", *settings])
    shutil.rmtree(folder / "backup")
    return report | {"queries": {name: {key: found[name][key] for key in ("sql", "rows", "checksum")} for name in found}}


def watershed(binary: str, data: Path, settings: list[str], bucket: Bucket, query: dict[str, Any]) -> dict[str, Any]:
    shutil.rmtree(data / "lake-cache", ignore_errors=True)
    runs: dict[str, Any] = {}
    with serve(binary, data, [*SETTINGS, *settings]) as node:
        for run in ("first", "repeated"):
            bucket.wait_until_quiet()
            with bucket.measure(node) as runs[run]:
                check("watershed", [row["n"] for row in node.sql(query["sql"])], query)
    return runs


def engines(data: Path, bucket: Bucket) -> Iterator[Engine]:
    """New instances, whose caches are empty."""
    with closing(sqlite3.connect(data / "lake/catalog.db")) as catalog:
        location = catalog.execute("SELECT metadata_location FROM iceberg_tables WHERE table_name = 'events'").fetchone()[0]
    table, file = location.removeprefix("s3://").split("/metadata/")
    pinned = f"SETTINGS iceberg_metadata_file_path = 'metadata/{file}'"
    yield open_clickhouse(f"icebergS3('{bucket.url}/{table}/', '{KEY}', '{KEY}', {pinned})")
    secret = f"KEY_ID '{KEY}', SECRET '{KEY}', REGION '{REGION}', ENDPOINT '{bucket.url.removeprefix('http://')}'"
    setup = f"LOAD httpfs; LOAD avro; LOAD iceberg; CREATE SECRET (TYPE s3, {secret}, URL_STYLE 'path', USE_SSL false)"
    yield open_duckdb(f"iceberg_scan('{location}')", setup)


def main(binary: str, folder: Path, events: int, only: str, no_engines: bool) -> None:
    for name in ("httpfs", "avro", "iceberg"):
        import_extension(name)
    with serve_bucket(folder / "s3") as bucket:
        filled = folder / "filled.json"
        if not filled.exists():
            filled.write_text(json.dumps(fill(binary, folder, events, bucket)))
        report = json.loads(filled.read_text())
        for query in (query for name, query in report["queries"].items() if only in name):
            query["local"] = watershed(binary, folder / "local", [], bucket, query)
            query["bucket"] = watershed(binary, folder / "remote", bucket.settings, bucket, query)
            for engine in [] if no_engines else engines(folder / "remote", bucket):
                with closing(engine):
                    report[engine.name] = engine.version
                    if engine.supports(query):
                        with bucket.measure() as query[engine.name]:
                            engine.run(query)
    print_report(report)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("folder", type=Path)
    parser.add_argument("--events", type=int, default=10_000_000)
    parser.add_argument("--only", default="")
    parser.add_argument("--no-engines", action="store_true")
    main(**vars(parser.parse_args()))
