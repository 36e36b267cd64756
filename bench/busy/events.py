"""Generates the events of a busy day by filling slots in encoded requests.

A trace crosses 4 of 24 services, has 8 spans and 2 log lines, and one in 64 fails. A quarter of the
traces belong to a visit by one of a million users. What the lookups find, and the causes that last
a minute, have the same size in every day.
"""

import json
import re
from collections.abc import Iterator
from typing import Any

import numpy as np
from numpy.typing import NDArray
from otlp import field

from busy.client import iso

HOURS, NS = 23, 10**9
GROUPS, DEPTH, VARIANTS = 6, 4, 36
BATCH_TRACES, BATCH_VISITS, BATCH_EVENTS = 256, 64, 2820
NOUNS = ["order", "cart", "invoice", "product", "coupon", "address", "review", "shipment"]
STEPS = ["Viewed", "Checkout Started", "Purchase"]

# Higher numbers are reserved for the planted users.
USERS = 990_000
USER, USER_VISITS = "u999999", 5
TRACE, SESSION = "5eed" * 8, "5e55" * 4
RECEIPT = "7c9e6679-7425-40de-944b-e07fc1f90ae7"
# All day, one trace in a hundred waits 4 s for a replica, and one checkout in ten ends with an error.
SLOW_CAUSE, DROPOUT_CAUSE = "replica7", "CardDeclined"
# For a minute, a quarter of the traces wait 20 s for a cache, and a quarter of the visits end before the checkout.
MINUTE_SLOW_CAUSE, MINUTE_DROPOUT_CAUSE = "cache7", "CartLost"
MINUTE_OFFSET_S = 9 * 3600 + 37 * 60

# A slot is as long as its value.
SLOTS = {"trace": b"<TRACE_________>", "own": b"<OWN___>", "parent": b"<PARENT>", "start": b"<START_>", "end": b"<END___>"}
SLOTS |= {"item": b"<ITEM>", "user": b"<USER>", "org": b"<O>", "replica": b"<REPLIC>", "cache": b"<CACH>"}

Array = NDArray[Any]
# The path, the number of events and the body.
Request = tuple[str, int, bytes]


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def pairs(number: int, values: dict[str, Any]) -> bytes:
    def encoded(value: str | int) -> bytes:
        return field(1, value.encode()) if isinstance(value, str) else b"\x18" + varint(value)

    return b"".join(field(number, field(1, key.encode()) + field(2, encoded(value))) for key, value in values.items())


class Template:
    """An OTLP request of one pod."""

    def __init__(self, service: int, pod: int, records: list[bytes]) -> None:
        resource = {"service.name": f"svc{service}", "service.version": "1.4.2", "deployment.environment.name": "production"}
        resource |= {"k8s.pod.name": f"svc{service}-7d9f-{pod}", "k8s.namespace.name": "shop", "telemetry.sdk.language": "python"}
        framed = [field(2, record) for record in records]
        text = field(1, field(1, pairs(1, resource)) + field(2, b"".join(framed)))
        ends = np.cumsum([len(record) for record in framed])
        ends += len(text) - ends[-1]
        self.text = np.frombuffer(text, np.uint8)
        self.slots = {}
        for name, mark in SLOTS.items():
            starts = np.array([found.start() for found in re.finditer(re.escape(mark), text)], int)
            self.slots[name] = (starts[:, None] + np.arange(len(mark)), np.searchsorted(ends, starts, "right"))

    def fill(self, values: dict[str, Array]) -> bytes:
        """A value has a row of bytes for each record, or for each trace."""
        text = self.text.copy()
        for name, (places, records) in self.slots.items():
            text[places] = values[name][records % len(values[name])]
        return text.tobytes()


def span(name: str, kind: int, attributes: dict[str, Any], is_root: bool = False) -> bytes:
    ids = field(1, SLOTS["trace"]) + field(2, SLOTS["own"]) + (b"" if is_root else field(4, SLOTS["parent"]))
    times = b"\x39" + SLOTS["start"] + b"\x41" + SLOTS["end"]
    return ids + field(5, name.encode()) + bytes([0x30, kind]) + times + pairs(9, attributes | {"app.cache": "<CACH>"})


