"""Compares random expressions between a node and a real PostgreSQL. Each must have the same type and text, or be refused.

Usage: compare_postgres.py NODE_URL HTTP_URL POSTGRES_URL SEED COUNT. The node is empty and has no keys.
Prints how many were equal, failed in both, or were refused by the node alone. Fails after listing those that differ.
"""

import collections
import json
import math
import random
import re
import sys
import urllib.request
from decimal import Decimal

import psycopg

COLUMNS = {
    "bot_score": ("int8", [0, 1, -7, 200, 86400, 3000000000, None]),
    "duration_ms": ("float8", [0.0, 0.5, 1.5, 2.5, -19.99, 1234567.89, 1e-7, None]),
    "outcome_reason": ("text", ["", "a", "Ab c", "a,b,,c", " über ß ", "12", "a_b%", "x\ny", None]),
    "timestamp": ("timestamptz", ["2024-03-31T00:30:00Z", "2024-10-27T01:30:00.25Z", "2024-01-31T23:59:59.999999Z", "1999-12-31T12:05:00Z"]),
    "properties": ("json", [{"n": 0.5, "a": "x"}, {"n": 10, "a": {"b": [1, "2", None]}}, {"a.b": "dot", "t": True}, {"a": {"b": "in"}, "n": "7"}, None]),
}
# The node has no type varchar.
AS_TEXT = {1043: 25, 1015: 1009}
# A JSON column without a cast, which PostgreSQL gets as jsonb.
OWN_COLUMN = "events.properties"
ZONES = ["UTC", "UTC", "Europe/Berlin", "America/New_York", "Asia/Kolkata"]
UNITS = "microseconds milliseconds second minute hour day week month quarter year decade century millennium"

