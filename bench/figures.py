"""The published figures: each block is the Markdown for a place in a page, made of the results of `run.py`."""

import math
import statistics
from collections.abc import Callable, Iterable, Sequence
from typing import Any

Json = dict[str, Any]
Cell = str | float
BLOCKS: dict[str, Callable[[Json], str]] = {}
SLOW_S = 10
KINDS = {
    "lookup": "lookups by a key, a whole word or age",
    "summary": "summaries of all events",
    "sample": "reports from a sample",
    "search": "summaries and traces with a new search",
    "analytics": "product analytics",
    "dropout": "the drop-out report",
    "recipe": "SQL recipes and built-in dashboards",
}


def block(function: Callable[[Json], str]) -> Callable[[Json], str]:
    BLOCKS[function.__name__] = function
    return function


def count(value: int) -> str:
    return f"{value:,}".replace(",", " ")


def rounded(value: float) -> str:
    """Two significant digits, because another run differs in the second."""
    value = float(f"{value:.2g}")
    decimals = max(0, 1 - math.floor(math.log10(abs(value)))) if value else 0
    return f"{value:,.{decimals}f}".replace(",", " ")


def ratio(ours: float, other: float) -> str:
    """Bold where Watershed needs more."""
    text = f"{rounded(ours / other)} ×"
    return f"**{text}**" if ours > other else text


def table(head: str, rows: Iterable[Sequence[Cell]]) -> str:
    lines = (" | ".join(cell if isinstance(cell, str) else rounded(cell) for cell in row) for row in rows)
    return "\n".join([f"| {head} |", "|---" * len(head.split("|")) + "|", *(f"| {line} |" for line in lines)])


def machine(part: Json) -> str:
    return "{cores} cores ({cpu}) with {memory_gib} GiB".format_map(part["origin"])


def cases(report: Json) -> list[Json]:
    """The first run of each case of `busy_day.py`, with the CPU of its second run and of the peer."""
    return [
        row["runs"][0] | {"name": row["case"], "kind": row["kind"], "peer": row["other"] or {}, "again": row["runs"][1:]}
        for row in report["rows"]
    ]


def fault(case: Json) -> str:
    if "error" in case:
        return f"{'no answer' if case['status'] == 'timeout' else 'fails'} after {rounded(case['wall_s'])} s"
    return "" if case["check"] in ("ok", "equal", "cause first") else str(case["check"])


def is_compared(case: Json) -> bool:
    return "cpu_s" in case["peer"]


def loses(case: Json) -> bool:
    return is_compared(case) and (bool(fault(case)) or case["cpu_s"] > case["peer"]["cpu_s"])


def case_cells(case: Json) -> list[Cell]:
    other_s = case["peer"].get("cpu_s", "fails" if case["peer"] else "")
    verdict = f"**{fault(case)}**" if fault(case) else ratio(case["cpu_s"], other_s) if is_compared(case) else ""
    again_s = next(("fails" if "error" in run else run["cpu_s"] for run in case["again"]), "")
    return [case["cpu_s"], again_s, other_s, verdict]


def case_table(selected: Iterable[Json], peer: str) -> str:
    rows = ([f"`{case['name']}`", *case_cells(case)] for case in selected)
    return table(f"case | first, CPU s | again | {peer}, first | ratio", rows)


@block
def headline(results: Json) -> str:
    day = {case["name"]: case for case in cases(results["day"])}
    names = {
        "trace": "one trace",
        "services": "rates, errors and latencies of all services, which Watershed computes ahead",
        "funnel": "a funnel",
        "traces_of_two_terms": "the failed traces that cross a service",
    }
    rows = ([text, day[name]["cpu_s"], day[name]["peer"]["cpu_s"]] for name, text in names.items())
    return (
        f"On {machine(results['parts']['spans'])}, a node takes a burst of {rounded(results['spans']['records_per_second'])} spans or "
        f"{rounded(results['logs']['records_per_second'])} log records a second, and acknowledges each request after an fsync.\n\n"
    ) + table("CPU seconds over a day of 100 million events | Watershed | ClickHouse", rows)


@block
def origin(results: Json) -> str:
    names: dict[tuple[str, ...], list[str]] = {}
    for name, part in results["parts"].items():
        source = (part["origin"]["version"], part["origin"]["commit"], machine(part))
        names.setdefault(source, []).append(f"`{name}`" + (f" (the last of {part['runs']} runs)" if part["runs"] > 1 else ""))
    rows = ([*source, ", ".join(own)] for source, own in sorted(names.items(), reverse=True))
    return table("version | commit | machine | results", rows)


