/** @file The parts that views share: rows, details, tables, charts and navigation. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { click, drag, idle, listLength, param, press, rows, startBrowser, visit } from "./support/browser.mjs";
import { colorAt, hover, ticks, tooltip } from "./support/charts.mjs";
import { logs } from "./support/data.mjs";
import { eventually, startServer } from "./support/server.mjs";
import { attributes, nanos, SERVER, span } from "./support/spans.mjs";

const server = await startServer();
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

const texts = (/** @type {string} */ selector) => page.locator(selector).allInnerTexts();
const width = async (/** @type {string} */ selector) => (await page.locator(selector).boundingBox())?.width ?? 0;
const chart = (/** @type {string} */ sql) => visit(page, server, "sql", { sql, as: "chart" });

const LONG = `\x1b[31mdisk full\x1b[0m ${"and more ".repeat(60)}end`;
const exception = {
  "exception.type": "KeyError",
  "exception.message": "WINTER",
  "exception.stacktrace":
    'Traceback (most recent call last):\n  File "/srv/orders.py", line 5, in pay\nKeyError: WINTER',
};
await server.json("/v1/traces", {
  resourceSpans: [
    span(1, "orders", "1", SERVER, 0, 90, {
      name: "POST",
      attributes: attributes({ "http.request.method": "POST", "url.path": "/pay", "payment.method": "invoice" }),
      events: [{ name: "exception", timeUnixNano: nanos(40), attributes: attributes(exception) }],
    }),
  ],
});
const row = { db_table: "orders", db_row_id: "5", db_before: { a: 1, b: 1 }, db_after: { a: 1, b: 2 } };
await server.send([
  { event_type: "page", event_name: "page_view", http_path: "/cart" },
  { event_type: "snippet", event_name: "fetch.request", http_path: "/api/cart", http_status: 500 },
  { event_type: "vital", event_name: "LCP", vital_value: 1234, http_path: "/" },
  { event_type: "cdc", event_name: "orders.UPDATE", ...row },
  { event_type: "log", event_name: "otel.log", log_message: LONG, labels: { state: "full" } },
  { event_type: "metric", event_name: "queue", metric_value: 7, metric_unit: "{job}" },
  { event_type: "replay", event_name: "mutation" },
]);

test("explore: rows say what happened, and only a link without a tab has metrics and replays", async () => {
  await visit(page, server, "");
  await press(page, "Explore");
  const activity = [
    "/cart",
    "LCP 1.23 s on /",
    "POST /pay KeyError: WINTER",
    `disk full ${"and more ".repeat(60)}end`,
    "fetch /api/cart",
    "orders.UPDATE #5 · b",
  ];
  assert.deepEqual((await texts("ws-list .text")).sort(), activity);
  await click(page.getByRole("button", { name: "Metrics" }));
  assert.deepEqual(await texts("ws-list .text"), ["queue = 7"]);
  await visit(page, server, "explore", { show: "activity", q: "mutation" });
  await press(page, "Search all kinds of events");
  assert.equal(await listLength(page), 1);
  await visit(page, server, "explore", { facet: ["labels.state", "db_after.b"] });
  assert.equal(await listLength(page), 8);
  assert.deepEqual((await texts(".facets h2")).slice(0, 2), ["labels.state", "db_after.b"]);
});

test("explore: a field becomes a column, and wrapped lines show their end and load older ones", async () => {
  await visit(page, server, "explore", { show: "logs" });
  await click(rows(page));
  await press(page, "Show or hide the column labels.state");
  assert.deepEqual(await texts("ws-list .chosen"), ["", "full"]);
  const isCut = () => page.locator("ws-list .text").evaluate((text) => text.scrollWidth > text.clientWidth);
  assert(await isCut());
  await press(page, "Wrap");
  assert(!(await isCut()));
  await server.json("/v1/native", logs("many", 450), { "x-scope-orgid": "many" });
  await visit(page, server, "explore", { tenant: "many", wrap: "1" });
  assert((await rows(page).count()) < 50);
  await eventually(async () => {
    await page.locator("ws-list").press("End");
    assert.equal(await page.locator("ws-list [aria-selected=true]").getAttribute("aria-posinset"), "450");
  });
});

