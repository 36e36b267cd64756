/** @file Keeping what the console shows: the panel of every chart, adding it to a dashboard, and saved searches. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { click, idle, param, press, settled, startBrowser, visit } from "./support/browser.mjs";
import { lastValues, values } from "./support/charts.mjs";
import { CUMULATIVE, points, RANGE, resource } from "./support/metrics.mjs";
import { startServer } from "./support/server.mjs";
import { SERVER, span } from "./support/spans.mjs";

/** @import { Row } from "../../console/lib/api.js" */

const server = await startServer();
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

const TEXT = `"><img id=injected src=x onerror=alert(1)>') -- \\ %_* ?#&/../ 😀`;
const timestamp = new Date(Date.now() - 600_000).toISOString();
/** @param {string} event_type @param {string} event_name @param {object} more */
const event = (event_type, event_name, more) => ({ event_type, event_name, timestamp, ...more });
/** @param {string} name @param {string} actor_id @param {number} days ago */
const track = (name, actor_id, days, total = 0) =>
  event("track", name, {
    actor_id,
    timestamp: new Date(Date.now() - days * 86_400_000).toISOString(),
    properties: { total, plan: actor_id === "ann" ? "pro" : "free" },
  });
const exception = {
  error_type: "KeyError",
  error_message: "WINTER",
  service_name: "orders",
  trace_id: "ab".repeat(16),
};
await server.send([
  ...["cart", "cart", "mail"].map((service_name) =>
    event("log", "line", { service_name, log_message: `costs $5 ${TEXT}` }),
  ),
  ...["trace", "log"].map((type) =>
    event(type, "failed", { ...exception, outcome: "error", parent_id: "1".repeat(16) }),
  ),
  ...[100, 900, 2000].map((vital_value, at) =>
    event("vital", "LCP", { vital_name: "LCP", vital_value, span_id: `${Math.max(1, at)}`.repeat(16) }),
  ),
  ...["ann", "bob", "cy"].map((name) => track("Viewed", name, 5)),
  track("Bought", "ann", 4.9, 30),
  track("Bought", "bob", 4, 12),
]);
const cpu = { ...CUMULATIVE, dataPoints: points({}, (minute) => ({ asDouble: 30 * minute })) };
await server.json("/v1/metrics", {
  resourceMetrics: [resource("web", "1", [{ name: "process.cpu.time", unit: "s", sum: cpu }])],
});
await server.json("/v1/traces", {
  resourceSpans: [
    span(1, "web", "1", SERVER, 0, 40, { status: { code: 2 } }),
    span(1, "web", "2<1", 1, 0, 30),
    // A quarter of such spans is kept.
    span(2, "web", "1", SERVER, 0, 40, { traceState: "ot=th:c;rv:ffffffffffffff" }),
    span(3, "other", "1", SERVER, 0, 900),
  ],
});

/** Runs the panel that a chart of the page offers. @param {object} range @returns {Promise<Row>} */
async function offered(range = { since: "1h" }, at = 0) {
  const link = page.getByRole("link", { name: "Alert on this" }).nth(at);
  await link.focus();
  const panel = JSON.parse(new URL(`${await link.getAttribute("href")}`, page.url()).searchParams.get("panel") ?? "");
  const { data, error } = await server.json("/v1/panels", { panels: [panel], timezone: "Europe/Berlin", ...range });
  assert.equal(error, undefined, JSON.stringify(panel));
  return { ...data, panel };
}

/** The sum of each series, by the values of its labels. @param {Row} data */
const sums = ({ series }) =>
  Object.fromEntries(
    series.map((/** @type {{ labels: object, points: number[][] }} */ { labels, points }) => [
      Object.values(labels).join(),
      points.reduce((sum, [, value]) => sum + value, 0),
    ]),
  );
/** @param {Row} data */
const total = (data) => Object.values(sums(data)).reduce((sum, value) => sum + value, 0);
const shown = async (/** @type {string} */ selector) =>
  Number.parseFloat(await page.locator(selector).first().innerText());
const chart = () => page.locator("ws-chart").first();