@block
def day(results: Json) -> str:
    stored, all_cases = results["day"]["day"], cases(results["day"])

    def row(kind: str) -> list[Cell]:
        own = [case for case in all_cases if case["kind"] == kind]
        compared = list(filter(is_compared, own))
        ratios = [case["cpu_s"] / case["peer"]["cpu_s"] for case in compared if not fault(case)]
        peer = [ratio(statistics.median(ratios), 1), f"{sum(map(loses, own))} of {len(compared)}"] if ratios else ["", ""]
        cpu_s = [case["cpu_s"] for case in own]
        return [KINDS[kind], count(len(own)), statistics.median(cpu_s), max(cpu_s), max(case["peak_mib"] for case in own), *peer]

    head = "requests | cases | median CPU s | most CPU s | most MiB | median ratio to ClickHouse | lost to it"
    size = f"The day takes {rounded(stored['bytes'] / 1e9)} GB in {count(stored['files'])} files."
    return f"{size}\n\n{table(head, map(row, KINDS))}"


@block
def day_losses(results: Json) -> str:
    selected = (case for case in cases(results["day"]) if loses(case) or fault(case) or case["cpu_s"] > SLOW_S)
    text = f"These cases lose to ClickHouse, fail, or take more than {SLOW_S} s of CPU:"
    return f"{text}\n\n{case_table(selected, 'ClickHouse')}"


@block
def pods(results: Json) -> str:
    return case_table(cases(results["pods"]), "VictoriaMetrics")


@block
def product(results: Json) -> str:
    both = zip(cases(results["quarter"]), cases(results["year"]), strict=True)
    rows = ([f"`{quarter['name']}`", *case_cells(quarter), *case_cells(year)] for quarter, year in both)
    head = "CPU s | quarter, first | again | ClickHouse | ratio | year, first | again | ClickHouse | ratio"
    longest_s, most_mib = (max(case[key] for case in cases(results["year"])) for key in ("wall_s", "peak_mib"))
    return f"{table(head, rows)}\n\nOver the year, the first runs answer within {rounded(longest_s)} s, in at most {rounded(most_mib)} MiB."


@block
def fan_out(results: Json) -> str:
    delivery, own = results["fan-out"]["topic"]["cpu_us_per_delivery"], results["fan-out"]["own"]["cpu_ms_per_event"]

    def row(name: str, text: str) -> list[Cell]:
        return [text, *(delivery[server][name] for server in ("ws", "grpc", "nats")), ratio(delivery["ws"][name], delivery["nats"][name])]

    head = "µs of CPU for each delivery | WebSocket | gRPC | NATS | WebSocket, ratio"
    return (
        f"{table(head, [row('alone', 'single events'), row('in_batches', 'batches of 100')])}\n\n"
        f"If each WebSocket follows its own user, an event takes {rounded(own['user_ws'])} ms in all, "
        f"and {rounded(own['without_subscribers'])} ms without subscribers."
    )


@block
def single_events(results: Json) -> str:
    scaling, prefix = results["scaling"], "single events, "

    def cell(name: str, key: str) -> str:
        ours, other = scaling[name][key], scaling[f"{name}, etcd"][key]
        is_worse = (ours < other and "a second" not in name) if key == "requests_per_s" else ours > other
        return f"{'**' * is_worse}{rounded(ours)}{'**' * is_worse} / {rounded(other)}"

    keys = ["requests_per_s", "cpu_us_per_request", "kib_per_request", "median_ms", "p99_ms"]
    names = sorted(name for name in scaling if name.startswith(prefix) and not name.endswith("etcd"))
    head = "Watershed / etcd | requests a second | µs of CPU each | KiB written each | median wait, ms | p99, ms"
    return table(head, ([name.removeprefix(prefix), *(cell(name, key) for key in keys)] for name in names))


def compaction_us(results: Json) -> float:
    written = results["attributes"]["written"]
    return float(written["maintained"]["cpu_us_per_event"] - written["archived"]["cpu_us_per_event"])


@block
def span_cost(results: Json) -> str:
    def paced(text: str, name: str) -> list[Cell]:
        found = [results["scaling"].get(f"{spans} spans, {name}", {}) for spans in (512, 20)]
        return [text, *(one.get(key, "") for key in ("cpu_us_per_span", "kib_per_request") for one in found)]

    rows = [
        paced("one node", "one node"),
        paced("three nodes, one shard", "three nodes"),
        paced("three nodes, 128 shards, spread by a threshold of 40 000", "three nodes, 128 shards, by threshold"),
        paced("three nodes, over all of 16 shards", "three nodes, over 16 shards"),
        ["the same at saturation, where requests share commits", results["cluster"]["result"]["server_cpu_us_per_record"], "", "", ""],
    ]
    head = "cluster | µs of CPU per span, 512 in a request | 20 in a request | KiB written for 512 | for 20"
    return (
        f"{table(head, rows)}\n\nA span takes {rounded(results['hot']['hot_file_bytes_per_record'])} bytes in the hot tier "
        f"and {rounded(results['spans']['lake']['bytes_per_record'])} in the lake. Compaction later adds "
        f"{rounded(compaction_us(results))} µs, measured with the [week of spans](#attributes)."
    )


