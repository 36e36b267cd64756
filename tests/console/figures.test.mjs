/** @file One definition for each figure, with a queue: views, panels, rules, PromQL and MCP. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { after, test } from "node:test";
import { isError, PAYLOADS } from "../../console/lib/event.js";
import { click, press, settled, startBrowser, visit } from "./support/browser.mjs";
import { callTool, everyWay, preview, runPanels } from "./support/figures.mjs";
import { settingsFile } from "./support/receivers.mjs";
import { eventually, listen, startServer } from "./support/server.mjs";
import { attributes, BASE_MS, CLIENT, CONSUMER, PRODUCER, SERVER, span, spanId, traceId } from "./support/spans.mjs";

/** @import { Row } from "../../console/lib/api.js" */

/** @type {string[]} */
const messages = [];
const hook = await listen(
  createServer((request, response) =>
    text(request).then((body) => messages.push(JSON.parse(body).text) && response.end()),
  ),
);
const server = await startServer({ config: settingsFile(`[alerts.destinations]\nteam.slack = "http://${hook}/"`) });
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

const at = (/** @type {number} */ ms) => new Date(BASE_MS + ms).toISOString();
const stack = (/** @type {string} */ name) =>
  `Traceback (most recent call last):\n  File "/app/${name}.py", line 3, in ${name}\n    call()\nError`;
/** @param {string} type @param {Record<string, string>} more */
const thrown = (type, more = {}) => ({ "exception.type": type, "exception.message": "Rate limit", ...more });
const jobs = Array.from({ length: 40 }, (_, n) => ({
  n,
  trace: n + 1,
  start: n * 1000,
  isSlow: n % 4 === 0,
  fails: n % 8 === 1,
}));

// Each request queues a job. Sampling kept a quarter of the last four.
const resourceSpans = jobs.flatMap(({ n, trace, start, isSlow, fails }) => {
  const [end, status] = [start + (isSlow ? 2500 + n : 200 + n), { code: fails ? 2 : 0 }];
  const call = {
    "server.address": "models.test",
    "gen_ai.request.model": isSlow ? "large" : "small",
    tokens: `${isSlow ? 1e4 + n : n}`,
  };
  const who = {
    "user.id": `u${n}`,
    "url.full": "http://desk.test/tickets",
    "user_agent.original": "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0",
  };
  return [
    span(trace, "api", "1", SERVER, start, start + 20, { attributes: attributes(who) }),
    span(trace, "api", "2<1", PRODUCER, start + 5, start + 10),
    span(trace, "worker", "3<2", CONSUMER, start + 100, end, {
      status,
      traceState: n >= 36 ? "ot=th:c;rv:ffffffffffffff" : "",
      attributes: attributes(fails ? thrown("OpenAIError", { "exception.stacktrace": stack("task") }) : {}),
    }),
    span(trace, "worker", "4<3", CLIENT, start + 110, end - 10, {
      status,
      attributes: attributes({ ...call, ...(fails && thrown("RateLimitError")) }),
    }),
    span(100 + n, "worker", "5", CLIENT, start, start + 1, {
      attributes: attributes({ "db.system": "redis", "server.address": "cache" }),
    }),
  ];
});
await server.json("/v1/traces", { resourceSpans });
/** @param {string} type @param {number} ms @param {object} more */
const failure = (type, ms, more = {}) => ({
  event_type: "log",
  event_name: "l",
  service_name: "worker",
  timestamp: at(ms),
  error_type: type,
  error_message: "Rate limit",
  error_stack: stack(type),
  ...more,
});
await server.send([
  ...jobs.flatMap(({ n, trace, start, isSlow, fails }) => {
    const step = (/** @type {string} */ event_name, /** @type {number} */ ms) => ({
      event_type: "track",
      event_name,
      actor_id: `u${n}`,
      session_id: `s${n}`,
      timestamp: at(ms),
    });
    return [
      step("Asked", start),
      ...(isSlow || fails ? [] : [step("Accepted", start + 900)]),
      ...(fails
        ? [
            failure("RateLimitError", start + 150, {
              trace_id: traceId(trace),
              span_id: spanId("3"),
              log_level: "error",
            }),
          ]
        : []),
    ];
  }),
  { event_type: "snippet", event_name: "fetch", session_id: "s2", http_status: 404, timestamp: at(2100) },
  ...["One", "Two", "Two"].map((type, n) => failure(type, n, { service_name: "mail" })),
  failure("Old", -3 * 86_400_000, { workflow_id: "import:past" }),
  ...[1, 2].map((n) => ({
    event_type: "log",
    event_name: "l",
    log_level: "error",
    log_message: `mail for ticket ${n} bounced`,
    timestamp: at(0),
  })),
  ...["1.0", "1.1"].map((service_version, n) => ({
    event_type: "log",
    event_name: "start",
    service_name: "worker",
    service_version,
    timestamp: at(n * 20_000),
  })),
]);

