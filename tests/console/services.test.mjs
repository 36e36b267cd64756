/** @file Service figures, the map, the trace list and the tree over HTTP, for spans whose answers are known. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { seeded } from "./support/data.mjs";
import { startServer } from "./support/server.mjs";
import { attributes, CLIENT, CONSUMER, nanos, PRODUCER, SERVER, span, spanId, traceId } from "./support/spans.mjs";

/** @typedef {Record<string, any>} Row */

const server = await startServer();
after(() => server.kill());

const FAILED = { status: { code: 2 } };

/** @param {Row[]} rows @param {string} keys */
const pick = (rows, keys) => rows.map((row) => keys.split(" ").map((key) => row[key]));

/** Stores spans for a tenant, and returns its reader. @param {string} tenant @param {object[]} resourceSpans */
async function stored(tenant, resourceSpans) {
  const headers = { "x-scope-orgid": tenant };
  await server.json("/v1/traces", { resourceSpans }, headers);
  return (/** @type {string} */ path, /** @type {unknown} */ body = undefined) =>
    server.json(`/v1/${path}`, body, headers);
}

test("figures count requests, not the spans below them, by environment", async () => {
  const queries = [..."23456789a"].map((id) => span(1, "api@prod", `${id}<1`, CLIENT, 1, 2));
  const get = await stored("requests", [
    span(1, "api@prod", "1", SERVER, 0, 1000, FAILED),
    ...queries,
    span(2, "api@test", "1<f", CONSUMER, 0, 10),
    span(3, "api@test", "1", 1, 0, 30),
  ]);
  const { groups, series } = await get("services");
  assert.deepEqual(pick(groups, "name namespace environment requests error_rate p50_ms p99_ms"), [
    ["api", undefined, "test", 2, 0, 10, 30],
    ["api", undefined, "prod", 1, 1, 1000, 1000],
  ]);
  const busy = series.findIndex((/** @type {Row} */ point) => point.requests === 3);
  assert.deepEqual(groups[1].trend[busy], [1, 1]);
  assert.deepEqual(pick((await get("services?service=api&environment=prod")).groups, "name requests"), [["op 1", 1]]);
  assert.deepEqual(pick((await get("services?q=duration_ms:<20")).groups, "requests"), [[1]]);
});

test("a 5xx or the tag error fails a span without a status, also in older rows", async () => {
  const [refused, tagged] = [{ "http.status_code": "500" }, { error: "true" }].map((tags) => ({
    attributes: attributes(/** @type {any} */ (tags)),
  }));
  const get = await stored("proxy", [
    span(1, "proxy", "1", SERVER, 0, 5, refused),
    span(2, "proxy", "1", SERVER, 1, 5, tagged),
    span(3, "proxy", "1", SERVER, 2, 5, { ...refused, status: { code: 1 } }),
  ]);
  const rows = await get("sql", { sql: "SELECT outcome, status_code FROM events ORDER BY timestamp" });
  assert.deepEqual(rows, [{ outcome: "error" }, { outcome: "error" }, { outcome: "success", status_code: 1 }]);
  await get("native", [
    { event_type: "trace", event_name: "old", service_name: "proxy", http_status: 502, outcome: "success" },
  ]);
  assert.deepEqual(pick((await get("services")).groups, "requests errors"), [[4, 3]]);
});

test("a span counts the attributes that the limit has dropped", async () => {
  const many = attributes(Object.fromEntries(Array.from({ length: 131 }, (_, n) => [`a${n}`, "x"])));
  const get = await stored("dropped", [
    span(1, "api", "1", SERVER, 0, 5, { attributes: many, droppedAttributesCount: 2 }),
  ]);
  assert.deepEqual(await get("sql", { sql: "SELECT data.dropped_attributes_count AS n FROM events" }), [{ n: "5" }]);
});

test("sampled spans are weighted, and percentiles are within 2%", async () => {
  const random = seeded(4);
  const spans = Array.from({ length: 400 }, (_, n) =>
    n % 2 ? { ms: 1 + random(200), weight: 16 } : { ms: 500 + random(3000), weight: 1 },
  );
  const get = await stored(
    "sampled",
    spans.map(({ ms, weight }, n) =>
      span(
        n + 1,
        "api",
        "1",
        SERVER,
        0,
        ms,
        weight > 1 ? { traceState: `a=th:8,ot=rv:${`${n}`.padStart(14, "f")};th:f` } : FAILED,
      ),
    ),
  );
  const [figures] = (await get("services")).groups;
  assert.deepEqual(pick([figures], "spans requests errors"), [[400, 3400, 200]]);
  const all = spans.flatMap(({ ms, weight }) => Array(weight).fill(ms)).sort((a, b) => a - b);
  for (const p of [50, 95, 99]) assert(Math.abs(figures[`p${p}_ms`] / all[34 * p - 1] - 1) < 0.02, `p${p}`);
});

