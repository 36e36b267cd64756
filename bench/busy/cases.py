"""The requests of the console's views, of MCP, of Jaeger's API and of docs/use/recipes.md.

Those of the console are copied from console/views, and must follow it. ClickHouse's statements are
simpler than the reports, and their results are not compared.

kind       what it reads
lookup     few events, by a key, a whole word or their age
summary    all events, without a search
sample     a share of the events
dropout    the drop-out report
search     a summary with a new search, a part of a word, or the slowest traces
analytics  all product events
recipe     whatever its SQL or its panels select
"""

import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from busy import events
from busy.client import Case, Client, iso
from busy.events import RECEIPT, SESSION, STEPS, TRACE, USER

SUMMARY = (
    "_shard,_seq,timestamp,event_type,event_name,service_name,duration_ms,outcome,status_code,log_level,log_message,"
    "error_type,error_message,http_method,http_path,http_status,page_title,vital_value,metric_value,metric_unit,"
    "db_system,db_statement,db_operation,db_row_id,db_before,db_after"
)
TIMELINE = f"{SUMMARY},trace_id,actor_id,http_url,outcome_reason,properties"
FACETS = ["event_type", "service_name", "outcome", "log_level", "event_name"]
# The console's step for a day.
STEP_S = 1800
BAND = "CAST(floor(log10(least(greatest(duration_ms, 0.001), 1e9)) * 8) AS BIGINT)"
SCOPE = {"timezone": "UTC", "filters": ["true"]}
FUNNEL = SCOPE | {"steps": [{"event": name, "filters": []} for name in STEPS], "within": "1d", "actor": "person"}
ORG = "attributes.app.org:org999"

CH_BUCKET = f"toStartOfInterval(timestamp, INTERVAL {STEP_S} SECOND)"
CH_USER, CH_ORG = f"actor_id = '{USER}'", "JSONExtractString(attributes, 'app.org') = 'org999'"
CH_TRACE, CH_SESSION = f"SELECT * FROM events WHERE trace_id = '{TRACE}'", f"SELECT * FROM events WHERE session_id = '{SESSION}'"
CH_FIGURES = f"""{CH_BUCKET}, count(), countIf(is_error), quantilesTDigest(0.5, 0.95, 0.99)(duration_ms)
    FROM events WHERE $range AND event_type = 'trace'"""
SCAN = f"SELECT service_name, {CH_FIGURES} GROUP BY 1, 2"
CH_FUNNEL = f"""SELECT reached, count() FROM (
    SELECT windowFunnel(86400)(toDateTime(timestamp), {", ".join(f"event_name = '{name}'" for name in STEPS)}) AS reached
    FROM events WHERE $range AND event_type = 'track' GROUP BY actor_id) GROUP BY 1"""
CH_DIALECT = {
    r"approx_percentile_cont\((\w+), (\S+)\)": r"quantileTDigest(\2)(\1)",
    r"count\(\*\) FILTER \(WHERE ": "countIf(",
    r"log_template\((\w+)\)": r"replaceRegexpAll(\1, '[0-9]+', '*')",
    r"c\.db_\w+, ": "",
    "time_bucket": "dateTrunc",
    "json_number": "JSONExtractFloat",
    "person_id": "actor_id",
    r"s\.is_request": "s.event_type = 'trace' AND s.parent_id = ''",
    "is_product_event": "event_type IN ('page', 'track')",
}


def ch_newest(where: str) -> str:
    return f"SELECT * EXCEPT (attributes, properties) FROM events WHERE $range AND {where} ORDER BY timestamp DESC LIMIT 200"


def ch_text(text: str) -> str:
    return "(" + " OR ".join(f"{name} ILIKE '%{text}%'" for name in "log_message error_message http_path actor_id".split()) + ")"


def ch_facets(where: str, fields: list[str] = FACETS) -> str:
    return f"SELECT {', '.join(fields)}, {CH_BUCKET}, count() FROM events WHERE $range AND {where} GROUP BY ALL"


def ch_traces(where: str, order: str = "timestamp") -> str:
    keys = f"SELECT trace_id FROM events WHERE $range AND event_type = 'trace' AND {where} ORDER BY {order} DESC LIMIT 800"
    return f"""SELECT trace_id, argMin(event_name, timestamp), min(timestamp), max(duration_ms), count(), countIf(is_error)
        FROM events WHERE trace_id IN ({keys}) GROUP BY 1 ORDER BY max({order}) DESC LIMIT 100"""