const get = (/** @type {string} */ path, /** @type {Record<string, string>} */ query = {}) =>
  server.json(`/v1/${path}?${new URLSearchParams(query)}`);
const counts = async (query = {}) =>
  (await get("errors", query)).groups.map((/** @type {Row} */ { type, count }) => `${type} ${count}`);
const groupOf = async (/** @type {string} */ type) =>
  (await get("errors", { since: "7d" })).groups.find((/** @type {Row} */ one) => one.type === type);
const texts = (/** @type {string} */ selector) => page.locator(selector).allInnerTexts();

test("view, panel, dashboard, rule, MCP, PromQL and SQL count the same jobs", async () => {
  // 36 jobs and 4 that count four times; 5 have failed. The 50th of the 52 takes 2 436 ms.
  const all = await everyWay(server, "worker");
  const p95 = all[0].values[2];
  assert(Math.abs(p95 / 2436 - 1) < 0.02, `${p95}`);
  for (const { source, values } of all)
    assert.deepEqual(values, [52, 0.096, p95].slice(0, source.endsWith("ql") ? 2 : 3), source);
});

test("the console colours the rows that the server calls errors", async () => {
  const values = {
    event_type: ["trace", "snippet", "log", "metric"],
    outcome: ["error", "success"],
    log_level: ["fatal", "warn"],
    http_status: [404, 500],
    status_code: [0, 1],
  };
  /** @type {object[]} */
  const rows = Object.entries(values).reduce(
    (all, [name, some]) =>
      all.flatMap((row) =>
        [...some, ...(name === "event_type" ? [] : [undefined])].map((value) => ({ ...row, [name]: value })),
      ),
    [{ event_name: "combined" }],
  );
  const tenant = { "x-scope-orgid": "combinations" };
  await server.json("/v1/native", rows, tenant);
  const stored = await server.json("/v1/sql", { sql: `SELECT ${Object.keys(values)}, is_error FROM events` }, tenant);
  assert.equal(stored.length, 324);
  for (const row of stored) assert.equal(isError(row), row.is_error, JSON.stringify(row));
});

test("the slowest step, outliers, the drop-out and the map follow the queue", async () => {
  await visit(page, server, "trace", { id: traceId(1), critical: "1" });
  assert.match(await page.locator(".slowest").innerText(), /op 4/);

  const { selected, different } = await get("outliers", {
    q: "is_request:true service:worker",
    selection: "duration:>1s",
  });
  const model = different.find((/** @type {Row} */ { field }) => field === "attributes.gen_ai.request.model");
  assert.deepEqual([selected, model.is_of_descendants, model.score], [10, true, different[0].score]);
  assert.deepEqual(model.values[0], {
    value: "large",
    search: "attributes.gen_ai.request.model:large",
    selected: 1,
    others: 0,
  });
  const fields = different.map((/** @type {Row} */ { field }) => field);
  assert(
    fields.includes("attributes.tokens") && !fields.includes("duration_ms") && !fields.includes("trace_id"),
    `${fields}`,
  );
  const compared = await callTool(server, "compare", {
    query: "is_request:true service:worker",
    selection: "duration:>1s",
  });
  assert.deepEqual(
    compared.flatMap(({ field }) => field ?? []),
    fields,
  );

  const funnel = { steps: [{ event: "Asked" }, { event: "Accepted" }], within: "1h", since: "1h" };
  const { features } = await server.json("/v1/analytics/dropoff", { funnel, step: 2 });
  const slow = features.filter((/** @type {Row} */ { kind }) => kind === "slow");
  assert.deepEqual(
    slow.map((/** @type {Row} */ { label, left }) => `${label} ${left}`),
    ["worker: op 3 10", "worker: op 4 10"],
  );

  const edges = (await get("services/map")).edges.map(
    (/** @type {Row} */ { to, via, errors }) => `${via} ${to} ${errors}`,
  );
  assert.deepEqual(edges.sort(), ["database redis 0", "host models.test 5", "message worker 5"]);
});

