"""Measures the requests of every view over a busy day, of metrics over pods that come and go, or of analytics over months.

    python bench/busy_day.py FOLDER BINARY [BINARY ...] [--events 10000000] [--compare] [--only lookup 'outliers*']
    python bench/busy_day.py FOLDER BINARY [BINARY ...] --series 200000 [--compare]
    python bench/busy_day.py FOLDER BINARY [BINARY ...] --product [--hours 2184] [--compare] [--after erasure]

The first binary stores the day in FOLDER, where it stays. Each case starts a node on a new copy, so
it gains nothing from another case or run. It runs once, and again with the range moved by 30 s.
Needs numpy, and for --compare chdb or VictoriaMetrics. Prints a table for each binary.
"""

import argparse
import fcntl
import json
import statistics
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from fnmatch import fnmatch
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

from busy import analytics, cases, clickhouse, events, folder, pods
from busy.client import Case, Client, iso
from metrics import TARGET
from node import Node, Server

DEFAULTS = {"events": 10_000_000, "timed_ids": False, "product": False, "series": 0, "hours": 8, "scrape_s": 60, "seed": 1}
QUARTER_HOURS = 13 * 7 * 24
SCAN_EVENTS = 10_000_000
# A range that ends now does not start at a round time.
SHIFTS_S = (7, 37)
ROW = "{:34} {:9} {:>7} {:>7} {:>7} {:>8} {:>6} {:>7} {:>7}  {:7} {}"

Report = dict[str, Any]


@dataclass
class Cluster(Server):
    """Requests go to the first node, and the CPU time is that of all."""

    nodes: list[Node]

    def cpu_ms(self) -> float:
        return sum(node.cpu_ms() for node in self.nodes)


def attempt(server: Server, case: Case, client: Client) -> Report:
    before_ms, began = server.cpu_ms(), time.monotonic()
    report: Report
    try:
        result = case.run(client)
        report = {"status": "200", "check": case.check(result)}
        if case.figures:
            report["figures"] = [float(figure) for figure in case.figures(result) if figure]
    except HTTPError as error:
        report = {"status": str(error.code), "error": error.read().decode(errors="replace")}
    except Exception as error:
        # Also a broken connection, or a response of another shape.
        report = {"status": "timeout" if isinstance(error, TimeoutError) else "failed", "error": repr(error)}
    report["wall_s"] = time.monotonic() - began
    # A server that has died has no figures.
    with suppress(OSError, IndexError):
        report["cpu_s"] = (server.cpu_ms() - before_ms) / 1000
        report["peak_mib"] = server.peak_mib()
    return report


def measure(server: Server, case: Case, day: Report, options: argparse.Namespace) -> list[Report]:
    """The first run and, unless it fails, the moved one."""
    folder.wait_until_quiet(server)
    runs = []
    for shift_s in SHIFTS_S:
        client = Client(server.url, day["from_s"] + shift_s, day["to_s"] + shift_s, options.timeout, options.environment)
        runs.append(attempt(server, case, client))
        if "error" in runs[-1]:
            break
    return runs


def measure_clickhouse(options: argparse.Namespace, statement: str, day: Report) -> Report:
    from_s, to_s = day["from_s"] + SHIFTS_S[0], day["to_s"] + SHIFTS_S[0]
    return clickhouse.measure(options.folder / "other", statement, from_s, to_s, options.timeout)


def measure_other(options: argparse.Namespace, case: Case, day: Report) -> Report:
    if not day["series"]:
        return measure_clickhouse(options, case.clickhouse, day) if case.clickhouse else {}
    with pods.serve_victoriametrics(options.programs, options.folder / "other") as server:
        first = measure(server, case, day, options)[0]
    return first if first.get("check") == "ok" else {"error": first.get("error", "the result is empty")}


def measure_scan(options: argparse.Namespace, day: Report) -> float | None:
    runs = [measure_clickhouse(options, cases.SCAN, day) for _ in range(3)]
    if any("error" in run for run in runs):
        print(f"the scan failed: {runs}")
        return None
    scan_s = float(statistics.median(run["cpu_s"] for run in runs) * min(1, SCAN_EVENTS / day["stored"]))
    print(f"a scan of {min(SCAN_EVENTS, day['stored'])} events: {scan_s:.3f} CPU s")
    return scan_s


