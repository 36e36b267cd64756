"""Reads a node with psycopg 3 and SQLAlchemy, and sends Grafana's statements.

Usage: read_postgres.py PG_ADDRESS HTTP_URL ADMIN_KEY ACME_KEY MODE ARGUMENT. The node is empty, and returns at most 30 000 rows.
MODE is `features`, `catalogs`, `oracle` with the URL of a real PostgreSQL, or `random` with a number of statements.
Prints the number of checks, or how many random statements have rows.
"""

import datetime as dt
import json
import random
import sys
import urllib.request
import uuid
from decimal import Decimal
from typing import Any

import psycopg
import pyarrow as pa
import sqlalchemy
from compare_sql import Grammar, make_events
from psycopg import errors

ADDRESS, HTTP, ADMIN, KEY, MODE, ARGUMENT = sys.argv[1:]
EVENTS = make_events(random.Random(0))
Connection = psycopg.Connection[Any]


def post(path: str, body: Any, tenant: str = "acme") -> bytes:
    headers = {"Content-Type": "application/json", "Authorization": f"Bearer {ADMIN}", "X-Scope-OrgID": tenant}
    with urllib.request.urlopen(urllib.request.Request(HTTP + path, json.dumps(body).encode(), headers), timeout=60) as response:
        return response.read()


def connect(key: str = KEY, tenant: str = "acme", **options: Any) -> Connection:
    return psycopg.connect(f"postgresql://anyone@{ADDRESS}/{tenant}", password=key, autocommit=True, **options)


def rows(connection: Connection, sql: Any, parameters: Any = None, **options: Any) -> list[Any]:
    return connection.execute(sql, parameters, **options).fetchall()


def value(connection: Connection, sql: str, parameters: Any = None, **options: Any) -> Any:
    return rows(connection, sql, parameters, **options)[0][0]


def expect_equal(got: Any, expected: Any, what: Any = "") -> None:
    assert got == expected, f"{what}\n  got      {got}\n  expected {expected}"


def expect_error(kind: type[Exception], part: str, call: Any, *arguments: Any, **options: Any) -> None:
    try:
        call(*arguments, **options)
    except psycopg.Error as error:
        assert isinstance(error, kind) and part in str(error), (arguments, repr(error))
    else:
        raise AssertionError(f"no error for {arguments}")


def check_keys(_: Connection) -> None:
    count = "SELECT count(*) FROM events"
    expect_equal([value(connect(ADMIN, tenant), count) for tenant in ["acme", "other"]], [len(EVENTS), 0])
    expect_equal(value(connect(max_protocol_version="3.2"), count), len(EVENTS))
    expect_error(psycopg.OperationalError, "not valid", connect, "wrong")
    expect_error(psycopg.OperationalError, "not valid for tenant `other`", connect, KEY, "other")
    expect_error(psycopg.OperationalError, "name of a tenant", connect, ADMIN, "a%20b")
    writer = json.loads(post("/v1/keys", {"scopes": ["ingest"], "tenants": ["acme"]}))
    expect_error(psycopg.OperationalError, "scope `query`", connect, writer["secret"])


