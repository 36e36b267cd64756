"""Times Services, Errors and log patterns over one hour of spans, logs and exceptions.

    python bench/debugging.py target/release/watershed FOLDER [--events 10000000] [--history-days 0]

A trace passes through 3 of 30 services, and has 7 spans and 3 logs; one in 50 fails.
Each earlier day has a twentieth as many events. A request runs once after a restart, and then with
its range moved by 30 s each time. The events stay in FOLDER for the next run. Prints JSON.
"""

import argparse
import json
import random
import re
import statistics
import struct
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from node import Node, print_report, serve
from otlp import SETTINGS, field, send

HOUR_NS = 3600 * 10**9
SERVICES, CHAIN, REQUEST_TRACES, TRACE_EVENTS = 30, 3, 500, 10
NEWEST = "newest 100 with a frequent word"
PATHS = ["/v1/services", "/v1/errors", "/v1/logs/patterns", "/v1/services/map", "/v1/search/traces", NEWEST]
NOUNS = ["order", "cart", "invoice", "product", "coupon", "address", "review", "shipment"]
MESSAGES = [
    "loaded {} NUMBER in NUMBER ms",
    "cache miss for {}:NUMBER",
    "user NUMBER changed {} NUMBER",
    "queued {} NUMBER for export",
]
# Placeholders of the same length as their values, so that a record is encoded only once.
TRACE, OWN, PARENT, START, END, NUMBER = b"<TRACE_________>", b"<OWN___>", b"<PARENT>", b"<START_>", b"<END___>", b"NUMBER"


def pairs(number: int, values: dict[str, str]) -> bytes:
    return b"".join(field(number, field(1, key.encode()) + field(2, field(1, value.encode()))) for key, value in values.items())


def template(record: bytes) -> bytes:
    """The record as a format with named values."""
    names = b"|".join([TRACE, OWN, PARENT, START, END, NUMBER])
    return re.sub(names, lambda found: b"%(" + found[0] + b")b", field(2, record).replace(b"%", b"%%"))


def exception(service: str, noun: str) -> dict[str, str]:
    kind, message = f"{noun.title()}Error", f"{noun} NUMBER is locked"
    frames = "".join(
        f'  File "/app/{service}/{name}.py", line {10 + len(name)}, in {name}_{noun}\n    step()\n'
        for name in ["handle", "load", "lock"]
    )
    stack = f"Traceback (most recent call last):\n{frames}{kind}: {message}"
    return {"exception.type": kind, "exception.message": message, "exception.stacktrace": stack}


def span(name: str, kind: int, attributes: dict[str, str], is_root: bool = False, error: dict[str, str] | None = None) -> bytes:
    ids = field(1, TRACE) + field(2, OWN) + (b"" if is_root else field(4, PARENT))
    record = ids + field(5, name.encode()) + bytes([0x30, kind]) + b"\x39" + START + b"\x41" + END + pairs(9, attributes)
    if error:
        record += field(11, b"\x09" + END + field(2, b"exception") + pairs(3, error)) + field(15, b"\x18\x02")
    return template(record)


def log(message: str, severity: int, attributes: dict[str, str]) -> bytes:
    body = field(5, field(1, message.encode()))
    return template(b"\x09" + START + bytes([0x10, severity]) + body + pairs(6, attributes) + field(9, TRACE) + field(10, OWN))


def records(service: int, noun: str, fails: bool) -> dict[str, list[bytes]]:
    """A service's spans for one request, each the parent of the next, and the logs to choose from."""
    error = exception(f"service{service}", noun) if fails else None
    route = f"/{noun}s/:id"
    http = {"http.request.method": "GET", "http.route": route, "url.path": f"/{noun}s/NUMBER"}
    spans = [
        span(f"GET {route}", 2, http | {"http.response.status_code": "500" if fails else "200"}, service % CHAIN == 0, error)
    ]
    if service % CHAIN == CHAIN - 1:
        query = {"db.system.name": "postgresql", "db.query.text": f"SELECT * FROM {noun}s WHERE id = $1"}
        spans += [span(f"load {noun}", 1, {}), span("SELECT", 3, query)]
    else:
        spans.append(span("GET", 3, {"http.request.method": "GET", "url.full": f"http://service{service + 1}/{noun}s/NUMBER"}))
    logs = [log(f"cannot load {noun} NUMBER", 17, error)] if error else [log(text.format(noun), 9, {}) for text in MESSAGES]
    return {"traces": spans, "logs": logs}


