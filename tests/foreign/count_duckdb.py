"""Prints the number of rows that DuckDB's Iceberg extension reads in the shared table.

Usage: count_duckdb.py CATALOG_DB
"""

import sqlite3
import sys

import duckdb
from duckdb_extensions import import_extension

query = "SELECT metadata_location FROM iceberg_tables WHERE table_name = 'events'"
location: str = sqlite3.connect(sys.argv[1]).execute(query).fetchone()[0]
connection = duckdb.connect(config={"autoinstall_known_extensions": False, "extension_directory": sys.prefix})
for name in ("avro", "iceberg"):
    import_extension(name, con=connection)
    connection.execute(f"LOAD {name}")
print(len(connection.execute("SELECT id FROM iceberg_scan(?)", [location]).fetchall()))