def check_errors(connection: Connection) -> None:
    for kind, part, sql in [
        (errors.UndefinedColumn, "did you mean event_name", "SELECT event_nam FROM events"),
        (errors.UndefinedTable, "no table", "SELECT * FROM users"),
        (errors.UndefinedFunction, "no function", "SELECT pg_read_file('x')"),
        (errors.SyntaxError, "Line: 1", "SELECT 1 +"),
        (errors.DivisionByZero, "zero", "SELECT 1 / bot_score FROM events"),
        (errors.ReadOnlySqlTransaction, "only reads", "DELETE FROM events"),
        (errors.FeatureNotSupported, "table function", "SELECT * FROM read_csv('x')"),
        (errors.FeatureNotSupported, "STDOUT", "COPY (SELECT 1) TO 'rows.csv'"),
        (errors.InsufficientResources, "30000", "SELECT a.bot_score FROM events a, events b, events c"),
        (errors.InsufficientResources, "query_memory", "SELECT count(*) FROM generate_series(1, 9000000000)"),
        (errors.InsufficientResources, "query_memory", "SELECT repeat(typname, 900000000) FROM pg_type"),
        (errors.InvalidParameterValue, "DateStyle", "SET DateStyle = German"),
        (errors.InvalidParameterValue, "Mars", "SET TIME ZONE 'Mars'"),
        (errors.InvalidParameterValue, "public", "SET search_path = other"),
        (errors.UndefinedObject, "work_mem", "SET work_mem = '1GB'"),
    ]:
        expect_error(kind, part, rows, connection, sql)
    expect_error(psycopg.OperationalError, "1048576", value, connect(), "SELECT %s", ["x" * 2**20])
    expect_error(psycopg.OperationalError, "LATIN1", connect, client_encoding="LATIN1")


def check_parameters(connection: Connection) -> None:
    noon = dt.datetime(2024, 2, 29, 13, 0, 0, 5, tzinfo=dt.timezone(dt.timedelta(hours=1)))
    plain = [True, -(2**63), 7, 0.1, float("inf"), "it's ü", "", None, b"\0\xff", noon, noon.replace(tzinfo=None), noon.date(), noon.time()]
    plain += [dt.timedelta(days=-2, microseconds=7), [1, None, 3], [0.5]]
    for form in ["%t", "%b"]:
        for prepare in [False, True]:
            sql = "SELECT " + ", ".join([form] * len(plain))
            expect_equal(list(rows(connection, sql, plain, binary=form == "%b", prepare=prepare)[0]), plain, form)
        name = uuid.uuid4()
        expect_equal(rows(connection, f"SELECT {form}, {form}", [Decimal("-12345.678"), name]), [(Decimal("-12345.678"), str(name))])
        count = "SELECT count(*) FROM events WHERE "
        expect_equal(value(connection, count + f"timestamp BETWEEN {form} AND {form}", [noon.date(), noon]), 40)
        expect_equal(value(connection, count + f"id = ANY({form})", [["e001", 'a,"b', "e002"]]), 2)
        expect_equal(value(connection, count + f"id <> ALL({form})", [[]]), len(EVENTS))
    # Other drivers name no types, and are sent those that the statement implies.
    raw = connection.pgconn
    raw.prepare(b"s", b"SELECT id, $3::int AS n FROM events WHERE timestamp > $1 AND id < $2 ORDER BY 1 LIMIT $4")
    described = raw.describe_prepared(b"s")
    expect_equal([described.param_type(at) for at in range(4)] + [described.ftype(at) for at in range(2)], [1184, 25, 23, 20, 25, 23])
    result = raw.exec_prepared(b"s", [b"2024-01-01 01:00:00+01", b"e1", b"5", b"2"])
    expect_equal([result.ntuples, result.get_value(0, 0), result.get_value(0, 1)], [2, b"e080", b"5"])
    raw.prepare(b"", b"SELECT count(*) FROM events WHERE id = ANY($1)")
    expect_equal([raw.describe_prepared(b"").param_type(0), raw.exec_prepared(b"", [b"{e001,e002}"]).get_value(0, 0)], [1009, b"2"])
    connection.execute("DEALLOCATE s")
    assert b"no prepared statement s" in raw.exec_prepared(b"s", []).error_message