def compared(runs: list[Report], other: Report) -> list[Report]:
    """The runs and then the other's, with a verdict in place of their figures."""
    if "figures" in runs[0] and "figures" in other:
        runs[0]["check"] = "equal" if runs[0]["figures"] == other["figures"] else "DIFFERENT"
    return [{name: value for name, value in run.items() if name != "figures"} for run in [*runs, other]]


def print_row(case: Case, runs: list[Report], other: Report, scan_s: float | None) -> None:
    def seconds(run: Report, name: str = "cpu_s") -> str:
        return f"{run[name]:.3f}" if name in run else "-"

    def ratio(base_s: float | None) -> str:
        return f"{first['cpu_s'] / base_s:.2f}" if base_s and "error" not in first else "-"

    first, again, last = runs[0], runs[1] if runs[1:] else {}, runs[-1]
    notes = list(dict.fromkeys(run.get("check") or run["error"] for run in runs))
    if runs[2:]:
        notes.append(f"after the deletion: {seconds(last)}")
    if "error" in other:
        notes.append(f"other: {other['error']}")
    figures = [seconds(first), seconds(again), seconds(first, "wall_s"), last.get("peak_mib", "-")]
    figures += [ratio(scan_s), seconds(other), ratio(other.get("cpu_s"))]
    print(ROW.format(case.name, case.kind, *figures, last["status"], " ".join("; ".join(notes).split())[:240]), flush=True)


def open_day(options: argparse.Namespace) -> Report:
    given = {name: value for name in DEFAULTS if (value := getattr(options, name)) is not None}
    path = options.folder / "day.json"
    if not path.exists():
        length = {} if options.series else {"hours": QUARTER_HOURS if options.product else events.HOURS}
        folder.store(options.folder, options.binaries[0], DEFAULTS | length | given)
    day: Report = DEFAULTS | json.loads(path.read_text())
    for name, value in (given | {"folder": str(options.folder)}).items():
        if day[name] != value:
            sys.exit(f"{path} has {name} = {day[name]}, not {value}; name a new folder")
    print(f"{day['stored']} events from {iso(day['from_s'])} to {iso(day['to_s'])} in {day['files']} files", end=", ")
    print(f"{day['settled_files']} settled; each event took {day['cpu_us_per_event']} µs and {day['bytes_per_event']} bytes")
    return day


def select(day: Report, patterns: list[str]) -> list[Case]:
    known = pods.cases(day["scrape_s"]) if day["series"] else analytics.cases() if day["product"] else cases.cases(day["from_s"])
    selected: dict[str, Case] = {}
    for pattern in patterns:
        if not (found := {case.name: case for case in known if fnmatch(case.name, pattern) or pattern == case.kind}):
            sys.exit(f"no case matches {pattern}; the names are {' '.join(case.name for case in known)}")
        selected |= found
    return list(selected.values())


def measure_all(options: argparse.Namespace, binary: str, day: Report, selected: list[Case]) -> Iterator[tuple[Case, list[Report]]]:
    settings = folder.settings_of(day) + options.set
    if not options.as_stored:
        print("CPU s of its maintenance: {:.1f}; of preparing: {:.1f}".format(*folder.prepare(options.folder, binary, settings)))
    print(ROW.format("case", "kind", "first s", "again s", "wall s", "peak MiB", "scans", "other s", "× other", "status", "result"))
    source, data = options.folder / ("kept" if options.as_stored else "prepared"), options.folder / "node"
    members, is_local = [(data, list[str]())], options.nodes == 1 and not options.bucket
    with ExitStack() as stack:
        if not is_local:
            folder.copy(source, data)
            members = folder.move_to_bucket(stack, binary, data, options.nodes)
        if not (is_local or options.cold):
            with ExitStack() as started:
                for node in folder.serve_all(started, binary, members, settings + folder.ahead_settings(binary)):
                    folder.maintain(node)
        for case in selected:
            # A copy of the folder would not match the bucket.
            if is_local:
                folder.copy(source, data)
            for own, _ in members if options.cold else []:
                folder.remove(own / "lake-cache")
            with ExitStack() as started:
                nodes = folder.serve_all(started, binary, members, settings + ["lake.state_interval=1h"] * options.cold)
                cluster = Cluster(nodes[0].url, nodes[0].pid, nodes)
                runs = measure(cluster, case, day, options)
                if options.after:
                    folder.DELETIONS[options.after](nodes[0], day)
                    runs.append(measure(cluster, case, day, options)[0])
                yield case, runs


