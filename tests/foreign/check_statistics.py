"""Checks a table's statistics with PyIceberg and DuckDB. The argument is JSON.

check VERSIONS      the metrics of each file cover its values, and filtered scans equal full scans
count FILTERS       prints the rows that both engines find for each `column = value`
append ROWS         appends log events with these ids and tenants
add-column FOLDER   adds a column to the table in this lake folder
"""

import json
import random
import sys
from collections import defaultdict
from typing import Any

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq
from duckdb_extensions import import_extension
from pyiceberg.catalog.sql import SqlCatalog
from pyiceberg.conversions import from_bytes
from pyiceberg.expressions import EqualTo, GreaterThanOrEqual, IsNaN, IsNull, LessThanOrEqual
from pyiceberg.table import StaticTable, Table
from pyiceberg.types import StringType

OPERATORS = [
    ("=", EqualTo, lambda a, b: a == b),
    (">=", GreaterThanOrEqual, lambda a, b: a >= b),
    ("<=", LessThanOrEqual, lambda a, b: a <= b),
]


def load(folder: str) -> Table:
    return SqlCatalog("watershed", uri=f"sqlite:///{folder}/catalog.db").load_table("watershed.events")


def connect() -> duckdb.DuckDBPyConnection:
    connection = duckdb.connect(config={"autoinstall_known_extensions": False, "extension_directory": sys.prefix})
    for name in ("avro", "iceberg"):
        import_extension(name, con=connection)
        connection.execute(f"LOAD {name}")
    return connection


def values_of(column: pa.ChunkedArray) -> list[Any]:
    return (column.cast(pa.int64()) if pa.types.is_timestamp(column.type) else column).to_pylist()


def check_metrics(table: Table) -> list[dict[str, Any]]:
    """Returns all rows, read without any statistics."""
    rows = []
    for task in table.scan().plan_files():
        file = task.file
        data = pq.ParquetFile(file.file_path.removeprefix("file://")).read()
        columns = {name: values_of(data[name]) for name in data.column_names}
        for field in table.schema().fields:
            if field.name not in columns and field.name != "added_later":
                key = field.field_id
                assert file.null_value_counts[key] == file.value_counts[key] == data.num_rows, (file.file_path, field.name)
        for name, values in columns.items():
            field = table.schema().find_field(name)
            key, where = field.field_id, (file.file_path, name)
            nans = sum(value != value for value in values)
            assert file.null_value_counts[key] == values.count(None), where
            assert file.nan_value_counts.get(key, 0) == nans, where
            present = [value for value in values if value is not None]
            if present and not nans:
                assert from_bytes(field.field_type, file.lower_bounds[key]) <= min(present), where
                assert from_bytes(field.field_type, file.upper_bounds[key]) >= max(present), where
        rows += [defaultdict(lambda: None, zip(columns, row)) for row in zip(*columns.values())]
    return rows


def check(version: dict[str, Any], duck: duckdb.DuckDBPyConnection) -> None:
    table, step = StaticTable.from_metadata(version["metadata"]), version["step"]
    rows = sorted(check_metrics(table), key=lambda row: row["id"])
    assert [row["id"] for row in rows] == sorted(version["ids"]), step

    def expect(name: str, matches: Any, expression: Any, sql: str, *parameters: Any) -> None:
        expected = [row["id"] for row in rows if matches(row[name])]
        if expression is not None:
            found = table.scan(expression, selected_fields=("id",)).to_arrow()["id"].to_pylist()
            assert sorted(found) == expected, (step, "PyIceberg", expression, found, expected)
        statement = f"SELECT id FROM iceberg_scan(?) WHERE {name} {sql} ORDER BY id"
        found = [row[0] for row in duck.execute(statement, [version["metadata"], *parameters]).fetchall()]
        assert found == expected, (step, "DuckDB", statement, parameters, found, expected)

    draw = random.Random(rows[0]["id"] + step)
    for name in ("ns", "actor_id", "db_version", "timestamp"):
        value = draw.choice([row[name] for row in rows if row[name] is not None])
        sign, expression, compare = draw.choice(OPERATORS)
        sql = f"{sign} make_timestamptz(?::BIGINT)" if name == "timestamp" else f"{sign} ?"
        expect(name, lambda x: x is not None and compare(x, value), expression(name, value), sql, value)
    expect("trace_id", lambda x: x is None, IsNull("trace_id"), "IS NULL")
    expect("metric_value", lambda x: x != x, IsNaN("metric_value"), "= 'NaN'::DOUBLE")
    expect("metric_value", lambda x: x == 0, EqualTo("metric_value", 0.0), "= 0")
    expect("metric_value", lambda x: x is not None and not x <= 5, None, "> 5")


def count(folder: str, filters: list[list[str]]) -> list[list[int]]:
    table, duck, counts = load(folder), connect(), []
    for name, value in filters:
        scanned = table.scan(EqualTo(name, value), selected_fields=(name,)).to_arrow()
        statement = f"SELECT count(*) FROM iceberg_scan(?) WHERE {name} = ?"
        counts.append([scanned.num_rows, duck.execute(statement, [table.metadata_location, value]).fetchall()[0][0]])
    return counts


def append(folder: str, rows: list[list[str]]) -> None:
    table = load(folder)
    fields = [field for field in table.schema().as_arrow() if not field.nullable or field.name == "timestamp"]
    schema = pa.schema([field.remove_metadata() for field in fields])
    common = {field.name: "x" if "string" in str(field.type) else 5 for field in schema} | {"event_type": "log"}
    path = f"{folder}/{rows[0][0]}.parquet"
    pq.write_table(pa.Table.from_pylist([common | {"id": id_, "ns": tenant} for id_, tenant in rows], schema), path)
    table.add_files([f"file://{path}"])


def main(command: str, argument: Any) -> None:
    if command == "check":
        duck = connect()
        for version in argument:
            check(version, duck)
    elif command == "append":
        append(**argument)
    elif command == "count":
        print(json.dumps(count(**argument)))
    else:
        load(argument).update_schema().add_column("added_later", StringType()).commit()


if __name__ == "__main__":
    main(sys.argv[1], json.loads(sys.argv[2]))