def check_types(connection: Connection) -> None:
    for sql, expected in [
        ("arrow_cast(255, 'UInt8')", 255),
        ("arrow_cast(65535, 'UInt16')", 65535),
        ("arrow_cast(4294967295, 'UInt32')", 2**32 - 1),
        ("18446744073709551615", Decimal(2**64 - 1)),
        ("'-1234567890123456789012345678.0123456789'::decimal(38, 10)", Decimal("-1234567890123456789012345678.0123456789")),
        ("arrow_cast('0.00001', 'Decimal256(50, 5)')", Decimal("0.00001")),
        ("'1969-12-31 23:59:59.123456789'::timestamp", dt.datetime(1969, 12, 31, 23, 59, 59, 123457)),
        ("arrow_cast(86400, 'Timestamp(s)')", dt.datetime(1970, 1, 2)),
        ("arrow_cast(86400000, 'Date64')", dt.date(1970, 1, 2)),
        ("arrow_cast(-90000000, 'Duration(ms)')", dt.timedelta(hours=-25)),
        ("arrow_cast('a', 'Dictionary(Int32, Utf8)')", "a"),
        ("arrow_cast('longer than twelve bytes', 'Utf8View')", "longer than twelve bytes"),
        ("arrow_cast('a', 'LargeUtf8')", "a"),
        ("arrow_cast([1, 2], 'LargeList(UInt64)')", [1, 2]),
        ("['a b', NULL, 'NULL', '', '\"\\{']", ["a b", None, "NULL", "", '"\\{']),
        ("[[1], [2, 3]]", [[1], [2, 3]]),
        ("named_struct('a', 1, 'b', ['x'], 'c', NULL)", {"a": 1, "b": ["x"], "c": None}),
        ("MAP {'a': 1}", {"a": 1}),
    ]:
        for binary in [False, True]:
            both = f"SELECT CASE WHEN n = 1 THEN {sql} END FROM (VALUES (1), (2)) AS t (n) ORDER BY n"
            expect_equal(rows(connection, both, binary=binary), [(expected,), (None,)], sql)
    # Several pieces, each a slice of one batch.
    large = rows(connection, "SELECT id, [repeat(id, 5000), id] FROM events")
    assert len(large) == len(EVENTS) and all(items == [name * 5000, name] for name, items in large)


def check_session(_: Connection) -> None:
    connection = connect(options="-c TimeZone=Asia/Tokyo")
    cursor = connection.execute("SELECT 1; ; SHOW timezone; SELECT ';'")
    expect_equal([result.fetchall() for result in cursor.results()], [[(1,)], [("Asia/Tokyo",)], [(";",)]])
    expect_equal(connection.pgconn.exec_(b"-- ping").status, psycopg.pq.ExecStatus.EMPTY_QUERY)
    with connection.transaction():
        connection.execute("SET LOCAL TIME ZONE 'Europe/Berlin'")
        with connection.transaction(force_rollback=True):
            connection.execute("SET application_name = 'undone'")
            expect_error(errors.UndefinedColumn, "", value, connection, "SELECT a")
            expect_error(errors.InFailedSqlTransaction, "ROLLBACK", value, connection, "SELECT 1")
        expect_equal([str(connection.info.timezone), value(connection, "SHOW application_name")], ["Europe/Berlin", ""])
    expect_equal(str(connection.info.timezone), "Asia/Tokyo")
    connection.execute("SET statement_timeout = '50ms'")
    endless = "SELECT max(a.oid + b.oid + c.oid + d.oid + e.oid) FROM pg_type a, pg_type b, pg_type c, pg_type d, pg_type e"
    expect_error(errors.QueryCanceled, "50 ms", value, connection, endless)
    connection.execute("DISCARD ALL")
    expect_equal(value(connection, "SELECT current_setting('statement_timeout')"), "0")
    expect_equal(value(connection, "SELECT DISTINCT upper(outcome) FROM events ORDER BY upper(outcome)"), "ERROR")
    expect_error(errors.InsufficientResources, "encode", value, connection, "SELECT encode(repeat('a', 40000000), 'hex')")
    with connection.pipeline():
        cursors = [connection.execute("SELECT %s + 1", [number]) for number in range(3)]
    expect_equal([cursor.fetchone() for cursor in cursors], [(1,), (2,), (3,)])