def requests(signal: str, count: int, first_ns: int) -> Iterator[bytes]:
    """Both signals get the same ids and times from the same seed."""
    known = {(s, n, f): records(s, n, f)[signal] for s in range(SERVICES) for n in NOUNS for f in (False, True)}
    rng, step_ns = random.Random(1), (HOUR_NS - 60 * 10**9) // (count * REQUEST_TRACES)
    for number in range(count):
        first = number * CHAIN % SERVICES
        parts: dict[int, list[bytes]] = {service: [] for service in range(first, first + CHAIN)}
        for trace in range(number * REQUEST_TRACES, (number + 1) * REQUEST_TRACES):
            ids, noun, fails = rng.randbytes(80), rng.choice(NOUNS), rng.random() < 0.02
            start, length, at = first_ns + trace * step_ns, int(rng.lognormvariate(17.5, 1)), 16
            values = {TRACE: ids[:16], NUMBER: b"%06d" % rng.randrange(10**6)}
            for service, part in parts.items():
                choices = known[service, noun, fails]
                for record in choices if signal == "traces" else [choices[ids[service] % len(choices)]]:
                    values[PARENT], values[OWN] = ids[at - 8 : at], ids[at : at + 8]
                    values[START], values[END] = struct.pack("<Q", start), struct.pack("<Q", start + length)
                    part.append(record % values)
                    start, length, at = start + length // 10, length * 4 // 5, at + 8
                if signal == "logs":
                    at += 8
        resource = {"deployment.environment.name": "production", "service.version": f"1.{2 * number // count}.0"}
        yield b"".join(
            field(1, field(1, pairs(1, resource | {"service.name": f"service{service}"})) + field(2, b"".join(part)))
            for service, part in parts.items()
        )


def timed(node: Node, path: str, start_s: int, rounds: int) -> dict[str, Any]:
    times, cpu_ms = [], []
    for moved_s in range(0, 30 * rounds, 30):
        first, last = (datetime.fromtimestamp(start_s + moved_s + s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ") for s in (0, 3600))
        began, before = time.monotonic(), node.cpu_ms()
        if path == NEWEST:
            node.sql(f"SELECT * FROM events WHERE has_word(log_message, 'cache') AND timestamp < '{last}' ORDER BY timestamp DESC LIMIT 100")
        else:
            node.call(f"{path}?from={first}&to={last}")
        times.append(round((time.monotonic() - began) * 1000))
        cpu_ms.append(round(node.cpu_ms() - before))
    return {"first_ms": times[0], "first_cpu_ms": cpu_ms[0], "moved_cpu_ms": statistics.median(cpu_ms[1:])}


def fill(node: Node, events: int, history_days: int = 0) -> None:
    count = max(1, events // (REQUEST_TRACES * TRACE_EVENTS))
    # Files settle only when their hour is over.
    first_ns = (time.time_ns() // HOUR_NS - 2) * HOUR_NS
    for signal in ["traces", "logs"]:
        for day in range(history_days, 0, -1):
            send(node, f"/v1/{signal}", requests(signal, max(1, count // 20), first_ns - day * 24 * HOUR_NS))
        send(node, f"/v1/{signal}", requests(signal, count, first_ns))
    node.wait_until_archived()
    node.run("lake", "maintain")


def main(binary: str, folder: Path, events: int, history_days: int, rounds: int, paths: list[str]) -> None:
    is_new = not folder.exists()
    with serve(binary, folder, SETTINGS) as node:
        if is_new:
            fill(node, events, history_days)
        sql = "SELECT count(*) AS n, CAST(date_trunc('hour', max(timestamp)) AS BIGINT) / 1000000 AS s FROM events"
        [stored] = json.loads(node.run("query", "--format", "json", sql))
        report = {"events": stored["n"], "lake": node.lake_size(stored["n"])}
    for path in paths:
        with serve(binary, folder, SETTINGS) as node:
            node.sql("SELECT id FROM events WHERE timestamp < '2000-01-01'")
            report[path] = timed(node, path, stored["s"], rounds)
    print_report(report)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("folder", type=Path)
    parser.add_argument("--events", type=int, default=10_000_000)
    parser.add_argument("--history-days", type=int, default=0)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--paths", nargs="+", default=PATHS)
    main(**vars(parser.parse_args()))
