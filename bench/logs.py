"""Sends the same logs to builds of Watershed and to VictoriaLogs: CPU and bytes per record, and the CPU of searches.

    python bench/logs.py SAMPLES_DIR target/release/watershed [OTHER_BUILD...] [--victoria-logs BINARY] [--records N]

The folder has sample lines in `*.log`. The data is on the local disk. Prints JSON, and fails if the results differ.
"""

import argparse
import json
import statistics
import sys
import tempfile
import time
import urllib.parse
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from log_records import RARE_WORDS, requests
from node import Server, print_report, serve, serve_other, wait_until
from otlp import SETTINGS, ingest, send

NEWEST = "ORDER BY timestamp DESC LIMIT 100"
# The words of each run, SQL and LogsQL. A rare word is searched once, so that no cache knows its result.
QUERIES = {
    "rare_word": (RARE_WORDS, f"SELECT * FROM events WHERE has_word(log_message, '{{}}') {NEWEST}", "{} | sort by (_time desc) limit 100"),
    "rare_substring": (
        RARE_WORDS[:1],
        f"SELECT * FROM events WHERE log_message ILIKE '%{{}}%' {NEWEST}",
        '~"(?i){}" | sort by (_time desc) limit 100',
    ),
    "frequent_word": (
        ["error"] * 3,
        f"SELECT * FROM events WHERE has_word(log_message, '{{}}') {NEWEST}",
        "{} | sort by (_time desc) limit 100",
    ),
    "count_by_service": (
        ["error"] * 3,
        "SELECT service_name, count(*) AS n FROM events WHERE has_word(log_message, '{}') GROUP BY 1",
        "{} | stats by (service.name) count() n",
    ),
}


def search(server: Server, run: Callable[[str, str], list[dict[str, Any]]]) -> dict[str, Any]:
    report = {}
    for name, (words, sql, logsql) in QUERIES.items():
        cpu_ms, matches = [], []
        for word in words:
            before = server.cpu_ms()
            matches.append(sum(int(row.get("n", 1)) for row in run(sql.format(word), logsql.format(word))))
            cpu_ms.append(round(server.cpu_ms() - before, 1))
        if name.startswith("rare") and set(matches) != {1}:
            sys.exit(f"{name}: {matches} matches, expected one in each run")
        report[name] = {"first_cpu_ms": cpu_ms[0], "median_cpu_ms": statistics.median(cpu_ms), "matches": matches[0]}
    return report


def watershed(binary: str, folder: str, bodies: Iterator[bytes], records: int) -> dict[str, Any]:
    with serve(binary, folder, [*SETTINGS, "query_deadline=10m"]) as node:
        report = ingest(node, "/v1/logs", bodies, records)
        wait_until_idle(node)
        return report | {"queries": search(node, lambda sql, _: node.sql(sql))}


def wait_until_idle(server: Server) -> None:
    def is_idle() -> bool:
        before = server.cpu_ms()
        time.sleep(2)
        return server.cpu_ms() - before < 50

    wait_until("the server is idle", is_idle)


def victoria_logs(binary: str, folder: str, bodies: Iterator[bytes], records: int) -> dict[str, Any]:
    options = ["-httpListenAddr=127.0.0.1:0", f"-storageDataPath={folder}", "-search.maxQueryDuration=10m", "-loggerLevel=ERROR"]
    with serve_other([binary, *options]) as server:

        def query(_: str, logsql: str) -> list[dict[str, Any]]:
            lines = server.call(f"/select/logsql/query?{urllib.parse.urlencode({'query': logsql})}").splitlines()
            return [json.loads(line) for line in lines]

        report, before = {}, server.cpu_ms()
        send(server, "/insert/opentelemetry/v1/logs", bodies)
        for stage, path in (("archived", "force_flush"), ("maintained", "force_merge")):
            server.call(f"/internal/{path}")
            # Parts stay in memory for five seconds.
            time.sleep(6)
            wait_until_idle(server)
            size = sum(file.stat().st_size for file in Path(folder).rglob("*") if file.is_file())
            cpu_us = (server.cpu_ms() - before) * 1000
            report[stage] = {"cpu_us_per_event": round(cpu_us / records, 2), "bytes_per_event": round(size / records, 1)}
        if (stored := int(query("", "* | count() n")[0]["n"])) != records:
            sys.exit(f"VictoriaLogs has {stored} records, expected {records}")
        return report | {"queries": search(server, query)}


def main(samples: Path, binaries: list[str], other: str | None, records: int) -> None:
    # The hours of the records are over, so their files settle.
    end_ns = (int(time.time()) // 3600 - 1) * 3600 * 10**9
    servers = {}
    for binary, measure in [*([(other, victoria_logs)] if other else []), *((binary, watershed) for binary in binaries)]:
        with tempfile.TemporaryDirectory(dir=".") as folder:
            servers[Path(binary).name] = measure(binary, folder, requests(samples, records, end_ns), records)
        print(json.dumps(servers), file=sys.stderr)
    print_report({"records": records, "servers": servers})
    if len({tuple(query["matches"] for query in server["queries"].values()) for server in servers.values()}) > 1:
        sys.exit("the results differ")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("samples", type=Path)
    parser.add_argument("binaries", nargs="+")
    parser.add_argument("--victoria-logs", dest="other")
    parser.add_argument("--records", type=int, default=2_000_000, help="a multiple of 1000")
    main(**vars(parser.parse_args()))