# The forms of each type, apart by `;`. A type in braces is any expression of it. Those before `==` have no parts.
FORMS = {
    "int4": """0; 1; 2; 3; 7; 10; -1; -5; 100; 2147483647; 2::int2; NULL::int == {int4} + {int4}; {int4} - {int4}; {int4} * {int4}; {int4} / {int4};
        {int4} % {int4}; - {int4}; abs({int4}); {int4} & {int4}; {int4} | {int4}; {int4} # {int4}; ~ {int4}; {int4} << {small}; {int4} >> {small};
        ({number})::int; ({number})::smallint; ({bool})::int; ({numeral})::int; length({text}); octet_length({text}); ascii({text});
        position({text} IN {text}); strpos({text}, {text}); {date} - {date}; mod({int4}, {int4}); gcd({int4}, {int4}); lcm({small}, {small}); scale({numeric});
        cardinality({ints}); array_length({ints}, {small}); ({ints})[{small}]; array_position({ints}, {small}); jsonb_array_length({jsonb});
        regexp_count({text}, {regex}); ({jsonb})::int; (SELECT {int4}); {small} + {small} * {small} - {small} / {small}""",
    "int8": """bot_score; bot_score; 5000000000; 4::bigint; 9223372036854775807 == {int8} + {int4}; {int4} - {int8}; {int8} * {int8}; {int8} / {int4};
        {int8} % {int4}; - {int8}; abs({int8}); {int8} & {int4}; {int8} << {small}; ({number})::bigint; ({numeral})::int8""",
    "numeric": """1.5; 2.5; 0.1; -0.5; 19.99; 100.0; 1.50; 0.0; 1e3; 1.25e-3; 1234567.89; 99999999999999999999 == {numeric} + {exact}; {exact} - {numeric};
        {numeric} * {exact}; {numeric} / {exact}; {exact} / {numeric}; {numeric} % {exact}; - {numeric}; {numeric} ^ {small}; power({exact}, {numeric});
        abs({numeric}); sign({numeric}); round({numeric}); round({exact}, {small}); trunc({numeric}, {small}); floor({numeric}); ceil({numeric});
        sqrt({numeric}); ln({numeric}); exp({numeric}); log({numeric}); log({exact}, {exact}); div({exact}, {exact}); factorial({small}); ({number})::numeric;
        ({number})::numeric(10, 2); ({numeral})::numeric; extract({field} FROM {moment}); extract({field} FROM {interval}); extract({field} FROM {time});
        floor(extract(epoch FROM {timestamptz}) / 300) * 300; ({jsonb})::numeric; (SELECT {numeric})""",
    "float8": """duration_ms; duration_ms; 0.1::float8; 2.5::float; 'NaN'::float8; '-Infinity'::float8; 1e300::float8; pi() == {float8} + {number};
        {number} - {float8}; {float8} * {number}; {float8} / {number}; {number} / {float8}; - {float8}; {int4} ^ {small}; {float8} ^ {number};
        power({int8}, {small}); abs({float8}); sign({float8}); round({float8}); round({int4}); trunc({float8}); floor({float8}); ceil({int8}); sqrt({float8});
        sqrt({int4}); ln({float8}); log({float8}); exp({float8}); sin({number}); cos({number}); tan({number}); asin({number}); atan({number});
        cot({number}); tanh({number}); atan2({number}, {number}); degrees({number}); radians({number}); ({number})::float; ({number})::double precision;
        ({numeral})::float8; date_part('{field}', {moment}); date_part('{field}', {interval}); {float4} * {exact}; -2 ^ 2 * {small}""",
    "float4": "0.1::real; 1234567.89::float4; 3::float(10) == ({number})::real; {float4} + {float4}; {float4} * {float4}; {float4} / {float4}; - {float4}",
    "text": r"""outcome_reason; outcome_reason; 'a'::text; ''::text; 'Hello, wörld'::text; 'b'::varchar; NULL::text == {text} || {text}; {text} || {plain};
        ({any})::text; ({any})::text; ({text})::varchar(2); upper({text}); lower({text}); initcap({text}); reverse({text}); md5({text}); trim({text});
        trim(LEADING 'a ' FROM {text}); rtrim({text}, {text}); left({text}, {small}); right({text}, {small}); repeat({text}, {small}); lpad({text}, {small});
        rpad({text}, {small}, {text}); replace({text}, {text}, {text}); translate({text}, {text}, {text}); split_part({text}, {word}, {small});
        substr({text}, {small}); substring({text} FROM {small} FOR {small}); substring({text} FOR {small}); substring({text} FROM {regex});
        overlay({text} PLACING {text} FROM {small}); overlay({text} PLACING {word} FROM {small} FOR {small}); chr({int4}); to_hex({int8}); to_hex({small});
        concat({any}, {any}); concat_ws({text}, {any}, {any}); regexp_replace({text}, {regex}, '<\1\&>'); regexp_replace({text}, {regex}, {word}, 'gi');
        to_char({moment}, {format}); ({jsonb}) ->> {key}; ({json}) ->> {key}; {jsonb} #>> {path}; properties ->> {step}; properties #>> {path};
        {chain} ->> {step}; {chain} ->> {step}; {chain} #>> {path}; {word} || ({chain} ->> {step}); jsonb_typeof({jsonb});
        array_to_string({texts}, ','); array_to_string({ints}, '-', '*'); ({texts})[{small}]; encode(decode(md5({text}), 'hex'), 'base64')""",
    "bool": """true; false; NULL::bool; 'yes'::bool == {number} {compare} {number}; {text} {compare} {text}; {moment} {compare} {moment};
        {interval} {compare} {interval}; {jsonb} {compare} {jsonb}; {time} {compare} {time}; {ints} = {ints}; ({bool}) {compare} ({bool}); {bool} AND {bool};
        {bool} OR {bool}; NOT {bool}; {any} IS NULL; {bool} IS NOT TRUE; {number} BETWEEN {number} AND {number}; {moment} NOT BETWEEN {moment} AND {moment};
        {number} IN ({exact}, {exact}); {text} NOT IN ({text}, {word}); {number} IS DISTINCT FROM {number}; {int4} = ANY({ints}); {int8} <> ALL({ints});
        {int4} > ANY(ARRAY[{int4}, {small}]); {int4} {compare} {quantifier}({ints});
        {text} = ANY({texts}); {text} LIKE {like}; {text} NOT ILIKE {like}; {text} ~ {regex}; {text} !~* {regex};
        {text} SIMILAR TO '(a|b)%'; starts_with({text}, {text}); regexp_like({text}, {regex}); {jsonb} @> {jsonb}; {jsonb} <@ {jsonb}; {jsonb} ? {word};
        {jsonb} ?| ARRAY['a', 'n']; {jsonb} ?& {texts}; {ints} @> ARRAY[1]; {ints} && '{{2,7}}'; ({int4})::bool; {number} {compare} {numeral};
        {timestamptz} {compare} {written}; {number} {compare} $1; extract(epoch FROM timestamp) {compare} 1711845000; properties::jsonb ->> 'a.b' = 'in';
        {chain} ->> {step} = 'x'; {chain} -> {step} IS NULL""",
    "date": """DATE '2024-02-29'; '1999-12-31'::date; make_date(2024, 3, 31) == ({moment})::date; {date} + {small}; {date} - {int4}; ({written})::date;
        make_date({int4}, {small}, {small}); to_date('2024-06-01', 'YYYY-MM-DD')""",
    "timestamp": """TIMESTAMP '2024-03-31 02:30'; '2024-10-27 02:30:00.5'::timestamp; '0001-01-01'::timestamp == ({moment})::timestamp; ({written})::timestamp;
        ({timestamptz}) AT TIME ZONE {zone}; {timestamp} + {interval}; {date} - {interval}; {date} + {time}; date_trunc('{unit}', {timestamp});
        ({timestamp})::timestamp(0); date_bin({stride}, {timestamp}, TIMESTAMP '2001-01-01 00:07')""",
    "timestamptz": """timestamp; timestamp; TIMESTAMPTZ '2024-06-01 12:00+02'; to_timestamp(1700000000.5) == ({moment})::timestamptz; ({written})::timestamptz;
        ({timestamp}) AT TIME ZONE {zone}; {timestamptz} + {interval}; {timestamptz} - {interval}; {interval} + {timestamptz}; date_trunc('{unit}', {timestamptz});
        date_trunc('{unit}', {date}); date_trunc('{unit}', {timestamptz}, {zone}); to_timestamp({number}); date_bin({stride}, {timestamptz}, '2001-01-01');
        {timestamptz} + '1 day'; ({timestamptz})::timestamptz(3)""",
    "time": "TIME '12:05:00.25'; '00:00'::time; make_time(23, 59, 1.5) == ({timestamptz})::time; {time} + {interval}; {time} - {interval}; ({interval})::time",
    "interval": """interval '1 day'; interval '24 hours'; interval '1 month'; interval '125 minutes'; interval '1.5 years'; interval '-1 day 02:00:00';
        interval '1 mon 2 days ago'; interval '0.25 weeks 1 s'; interval '90' minute; 'P1DT2H'::interval; '5m'::interval; '1.5'::interval == {moment} - {timestamp};
        {timestamptz} - {timestamptz}; {time} - {time}; {interval} + {interval}; {interval} - {interval}; - {interval}; {number} * {interval};
        {interval} / {number}; date_trunc('{unit}', {interval}); ({small} || ' days')::interval; (({interval})::text)::interval""",
    "json": """properties::json; '{{"a": [1.0,  {{"b": 2e1}}], "a.b": null, "n": "\\u00fc"}}'::json == ({json}) -> {key}; {json} #> {path}; ({jsonb})::json""",
    "jsonb": """properties::jsonb; properties::jsonb; '{{"a": "x"}}'::jsonb; '[1, "a", [2.50]]'::jsonb; '1.0'::jsonb; '1'::jsonb; '"a"'::jsonb; '[]'::jsonb; '{{}}'::jsonb
        == ({jsonb}) -> {key}; {jsonb} #> {path}; ({json})::jsonb; ({text})::jsonb""",
    "ints": """ARRAY[1, 2, 7]; '{{1,NULL}}'::int[]; '{{}}'::int[]; NULL::int[] == ARRAY[{int4}, {int4}]; {ints} || {ints}; array_append({ints}, {int4});
        array_prepend({int4}, {ints}); array_remove({ints}, {small}); array_replace({ints}, {small}, {int4}); ({ints})[1:2]; array_positions({ints}, 1)""",
    "texts": """ARRAY['a', 'b c', NULL] == ARRAY[{text}, {word}]; string_to_array({text}, {word}); regexp_match({text}, {regex}); ({ints})::text[];
        ARRAY[{numeric}, {int4}]::text[]""",
}
# The forms of all types that have an order.
CHOICES = """coalesce({T}, {T}); nullif({T}, {T}); greatest({T}, {T}); least({T}, {T}, {T}); CASE WHEN {bool} THEN {T} ELSE {T} END;
    CASE {number} WHEN {small} THEN {T} END"""