def ch_errors(where: str) -> str:
    return f"""SELECT service_name, error_type, replaceRegexpAll(error_message, '[0-9]+', '*'), {CH_BUCKET}, count(), uniq(trace_id)
        FROM events WHERE $range AND error_type <> '' AND {where} GROUP BY ALL"""


def ch_recent(key: str) -> str:
    return (
        f"SELECT {key}, max(timestamp), count(), countIf(is_error) FROM events WHERE $range GROUP BY 1 ORDER BY 2 DESC LIMIT 100"
    )


def quoted(values: Iterable[str]) -> str:
    return ",".join(f"'{value}'" for value in dict.fromkeys(values))


def condition(search: str) -> str:
    return f"search('{search}')" if search else "true"


def newest(client: Client, search: str = "", only: str = "") -> Any:
    order = "ORDER BY timestamp DESC, _shard DESC, _seq DESC LIMIT 200"
    return client.sql(f"SELECT {SUMMARY},trace_id,actor_id FROM events WHERE $range AND {only} {condition(search)} {order}")


def facets(client: Client, search: str = "") -> Any:
    return client.post("facets", fields=FACETS, filters=[condition(search)], bucket_ms=STEP_S * 1000)


def counts(client: Client, by: str, search: str = "") -> Any:
    if client.send("/v1/status")["version"] < "0.1.5":
        key, where = ("log_level", "is_log") if by == "level" else (BAND, "duration_ms IS NOT NULL")
        if by == "level":
            key = f"CASE WHEN {key} IN ('fatal','error','warn','info','debug','trace','other') THEN {key} ELSE 'other' END"
        where += f" AND {condition(client.search(''))}" if client.environment else ""
        parts = f"SELECT CAST(timestamp AS BIGINT) / 300000000 AS part, {key} AS key, count(*) AS n FROM events WHERE $range AND {where}"
        return client.sql(f"SELECT part / {STEP_S // 300}, key, sum(n) FROM ({parts} GROUP BY 1, 2) GROUP BY 1, 2")
    return client.get("histogram", by=by, q=search, bucket_ms=str(STEP_S * 1000))


def traces(client: Client, search: str = "", sort: str = "newest") -> Any:
    return client.get("search/traces", q=search, sort=sort, whole="true")


def name_persons(client: Client, rows: list[dict[str, Any]]) -> Any:
    values = {"name": "actor_name", "email": "CASE WHEN event_name = 'identify' THEN json_get(traits, 'email') END"}
    latest = (f"last_value({sql} ORDER BY timestamp) FILTER (WHERE {sql} IS NOT NULL) AS {name}" for name, sql in values.items())
    ids, users = {row["person_id"] for row in rows if "person_id" in row}, list[dict[str, Any]]()
    for columns, where in [(", ".join(latest), "actor_name IS NOT NULL OR traits IS NOT NULL"), ("NULL AS name", "true")]:
        if left := quoted(ids - {user["actor_id"] for user in users}):
            users += client.sql(f"SELECT actor_id, {columns} FROM events WHERE actor_id IN ({left}) AND ({where}) GROUP BY 1")
        ids -= {row["person_id"] for row in rows if row.get("is_identified")}
    return users


def person(client: Client) -> Any:
    own = f"person_id = '{USER}'"
    name_persons(client, client.sql(f"SELECT * FROM persons WHERE {own}"))
    seen = f"SELECT session_id, max(timestamp) AS seen FROM events WHERE {own} AND session_id IS NOT NULL GROUP BY 1"
    visits = client.sql(f"SELECT session_id, count(*) OVER () AS total FROM ({seen}) ORDER BY seen DESC LIMIT 50")
    ids = [visit["session_id"] for visit in visits]
    client.send("/v1/search/sessions", body={"ids": ids})

    def select(where: str, columns: str = TIMELINE, limit: int = 2000) -> Any:
        return client.sql(f"SELECT {columns} FROM events WHERE {where} ORDER BY timestamp DESC LIMIT {limit}")

    parts = [own, f"person_id IS NULL AND session_id IN ({quoted(ids)})"]
    traced = "event_type = 'trace' AND trace_id IS NOT NULL"
    spans = [span for part in parts for span in select(f"{part} AND {traced}", "trace_id, timestamp", 200)]
    select(f"$range AND trace_id IN ({quoted(span['trace_id'] for span in spans)}) AND is_error AND person_id IS NULL")
    return [select(f"{part} AND event_type <> 'replay' AND (event_type IN ('track', 'page') OR is_error)") for part in parts]


def people(client: Client, who: str = "", **options: str) -> Any:
    return name_persons(client, client.get("persons", who=who, **client.options(**options))["persons"])