def server_span(service: int, noun: str, has_failed: bool) -> bytes:
    attributes = {
        "http.request.method": "GET",
        "http.route": f"/{noun}s/:id",
        "http.response.status_code": 500 if has_failed else 200,
        "url.path": f"/{noun}s/<ITEM>",
        "url.scheme": "http",
        "user.id": "u<USER>",
        "app.org": "org<O>",
        "network.protocol.version": "1.1",
        "server.address": f"svc{service}",
        "server.port": 8080,
        "user_agent.original": "python-requests/2.32",
    }
    record = span(f"GET /{noun}s/:id", 2, attributes, service % DEPTH == 0)
    if not has_failed:
        return record
    message = f"{noun} <ITEM> is locked"
    stack = (
        f'Traceback (most recent call last):\n  File "/app/{noun}.py", line 7, in load_{noun}\n    step()\nLockError: {message}'
    )
    exception = pairs(3, {"exception.type": "LockError", "exception.message": message, "exception.stacktrace": stack})
    return record + field(11, b"\x09" + SLOTS["end"] + field(2, b"exception") + exception) + field(15, b"\x18\x02")


def client_span(service: int, noun: str) -> bytes:
    if service % DEPTH < DEPTH - 1:
        url = f"http://svc{service + 1}/{noun}s/<ITEM>"
        return span("GET", 3, {"http.request.method": "GET", "url.full": url, "http.response.status_code": 200})
    query = {"db.system.name": "postgresql", "db.query.text": f"SELECT id, state, total FROM {noun}s WHERE id = $1"}
    return span("SELECT", 3, query | {"server.address": "db", "app.replica": "<REPLIC>"})


def log_line(noun: str, pattern: int) -> bytes:
    text = [f"loaded {noun} <ITEM> for u<USER>", f"cache miss for {noun}:<ITEM>", f"queued {noun} <ITEM> for export"][pattern]
    body = field(5, field(1, text.encode())) + pairs(6, {"code.function.name": f"load_{noun}"})
    return b"\x09" + SLOTS["start"] + b"\x10\x09" + body + field(9, SLOTS["trace"]) + field(10, SLOTS["own"])


