"""The events and statements of compare_releases.py. Each group has a tenant of its own."""

import datetime as dt
import json
import random
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import compare_postgres
import compare_sql

ROOT = Path(__file__).resolve().parents[2]
# It is fixed, so that a difference is a change of the product or of a grammar.
SEED = 1


@dataclass
class Group:
    """Statements that run after these events are added to the tenant."""

    tenant: str
    events: list[dict[str, Any]]
    statements: list[str]


def shop() -> list[dict[str, Any]]:
    """Events of the last minutes, with the names that the documentation uses."""
    start, events = dt.datetime.now(dt.UTC).replace(microsecond=0) - dt.timedelta(minutes=20), []
    kinds = [("track", "Signup"), ("page", "page_view"), ("trace", "POST /api/checkout"), ("trace", "Charge"), ("log", "log")]
    kinds += [("track", "Checkout Started"), ("cdc", "orders"), ("track", "identify"), ("track", "Purchase"), ("vital", "LCP")]
    for at in range(30):
        user, (kind, name) = at // 10, kinds[at % 10]
        event = {"id": f"e{at:02}", "timestamp": (start + dt.timedelta(seconds=at)).isoformat(), "event_type": kind, "event_name": name}
        event |= {"actor_id": f"u{user}", "anonymous_id": f"d{user}", "trace_id": f"{user + 1:032x}", "service_name": ["checkout", "web"][at % 2]}
        event |= {"duration_ms": 12.5 * at, "outcome": ["success", "error"][at % 4 == 2], "http_status": [200, 500][at % 4 == 2]}
        event |= {"http_path": f"/orders/{at % 2 + 100}", "http_url": "https://shop.example/cart?q=tea", "http_response_size": at}
        event |= {"http_user_agent": "Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0"}
        event["properties"] = {"plan": ["pro", "free"][user % 2], "total": 19.5 * user, "page": f"p{user}", "orderId": "7", "items": [{"sku": "A"}, 3]}
        event["context"] = {"page": {"path": "/cart"}, "resource": {"service.name": "web"}}
        event["attributes"] = {"http.route": "/orders", "payment.method": "card"}
        event |= {
            "trace": {"data": {"kind": 2}, "span_id": f"{at + 1:016x}", "error_type": "Declined", "error_message": "no funds"},
            "log": {"log_level": "error", "log_message": f"timeout after {at} ms"},
            "cdc": {"db_table": "orders", "db_operation": "insert", "db_row_id": str(at)},
            "vital": {"vital_name": "LCP", "vital_value": 100.0 * at},
        }.get(kind, {"traits": {"plan": "pro"}})
        events.append(event)
    return events


def documented() -> list[str]:
    """The statements of the pages: quoted in a command, or as a block of their own."""
    found = []
    for page in [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))]:
        text = page.read_text()
        found += re.findall(r'"(?:sql=)?((?:SELECT|WITH) [^"]+)"', text)
        found += re.findall(r"^ {4}((?:SELECT|WITH) .+(?:\n {4}.+)*)", text, re.MULTILINE)
    return [" ".join(sql.split()) for sql in found]


# What the pages describe without a whole statement.
FORMS = """properties.plan; properties.orderId; properties['plan']; properties->>'plan'; properties->'plan'; properties.items[0].sku;
    json_extract(properties, '$.items[0].sku'); properties->>'$.items[0].sku'; properties->'$.items[0]'->>'sku'; json_get(properties, 'items.0.sku');
    properties->'items'->0->>'sku'; properties->'items'->>1; properties->'items'->>'1'; properties->>'items.0.sku'; '[{"a":1}]'::jsonb->0->>'a';
    context->>'page.path'; context->'page.path' IS NULL; context->>'resource.service.name'; context->'resource'->>'service.name';
    attributes->>'http.route'; context->>('page' || '.path'); properties->'items'->>(http_status / 200); 'x' || properties->'items'->>1;
    properties->'page' = 'p1'; 'p1' <> properties->'page'; properties->'page' IN ('p0', 'p1'); properties->'page' = 'p' || '1';
    properties->'orderId' = '7'; properties->'page' LIKE 'p%'; properties->'page' ~ '^p'; properties->'page' > 'p0'; properties->'total' > 20;
    properties->'items'->>1 > 2; properties->'items'->0->'sku' = 'A'; upper(properties->'page'); coalesce(properties->'none', 'none');
    (properties->'orderId')::int; properties->'page' || '!'; max(properties->'page'); url_host(properties->'page'); nullif(properties->'page', 'p1');
    CASE properties->'page' WHEN 'p1' THEN 'one' ELSE 'other' END; properties->>'orderId'::bigint + 1; properties.total > 10; actor_id = 17;
    json_number(properties, 'total'); json_has(properties, 'plan', 'pro'); search('level:error timeout'); has_word(log_message, 'timeout');
    sum(http_status); sum(http_status) OVER (ORDER BY id); count(DISTINCT person_id); person.plan; group_id; browser_name; span_kind;
    date_bin(INTERVAL '1 month', timestamp, TIMESTAMP '1970-01-01'); date_bin('3 months', timestamp); time_bucket('week', timestamp);
    time_bucket('day', timestamp, 'Europe/Berlin'); date_trunc('day', timestamp AT TIME ZONE 'Europe/Berlin'); to_char(timestamp, '%Y-%m-%d');
    round(duration_ms, 1); percentile_cont(duration_ms, 0.75); median(http_status); http_path SIMILAR TO '/orders/%';
    event_name ~ '\\b(?P<first>\\p{Lu})ignup\\z'; regexp_like(event_name, 's', 'is'); regexp_count(event_name, 'a', 2); to_timestamp('2024-01-01T00:00:00Z');
    extract(nanosecond FROM timestamp); string_to_array(http_path, service_name); array_remove([id, 'a'], id); [1, 2] < [1, 3]; [1.5] = [1.5];
    cardinality([[1], [2]]); [duration_ms] @> [0.0]; [1, 2, 3][2:http_status]; percentile_cont(duration_ms, 0.5) OVER (); stddev(DISTINCT http_status);
    interval '1.5' hour; regexp_replace(event_name, 'S|Si', '-'); regexp_like(event_name, '^S', 'm'); duration_ms::real IN (12.5);
    (properties::jsonb)['plan']; 'f' < ANY(string_to_array(http_path, '/')); to_char(timestamp, '%Y' || left(id, 1));
    (SELECT count(*) FROM (SELECT actor_id FROM events EXCEPT ALL SELECT 'u1') AS t) AS n;
    'a'::bytea || 'b'::bytea; event_name::char(3); 86400 * 1000 * 1000; duration_ms / 0; [1, 2, 3][-1]; properties::jsonb->>'items.0.sku'"""