test("the terms of a search may be met by different events of a trace or a session", async () => {
  const traces = async (/** @type {string} */ q, whole = "true") => (await get("search/traces", { q, whole })).length;
  assert.equal(await traces("actor_id:u1 is_error:true"), 1);
  assert.equal(await traces("actor_id:u1 is_error:true", "false"), 0);
  assert.equal(await traces("(actor_id:u1 is_error:true)"), 0);
  assert.equal(await traces("service:api level:error"), 5);
  assert.equal(await traces("service:api -is_error:true"), 35);
  const sessions = await server.json("/v1/search/sessions", { q: "event_name:Accepted is_error:true" });
  assert.deepEqual(
    sessions.map((/** @type {Row} */ { session_id, errors }) => [session_id, errors]),
    [["s2", 1]],
  );
  assert.deepEqual(await counts({ q: "person_id:u1" }), ["RateLimitError 1"]);
  assert.deepEqual(await counts({ q: "-person_id:u1 service:worker" }), ["RateLimitError 4"]);
  await visit(page, server, "trace", { q: "actor_id:u1 is_error:true" });
  assert.equal(await page.locator("tbody tr").count(), 1);
  await press(page, "One span");
  assert.deepEqual(await texts(".empty h2"), ["No traces match"]);
});

test("one failure that is reported three times is one occurrence, under any of its fingerprints", async () => {
  assert.deepEqual(await counts(), ["RateLimitError 5", "Two 2", "One 1"]);
  const [{ series }] = await runPanels(server, [
    { query: { measure: "exceptions", search: "service:worker" }, display: "number" },
  ]);
  assert.equal(series[0].points[0][1], 5);
  assert.equal(
    (await preview(server, { errors: "new", search: "service:worker", window: "30m" }, "since=1s")).alerts.length,
    1,
  );
  const reports = await server.sql(
    "SELECT DISTINCT error_fingerprint AS id FROM events WHERE trace_id IS NOT NULL AND error_type IS NOT NULL",
  );
  assert.equal(reports.length, 3);
  for (const { id } of reports)
    assert.equal((await get(`errors/${id}`)).fingerprint, (await groupOf("RateLimitError")).fingerprint);
});

test("jobs that one request has queued fail one by one", async () => {
  const tenant = { "x-scope-orgid": "fan-out" };
  const failed = { attributes: attributes(thrown("Timeout")) };
  const resourceSpans = [1, 2, 3].flatMap((n) => [
    span(1, "worker", `${n}<f`, CONSUMER, n, 9, failed),
    span(1, "worker", `c${n}<${n}`, CLIENT, n, 8, failed),
  ]);
  await server.json("/v1/traces", { resourceSpans }, tenant);
  assert.equal((await server.json("/v1/errors", undefined, tenant)).groups[0].count, 3);
});

test("an error's page has its page, browser and earlier events, also long after its last occurrence", async () => {
  await visit(page, server, "errors", { id: (await groupOf("RateLimitError")).fingerprint });
  assert.deepEqual((await texts(".context dd")).slice(0, 2), ["http://desk.test/tickets", "Firefox 140.0"]);
  assert.deepEqual(
    (await texts(".before .happening")).map((line) => /op \d/.exec(line)?.[0]),
    ["op 1", "op 2", "op 3", "op 4"],
  );
  const { fingerprint } = await groupOf("Old");
  assert.equal((await server.request(`/v1/errors/${fingerprint}`)).status, 404);
  await visit(page, server, "errors", { id: fingerprint });
  assert.deepEqual(await texts("h2.title"), ["Old"]);
  assert.match(await page.locator("p.alert").innerText(), /did not occur in this time range/);
  await visit(page, server, "errors", { status: "logged" });
  assert.match(await page.locator("tbody").innerText(), /^[^\n]*\n?mail for ticket \* bounced\s+2$/);
});

test("groups are merged and separated, and have one status", async () => {
  const [one, two] = [await groupOf("One"), await groupOf("Two")];
  await visit(page, server, "errors", { id: one.fingerprint });
  await page.getByRole("button", { name: "Merge into…" }).click();
  await page.getByRole("dialog").getByRole("combobox").selectOption(two.fingerprint);
  await page.getByRole("button", { name: "Merge", exact: true }).click();
  await page.getByRole("button", { name: "Separate" }).waitFor();
  await server.json(`/v1/errors/${one.fingerprint}/status`, { status: "ignored" });
  const { fingerprint, count, status, merged, occurrences } = await get(`errors/${one.fingerprint}`);
  assert.deepEqual(
    [fingerprint, count, status, merged, occurrences.length],
    [two.fingerprint, 3, "ignored", [one.fingerprint], 3],
  );
  assert.equal((await server.request(`/v1/errors/${two.fingerprint}/merge`, { into: one.fingerprint })).status, 400);
  await press(page, "Separate");
  await eventually(async () => assert.deepEqual(await counts({ status: "open" }), ["RateLimitError 5", "One 1"]));
});