def session(client: Client) -> Any:
    client.send("/v1/search/sessions", body={"ids": [SESSION]})
    return client.send(f"/v1/sessions/{SESSION}", {"format": "arrow", "order": "none", "columns": TIMELINE})


def services(client: Client, service: str = "") -> Any:
    week_s = 7 * 86_400
    replace(client, from_s=client.from_s - week_s, to_s=client.to_s - week_s).get("services", service=service)
    return client.get("services", service=service)


def error_group(client: Client) -> Any:
    """Includes the list, which has the fingerprint of this release."""
    fingerprint = next(group["fingerprint"] for group in client.get("errors")["groups"] if group["type"] == "LockError")
    return client.get(f"errors/{fingerprint}", last="true")


def outliers(client: Client, low_ms: int, high_ms: int, step_s: int = 0) -> Any:
    """A box in the heat map, over the whole range or one step. Returns each field with its first value."""
    from_s, to_s = (step_s, step_s + STEP_S) if step_s else (client.from_s, client.to_s)
    selection = f"timestamp:>={iso(from_s)} timestamp:<{iso(to_s)} duration_ms:>={low_ms} duration_ms:<{high_ms}"
    found = client.get("outliers", q="duration_ms:*", selection=selection, **client.options(sample="true"))
    return [(entry["field"], entry["values"][0]) for entry in found["different"]]


def dropout(client: Client, step: int) -> Any:
    body = {"funnel": client.bounds | FUNNEL, "step": step, "limit": 40}
    return client.send("/v1/analytics/dropoff", body=body)["features"]


def dashboard(client: Client, name: str) -> Any:
    board = client.send(f"/v1/dashboards/{name}")
    lines = client.post("panels", panels=board["panels"], variables={one["name"]: "" for one in board.get("variables", [])})
    if errors := [result["error"] for line in lines.splitlines() if "error" in (result := json.loads(line))]:
        raise RuntimeError(errors[0])
    return lines


def lookups() -> Iterator[Case]:
    tree = partial(Client.send, path=f"/v1/traces/{TRACE}/tree", query={"columns": f"{SUMMARY},span_id,session_id"})
    yield Case("trace", "lookup", tree, "LockError", CH_TRACE)
    yield Case("session", "lookup", session, USER, CH_SESSION)
    yield Case("events", "lookup", newest, "svc", ch_newest("true"))
    yield Case("logs", "lookup", partial(newest, only="is_log AND"), "cache miss", ch_newest("event_type = 'log'"))
    for name, search, where in [
        ("user", f"actor_id:{USER}", CH_USER),
        ("person", f"person_id:{USER}", CH_USER),
        ("word", f"word:{USER}", ch_text(USER)),
        ("uuid", RECEIPT, ch_text(RECEIPT)),
    ]:
        yield Case(f"events_of_{name}", "lookup", partial(newest, search=search), TRACE, ch_newest(where))
    yield Case("events_of_attribute", "lookup", partial(newest, search=ORG), "svc", ch_newest(CH_ORG))
    yield Case("facets_of_user", "lookup", partial(facets, search=f"actor_id:{USER}"), "svc", ch_facets(CH_USER))
    yield Case("traces", "lookup", traces, "svc", ch_traces("true"))
    failed = partial(traces, search=f"actor_id:{USER} is_error:true")
    yield Case("traces_failed_of_user", "lookup", failed, TRACE, ch_traces(f"{CH_USER} AND is_error"))
    yield Case("errors_of_user", "lookup", lambda c: c.get("errors", q=f"actor_id:{USER}"), "LockError", ch_errors(CH_USER))
    yield Case("sessions", "lookup", lambda c: name_persons(c, c.post("search/sessions", q="")), "@shop", ch_recent("session_id"))
    yield Case("people", "lookup", partial(people, total="false"), "@shop", ch_recent("actor_id"))
    yield Case("people_by_email", "lookup", partial(people, who=f"{USER}@shop.example", exact="true"), USER)
    yield Case("person", "lookup", person, TRACE)


