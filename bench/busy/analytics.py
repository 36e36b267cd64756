"""The reports of product analytics. The figures of each are compared with ClickHouse's, in order and without zeros."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import Any

from busy.cases import dashboard, recipes
from busy.client import Case, Client
from busy.product import DAY_S

STEPS = ["Signup", "Activation", "Purchase"]
ANY = {"event": "*"}
CH_ANY = "name <> 'identify'"
CH_DAY, CH_WEEK = "toDate(timestamp)", "toMonday(timestamp)"
# The persons without a plan come last.
CH_PLAN = "plan = '', plan"
CH_SESSIONS = f"""SELECT sum(1 + arrayCount(gap -> gap > 1800000, arrayDifference(times))) AS n FROM (
    SELECT arraySort(groupArray(toUnixTimestamp64Milli(timestamp))) AS times FROM events WHERE $range AND {CH_ANY} GROUP BY person)"""

Figures = Callable[[Any], list[float]]


def ch_track(figure: str, where: str, by: str = "") -> str:
    return f"SELECT {figure} AS n FROM events WHERE $range AND {where}" + (f" GROUP BY {by} ORDER BY {by}" if by else "")


def ch_funnel(names: list[str], by: str = "''") -> str:
    steps = [f"name = '{name}'" for name in names]
    return f"""SELECT count() AS n FROM (
        SELECT any({by}) AS plan, windowFunnel({7 * DAY_S * 1000})(toUInt64(toUnixTimestamp64Milli(timestamp)), {", ".join(steps)}) AS reached
        FROM events WHERE $range AND ({" OR ".join(steps)}) GROUP BY person)
        ARRAY JOIN range(reached) AS step GROUP BY plan, step ORDER BY {CH_PLAN}, step"""


def ch_cohort(activity: str) -> str:
    return f"""SELECT count() AS n FROM (
        SELECT minIf({CH_WEEK}, name = 'Signup') AS cohort, groupUniqArrayIf({CH_WEEK}, {activity}) AS weeks
        FROM events WHERE $range AND (name = 'Signup' OR {activity}) GROUP BY person HAVING countIf(name = 'Signup') > 0)
        ARRAY JOIN weeks AS week WHERE week BETWEEN cohort AND cohort + 77 GROUP BY cohort, week ORDER BY cohort, week"""


def report(name: str, kind: str, figures: Figures, clickhouse: str, days: int = 0, **body: Any) -> Case:
    def run(client: Client) -> Any:
        part = replace(client, from_s=client.to_s - days * DAY_S) if days else client
        return part.post(f"analytics/{kind}", **body)

    if days:
        clickhouse = clickhouse.replace("$range", f"$range AND timestamp >= now() - {days * DAY_S}")
    return Case(name, "report", run, "coverage", clickhouse, figures=figures)


def track(name: str, clickhouse: str, **body: Any) -> Case:
    return report(name, "track", lambda reply: [point["value"] for point in reply["points"]], clickhouse, **body)


def funnel(name: str, clickhouse: str, steps: list[dict[str, Any]], **body: Any) -> Case:
    def figures(reply: Any) -> list[float]:
        return [step.get("actors", 0) for group in reply["groups"] for step in group["steps"]]

    return report(name, "funnel", figures, clickhouse, steps=steps, within="7d", **body)


def cohort(name: str, clickhouse: str, activity: dict[str, str]) -> Case:
    def figures(reply: Any) -> list[float]:
        return [entry.get("actors", 0) for one in reply["cohorts"] for entry in one["entries"]]

    return report(name, "cohort", figures, clickhouse, anchor={"event": "Signup"}, activity=activity, periods=12)


def dropout(client: Client, steps: list[dict[str, Any]]) -> Any:
    return client.send("/v1/analytics/dropoff", body={"funnel": client.bounds | {"steps": steps, "within": "7d"}, "step": 2})


def reports() -> Iterator[Case]:
    bought, people = "name = 'Purchase'", "uniqExact(person)"
    revenue: dict[str, Any] = {"event": "Purchase", "aggregate": "sum", "field": "properties.price"}
    active: dict[str, Any] = {"event": "*", "aggregate": "unique"}
    signups = ch_track("count()", "name = 'Signup'", f"plan, {CH_DAY}")
    yield track("signups", signups, event="Signup", by="properties.plan", every="day")
    yield track("revenue", ch_track("sum(price)", bought, CH_WEEK), every="week", **revenue)
    yield track("revenue_by_plan", ch_track("sum(price)", bought, "plan"), by="person.plan", **revenue)
    yield track("buyers", ch_track(people, bought), event="Purchase", aggregate="unique")
    yield track("active", ch_track(people, CH_ANY, CH_DAY), every="day", **active)
    yield track("active_last_day", ch_track(people, CH_ANY), days=1, **active)
    steps: list[dict[str, Any]] = [{"event": name} for name in STEPS]
    yield funnel("funnel", ch_funnel(STEPS), steps)
    yield funnel("funnel_by_plan", ch_funnel(STEPS, "events.plan"), steps, by="person.plan")
    viewed = ANY | {"filters": ["event_type = 'page'"]}
    yield funnel("funnel_from_page", ch_funnel(["page", "Signup", "Purchase"]), [viewed, steps[0], steps[2]])
    yield cohort("cohorts", ch_cohort(bought), steps[2])
    yield cohort("cohorts_any", ch_cohort(CH_ANY), ANY)
    yield report("sessions", "sessions", lambda reply: [reply["points"][0]["sessions"]], CH_SESSIONS)
    yield Case("paths", "report", lambda c: c.post("analytics/paths", event=steps[0]), "Activation")
    users = "SELECT traits.plan, count(*) AS n FROM persons WHERE is_identified GROUP BY 1 ORDER BY 1"
    by_plan = f"SELECT {people} AS n FROM events WHERE plan <> '' GROUP BY plan ORDER BY plan"
    yield Case("users_by_plan", "report", lambda c: c.sql(users), "team", by_plan, figures=lambda rows: [row["n"] for row in rows])
    yield Case("dropout", "report", partial(dropout, steps=steps), "continued")
    yield Case("person_by_address", "report", lambda c: c.get("persons", who="abc@mail"), "last_seen")


def cases() -> list[Case]:
    views = [
        Case("dashboard_product", "view", partial(dashboard, name="product"), "Purchase"),
        Case("people", "view", lambda c: c.get("persons"), "last_seen"),
    ]
    return [*reports(), *views, *(replace(case, clickhouse="") for case in recipes() if "active" in case.name)]