def check_our_dialect(_: Connection) -> None:
    """Forms that have another value in PostgreSQL, or none."""
    event = {"id": "e", "event_type": "track", "event_name": "Signup", "timestamp": "2024-02-29T12:00:00Z", "http_status": 200}
    event["properties"] = {"page": "p1", "order": "7", "n": 7, "items": [{"sku": "A"}, 3]}
    event["context"] = {"page": {"path": "/cart"}, "resource": {"service.name": "web"}, "a.b": "key", "a": {"b": "path"}}
    post("/v1/native", [event], "dialect")
    connection, february = connect(ADMIN, "dialect"), dt.datetime(2024, 2, 1, tzinfo=dt.UTC)
    for sql, expected in [
        ("properties->'items'->0->>'sku'", "A"),
        ("""'[{"a":1}]'::jsonb->0->>'a'""", "1"),
        ("'x' || properties->'items'->>1", "x3"),
        ("properties->>'order'::int + 1", 8),
        ("properties->'items'->>(http_status / 200)", "3"),
        ("context->>'page.path'", "/cart"),
        ("context->'page.path'", "/cart"),
        ("context->>'resource.service.name'", "web"),
        ("context->>'a.b'", "key"),
        ("context::jsonb->>'page.path'", None),
        ("properties->'items'", [{"sku": "A"}, 3]),
        ("properties->'page' = 'p1'", True),
        ("""properties->'page' = '"p1"'""", True),
        ("properties->'order' = '7' AND properties->'n' = '7.0' AND properties->'n' <> '8'", True),
        ("properties->'items'->0->'sku' IN ('A', 'B') AND properties->'n' > 6.5 AND properties->'page' LIKE 'p_'", True),
        ("upper(properties->'page') || coalesce(properties->'none', '!')", "P1!"),
        ("(properties->'order')::int", 7),
        ("max(properties->'page')", "p1"),
        ("sum(http_status)", Decimal(200)),
        ("sum(DISTINCT http_status) OVER (ROWS 1 PRECEDING)", Decimal(200)),
        ("sum(http_status) / 400", Decimal("0.50000000000000000000")),
        ("sum(http_status + 9223372036854775000)", Decimal(9223372036854775200)),
        ("date_bin(INTERVAL '1 month', timestamp, '2020-01-01')", february),
        ("date_bin(INTERVAL '1 month', timestamp)", february),
        ("to_timestamp('2024-02-01T00:00:00Z')", february),
        (r"event_name ~ '\b(?P<first>\p{Lu})ignup\z'", True),
        ("regexp_instr(event_name, 'g')", 3),
        ("array_remove([id, 'a', id], id)", ["a"]),
        ("string_to_array('1e2', id)", ["1", "2"]),
        ("percentile_cont(http_status, 0.5) OVER ()", 200.0),
        ("event_name::char(3) || http_status::char", "Signup200"),
        ("interval '1.5' hour", dt.timedelta(minutes=90)),
        ("sum(DISTINCT timestamp - '2024-02-28')", dt.timedelta(hours=36)),
        ("[true, false]::text || [[1], [2]]::text", "{t,f}[[1], [2]]"),
        ("http_status::real IN (200) AND 1.5::real IN (1.5, http_status)", True),
        ("regexp_replace(event_name, 'S|Si', '-')", "-ignup"),
        (r"regexp_like(chr(10) || event_name, '^S', 'm') AND event_name ~ '(?s)\x53[^[:punct:]]'", True),
        ("(properties::jsonb)['page'] || (properties->'items')[1]", "p13"),
        ("'a' < ANY(string_to_array(id, ',')) AND 'e' = ALL(string_to_array(id, ','))", True),
        ("encode('a'::bytea, 'base64pad')", "YQ=="),
        ("(timestamp - '2024-02-28')::bigint", 36 * 3600 * 10**6),
        ("to_char(timestamp, '%Y-' || id)", "2024-e"),
        ("(SELECT max(id || '!') FROM events FULL JOIN (VALUES ('z')) AS b (id) USING (id))", "z!"),
        ("(SELECT sum(http_status) FROM events a JOIN events b USING (id, http_status))", Decimal(200)),
    ]:
        got = value(connection, f"SELECT {sql} FROM events")
        expect_equal((got, type(got)), (expected, type(expected)), sql)
    expect_equal(value(connection, "SELECT properties->%s = %s AND properties->'n' IN (%s) FROM events", ["page", "p1", "7"]), True)
    expect_equal(value(connection, "SELECT sum(http_status) OVER (ORDER BY id) FROM events a JOIN events b USING (id, http_status)"), Decimal(200))
    rollup = "SELECT x, grouping(x), count(*) FROM (VALUES (10.0), (10.00), (10)) AS t (x) GROUP BY ROLLUP (x) ORDER BY 1"
    expect_equal(connection.execute(rollup).fetchall(), [(10, 0, 3), (None, 1, 3)])
    expect_error(psycopg.Error, "|| of jsonb", value, connection, "SELECT context::jsonb || properties::jsonb ->> 'page' FROM events")


