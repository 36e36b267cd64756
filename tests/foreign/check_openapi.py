"""Validates a node's OpenAPI document, and holds the node's responses against it with Schemathesis.

Arguments: the node's address, its admin key, a query key of the tenant `acme`, and `short` or `long`.
Prints the number of requests. `TEST_SEED` selects other random requests.
"""

import json
import os
import random
import sys
import tempfile

import hypothesis
import requests
import schemathesis
from openapi_spec_validator import OpenAPIV31SpecValidator
from schemathesis import GenerationMode
from schemathesis.specs.openapi import checks

URL, ADMIN, QUERY_KEY, MODE = sys.argv[1:]
SEED = 1 + int(os.environ.get("TEST_SEED", "0"))
# For each operation: cases at the bounds of its schemas, and random ones, both valid and invalid.
BOUNDARY_CASES, RANDOM_CASES = {"short": (0, 2), "long": (150, 30)}[MODE]
CHECKS = [
    schemathesis.checks.not_a_server_error,
    checks.status_code_conformance,
    checks.content_type_conformance,
    checks.response_headers_conformance,
    checks.response_schema_conformance,
]
# This node has no provider, so they must be refused. `tests/console/sign-in.test.mjs` has their success.
NEED_PROVIDER = {"startSignIn", "finishSignIn"}
NDJSON, EVENTS = "application/x-ndjson", "text/event-stream"

session = requests.Session()
session.trust_env = False
session.headers.clear()
failures, seen, sent, choices = {}, set(), 0, random.Random(SEED)


@schemathesis.deserializer(NDJSON)
def lines(_, response):
    return [json.loads(line) for line in response.content.splitlines()]


def close(value):
    """Makes a member that the document does not name an error."""
    if isinstance(value, dict) and value.get("type") == "object" and "properties" in value:
        value.setdefault("additionalProperties", False)
    for inner in value.values() if isinstance(value, dict) else value if isinstance(value, list) else []:
        close(inner)


def load():
    document = session.get(f"{URL}/openapi.json").json()
    OpenAPIV31SpecValidator(document).validate()
    close(document["components"]["schemas"])
    described = {one["operationId"]: one for methods in document["paths"].values() for one in methods.values()}
    for one in described.values():
        if media := one["responses"]["200"]["content"].get(NDJSON):
            media["schema"] = {"type": "array", "items": media["schema"]}
    schema = schemathesis.openapi.from_dict(document)
    schema.config.update(base_url=URL)
    return schema, described


schema, described = load()


def send(case, key=ADMIN, events=1):
    """Reads `events` server-sent events at most, because a stream does not end."""
    global sent
    sent += 1
    name = case.operation.definition.raw["operationId"]
    # Schemathesis makes up keys for the security schemes.
    own = ("authorization", "x-api-key")
    case.headers = {header: value for header, value in (case.headers or {}).items() if header.lower() not in own}
    case.headers.setdefault("x-scope-orgid", "acme")
    (case.query or {}).pop("key", None)
    schema.config.max_stream_events = events
    response = case.call(session=session, headers={"Authorization": f"Bearer {key}"}, timeout=120)
    # A request may set a deadline that is too short for it.
    is_late = response.status_code == 504 and isinstance(case.body, dict) and "deadline_ms" in case.body
    applied = [check for check in CHECKS if not (is_late and check is schemathesis.checks.not_a_server_error)]
    try:
        case.validate_response(response, checks=applied)
    except schemathesis.core.failures.FailureGroup as failure:
        failures.setdefault((name, response.status_code), str(failure)[:3000])
    if response.status_code == 200:
        seen.add((name, response.headers["content-type"][0].split(";")[0]))
    return response


def example(name, path=None, query=None, body=None, headers=None):
    """The request that the examples of an operation make, with some values replaced."""
    one = described[name]
    values = {"path": {}, "query": {}}
    for parameter in one["parameters"]:
        if "example" in parameter:
            value = parameter["example"]
            values[parameter["in"]][parameter["name"]] = json.dumps(value) if isinstance(value, bool) else value
    more = {}
    if "requestBody" in one:
        content = one["requestBody"]["content"]["application/json"]["example"]
        more = {"body": content | (body or {}), "media_type": "application/json"}
    operation = schema.find_operation_by_id(name)
    return operation.Case(
        path_parameters=values["path"] | (path or {}), query=values["query"] | (query or {}), headers=headers, **more
    )


def succeed(name, events=100, **replaced):
    response = send(example(name, **replaced), events=events)
    assert response.status_code == 200, f"{name}: {response.status_code} {response.text}"
    return response


