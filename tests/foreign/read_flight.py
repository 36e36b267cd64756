"""Reads a node with ADBC's driver for Flight SQL, pandas, polars and pyarrow.

Usage: read_flight.py GRPC_URL HTTP_URL ADMIN_KEY ACME_KEY features|COUNT. The node is empty, and returns at most 30 000 rows.
Prints the number of checks of features, or how many of COUNT random statements have rows.
"""

import datetime
import decimal
import json
import random
import sys
import urllib.request
from typing import Any

import pandas
import polars
import pyarrow as pa
import pyarrow.flight
from adbc_driver_flightsql import dbapi
from compare_sql import Grammar, make_events, rows_of

GRPC, HTTP, ADMIN, KEY, MODE = sys.argv[1:]
URL = GRPC.replace("http:", "grpc:")
BEARER, TENANT = "adbc.flight.sql.authorization_header", "adbc.flight.sql.rpc.call_header.x-scope-orgid"
EVENTS = make_events(random.Random(0))


def post(path: str, body: Any) -> bytes:
    headers = {"Content-Type": "application/json", "Authorization": f"Bearer {ADMIN}", "X-Scope-OrgID": "acme"}
    with urllib.request.urlopen(urllib.request.Request(HTTP + path, json.dumps(body).encode(), headers), timeout=60) as response:
        return response.read()


def over_http(sql: str) -> pa.Table:
    return pa.ipc.open_stream(post("/v1/sql", {"sql": sql, "format": "arrow"})).read_all()


def connect(options: dict[str, str]) -> dbapi.Connection:
    return dbapi.connect(URL, db_kwargs=options, autocommit=True)


def table(connection: dbapi.Connection, sql: str, parameters: Any = None) -> pa.Table:
    with connection.cursor() as cursor:
        cursor.execute(sql, parameters)
        return cursor.fetch_arrow_table()


def values(connection: dbapi.Connection, sql: str, parameters: Any = None) -> list[Any]:
    return [column[0].as_py() for column in table(connection, sql, parameters).columns]


def expect_error(part: str, call: Any, *arguments: Any) -> None:
    try:
        call(*arguments)
    except (dbapi.Error, pa.ArrowException, OSError) as error:
        assert part in str(error), error
    else:
        raise AssertionError(f"no error for {arguments}")


def check_keys(_: dbapi.Connection) -> None:
    def count(options: dict[str, str]) -> int:
        with connect(options) as connection:
            return values(connection, "SELECT count(*) FROM events")[0]

    assert count({"username": "anyone", "password": KEY}) == len(EVENTS)
    assert count({"username": "anyone", "password": ADMIN, TENANT: "acme"}) == len(EVENTS)
    assert count({BEARER: f"Bearer {ADMIN}", TENANT: "other"}) == 0
    expect_error("Unauthenticated", count, {})
    expect_error("Unauthenticated", count, {"username": "anyone", "password": "wrong"})
    expect_error("PermissionDenied", count, {BEARER: f"Bearer {KEY}", TENANT: "other"})
    with pyarrow.flight.connect(URL) as client:
        options = pyarrow.flight.FlightCallOptions(headers=[client.authenticate_basic_token("anyone", KEY)])
        assert "CreatePreparedStatement" in [action.type for action in client.list_actions(options)]


def check_data_frames(connection: dbapi.Connection) -> None:
    sql = "SELECT id, timestamp, http_status, substr(event_name, 2) AS part FROM events WHERE id >= $1 ORDER BY id"
    constant = sql.replace("$1", "'e080'")  # pandas has no parameters for ADBC.
    expected = over_http(constant)
    assert len(expected) == 80
    frame = pandas.read_sql(constant, connection, dtype_backend="pyarrow")
    assert pa.Table.from_pandas(frame).to_pylist() == expected.to_pylist()
    frame = polars.read_database(sql, connection, execute_options={"parameters": ["e080"]})
    assert frame.to_arrow().to_pylist() == expected.to_pylist()


