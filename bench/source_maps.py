"""The node's CPU for Sentry's errors of 30 frames, with a source map of 5 MB and without.

Usage: source_maps.py WATERSHED ESBUILD [ERRORS]

esbuild minifies generated modules. Each error is a request of its own, as SDKs send them, or one of
100 in a request, and has frames at random calls in the bundle. The time ends with the last
acknowledgement, and the memory budget is 512 MiB. Prints JSON.
"""

import http.client
import json
import random
import re
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

from node import Node, print_report, serve

MODULES, FUNCTIONS, FRAMES, CONNECTIONS = 400, 50, 30, 64
SETTINGS = ["memory_budget=512MiB", "archive_rows=100000000", "flush_interval=1h", "archive_bytes=8GiB"]
FUNCTION = """export function price{n}(order) {{
  const amount = order.items.length * {n};
  return order.apply(amount, "step {n}");
}}
"""


def build(esbuild: str, folder: Path) -> list[tuple[int, int]]:
    """Returns the line and column of each call in the bundle."""
    for module in range(MODULES):
        code = "".join(FUNCTION.format(n=module * FUNCTIONS + n) for n in range(FUNCTIONS))
        (folder / f"module{module}.js").write_text(code)
    (folder / "app.js").write_text("".join(f'export * from "./module{module}.js";\n' for module in range(MODULES)))
    flags = ["--bundle", "--minify", "--sourcemap", "--format=esm", "--outdir=dist", "--log-level=error"]
    subprocess.run([esbuild, "app.js", *flags], cwd=folder, check=True)
    lines = enumerate((folder / "dist/app.js").read_text().splitlines(), 1)
    return [(number, call.start() + 1) for number, line in lines for call in re.finditer(r"apply\(", line)]


def item(calls: list[tuple[int, int]]) -> str:
    frames = [
        {"filename": "https://shop.example/assets/app.js", "function": "e", "in_app": True, "lineno": line, "colno": column}
        for line, column in random.sample(calls, FRAMES)
    ]
    exception = {"type": "TypeError", "value": "order.apply is not a function", "stacktrace": {"frames": frames}}
    event = {"event_id": random.randbytes(16).hex(), "timestamp": time.time(), "platform": "javascript", "release": "1"}
    return '\n{"type":"event"}\n' + json.dumps(event | {"exception": {"values": [exception]}}, separators=(",", ":"))


def measure(node: Node, calls: list[tuple[int, int]], errors: int, per_request: int) -> int:
    """Errors per CPU second."""
    bodies = ["{}" + "".join(item(calls) for _ in range(per_request)) for _ in range(errors // per_request)]

    def send(first: int) -> None:
        with closing(http.client.HTTPConnection(node.url.removeprefix("http://"))) as connection:
            for body in bodies[first::CONNECTIONS]:
                connection.request("POST", "/api/1/envelope/?sentry_key=web", body)
                response = connection.getresponse()
                text = response.read()
                if response.status != 200:
                    sys.exit(f"status {response.status}: {text!r}")

    before = node.cpu_ms()
    with ThreadPoolExecutor(CONNECTIONS) as pool:
        list(pool.map(send, range(CONNECTIONS)))
    return round(errors * 1000 / (node.cpu_ms() - before))


def main(binary: str, esbuild: str, count: str = "20000") -> None:
    with tempfile.TemporaryDirectory(dir=".") as name:
        folder, errors = Path(name), int(count)
        calls = build(esbuild, folder)
        report: dict[str, Any] = {"map_bytes": (folder / "dist/app.js.map").stat().st_size}
        for case in ["without_map", "with_map"]:
            with serve(binary, folder / case, SETTINGS) as node:
                if case == "with_map":
                    node.run("sourcemaps", "upload", str(folder / "dist"), "--release=1")
                rates = {f"{size} per request": measure(node, calls, errors, size) for size in [1, 100]}
                report[case] = {"errors_per_cpu_second": rates, "peak_mib": node.peak_mib()}
                [row] = node.sql("SELECT count(*) AS n FROM events WHERE error_stack NOT LIKE '%app.js%'")
                if row["n"] != (2 * errors if case == "with_map" else 0):
                    sys.exit(f"{case}: {row['n']} stack traces are readable")
        print_report(report)


if __name__ == "__main__":
    main(*sys.argv[1:])