def run(options: argparse.Namespace) -> None:
    day = open_day(options)
    about = {name: value for name, value in day.items() if name != "paths"}
    selected = select(day, options.only)
    scan_s, others, rows = None, {}, []
    if options.compare:
        if other_us := folder.store_other(options.folder, day, options.programs):
            about["other_cpu_us_per_event"] = other_us
            print(f"VictoriaMetrics took {other_us} µs for each, so the ratio is {day['cpu_us_per_event'] / other_us:.1f}")
        scan_s = None if day["series"] or day["product"] else measure_scan(options, day)
        others = {case.name: measure_other(options, case, day) for case in selected}
    for binary in options.binaries:
        print(f"\n{binary}")
        for case, measured in measure_all(options, binary, day, selected):
            *runs, other = compared(measured, others.get(case.name, {}))
            print_row(case, runs, other, scan_s)
            rows.append({"binary": binary, "case": case.name, "kind": case.kind, "runs": runs, "other": other})
            if options.json:
                options.json.write_text(json.dumps({"day": about, "scan_s": scan_s, "rows": rows}, indent=2))
    for name in ["node", "prepared"]:
        folder.remove(options.folder / name)


def main(options: argparse.Namespace) -> None:
    options.folder = options.folder.resolve()
    options.folder.mkdir(parents=True, exist_ok=True)
    path = options.folder / "busy_day.lock"
    if not path.exists() and any(options.folder.iterdir()):
        sys.exit(f"{options.folder} has other files; name a new folder")
    with path.open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit(f"another run uses {options.folder}")
        run(options)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("binaries", nargs="+", help="the oldest first")
    parser.add_argument("--only", nargs="+", default=["*"], metavar="NAME", help="names of cases, patterns of names, or kinds")
    parser.add_argument("--compare", action="store_true", help="also measures ClickHouse, or VictoriaMetrics")
    parser.add_argument("--as-stored", action="store_true", help="skips each binary's `lake maintain`")
    parser.add_argument("--cold", action="store_true", help="starts with empty caches on disk, and prepares nothing")
    parser.add_argument("--bucket", action="store_true", help="reads from the delayed bucket")
    parser.add_argument("--nodes", type=int, default=1, help="several share the delayed bucket")
    parser.add_argument("--after", choices=folder.DELETIONS, help="runs each case once more, after this has deleted events")
    parser.add_argument("--environment", default="", help="chooses it in the views; the spans and lines are in `production`")
    parser.add_argument("--set", action="append", default=[], metavar="SETTING=VALUE", help="for the measured nodes")
    parser.add_argument("--timeout", type=float, default=150, help="seconds to wait for a response")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also writes the figures here")
    parser.add_argument("--programs", type=Path, default=TARGET / "foreign/prometheus/usr/bin", help="has victoria-metrics")
    new = parser.add_argument_group("a new day", f"defaults: {DEFAULTS}")
    new.add_argument("--events", type=int, help="approximate, and at least 34 000")
    new.add_argument("--timed-ids", action="store_true", default=None, help="trace ids begin with their time, as X-Ray's do")
    new.add_argument("--product", action="store_true", default=None, help="stores the analytics of a product instead")
    new.add_argument("--series", type=int, help="stores metrics instead, with about this many series in all")
    new.add_argument("--hours", type=int, help="23 for events, and 13 weeks for a product")
    new.add_argument("--scrape-s", type=int, help="seconds between the points of a series")
    new.add_argument("--seed", type=int)
    main(parser.parse_args())