@block
def node(results: Json) -> str:
    scaling = results["scaling"]
    three, six = (rounded(results["saturation"][f"saturated, {size} nodes"]["spans_per_s"]) for size in (3, 6))
    few, many = (rounded(scaling[f"idle, {shards} shards"]["cores"]) for shards in (4, 128))
    start, rules = scaling["start"], results["rules"]
    rows = {
        "resident memory of an idle node": f"{rounded(results['spans']['resident_bytes']['idle'] / 2**20)} MiB",
        "from the end of the burst of spans until all are in the lake": (
            f"{rounded(results['spans']['lake']['seconds_behind_the_last_ack'])} s"
        ),
        "three idle nodes": f"{few} cores with 4 shards, {many} with 128",
        "one tenant at full speed, with `high_volume_grow_after=0s` and each node limited to a fifth of a core": f"{three} spans/s on three nodes, {six} on six",
        "acknowledgement to subscriber at 20 000 events/s, p99": f"{rounded(results['tail']['ack_to_subscriber_ms']['p99'])} ms",
        "a trace among a million recent events, p99": f"{rounded(results['query']['trace_ms']['p99'])} ms",
        "start to first write, with five million spans in the log": f"{rounded(start['seconds'])} s, in {start['peak_mib']} MiB",
        "longest wait of a write on three such nodes, during an erasure and a replay": (
            f"{rounded(scaling['erasure']['longest_wait_ms'] / 1000)} s"
        ),
        f"{count(rules['rules'])} alert rules a minute at 10 000 events/s; 70 % PromQL, 25 % searches, 5 % SQL": (
            f"{rounded(rules['mixed']['cores'])} cores"
        ),
    }
    return table("measure | result", rows.items())


@block
def engines(results: Json) -> str:
    def row(lake: str, name: str, query: Json) -> list[Cell]:
        peers = [query.get(f"{peer}_cpu_ms", "") for peer in ("clickhouse", "duckdb")]
        return [lake, f"`{name}`", query["cpu_ms"], *peers, ratio(query["cpu_ms"], min(filter(None, peers)))]

    head = "lake | query | Watershed | ClickHouse {clickhouse} | DuckDB {duckdb} | ratio to the faster"
    rows = (row(lake, *entry) for lake in ("events", "spans") for entry in results[f"files-of-{lake}"]["queries"].items())
    return table(head.format_map(results["files-of-events"]), rows)


@block
def attributes(results: Json) -> str:
    def row(name: str, text: str) -> list[Cell]:
        runs = [results["attributes"]["cpu_ms"][name][engine] for engine in ("watershed", "map", "json")]
        return [text, *(" / ".join(map(rounded, one)) for one in runs), ratio(runs[0][0], min(runs[1][0], runs[2][0]))]

    names = {
        "filter": "filter by an attribute",
        "group": "group by an attribute",
        "facet": "facets of one customer",
        "newest": "newest 200 of one customer",
        "filter_by_resource": "filter by a resource attribute",
        "group_by_resource": "group by a resource attribute",
        "operations": "operations of one service",
        "volume": "spans by service and hour",
    }
    head = "CPU ms, first / again | Watershed | ClickHouse, Map | ClickHouse, JSON | first, ratio to the faster"
    return table(head, map(row, names, names.values()))


@block
def aged(results: Json) -> str:
    report = results["aged"]
    year, resume = report["year"]["lake"], results["resume"]
    works = ["start", "10 commits", "first query of the last hour"]
    requests = ([work, *(count(report[lake][work]["requests"]) for lake in ("day", "year"))] for work in works)
    jobs = {
        "erase one person": report["one person"],
        "erase 100 persons": report["100 persons"],
        "remove one tenant's oldest month": report["retention"]["first"],
        "retention after a restart, with nothing to do": report["retention"]["second"],
    }
    reads = ([text, count(job.get("data_file_reads", 0)), count(job.get("PUT", 0))] for text, job in jobs.items())
    kept, expired = resume["with the snapshot of the token"], resume["after it has expired"]
    return "\n\n".join(
        [
            f"The year has {count(year['rows'])} events in {count(year['files'])} files.",
            table("requests to the bucket | a day's lake | a year's", requests),
            table("in the year's lake | reads of data files | writes of any file", reads),
            f"In `resume.py`, a subscriber has missed six events in six of {count(resume['lake']['files'])} files. "
            f"Resuming takes {kept['data_file_reads']} reads of data files, and {expired['data_file_reads']} after the "
            "snapshot of its token has expired; it then also reads all manifests.",
        ]
    )


