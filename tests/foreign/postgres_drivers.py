"""Reads a node with one driver for PostgreSQL, as its users do. Prints the number of rows that it has compared.

Usage: postgres_drivers.py DRIVER URL HTTP_URL KEY. The tenant has the events of ann, bob and cat. KEY can add events to it.
"""

import asyncio
import datetime as dt
import json
import sys
import urllib.request
from decimal import Decimal

DRIVER, URL, HTTP, KEY = sys.argv[1:]
SQL = "SELECT actor_id, timestamp, bot_score, duration_ms, bot_score / 4.0 AS share, properties FROM events"
ROWS = [
    (actor, dt.datetime(2025, month, 1, 20, tzinfo=dt.UTC), month, month / 2, Decimal(month) / 4, json.dumps({"n": month * 3}))
    for actor, month in [("ann", 3), ("bob", 4), ("cat", 5)]
]


def expect(got, expected):
    assert got == expected, f"\n  got      {got}\n  expected {expected}"


def expect_rows(rows):
    def plain(actor, time, score, duration, share, properties):
        return (actor, time.replace(tzinfo=time.tzinfo or dt.UTC), score, duration, Decimal(share), json.dumps(json.loads(properties)))

    expect(sorted(plain(*row) for row in rows), ROWS)
    return len(rows)


def add_event():
    headers = {"Content-Type": "application/json", "Authorization": f"Bearer {KEY}", "X-Scope-OrgID": "acme"}
    urllib.request.urlopen(urllib.request.Request(HTTP + "/v1/native", b'{"event_type": "track", "event_name": "late"}', headers), timeout=60)


async def with_asyncpg():
    import asyncpg

    async with asyncpg.create_pool(URL, min_size=2, max_size=2) as pool:
        for _ in range(3):
            count = expect_rows(await pool.fetch(SQL))
        expect(await pool.fetchval("SELECT count(*) FROM events WHERE bot_score = ANY($1::int[])", [3, 5, 9]), 2)
        expect(await pool.fetchval("SELECT array_agg(duration_ms ORDER BY actor_id) FROM events"), [1.5, 2.0, 2.5])
        expect(await pool.fetchval("SELECT event_name FROM events GROUP BY 1 HAVING count(*) > $1 LIMIT $2", 2, 1), "a")
        expect(await pool.fetchval("SELECT to_timestamp($1) + $2", 0, dt.timedelta(days=1)), dt.datetime(1970, 1, 2, tzinfo=dt.UTC))
        expect(str(await pool.fetchval("SELECT sum(bot_score) * $1 FROM events", Decimal("0.10"))), "1.20")
        expect(await pool.fetchval("SELECT properties -> 'n' FROM events WHERE properties @> $1", '{"n": 12}'), "12")
        async with pool.acquire() as connection:
            await connection.execute("SELECT set_config('TimeZone', $1, false)", "Asia/Tokyo")
            expect(await connection.fetchval("SELECT min(timestamp)::text FROM events"), "2025-03-02 05:00:00+09")
            parts = []

            async def write(part):
                parts.append(bytes(part))

            expect(await connection.copy_from_query("SELECT actor_id FROM events ORDER BY 1", output=write, format="csv", header=True), "COPY 3")
            expect(b"".join(parts), b"actor_id\nann\nbob\ncat\n")
            async with connection.transaction(isolation="repeatable_read", readonly=True):
                expect_rows([row async for row in connection.cursor(SQL, prefetch=2)])
                add_event()
                expect_rows(await connection.fetch(SQL))
        expect(tuple(await pool.fetchrow("SELECT count(*), current_setting('TimeZone') FROM events")), (4, "UTC"))
    return count


def with_adbc():
    from adbc_driver_postgresql import dbapi

    with dbapi.connect(URL) as connection, connection.cursor() as cursor:
        cursor.execute("SELECT actor_id FROM events WHERE bot_score > $1", [4])
        expect(cursor.fetchall(), [("cat",)])
        expect(str(connection.adbc_get_table_schema("events").field("duration_ms").type), "double")
        schemas = connection.adbc_get_objects(catalog_filter="acme", db_schema_filter="public").read_all().to_pylist()[0]["catalog_db_schemas"]
        expect(sorted(table["table_name"] for table in schemas[0]["db_schema_tables"]), ["events", "persons"])
        cursor.execute("SELECT id FROM events WHERE false")
        expect(cursor.fetchall(), [])
        cursor.execute(SQL)
        return expect_rows(cursor.fetchall())


def with_connectorx():
    import connectorx

    for options in [{}, {"protocol": "cursor"}, {"protocol": "csv"}, {"partition_on": "bot_score", "partition_num": 2}]:
        count = expect_rows([tuple(row.values()) for row in connectorx.read_sql(URL, SQL, return_type="arrow", **options).to_pylist()])
    return count


def with_duckdb():
    import duckdb
    from duckdb_extensions import import_extension

    connection = duckdb.connect(config={"autoinstall_known_extensions": False, "extension_directory": sys.prefix})
    import_extension("postgres_scanner", con=connection)
    connection.execute(f"LOAD postgres_scanner; ATTACH '{URL}' AS node (TYPE postgres, READ_ONLY); USE node")

    def rows(sql):
        return [tuple(row.values()) for row in connection.execute(sql).to_arrow_table().to_pylist()]

    expect(rows("SELECT actor_id FROM events WHERE bot_score > 3 AND timestamp < '2025-04-30' AND actor_id IN ('bob', 'x')"), [("bob",)])
    expect(len(rows("SELECT * FROM events")), 3)
    expect_rows(rows(f"FROM postgres_query('node', '{SQL}')"))
    connection.execute("BEGIN")
    count = expect_rows(rows(SQL))
    add_event()
    expect_rows(rows(SQL))
    connection.execute("COMMIT")
    expect(rows("SELECT count(*) FROM events"), [(4,)])
    return count


print({"asyncpg": lambda: asyncio.run(with_asyncpg()), "adbc": with_adbc, "connectorx": with_connectorx, "duckdb": with_duckdb}[DRIVER]())
