"""load.py URL KEY RUN: sends numbered spans over OTLP/HTTP until standard input is closed.

Prints the ids of each acknowledged request as a line. One sender keeps its connection, the other opens one for each request.
A request that fails is sent again unchanged, as an exporter does. Both end with a request made after the input was closed.
"""

import http.client
import json
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from urllib.parse import urlparse

SPANS_PER_REQUEST = 10
PAUSE_S = 0.25
GIVE_UP_S = 600

url, key, run = urlparse(sys.argv[1]), sys.argv[2], int(sys.argv[3])
headers = {"authorization": f"Bearer {key}", "content-type": "application/json", "x-scope-orgid": "acme"}
closed = threading.Event()


def body(ids: list[str]) -> str:
    now = time.time_ns()
    times = {"startTimeUnixNano": str(now - 10**6), "endTimeUnixNano": str(now)}
    spans = [{"traceId": one * 2, "spanId": one, "name": "numbered", **times} for one in ids]
    return json.dumps({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]})


def post(connection: http.client.HTTPConnection, request: str) -> str | None:
    """Returns the kind of failure, if any."""
    try:
        connection.request("POST", "/v1/traces", request, headers)
        response = connection.getresponse()
        text = response.read().decode()
    except (OSError, http.client.HTTPException) as error:
        return type(error).__name__
    return None if response.status == 200 and "rejected" not in text else f"{response.status} {text[:120]}"


def send(keeps_connection: bool) -> None:
    connection = http.client.HTTPConnection(url.netloc, timeout=10)
    failures: Counter[str] = Counter()
    longest = 0.0
    for first in count(0, SPANS_PER_REQUEST):
        is_last = closed.is_set()
        ids = [f"{run:04x}{keeps_connection:04x}{number:08x}" for number in range(first, first + SPANS_PER_REQUEST)]
        request, start = body(ids), time.monotonic()
        while failure := post(connection, request):
            failures[failure] += 1
            connection.close()
            if time.monotonic() - start > GIVE_UP_S:
                raise TimeoutError(failures)
            time.sleep(PAUSE_S)
        longest = max(longest, time.monotonic() - start)
        sys.stdout.write(" ".join(ids) + "\n")
        sys.stdout.flush()
        if is_last:
            break
        if not keeps_connection:
            connection.close()
        time.sleep(PAUSE_S)
    print(f"load: longest wait {longest:.1f} s, failed attempts {dict(failures)}", file=sys.stderr)


with ThreadPoolExecutor() as pool:
    senders = [pool.submit(send, keeps_connection) for keeps_connection in (False, True)]
    sys.stdin.read()
    closed.set()
    for sender in senders:
        sender.result()
