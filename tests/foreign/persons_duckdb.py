"""Runs the SQL of the manual in DuckDB, and prints each event's id and person as JSON.

Usage: persons_duckdb.py CATALOG_DB MANUAL_PAGE
"""

import json
import sqlite3
import sys
from pathlib import Path

import duckdb
from duckdb_extensions import import_extension

query = "SELECT metadata_location FROM iceberg_tables WHERE table_name = 'events'"
location: str = sqlite3.connect(sys.argv[1]).execute(query).fetchone()[0]
connection = duckdb.connect(config={"autoinstall_known_extensions": False, "extension_directory": sys.prefix})
for name in ("avro", "iceberg"):
    import_extension(name, con=connection)
    connection.execute(f"LOAD {name}")
connection.execute("CREATE TABLE events AS FROM iceberg_scan(?)", [location])
connection.execute(Path(sys.argv[2]).read_text().split("```sql")[1].split("```")[0])
rows = connection.execute("SELECT id || ' ' || person_id FROM person_events WHERE ns = 'default'").fetchall()
print(json.dumps(sorted(row[0] for row in rows)))
