"""The node's CPU per span until it is in the lake, with twenty rules and without, in turns.

Usage: policies.py WATERSHED [ROUNDS]

No rule matches, so each is evaluated for every span, and all spans are stored. The last case removes
an attribute of every span. Prints JSON with the medians.
"""

import json
import statistics
import subprocess
import sys
import tempfile
from typing import Any

from node import print_report, serve

SEARCHES = [
    *(f"service:{name} level:debug" for name in ["checkout", "cart", "search", "mail"]),
    *(f"http_path:{route}" for route in ["/healthz", "/readyz", "/metrics", "/assets/*"]),
    'message:"cache miss"',
    'service:checkout message:"connection reset"',
    "event_name:heartbeat",
    "event_name:OPTIONS*",
    "resource_ns:development",
    "db_system:redis duration:<1ms",
    "http_status:304",
    "http_method:HEAD",
    "actor_id:monitor",
    "service:checkout level:trace",
]
OF_ATTRIBUTES = ["attributes.shop.currency:XXX", "service:checkout attributes.feature.flag:synthetic", "attributes.shop.items:>100"]
OTHERS: list[dict[str, Any]] = [
    {"where": "service:gateway", "sample": 0.1},
    {"where": "service:payments", "remove": "attributes.http.request.body"},
]


def twenty(searches: list[str]) -> list[dict[str, Any]]:
    return [*({"where": search, "drop": True} for search in searches), *OTHERS]


CASES: dict[str, list[dict[str, Any]]] = {
    "no_rules": [],
    "twenty_on_columns": twenty(SEARCHES),
    "twenty_with_three_on_attributes": twenty(SEARCHES[:-3] + OF_ATTRIBUTES),
    "removal_from_all": [{"remove": "attributes.shop.currency"}],
}


def measure(binary: str, rules: list[dict[str, Any]]) -> float:
    with tempfile.TemporaryDirectory(dir=".") as folder, serve(binary, folder, ["flush_interval=2s"]) as node:
        if rules:
            node.call("/v1/policy", {"rules": [rule | {"name": str(number)} for number, rule in enumerate(rules)]})
        before = node.cpu_ms()
        command = [binary, "bench", "otlp-http", f"--endpoint={node.url}/v1/traces", f"--pid={node.pid}", "--settle=0"]
        spans = json.loads(subprocess.check_output(command))["spans"]
        node.wait_until_archived()
        cpu_ms = node.cpu_ms() - before
        node.lake_size(spans)
        return float(cpu_ms * 1000 / spans)


def main(binary: str, rounds: str = "5") -> None:
    runs = [{case: measure(binary, rules) for case, rules in CASES.items()} for _ in range(int(rounds))]
    print_report({"cpu_us_per_span": {case: round(statistics.median(run[case] for run in runs), 2) for case in CASES}})


if __name__ == "__main__":
    main(*sys.argv[1:])