def summaries() -> Iterator[Case]:
    activity = "event_type NOT IN ('metric', 'replay')"
    volume = partial(Client.post, path="facets", fields=["event_type"], limit=20, bucket_ms=STEP_S * 1000, filters=[activity])
    yield Case("overview", "summary", volume, "trace", ch_facets(activity, ["event_type", "outcome"]))
    yield Case("facets", "summary", facets, "svc", ch_facets("true"))
    yield Case("services", "summary", services, "svc", SCAN)
    operations = f"SELECT event_name, {CH_FIGURES} AND service_name = 'svc4' GROUP BY 1, 2"
    yield Case("operations", "summary", partial(services, service="svc4"), "GET /", operations)
    yield Case("statements", "summary", lambda c: c.get("services/calls", database="postgresql"), "FROM orders")
    yield Case("errors", "summary", lambda c: c.get("errors"), "LockError", ch_errors("true"))
    yield Case("errors_with_persons", "summary", lambda c: c.get("errors", persons="true"), "LockError")
    yield Case("error_group", "summary", error_group, "1.4.2")
    lines = partial(counts, by="level", search="is_log:true")
    yield Case("log_volume", "summary", lines, "info", ch_facets("event_type = 'log'", ["log_level"]))
    fields = ["log_level", "service_name", "resource_ns", "host_name"]
    yield Case("log_facets", "summary", lambda c: c.post("facets", fields=fields, filters=["is_log AND true"]), "svc")
    cells = partial(counts, by="duration")
    yield Case("heat_map", "summary", cells, "key", ch_facets("event_type = 'trace'", [BAND]))
    names = partial(Client.post, path="facets", fields=["event_name"], filters=["is_product_event"], limit=400)
    yield Case("patterns", "summary", lambda c: c.get("logs/patterns", **c.options(sample="true")), "cache miss")
    yield Case("product_events", "summary", names, "Purchase", ch_facets("event_type IN ('page', 'track')", ["event_name"]))


def samples(from_s: int) -> Iterator[Case]:
    yield Case("map", "sample", lambda c: c.get("services/map"), "svc")
    yield Case("map_exact", "search", lambda c: c.get("services/map", exact="true"), "svc")
    yield Case("fields", "sample", lambda c: c.get("fields"), "app.org")
    # This endpoint has no range: it reads what is left of the day in the last 24 hours.
    yield Case("usage_largest", "sample", lambda c: c.send("/v1/usage/largest"), "cache miss")
    step_s = from_s + events.MINUTE_OFFSET_S // STEP_S * STEP_S
    yield Case("outliers", "sample", lambda c: outliers(c, 3162, 10_000), events.SLOW_CAUSE, is_ranked=True)
    yield Case(
        "outliers_minute", "sample", lambda c: outliers(c, 10_000, 100_000, step_s), events.MINUTE_SLOW_CAUSE, is_ranked=True
    )
    yield Case("outliers_slowest", "sample", lambda c: outliers(c, 100, 100_000), "selected")
    slow = {"q": "is_request:true", "selection": "duration_ms:>500"}
    yield Case("outliers_requests", "sample", lambda c: c.get("outliers", **slow | c.options(sample="true"))["different"], events.SLOW_CAUSE, is_ranked=True)
    yield Case("dropout", "dropout", partial(dropout, step=3), events.DROPOUT_CAUSE, is_ranked=True)
    yield Case("dropout_minute", "dropout", partial(dropout, step=2), events.MINUTE_DROPOUT_CAUSE, is_ranked=True)


def searches() -> Iterator[Case]:
    yield Case("events_of_word_part", "search", partial(newest, search=RECEIPT[-9:-1]), TRACE, ch_newest(ch_text(RECEIPT[-9:-1])))
    yield Case("facets_of_word", "search", partial(facets, search=USER), "svc", ch_facets(ch_text(USER)))
    yield Case("facets_of_attribute", "search", partial(facets, search=ORG), "svc", ch_facets(CH_ORG))
    yield Case("errors_of_attribute", "search", lambda c: c.get("errors", q=ORG), "LockError", ch_errors(CH_ORG))
    whole = "is_error AND trace_id IN (SELECT trace_id FROM events WHERE $range AND service_name = 'svc4')"
    yield Case("traces_of_two_terms", "search", partial(traces, search="service:svc4 is_error:true"), "svc4", ch_traces(whole))
    yield Case("traces_slowest", "search", partial(traces, sort="slowest"), "svc", ch_traces("true", "duration_ms"))
    failed = partial(traces, search="is_error:true", sort="slowest")
    yield Case("traces_slowest_failed", "search", failed, "svc", ch_traces("is_error", "duration_ms"))


def analytics() -> Iterator[Case]:
    def case(name: str, report: str, expected: str, clickhouse: str = "", **body: Any) -> Case:
        return Case(name, "analytics", lambda c: c.post(f"analytics/{report}", **SCOPE | body), expected, clickhouse)

    anything = {"event": "*"}
    yield case("funnel", "funnel", "Purchase", CH_FUNNEL, **FUNNEL)
    yield case("paths", "paths", "Purchase", event={"event": STEPS[0]}, actor="person")
    yield case("purchases_by_plan", "track", "team", event="Purchase", by="person.plan", every="hour")
    yield case("cohorts", "cohort", "entries", anchor=anything, activity=anything, granularity="day", periods=12, actor="person")
    yield Case("people_total", "analytics", lambda c: c.get("persons"), "total")
    yield case("session_figures", "sessions", "bounce", actor="person")


