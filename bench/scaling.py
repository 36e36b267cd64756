"""Measures what a cluster costs and carries.

    python bench/scaling.py target/release/watershed [--earlier BINARY] [--etcd BINARY] [--only PATTERN] [--rounds 3]

Paced cases send spans in traces of four to all nodes in turn, and count the CPU time and the bytes
written until all are archived, less those of the idle cluster. Saturated cases limit each node to
a fifth of a core, and need root and cgroup v1. Cases of single events count all that the servers use
while they are sent. The start and the erasure have a log of `--events` spans.

`--earlier` and `--etcd` are measured in the same run. Paced cases and those of single events run in
turn for several rounds, and the round with the least CPU time counts.
"""

import argparse
import json
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from cgroups import limited
from node import Node, Server, free_address, print_report, serve, wait_until
from single_events import CONNECTIONS, etcd, send

PACED_S = 12
# Spans a request, and a second.
LARGE, SMALL = (512, 4_096), (20, 1_200)
SHARE_US = 20_000
ALL_SHARDS = "high_volume_tenants=default"
LONG_LOG = ["hot_retention=1day", "flush_interval=5s", "high_volume_threshold=0"]
PERSON = {"event_type": "track", "event_name": "Click", "actor_id": "ann"}
# Nodes, requests a second, and connections.
SINGLE = {
    "three nodes, 500 a second": (3, 500, CONNECTIONS),
    "one node, 1000 a second": (1, 1_000, CONNECTIONS),
    "one node, at saturation": (1, 0, CONNECTIONS),
    "three nodes, at saturation": (3, 0, CONNECTIONS),
    "one node, one sender": (1, 0, 1),
    "three nodes, one sender": (3, 0, 1),
    "one node, four senders": (1, 0, 4),
}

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


def used(nodes: Sequence[Server]) -> tuple[float, float, int]:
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
    with cluster(binary, size, ["high_volume_grow_after=0s"], is_limited=True) as nodes:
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


def after(seconds: float) -> Callable[[], bool]:
    end = time.monotonic() + seconds
    return lambda: time.monotonic() >= end


def single(start: Callable[[int], AbstractContextManager[Sequence[Server]]], size: int, rate: int, connections: int) -> Report:
    with start(size) as servers:
        send(servers, rate, connections, after(1))
        # One sender takes each node in turn, because only one of them leads.
        turns = [[server] for server in servers] if connections == 1 else [list(servers)]
        before = used(servers)
        waits = sorted(wait for turn in turns for wait in send(turn, rate, connections, after(PACED_S / len(turns))))
        seconds, cpu_ms, written = (new - old for old, new in zip(before, used(servers)))
        return {
            "requests_per_s": round(len(waits) / seconds),
            "cpu_us_per_request": round(cpu_ms * 1000 / len(waits)),
            "kib_per_request": round(written / 1024 / len(waits), 1),
            "median_ms": round(waits[len(waits) // 2] * 1000, 2),
            "p99_ms": round(waits[len(waits) * 99 // 100] * 1000, 2),
        }


def fill(sender: str, nodes: list[Node], events: int) -> None:
    """Stores and archives at least so many spans."""
    while stored(nodes) < events:
        with start_senders(sender, nodes[:1], ["--seconds=900"])[0] as one:
            wait_until("the log is long", lambda: one.poll() is not None or stored(nodes) >= events, 0.5)
            one.kill()
    nodes[0].wait_until_archived()


def restart(sender: str, binary: str, events: int) -> Report:
    with tempfile.TemporaryDirectory(dir=".") as work:
        with serve(binary, work, LONG_LOG) as node:
            fill(sender, [node], events)
        started = time.monotonic()
        with serve(binary, work, LONG_LOG) as node:
            node.store([PERSON])
            return {"seconds": round(time.monotonic() - started, 2), "cpu_ms": round(node.cpu_ms()), "peak_mib": node.peak_mib()}


def erasure(sender: str, binary: str, events: int) -> Report:
    """The waits of single events while a person is erased and a subscriber replays, until the files have shrunk."""
    with cluster(binary, 3, LONG_LOG) as nodes, ThreadPoolExecutor() as pool:

        def replicas(field: str) -> list[int]:
            return [replica[field] for replica in status(nodes)["replicas"]]

        def erase_and_replay() -> None:
            full = max(replicas("hot_bytes"))
            nodes[0].run("lake", "delete", "--tenant=default", f"--actor={PERSON['actor_id']}")
            nodes[1].run("tail", "--from=earliest", f"--count={min(events, 500_000)}")
            wait_until("the logs are trimmed", lambda: sum(replicas("trimmed_seq")) > 3 * events, 1)
            wait_until("the files have shrunk", lambda: max(replicas("hot_bytes")) < max(full / 10, 64 << 20), 1)
            time.sleep(5)

        nodes[0].store([PERSON])
        fill(sender, nodes, events)
        terms, work = sum(replicas("term")), pool.submit(erase_and_replay)
        waits = send(nodes, 50, CONNECTIONS, work.done)
        work.result()
        return {"longest_wait_ms": round(waits[-1] * 1000), "elections": (sum(replicas("term")) - terms) // 3}


def main(binary: str, earlier: str | None, etcd_binary: str | None, only: str, rounds: int, events: int) -> None:
    cases = {}
    programs = {"": binary} | ({", earlier": earlier} if earlier else {})
    for name, shape in SINGLE.items():
        for label, program in programs.items():
            cases[f"single events, {name}{label}"] = partial(single, partial(cluster, program, settings=[]), *shape)
        if etcd_binary:
            cases[f"single events, {name}, etcd"] = partial(single, partial(etcd, etcd_binary), *shape)
    for label, program in programs.items():
        cases[f"start{label}"] = partial(restart, binary, program, events)
        cases[f"erasure{label}"] = partial(erasure, binary, program, events)
    for load in LARGE, SMALL:
        run = partial(paced, binary, binary, load=load)
        for label, program in programs.items():
            cases[f"{load[0]} spans, one node{label}"] = partial(paced, binary, program, 1, load, [])
            cases[f"{load[0]} spans, three nodes{label}"] = partial(paced, binary, program, 3, load, [])
        cases[f"{load[0]} spans, three nodes, over 16 shards"] = partial(run, size=3, settings=["shards=16", ALL_SHARDS])
    by_threshold = ["shards=128", "high_volume_threshold=40000", "high_volume_grow_after=0s"]
    cases["512 spans, three nodes, 128 shards, by threshold"] = partial(paced, binary, binary, 3, LARGE, by_threshold)
    cases |= {f"idle, {shards} shards": partial(idle, binary, shards) for shards in (4, 128)}
    cases |= {f"saturated, {size} nodes": partial(saturated, binary, size) for size in (3, 6)}
    report: dict[str, Report] = {}
    for number in range(rounds):
        for name in (name for name in cases if re.search(only, name) and (number == 0 or re.search("spans|single", name))):
            try:
                result = cases[name]()
            except (ConnectionError, subprocess.CalledProcessError) as error:
                if not name.endswith("earlier"):
                    raise
                result = {"failed": str(error)}
            print(name, result, file=sys.stderr)
            report[name] = min(result, report.get(name, result), key=lambda one: one.get("cpu_us_per_span", one.get("cpu_us_per_request", 0)))
    print_report(report)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--earlier")
    parser.add_argument("--etcd", dest="etcd_binary")
    parser.add_argument("--events", type=int, default=10_000_000)
    parser.add_argument("--only", default="")
    parser.add_argument("--rounds", type=int, default=3)
    main(**vars(parser.parse_args()))
