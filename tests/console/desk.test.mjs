/** @file The true figures of the shop's support desk: Celery on Redis, a model, and a page that Vite has minified. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { click, startBrowser, visit } from "./support/browser.mjs";
import { everyWay, runPanels } from "./support/figures.mjs";
import { eventually, startServer } from "./support/server.mjs";
import { startDesk } from "./support/shop.mjs";

/** @import { Row } from "../../console/lib/api.js" */

const server = await startServer();
const desk = await startDesk(server);
await desk.drive();
const get = (/** @type {string} */ path, /** @type {Record<string, string>} */ query = {}) =>
  server.json(`/v1/${path}?${new URLSearchParams(query)}`);
await eventually(async () =>
  assert.deepEqual(
    (await get("services")).groups.map((/** @type {Row} */ { name, requests }) => `${name} ${requests}`),
    ["desk-api 46", "desk-worker 40"],
  ),
);
await desk.stop();
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

test("the worker has 40 jobs of which 5 fail, however one asks", async () => {
  const all = await everyWay(server, "desk-worker");
  const p95 = all[0].values[2];
  assert(p95 >= 1500, `${p95}`);
  for (const { source, values } of all)
    assert.deepEqual(values, [40, 0.125, p95].slice(0, source.endsWith("ql") ? 2 : 3), source);
  const [{ calls }] = await server.sql(
    "SELECT count(*) AS calls FROM events WHERE span_kind = 'client' AND parent_id IS NULL",
  );
  assert(calls > 0);
});

test("the slow model explains the slow jobs and those who leave", async () => {
  await visit(page, server, "services", { id: "desk-worker" });
  await click(page.getByText("Slowest trace"));
  assert.match(await page.locator(".slowest").innerText(), /chat large/);
  const { different } = await get("outliers", {
    q: "is_request:true service:desk-worker",
    selection: "duration:>1.5s",
  });
  const model = different.find((/** @type {Row} */ { field }) => field === "attributes.gen_ai.request.model");
  assert.deepEqual([model.values[0].value, model.score], ["large", different[0].score]);
  const steps = ["Help Opened", "Ticket Created", "Answer Accepted"].map((event) => ({ event }));
  const { left, features } = await server.json("/v1/analytics/dropoff", {
    funnel: { steps, within: "1h", since: "1h" },
    step: 3,
  });
  const reasons = features.map((/** @type {Row} */ one) => `${one.label}: ${one.left}`);
  assert.equal(left, 15);
  for (const reason of ["desk-worker: chat large: 10", "desk-worker: RateLimitError: 5"])
    assert(reasons.includes(reason), `${reasons}`);
  const host = (await get("services/map")).edges.find((/** @type {Row} */ { via }) => via === "host");
  assert.deepEqual([host.from, host.calls, host.errors], ["desk-worker", 40, 5]);
});

test("each bug is one group in both releases, and each failed job one occurrence", async () => {
  const { groups } = await get("errors", { q: "-db_system:redis" });
  const found = groups.map(
    (/** @type {Row} */ { type, message, count, releases }) =>
      `${/reading '(\w+)'/.exec(message)?.[1] ?? type} ${count} ${releases}`,
  );
  assert.deepEqual(found.sort(), [
    "RateLimitError 5 1.1.0",
    "length 2 1.1.0,1.0.0",
    "name 2 1.1.0,1.0.0",
    "rows 6 1.1.0,1.0.0",
  ]);
  await visit(page, server, "errors", { id: groups[0].fingerprint });
  assert.match(await page.locator(".context").innerText(), /\/tickets\/\d+.*Chrome/s);
  assert.match(await page.locator(".places").innerText(), /\/tickets\/:id\s+100%/);
  assert.match(await page.locator(".before").innerText(), /\/tickets\//);
});

test("pages are routes, and conditions cover whole traces and sessions", async () => {
  const [{ series }] = await runPanels(
    server,
    (await server.json("/v1/dashboards/product")).panels.filter((/** @type {Row} */ { title }) => title === "Pages"),
  );
  const views = series.map((/** @type {Row} */ { labels, points }) => `${labels.http_route} ${points[0][1]}`);
  assert.deepEqual(views, ["/ 6", "/tickets/:id 6", "/tickets/:id/history 2"]);
  const { paths } = await server.json("/v1/analytics/paths", {
    event: { event: "page_view" },
    depth: 1,
    label: "page",
    since: "1h",
  });
  assert.deepEqual(
    paths.map((/** @type {Row} */ { labels, sessions }) => [labels, Number(sessions)]),
    [[["/", "/tickets/:id"], 6]],
  );
  assert.equal((await server.json("/v1/search/sessions", { q: 'event_name:"Reply Sent" is_error:true' })).length, 4);
  assert.equal((await get("search/traces", { q: "actor_id:customer1 is_error:true", whole: "true" })).length, 1);
});

test("the dashboard of models has the tokens, and a deleted person's prompt goes with their trace", async () => {
  assert((await get("dashboards")).dashboards.some((/** @type {Row} */ { name }) => name === "models"));
  const [{ rows }] = await runPanels(server, (await server.json("/v1/dashboards/models")).panels.slice(-1), {
    since: "1h",
    variables: { service: "" },
  });
  assert.deepEqual(rows.map(Object.values), [
    ["small", 30, 5, 750, 500],
    ["large", 10, 0, 300, 600],
  ]);
  const [{ trace_id }] = await server.sql(
    "SELECT trace_id FROM events WHERE actor_id = 'customer4' AND event_type = 'trace'",
  );
  const stored = async () => (await server.sql(`SELECT 1 FROM events WHERE trace_id = '${trace_id}'`)).length;
  assert((await stored()) > 5);
  await server.cli("lake", "delete", "--tenant", "default", "--person", "customer4", "--traces");
  assert.equal(await stored(), 0);
});
