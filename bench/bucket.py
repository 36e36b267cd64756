"""A bucket that responds after 40 ms: SeaweedFS behind a proxy that delays and counts requests.

Needs Linux, and SeaweedFS in the target folder: `cargo xtask prepare`.
"""

import json
import os
import socket
import socketserver
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from node import Server, wait_until

DELAY_S = 0.04
NAME, REGION, KEY = "lake", "us-east-1", "benchmark"
WEED = Path(os.environ.get("CARGO_TARGET_DIR", Path(__file__).parent.parent / "target")).resolve() / "foreign/seaweedfs/bin/weed"
PORTS = [f"{part}.port{kind}" for part in ("s3", "master", "volume", "filer") for kind in ("", ".grpc")]


class Bucket(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 1024

    def __init__(self, upstream_port: int) -> None:
        super().__init__(("127.0.0.1", 0), Connection)
        self.upstream_port = upstream_port
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.lock = threading.Lock()
        self.counts: Counter[str] = Counter()
        self.last_request = 0.0
        self.written: set[str] = set()
        s3 = {"endpoint": self.url, "region": REGION, "access_key_id": KEY, "secret_access_key": KEY}
        self.settings = [f"lake.warehouse=s3://{NAME}/bench", *(f"lake.s3.{name}={value}" for name, value in s3.items())]

    def count(self, name: str, amount: int) -> None:
        with self.lock:
            self.counts[name] += amount
            self.last_request = time.monotonic()

    def wait_until_quiet(self, seconds: float = 0.5) -> None:
        began = time.monotonic()
        wait_until("the bucket is quiet", lambda: time.monotonic() - max(began, self.last_request) > seconds)

    @contextmanager
    def measure(self, server: Server | None = None) -> Iterator[dict[str, Any]]:
        """Yields a result that is filled when the block ends: times, requests by method and bytes of responses."""
        result: dict[str, Any] = {}
        with self.lock:
            self.counts.clear()
            self.written.clear()
        began, cpu_ms = time.monotonic(), server.cpu_ms() if server else 0
        yield result
        result["wall_ms"] = round((time.monotonic() - began) * 1000)
        if server:
            result["cpu_ms"] = round(server.cpu_ms() - cpu_ms)
        with self.lock:
            result |= {"requests": 0} | self.counts


class Connection(socketserver.StreamRequestHandler):
    server: Bucket
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with socket.create_connection(("127.0.0.1", self.server.upstream_port)) as upstream:
            upstream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            responses = threading.Thread(target=self.copy_responses, args=[upstream], daemon=True)
            responses.start()
            with suppress(OSError):
                while request := self.read_request():
                    time.sleep(DELAY_S)
                    upstream.sendall(request)
            with suppress(OSError):
                upstream.shutdown(socket.SHUT_RDWR)
            responses.join()

    def read_request(self) -> bytes:
        lines, length = [], 0
        while (line := self.rfile.readline()).strip():
            lines.append(line)
            if line.lower().startswith(b"content-length:"):
                length = int(line.split(b":")[1])
        if not line:
            return b""
        method, path, _ = lines[0].decode().split()
        self.server.count("LIST" if "list-type=" in path else "DELETE" if "?delete" in path else method, 1)
        self.server.count("requests", 1)
        self.server.count("data_file_reads", method == "GET" and path.endswith(".parquet"))
        if method == "PUT":
            self.server.written.add(path)
        return b"".join([*lines, line, self.rfile.read(length)])

    def copy_responses(self, upstream: socket.socket) -> None:
        buffer = memoryview(bytearray(1 << 20))
        with suppress(OSError):
            while length := upstream.recv_into(buffer):
                self.server.count("bytes_read", length)
                self.connection.sendall(buffer[:length])
        with suppress(OSError):
            self.connection.shutdown(socket.SHUT_RDWR)


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


def can_write(port: int) -> bool:
    curl = ["curl", "--silent", "--fail", "--noproxy", "*", "--aws-sigv4", f"aws:amz:{REGION}:s3", "--user", f"{KEY}:{KEY}", "-X", "PUT"]
    # The bucket exists if the folder was used before.
    subprocess.run([*curl, f"http://127.0.0.1:{port}/{NAME}"], capture_output=True, check=False)
    return subprocess.run([*curl, f"http://127.0.0.1:{port}/{NAME}/ready"], capture_output=True, check=False).returncode == 0


@contextmanager
def serve_bucket(folder: Path) -> Iterator[Bucket]:
    folder.mkdir(parents=True, exist_ok=True)
    user = {"name": KEY, "credentials": [{"accessKey": KEY, "secretKey": KEY}], "actions": ["Admin"]}
    (folder / "s3.json").write_text(json.dumps({"identities": [user]}))
    ports = dict(zip(PORTS, free_ports(len(PORTS)), strict=True))
    command = [str(WEED), "server", "-dir=.", "-ip=127.0.0.1", "-master.peers=none", "-master.telemetry=false"]
    command += ["-master.volumeSizeLimitMB=1024", "-volume.max=100", "-volume.preStopSeconds=0"]
    command += ["-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", *(f"-{flag}={port}" for flag, port in ports.items())]
    with (folder / "log").open("w") as log, subprocess.Popen(command, cwd=folder, env={}, stdout=log, stderr=log) as weed:
        try:
            wait_until("SeaweedFS is ready", lambda: can_write(ports["s3.port"]) or weed.poll() is not None, 0.3)
            if weed.poll() is not None:
                raise SystemExit(f"SeaweedFS has exited: see {log.name}")
            with Bucket(ports["s3.port"]) as bucket:
                threading.Thread(target=bucket.serve_forever, daemon=True).start()
                try:
                    yield bucket
                finally:
                    bucket.shutdown()
        finally:
            weed.terminate()