def send_examples():
    """Each example succeeds. Ids and versions that only the node knows are taken from its responses."""
    fingerprint = succeed("listErrors").json()["groups"][0]["fingerprint"]
    path = {"fingerprint": fingerprint, "id": succeed("createKey").json()["key"]["id"]}
    # Objects are stored, then read, then deleted.
    order = {"put": 0, "app": 0, "del": 2}
    versions = {}
    for name in sorted(described, key=lambda name: order.get(name[:3], 1)):
        if name in NEED_PROVIDER:
            assert send(example(name)).status_code == 404
            continue
        lacking = [one["name"] for one in described[name]["parameters"] if one.get("required") and "example" not in one]
        query = {}
        if name == "deleteRuleGroup":
            query["version"] = succeed("listRules").json()["groups"][0]["version"]
        elif name.startswith("delete") and name != "deletePolicy":
            query["version"] = versions[name.removeprefix("delete")]
        response = succeed(name, events=2, path={key: path[key] for key in lacking}, query=query)
        if name.startswith("put") and name.replace("put", "delete", 1) in described:
            versions[name.removeprefix("put")] = response.json()["version"]


def send_other_forms():
    for form in ["ndjson", "csv", "arrow", "parquet"]:
        succeed("runSql", body={"format": form, "allow_stale": True})
        for name in ["searchEvents", "getTrace", "getSession"]:
            succeed(name, query={"format": form})
    for name in described:
        if name.startswith("analyze"):
            assert "event: answer" in succeed(name, headers={"Accept": EVENTS}).text
    live = {"sql": "SELECT count(*) AS n FROM events", "lateness": "1s"}
    assert "event: rows" in succeed("streamEvents", events=2, query=live).text
    queries = [{"promql": "load / 0"}, {"sql": "SELECT mistake"}, {"count": {"by": "event_name"}}]
    succeed("runPanels", body={"panels": [{"query": query} for query in queries]})
    rules = [{"alert": "Infinite", "expr": "load / 0"}]
    assert succeed("testRules", body={"groups": [{"name": "g", "rules": rules}]}).json()["rules"][0]["alerts"]
    for name in ["services", "runtime", "web-vitals", "product", "models", "watershed"]:
        succeed("getDashboard", path={"name": name})
    assert succeed("getLake").json()["snapshots"]
    succeed("searchEvents", query={"after": f"{2**63 - 1}_0_0"})


def send_other_keys():
    """A key has access if and only if it has the scope that the document names."""
    for name, one in described.items():
        scopes = one["security"][0]["bearer"] if one["security"] else []
        path = {"fingerprint": "0" * 16, "id": "a"}
        path = {each["name"]: path.get(each["name"], "a") for each in one["parameters"] if each.get("required")}
        is_for_all = "for all tenants." in one["description"]
        status = send(example(name, path=path), key=QUERY_KEY).status_code
        assert (status == 403) == (is_for_all or scopes not in ([], ["query"])), f"{name}: {status}"
    assert send(example("runSql"), key="unknown").status_code == 401


def send_mixed(case):
    """Random texts are rarely valid, so every second case is the example with one generated value."""
    name = case.operation.definition.raw["operationId"]
    parts = {"query": case.query, "body": case.body}
    values = [(part, key, value) for part, all in parts.items() if isinstance(all, dict) for key, value in all.items()]
    if values and choices.random() < 0.5:
        part, key, value = choices.choice(values)
        lacking = {key: value for key, value in (case.path_parameters or {}).items() if key == "fingerprint"}
        if not isinstance(value, bytes):
            case = example(name, path=lacking, **{part: {key: value}})
    send(case)


def send_generated(operation):
    modes = [GenerationMode.POSITIVE, GenerationMode.NEGATIVE]
    config = schema.config.generation_for(operation=operation)
    cases = schema.iter_coverage_cases(operation, generation_modes=modes, generation_config=config) if BOUNDARY_CASES else []
    # Another method is not this operation.
    cases = [case for case in cases if case.method.upper() == operation.method.upper()]
    for case in choices.sample(cases, min(len(cases), BOUNDARY_CASES)):
        send_mixed(case)
    for mode in modes:

        @hypothesis.seed(SEED)
        @hypothesis.settings(
            max_examples=RANDOM_CASES,
            database=None,
            deadline=None,
            phases=[hypothesis.Phase.generate],
            suppress_health_check=list(hypothesis.HealthCheck),
        )
        @hypothesis.given(operation.as_strategy(generation_mode=mode))
        def run(case):
            send_mixed(case)

        try:
            run()
        except hypothesis.errors.Unsatisfiable:
            # An operation without input has no invalid request.
            assert mode == GenerationMode.NEGATIVE, operation.label


with tempfile.TemporaryDirectory() as folder:
    hypothesis.configuration.set_hypothesis_home_dir(folder)
    send_examples()
    if MODE == "long":
        send_other_forms()
        send_other_keys()
    for name in described:
        send_generated(schema.find_operation_by_id(name))

assert not failures, "\n\n".join(f"{key}: {text}" for key, text in failures.items())
possible = described.keys() - NEED_PROVIDER
expected = {(name, kind) for name in possible for kind in described[name]["responses"]["200"]["content"]}
assert {name for name, _ in seen} == possible
assert MODE == "short" or seen == expected, f"no success with {expected ^ seen}"
print(sent)