@block
def r2(results: Json) -> str:
    report = results["r2"]
    names = {"A": "class A", "B": "class B", "CatalogRead": "catalog reads", "CatalogWrite": "catalog commits", "total": "all"}
    used = report["requests_after_warm_up"]
    rows = ([text, count(used[name]["count"]), f"${used[name]['dollars_per_month']:.2f}"] for name, text in names.items())
    head = "requests | in minutes 15 to 25 | a month at [list prices](lake.md#requests-and-their-price), without free allowances"
    writes, queries = (f"{one['failed']} of {count(one['failed'] + one['succeeded'])}" for one in (report["writes"], report["queries"]))
    return f"{table(head, rows)}\n\n{writes} writes and {queries} queries failed."


@block
def policies(results: Json) -> str:
    cpu_us = results["policies"]["cpu_us_per_span"]
    names = {
        "twenty_on_columns": "twenty on columns",
        "twenty_with_three_on_attributes": "twenty, of which three on attributes",
        "removal_from_all": "one that removes an attribute of every span",
    }
    rows = ([text, f"{(cpu_us[name] / cpu_us['no_rules'] - 1) * 100:.0f} %"] for name, text in names.items())
    return table("[rules](../reference/policies.md#rules) | added CPU", rows)


@block
def source_maps(results: Json) -> str:
    rates = [results["source-maps"][case]["errors_per_cpu_second"] for case in ("with_map", "without_map")]
    names = {"100 per request": "100 in a request", "1 per request": "one in a request, as SDKs send them"}
    head = "errors per CPU second, until they are acknowledged | with the map | without"
    return table(head, ([text, *(rate[name] for rate in rates)] for name, text in names.items()))


@block
def typescript(results: Json) -> str:
    report = results["typescript"]
    rows = ([f"`{name}`", rate] for name, rate in report["events_per_cpu_second"].items())
    return table(f"in Node.js {report['node']} | events per CPU second", rows)


@block
def optimizations(results: Json) -> str:
    cpu_ms = results["optimizations"]["cpu_ms"]
    rows = ([f"`{name}`", one["on"], one["off"], f"{rounded(one['off'] / one['on'])} ×"] for name, one in cpu_ms.items())
    return table("name | CPU ms with it | without | gain", rows)


@block
def capacity(results: Json) -> str:
    """At a million spans a second, a microsecond for each is a core."""
    scaling, queries, week = results["scaling"], results["files-of-spans"]["queries"], results["attributes"]

    def gb_per_s(spans: int, name: str) -> str:
        return rounded(scaling[f"{spans} spans, {name}"]["kib_per_request"] * 1024 / spans / 1000)

    def hour(cpu_ms_per_million: float) -> str:
        return f"{rounded(cpu_ms_per_million * 3.6 / 64)} s"

    spread = "three nodes, over 16 shards"
    rows: list[list[Cell]] = [
        [
            "cores for ingest, replication and archiving",
            results["cluster"]["result"]["server_cpu_us_per_record"],
            "[CPU per span](benchmarks.md#batches-of-spans) at saturation; small requests need several times as much",
        ],
        ["cores for compaction", compaction_us(results), "its CPU per span"],
        [
            "writes to the hot tier",
            f"{gb_per_s(512, 'three nodes')} to {gb_per_s(512, spread)} GB/s in all; up to {gb_per_s(20, spread)} with 20 spans a request",
            "the bytes of a request, with all commits shared and with none",
        ],
        ["lake", f"{rounded(results['spans']['lake']['bytes_per_record'] * 0.0864)} TB per day", "bytes per span"],
        [
            "p99 by service over one hour",
            hour(queries["percentiles"]["cpu_ms"]),
            "[CPU per million spans](benchmarks.md#the-same-parquet-files), divided among 64 free cores",
        ],
        [
            "count by an attribute over one hour",
            f"{hour(queries['by_attribute']['cpu_ms'])}; {hour(week['cpu_ms']['group']['watershed'][0] * 1e6 / week['spans'])}",
            "the same, from JSON and from a [derived column](benchmarks.md#attributes)",
        ],
    ]
    return table("resource | estimate | basis", rows)
