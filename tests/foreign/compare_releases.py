"""Gives the same events to released nodes and to a node of this build, and runs the same statements on all.

Usage: compare_releases.py NODES COUNT. NODES is JSON: `[name, HTTP_URL, PG_ADDRESS or null]` of each node, from the
oldest release to this build. They are empty, have no keys and archive nothing. COUNT is the number of random statements.

A statement that a release answers must have the same names, types and values now, unless corrected_results.txt has the
difference. Prints how many were compared. Fails after listing the other differences, and the recorded ones that are gone.
With RECORD_DIFFERENCES=1, it writes that file first.
"""

import collections
import hashlib
import http.client
import json
import os
import re
import sys
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from decimal import Decimal
from typing import Any
from urllib.parse import urlsplit

import corrected_results
import psycopg
import pyarrow as pa
import released_statements as corpus

# Their values depend on the node or on the moment.
VOLATILE_COLUMNS = re.compile(r"ingested_at|batch_id|_seq$|\b(now|random|rand|uuid|version|current_\w+|today)\(|^(now|random|rand|uuid|version|current_\w+|today)$")
FLOAT_OIDS = (700, 701)


@dataclass
class Result:
    names: list[str]
    types: list[str]
    rows: list[tuple[Any, ...]]

    def of(self, columns: list[int]) -> list[tuple[Any, ...]]:
        return sorted((tuple(row[at] for at in columns) for row in self.rows), key=repr)


def rounded(value: Any) -> Any:
    """The last digits of a double depend on the order of a sum."""
    if isinstance(value, float):
        return f"{value + 0.0:.12g}"
    if isinstance(value, (list, tuple)):
        return [rounded(item) for item in value]
    return {key: rounded(item) for key, item in value.items()} if isinstance(value, dict) else value


def values(column: pa.ChunkedArray) -> list[Any]:
    try:
        return rounded((column.cast(pa.string()) if pa.types.is_timestamp(column.type) else column).to_pylist())
    # Python has fewer years and digits.
    except (OverflowError, ValueError):
        return [str(column.combine_chunks().slice(at, 1)) for at in range(len(column))]


class Node:
    def __init__(self, name: str, url: str, postgres: str | None) -> None:
        self.name, self.postgres, self.sessions = name, postgres, dict[str, psycopg.Connection[Any]]()
        self.http = http.client.HTTPConnection(urlsplit(url).netloc, timeout=120)
        self.protocols = ["HTTP", "PostgreSQL"] if postgres else ["HTTP"]
        # The nodes work at the same time, each on one statement.
        self.worker = ThreadPoolExecutor(1)

    def request(self, tenant: str, path: str, body: Any = None) -> tuple[int, bytes]:
        headers = {"Content-Type": "application/json", "X-Scope-OrgID": tenant}
        try:
            self.http.request("GET" if body is None else "POST", path, body and json.dumps(body, separators=(",", ":")).encode(), headers)
            response = self.http.getresponse()
            return response.status, response.read()
        # An error after the first rows breaks the connection.
        except (http.client.HTTPException, ConnectionResetError) as error:
            return 500, repr(error).encode()
        finally:
            self.http.close()

    def json(self, tenant: str, path: str, body: Any = None) -> Any:
        status, response = self.request(tenant, path, body)
        assert status == 200, (self.name, path, body, response)
        return json.loads(response)

    def run(self, protocol: str, tenant: str, sql: str) -> Result | str:
        """The result, or the error."""
        if protocol == "HTTP":
            status, body = self.request(tenant, "/v1/sql", {"sql": sql, "format": "arrow"})
            if status != 200:
                return body.decode()
            table = pa.ipc.open_stream(body).read_all()
            types = [str(kind).replace(" not null", "") for kind in table.schema.types]
            return Result(table.column_names, types, list(zip(*map(values, table.columns), strict=True)))
        if tenant not in self.sessions or self.sessions[tenant].closed:
            self.sessions[tenant] = psycopg.connect(f"postgresql://anyone@{self.postgres}/{tenant}", autocommit=True)
        sent = self.sessions[tenant].pgconn.exec_(sql.encode())
        if sent.status != psycopg.pq.ExecStatus.TUPLES_OK:
            return sent.get_error_message()

        def value(row: int, at: int) -> Any:
            text = sent.get_value(row, at)
            return None if text is None else rounded(float(text)) if sent.ftype(at) in FLOAT_OIDS else text.decode()

        columns = range(sent.nfields)
        rows = [tuple(value(row, at) for at in columns) for row in range(sent.ntuples)]
        return Result([(sent.fname(at) or b"").decode() for at in columns], [psycopg.postgres.types[sent.ftype(at)].name + "[]" * is_array(sent.ftype(at)) for at in columns], rows)


def is_array(oid: int) -> bool:
    return psycopg.postgres.types[oid].array_oid == oid