def check_sqlalchemy(connection: Connection) -> None:
    engine = sqlalchemy.create_engine(f"postgresql+psycopg://anyone:{KEY}@{ADDRESS}/acme")
    inspector, tables = sqlalchemy.inspect(engine), sqlalchemy.MetaData()
    expect_equal([inspector.get_schema_names(), inspector.get_view_names()], [["information_schema", "public"], []])
    tables.reflect(engine)
    expect_equal(sorted(tables.tables), ["events", "persons"])
    for name, table in tables.tables.items():
        sent = [(column.name, column.type_code) for column in connection.execute(f"SELECT * FROM {name} LIMIT 0").description or []]
        listed = "SELECT attname, atttypid FROM pg_attribute WHERE attrelid = %s::regclass ORDER BY attnum"
        expect_equal(rows(connection, listed, [name]), sent)
        expect_equal([column.name for column in table.columns], [name for name, _ in sent])
    events = tables.tables["events"].columns
    assert events.timestamp.type.timezone and not events.id.nullable and events.timestamp.comment
    with engine.connect() as session:
        newest = sqlalchemy.select(events.id).where(events.timestamp > dt.datetime(2025, 1, 1), events.id.startswith("e1", autoescape=True))
        expect_equal(session.scalars(newest.order_by(events.id).limit(2).offset(1)).all(), ["e121", "e122"])


def check_grafana(connection: Connection) -> None:
    path = "string_to_array(current_setting('search_path'),',')"
    on_path = f"""quote_ident(table_schema) IN (SELECT CASE WHEN trim(s[i]) = '"$user"' THEN user ELSE trim(s[i]) END
        FROM generate_series(array_lower({path},1), array_upper({path},1)) as i, {path} s)"""
    tables = f"""SELECT CASE WHEN {on_path} THEN quote_ident(table_name) ELSE quote_ident(table_schema) || '.' || quote_ident(table_name) END AS "table"
        FROM information_schema.tables WHERE quote_ident(table_schema) NOT IN ('information_schema', 'pg_catalog')
        ORDER BY CASE WHEN {on_path} THEN 0 ELSE 1 END, 1"""
    columns = f"""SELECT quote_ident(column_name) AS "column", data_type AS "type" FROM information_schema.columns
        WHERE CASE WHEN array_length(parse_ident('events'),1) = 2
        THEN quote_ident(table_schema) = (parse_ident('events'))[1] AND quote_ident(table_name) = (parse_ident('events'))[2]
        ELSE quote_ident(table_name) = 'events' AND {on_path} END"""
    expect_equal(value(connection, "SELECT current_setting('server_version_num')::int/100 as version"), 1500)
    expect_equal(rows(connection, "SELECT extversion FROM pg_extension WHERE extname = 'timescaledb'"), [])
    expect_equal(rows(connection, tables), [("events",), ("persons",)])
    expect_equal(dict(rows(connection, columns))["ingested_at"], "timestamp with time zone")


