"""Prints the rows that PyIceberg and DuckDB read in each time range of a table.

Usage: count_ranges.py METADATA_FILE RANGES   (pairs of microseconds, the end exclusive, as JSON)
"""

import json
import sys

import duckdb
from duckdb_extensions import import_extension
from pyiceberg.expressions import And, GreaterThanOrEqual, LessThan
from pyiceberg.table import StaticTable

location, ranges = sys.argv[1], json.loads(sys.argv[2])
table = StaticTable.from_metadata(location)
connection = duckdb.connect(config={"autoinstall_known_extensions": False, "extension_directory": sys.prefix})
for name in ("avro", "iceberg"):
    import_extension(name, con=connection)
    connection.execute(f"LOAD {name}")


def by_pyiceberg(start: int, end: int) -> int:
    inside = And(GreaterThanOrEqual("timestamp", start), LessThan("timestamp", end))
    return table.scan(inside, selected_fields=("id",)).to_arrow().num_rows


def by_duckdb(start: int, end: int) -> int:
    inside = f"timestamp >= make_timestamptz({start}::BIGINT) AND timestamp < make_timestamptz({end}::BIGINT)"
    return len(connection.execute(f"SELECT id FROM iceberg_scan(?) WHERE {inside}", [location]).fetchall())


print(json.dumps([[count(start, end) for start, end in ranges] for count in (by_pyiceberg, by_duckdb)]))
