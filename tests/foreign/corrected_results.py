"""Recognises the differences that the table in docs/upgrades/corrected-results.md lists.

The table says what was corrected, and after which release. This file adds only how the test finds each row.
"""

import re
from dataclasses import dataclass
from pathlib import Path

PAGES = Path(__file__).resolve().parents[2] / "docs/upgrades"
VALUES = "(rows|null)"
# For the first cell of each row, pairs of patterns: for `RELEASE PROTOCOL TENANT: STATEMENT`, and for the start of a difference.
PATTERNS: dict[str, list[tuple[str, str]]] = {
    # 0866123
    "`ANY` and `ALL` with the same column on both sides": [(r"cases-same-names: .* (ANY|ALL) \(", "rows")],
    "a constant in an outer join, `ROLLUP` or `CUBE`": [(r"cases-same-names: .*(LEFT JOIN|ROLLUP)", VALUES)],
    "fractions of a second in an interval or a difference of times": [(r"cases-same-names: .*extract\(millisecond", "rows")],
    "a year before 1678 or after 2261": [(r"cases-same-names: .*extract\(year", "rows")],
    # 7679caa
    "aggregates with an order, a `FILTER` or `DISTINCT`": [
        (r"(first_value|last_value|array_agg|string_agg)\([^()]* ORDER BY", f"{VALUES}|error: .*do not take DISTINCT")
    ],
    "window functions": [(r"cases-ordered-aggregates: .* OVER ", f"{VALUES}|names|error: .*is not defined here")],
    "subqueries": [("cases-correlated: ", f"{VALUES}|error: .*refers to the outer query")],
    "outer joins with `USING` or `NATURAL`": [
        (r"(LEFT|RIGHT|FULL) JOIN .* USING \(|NATURAL", f"{VALUES}|error: .*this outer join"),
        (r"cases-using-columns: .*(RIGHT|FULL) JOIN", "type"),
    ],
    # The left table is named `z`.
    "`SELECT *` with `USING`": [(r"SELECT (0, )?\*.*\) z .*JOIN .* USING \(", f"{VALUES}|names|type")],
    "a column of several tables in a subquery": [(r"(EXISTS|IN) \(SELECT .* JOIN .* USING \(|cases-using-columns: .*EXISTS", "rows|error: .*several tables of a subquery")],
    "times in seconds or milliseconds beside finer ones": [(r"cases-all-years: .* AS finer", "type|rows")],
    "casts in conditions and orders": [(r"cases-rewrites: .*(CAST\(|::INT)", "rows")],
    "times with and without a zone": [(r"cases-time-zones: .*('Asia/Tokyo'| DATE '|ZONE '\+02:00' =)", "rows"), (" HTTP expressions: .*AT TIME ZONE", "rows")],
    "times before 1970 in a coarser unit": [(r"cases-all-years: .* AS early", "rows")],
    "orders of unions and after `OFFSET`": [(r"cases-rewrites: .*(OFFSET|UNION ALL.*ORDER BY)", "rows")],
    "statements that were simplified too much": [(r"cases-rewrites: SELECT (DISTINCT a |n \+ 1|to_char|-\(|array_has_all|.*(AS mirrored|coalesce\(nullif|DISTINCT FROM))", VALUES), (r"power\(.*, 0\)", "null")],
    "fingerprints of errors": [(r"(error|exception)_fingerprint", "rows")],
    "an alias with the name of a computed column": [
        (r'^7679caa .*(shop: .* AS "\w+"|cases-definitions: .* AS http_route).* GROUP BY', "rows"),
        (r'^6d4bc65 .* AS "person_id".* GROUP BY', "rows"),
    ],
    "`->` and `->>` on a JSON column": [(r"^7679caa PostgreSQL (shop|cases-[\w-]+): .*(properties|context)->", r"rows")],
    "chains of arrows": [(r"^7679caa PostgreSQL expressions: .*(->|#>).*(->|#>)", "type|rows")],
    "`to_timestamp` of a time, and `regexp_instr`": [
        (r"^7679caa PostgreSQL calls: SELECT (to_timestamp\(timestamp|regexp_instr\(\w+, NULL)", "type|rows")
    ],
    "texts in Arrow": [(" HTTP ", r"type: (list<item: )?(large_)?string(_view)?>? -> (list<item: )?string(_view)?>?$")],
    "`power` of a decimal; `atan2`, `nanvl` and `trunc` of two integers": [
        (r"calls: SELECT (pow(er)?\(CAST|(atan2|nanvl|trunc)\(bot_score, bot_score)", "type: .* -> (double|float8)|rows")
    ],
    "`log(x, x)`, `regexp_count`, `regexp_instr` and `replace`": [
        (r"calls: SELECT (log\((\w+), \2\)|regexp_count\()", "null"),
        (r"expressions: .*regexp_count\(", "null"),
        (r"calls: SELECT (regexp_instr|replace)\(outcome_reason, ''", VALUES),
    ],
    "a time of day plus an interval": [(r" HTTP expressions: .*(TIME '|::time\b).* [-+] ", r"type|rows|error: .*Time64")],
    # 6d4bc65
    "PostgreSQL's types and values": [
        (" PostgreSQL (?!shop)", "type|rows"),
        (" PostgreSQL .*::text", "names: text"),
        (r" PostgreSQL shop: SELECT (properties->'plan' |nullif\()", "type: text -> jsonb|rows"),
        (r" PostgreSQL shop: SELECT \[1, ", r"type: int8(\[\])? -> int4"),
        (r" PostgreSQL shop: SELECT sum\(http_status\)", "type: int8 -> numeric"),
    ],
    "PostgreSQL's NULLs": [(r" PostgreSQL .*(regexp_count\(|ANY\(|ALL\(|\[\(?-\d|::jsonb?[ )]*->)", "null")],
    "PostgreSQL's errors": [
        (r" PostgreSQL ", r"error: .*(out of range|Arithmetic overflow|division by zero|has a logarithm|no square root)"),
        (r" PostgreSQL expressions: ", r"error: .*(invalid input for (json|numeric)|Order by column out of bounds)"),
        (r" PostgreSQL expressions: .*ORDER BY \(\d+\.\d+\)", "error: .*invalid digit"),
        (r" PostgreSQL calls: SELECT trim\(", "error: .*btrim does not accept"),
    ],
    "forms that PostgreSQL's protocol refuses": [(" PostgreSQL ", r"error: .*(to_char: the pattern|out of range for a (sum|power))")],
    "`^`, `\\|`, `&`, `<<` and `>>`": [(r" \^ ", "names|type|rows")],
    "differences of times, and a date plus an interval": [(r"(?i)(extract\(\w+ FROM d\)|(DATE '|make_date\().*interval)", "type|rows")],
    "`DISTINCT` of NaN with a `LIMIT`": [(r"DISTINCT.*'NaN'.*LIMIT", "rows")],
    # 6210f52
    "keys with capitals": [(r"\b(properties|p|Properties)\.[\w.]*[A-Z]", "names|rows")],
    "numbers in JSON strings": [(r"cases-json-paths: .*json_number", "rows")],
    "`time_bucket` of a time with a zone": [(r"time_bucket\(.*AT TIME ZONE", "rows")],
    "`IN` with a `CASE` among its elements": [(r"IN \((lower\()?CASE", "rows")],
    # 0ec39cf
    "integer overflow": [("", r"error: .*(Arithmetic|integer) overflow")],
    "NaN and infinity in aggregates": [(r"(sum|avg|min|max)\(.*(Infinity|NaN|/ \(0\))", VALUES)],
    "`SIMILAR TO`": [("SIMILAR TO", VALUES)],
    "`-0.0`, and constants with 16 digits": [(r"metric_value|-duration_ms|nullif\(duration_ms|0\.\d{16}", VALUES)],
    "NULL in conditions": [(r"NOT IN \(|IN \([^)]*NULL|regexp_like|DISTINCT FROM", VALUES)],
    "`INTERSECT ALL` and `EXCEPT ALL`": [("(INTERSECT|EXCEPT) ALL", "rows")],
    "moving frames": [(r"\d PRECEDING", VALUES)],
    "groups with a `LIMIT`, and groups of groups": [(r"cases-(groups|unique-keys): ", "rows")],
    "ids in upper case, and repeated keys in JSON": [(r"cases-text-and-json: .*(trace_id|json_get\(')", VALUES)],
}


@dataclass
class Correction:
    form: str
    # Those that may have the earlier result.
    releases: list[str]

    def explains(self, release: str, subject: str, difference: str) -> bool:
        return release in self.releases and any(re.search(where, subject) and re.match(what, difference) for where, what in PATTERNS[self.form])


def read(releases: list[str]) -> list[Correction]:
    """The rows of the table. `releases` starts with the oldest."""
    versions = re.findall(r"`(\w{7})` \| \[From (.+?)\]", (PAGES / "README.md").read_text())
    commits = {version: commit for commit, version in versions}
    rows = re.findall(r"^\| (.+?) \| ((?:early )?[\d.]+) \| ", (PAGES / "corrected-results.md").read_text(), re.MULTILINE)
    assert sorted(form for form, _ in rows) == sorted(PATTERNS), f"only in the table, or only here: {set(dict(rows)) ^ set(PATTERNS)}"
    return [Correction(form, releases[: releases.index(commits[last]) + 1]) for form, last in rows]
