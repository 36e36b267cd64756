"""OTLP log requests made of sample lines. Records are encoded once and then filled in, so that millions take seconds."""

import hashlib
import random
import re
import struct
from collections.abc import Iterator
from pathlib import Path

REQUEST_RECORDS = 1_000
SPAN_NS = 6 * 3600 * 10**9
# Each of these occurs in one record. They have no long numbers, whose digits would be replaced.
RARE_WORDS = [re.sub(r"(\d{4})\d", r"\1f", hashlib.sha256(bytes([n])).hexdigest()[:32]) for n in range(7)]
DIGITS = [b"%03d" % n for n in range(1000)]
# A placeholder for three random digits.
BLANK = b"\xff\xfe\xfd"


def field(number: int, value: bytes) -> bytes:
    """A length-delimited field."""
    head, length = [number << 3 | 2], len(value)
    while length > 127:
        head.append(length & 127 | 128)
        length >>= 7
    return bytes([*head, length]) + value


def template(line: bytes) -> bytes:
    """A record as a format: first for the last three digits of each long number, then for its time."""
    body = field(5, field(1, re.sub(rb"(?<=\d\d)\d{3}(?!\d)", BLANK, line)))
    # The severity INFO, and the tag of the time.
    record = field(2, body + b"\x10\x09" + field(3, b"INFO") + b"\x09" + bytes(8))[:-8]
    return record.replace(b"%", b"%%%%").replace(BLANK, b"%b") + b"%%b"


def requests(samples: Path, records: int, end_ns: int) -> Iterator[bytes]:
    """Records over six hours. Each `*.log` of the folder is a service; a request has random lines of one."""
    files = sorted(samples.glob("*.log"))
    services = [(path.stem, [template(line.encode()) for line in path.read_text(errors="replace").splitlines()]) for path in files]
    rng, count = random.Random(1), records // REQUEST_RECORDS
    rare = {(2 * n + 1) * count // (2 * len(RARE_WORDS)): word for n, word in enumerate(RARE_WORDS)}
    step_ns = SPAN_NS // records
    for number in range(count):
        name, templates = services[number % len(services)]
        lines = rng.choices(templates, k=REQUEST_RECORDS)
        if number in rare:
            lines[0] = template(f"request {rare[number]} failed".encode())
        first_ns = end_ns - SPAN_NS + number * REQUEST_RECORDS * step_ns
        times = (struct.pack("<Q", first_ns + int((n + rng.random()) * step_ns)) for n in range(REQUEST_RECORDS))
        text = b"".join(lines)
        text %= tuple(rng.choices(DIGITS, k=text.replace(b"%%", b"").count(b"%b")))
        resource = field(1, field(1, b"service.name") + field(2, field(1, name.encode())))
        yield field(1, field(1, resource) + field(2, text % tuple(times)))