def check_own_names(connection: Connection) -> None:
    connect(ADMIN, "other").execute("SELECT 1")
    expect_equal(rows(connection, "SELECT datname, rolname FROM pg_database, pg_roles"), [("acme", "anyone")])
    expect_equal(rows(connection, "SELECT count(*) FROM pg_authid"), [(0,)])
    expect_equal(rows(connection, "SELECT current_database(), current_user, count(*) FROM acme.public.events"), [("acme", "anyone", len(EVENTS))])
    cursor = connection.execute("SELECT n.oid, n.* FROM pg_catalog.pg_namespace n ORDER BY nspname")
    expect_equal([column.name for column in cursor.description or []][:3], ["oid", "oid", "nspname"])
    expect_equal(value(connection, "SELECT pg_backend_pid()"), connection.info.backend_pid)
    assert ("TimeZone", "UTC", None) in rows(connection, "SHOW ALL")


TIMES = ["2024-03-31 00:30:00+00", "2024-03-31 01:30:00.25+00", "2024-10-26 22:30:00+00", "2024-10-27 01:30:00+00", "1999-12-31 23:59:59.000001+00"]
EXPRESSIONS = [
    "t, t::date, t::timestamp, t::time, t::date::timestamptz, t::timestamp::timestamptz",
    "t AT TIME ZONE 'America/New_York', t AT TIME ZONE 'utc', t AT TIME ZONE '+05:30', timezone('Asia/Tokyo', t)",
    "t::timestamp AT TIME ZONE 'Europe/Berlin', (t AT TIME ZONE 'UTC') AT TIME ZONE 'Asia/Tokyo', t::date AT TIME ZONE 'UTC'",
    "date_trunc('day', t), date_trunc('month', t), date_trunc('hour', t), date_trunc('week', t AT TIME ZONE 'Asia/Tokyo')",
    "extract(hour FROM t)::int, extract(dow FROM t)::int, floor(extract(epoch FROM t) / 300)::bigint * 300",
    "t + interval '1 day', t - interval '1 month', t + interval '24 hours', t - '2024-03-31'::timestamptz",
    "t >= '2024-10-27', t >= DATE '2024-10-27', t < TIMESTAMP '2024-03-31 01:45', t BETWEEN '2024-03-31T00:00:00Z' AND '2024-03-31 03:00'",
    "'2024-06-01 12:00'::timestamptz, TIMESTAMPTZ '2024-06-01 12:00+02', '2024-06-01 12:00+02'::timestamp, coalesce(NULL, t, DATE '2020-01-01')",
    "to_timestamp(1700000000), to_timestamp(1700000000)::date, current_date = now()::date",
    "to_timestamp('2024-06-01 12:00:00.500000', 'YYYY-MM-DD HH24:MI:SS.US'), to_date('2024-06-01', 'YYYY-MM-DD')",
    "to_char(t, 'YYYY-MM-DD\"T\"HH24:MI:SS.MS US OF'), to_char(t::date, 'Day Dy DY month Mon FMMonth FMDD, YY'), to_char(t::timestamp, 'HH12 am PM Q IYYY-IW-ID DDD D WW W')",
    "1e15::float8, 1e14::float8, 0.0001::float8, -0.00001234::float8, 'NaN'::float8, '-Infinity'::float8, 0.1::real, 1.50::numeric(5, 2), true",
    "interval '1 year 2 months -3 days 4 hours', interval '-1 day 0.5 seconds', interval '0 seconds', interval '-100:30:00', ARRAY[t], decode('00ff', 'hex')",
    "10^2, 1.5^2, 1234567.89::float, extract(minute FROM t - '1999-01-01 10:00'), (19.99*100)::int, 30 * interval '1 day', 411522.625::real, 1e23::float8",
    "avg(3::bigint) OVER (PARTITION BY id || 'a'), 2::int2 << 2, ~ 10 - 3, to_timestamp(5000000000)",
    "md5('a'), 'a_b' LIKE 'a/_b' ESCAPE '/', 'axb' LIKE 'a/_b' ESCAPE '/', 2 = ANY('{1,2}'), '{1,2}'::int[], ARRAY['a b', NULL]",
]


