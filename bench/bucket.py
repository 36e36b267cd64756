"""A bucket that responds after 40 ms: MinIO behind a proxy that delays and counts requests. Needs Linux."""

import socket
import socketserver
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from node import Server, serve_other, wait_until

DELAY_S = 0.04
NAME, REGION, KEY = "lake", "us-east-1", "benchmark"
MINIO = {
    "MINIO_ROOT_USER": KEY,
    "MINIO_ROOT_PASSWORD": KEY,
    "MINIO_BROWSER": "off",
    "MINIO_UPDATE": "off",
    "MINIO_CALLHOME_ENABLE": "off",
    # Its limit of concurrent requests otherwise depends on the machine's memory.
    "MINIO_API_REQUESTS_MAX": "1024",
}


class Bucket(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 1024

    def __init__(self, upstream: Server) -> None:
        super().__init__(("127.0.0.1", 0), Connection)
        self.upstream_port = int(upstream.url.rsplit(":", 1)[1])
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.lock = threading.Lock()
        self.counts: Counter[str] = Counter()
        self.last_request = 0.0
        s3 = {"endpoint": self.url, "region": REGION, "access_key_id": KEY, "secret_access_key": KEY}
        self.settings = [f"lake.warehouse=s3://{NAME}/bench", *(f"lake.s3.{name}={value}" for name, value in s3.items())]

    def count(self, name: str, amount: int) -> None:
        with self.lock:
            self.counts[name] += amount
            self.last_request = time.monotonic()

    def wait_until_quiet(self) -> None:
        began = time.monotonic()
        wait_until("the bucket is quiet", lambda: time.monotonic() - max(began, self.last_request) > 0.5)

    @contextmanager
    def measure(self, server: Server | None = None) -> Iterator[dict[str, Any]]:
        """Yields a result that is filled when the block ends: times, requests by method and bytes of responses."""
        result: dict[str, Any] = {}
        with self.lock:
            self.counts.clear()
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
        return b"".join([*lines, line, self.rfile.read(length)])

    def copy_responses(self, upstream: socket.socket) -> None:
        buffer = memoryview(bytearray(1 << 20))
        with suppress(OSError):
            while length := upstream.recv_into(buffer):
                self.server.count("bytes_read", length)
                self.connection.sendall(buffer[:length])
        with suppress(OSError):
            self.connection.shutdown(socket.SHUT_RDWR)


def is_ready(minio: Server) -> bool:
    with suppress(OSError):
        minio.call("/minio/health/cluster")
        return True
    return False


@contextmanager
def serve_bucket(folder: Path) -> Iterator[Bucket]:
    (folder / NAME).mkdir(parents=True, exist_ok=True)
    command = ["minio", "server", "--quiet", "--address=127.0.0.1:0", f"--certs-dir={folder / '.certs'}", str(folder)]
    with serve_other(command, MINIO) as minio, Bucket(minio) as bucket:
        wait_until("MinIO is ready", lambda: is_ready(minio))
        threading.Thread(target=bucket.serve_forever, daemon=True).start()
        try:
            yield bucket
        finally:
            bucket.shutdown()
