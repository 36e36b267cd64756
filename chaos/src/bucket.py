"""An S3 server (moto) that is slow and fails. Usage: ADDRESS SEED

Prints its URL. The first line on standard input ends the failures, but not the delay; it then
prints what has happened, as JSON. It exits at the end of the input.
"""

import io
import json
import logging
import random
import re
import socket
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterator
from typing import Any

from moto.server import DomainDispatcherApplication, create_backend_app
from werkzeug.serving import make_server
from werkzeug.test import Client, run_wsgi_app

DELAY_S = 0.04
# The longer straggler outlasts the nodes' request timeout, so a write may arrive after its retry.
STRAGGLER_S = (1, 6)
OUTAGE_S, OUTAGE_INTERVAL_S = 4, 30
FAULT_WEIGHTS = {"none": 88, "straggler": 2, "500 before": 4, "500 after": 3, "cut": 3}

moto = DomainDispatcherApplication(create_backend_app)
moto_lock, is_healed = threading.Lock(), threading.Event()
rng, began = random.Random(sys.argv[2]), time.monotonic()
counts: Counter[str] = Counter()
deck: list[str] = []
deck_lock = threading.Lock()


def draw() -> str:
    if is_healed.is_set():
        return "none"
    if (time.monotonic() - began) % OUTAGE_INTERVAL_S > OUTAGE_INTERVAL_S - OUTAGE_S:
        return "outage"
    # Drawn without replacement, so that a short run has every fault.
    with deck_lock:
        if not deck:
            deck.extend(Counter(FAULT_WEIGHTS).elements())
            rng.shuffle(deck)
        return deck.pop()


def count_write(path: str, body: bytes) -> None:
    if span := re.search(r"(hour|day|month)=.*\.parquet$", path):
        counts[f"files by {span[1]}"] += 1
    if path.endswith(".metadata.json"):
        snapshots = json.loads(body).get("snapshots", [])
        newest = max(snapshots, key=lambda snapshot: snapshot["sequence-number"], default=None)
        if newest:
            counts[f"metadata after {newest['summary']['operation']}"] += 1


def serve(request: dict[str, Any], respond: Any) -> Iterator[bytes]:
    body = request["wsgi.input"].read(int(request.get("CONTENT_LENGTH") or 0))
    fault = draw()
    counts["requests" if fault == "none" else fault] += 1
    time.sleep(rng.choice(STRAGGLER_S) if fault == "straggler" else DELAY_S)
    if fault not in ("outage", "500 before"):
        with moto_lock:
            parts, status, headers = run_wsgi_app(moto, request | {"wsgi.input": io.BytesIO(body)}, buffered=True)
            response = b"".join(parts)
            if request["REQUEST_METHOD"] == "PUT" and status.startswith("200"):
                count_write(request["PATH_INFO"], body)
    if fault in ("outage", "500 before", "500 after"):
        respond("503 Unavailable" if fault == "outage" else "500 Failed", [("Content-Length", "0")])
        return
    respond(status, list(headers))
    if fault == "cut":
        if response:
            yield response[: len(response) // 2]
        request["werkzeug.socket"].shutdown(socket.SHUT_RDWR)
    else:
        yield response


logging.disable(logging.ERROR)
assert Client(moto).put("/lake").status_code == 200
server = make_server(sys.argv[1], 0, serve, threaded=True)
threading.Thread(target=server.serve_forever, daemon=True).start()
print(f"http://{sys.argv[1]}:{server.port}", flush=True)
for _ in sys.stdin:
    is_healed.set()
    print(json.dumps(dict(counts)), flush=True)