def compare_with_postgresql(connection: Connection) -> int:
    def result(server: Connection, sql: str) -> Any:
        """The texts as they are sent, and the types."""
        rows = server.execute(sql.encode()).pgresult
        assert rows
        columns = range(rows.nfields)
        return [[rows.ftype(at) for at in columns], *([rows.get_value(row, at) for at in columns] for row in range(rows.ntuples))]

    def copied(server: Connection, sql: str) -> bytes:
        with server.cursor().copy(sql.encode()) as parts:
            return b"".join(map(bytes, parts))

    events = [{"id": f"t{at}", "event_type": "track", "event_name": "time", "timestamp": time.replace(" ", "T") + ":00"} for at, time in enumerate(TIMES)]
    post("/v1/native", events)
    oracle, count = psycopg.connect(ARGUMENT, autocommit=True), 0
    oracle.execute("CREATE TEMPORARY TABLE events (id text, event_name text, timestamp timestamptz)")
    oracle.cursor().executemany("INSERT INTO events VALUES (%(id)s, %(event_name)s, %(timestamp)s)", events)
    for zone in ["'UTC'", "'Europe/Berlin'", "'GMT-05:30'", "-7"]:
        for server in [connection, oracle]:
            server.execute(f"SET TIME ZONE {zone}")
        for expressions in EXPRESSIONS:
            sql = f"SELECT {expressions} FROM (SELECT id, timestamp AS t FROM events WHERE event_name = 'time') AS times ORDER BY id"
            expect_equal(result(connection, sql), result(oracle, sql), f"{zone}: {expressions}")
            count += 1
    texts = r"SELECT id, timestamp, NULL, '', E'a\tb\\\n\"c,', '\.', 1.50, ARRAY['a b'] FROM events WHERE event_name = 'time' ORDER BY id"
    for options in ["", "BINARY", "(FORMAT binary)", "CSV HEADER", "(FORMAT csv, DELIMITER ';', NULL 'none')", "(DELIMITER '|', HEADER true)"]:
        expect_equal(*(copied(server, f"COPY ({texts}) TO STDOUT {options}") for server in [connection, oracle]), options)
        count += 1
    named = "SELECT count(*), 1, 1, max(id)::text, CASE WHEN true THEN 1 END, 2 AS \"A\", current_schema FROM events"
    expect_equal(*([column.name for column in server.execute(named).description or []] for server in [connection, oracle]))
    return count


def compare_random_statements(connection: Connection) -> int:
    def comparable(rows: Any) -> list[str]:
        def plain(value: Any) -> Any:
            if isinstance(value, dt.datetime):
                return value.replace(tzinfo=None)
            return value if value is None or isinstance(value, (str, bool)) else float(f"{value:.13g}") + 0.0

        return sorted(repr([plain(value) for value in row]) for row in rows)

    grammar, with_rows = Grammar(random.Random(1)), 0
    for number in range(int(ARGUMENT)):
        sql = grammar.statement() if number % 6 else grammar.fast_path()
        table = pa.ipc.open_stream(post("/v1/sql", {"sql": sql, "format": "arrow"})).read_all()
        columns = [column.cast(pa.timestamp("us")) if pa.types.is_timestamp(column.type) else column for column in table.columns]
        got = rows(connection, sql, binary=number % 2 == 0)
        expect_equal(comparable(got), comparable(zip(*(column.to_pylist() for column in columns), strict=True)), sql)
        with_rows += len(got) > 0
    return with_rows


CHECKS = {
    "features": [check_keys, check_errors, check_parameters, check_types, check_session, check_our_dialect],
    "catalogs": [check_sqlalchemy, check_grafana, check_own_names],
}

if __name__ == "__main__":
    post("/v1/native", [{name: value for name, value in event.items() if value is not None} for event in EVENTS])
    with connect() as acme:
        if MODE in CHECKS:
            print(len([check(acme) for check in CHECKS[MODE]]))
        else:
            print({"oracle": compare_with_postgresql, "random": compare_random_statements}[MODE](acme))
