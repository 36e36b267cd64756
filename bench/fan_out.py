"""Measures the CPU of a node with many subscribers, over WebSocket and gRPC, beside nats-server.

    python bench/fan_out.py BINARY [--subscribers 10000] [--only own topic live neighbour resume]

Each case has a new node. A WebSocket has one subscription, and a connection of gRPC has 100. NATS gets the
same JSON at the same pace, and delivers it over WebSockets. Events are counted by a mark in their bytes.
Needs nats-server, and the packages h2, wsproto and grpcio-tools.
"""

import argparse
import json
import math
import re
import resource
import socket
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from busy.folder import shut_down, wait_until_quiet
from metrics import Connection
from node import Node, Server, free_address, print_report, serve, serve_other, wait_until
from subscribers import MARK, Crowd, Wanted

# The events of a second, and the seconds of the live query's window.
RATE, WINDOW_S = 100, 5
ALONE, BATCH = 20, 100
LIVE = {"sql": f"SELECT '{MARK}' AS mark, count(*) AS n FROM events", "every": f"{WINDOW_S}s", "lateness": "1s"}

Report = dict[str, Any]
Publish = Callable[[list[dict[str, Any]]], object]


def event(number: int) -> dict[str, Any]:
    properties = {"board": f"r{number}", "text": MARK}
    return {"event_type": "track", "event_name": "posted", "actor_id": f"u{number}", "properties": properties}


def publisher(node: Server, tenant: str = "default") -> Publish:
    connection, headers = Connection(node), {"Content-Type": "application/json", "X-Scope-OrgID": tenant}
    return lambda events: connection.call("/v1/native", json.dumps(events).encode(), headers)


def paced(server: Server, crowd: Crowd, publish: Publish, requests: list[list[int]], pause_s: float, marks: int) -> float:
    """The CPU ms for some requests, until this many marks have arrived."""
    before_ms, began, marks = server.cpu_ms(), time.monotonic(), crowd.marks + marks
    for at, numbers in enumerate(requests):
        publish([event(number) for number in numbers])
        crowd.read(until=began + (at + 1) * pause_s)
    crowd.read(marks=marks)
    return server.cpu_ms() - before_ms


@contextmanager
def subscribed(binary: str, protocol: str, wanted: list[Wanted]) -> Iterator[tuple[Node, Crowd]]:
    with tempfile.TemporaryDirectory() as folder, serve(binary, folder, []) as node, Crowd(node, protocol, wanted) as crowd:
        wait_until_quiet(node, 1)
        yield node, crowd


def own(binary: str, count: int) -> Report:
    def cost_ms(protocol: str, condition: str) -> float:
        wanted: list[Wanted] = [{"where": condition.format(number)} for number in range(count if condition else 0)]
        requests = [[number * 31 % count] for number in range(5 * RATE)]
        with subscribed(binary, protocol, wanted) as (node, crowd):
            return paced(node, crowd, publisher(node), requests, 1 / RATE, len(requests) if wanted else 0) / len(requests)

    report = {"without_subscribers": cost_ms("ws", "")}
    for protocol in ["ws", "grpc"]:
        report[f"user_{protocol}"] = cost_ms(protocol, "actor_id = 'u{}'")
        report[f"board_{protocol}"] = cost_ms(protocol, "properties.board = 'r{}'")
    return {"cpu_ms_per_event": report}


def deliveries(server: Server, crowd: Crowd, publish: Publish, count: int) -> Report:
    alone_ms = paced(server, crowd, publish, [[0]] * ALONE, 0.5, ALONE * count)
    batches_ms = paced(server, crowd, publish, [list(range(BATCH))] * 3, 2, 3 * BATCH * count)
    return {"alone": alone_ms * 1000 / ALONE / count, "in_batches": batches_ms * 1000 / 3 / BATCH / count}


def nats(count: int) -> Report:
    client, web = free_address(), free_address()
    with tempfile.NamedTemporaryFile("w") as settings:
        settings.write(f'listen: "{client}"\nwebsocket {{ listen: "{web}", no_tls: true }}\n')
        settings.flush()
        with serve_other(["nats-server", "--config", settings.name]) as server:
            time.sleep(1)
            crowd = Crowd(Server(f"http://{web}", server.pid), "nats", [{}] * count)
            with crowd, socket.create_connection(("127.0.0.1", int(client.split(":")[1]))) as sender:
                sender.sendall(b'CONNECT {"verbose":false}\r\n')

                def publish(events: list[dict[str, Any]]) -> None:
                    texts = [json.dumps(one).encode() for one in events]
                    sender.sendall(b"".join(b"PUB posted %d\r\n%s\r\n" % (len(text), text) for text in texts))

                return deliveries(server, crowd, publish, count)