def check_results(connection: dbapi.Connection) -> None:
    for sql in [
        "SELECT * FROM events ORDER BY id",
        "SELECT id FROM events WHERE false",
        "SELECT arrow_cast(event_name, 'Dictionary(Int32, Utf8)'), [id], named_struct('a', id) FROM events ORDER BY id",
        "SELECT arrow_cast(a.id, 'Dictionary(Int32, Utf8)') FROM events a, events b WHERE b.id < 'e060' ORDER BY a.id",
        "SELECT date_bin('1 day', timestamp) FROM events ORDER BY 1",
        "SELECT date_bin('1 day', timestamp) FROM events WHERE id >= 'e080' ORDER BY 1",
        "DESCRIBE events",
        "EXPLAIN SELECT 1",
    ]:
        got, expected = table(connection, sql), over_http(sql)
        assert (got.column_names, got.schema.types) == (expected.column_names, expected.schema.types), sql
        # Equal values can have different dictionaries.
        assert got.columns == expected.columns or got.to_pydict() == expected.to_pydict(), sql
    # More than the 16 MiB that the driver takes in one message.
    assert len(table(connection, "SELECT repeat(id, 30000) FROM events")) == len(EVENTS)
    expect_error("30000", table, connection, "SELECT a.bot_score FROM events a, events b, events c")
    expect_error("event_name", table, connection, "SELECT event_nam FROM events")
    expect_error("InvalidArgument", table, connection, "DELETE FROM events")
    with connection.cursor() as cursor:
        expect_error("only reads", cursor.executemany, "SELECT $1", [[1]])


def check_parameters(connection: dbapi.Connection) -> None:
    plain = [True, -(2**63), 0.1, "it's ü", "", None]
    assert values(connection, "SELECT $1, $2, $3, $4, $5, $6", plain) == plain
    typed = [
        (-3, pa.int8()),
        (2**32 - 1, pa.uint32()),
        (0.25, pa.float32()),
        (None, pa.string()),
        ("short", pa.string_view()),
        ("longer than twelve bytes", pa.string_view()),
        ("large", pa.large_string()),
        (decimal.Decimal("-1.5"), pa.decimal128(5, 2)),
    ]
    row = pa.record_batch({str(number): pa.array([value], kind) for number, (value, kind) in enumerate(typed)})
    assert values(connection, "SELECT $1, $2, $3, $4, $5, $6, $7, $8", row) == [value for value, _ in typed]
    noon = datetime.datetime(2024, 2, 29, 13, tzinfo=datetime.timezone(datetime.timedelta(hours=1)))
    between = "SELECT count(*) FROM events WHERE timestamp BETWEEN $1 AND $2"
    assert values(connection, between, [noon.date(), noon]) == [40]
    assert values(connection, between, [datetime.datetime(1969, 11, 30, 23, 59, 59, 500000)] * 2) == [40]
    with connection.cursor() as cursor:
        assert cursor.adbc_prepare("SELECT id FROM events WHERE http_status = $1").types == [pa.int64()]
        assert cursor.adbc_execute_schema("SELECT id FROM events").names == ["id"]
        for status in [200, 404]:
            cursor.execute("SELECT id FROM events WHERE http_status = $1", [status])
            assert len(cursor.fetchall()) == sum(event["http_status"] == status for event in EVENTS)
    expect_error("$1 has no value", table, connection, "SELECT $1")
    expect_error("$1 must be a text", table, connection, "SELECT $1", [[1, 2]])
    expect_error("not finite", table, connection, "SELECT $1", [float("nan")])
    expect_error("must be one row", table, connection, "SELECT $1", pa.record_batch({"a": [1, 2]}))
    expect_error("1048576", table, connection, "SELECT $1", ["x" * 2**20])


def check_metadata(connection: dbapi.Connection) -> None:
    assert connection.adbc_get_info()["vendor_name"] == "Watershed"
    assert connection.adbc_get_table_types() == ["TABLE"]
    [catalog] = connection.adbc_get_objects().read_all().to_pylist()
    [schema] = catalog["catalog_db_schemas"]
    assert [found["table_name"] for found in schema["db_schema_tables"]] == ["events", "persons"]
    for found in schema["db_schema_tables"]:
        name = f"{catalog['catalog_name']}.{schema['db_schema_name']}.{found['table_name']}"
        columns = table(connection, f"SELECT * FROM {name} LIMIT 1").schema
        assert [column["column_name"] for column in found["table_columns"]] == columns.names
        assert connection.adbc_get_table_schema(found["table_name"]).types == columns.types


def compare_random_statements(connection: dbapi.Connection) -> int:
    grammar, with_rows = Grammar(random.Random(1)), 0
    for number in range(int(MODE)):
        sql = grammar.statement() if number % 6 else grammar.fast_path()
        got, expected = table(connection, sql), over_http(sql)
        assert (got.column_names, got.schema.types) == (expected.column_names, expected.schema.types), sql
        assert rows_of(got) == rows_of(expected), sql
        with_rows += len(got) > 0
    return with_rows


post("/v1/native", [{name: value for name, value in event.items() if value is not None} for event in EVENTS])
with connect({BEARER: f"Bearer {KEY}"}) as acme:
    checks = [check_keys, check_data_frames, check_results, check_parameters, check_metadata]
    print(len([check(acme) for check in checks]) if MODE == "features" else compare_random_statements(acme))