MIXED = {"numeric": "coalesce({int8}, {numeric}); greatest({int4}, {numeric})", "float8": "CASE WHEN {bool} THEN {exact} ELSE {float8} END"}
MIXED["timestamptz"] = "CASE WHEN {bool} THEN {date} ELSE {timestamptz} END; least({timestamp}, {timestamptz})"
UNIONS = {
    "exact": "int4 int8 numeric",
    "number": "int4 int8 numeric float8 float8 float4",
    "moment": "date timestamp timestamptz timestamptz",
    "plain": "int4 numeric float8 bool date timestamptz interval",
    "ordered": "int4 int8 numeric float8 text date timestamptz interval",
    "any": " ".join(FORMS),
}
WORDS = {
    "small": "0; 1; 1; 2; 2; 3; (-1); (-2); 10; 33",
    "numeral": "'12'; ' -3 '; '1.50'; '1e2'; 'x'; '+7'; ''",
    "word": "'a'; ','; ''; 'b'; 'n'; 'ö'",
    "key": "'a'; 'n'; 'b'; 'a.b'; '0'; 0; 1; (-1)",
    # On one of our columns, a key with a dot is also a path, and a quoted number also a position.
    "step": "'a'; 'a'; 'b'; 'b'; 'n'; 0; 0; 1; -1; (1); 2 - 1; 'a'::text; lower('B'); ('{\"k\": \"a\"}'::json ->> 'k')",
    "document": f"""{OWN_COLUMN}; {OWN_COLUMN}; properties::json; properties::jsonb; '[{{"a": [{{"b": "x"}}, 2], "b": [1]}}, ["x"]]'::jsonb""",
    "path": "'{a,b}'; '{a,b,-1}'; '{n}'; '{}'; ARRAY['a', '1', 'b']",
    "like": r"'a%'; '_b%'; '%\_%'; '%'; 'ÜBER%'; 'x_y'; '\a'; '% ß _'",
    "regex": r"'a'; '^(.)(.*)$'; '\d+'; '[[:alpha:]]+'; 'ab|a'; '(b*)'; '\w+?'; 'x.y'; '\yb'; '[^,]*'; '(o)|l+'; '^$'",
    "compare": "=; <>; <; <=; >; >=",
    "unit": "; ".join(UNITS.split()),
    "field": "; ".join([*UNITS.split(), "epoch", "epoch", "dow", "doy", "isodow", "isoyear", "timezone"]),
    "zone": "'UTC'; 'Europe/Berlin'; 'asia/tokyo'; '+05:30'; interval '-08:00'",
    "stride": "'15 minutes'; interval '1 day'; interval '7 days 1 second'",
    "written": "'2024-03-31'; '2024-03-31 02:30'; '2024-10-27T02:30:00+01:00'; '20240229 23:59:59.9999996'; '2024-06-01 12:00 Asia/Tokyo'; '0044-03-15 BC'",
    "format": """'YYYY-MM-DD HH24:MI:SS.US'; 'Dy, FMDD Mon YY'; 'IYYY-IW Q DDD'; 'HH12 am OF'; 'Month "at" W'""",
}
AGGREGATES = """sum({exact}); avg({exact}); sum({exact}) / 2; avg({exact}) * 100; sum({float8}); avg({float8}); min({ordered}); max({ordered});
    count({any}); count(DISTINCT {ordered}); sum(DISTINCT {int8}); sum({interval}); avg({interval}); bool_and({bool}); every({bool}); bit_or({int4});
    stddev({exact}); var_pop({exact}); variance(duration_ms); stddev_pop(duration_ms); corr(duration_ms, bot_score); covar_samp(duration_ms, {small});
    regr_slope(duration_ms, bot_score); string_agg({text}, ',' ORDER BY id); array_agg({ordered} ORDER BY id DESC); sum({int4}) FILTER (WHERE {bool});
    percentile_cont(0.29) WITHIN GROUP (ORDER BY {number}); percentile_cont(0.5) WITHIN GROUP (ORDER BY {interval} DESC);
    percentile_disc(0.{digit}) WITHIN GROUP (ORDER BY {ordered}); sum(CASE WHEN {bool} THEN 1 ELSE 0 END) / count(*); round(100.0 * count({any}) / count(*), 1)"""