# Each computed column as a user's name, beside each of two others.
ALIASES = [
    "SELECT event_type AS {name}, count(*) AS n FROM events WHERE {other} GROUP BY {name}",
    "SELECT event_type AS {name}, count(*) AS n FROM events WHERE {other} GROUP BY {name}, event_type",
    "SELECT actor_id, max(http_status) > 499 AS {name} FROM events WHERE {other} GROUP BY 1 HAVING {name}",
    "SELECT id, {name} FROM (SELECT *, 1 + http_status AS {name} FROM events WHERE {other}) AS t",
]


def with_aliases(computed: list[str]) -> list[str]:
    others = [("span_kind", "span_kind = 'server'"), ("person_id", "person_id IS NOT NULL")]
    return [form.format(name=f'"{name}"', other=test) for name in computed for other, test in others if other != name for form in ALIASES]


def cases(evaluate: Callable[[str], list[dict[str, Any]]]) -> Iterator[Group]:
    """The files of SQL cases. `evaluate` returns the rows of a statement."""
    for file in sorted(ROOT.glob("crates/query/tests/sql/*.slt")):
        group, count = Group(f"cases-{file.stem}".replace("_", "-"), [], []), 0
        for sql in re.findall(r"^(?:query|statement)\b.*\n((?:(?!----).+\n?)+)", file.read_text(), re.MULTILINE):
            insert = re.fullmatch(r"INSERT INTO events (\(.*?\))(.*)", sql, re.DOTALL)
            if not insert:
                group.statements.append(" ".join(sql.split("\n")).strip())
                continue
            yield group
            source = re.sub(r"range\((\d+)\)", r"(SELECT unnest(range(\1)))", insert[2])
            rows = evaluate(f"SELECT * FROM ({source}) AS sent {insert[1]}")
            group = Group(group.tenant, [as_event(row, count + at) for at, row in enumerate(rows)], [])
            count += len(rows)
        yield group


def as_event(row: dict[str, Any], number: int) -> dict[str, Any]:
    event = {"event_type": "track", "event_name": "a", "timestamp": "2025-10-09T08:53:20Z"} | {name: value for name, value in row.items() if value is not None}
    for name, value in event.items():
        if name in ("properties", "attributes", "data", "context", "traits"):
            event[name] = json.loads(value)
    return event | {"id": str(event.get("id", number))}


ROWS = [(3, 2.5, "a,B c"), (0, -0.0, ""), (8, 19.75, "12"), (None, None, None), (-4, 0.25, "über a")]
OPERANDS = {"i": "bot_score", "f": "duration_ms", "t": "outcome_reason", "s": "timestamp", "b": "bot_score > 0", "l": "[bot_score, 2, 3]"}
OPERANDS |= {"w": "[outcome_reason, 'a']", "2": "2", "q": "0.5", "a": "'a'", "e": "''", "d": "'day'", "v": "INTERVAL '1 day'", "y": "'%Y-%m'"}
OPERANDS |= {"m": "MAP {'a': 1}", "n": "NULL", "c": "CAST(duration_ms AS DECIMAL(10, 2))", "x": "'hex'", "g": "'md5'"}
CALLS = "- i f t s b l w m c ii ff fi iq fq f2 c2 t2 ta te tn tx tg ds vs sy ll l2 wa ma ai taa tea t22 t2a l22 iii"


def calls(functions: list[str], works: Callable[[str], bool]) -> Group:
    """Each function with those of some typical arguments that it takes."""
    statements = []
    for name in functions:
        forms = [f"{name}({', '.join(OPERANDS[kind] for kind in call.strip('-'))})" for call in CALLS.split()]
        for window in ["", " OVER (ORDER BY id)"]:
            if found := [sql for form in forms if works(sql := f"SELECT {form}{window} FROM events")]:
                statements += found
                break
    return Group("calls", [], statements)


def for_calls() -> Group:
    names = ["bot_score", "duration_ms", "outcome_reason"]
    return Group("calls", [as_event(dict(zip(names, row, strict=True)), at) for at, row in enumerate(ROWS)], [])


def random_groups(count: int) -> Iterator[Group]:
    grammar = compare_sql.Grammar(random.Random(SEED))
    statements = [grammar.statement() if at % 6 else grammar.fast_path() for at in range(count)]
    yield Group("statements", [as_sent(event) for event in compare_sql.make_events(random.Random(0))], statements)
    expressions = [sql for sql, _ in compare_postgres.Grammar(SEED).statements(2 * count) if "$1" not in sql]
    yield Group("expressions", [as_sent(row) | {"event_type": "track"} for row in compare_postgres.make_rows()], expressions)


def as_sent(event: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in event.items() if value is not None}
