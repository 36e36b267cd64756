"""Measures the headline figures, and writes them into the README, `docs/internals/benchmarks.md` and `bench/results`.

    pip install chdb duckdb
    python bench/run.py target/release/watershed

It takes about four minutes, on an otherwise idle Linux machine.
"""

import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from node import serve

ROOT = Path(__file__).resolve().parent.parent
NO_ARCHIVING = ["--set=archive_rows=100000000", "--set=flush_interval=1h", "--set=archive_bytes=8GiB"]
# Arguments of `watershed bench`, which starts its own nodes.
BENCHES = {
    "spans": ["ingest", *NO_ARCHIVING],
    "logs": ["ingest", "--signal=logs", *NO_ARCHIVING],
    "cluster": ["cluster", "ingest", "--seconds=15"],
    "tail": ["tail"],
    "query": ["query", "--events=1000000"],
}
# Flags of `compare.py`.
LAKES = {"events": ["--events=3000000"], "spans": ["--spans", "--events=1000000"]}

Results = dict[str, Any]


def output(*command: str | Path) -> Results:
    print("+", *command, file=sys.stderr)
    return dict(json.loads(subprocess.check_output(command)))


def whole_span(binary: str) -> Results:
    """The cost of a span from its request to its commit in the lake."""
    with tempfile.TemporaryDirectory(dir=".") as folder, serve(binary, folder, ["flush_interval=5s"]) as node:
        result = output(binary, "bench", "otlp-http", f"--endpoint={node.url}/v1/traces", f"--pid={node.pid}", "--settle=20")
        return result | {"lake": node.lake_size(result["spans"])}


def compare(binary: str, flags: list[str]) -> Results:
    with tempfile.TemporaryDirectory(dir=".") as folder:
        return output(sys.executable, ROOT / "bench/compare.py", binary, folder, *flags)


def measure(binary: str) -> Results:
    results: Results = {"version": subprocess.check_output([binary, "--version"], text=True).split()[1]}
    results |= {name: output(binary, "bench", *arguments) for name, arguments in BENCHES.items()}
    return results | {"whole span": whole_span(binary), "lakes": {name: compare(binary, flags) for name, flags in LAKES.items()}}


def table(*rows: list[str]) -> str:
    return "\n".join("| " + " | ".join(row) + " |" for row in [rows[0], ["---"] * len(rows[0]), *rows[1:]])


def origin(results: Results) -> str:
    machine = results["spans"]["machine"]
    memory_gib = int(machine["memory"].split()[0]) / 2**20
    return f"version {results['version']} on {machine['cores']} cores ({machine['cpu']}) with {memory_gib:.0f} GiB"


def readme(results: Results) -> str:
    return (
        f"**Performance** of {origin(results)}, every acknowledgement after an fsync: "
        f"{results['whole span']['cpu_us_per_span']['total']:.1f} µs of server CPU per span of 0.9 KB, archiving included, "
        f"{results['tail']['ack_to_subscriber_ms']['p99']:.0f} ms (p99) from acknowledgement to subscriber, "
        f"{results['query']['trace_ms']['p99']:.0f} ms (p99) for a trace among a million recent events. "
        "Method and more figures: [Benchmarks](docs/internals/benchmarks.md)."
    )


def headline(results: Results) -> str:
    spans, whole, query = results["spans"], results["whole span"], results["query"]
    figures = table(
        ["measure", "result"],
        ["CPU per span until it is in the lake", f"{whole['cpu_us_per_span']['total']:.1f} µs"],
        ["the same on three replicas in all, for a tenant on 16 shards", f"{results['cluster']['result']['server_cpu_us_per_record']:.0f} µs"],
        ["CPU per span, without archiving", f"{spans['server_cpu_us_per_record']:.1f} µs"],
        ["CPU per log record, without archiving", f"{results['logs']['server_cpu_us_per_record']:.1f} µs"],
        ["bytes per span in the hot tier", f"{spans['hot_file_bytes_per_record']:.0f}"],
        ["bytes per span in the lake", f"{whole['lake']['bytes_per_event']:.0f}"],
        ["resident memory of an idle node", f"{spans['resident_bytes']['idle'] / 1e6:.0f} MB"],
        ["acknowledgement to subscriber at 20 000 events/s, p99", f"{results['tail']['ack_to_subscriber_ms']['p99']:.0f} ms"],
        ["trace lookup among 1 M recent events, p99", f"{query['trace_ms']['p99']:.0f} ms"],
        ["count by type over them", f"{query['aggregate']['median_ms']:.0f} ms"],
    )
    return f"Figures of {origin(results)}:\n\n{figures}"


def engines(results: Results) -> str:
    lakes = results["lakes"]
    rows = [
        [lake, f"`{name}`", *(f"{query[key]:.0f}" if key in query else "" for key in ("cpu_ms", "clickhouse_cpu_ms", "duckdb_cpu_ms"))]
        for lake, report in lakes.items()
        for name, query in report["queries"].items()
    ]
    return table(["lake", "query", "Watershed", f"ClickHouse {lakes['events']['clickhouse']}", f"DuckDB {lakes['events']['duckdb']}"], *rows)


def write(page: str, name: str, text: str) -> None:
    """Replaces the part of a page between two comments."""
    begin, end = f"<!-- bench/run.py: {name} -->", "<!-- end -->"
    pattern = f"{re.escape(begin)}.*?{end}"
    new, count = re.subn(pattern, lambda _: f"{begin}\n{text}\n{end}", (ROOT / page).read_text(), count=1, flags=re.DOTALL)
    if not count:
        sys.exit(f"{page} lacks {begin}")
    (ROOT / page).write_text(new)


def main(binary: str) -> None:
    results = measure(binary)
    (ROOT / "bench/results/headline.json").write_text(json.dumps(results, indent=2) + "\n")
    write("README.md", "performance", readme(results))
    write("docs/internals/benchmarks.md", "headline", headline(results))
    write("docs/internals/benchmarks.md", "engines", engines(results))


if __name__ == "__main__":
    main(*sys.argv[1:])