WINDOWS = """row_number() OVER (ORDER BY {ordered} DESC, id) / 2; rank() OVER (ORDER BY {ordered} NULLS FIRST); ntile(3) OVER (ORDER BY id);
    sum({exact}) OVER (ORDER BY id ROWS 2 PRECEDING); avg({exact}) OVER (PARTITION BY {ordered}); lag({numeric}, 1, 0) OVER (ORDER BY id);
    max({ordered}) OVER (ORDER BY id ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING); cume_dist() OVER (ORDER BY {ordered});
    count(*) OVER (ORDER BY timestamp RANGE BETWEEN interval '300 days' PRECEDING AND CURRENT ROW)"""
WORDS["digit"] = "0; 1; 25; 5; 75; 99"
# Each has a weight, and says whether equal values may be written differently, because they depend on an order or on the C library.
STATEMENTS = [
    (70, False, "SELECT {any} FROM events ORDER BY id"),
    (3, False, "SELECT {chain} ->> {step}, {chain} FROM events ORDER BY id"),
    (1, True, "SELECT cbrt({number}) FROM events ORDER BY id"),
    (4, False, "SELECT id FROM events WHERE {bool} ORDER BY id"),
    (3, False, "SELECT id FROM events ORDER BY {ordered} {direction}, id"),
    (8, True, "SELECT {aggregate} FROM events"),
    (4, True, "SELECT event_name, {aggregate} FROM events GROUP BY 1 ORDER BY 1"),
    (3, True, "SELECT {ordered}, count(*) FROM events GROUP BY 1 ORDER BY 1 {direction}"),
    (1, True, "SELECT DISTINCT {ordered} FROM events ORDER BY 1 FETCH FIRST 3 ROWS ONLY"),
    (2, True, "SELECT x / 2 FROM (SELECT {exact} AS x FROM events UNION SELECT {exact} FROM events) AS both_ ORDER BY 1"),
    (1, False, "SELECT id FROM events WHERE {number} IN (SELECT {exact} FROM events) ORDER BY id"),
    (1, False, "SELECT id FROM events WHERE {number} {compare} {quantifier} (SELECT {exact} FROM events) ORDER BY id"),
    (4, True, "SELECT {window} FROM events ORDER BY id"),
]
WORDS["quantifier"] = "ANY; ALL"
WORDS["direction"] = "ASC; DESC; ASC NULLS FIRST; DESC NULLS LAST"