test("the map follows shared span ids, links and databases", async () => {
  const links = [{ traceId: traceId(1), spanId: spanId("d") }];
  const get = await stored("map", [
    span(1, "one", "a", SERVER, 0, 100),
    span(1, "one", "b<a", CLIENT, 5, 95),
    span(1, "two", "b<a", SERVER, 10, 90),
    span(1, "two", "c<b", CLIENT, 20, 70),
    span(1, "three", "c<b", SERVER, 25, 65, FAILED),
    span(1, "three", "d<c", PRODUCER, 30, 31),
    span(2, "mailer", "e", CONSUMER, 200, 210, { links, events: [{ name: "sent", timeUnixNano: nanos(204) }] }),
    span(2, "mailer", "f<e", CLIENT, 201, 202, { attributes: attributes({ "db.system": "redis" }) }),
  ]);
  assert.deepEqual(pick((await get("services/map")).edges, "from to via calls errors"), [
    ["mailer", "redis", "database", 1, 0],
    ["one", "two", "request", 1, 0],
    ["three", "mailer", "message", 1, 0],
    ["two", "three", "request", 1, 1],
  ]);
  assert.deepEqual(pick((await get(`traces/${traceId(1)}/tree`)).rows, "depth").flat(), [0, 1, 2, 3, 4, 5]);
  const [consumer] = (await get(`traces/${traceId(2)}/tree?columns=event_name`)).rows;
  assert.deepEqual(pick([consumer], "event links span_events"), [
    [{ event_name: "op e" }, [{ trace_id: traceId(1), span_id: spanId("d") }], [{ name: "sent", at_ms: 4 }]],
  ]);
});

test("the list has one row for each trace, with its true duration and errors", async () => {
  const get = await stored("list", [
    span(1, "api", "2<f", SERVER, 0, 50),
    span(2, "api", "1", SERVER, 100, 110),
    span(2, "job", "2<1", CONSUMER, 105, 60_105, FAILED),
    span(2, "job", "3<2", CLIENT, 106, 107, FAILED),
    span(3, "phone", "1", CLIENT, 120_200, 120_400),
    span(3, "api", "2<1", SERVER, 250, 350),
  ]);
  const list = async (/** @type {string} */ query) =>
    pick(await get(`search/traces?${query}`), "name service has_root duration_ms spans failed_spans");
  const [rootless, failed, skewed] = [
    ["op 2", "api", false, 50, 1, 0],
    ["op 1", "api", true, 60_005, 3, 2],
    ["op 1", "phone", true, 200, 2, 0],
  ];
  assert.deepEqual(await list(""), [skewed, failed, rootless]);
  assert.deepEqual(await list("sort=slowest&limit=2"), [failed, skewed]);
  assert.deepEqual(await list("sort=slowest&service=api"), [skewed, rootless, failed]);
  assert.deepEqual(await list("q=outcome:error"), [failed]);
});

test("the command line gives the same answers, and neither shows other tenants or deleted spans", async () => {
  const own = { attributes: attributes({ "enduser.id": "ann" }) };
  await stored("other", [span(9, "secret", "1", SERVER, 0, 5), span(9, "hidden", "2<1", SERVER, 1, 4)]);
  await server.json("/v1/traces", {
    resourceSpans: [span(9, "web", "1", SERVER, 0, 40, own), span(9, "api", "2<1", SERVER, 5, 30, own)],
  });
  const paths = ["services", "services/map", "search/traces", `traces/${traceId(9)}/tree`];
  const answers = () => Promise.all(paths.map(async (path) => JSON.stringify(await server.json(`/v1/${path}`))));
  for (const answer of await answers()) assert(answer.includes('"web"') && !/secret|hidden/.test(answer), answer);
  const rows = JSON.parse(await server.cli("services", "--format", "json"));
  assert.deepEqual(pick(rows, "service requests p95_ms"), [
    ["api", 1, 25],
    ["web", 1, 40],
  ]);
  assert.match(await server.cli("trace", traceId(9)), /^web op 1 .*40\.00ms\n {2}api op 2 .*25\.00ms\n$/);
  await server.cli("lake", "delete", "--tenant", "default", "--actor", "ann");
  for (const answer of await answers()) assert.doesNotMatch(answer, /"web"|"api"/);
});

test("invalid requests name the field", async () => {
  for (const [path, message] of Object.entries({
    "search/traces?limit=0": /limit: 0 is not between 1 and 1000/,
    "search/traces?sort=up": /sort.*`up`/,
    "services?limit=5": /limit apply only/,
    "services?from=2999-01-01": /from: .* is after/,
    "traces/a/tree?columns=nope": /columns: "nope"/,
  })) {
    const response = await server.request(`/v1/${path}`);
    assert.equal(response.status, 400, path);
    assert.match((await response.json()).message, message);
  }
});
