"""Calls a node's tools with the official MCP SDK.

Usage: read_mcp.py HTTP_URL ADMIN_KEY ACME_KEY tools|COUNT. The node is empty.
Prints the versions of the protocol in which all tools answered, or how many of COUNT random statements have rows.
"""

import asyncio
import json
import random
import sys
import urllib.request
from typing import Any

import httpx2
import jsonschema
from compare_sql import Grammar, make_events
from mcp import Client
from mcp.client.streamable_http import streamable_http_client

HTTP, ADMIN, KEY, MODE = sys.argv[1:]
EVENTS = make_events(random.Random(0))
ALWAYS = {"from": "1900-01-01", "to": "2200-01-01"}
CALLS = {
    "describe": ALWAYS,
    "sql": {"sql": "SELECT id FROM events WHERE id = $1", "params": ["e001"]},
    "search": ALWAYS | {"query": "properties.plan:pro"},
    "trace": {"trace_id": "t"},
    "session": {"session_id": "s"},
    "services": {},
    "errors": {},
    "patterns": {},
    "compare": ALWAYS | {"selection": "properties.plan:pro"},
    "funnel": {"steps": [{"event": "*"}]},
    "promql": {"expression": "vector(1)"},
    "wait_for": {"timeout_seconds": 30},
}
RECENT = {"event_name": "a", "service_name": "web", "actor_id": "u", "trace_id": "t", "session_id": "s"}
RECENT |= {"error_type": "E", "error_message": "m", "log_message": "m"}


def post(path: str, body: Any) -> Any:
    headers = {"Content-Type": "application/json", "Authorization": f"Bearer {ADMIN}", "X-Scope-OrgID": "acme"}
    with urllib.request.urlopen(urllib.request.Request(HTTP + path, json.dumps(body).encode(), headers), timeout=60) as response:
        return json.load(response)


async def call(client: Client, tool: str, arguments: dict[str, Any]) -> tuple[list[Any], str]:
    result = await client.call_tool(tool, arguments)
    [content] = result.content
    assert not result.is_error, (tool, arguments, content.text)
    data, _, notes = content.text.rpartition("</data>")
    return [json.loads(line) for line in data.splitlines()[2:]], notes


async def call_all_tools(client: Client) -> str:
    tools = (await client.list_tools()).tools
    assert [tool.name for tool in tools] == list(CALLS)
    _, notes = await call(client, "wait_for", {})
    CALLS["wait_for"]["position"] = notes.split("position: ")[1].split()[0]
    post("/v1/native", [RECENT | {"event_type": kind} for kind in ["track", "log", "trace"]])
    for tool in tools:
        assert tool.description and tool.annotations.read_only_hint and not tool.annotations.destructive_hint, tool
        validator = jsonschema.Draft202012Validator(tool.input_schema)
        validator.check_schema(tool.input_schema)
        validator.validate(CALLS[tool.name])
        assert not validator.is_valid(CALLS[tool.name] | {"unknown": 1})
        assert (await client.call_tool(tool.name, CALLS[tool.name] | {"unknown": 1})).is_error
        rows, _ = await call(client, tool.name, CALLS[tool.name])
        assert rows, tool.name
    return client.protocol_version


def comparable(rows: list[dict[str, Any]]) -> list[str]:
    """Sums of doubles depend on the order of their terms."""
    return sorted(repr({name: float(f"{v:.13g}") + 0.0 if isinstance(v, float) else v for name, v in row.items()}) for row in rows)


async def compare_random_statements(client: Client) -> int:
    grammar, with_rows = Grammar(random.Random(1)), 0
    for number in range(int(MODE)):
        sql = grammar.statement() if number % 6 else grammar.fast_path()
        rows, notes = await call(client, "sql", {"sql": sql, "limit": 1000, "text_bytes": 10_000})
        got, expected = comparable(rows), comparable(post("/v1/sql", {"sql": sql}))
        if "Cut after" in notes:
            assert 0 < len(got) < len(expected) and all(got.count(row) <= expected.count(row) for row in got), sql
        else:
            assert got == expected, sql
            with_rows += len(got) > 0
    return with_rows


async def session(mode: str, work: Any) -> Any:
    async with (
        httpx2.AsyncClient(headers={"Authorization": f"Bearer {KEY}"}, timeout=60, trust_env=False) as http,
        Client(streamable_http_client(f"{HTTP}/mcp", http_client=http), mode=mode) as client,
    ):
        return await work(client)


post("/v1/native", [{name: value for name, value in event.items() if value is not None} for event in EVENTS])
if MODE == "tools":
    print(json.dumps([asyncio.run(session(mode, call_all_tools)) for mode in ["auto", "legacy"]]))
else:
    print(asyncio.run(session("auto", compare_random_statements)))