def split(forms):
    return [" ".join(form.split()) for form in forms.split(";")]


class Grammar:
    def __init__(self, seed):
        self.random, self.parts = random.Random(seed), []

    def fill(self, form, depth):
        filled = re.sub(r"(?<!\{)\{(\w+)\}", lambda found: self.of(found[1], depth), form)
        return filled.replace("{{", "{").replace("}}", "}")

    def of(self, kind, depth):
        choose = self.random.choice
        if kind in WORDS:
            return choose(split(WORDS[kind])).replace("{", "{{").replace("}", "}}")
        if kind in UNIONS:
            return self.of(choose(UNIONS[kind].split()), depth)
        if kind == "chain":
            links = (choose(["-> {step}", "-> {step}", "->{step}", "#> {path}"]) for _ in range(self.random.randint(1, 3)))
            return self.fill(" ".join(["{document}", *links]), 0).replace("{", "{{").replace("}", "}}")
        if kind in ("aggregate", "window"):
            form = choose(split(AGGREGATES if kind == "aggregate" else WINDOWS))
            return self.fill(form, min(depth, 1)).replace("{", "{{").replace("}", "}}")
        leaves, forms = map(split, FORMS[kind].split("=="))
        if kind in UNIONS["ordered"].split() and self.random.random() < 0.15:
            forms = split(CHOICES.replace("{T}", f"{{{kind}}}") + ("; " + MIXED[kind] if kind in MIXED else ""))
        sql = self.fill(choose(forms if depth > 0 and self.random.random() < 0.85 else leaves), depth - 1)
        self.parts.append(sql)
        # Without parentheses, the precedence of the operators decides.
        return (f"({sql})" if self.random.random() < 0.85 else f" {sql} ").replace("{", "{{").replace("}", "}}")

    def statements(self, count):
        """Each with whether it depends on an order."""
        for _, depends_on_order, form in self.random.choices(STATEMENTS, [weight for weight, *_ in STATEMENTS], k=count):
            self.parts.clear()
            yield self.fill(form, self.random.randint(1, 3)), depends_on_order


def result(connection, sql):
    """The types and the texts as they are sent, or the error."""
    parameters = [b"2"] * ("$1" in sql)
    rows = connection.pgconn.exec_params(sql.encode(), parameters)
    if rows.status != psycopg.pq.ExecStatus.TUPLES_OK:
        code = (rows.error_field(psycopg.pq.DiagnosticField.SQLSTATE) or b"XX").decode()
        return code + " " + rows.get_error_message().splitlines()[0]
    columns = range(rows.nfields)
    return [[AS_TEXT.get(rows.ftype(at), rows.ftype(at)) for at in columns], *([rows.get_value(row, at) for at in columns] for row in range(rows.ntuples))]