test("the preview of a measure has each evaluation of a week, with the value of the live rule", async () => {
  // As imported ones, the spans count at their own times.
  const past = { json: (path, body) => server.json(path, body, { "x-scope-orgid": "past" }) };
  const copies = (await server.sql("SELECT * FROM events WHERE service_name = 'worker'")).map(
    ({ ns: _, _shard, _seq, ...event }) => {
      for (const name of PAYLOADS) event[name] &&= JSON.parse(event[name]);
      return { ...event, workflow_id: "import:past" };
    },
  );
  await past.json("/v1/native", copies);
  const rule = { measure: "error_rate", search: "service:worker", window: "15s", above: "13%" };
  const { alerts, step_ms, warnings } = await preview(past, rule, "since=7d", "10s");
  assert.deepEqual([step_ms, warnings.length, alerts.length > 0], [10_000, 1, true]);
  assert.match(warnings[0], /^imported events/);
  for (const measure of ["error_rate", "latency_p95", "request_rate", "exceptions"]) {
    for (let end = 8100; end < 50_000; end += 12_000) {
      // A test starts at a whole second.
      const to = Math.floor((BASE_MS + end) / 1000) * 1000;
      const iso = (/** @type {number} */ ms) => new Date(to - ms).toISOString();
      const [{ series }] = await runPanels(server, [{ query: { measure, search: rule.search }, display: "number" }], {
        from: iso(15_000),
        to: iso(0),
      });
      const below = { error_rate: "101%", latency_p95: "1000s" }[measure] ?? 1e6;
      const tested = await preview(
        past,
        { ...rule, measure, above: undefined, below, for: "6s" },
        `from=${iso(6000)}&to=${iso(0)}`,
        "2s",
      );
      assert.equal(tested.alerts.at(-1)?.value ?? null, series[0].points[0][1], `${measure} at ${end}`);
    }
  }
});

test("a chart in percent becomes a sentence, whose message has the value, the threshold and the failed requests", async () => {
  await visit(page, server, "services", { id: "worker" });
  await click(page.locator(".trends .card", { hasText: "Error rate" }).getByLabel("Alert on this"));
  const field = (/** @type {string} */ label) => page.getByLabel(label, { exact: true });
  assert.deepEqual(await Promise.all(["Measure", "Service", "Unit", "For"].map((label) => field(label).inputValue())), [
    "error_rate",
    "worker",
    "%",
    "5m",
  ]);
  await field("Threshold").fill("5");
  await field("For").selectOption("");
  await field("Window").fill("1h");
  await field("Interval of the group").fill("1s");
  await field("team").check();
  await page.getByRole("button", { name: "Save" }).click();
  await eventually(() => assert(messages.length > 0));
  assert.match(messages[0], /Over 1 hour, the error rate of worker was 9\.615%, above 5%/);
  await page.goto(`${server.http}${/\/console\/[^|]+/.exec(messages[0])?.[0].replaceAll("&amp;", "&")}`);
  await settled(page);
  assert.equal(await page.locator("ws-list [role=option]").count(), 5);
});

test("a panel has suggestions, thresholds and release marks", async () => {
  await visit(page, server, "dashboards", { panel: JSON.stringify({ query: { search: "service:worker" } }) });
  await press(page, "Edit");
  const field = (/** @type {string} */ label) => page.getByRole("dialog").getByLabel(label, { exact: true });
  await field("Kind of query").selectOption("measure");
  await field("Split by").fill("service_name, ");
  await page.locator('option[value="service_name, attributes.gen_ai.request.model"]').waitFor({ state: "attached" });
  await field("Split by").fill("service_name");
  await field("Thresholds").fill("50%");
  await field("Names of series").fill("jobs of {{service_name}}");
  await field("Mark releases").check();
  await page.getByRole("button", { name: "Apply" }).click();
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await page.getByTitle("Release 1.1 of worker").waitFor();
  assert.equal(await page.locator(".guide").count(), 2);
  assert.match(await page.locator(".panel-body").innerText(), /jobs of worker/);
  const { facets } = await server.json("/v1/facets", { fields: ["service", "level"], since: "1h" });
  assert.deepEqual(
    facets.map((/** @type {Row} */ { values }) => values[0].value),
    ["worker", "error"],
  );
});
