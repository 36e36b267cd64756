"""Runs seeded random SQL over the same rows in the hot tier, in the lake and in DuckDB.

Usage: compare_sql.py HOT_URL LAKE_URL SEED COUNT. The first node must not archive, the second must.

Known differences of dialect, which the grammar avoids:
* `/` of integers is an integer here and a double in DuckDB; a division by zero is an error here.
* CAST of a double to an integer truncates here and rounds in DuckDB; round(x.xx5, 2) may differ.
* Descending order puts NULL first here and last in DuckDB.
* SIMILAR TO has the standard's wildcards here and takes a regular expression in DuckDB.
* `~` searches here and matches the whole text in DuckDB.
* Aggregates skip NaN and infinity here; a sum of integers is 64 bits here and 128 in DuckDB.
* Sums of doubles depend on the order of rows, so the doubles below are multiples of 1/4.
* row_number() and rank() are unsigned here, so they cannot be negated.
* substr returns a string view here; a correlated subquery fails on its UNION with other strings.
* IN (SELECT ...) and EXISTS are supported in WHERE and HAVING only.
* A cast to TIMESTAMP(0) truncates here and rounds in DuckDB, which also has other names for two aggregates: see `for_duckdb`.
"""

import json
import random
import re
import sys
import time
import urllib.error
import urllib.request
from typing import Any, Callable

import pyarrow as pa

Row = tuple[Any, ...]

TEXTS = {
    "event_name": ["Signup", "Signup ", "Login", "Purchase", "View"],
    "actor_id": ["a1", "a2", "a3", "a4", "a5", "ü", "z" * 90, None],
    "outcome": ["success", "error", None, None],
    "http_path": ["/", "/a_b", "/a%b", "/a\\b", "/cart/7", None],
}
INTEGERS = {"http_status": [200, 404, 500, None], "bot_score": [0, 1, 5, 50, 99, None]}
DOUBLES = {"duration_ms": [0.0, 0.25, 1.0, 20.5, 39.0, None], "metric_value": [-0.0, 0.0, -1.5, 1.0, 1e6, None]}
VALUES: dict[str, list[Any]] = {**TEXTS, **INTEGERS, **DOUBLES, "bot_verified": [True, False, None]}
TIMES = ["0001-01-01T00:00:00Z", "1969-11-30T23:59:59.500000Z", "2024-02-29T12:00:00Z", "2025-12-31T23:59:59.999999Z"]
MACROS = """
SET TimeZone = 'UTC';
CREATE MACRO regexp_like(text, pattern) AS regexp_matches(text, pattern);
CREATE MACRO json_get(json, path) AS json_extract_string(json, '$.' || path);
CREATE MACRO json_number(json, path) AS json_get(json, path)::DOUBLE;
CREATE MACRO date_bin(stride, source) AS time_bucket(stride, source, TIMESTAMPTZ '1970-01-01 00:00:00Z');
"""