def are_alike(connection, ours, theirs):
    """Whether they are equal but for the order in which floats were added, or for which of equal values is shown."""

    def is_alike(kind, one, other):
        if one == other or None in (one, other):
            return one == other
        if kind in (700, 701):
            return math.isclose(float(one), float(other), rel_tol=1e-5 if kind == 700 else 1e-9, abs_tol=1e-9)
        if kind == 1186:
            return connection.execute("SELECT %s::interval = %s::interval", [one.decode(), other.decode()]).fetchone()[0]
        return kind == 1700 and abs(Decimal(one.decode()) - Decimal(other.decode())) <= abs(Decimal(other.decode())) * Decimal("1e-15")

    cells = (zip(ours[0], one, other, strict=True) for one, other in zip(ours[1:], theirs[1:], strict=True))
    return ours[0] == theirs[0] and len(ours) == len(theirs) and all(is_alike(*cell) for row in cells for cell in row)


def make_rows():
    return [{"id": f"e{at}", "event_name": "ab"[at % 2]} | {name: values[at % len(values)] for name, (_, values) in COLUMNS.items()} for at in range(9)]


def store(http, oracle):
    rows = make_rows()
    events = [{name: value for name, value in row.items() if value is not None} | {"event_type": "track"} for row in rows]
    request = urllib.request.Request(http + "/v1/native", json.dumps(events, separators=(",", ":")).encode(), {"Content-Type": "application/json"})
    urllib.request.urlopen(request, timeout=60).read()
    oracle.execute(f"CREATE TEMPORARY TABLE events (id text, event_name text, {', '.join(f'{name} {kind}' for name, (kind, _) in COLUMNS.items())})")
    for row in rows:
        row["properties"] = row["properties"] and json.dumps(row["properties"], separators=(",", ":"))
        oracle.execute(f"INSERT INTO events VALUES ({', '.join(['%s'] * len(row))})", list(row.values()))


def main(node_url, http, oracle_url, seed, count):
    with psycopg.connect(oracle_url, autocommit=True) as server:
        server.execute("DROP DATABASE IF EXISTS unicode")
        server.execute("CREATE DATABASE unicode TEMPLATE template0 LC_CTYPE 'C.UTF-8'")
    node, oracle = psycopg.connect(node_url, autocommit=True), psycopg.connect(oracle_url, dbname="unicode", autocommit=True)
    store(http, oracle)
    grammar, counts, refusals = Grammar(seed), collections.Counter(), collections.Counter()
    while counts.total() < int(count):
        zone = grammar.random.choice(ZONES)
        for server in (node, oracle):
            server.execute(f"SET TIME ZONE '{zone}'")
        for sql, depends_on_order in grammar.statements(min(100, int(count) - counts.total())):
            theirs = result(oracle, sql.replace(OWN_COLUMN, "properties::jsonb"))
            # It is none of PostgreSQL's expressions, so our own dialect applies.
            if isinstance(theirs, str) and theirs.startswith(("42", "0A")):
                continue
            ours = result(node, sql)
            if isinstance(ours, str):
                # The grammar has only functions that the node has, so it has given one other operands than PostgreSQL.
                is_misread = "no function" in ours and not isinstance(theirs, str)
                outcome = "different" if is_misread or ours.startswith(("XX", "57", "08")) else "failed" if isinstance(theirs, str) else "refused"
                refusals[re.sub(r"'[^']*'|\d+", "", ours)[:110]] += outcome == "refused"
            elif isinstance(theirs, str):
                # SQL does not say which parts are computed, if the result does not depend on them.
                has_failing_part = any(isinstance(result(node, f"SELECT {part} FROM events"), str) for part in grammar.parts)
                # PostgreSQL's mean of floats also adds their squares.
                outcome = "skipped" if has_failing_part or (theirs.endswith("overflow") and "avg(" in sql) else "different"
            else:
                outcome = "equal" if ours == theirs or (depends_on_order and are_alike(oracle, ours, theirs)) else "different"
            counts[outcome] += 1
            if outcome == "different":
                pairs = [(one, other) for one, other in zip(ours, theirs, strict=False) if one != other] if isinstance(ours, list) == isinstance(theirs, list) is True else []
                one, other = pairs[0] if pairs else (ours, theirs)
                print(f"{zone}: {sql}\n    node {str(one)[:200]}\n    real {str(other)[:200]}", file=sys.stderr)
    print(*(f"{count} {reason}" for reason, count in refusals.most_common(40) if count), sep="\n", file=sys.stderr)
    print(json.dumps(counts))
    sys.exit(counts["different"] > 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
