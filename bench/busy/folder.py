"""The folder that keeps a day between runs.

day.json    its parameters, range and costs; written last
kept/       the node's data as it was stored, which no binary opens again
prepared/   a copy that the binary under test has maintained, with the states of the built-in views
node/       the copy that is being served: always here, because a lake has absolute paths
other/      the data of ClickHouse or VictoriaMetrics
truth.tsv   the events of a product with their true persons, for ClickHouse
"""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from bucket import serve_bucket
from metrics import HEADERS, Connection
from node import Node, Server, free_address, serve, wait_until

from busy import clickhouse, events, pods, product

PATH_HEADERS = {"/v1/traces": HEADERS["otlp"], "/v1/logs": HEADERS["otlp"], "/api/v1/write": HEADERS["remote-write"]}
QUIET_WAIT_MAX_S = 120
# The hours of a small day would be merged into a file that settles only after midnight. Busy hours are never merged.
SETTINGS = ["lake.partition_max=hour"]


def settings_of(day: dict[str, Any]) -> list[str]:
    return SETTINGS if day["series"] or day["hours"] <= events.HOURS else []


def wait_until_quiet(server: Server, period_s: float = 0.2) -> None:
    """Waits for a period in which the server uses less than 3 % of a core."""
    for _ in range(int(QUIET_WAIT_MAX_S / period_s)):
        before_ms = server.cpu_ms()
        time.sleep(period_s)
        if server.cpu_ms() - before_ms < 30 * period_s:
            return
    print(f"the server is still busy after {QUIET_WAIT_MAX_S} s, which counts in the next figures", file=sys.stderr)


def ahead_settings(binary: str) -> list[str]:
    """Shortens the pauses of the work ahead. Empty for a binary that prepares no views."""
    return ["lake.state_interval=5s"] if b"state_interval" in subprocess.check_output([binary, "config"]) else []


def maintain(node: Node) -> None:
    """Settles the files and waits for their states, which stay in the node's folder."""
    # One round rewrites only some of the files of an earlier release.
    wait_until("the files are settled", lambda: b"\t0 added" in node.run("lake", "maintain").splitlines()[0])
    now_s = time.time()
    if ahead_settings(node.binary):
        wait_until("the views are prepared", lambda: node.metric("watershed_views_prepared_timestamp_seconds") > now_s, 2)
    wait_until_quiet(node, 2)


def remove(path: Path) -> None:
    if path.exists():
        shutil.rmtree(path)


def copy(source: Path, target: Path) -> None:
    def copy_file(old: str, new: str) -> None:
        is_immutable = Path(old).is_relative_to(source / "lake") and old.endswith((".parquet", ".avro"))
        is_immutable |= Path(old).is_relative_to(source / "lake-cache")
        (os.link if is_immutable else shutil.copy2)(old, new)

    remove(target)
    shutil.copytree(source, target, copy_function=copy_file)


def shut_down(server: Server) -> None:
    os.kill(server.pid, signal.SIGTERM)
    wait_until("the server has exited", lambda: os.waitid(os.P_PID, server.pid, os.WEXITED | os.WNOWAIT | os.WNOHANG))


def send(server: Server, requests: Iterator[events.Request]) -> int:
    connection, total = Connection(server), 0
    for path, count, body in requests:
        connection.call(path, body, PATH_HEADERS.get(path, {"Content-Type": "application/json"}))
        total += count
    return total


def delete(node: Node, rows: str) -> None:
    # On a terminal, the command would ask for a confirmation.
    command = [node.binary, "lake", "delete", "--tenant=default", rows, f"--endpoint={node.grpc_url}"]
    subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=True)


def empty_hot_tier(node: Node) -> None:
    """Archived events stay in the log for ten minutes of a node's life, unless a deletion removes them."""
    node.store([{"event_type": "log", "event_name": "marker", "actor_id": "marker"}])
    delete(node, "--actor=marker")

    def is_trimmed() -> bool:
        return all(shard["trimmed_seq"] == shard["tail_seq"] for shard in json.loads(node.call("/v1/status"))["shards"])

    wait_until("the hot tier is empty", is_trimmed, 0.5)


def store(folder: Path, binary: str, day: dict[str, Any]) -> None:
    # Files settle five minutes after the end of their hour or day.
    period_s = product.DAY_S if day["product"] else 3600
    to_s = (int(time.time()) - 360) // period_s * period_s
    day = day | {"from_s": to_s - 3600 * day["hours"], "to_s": to_s, "folder": str(folder)}
    for name in ["node", "kept", "other"]:
        remove(folder / name)
    if day["product"]:
        requests = product.requests(day, folder / "truth.tsv")
    elif day["series"]:
        requests = pods.requests(day)
    else:
        requests = events.Day(day["seed"], day["timed_ids"]).requests(day["events"], day["from_s"], day["hours"])
    with serve(binary, folder / "node", [*settings_of(day), *ahead_settings(binary), "flush_interval=20s", "hot_retention=1s"]) as node:
        before_ms = node.cpu_ms()
        total = send(node, requests)
        node.wait_until_archived()
        maintain(node)
        day |= {"stored": total, "cpu_us_per_event": round((node.cpu_ms() - before_ms) * 1000 / total, 1)} | node.lake_size(total)
        empty_hot_tier(node)
        wait_until_quiet(node, 2)
        files = [Path(file["path"].removeprefix("file://")) for file in json.loads(node.run("lake", "files", "--json"))["files"]]
        day["settled_files"] = sum(path.name.startswith("settled-") for path in files)
        day["paths"] = [str(path.relative_to(folder / "node")) for path in files]
        shut_down(node)
    (folder / "node").rename(folder / "kept")
    (folder / "day.json").write_text(json.dumps(day, indent=2))