def make_events(rng: random.Random) -> list[dict[str, Any]]:
    events = []
    for number in range(160):
        event = {column: rng.choice(values) for column, values in VALUES.items()}
        if number < 80:  # Whole files without a value.
            event["duration_ms"] = None
        event["properties"] = {"plan": rng.choice(["free", "pro", None]), "price": number // 4}
        events.append(event | {"id": f"e{number:03}", "event_type": "track", "timestamp": TIMES[number // 40]})
    return events


class Grammar:
    def __init__(self, rng: random.Random) -> None:
        self.rng = rng

    def pick(self, *choices: str) -> str:
        return self.rng.choice(choices)

    def one_of(self, *rules: Callable[[], str]) -> str:
        return self.rng.choice(rules)()

    def literal(self, column: str) -> str:
        value = self.rng.choice(VALUES[column])
        return "NULL" if value is None else f"'{value}'" if isinstance(value, str) else str(value)

    def number(self) -> str:
        a, b = (self.pick(*INTEGERS, *DOUBLES) for _ in range(2))
        operator = self.pick("+", "-", "*")
        return self.pick(a, a, f"{a} {operator} {b}", f"-{a}", f"coalesce({a}, {b}, 0)", "json_number(properties, 'price')")

    def text(self) -> str:
        a = self.pick(*TEXTS)
        return self.pick(a, a, f"upper({a})", f"{a} || outcome", f"substr({a}, 2, 2)", "(properties->>'plan')")

    def time(self) -> str:
        unit = self.pick("second", "hour", "day", "week", "month", "quarter", "year")
        stride = self.pick("15 minutes", "1 day", "1 month", "3 months")
        return self.pick("timestamp", f"date_trunc('{unit}', timestamp)", f"date_bin(INTERVAL '{stride}', timestamp)")

    def value(self) -> str:
        return self.one_of(self.number, self.text, self.time, lambda: self.pick(*VALUES))

    def test(self, column: str) -> str:
        no, compare = self.pick("", "NOT "), self.pick("=", "<>", "<", "<=", ">", ">=")
        values = ", ".join(self.literal(column) for _ in range(self.rng.randint(1, 5)))
        return self.pick(
            f"{column} {compare} {self.literal(column)}",
            f"{column} = {self.literal(column)}",
            f"{column} {no}IN ({values})",
            f"{column} {no}IN ({values})",
            f"{column} IS {no}NULL",
            f"{column} IS {no}DISTINCT FROM {self.literal(column)}",
            f"{column} {no}BETWEEN {self.literal(column)} AND {self.literal(column)}",
            f"{self.number()} {compare} {self.number()}",
            f"{self.time()} {compare} {self.pick('', 'TIMESTAMP ')}'{self.pick(*TIMES)}'",
            f"bot_verified IS {no}{self.pick('TRUE', 'FALSE')}",
            f"{self.text()} {no}{self.pick('LIKE', 'ILIKE')} '{self.pick('%', 's%', '%a_b', '_1')}'",
            f"{no}regexp_like({self.text()}, '" + self.pick(".*", "^/a", "up$|in$", "^(a1|a2)$", r"a\\b") + "')",
            f"event_name {no}SIMILAR TO '(Sign|Log)(up|in)'",
        )

    def condition(self, depth: int = 2, column: str = "") -> str:
        # Conditions on the same column are what optimizers combine.
        column = column if column and self.rng.random() < 0.7 else self.pick(*VALUES)
        if depth == 0 or self.rng.random() < 0.2:
            return self.test(column)
        both = self.pick(" AND ", " OR ").join(self.condition(depth - 1, column) for _ in range(2))
        return self.pick(both, f"({both})", f"NOT ({both})")

    def subquery(self) -> str:
        column, key, no = self.pick(*VALUES), self.pick(*TEXTS), self.pick("", "NOT ", "NOT ")
        where = f"({self.condition(1, column)})" + self.pick("", "", f" AND i.{key} = o.{key}")
        test = self.pick(
            f"{column} {no}IN (SELECT {column} FROM events i WHERE {where})",
            f"{column} {no}IN (SELECT {column} FROM events i WHERE {where} AND {column} IS NOT NULL)",
            f"5 {no}IN (SELECT bot_score FROM events i WHERE {where})",
            f"{no}EXISTS (SELECT 1 FROM events i WHERE {where} AND i.{column} = o.{column})",
            f"bot_score >= (SELECT avg(bot_score) FROM events i WHERE {where})",
        )
        other = self.test(column)
        return "SELECT id FROM events o WHERE " + self.pick(test, f"{test} OR {other}", f"NOT ({test} AND {other})", f"{test} AND {other}")

    def aggregate(self) -> str:
        return self.pick(
            "count(*)",
            f"count(DISTINCT {self.value()})",
            f"{self.pick('min', 'max')}({self.value()})",
            f"{self.pick('sum', 'avg')}({self.pick('', '', 'DISTINCT ')}{self.number()})",
            f"sum(CASE WHEN {self.condition(1)} THEN 1 ELSE 0 END)",
        )

    def formula(self, kind: str, depth: int) -> str:
        """An expression of the kind `number`, `text` or `truth`, with the constants that optimizers look for."""
        if depth == 0:
            columns, constants = {
                "number": (list(INTEGERS), ["0", "1", "(-1)", "5", "NULL::BIGINT"]),
                "text": (list(TEXTS), ["''", "'/'", "'a1'", "NULL::TEXT"]),
                "truth": (["bot_verified"], ["true", "false", "NULL::BOOLEAN"]),
            }[kind]
            return self.pick(*self.rng.choice([columns, columns, constants]))
        level, compare, no = self.rng.randrange(depth), self.pick("=", "<>", "<", ">="), self.pick("", "NOT")
        a, b, c = (self.formula(kind, level) for _ in range(3))
        p, q = (self.formula("truth", level) for _ in range(2))
        other = self.pick("number", "text")
        x, y, z = (self.formula(other, level) for _ in range(3))
        constant = {"number": "5", "text": "'a1'"}[other]
        forms = {
            "number": [f"{a} + {b}", f"{a} - {b}", f"{a} * 0", f"{a} % 2", f"abs({a})", f"{a} - {a}", f"length({x}::TEXT)", f"{p}::BIGINT"],
            "text": [f"{a} || {b}", f"concat({a}, {b})", f"concat_ws('-', {a}, {b})", f"lower({a})", f"left({a}, 1)", f"{x}::TEXT"],
            "truth": [
                *(f"{a} AND {b}", f"{a} OR {b}", f"NOT {a}", f"{a} OR NOT {a}", f"{a} AND ({a} OR {b})", f"{a} = {b}", f"{a} IS {no} TRUE"),
                *(f"{x} {compare} {y}", f"{x} {compare} {x}", f"{x} IS {no} NULL", f"{x} {no} IN ({y}, {z})", f"{x} {no} BETWEEN {y} AND {z}"),
                f"{x} {no} IN (CASE WHEN {p} THEN {constant} ELSE {y} END, {constant}, {self.formula(other, 0)}, {z})",
            ],
        }[kind]
        anywhere = [f"coalesce({a}, {b})", f"nullif({a}, {b})", f"CASE WHEN {p} THEN {a} END", f"CASE {x} WHEN {y} THEN {a} ELSE {b} END"]
        return "(" + self.pick(*forms, *anywhere, f"CASE WHEN {p} THEN {a} WHEN {q} THEN {b} ELSE {c} END") + ")"

    def order(self) -> str:
        return f"{self.pick('ASC', 'DESC')} NULLS {self.pick('FIRST', 'LAST')}"

    def relation(self, depth: int) -> str:
        """A query with a unique key `u`, a text `k` and a number `n`, over `depth` levels of such queries."""
        if depth == 0:
            where = self.pick("true", self.condition(1), self.condition(0))
            return f"SELECT id AS u, {self.pick(*TEXTS, 'upper(outcome)')} AS k, {self.number()} AS n FROM events WHERE {where}"
        source, other = (f"({self.relation(level)})" for level in (depth - 1, self.rng.randrange(depth)))
        test = self.pick("n > 1", "n IS NULL", "k IS NOT NULL", "k < 'b'", "n <= 2 OR k = 'success'", "coalesce(n, 0) = 0", "u < 'e1'")
        order = f"ORDER BY {self.pick('n', 'k', '0 - n')} {self.order()}, u {self.order()}"
        limit = f"LIMIT {self.pick('1', '3', '20')}{self.pick('', '', ' OFFSET 2')}"
        total = self.pick("count(*)", "count(n)", "count(DISTINCT n)", "count(DISTINCT u)", "sum(n)", "min(n)", "max(n)")
        total += self.pick("", "", f" FILTER (WHERE {test})")
        frame = self.pick("", "ROWS 2 PRECEDING", "ROWS BETWEEN 1 FOLLOWING AND 3 FOLLOWING", "ROWS BETWEEN 1 PRECEDING AND UNBOUNDED FOLLOWING")
        window = self.pick("row_number()", "rank()", "ntile(3)", "lag(n)", "lead(n, 2)", "first_value(n)", "last_value(n)", "sum(n)", "min(n)", "count(*)")
        span = self.pick("5 PRECEDING AND 1 PRECEDING", "1 FOLLOWING AND 20 FOLLOWING", "1 PRECEDING AND CURRENT ROW")
        partition, key = self.pick("", "PARTITION BY k"), "coalesce(k, '-')"
        join = self.pick("", "LEFT", "RIGHT", "FULL")
        match = self.pick("a.u = b.u", "a.u = b.u AND a.n < b.n", "a.u = b.u AND b.k IS NOT NULL", "a.u = b.u AND a.n > 1", "a.u = b.u AND a.k = b.k")
        no = self.pick("", "NOT")
        return self.pick(
            f"SELECT u, k, n FROM {source} t WHERE {test}",
            f"SELECT u, upper(k) AS k, 0 - n AS n FROM {source} t",
            f"SELECT u, k, n FROM {source} t {order} {limit}",
            f"SELECT u, k, n FROM {source} t ORDER BY u {self.order()} {limit}",
            f"SELECT {key} AS u, k, {total} AS n FROM {source} t GROUP BY k {self.pick('', 'HAVING count(*) > 2')}",
            f"SELECT {key} || grouping(k) AS u, k, {total} AS n FROM {source} t GROUP BY ROLLUP (k)",
            f"SELECT 'all' AS u, {self.pick('min', 'max')}(k) AS k, {total} AS n FROM {source} t",
            f"SELECT u, u AS k, {self.pick('count(*) OVER ()', 'length(u)')} AS n FROM (SELECT DISTINCT {key} AS u FROM {source} t) d",
            f"SELECT DISTINCT ON (k) u, k, n FROM {source} t ORDER BY k {self.order()}, u {self.order()}",
            f"SELECT u, k, {window} OVER ({partition} {order} {frame}) AS n FROM {source} t",
            f"SELECT u, k, {self.pick('sum(n)', 'count(*)', 'max(n)')} OVER ({partition}) AS n FROM {source} t",
            f"SELECT u, k, {total} OVER ({partition} ORDER BY n {self.order()} RANGE BETWEEN {span}) AS n FROM {source} t",
            f"SELECT u, k, n FROM {source} t QUALIFY row_number() OVER ({partition} {order}) <= 2",
            f"SELECT 'a' || u AS u, k, n FROM {source} t UNION {self.pick('', 'ALL')} SELECT u || 'b' || u, k, n FROM {other} t",
            f"SELECT concat(a.u, '/', b.u) AS u, {self.pick('a', 'b')}.k, {self.pick('a.n', 'b.n', 'coalesce(b.n, a.n)')} AS n"
            f" FROM {source} a {join} JOIN {other} b ON {match}",
            f"SELECT u, {self.pick('a', 'b')}.k, a.n FROM {source} a {join} JOIN {other} b USING (u)",
            f"SELECT * FROM (SELECT u, k FROM {source} t) {self.pick('a', 'z')} {join} JOIN (SELECT u, n FROM {other} t) b USING (u)",
            f"SELECT u, k, n FROM {source} a WHERE {no} EXISTS (SELECT 1 FROM {other} b WHERE {match})",
            f"SELECT u, k, n FROM {source} a WHERE u IN (SELECT u FROM {other} b {join} JOIN ({self.relation(0)}) c USING (u) WHERE length(u) > b.n)",
            f"SELECT u, k, n FROM {source} a WHERE k {no} IN (SELECT k FROM {other} b)",
            f"SELECT u, k, n FROM {source} a WHERE {no} EXISTS (SELECT 1 FROM {other} b WHERE a.k = upper(b.k) AND a.u < b.u)",
            f"SELECT a.u, b.k, {self.pick('a', 'b', 'c')}.n FROM {source} a {self.pick('', 'LEFT')} JOIN {other} b ON a.u = b.u"
            f" JOIN ({self.relation(0)}) c ON a.u = c.u WHERE {self.pick('true', 'coalesce(b.n, a.n) > 1', 'a.n < b.n OR b.k IS NULL')}",
            f"SELECT u, k, (SELECT {self.pick('count(*)', 'max(b.n)')} FROM {other} b WHERE b.k = a.k) AS n FROM {source} a",
        )

    def statement(self) -> str:
        rows, other = (f"FROM events WHERE {self.condition(depth)}" for depth in (2, 1))
        a, b = self.rng.sample(list(VALUES), 2)
        order = f"{self.pick('ASC', 'DESC')} NULLS {self.pick('FIRST', 'LAST')}"
        extreme = self.pick("min", "max")
        window = self.pick("rank()", "count(*)", f"sum({self.number()})", f"max({self.value()})")
        join, equals = self.pick("", "LEFT", "FULL"), self.pick("=", "IS NOT DISTINCT FROM")
        return self.pick(
            f"SELECT id {rows}",
            f"SELECT id, {self.formula(self.pick('number', 'text', 'truth'), 3)} AS x FROM events WHERE {self.formula('truth', 3)}",
            f"SELECT id, {self.condition()} AS x, {self.value()} AS y FROM events",
            f"SELECT {extreme}({self.value()}) AS x, max({self.number()}) + 0 AS y {self.pick(other, 'FROM events')}",
            f"SELECT {self.value()} AS k, {self.aggregate()} AS x, {self.aggregate()} AS y {other} GROUP BY 1",
            f"SELECT {self.value()} AS k, count(DISTINCT {self.value()}) AS n {other} GROUP BY 1",
            f"SELECT {a}, count(*) AS n FROM events GROUP BY {a} HAVING {a} <> {self.literal(a)}",
            f"SELECT DISTINCT {a}, {b} {rows}",
            f"SELECT id {other} ORDER BY {self.value()} {order}, id LIMIT 7",
            f"SELECT {self.pick('', 'DISTINCT ')}{a} {other} ORDER BY 1 {order} LIMIT 3",
            f"SELECT x FROM (SELECT {a}, {extreme}({self.number()}) AS x {other} GROUP BY 1 ORDER BY 2 {order} LIMIT 3) t",
            f"SELECT id, {window} OVER (PARTITION BY {a} ORDER BY {b} {order}) AS x {other}",
            f"SELECT {a}, {b} {rows} {self.pick('INTERSECT', 'EXCEPT', 'UNION')} {self.pick('', 'ALL')} SELECT {a}, {b} {other}",
            f"WITH l AS (SELECT id, {a} {rows}), r AS (SELECT id, {a} {other})"
            f" SELECT count(l.id) AS x, count(r.id) AS y FROM l {join} JOIN r ON l.{a} {equals} r.{a}",
            self.subquery(),
            self.subquery(),
            self.subquery(),
            *(f"SELECT {self.pick('*', '*', 'n', 'count(*) AS n')} FROM ({self.relation(depth)}) t" for depth in (1, 2, 2, 3, 3)),
        )

    def fast_path(self) -> str:
        """A statement in one of the shapes of docs/internals/optimizations.md."""
        actor, part = self.literal("actor_id"), self.pick("sign", "UP ", "a", "/A", "")
        where = self.pick(self.condition(1), f"actor_id = {actor}", f"{self.pick(*TEXTS)} ILIKE '%{part}%'", "id IN ('e003', 'e159')")
        order, extreme = self.rng.choice([("DESC", "max"), ("ASC", "min")])
        return self.pick(
            f"SELECT id, {self.value()} AS x FROM events WHERE {where} ORDER BY timestamp {order}, id LIMIT {self.pick('1', '50')}",
            f"SELECT actor_id, {extreme}(timestamp) AS t FROM events WHERE {where} GROUP BY 1 ORDER BY 2 {order}, 1 NULLS LAST LIMIT 3",
            f"SELECT {self.time()} AS k, count(*) AS n FROM events WHERE {self.pick('true', where)} GROUP BY 1",
            f"SELECT count({self.pick('*', 'DISTINCT ' + self.text())}) AS n FROM events WHERE {self.pick('true', where)}",
        )

    def rows(self) -> str:
        """The events, or some of them in an order that the optimizer may rely on."""
        order = f"ORDER BY {self.pick('', '', f'timestamp {self.order()}, ', f'bot_score {self.order()}, ')}id {self.order()}"
        part = self.pick("LIMIT 200", "LIMIT 90", "LIMIT 60 OFFSET 30", "OFFSET 100")
        columns = ", ".join(["id", "timestamp", "properties", *VALUES])
        return self.pick("events", "events", f"(SELECT {columns} FROM events {order} {part}) e")

    def ordered_aggregate(self, keys: str, is_first: bool) -> str:
        order, text = f"ORDER BY {keys}id {self.order()}", self.pick("id", *TEXTS)
        only = self.pick("", f" FILTER (WHERE {self.condition(0)})", " FILTER (WHERE bot_verified)")
        # Subscripts of two aggregates with different orders are refused.
        element = f"(array_agg({self.number()} {order}){only})[{self.pick('1', '2', '-1')}]"
        return self.pick(
            element if is_first else f"count(*){only}",
            f"{self.pick('first_value', 'last_value')}({self.pick('id', *VALUES)} {order}){only}",
            f"first_value({text} {order}){only}",
            f"array_to_string(array_agg(id {order}){only}, '>')",
            f"string_agg({text}, '>' {order}){only}",
            f"string_agg(DISTINCT {text}, '>' ORDER BY {text} {self.order()}){only}",
            f"{self.pick('avg', 'count', 'sum', 'min')}({self.number()} {order}){only}",
        )

    def ordered_aggregates(self) -> str:
        keys = ["", "", f"timestamp {self.order()}, ", f"{self.pick(*VALUES)} {self.order()}, "]
        calls = ", ".join(f"{self.ordered_aggregate(self.rng.choice(keys), n == 0)} AS x{n}" for n in range(self.rng.randint(1, 3)))
        key = self.pick(*TEXTS)
        return self.pick(f"SELECT {calls} FROM {self.rows()}", *[f"SELECT {key}, {calls} FROM {self.rows()} GROUP BY 1"] * 3)

    def framed_window(self) -> str:
        value, nulls = self.pick(*INTEGERS, "duration_ms", "outcome"), self.pick("", " IGNORE NULLS", " IGNORE NULLS")
        start, end = self.pick("UNBOUNDED PRECEDING", "2 PRECEDING", "CURRENT ROW"), self.pick("CURRENT ROW", "1 FOLLOWING", "3 FOLLOWING")
        frame = self.pick("", f"ROWS BETWEEN {start} AND {end}", f"ROWS BETWEEN {start} AND {end}")
        call = self.pick(
            *[f"{self.pick('lead', 'lag')}({value}, {self.pick('1', '2', '3', '-1', '-2')}{nulls})"] * 2,
            f"{self.pick('first_value', 'last_value')}({value}{nulls})",
            f"nth_value({value}, 2{nulls})",
            f"{self.pick('min', 'max', 'count')}({value}){self.pick('', ' FILTER (WHERE bot_verified)')}",
        )
        return f"{call} OVER ({self.pick('', '', 'PARTITION BY outcome', 'w')} ORDER BY id {self.pick('ASC', 'ASC', 'DESC')} {frame})"

    def windows(self) -> str:
        calls = ", ".join(f"{self.framed_window()} AS x{n}" for n in range(self.rng.randint(1, 2)))
        limit, key = self.pick("", "ORDER BY id LIMIT 3", "ORDER BY id DESC LIMIT 5 OFFSET 2"), self.pick(*TEXTS)
        return self.pick(
            *[f"SELECT id, {calls} FROM {self.rows()} WINDOW w AS (PARTITION BY {key}) {limit}"] * 5,
            f"SELECT DISTINCT {key}, count(*) OVER (PARTITION BY {key}) AS n FROM {self.rows()} LIMIT 100",
        )

    def correlated(self) -> str:
        key, no = self.pick(*TEXTS, "id", "bot_score"), self.pick("", "NOT ")
        rows = f"FROM events i WHERE i.{key} = o.{key} AND ({self.pick('true', self.condition(0))})"
        total = self.pick("count(*)", "count(DISTINCT outcome)", "max(bot_score)", "coalesce(sum(bot_score), 0)", "count(*) FILTER (WHERE bot_verified)")
        test = f"{total} {self.pick('<', '>', '=')} {self.pick('0', '1', '5', '20', 'o.bot_score')}"
        having = self.pick("", f"HAVING {test}", f"HAVING {test}", f"HAVING {test} OR min(http_status) IS NULL")
        exists = self.pick(
            f"SELECT count(*) {rows} {having}",
            f"SELECT 1 {rows} GROUP BY i.event_name HAVING count(*) > 2",
            f"SELECT 1 {rows} GROUP BY ROLLUP (i.http_status)",
            f"SELECT {self.pick('1', 'DISTINCT http_status')} {rows} {self.pick('', 'LIMIT 1')} OFFSET {self.pick('1', '3', '20')}",
            f"SELECT 1 {rows} QUALIFY row_number() OVER (ORDER BY id) = 3",
        )
        return self.pick(
            *[f"SELECT id FROM events o WHERE {no}EXISTS ({exists}){self.pick('', ' OR bot_verified')}"] * 2,
            f"SELECT id FROM events o WHERE bot_score {self.pick(f'{no}IN', '> ANY', '>= ALL')} (SELECT {total} {rows} {having})",
            f"SELECT id, (SELECT {total} {rows} {having}) AS x FROM events o",
        )

    def cast_time(self) -> str:
        compare, rows = self.pick("=", "<>", "<", "<=", ">", ">="), self.rows()
        cast, constant = self.rng.choice(
            [
                ("timestamp::TIMESTAMP::TIME", f"TIME '{self.pick('12:00:00', '23:59:59.5', '13:00:00')}'"),
                ("timestamp::DATE", f"DATE '{self.pick(*TIMES[1:])[:10]}'"),
                ("timestamp::TIMESTAMP(0)", f"TIMESTAMP '{self.pick(*TIMES[1:])[:19]}'"),
            ]
        )
        ranked = self.pick(rows, f"(SELECT timestamp, rank() OVER (ORDER BY timestamp) AS r FROM {rows}) w WHERE r > 0")
        return self.pick(
            f"SELECT id FROM {rows} WHERE {cast} {compare} {constant}",
            f"SELECT x {compare} {constant} AS y FROM (SELECT {cast} AS x FROM {ranked} ORDER BY 1 {self.order()} LIMIT 70) t",
        )

    def same_names(self) -> str:
        """A statement that names `events` several times without an alias."""
        column, no = self.pick(*INTEGERS, *TEXTS, "duration_ms", "id"), self.pick("", "NOT ")
        value = self.pick(column, column, f"coalesce({column}, {self.literal(column) if column in VALUES else 'id'})")
        compare = self.pick("= ANY", "<> ALL", "IN", "NOT IN", f"{self.pick('=', '<>', '<', '<=', '>', '>=')} {self.pick('ANY', 'ALL')}")
        rows = f"FROM events WHERE ({self.condition(1)}){self.pick('', f' AND {column} IS NOT NULL')}"
        test = f"{no}({value} {compare} (SELECT {column} {rows}{self.pick('', '', ' ORDER BY id LIMIT 5')}))"
        return self.pick(
            *[f"SELECT id FROM events WHERE {test}{self.pick('', f' OR {self.test(self.pick(*VALUES))}')}"] * 3,
            f"SELECT id FROM events WHERE id IN (SELECT id FROM events WHERE {test})",
            f"SELECT x FROM (SELECT {value} AS x FROM events) WHERE x {compare} (SELECT {column} AS x {rows})",
            f"SELECT {column}, count(*) AS n FROM events GROUP BY 1 HAVING count(*) {compare} (SELECT count(*) {rows} GROUP BY {column})",
            f"SELECT id FROM events WHERE {value} >= (SELECT max({column}) {rows}) OR {no}EXISTS (SELECT 1 {rows})",
        )

    def guarded(self) -> str:
        """An aggregate whose argument fails for the rows that its filter leaves out."""
        total = f"{self.pick('sum', 'max', 'count', 'avg')}({self.pick('', 'DISTINCT ')}100 % bot_score) FILTER (WHERE bot_score > 0 AND ({self.condition(0)}))"
        return self.pick(
            f"SELECT {self.pick(*TEXTS)} AS k, {total} AS x, {self.aggregate()} AS y FROM events GROUP BY 1",
            f"SELECT id, {total.replace('(DISTINCT ', '(')} OVER (PARTITION BY outcome) AS x FROM events",
        )

    def padded(self) -> str:
        """A column that is constant until an outer join or a total adds NULL to it."""
        key = self.pick(*TEXTS, *INTEGERS)
        constant, join = f"{key} = {self.literal(key)}", self.pick("LEFT", "LEFT", "FULL")
        source = self.pick(
            f"SELECT a.id AS u, b.{key} AS k FROM events a {join} JOIN events b ON a.id = b.id AND b.{constant}",
            f"SELECT a.id AS u, k FROM (SELECT id, {key} AS k FROM events WHERE {constant}) b RIGHT JOIN events a ON a.id = b.id",
            f"SELECT a.id AS u, k FROM events a {join} JOIN (SELECT id, 1 AS k FROM events WHERE {self.condition(0)}) b ON a.id = b.id",
            f"SELECT id AS u, {key} AS k FROM events WHERE {constant} GROUP BY {self.pick('ROLLUP', 'CUBE')} ({key}, id)",
        )
        return self.pick(
            f"SELECT u, k FROM ({source}) t ORDER BY k {self.order()}, u {self.order()} LIMIT 5",
            f"SELECT u, count(*) OVER (PARTITION BY k) AS n FROM ({source}) t",
            f"SELECT k, count(*) AS n FROM ({source}) t GROUP BY k",
        )

    def fragile(self) -> str:
        """A statement in one of the shapes that query engines are known to get wrong."""
        return self.one_of(self.ordered_aggregates, self.windows, self.correlated, self.cast_time)


def for_duckdb(sql: str) -> str:
    sql = sql.replace("timestamp::TIMESTAMP(0)", "date_trunc('second', timestamp)")
    return re.sub(r"\b(first|last)_value(\(\w+ ORDER BY)", r"\1\2", sql)


def post(url: str, body: Any) -> bytes:
    request = urllib.request.Request(url, json.dumps(body).encode(), {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=60) as response:
        return response.read()


def rows_of(table: pa.Table) -> list[Row]:
    def values(column: pa.ChunkedArray) -> list[Any]:
        if pa.types.is_timestamp(column.type):
            return column.cast(pa.timestamp("us")).cast(pa.int64()).to_pylist()
        return [v if v is None or isinstance(v, (str, bool)) else float(f"{v:.13g}") + 0.0 for v in column.to_pylist()]

    return sorted(zip(*map(values, table.columns)), key=repr)


def query(url: str, sql: str) -> list[Row]:
    try:
        return rows_of(pa.ipc.open_stream(post(f"{url}/v1/sql", {"sql": sql, "format": "arrow"})).read_all())
    except urllib.error.HTTPError as error:
        return [("failed", error.read().decode())]
    except ConnectionError as error:
        return [("failed", str(error))]


def load(url: str, tier: str, events: list[dict[str, Any]], known: int = 0) -> None:
    post(f"{url}/v1/native", [{name: value for name, value in event.items() if value is not None} for event in events[known:]])
    deadline = time.monotonic() + 60
    while (found := query(url, "SELECT _tier, count(*) FROM events GROUP BY 1")) != [(tier, len(events))]:
        assert time.monotonic() < deadline, found
        time.sleep(0.2)


def reference(events: list[dict[str, Any]]) -> Any:
    import duckdb  # Other scripts use the grammar without it.

    duck = duckdb.connect(config={"threads": 1})
    duck.execute(MACROS)
    duck.register("sent", pa.Table.from_pylist([e | {"properties": json.dumps(e["properties"])} for e in events]))
    duck.execute("CREATE TABLE events AS SELECT * REPLACE (timestamp::TIMESTAMPTZ AS timestamp) FROM sent")
    duck.execute("PRAGMA disable_optimizer")
    return duck


def compare(urls: list[tuple[str, str]], events: list[dict[str, Any]], statements: list[str]) -> bool:
    duck, different, with_rows = reference(events), 0, 0
    for sql in statements:
        expected = rows_of(duck.execute(for_duckdb(sql)).to_arrow_table())
        with_rows += bool(expected)
        for name, url in urls:
            if (rows := query(url, sql)) != expected:
                different += 1
                print(f"{name}: {sql}\n  {len(rows)} rows, expected {len(expected)}")
                print(f"  extra {[r for r in rows if r not in expected][:3]}, missing {[r for r in expected if r not in rows][:3]}")
                break
    print(f"{different} of {len(statements)} statements differ; {with_rows} have rows")
    return different == 0 and with_rows >= len(statements) / 2


def main(hot: str, lake: str, seed: int, count: int) -> int:
    events, tiers = make_events(random.Random(0)), [("hot", hot), ("lake", lake)]
    for tier, url in tiers:
        load(url, tier, events)
    grammar = Grammar(random.Random(seed))
    shares = [(grammar.statement, count * 3 // 5), (grammar.fragile, count // 3), (grammar.fast_path, count // 5)]
    shares += [(grammar.same_names, count // 8), (grammar.guarded, count // 30), (grammar.padded, count // 15)]
    statements = [rule() for rule, share in shares for _ in range(share)]
    print(f"seed {seed}")
    agrees = compare(tiers, events, statements)
    # The aggregates now have cached states, which late events must not make wrong.
    late = [event | {"id": f"late-{event['id']}"} for event in make_events(random.Random(1))[35:45]]
    load(lake, "lake", events + late, len(events))
    aggregates = [sql for sql in statements if "GROUP BY" in sql or "count(" in sql]
    return int(not (compare([("late", lake), ("cached", lake)], events + late, aggregates) and agrees))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])))
