"""Starts a node for a benchmark, sends it requests and reads its use of CPU and memory. Needs Linux."""

import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

WAIT_MAX_S = 3600
ADDRESSES = ["grpc_addr=127.0.0.1:0", "http_addr=127.0.0.1:0"]


def wait_until(what: str, is_done: Callable[[], object], pause_s: float = 0.05) -> None:
    end = time.monotonic() + WAIT_MAX_S
    while not is_done():
        if time.monotonic() > end:
            sys.exit(f"waited {WAIT_MAX_S} s until {what}")
        time.sleep(pause_s)


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


@dataclass
class Server:
    url: str
    pid: int

    def call(self, path: str, body: Any = None) -> bytes:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, {"Content-Type": "application/json"})
        with urllib.request.urlopen(request, timeout=WAIT_MAX_S) as response:
            return bytes(response.read())

    def cpu_ms(self) -> float:
        # The id of a process's CPU clock, as `clock_getcpuclockid` computes it.
        return time.clock_gettime(~self.pid << 3 | 2) * 1000

    def peak_mib(self) -> int:
        return int(Path(f"/proc/{self.pid}/status").read_text().split("VmHWM:")[1].split()[0]) // 1024


@dataclass
class Node(Server):
    binary: str
    grpc_url: str
    postgres_url: str = ""

    def sql(self, statement: str) -> list[dict[str, Any]]:
        return list(json.loads(self.call("/v1/sql", {"sql": statement})))

    def metric(self, name: str) -> float:
        lines = self.call("/metrics").decode().splitlines()
        return next(float(line.split()[1]) for line in lines if line.startswith(f"{name} "))

    def run(self, *arguments: str) -> bytes:
        """Runs a command of the command line against this node."""
        return subprocess.check_output([self.binary, *arguments, "--endpoint", self.grpc_url])

    def store(self, events: list[dict[str, Any]]) -> None:
        for first in range(0, len(events), 5_000):
            part = events[first : first + 5_000]
            response = json.loads(self.call("/v1/native", part))
            if response["accepted"] != len(part):
                sys.exit(f"events were refused: {response}")

    def wait_until_archived(self) -> None:
        def is_archived() -> bool:
            return all(shard["archived_seq"] == shard["tail_seq"] for shard in json.loads(self.call("/v1/status"))["shards"])

        wait_until("all events are archived", is_archived, 0.2)

    def lake_size(self, events: int) -> dict[str, Any]:
        """The data files of the newest snapshot, which must hold this many events."""
        total = json.loads(self.run("lake", "stats", "--json"))["total"]
        if total["rows"] != events:
            sys.exit(f"the lake has {total['rows']} events, expected {events}")
        return {"files": total["files"], "bytes": total["bytes"], "bytes_per_event": round(total["bytes"] / events, 1)}


@contextmanager
def serve(
    binary: str,
    folder: str | Path,
    settings: list[str],
    environment: dict[str, str] | None = None,
    launcher: Sequence[str] = (),
    flags: Sequence[str] = (),
) -> Iterator[Node]:
    command = [*launcher, binary, "serve", *flags, f"--data-dir={folder}", *(f"--set={setting}" for setting in ADDRESSES + settings)]
    with tempfile.NamedTemporaryFile("r") as log, open(log.name, "w") as output:
        with subprocess.Popen(command, stderr=output, env=os.environ | (environment or {})) as process:
            try:
                text = ""
                while len(urls := re.findall(r"OTLP_ENDPOINT=(\S+)\s", text)) < 2:
                    if process.poll() is not None:
                        sys.exit(text + log.read())
                    time.sleep(0.02)
                    text += log.read()
                yield Node(urls[1], process.pid, binary, urls[0], *re.findall(r"postgresql://\S+", text))
            except Exception:
                print(log.read()[-4000:], file=sys.stderr)
                raise
            finally:
                # A node that shuts down archives its hot events.
                process.kill()


@contextmanager
def serve_other(command: list[str], environment: dict[str, str] | None = None) -> Iterator[Server]:
    """Starts another program that listens on one port of 127.0.0.1, which the kernel chooses."""
    with subprocess.Popen(command, stdout=sys.stderr, env=os.environ | (environment or {})) as process:

        def ports() -> list[int]:
            if process.poll() is not None:
                sys.exit(f"{command[0]} has exited")
            own = {os.path.realpath(link).rsplit("/", 1)[1] for link in Path(f"/proc/{process.pid}/fd").iterdir()}
            sockets = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:])
            return [int(row[1].split(":")[1], 16) for row in sockets if row[3] == "0A" and f"socket:[{row[9]}]" in own]

        try:
            wait_until(f"{command[0]} listens", ports)
            yield Server(f"http://127.0.0.1:{ports()[0]}", process.pid)
        finally:
            process.kill()


def print_report(report: dict[str, Any]) -> None:
    print(json.dumps(report | {"cores": os.cpu_count(), "load_average": round(os.getloadavg()[0], 1)}, indent=2))