def digits(numbers: Array, width: int) -> Array:
    return np.asarray(numbers[:, None] // 10 ** np.arange(width)[::-1] % 10 + ord("0"), np.uint8)


def octets(values: Array, dtype: str) -> Array:
    return values.astype(dtype).view(np.uint8).reshape(values.size, -1)


class Day:
    def __init__(self, seed: int, has_timed_ids: bool) -> None:
        self.rng, self.has_timed_ids = np.random.default_rng(seed), has_timed_ids
        self.variants = [self.templates(variant % GROUPS * DEPTH) for variant in range(VARIANTS)]

    def templates(self, first_service: int) -> list[Template]:
        """The spans of each service of a group, and then the log lines."""
        nouns, templates = self.rng.choice(NOUNS, BATCH_TRACES).tolist(), []
        for service in range(first_service, first_service + DEPTH):
            servers = {(noun, fails): server_span(service, noun, fails) for noun in NOUNS for fails in (False, True)}
            clients = {noun: client_span(service, noun) for noun in NOUNS}
            records = [servers[noun, at % 64 == 0] for at, noun in enumerate(nouns)] + [clients[noun] for noun in nouns]
            templates.append(Template(service, int(self.rng.integers(6)), records))
        return [*templates, Template(first_service, 0, [log_line(noun, at % 3) for at, noun in enumerate(nouns * 2)])]

    def requests(self, events: int, from_s: int, hours: int) -> Iterator[Request]:
        batches = max(events // BATCH_EVENTS - GROUPS, GROUPS)
        # The margins keep visits and slow traces within the day.
        length_s, minute_s = (hours * 3600 - 180) / batches, from_s + MINUTE_OFFSET_S
        visits = [batches * (2 * visit + 1) // (2 * USER_VISITS) for visit in range(USER_VISITS)]
        for batch in range(batches):
            start_s, users = from_s + 90 + batch * length_s, self.rng.integers(0, USERS, BATCH_TRACES)
            if batch in visits:
                users[0] = int(USER[1:])
            yield from self.batch(batch % VARIANTS, start_s, length_s, users, has_known_ids=batch == visits[0])
            if start_s <= minute_s < start_s + length_s:
                # All groups take part, or their services would explain the minute as well as its cause.
                for group in range(GROUPS):
                    yield from self.batch(
                        group, minute_s, 60, USERS + group * BATCH_TRACES + np.arange(BATCH_TRACES), is_minute=True
                    )

    def batch(
        self, variant: int, start_s: float, length_s: float, users: Array, has_known_ids: bool = False, is_minute: bool = False
    ) -> Iterator[Request]:
        rng, size = self.rng, BATCH_TRACES
        starts = [int(start_s * NS) + rng.integers(0, int(length_s * NS), size)]
        lengths = [rng.lognormal(17.5, 1, size)]
        for _ in range(2 * DEPTH - 1):
            starts.append(starts[-1] + (lengths[-1] * rng.uniform(0, 0.1, size)).astype(np.int64))
            lengths.append(lengths[-1] * rng.uniform(0.6, 0.9, size))
        traces, ids = rng.integers(0, 256, (size, 16), np.uint8), rng.integers(0, 256, (2 * DEPTH + 1, size, 8), np.uint8)
        if self.has_timed_ids:
            traces[:, :4] = octets(starts[0] // NS, ">u4")
        if has_known_ids:
            traces[0] = list(bytes.fromhex(TRACE))
        is_slow, is_stalled = rng.random(size) < 0.01, rng.random(size) < 0.25 * is_minute
        ends = np.array(starts) + np.array(lengths, np.int64) + (4 * is_slow + 20 * is_stalled) * NS

        def setting(cause: str, is_hit: Array) -> Array:
            return octets(np.where(is_hit, cause, rng.choice([f"{cause[:-1]}{n}" for n in range(7)], size)), f"S{len(cause)}")

        shared = {
            "trace": traces,
            "item": digits(rng.integers(0, 10**6, size), 6),
            "user": digits(users, 6),
            "org": digits(users, 3),
        }
        shared |= {"replica": setting(SLOW_CAUSE, is_slow), "cache": setting(MINUTE_SLOW_CAUSE, is_stalled)}
        for depth, template in enumerate(self.variants[variant]):
            at = depth % DEPTH * 2
            own = {"own": np.concatenate(ids[at + 1 : at + 3]), "parent": np.concatenate(ids[at : at + 2])}
            own |= {"start": octets(np.array(starts[at : at + 2]), "<u8"), "end": octets(ends[at : at + 2], "<u8")}
            yield "/v1/traces" if depth < DEPTH else "/v1/logs", 2 * size, template.fill(shared | own)

        calls, others = [], []
        for at in range(BATCH_VISITS):
            user, time_s, is_known = int(users[at]), int(starts[0][at]) / NS, has_known_ids and at == 0
            # These events have no user, so a report must find them through their trace.
            linked = {
                "timestamp": iso(time_s),
                "trace_id": traces[at].tobytes().hex(),
                "service_name": f"svc{variant % GROUPS * DEPTH}",
            }
            steps, cause = self.outcome(is_minute)
            calls += self.visit(user, time_s, SESSION if is_known else rng.bytes(8).hex(), steps)
            line = linked | {"event_type": "log", "event_name": "log"}
            if cause:
                others.append(
                    line | {"log_level": "error", "log_message": cause, "error_type": cause, "error_message": "refused"}
                )
            if is_known:
                others.append(line | {"log_level": "info", "log_message": f"sent receipt {RECEIPT}"})
            if at % 32 == 1:
                change = {"db_table": "orders", "db_operation": "UPDATE", "db_row_id": str(user)}
                others.append(linked | change | {"event_type": "cdc", "event_name": "orders.update"})
        yield "/v1/batch", len(calls), json.dumps({"batch": calls}).encode()
        yield "/v1/native", len(others), json.dumps(others).encode()

    def outcome(self, is_minute: bool) -> tuple[int, str]:
        """The steps that a visit reaches, and the error that ends it. Most visits end without one."""
        if is_minute and self.rng.random() < 0.25:
            return 1, MINUTE_DROPOUT_CAUSE
        steps = int(self.rng.integers(1, 4))
        return (2, DROPOUT_CAUSE) if steps > 1 and self.rng.random() < 0.1 else (steps, "")

    def visit(self, user: int, trace_s: float, session: str, steps: int) -> list[dict[str, Any]]:
        user_id = f"u{user:06}"
        traits = {"plan": ["free", "team", "pro"][user % 3], "email": f"{user_id}@shop.example"}
        calls: list[dict[str, Any]] = [
            {"type": "page", "name": "Home"},
            {"type": "identify", "userId": user_id, "traits": traits},
        ]
        calls += [
            {"type": "track", "userId": user_id, "event": name, "properties": {"total": user % 90}} for name in STEPS[:steps]
        ]
        context = {"sessionId": session, "page": {"url": f"https://shop.example/items/{user % 5000}"}}
        shared = {"anonymousId": self.rng.bytes(8).hex(), "context": context}
        # The trace is within the drop-out report's window of both steps, for those who leave and for those who go on.
        times = [iso(trace_s + offset_s) for offset_s in (-9, -5, -1, 1, 5)]
        return [call | shared | {"messageId": f"{session}{at}", "timestamp": times[at]} for at, call in enumerate(calls)]