def mcp() -> Iterator[Case]:
    def case(tool: str, kind: str, expected: str, clickhouse: str = "", **arguments: Any) -> Case:
        return Case(f"mcp_{tool}", kind, lambda c: c.tool(tool, **arguments), expected, clickhouse)

    def ranked(name: str, kind: str, cause: str, tool: str, **arguments: Any) -> Case:
        return Case(name, kind, lambda c: re.findall(r'.*"(?:field|label)":.*', c.tool(tool, **arguments)), cause, is_ranked=True)

    yield case("describe", "sample", "svc")
    yield case("search", "lookup", TRACE, ch_newest(ch_text(RECEIPT)), query=RECEIPT)
    yield case("trace", "lookup", "svc", CH_TRACE, has_range=False, trace_id=TRACE)
    yield case("session", "lookup", STEPS[0], CH_SESSION, has_range=False, session_id=SESSION)
    yield case("services", "summary", "svc", SCAN)
    yield case("errors", "summary", "LockError", ch_errors("true"))
    yield case("patterns", "sample", "cache miss")
    slow = {"query": "is_request:true", "selection": "duration_ms:>10s"}
    yield ranked("mcp_compare_minute", "sample", events.MINUTE_SLOW_CAUSE, "compare", **slow)
    yield ranked(
        "mcp_dropout", "dropout", events.DROPOUT_CAUSE, "funnel", steps=[{"event": name} for name in STEPS], within="1h", why=3
    )


def jaeger() -> Iterator[Case]:
    def get(client: Client, path: str, **query: Any) -> Any:
        return client.send(f"/jaeger/api/{path}", {"start": client.from_s * 10**6, "end": client.to_s * 10**6} | query)

    def find_summaries(client: Client) -> Any:
        query = {"serviceName": "svc4", "searchDepth": 20, "startTimeMin": iso(client.from_s), "startTimeMax": iso(client.to_s)}
        return client.send("/jaeger/api/v3/trace-summaries", {f"query.{name}": value for name, value in query.items()})

    def dependencies(client: Client) -> Any:
        return client.send(
            "/jaeger/api/dependencies", {"endTs": client.to_s * 1000, "lookback": (client.to_s - client.from_s) * 1000}
        )

    find, own = partial(get, path="traces", service="svc4", limit=20), "service_name = 'svc4'"
    yield Case("jaeger_services", "summary", partial(get, path="services"), "svc")
    yield Case("jaeger_operations", "summary", partial(get, path="services/svc4/operations"), "GET /")
    yield Case("jaeger_trace", "lookup", lambda c: c.send(f"/jaeger/api/traces/{TRACE}"), "svc", CH_TRACE)
    yield Case("jaeger_traces", "lookup", find, "svc", ch_traces(own))
    yield Case("jaeger_summaries", "lookup", find_summaries, "svc", ch_traces(own))
    yield Case(
        "jaeger_failed", "lookup", partial(find, tags=json.dumps({"error": "true"})), "svc", ch_traces(f"{own} AND is_error")
    )
    yield Case("jaeger_slow", "search", partial(find, minDuration="10s"), "svc", ch_traces(f"{own} AND duration_ms >= 10000"))
    yield Case("jaeger_dependencies", "sample", dependencies, "svc")


def recipes() -> Iterator[Case]:
    yield Case("dashboard_services", "recipe", partial(dashboard, name="services"), "svc")
    yield Case("dashboard_product", "recipe", partial(dashboard, name="product"), "Purchase")
    page = (Path(__file__).parents[2] / "docs/use/recipes.md").read_text()
    for title, statement in re.findall(r'^## ([^\n,]+).*?watershed query "(.*?)"$', page, re.MULTILINE | re.DOTALL):
        translated = statement
        for pattern, replacement in CH_DIALECT.items():
            translated = re.sub(pattern, replacement, translated)
        name = "_".join(["recipe", *[word for word in title.lower().split() if word not in ("a", "by", "of", "that", "the")][:3]])
        yield Case(name, "recipe", partial(Client.sql, statement=statement), "{", translated)


def cases(from_s: int) -> list[Case]:
    return [*lookups(), *summaries(), *samples(from_s), *searches(), *analytics(), *mcp(), *jaeger(), *recipes()]
