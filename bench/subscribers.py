"""Many subscribers in one thread, which count the marks in what they receive."""

import re
import selectors
import socket
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from functools import cache
from importlib import import_module
from json import dumps
from pathlib import Path
from typing import Any

import h2.connection
import h2.events
import h2.settings
import wsproto
from node import WAIT_MAX_S, Node, Server
from wsproto.events import BytesMessage, Request, TextMessage

MARK = "~mark~"
STREAMS_OF_A_CONNECTION = 100
# More would overflow the queue of a listening socket.
OPENING_MAX = 100
WINDOW_BYTES = 2**31 - 1

# A subscription: `topic`, `where`, `from`, or the fields of a live query.
Wanted = dict[str, str]


def connect(url: str) -> socket.socket:
    connection = socket.create_connection(("127.0.0.1", int(url.rsplit(":", 1)[1])), WAIT_MAX_S)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


@cache
def messages() -> Any:
    root = Path(__file__).parents[1] / "proto"
    with tempfile.TemporaryDirectory() as folder:
        files = [*root.glob("watershed/v1/*.proto"), *root.glob("opentelemetry/proto/common/v1/*.proto")]
        subprocess.check_call([sys.executable, "-m", "grpc_tools.protoc", f"-I{root}", f"--python_out={folder}", *map(str, files)])
        sys.path.append(folder)
        return import_module("watershed.v1.subscribe_pb2")


class WebSocket:
    """After its handshake, frames are not parsed."""

    def __init__(self, server: Server, wanted: Wanted, is_nats: bool) -> None:
        self.socket, self.is_nats, self.wanted = connect(server.url), is_nats, dict(wanted)
        self.protocol, self.opening, self.is_connected, self.token = wsproto.WSConnection(wsproto.ConnectionType.CLIENT), 1, False, b""
        self.socket.sendall(self.protocol.send(Request(host="127.0.0.1", target="/" if is_nats else "/v1/stream")))

    def subscribe(self) -> bytes:
        if self.is_nats:
            return bytes(self.protocol.send(BytesMessage(b'CONNECT {"verbose":false}\r\nSUB posted 1\r\nPING\r\n')))
        topics = [self.wanted.pop("topic")] if "topic" in self.wanted else []
        command = {"type": "subscribe", "topics": topics, "filter": {"where": self.wanted.pop("where", "")}}
        return bytes(self.protocol.send(TextMessage(dumps(command | self.wanted))))

    def take(self, data: bytes) -> Iterator[tuple[int, bytes]]:
        if not self.is_connected:
            self.protocol.receive_data(data)
            if list(self.protocol.events()):
                self.is_connected = True
                self.socket.sendall(self.subscribe())
        elif b'"type":"error"' in data[:200]:
            sys.exit(f"a subscription has failed: {data!r}")
        elif self.opening and re.search(b"subscribed|PONG", data):
            self.opening = 0
        if found := re.search(rb'"token":"([^"]+)"}$', data[-400:]):
            self.token = found[1]
        yield 0, data


class Grpc:
    def __init__(self, node: Node, wanted: list[Wanted]) -> None:
        self.socket, self.protocol, self.opening = connect(node.grpc_url), h2.connection.H2Connection(), len(wanted)
        self.started: set[int] = set()
        self.protocol.initiate_connection()
        self.protocol.update_settings({h2.settings.SettingCodes.INITIAL_WINDOW_SIZE: WINDOW_BYTES})
        self.protocol.increment_flow_control_window(WINDOW_BYTES - 65_535)
        headers = {":method": "POST", ":scheme": "http", ":authority": "127.0.0.1", ":path": "/watershed.v1.SubscribeService/Subscribe"}
        for at, one in enumerate(wanted):
            own = {"topics": [one["topic"]] if "topic" in one else [], "where_sql": one.get("where", "")}
            request = messages().SubscribeRequest(filter=own).SerializeToString()
            self.protocol.send_headers(2 * at + 1, [*headers.items(), ("content-type", "application/grpc"), ("te", "trailers")])
            self.protocol.send_data(2 * at + 1, struct.pack(">BI", 0, len(request)) + request, end_stream=True)
        self.socket.sendall(self.protocol.data_to_send())

    def take(self, data: bytes) -> Iterator[tuple[int, bytes]]:
        for event in self.protocol.receive_data(data):
            if isinstance(event, h2.events.DataReceived):
                self.opening -= event.stream_id not in self.started
                self.started.add(event.stream_id)
                yield event.stream_id, event.data
            elif isinstance(event, h2.events.StreamEnded):
                sys.exit("a subscription has ended")
        self.socket.sendall(self.protocol.data_to_send())


class Crowd:
    """Subscribers that are open once it exists. The protocol is `ws`, `grpc` or `nats`."""

    def __init__(self, server: Server, protocol: str, wanted: list[Wanted]) -> None:
        self.selector, self.marks, self.opening = selectors.DefaultSelector(), 0, 0
        self.all: list[WebSocket | Grpc] = []
        # The end of the last bytes of each stream, where a mark may begin.
        self.ends: dict[tuple[int, int], bytes] = {}
        step = STREAMS_OF_A_CONNECTION if protocol == "grpc" else 1
        for first in range(0, len(wanted), step):
            if isinstance(server, Node) and protocol == "grpc":
                self.all.append(Grpc(server, wanted[first : first + step]))
            else:
                self.all.append(WebSocket(server, wanted[first], protocol == "nats"))
            self.selector.register(self.all[-1].socket, selectors.EVENT_READ, self.all[-1])
            self.opening += self.all[-1].opening
            while self.opening > (OPENING_MAX if first + step < len(wanted) else 0):
                self.poll(WAIT_MAX_S)

    def __enter__(self) -> "Crowd":
        return self

    def __exit__(self, *_: object) -> None:
        for one in self.all:
            one.socket.close()

    @property
    def tokens(self) -> list[str]:
        return [one.token.decode() for one in self.all if isinstance(one, WebSocket)]

    def poll(self, wait_s: float) -> None:
        ready = self.selector.select(wait_s)
        if not ready and wait_s == WAIT_MAX_S:
            sys.exit(f"nothing arrives after {self.marks} marks")
        for key, _ in ready:
            if not (data := key.data.socket.recv(1 << 18)):
                sys.exit("a connection was closed")
            self.opening -= key.data.opening
            for stream, part in key.data.take(data):
                text = self.ends.get((key.fd, stream), b"") + part
                self.marks += text.count(MARK.encode())
                self.ends[key.fd, stream] = text[1 - len(MARK) :]
            self.opening += key.data.opening

    def read(self, until: float = 0, marks: int = 0) -> None:
        """Reads until a time of the monotonic clock, or a number of marks."""
        while (left_s := until - time.monotonic()) > 0:
            self.poll(left_s)
        while self.marks < marks:
            self.poll(WAIT_MAX_S)