test("the panels of searches count the events that their views count", async () => {
  await visit(page, server, "overview");
  assert.equal(total(await offered()), await shown(".volume dd"));
  await visit(page, server, "explore");
  for (const tab of await page.locator(".tabs button").all()) {
    await click(tab);
    assert.equal(total(await offered()), await shown(".summary h2"), await tab.innerText());
  }
  await visit(page, server, "explore", { show: "logs", q: 'service_name:mail OR "costs $5" OR service_name:web' });
  assert.deepEqual([total(await offered()), await shown(".summary h2")], [3, 3]);
  await visit(page, server, "logs", { q: "service_name:cart OR service_name:web" });
  assert.deepEqual([(await offered()).rows.length, await page.locator("tbody tr").count()], [2, 2]);
  await visit(page, server, "compare", { q: "service_name:web" });
  assert.deepEqual(sums(await offered()), { "32.0": 1, "64.0": 2 });
});

test("the panels of requests, exceptions, vitals and metrics have the values of their charts", async () => {
  await visit(page, server, "services", { id: "web" });
  const [rate, errors, latency] = [
    await offered(undefined, 0),
    await offered(undefined, 1),
    await offered(undefined, 2),
  ];
  assert.deepEqual([(total(rate) * rate.step_ms) / 60_000, total(errors), total(latency)], [5, 0.2, 40]);
  assert.deepEqual((await page.locator("tbody td.number").allInnerTexts()).slice(2, 5), ["20%", "40 ms", "40 ms"]);
  const runtime = await offered(RANGE, 3);
  assert.deepEqual([runtime.series[0].points.at(-1)[1].toFixed(6), runtime.panel.unit], ["0.500000", "s/s"]);
  await visit(page, server, "metrics", { id: "process_cpu_time_seconds_total", ...RANGE });
  assert.deepEqual(await lastValues(chart()), { Rate: "50%" });
  assert.equal((await offered(RANGE)).series[0].points.at(-1)[1].toFixed(6), "0.500000");
  await visit(page, server, "metrics", { tab: "query", query: ["vector(1)", "vector(2)"], ...RANGE });
  assert.deepEqual(
    (await offered(RANGE)).series.map((/** @type {Row} */ { points }) => points[0][1]),
    [1, 2],
  );

  await visit(page, server, "errors");
  await click(page.locator("td a"));
  assert.deepEqual([total(await offered()), await shown(".stats dd")], [1, 1]);
  await visit(page, server, "vitals");
  assert.deepEqual([total(await offered()), await shown(".metrics strong")], [1725, 1.73]);
});

test("the panels of analytics have the figures of their reports", async () => {
  const range = { since: "14d" };
  const sum = { tab: "counts", name: "Bought", measure: "sum", field: "properties.total", by: "properties.plan" };
  await visit(page, server, "analytics", sum);
  assert.deepEqual([sums(await offered(range)), await shown(".stats dd")], [{ free: 12, pro: 30 }, 42]);
  await visit(page, server, "analytics", { tab: "counts", q: "properties.plan:free", humans: "1" });
  assert.deepEqual([total(await offered(range)), await shown(".stats dd")], [3, 3]);
  await visit(page, server, "analytics", { step: ["Viewed", "Bought"], where: "1:properties.total:>20" });
  assert.deepEqual(sums(await offered(range)), { "1. Viewed": 3, "2. Bought": 1 });
  assert.equal(await shown(".stats dd"), 33.3);
  await visit(page, server, "analytics", { tab: "cohorts", anchor: "Viewed", activity: "Bought" });
  const cells = (await page.locator(".retention td button").allInnerTexts()).map(Number.parseFloat);
  const shares = sums(await offered());
  assert.deepEqual(
    [0, 1, 2].map((period) => Number((100 * shares[period]).toFixed(1))),
    cells.slice(0, 3),
  );
  assert(cells.some(Boolean));
});

