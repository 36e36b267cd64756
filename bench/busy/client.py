"""A case of the benchmark, and the client that sends its requests."""

import json
import urllib.parse
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any


def iso(time_s: float) -> str:
    return datetime.fromtimestamp(time_s, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


class ToolError(Exception):
    """A failed tool of MCP, whose HTTP status is 200."""


@dataclass
class Client:
    url: str
    from_s: int
    to_s: int
    timeout_s: float
    environment: str = ""

    @property
    def bounds(self) -> dict[str, str]:
        return {"from": iso(self.from_s), "to": iso(self.to_s)}

    def options(self, **options: Any) -> dict[str, Any]:
        """Parameters that save work, unless the server is version 0.1.3, which refuses them."""
        return {} if self.send("/v1/status")["version"].startswith("0.1.3") else options

    def send(self, path: str, query: dict[str, Any] | None = None, body: Any = None, accept: str = "*/*") -> Any:
        """Returns the decoded JSON, or the bytes of another format."""
        url = self.url + path + (f"?{urllib.parse.urlencode(query)}" if query else "")
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(url, data, {"Content-Type": "application/json", "Accept": accept})
        with urllib.request.urlopen(request, timeout=self.timeout_s) as response:
            return json.load(response) if response.headers.get_content_type() == "application/json" else response.read()

    def get(self, path: str, **query: Any) -> Any:
        if self.environment and path.startswith(("services", "search/traces")):
            query["environment"] = self.environment
        elif path.startswith(("errors", "histogram", "logs/patterns", "outliers")):
            query["q"] = self.search(query.get("q", ""))
        return self.send(f"/v1/{path}", self.bounds | query)

    def search(self, text: str) -> str:
        return f"resource_ns:{self.environment} {text}".strip() if self.environment else text

    def post(self, path: str, **body: Any) -> Any:
        if self.environment and path == "facets":
            body["filters"] = [*body["filters"], f"search('{self.search('')}')"]
        for panel in body.get("panels", []) if self.environment else []:
            panel["query"]["search"] = self.search(panel["query"].get("search", ""))
        return self.send(f"/v1/{path}", body=self.bounds | body)

    def sql(self, statement: str) -> Any:
        """`$range` is the condition on the time, and `now()` the end of the range."""
        statement = statement.replace("$range", f"timestamp >= '{iso(self.from_s)}' AND timestamp <= '{iso(self.to_s)}'")
        return self.send("/v1/sql", body={"sql": statement.replace("now()", f"TIMESTAMP '{iso(self.to_s)}'")})

    def tool(self, name: str, has_range: bool = True, **arguments: Any) -> str:
        arguments |= self.options(sample=True) if name in ("patterns", "compare", "funnel") else {}
        params = {"name": name, "arguments": (self.bounds if has_range else {}) | arguments}
        call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}
        response = self.send("/mcp", body=call, accept="application/json, text/event-stream")
        if "error" in response or response["result"].get("isError"):
            raise ToolError(response.get("error") or response["result"]["content"][0]["text"])
        return str(response["result"]["content"][0]["text"])


@dataclass
class Case:
    name: str
    kind: str
    run: Callable[[Client], Any]
    # A text in every right result, so that an empty one does not pass as quick.
    expected: str
    clickhouse: str = ""
    # The result is a ranking, and its first entry must have the expected text.
    is_ranked: bool = False
    # The figures of a result, which must equal ClickHouse's column `n`.
    figures: Callable[[Any], list[float]] | None = None

    def check(self, result: Any) -> str:
        if not self.is_ranked:
            return "ok" if self.expected in str(result) else "MISSING"
        rank = next((rank for rank, entry in enumerate(result, 1) if self.expected in str(entry)), 0)
        return {0: "NO CAUSE", 1: "cause first"}.get(rank, f"CAUSE AT {rank}")