test("details: sections, the filter, copying, resizing and links", async () => {
  await visit(page, server, "explore", { show: "spans" });
  await click(rows(page));
  assert.deepEqual(await texts(".details .alert"), ["KeyError: WINTER"]);
  assert.match((await texts(".details .raising"))[0], /orders\.py/);
  assert.match((await texts(".member"))[0], /^exception\s+after 40 ms/);
  assert.deepEqual(await texts(".details details:not([open]) > summary").then((all) => all.map((one) => one[0])), [
    "R",
    "I",
  ]);
  const filter = page.getByLabel("Filter fields");
  await filter.fill("PAYMENT");
  assert.deepEqual(await texts(".field:visible > .mono"), ["invoice"]);
  await press(page, "Copy attributes.payment.method");
  await filter.fill("");
  await filter.press("Control+V");
  assert.equal(await filter.inputValue(), "invoice");

  const before = await width(".details");
  await page.getByRole("separator").press("ArrowLeft");
  assert.equal(await width(".details"), before + 40);
  await drag(page.getByRole("separator"), [0.5, 0.5], [-12.5, 0.5]);
  const dragged = await width(".details");
  assert(dragged > before + 130);
  await page.reload();
  await idle(page);
  assert.equal(await width(".details"), dragged);

  await press(page, "Error group");
  assert.deepEqual(await texts("h2.title"), ["KeyError"]);
  await visit(page, server, "explore", { show: "logs" });
  await click(rows(page));
  await press(page, "Lines around");
  assert.match((await texts("tr[aria-current=true]"))[0], /disk full/);
  await visit(page, server, "explore", { show: "database" });
  await click(rows(page));
  await press(page, "Row history");
  assert.deepEqual([param(page, "table"), param(page, "id"), await texts("ins")], ["orders", "5", ["2"]]);
});

test("a table sorts all its rows, also those behind Show more", async () => {
  await visit(page, server, "sql", { sql: "SELECT unnest(range(4000)) AS n" });
  await press(page, "n");
  assert.equal(await page.locator("td").first().innerText(), "3999");
  await press(page, "Show more (1,000 left)");
  assert.equal(await page.locator("td").last().innerText(), "0");
});

test("a chart finds its series, has gaps, covers the peak, and hides a series", async () => {
  await chart(`SELECT to_timestamp(t) AS time, status, n FROM
    (VALUES (0, 200, 510), (5, 200, 20), (20, 200, 30), (25, 200, 9), (0, 500, 1), (5, 500, 3)) AS v(t, status, n)`);
  assert.deepEqual(await texts(".legend button"), ["200", "500"]);
  const drawn = page.locator("ws-chart");
  assert.deepEqual([await colorAt(drawn, 15 / 30, 25 / 600), await colorAt(drawn, 25 / 30, 20 / 600)].map(Boolean), [
    false,
    true,
  ]);
  assert.equal((await ticks(drawn)).at(-1), "600");
  const [card, picture] = await Promise.all([".result", "ws-chart"].map((name) => page.locator(name).boundingBox()));
  assert(card && picture && card.y + card.height - picture.y - picture.height < 10);
  await hover(drawn, 0, 0.5);
  await eventually(async () => assert.deepEqual((await tooltip(drawn)).slice(1), ["200 510", "500 1"]));
  await press(page, "200");
  assert.deepEqual(await ticks(drawn), ["0", "1", "2", "3"]);
  await page.locator("[name=series]").selectOption("none");
  assert.match((await texts(".result .warn"))[0], /time of 2 rows/);
});

test("a chart adds small series up as bars, and draws every number of a result without times", async () => {
  await chart(
    "SELECT to_timestamp(60 * (value % 2)) AS time, concat('s', value / 2) AS name, value FROM (SELECT unnest(range(1006)) AS value)",
  );
  await page.locator("[name=draw]").selectOption("bars");
  await press(page, "489 more");
  assert.equal((await texts(".legend [aria-pressed]")).at(-1), "3 other");
  await chart("SELECT '/cart' AS page, 2500 AS lcp_ms, 180 AS inp_ms");
  assert.deepEqual(await texts(".ranking :is(th, td)"), ["page", "lcp_ms", "inp_ms", "/cart", "2.5 s", "180 ms"]);
});

test("the overview leads to older events, and Add data knows that there are some", async () => {
  await server.json("/v1/native", logs("old", 3, { timestamp: "2026-01-15T12:00:00Z" }), { "x-scope-orgid": "old" });
  await visit(page, server, "", { tenant: "old" });
  await press(page, "Show the day before it");
  assert.deepEqual(await texts(".volume dd"), ["3", "3"]);
  await press(page, "Add data");
  assert.deepEqual(await texts("h1"), ["Add data"]);
  await visit(page, server, "", { tenant: "empty" });
  await page.getByRole("heading", { name: "This tenant has no events" }).waitFor();
});

test("at 390 px every entry, the facets, a whole message and the duration of a trace can be reached", async () => {
  await page.setViewportSize({ width: 390, height: 780 });
  await visit(page, server, "trace");
  assert.deepEqual(await texts("th:visible"), ["Operation", "Duration", "Errors"]);
  assert.deepEqual(await texts("#menu"), ["Traces"]);
  await click(page.locator("#menu"));
  for (const entry of await page.locator("#views section > :is(a, button)").all()) {
    const box = await entry.boundingBox();
    assert(box && box.x + box.width <= 390 && box.y + box.height <= 780, await entry.innerText());
  }
  await press(page, "Logs");
  assert(await page.locator("td.text").evaluate((text) => text.scrollWidth <= text.clientWidth));
  await visit(page, server, "explore");
  await press(page, "Facets");
  await click(page.locator(".facets button", { hasText: /^log/ }));
  assert(await page.locator("ws-list .text").evaluate((text) => text.scrollWidth <= text.clientWidth));
});