test("the panel of a statement has the columns that its chart has", async () => {
  const sql = `SELECT to_timestamp(t) AS time, status, n, 2 * n AS twice_ms
    FROM (VALUES (0, 200, 5), (0, 200, 1), (5, 200, 2), (0, 500, 3)) AS v(t, status, n); `;
  await visit(page, server, "sql", { sql });
  assert.equal((await offered()).rows.length, 4);
  await press(page, "Chart");
  await page.locator("[name=y]").selectOption("twice_ms");
  assert.deepEqual((await values(chart()))[1].slice(1), ["12 ms", "6 ms"]);
  const split = await offered();
  assert.deepEqual([sums(split), split.series[0].points[0], split.panel.unit], [{ 200: 16, 500: 6 }, [0, 12], "ms"]);
  const plain = "SELECT service_name, count(*) AS n FROM events WHERE event_name = 'line' GROUP BY 1";
  await visit(page, server, "sql", { sql: plain, as: "chart" });
  const ranking = await offered();
  assert.deepEqual([sums(ranking), ranking.panel.query.sql], [{ cart: 2, mail: 1 }, plain]);
});

/** @param {string} title @param {string} dashboard */
async function fillDialog(title, dashboard) {
  await visit(page, server, "explore", { q: "service_name:cart", last: "6h" });
  await page.getByRole("button", { name: "Add to dashboard" }).click();
  await page.getByLabel("Title of the panel").fill(title);
  await page.getByRole("combobox", { name: "Dashboard" }).selectOption({ label: dashboard });
}

async function add() {
  await page.getByRole("button", { name: "Add", exact: true }).click();
  await page.waitForURL(/dashboards\?/);
  await settled(page);
  return server.json(`/v1/dashboards/${param(page, "name")}`);
}

test("a chart is added to a new or a stored dashboard, and replaces nothing", async () => {
  await fillDialog(TEXT, "A new dashboard");
  await page.getByLabel("Title of the new dashboard").fill("Services");
  const created = await add();
  assert.deepEqual([created.name, created.title, created.range], ["services-2", "Services", "6h"]);
  await page.getByText(TEXT).waitFor();

  await fillDialog("Second", "Services");
  const panels = [...created.panels, { title: "Meanwhile", query: { search: "" } }];
  const path = "/v1/dashboards/services-2";
  let writes = 0;
  await page.route(/services-2\?version/, async (route) => {
    if (writes++ === 0) await server.json(`${path}?version=${created.version}`, { ...created, panels });
    await route.continue();
  });
  assert.deepEqual(
    (await add()).panels.map((/** @type {Row} */ { title }) => title),
    [TEXT, "Meanwhile", "Second"],
  );

  await fillDialog("x".repeat(300), "Services");
  await page.getByRole("button", { name: "Add", exact: true }).click();
  assert.match(await page.getByRole("dialog").getByRole("alert").innerText(), /title: has 300 bytes/);
});

test("a search is saved with its tab and columns, opened, replaced and deleted", async () => {
  const open = () => press(page, "Saved searches").then(() => page.getByRole("dialog").waitFor());
  /** @param {string} name */
  async function save(name) {
    await open();
    await page.keyboard.type(`${name}\n`);
    await page.getByRole("dialog").waitFor({ state: "detached" });
  }
  await visit(page, server, "logs", { q: "service_name:cart" });
  await save("Mail");
  await visit(page, server, "logs", { q: "service_name:mail" });
  await save("Mail");
  const spans = { q: `service_name:web OR ${JSON.stringify(TEXT)}`, show: "spans", columns: "outcome,id" };
  await visit(page, server, "explore", spans);
  await save(TEXT);

  await visit(page, server, "logs");
  await open();
  await press(page, "Mail");
  assert.match(page.url(), /logs\?q=service_name%3Amail$/);
  await open();
  await press(page, TEXT);
  assert.deepEqual(Object.fromEntries(new URL(page.url()).searchParams), spans);
  assert.equal(await shown(".summary h2"), 3);
  await open();
  await press(page, `Delete ${TEXT}`);
  await page.getByRole("link", { name: TEXT }).waitFor({ state: "detached" });
  await idle(page);
  assert.deepEqual(
    (await server.json("/v1/searches")).searches.map((/** @type {Row} */ { name }) => name),
    ["Mail"],
  );
  assert.equal(await page.locator("#injected").count(), 0);
});
