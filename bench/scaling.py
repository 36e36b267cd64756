"""Measures what a cluster costs and carries.

    python bench/scaling.py target/release/watershed [--earlier BINARY] [--only PATTERN] [--rounds 3]

Paced cases send spans in traces of four to all nodes in turn, and count the CPU time and the bytes
written until all are archived, less those of the idle cluster. Saturated cases limit each node to
a fifth of a core, and need root and cgroup v1. `--earlier` is measured on one node too. Paced cases run in
turn for several rounds, and the round with the least CPU time counts.
"""

import argparse
import json
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from cgroups import limited
from node import Node, free_address, print_report, serve, wait_until

PACED_S = 12
# Spans a request, and a second.
LARGE, SMALL = (512, 4_096), (20, 1_200)
SHARE_US = 20_000
ALL_SHARDS = "high_volume_tenants=default"

Report = dict[str, Any]


@contextmanager
def cluster(binary: str, size: int, settings: list[str], is_limited: bool = False) -> Iterator[list[Node]]:
    with ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="."))).resolve()
        (work / "secret").write_text("the secret of a benchmark")
        addresses, nodes = [free_address() for _ in range(size)], []
        for address in addresses:
            member = [f"join={addresses[0]}", f"cluster_addr={address}", f"advertise_addr={address}"]
            member += [f"cluster_secret_file={work / 'secret'}", f"lake_dir={work / 'lake'}"]
            launcher = stack.enter_context(limited("cpu.cfs_quota_us", SHARE_US)) if is_limited else []
            nodes.append(stack.enter_context(serve(binary, work / address[-5:], settings + member * (size > 1), launcher=launcher)))
        wait_until("the replicas are placed", lambda: not status(nodes)["next_step"], 1)
        time.sleep(3)
        yield nodes


def status(nodes: list[Node]) -> Report:
    return dict(json.loads(nodes[0].call("/v1/cluster")))


def used(nodes: list[Node]) -> tuple[float, float, int]:
    """The time, and the CPU milliseconds and bytes written so far."""
    written = (int(Path(f"/proc/{node.pid}/io").read_text().split("\nwrite_bytes:")[1].split()[0]) for node in nodes)
    return time.monotonic(), sum(node.cpu_ms() for node in nodes), sum(written)


def idle_cores(nodes: list[Node], seconds: int) -> float:
    before = used(nodes)
    time.sleep(seconds)
    return (used(nodes)[1] - before[1]) / 1000 / seconds


def start_senders(sender: str, nodes: list[Node], flags: list[str], stagger_s: float = 0) -> list[subprocess.Popen[bytes]]:
    senders = []
    for node in nodes:
        command = [sender, "bench", "ingest", f"--endpoint={node.grpc_url}", f"--pid={node.pid}", *flags]
        senders.append(subprocess.Popen(command, stdout=subprocess.DEVNULL))
        time.sleep(stagger_s)
    return senders


def stored(nodes: list[Node]) -> int:
    """The events in all shards."""
    tails: dict[int, int] = {}
    for replica in status(nodes)["replicas"]:
        if replica["shard"] is not None:
            tails[replica["shard"]] = max(replica["tail_seq"], tails.get(replica["shard"], 0))
    return sum(tail - 1 for tail in tails.values())


def paced(sender: str, binary: str, size: int, load: tuple[int, int], settings: list[str]) -> Report:
    batch, rate = load
    with cluster(binary, size, [f"flush_interval={PACED_S + 3}s", *settings]) as nodes:
        idle, before = idle_cores(nodes, 3), used(nodes)
        flags = [f"--seconds={PACED_S}", f"--batch={batch}", f"--rate={rate // size}", "--connections=1"]
        for one in start_senders(sender, nodes, flags, batch / rate):
            one.wait()
        for node in nodes:
            node.wait_until_archived()
        seconds, cpu_ms, written = (new - old for old, new in zip(before, used(nodes)))
        spans = stored(nodes)
        return {"cpu_us_per_span": round((cpu_ms - idle * seconds * 1000) * 1000 / spans, 1), "kib_per_request": round(written / 1024 / spans * batch)}


def idle(binary: str, shards: int) -> Report:
    with cluster(binary, 3, [f"shards={shards}"]) as nodes:
        return {"cores": round(idle_cores(nodes, 15), 4)}


def saturated(binary: str, size: int) -> Report:
    with cluster(binary, size, [], is_limited=True) as nodes:
        senders = start_senders(binary, nodes, ["--seconds=200"])
        # The tenant is spread by the events of a minute.
        time.sleep(70)
        before, started = stored(nodes), time.monotonic()
        time.sleep(40)
        rate = (stored(nodes) - before) / (time.monotonic() - started)
        for one in senders:
            one.kill()
            one.wait()
        return {"spans_per_s": round(rate), "shards": len(status(nodes)["tenants"][0]["shards"])}


def main(binary: str, earlier: str | None, only: str, rounds: int) -> None:
    cases = {}
    for load in LARGE, SMALL:
        run = partial(paced, binary, binary, load=load)
        cases[f"{load[0]} spans, one node"] = partial(run, size=1, settings=[])
        if earlier:
            cases[f"{load[0]} spans, one node, earlier"] = partial(paced, binary, earlier, 1, load, [])
        cases[f"{load[0]} spans, three nodes"] = partial(run, size=3, settings=[])
        cases[f"{load[0]} spans, three nodes, over 16 shards"] = partial(run, size=3, settings=["shards=16", ALL_SHARDS])
    by_threshold = ["shards=128", "high_volume_threshold=40000", "high_volume_grow_after=0s"]
    cases["512 spans, three nodes, 128 shards, by threshold"] = partial(paced, binary, binary, 3, LARGE, by_threshold)
    cases |= {f"idle, {shards} shards": partial(idle, binary, shards) for shards in (4, 128)}
    cases |= {f"saturated, {size} nodes": partial(saturated, binary, size) for size in (3, 6)}
    report: dict[str, Report] = {}
    for number in range(rounds):
        for name in (name for name in cases if re.search(only, name) and (number == 0 or "spans" in name)):
            result = cases[name]()
            print(name, result, file=sys.stderr)
            report[name] = min(result, report.get(name, result), key=lambda one: one.get("cpu_us_per_span", 0))
    print_report(report)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--earlier")
    parser.add_argument("--only", default="")
    parser.add_argument("--rounds", type=int, default=3)
    main(**vars(parser.parse_args()))