def as_numbers(rows: list[tuple[Any, ...]]) -> list[Any]:
    """The rows without what only the types of their numbers add."""

    def number(value: Any) -> Any:
        return rounded(float(value)) if isinstance(value, (int, Decimal)) or isinstance(value, str) and re.fullmatch(r"-?[\d.]+(e[-+]\d+)?", value) and value.count(".") < 2 and value.strip("-.") else value

    return sorted((tuple(map(number, row)) for row in rows), key=repr)


def differences(sql: str, then: Result, now: Result | str) -> list[tuple[str, str]]:
    """Each change starts with its kind: `error`, `names`, `type` or `rows`. The last has a digest of the rows now, and an example."""
    if isinstance(now, str):
        # The value in a message depends on which row fails first.
        return [(f"error: {re.sub(r'-?[0-9][0-9.]*', 'N', now.strip()):.160}", "")]
    # Columns may be added.
    has_wildcard = re.search(r"(SELECT|DISTINCT|,) (\w+\.)?\*", sql) and set(then.names) < set(now.names)
    places = [now.names.index(name) for name in then.names] if has_wildcard else list(range(len(now.names)))
    if len(places) != len(then.names):
        return [(f"names: {then.names} -> {now.names}", "")]
    found = [(f"names: {name} -> {now.names[at]}", "") for name, at in zip(then.names, places, strict=True) if name != now.names[at]]
    found += [(f"type of column {number + 1}: {kind} -> {now.types[at]}", "") for number, (kind, at) in enumerate(zip(then.types, places, strict=True)) if kind != now.types[at]]
    stable = [at for at, name in enumerate(then.names) if not VOLATILE_COLUMNS.search(name)]
    old, new = then.of(stable), now.of([places[at] for at in stable])
    if old != new and (then.types == [now.types[at] for at in places] or as_numbers(old) != as_numbers(new)):
        before, after = (next((repr(row) for row in rows if row not in others), "no other") for rows, others in [(old, new), (new, old)])
        found.append((f"rows: {len(new)} with the digest {hashlib.sha256(repr(new).encode()).hexdigest():.10}", f"{before:.100} of {len(old)} -> {after:.100}"))
    return found


def groups(newest: Node, current: Node, count: int) -> Any:
    fields = [node.json("default", "/v1/fields") for node in (newest, current)]
    missing = set(fields[0]["functions"]) - set(fields[1]["functions"])
    assert not missing, f"functions of {newest.name} are gone: {sorted(missing)}"
    documented = corpus.documented()
    assert len(documented) >= 40, documented
    forms = [f"SELECT {form} FROM events" for form in corpus.compare_postgres.split(corpus.FORMS)]
    yield corpus.Group("shop", corpus.shop(), documented + forms + corpus.with_aliases([column["name"] for column in fields[1]["computed_columns"]]))
    yield from corpus.cases(lambda sql: newest.json("default", "/v1/sql", {"sql": sql}))
    yield corpus.for_calls()
    yield corpus.calls(fields[0]["functions"], lambda sql: isinstance(newest.run("HTTP", "calls", sql), Result))
    yield from corpus.random_groups(count)


def compare(current: Node, protocol: str, tenant: str, sql: str, runs: dict[str, Future[Result | str]]) -> dict[str, list[tuple[str, str]]]:
    """The differences from each release that answers."""
    answers = {name: then for name, run in runs.items() if isinstance(then := run.result(), Result)}
    now = current.run(protocol, tenant, sql) if answers else ""
    return {name: differences(sql, then, now) for name, then in answers.items()}


def main(nodes: str, count: str) -> None:
    *releases, current = (Node(*node) for node in json.loads(nodes))
    counts, found = collections.Counter[str](), dict[corrected_results.Difference, str]()
    for group in groups(releases[-1], current, int(count)):
        for node in [*releases, current] if group.events else []:
            node.json(group.tenant, "/v1/native", group.events)
        comparisons = {}
        for sql, protocol in ((sql, protocol) for sql in dict.fromkeys(group.statements) for protocol in current.protocols):
            runs = {node.name: node.worker.submit(node.run, protocol, group.tenant, sql) for node in releases if protocol in node.protocols}
            comparisons[protocol, sql] = current.worker.submit(compare, current, protocol, group.tenant, sql, runs)
        for (protocol, sql), comparison in comparisons.items():
            for name, changes in comparison.result().items():
                counts[f"{name} {protocol}"] += 1
                found |= {corrected_results.Difference(name, f"{protocol} {group.tenant}: {sql}", change): example for change, example in changes}
    if os.environ.get("RECORD_DIFFERENCES"):
        corrected_results.write(found, corrected_results.read())
    faults = corrected_results.faults(found, [release.name for release in releases])
    print(*faults, sep="\n", file=sys.stderr)
    print(json.dumps(counts))
    sys.exit(bool(faults))


if __name__ == "__main__":
    main(*sys.argv[1:])
