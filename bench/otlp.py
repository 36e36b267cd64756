"""Sends OTLP/HTTP requests to a server, and measures what they cost a node."""

import http.client
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

from node import Node, Server

CONNECTIONS = 4
SETTINGS = ["flush_interval=5s"]


def field(number: int, value: bytes) -> bytes:
    """A length-delimited field."""
    head, length = [number << 3 | 2], len(value)
    while length > 127:
        head.append(length & 127 | 128)
        length >>= 7
    return bytes([*head, length]) + value


def send(server: Server, path: str, bodies: Iterator[bytes]) -> None:
    lock = threading.Lock()

    def next_body() -> bytes:
        with lock:
            return next(bodies, b"")

    def run(_: int) -> None:
        with closing(http.client.HTTPConnection(server.url.removeprefix("http://"))) as connection:
            body = next_body()
            while body:
                connection.request("POST", path, body, {"Content-Type": "application/x-protobuf"})
                response = connection.getresponse()
                text = response.read()
                if response.status == 200:
                    body = next_body()
                elif response.status in (429, 503):
                    time.sleep(0.2)
                else:
                    sys.exit(f"{path}: status {response.status}: {text!r}")

    with ThreadPoolExecutor(CONNECTIONS) as pool:
        list(pool.map(run, range(CONNECTIONS)))


def ingest(node: Node, path: str, bodies: Iterator[bytes], records: int) -> dict[str, Any]:
    """The node's CPU per record from the first request until each stage, and the lake's size."""
    before = node.cpu_ms()

    def cpu() -> dict[str, Any]:
        return {"cpu_us_per_event": round((node.cpu_ms() - before) * 1000 / records, 2)}

    send(node, path, bodies)
    report = {"acknowledged": cpu()}
    node.wait_until_archived()
    report["archived"] = cpu() | node.lake_size(records)
    node.run("lake", "maintain")
    return report | {"maintained": cpu() | node.lake_size(records), "peak_mib": node.peak_mib()}