def store_other(folder: Path, day: dict[str, Any], programs: Path) -> float | None:
    """Returns the µs of CPU that VictoriaMetrics took for a point."""
    other, cpu_us = folder / "other", None
    if (other / "complete").exists():
        stored: float | None = json.loads((other / "complete").read_text() or "null")
        return stored
    remove(other)
    if day["series"]:
        with pods.serve_victoriametrics(programs, other) as server:
            before_ms = server.cpu_ms()
            total = send(server, pods.requests(day))
            server.call("/internal/force_flush")
            server.call("/internal/force_merge")
            wait_until_quiet(server, 2)
            cpu_us = round((server.cpu_ms() - before_ms) * 1000 / total, 2)
            shut_down(server)
    elif day["product"]:
        clickhouse.store_product(other, folder / "truth.tsv")
    else:
        clickhouse.store(other, [folder / "kept" / path for path in day["paths"]])
    (other / "complete").write_text(json.dumps(cpu_us))
    return cpu_us


def prepare(folder: Path, binary: str, settings: list[str]) -> tuple[float, float]:
    """Lets a binary bring a copy up to its own formats, and then prepare its views. Returns the CPU seconds of each."""
    copy(folder / "kept", folder / "node")
    ahead, cpu_s = ahead_settings(binary), []
    for more in [["lake.prepared_events=0"] if ahead else [], []]:
        with serve(binary, folder / "node", ahead + settings + more) as node:
            maintain(node)
            cpu_s.append(node.cpu_ms() / 1000)
            shut_down(node)
        if more:
            remove(folder / "node/lake-cache/states")
    remove(folder / "prepared")
    (folder / "node").rename(folder / "prepared")
    return cpu_s[0], cpu_s[1]


def move_to_bucket(stack: ExitStack, binary: str, data: Path, nodes: int) -> list[tuple[Path, list[str]]]:
    """Restores the events of `data` into the delayed bucket. Returns the folder and the settings of each node."""
    work = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=data.parent)))
    settings = [*stack.enter_context(serve_bucket(work / "s3")).settings, "lake.catalog=cluster"]
    with serve(binary, data, SETTINGS) as node:
        node.run("backup", str(work / "backup"))
    restore = [binary, "restore", str(work / "backup"), f"--data-dir={work / '0'}"]
    subprocess.check_output([*restore, *(f"--set={one}" for one in settings)])
    remove(work / "backup")
    (work / "secret").write_text("the secret of a benchmark")
    addresses = [free_address() for _ in range(nodes)]
    settings += [f"join={addresses[0]}", f"cluster_secret_file={work / 'secret'}"]
    return [(work / str(at), [*settings, f"cluster_addr={own}", f"advertise_addr={own}"]) for at, own in enumerate(addresses)]


def serve_all(stack: ExitStack, binary: str, members: list[tuple[Path, list[str]]], settings: list[str]) -> list[Node]:
    """After a restart, a node is ready only once most of the others have started."""
    with ThreadPoolExecutor(len(members)) as threads:
        nodes = list(threads.map(lambda one: stack.enter_context(serve(binary, one[0], settings + one[1])), members))
    if nodes[1:]:
        wait_until("the replicas are placed", lambda: not json.loads(nodes[0].run("cluster", "status", "--json")).get("next_step"), 1)
    return nodes


def erase_user(node: Node, _day: dict[str, Any]) -> None:
    """Deletes the buyer with the most events, whose rows are in many files."""
    busiest = "SELECT actor_id FROM events WHERE event_name = 'Purchase' GROUP BY 1 ORDER BY count(*) DESC, 1 LIMIT 1"
    delete(node, f"--actor={node.sql(busiest)[0]['actor_id']}")
    maintain(node)


def expire_first_day(node: Node, day: dict[str, Any]) -> None:
    days = (int(time.time()) - day["from_s"]) // product.DAY_S - 1
    with tempfile.NamedTemporaryFile("w", suffix=".json") as policy:
        policy.write(json.dumps({"retention": {"default": f"{days}d"}}))
        policy.flush()
        node.run("policies", "apply", "--tenant=default", "--yes", policy.name)
    maintain(node)


DELETIONS = {"erasure": erase_user, "retention": expire_first_day}
