"""Measures the CPU of 1 000 alert rules a minute at 10 000 events/s, and the time from an event to its notification.

    python bench/rules.py target/release/watershed [--rules 1000] [--kinds promql search]

The events are those of debugging.py, and 5 000 counters every 15 s. The node has default settings
and a delayed bucket. Each rule reads five minutes, and each group has 20. Prints JSON.
"""

import argparse
import json
import queue
import re
import struct
import tempfile
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

from bucket import serve_bucket
from debugging import NOUNS, SERVICES, pairs, requests
from node import Node, print_report, serve
from otlp import field, send

WINDOW_S, INTERVAL_S, GROUP_RULES, METRICS, INSTANCES = 300, 60, 20, 100, 50
# This many pairs of requests take an hour, at two a second.
REQUESTS = 7_080
DELAY_INTERVAL_S = 5
# The kinds of 20 rules.
MIXES = {
    "promql": ["promql"] * 20,
    "search": ["search"] * 20,
    "mixed": ["promql"] * 14 + ["search"] * 5 + ["sql"],
    "firing": ["promql"] * 14 + ["search"] * 4 + ["firing", "sql"],
    "sql": ["sql"] * 20,
}
arrivals: queue.Queue[float] = queue.Queue()


class Webhook(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        if json.loads(self.rfile.read(int(self.headers["Content-Length"])))["status"] == "firing":
            arrivals.put(time.time())
        self.send_response(204)
        self.end_headers()


def rule(kind: str, number: int) -> dict[str, Any]:
    service, noun = f"service{number % SERVICES}", NOUNS[number // SERVICES % len(NOUNS)]
    searches = ["outcome:error", "http_status:>=500", f"duration_ms:>{500 + number}", f'event_name:"GET /{noun}s/:id"']
    kinds: dict[str, dict[str, Any]] = {
        "promql": {"expr": f"sum by (instance) (rate(jobs_{number % METRICS}_total[5m])) > {10 + number}"},
        "search": {"search": f"service_name:{service} {searches[number % len(searches)]}", "above": 10**6},
        "firing": {"search": f"service_name:{service} event_type:trace", "above": 0},
        "sql": {
            "sql": f"SELECT event_name, avg(duration_ms) AS value FROM events WHERE service_name = '{service}' "
            f"GROUP BY 1 HAVING avg(duration_ms) > {1000 + number}"
        },
    }
    return {"alert": f"Rule{number}"} | kinds[kind]


def counters(at_s: float) -> bytes:
    point = field(1, b"\x19" + struct.pack("<Q", int(at_s * 1e9)) + b"\x21" + struct.pack("<d", int(at_s)))
    metrics = b"".join(field(2, field(1, b"jobs_%d" % n) + field(7, point + b"\x10\x02\x18\x01")) for n in range(METRICS))
    resources = (pairs(1, {"service.name": "worker", "service.instance.id": f"w{n}"}) for n in range(INSTANCES))
    return b"".join(field(1, field(1, resource) + field(2, metrics)) for resource in resources)


def load(node: Node, caught_up: threading.Event, done: threading.Event) -> None:
    """Starts one window ago, so that the first evaluation is like any other."""
    first_s = time.time() - WINDOW_S
    signals: dict[str, Iterator[bytes]] = {name: requests(name, REQUESTS, int(first_s * 1e9)) for name in ("traces", "logs")}
    for number in range(REQUESTS):
        at_s = first_s + (number + 1) / 2
        if at_s > time.time():
            caught_up.set()
        if done.wait(max(0, at_s - time.time())):
            return
        for name, bodies in signals.items():
            send(node, f"/v1/{name}", iter([next(bodies)]))
        if number % 30 == 0:
            send(node, "/v1/metrics", iter([counters(at_s)]))


def one_interval(node: Node) -> tuple[float, int]:
    """The node's cores, and its successful evaluations."""

    def evaluations() -> int:
        return sum(map(int, re.findall(r'rule_evaluations_total\{result="ok"\} (\d+)', node.call("/metrics").decode())))

    cpu_ms, count = node.cpu_ms(), evaluations()
    time.sleep(INTERVAL_S)
    return (node.cpu_ms() - cpu_ms) / 1000 / INTERVAL_S, evaluations() - count


def cost(node: Node, kinds: list[str], rules: int, idle_cores: float) -> dict[str, Any]:
    groups = [
        {"name": f"{len(set(kinds))} {kinds[0]} {first}", "rules": [rule(kind, first + at) for at, kind in enumerate(kinds)]}
        for first in range(0, rules, GROUP_RULES)
    ]
    node.call("/v1/rules", {"groups": groups})
    cores, evaluations = one_interval(node)
    for group in json.loads(node.call("/v1/rules"))["groups"]:
        node.call(f"/v1/rules/{group['name'].replace(' ', '%20')}/delete?version={group['version']}", {})
    return {"cores": round(cores - idle_cores, 2), "evaluations": evaluations}


def delays(node: Node) -> list[float]:
    """Seconds from sending an event until the webhook has it, at different times within the interval."""
    alert = {"alert": "Marker", "search": "event_name:marker", "by": "actor_id", "notify": "hook"}
    node.call("/v1/rules", {"groups": [{"name": "delay", "interval": f"{DELAY_INTERVAL_S}s", "rules": [alert]}]})
    found = []
    for number in range(8):
        time.sleep(number % 4 / 2)
        began = time.time()
        node.store([{"event_type": "track", "event_name": "marker", "actor_id": f"a{number}"}])
        found.append(round(arrivals.get(timeout=INTERVAL_S) - began, 2))
    return found


def main(binary: str, rules: int, kinds: list[str]) -> None:
    caught_up, done = threading.Event(), threading.Event()
    with tempfile.TemporaryDirectory() as folder, HTTPServer(("127.0.0.1", 0), Webhook) as hook:
        threading.Thread(target=hook.serve_forever, daemon=True).start()
        destination = f"alerts.destinations.hook.webhook=http://127.0.0.1:{hook.server_port}"
        with serve_bucket(Path(folder, "s3")) as bucket, serve(binary, f"{folder}/data", [*bucket.settings, destination]) as node:
            sender = threading.Thread(target=load, args=[node, caught_up, done], daemon=True)
            sender.start()
            if not caught_up.wait(WINDOW_S):
                raise SystemExit("the node does not keep up with the load")
            # Rules count the backlog at its arrival, so it must leave their window.
            time.sleep(WINDOW_S - INTERVAL_S)
            idle_cores, _ = one_interval(node)
            report = {kind: cost(node, MIXES[kind], rules, idle_cores) for kind in kinds}
            timing = {"interval_s": DELAY_INTERVAL_S, "delays_s": delays(node)}
            done.set()
            sender.join()
            print_report({"rules": rules, "cores_without_rules": round(idle_cores, 2)} | report | timing)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--rules", type=int, default=1_000)
    parser.add_argument("--kinds", nargs="*", default=list(MIXES), choices=list(MIXES))
    main(**vars(parser.parse_args()))