def topic(binary: str, count: int) -> Report:
    report = {"nats": nats(count)}
    for protocol in ["ws", "grpc"]:
        with subscribed(binary, protocol, [{"topic": "track.posted"}] * count) as (node, crowd):
            report[protocol] = deliveries(node, crowd, publisher(node), count)
    return {"cpu_us_per_delivery": report}


def live(binary: str, count: int) -> Report:
    def cost_ms(subscribers: int) -> float:
        with subscribed(binary, "ws", [LIVE] * subscribers) as (node, crowd):
            requests = [[0]] * (2 * WINDOW_S * RATE)
            # Each has a first window of its own.
            paced(node, crowd, publisher(node), requests, 1 / RATE, subscribers)
            return paced(node, crowd, publisher(node), requests, 1 / RATE, subscribers) / 2

    return {"cpu_ms_per_window": {"none": cost_ms(0), "one": cost_ms(1), "all": cost_ms(count)}}


def write_p99_ms(server: Server, seconds: int) -> float:
    publish, took = publisher(server, "neighbour"), []
    for _ in range(seconds * 50):
        began = time.monotonic()
        publish([event(0)])
        took.append(time.monotonic() - began)
        time.sleep(max(0, 0.02 - took[-1]))
    return sorted(took)[math.ceil(len(took) * 0.99) - 1] * 1000


def neighbour(binary: str, count: int) -> Report:
    with subscribed(binary, "ws", [{"topic": "track.posted"}] * count) as (node, crowd), ProcessPoolExecutor(1) as other:
        report = {"without_deliveries": other.submit(write_p99_ms, node, 10).result()}
        writing = other.submit(write_p99_ms, node, 10)
        requests = [[0], list(range(BATCH))] * 5
        paced(node, crowd, publisher(node), requests, 1, sum(map(len, requests)) * count)
        return {"write_p99_ms": report | {"beside_deliveries": writing.result()}}


def resident_kib(server: Server) -> int:
    return int(re.split(r"VmRSS:\s+", Path(f"/proc/{server.pid}/status").read_text())[1].split()[0])


def resume(binary: str, count: int) -> Report:
    """The events of a minute are sent ten times as fast."""
    wanted: list[Wanted] = [{"where": f"actor_id = 'u{number}'"} for number in range(count)]
    requests = [[number * 31 % count] for number in range(60 * RATE)]
    with tempfile.TemporaryDirectory() as folder:
        with serve(binary, folder, []) as node:
            with Crowd(node, "ws", wanted) as crowd:
                live_ms = paced(node, crowd, publisher(node), requests, 0.1 / RATE, len(requests))
            wait_until("the streams have ended", lambda: node.metric("watershed_streams_open") == 0)
            publish = publisher(node)
            for numbers in requests:
                publish([event(number) for number in numbers])
            shut_down(node)
        with serve(binary, folder, []) as node:
            wait_until_quiet(node, 1)
            before_ms, before_kib = node.cpu_ms(), resident_kib(node)
            with Crowd(node, "ws", [one | {"from": token} for one, token in zip(wanted, crowd.tokens)]) as again:
                again.read(marks=len(requests))
                wait_until_quiet(node)
                cpu_ms = {"live": live_ms, "resumed": node.cpu_ms() - before_ms}
                return {"cpu_ms": cpu_ms, "peak_kib_each": (node.peak_mib() * 1024 - before_kib) / count}


def rounded(report: Any) -> Any:
    return {name: rounded(value) for name, value in report.items()} if isinstance(report, dict) else float(f"{report:.3g}")


if __name__ == "__main__":
    cases = {case.__name__: case for case in [own, topic, live, neighbour, resume]}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary")
    parser.add_argument("--subscribers", type=int, default=10_000)
    parser.add_argument("--only", nargs="+", choices=cases, default=list(cases))
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    print_report({name: rounded(cases[name](options.binary, options.subscribers)) for name in options.only})
