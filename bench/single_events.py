"""Sends one event in each request, to nodes or to etcd, for `scaling.py`."""

import base64
import json
import random
import re
import selectors
import socket
import subprocess
import tempfile
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager

from node import Node, Server, free_address, wait_until

CONNECTIONS = 192


@contextmanager
def etcd(binary: str, size: int) -> Iterator[list[Server]]:
    with ExitStack() as stack:
        work = stack.enter_context(tempfile.TemporaryDirectory(dir="."))
        peers, servers = {f"member{number}": f"http://{free_address()}" for number in range(size)}, []
        members = ",".join(f"{name}={peer}" for name, peer in peers.items())
        for name, peer in peers.items():
            url = f"http://{free_address()}"
            flags = [f"--name={name}", f"--data-dir={work}/{name}", f"--initial-cluster={members}"]
            flags += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
            flags += [f"--listen-client-urls={url}", f"--advertise-client-urls={url}"]
            process = stack.enter_context(subprocess.Popen([binary, *flags], stderr=subprocess.DEVNULL))
            stack.callback(process.kill)
            servers.append(Server(url, process.pid))

        def is_healthy() -> bool:
            try:
                return all(b"true" in server.call("/health") for server in servers)
            except OSError:
                return False

        wait_until("etcd is healthy", is_healthy)
        yield servers


def request(server: Server) -> bytes:
    """A Segment call; etcd gets it as the value of a put."""
    key, user = b"%032x" % random.getrandbits(128), random.randrange(1_000_000)
    path = b"/v1/track"
    body = b'{"messageId":"%s","userId":"user-%d","event":"Product Viewed","properties":{"sku":"sku-%d","price":19.9}}' % (key, user, user % 500)
    if not isinstance(server, Node):
        path, body = b"/v3/kv/put", json.dumps({"key": key.decode(), "value": base64.b64encode(body).decode()}).encode()
    return b"POST %s HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s" % (path, len(body), body)


def read_response(connection: socket.socket) -> None:
    response = b""
    while part := connection.recv(4096):
        response += part
        head, end, body = response.partition(b"\r\n\r\n")
        length = re.search(rb"(?i)content-length: (\d+)", head)
        if end and (len(body) >= int(length[1]) if length else body.endswith(b"\r\n\r\n")):
            if head.startswith(b"HTTP/1.1 200"):
                return
            break
    raise ConnectionError(f"a request failed: {response!r}")


def send(servers: Sequence[Server], rate: int, connections: int, is_done: Callable[[], bool]) -> list[float]:
    """Sends at random times, or without a rate as fast as it is answered. Returns the sorted waits in seconds."""
    with ExitStack() as stack:
        # Unlike epoll, select waits for less than a millisecond.
        selector = stack.enter_context(selectors.SelectSelector() if rate else selectors.DefaultSelector())
        free: deque[tuple[socket.socket, Server]] = deque()
        for number in range(connections):
            server = servers[number % len(servers)]
            free.append((stack.enter_context(socket.create_connection(("127.0.0.1", int(server.url.rsplit(":", 1)[1])))), server))
        waits, due = [], time.monotonic()
        while (is_sending := not is_done()) or len(free) < connections:
            while is_sending and free and due <= (now := time.monotonic()):
                connection, server = free.popleft()
                connection.sendall(request(server))
                selector.register(connection, selectors.EVENT_READ, (connection, server, due if rate else now))
                due += random.expovariate(rate) if rate else 0
            for key, _ in selector.select(due - time.monotonic() if is_sending and free else None):
                connection, server, since = key.data
                read_response(connection)
                waits.append(time.monotonic() - since)
                selector.unregister(connection)
                free.append((connection, server))
        return sorted(waits)
