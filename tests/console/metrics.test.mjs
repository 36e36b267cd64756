/** @file The Metrics view and the runtime metrics of a service, for series whose answers are known. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { click, idle, param, press, settled, startBrowser, visit } from "./support/browser.mjs";
import { hover, lastValues } from "./support/charts.mjs";
import { CUMULATIVE, nanosOf, points, RANGE, remoteWrite, resource } from "./support/metrics.mjs";
import { eventually, startServer } from "./support/server.mjs";
import { SERVER, span, spanId, traceId } from "./support/spans.mjs";

const server = await startServer();
const { page, close } = await startBrowser();
after(() => server.kill().then(close));

const HOSTILE = `"} or vector(1) # <img id=injected src=x> \\ .* ' \n😀`;
const chart = page.locator("ws-chart");
const texts = (/** @type {string} */ selector) => page.locator(selector).allTextContents();
const query = page.getByLabel("Query 1");

/** @param {string} id @param {Record<string, string | string[]>} more */
const open = (id, more = {}) => visit(page, server, "metrics", { ...RANGE, id, ...more });

/** @param {Record<string, string>} expected */
const shows = async (expected) => assert.deepEqual(await lastValues(chart), expected, await query.inputValue());

/** @param {string} label @param {string} value */
async function filter(label, value, comparison = "is") {
  await page.getByLabel("Add a filter").selectOption(label);
  await page.getByLabel("Comparison").selectOption({ label: comparison });
  await page.getByLabel("Find a value").fill(value);
  await click(page.locator(".found button"));
}

/** @param {Record<string, string>} labels @param {number} perMinute */
const growing = (labels, perMinute) => points(labels, (minute) => ({ asDouble: minute * perMinute }));

/** @param {number} mebibytes */
const processMetrics = (mebibytes) => [
  { name: "process.memory.usage", unit: "By", gauge: { dataPoints: points({}, () => ({ asInt: mebibytes << 20 })) } },
  {
    name: "process.cpu.time",
    unit: "s",
    sum: { ...CUMULATIVE, dataPoints: ["user", "system"].flatMap((type) => growing({ type }, 6)) },
  },
  { name: "process.paging.faults", sum: { ...CUMULATIVE, dataPoints: growing({}, 1) } },
];
const exemplar = { timeUnixNano: nanosOf(15), asDouble: 0.7, traceId: traceId(1), spanId: spanId("1") };
const orders = Object.entries({ card: 120, cash: 30, [HOSTILE]: 60 }).flatMap(([method, n]) => growing({ method }, n));
const latency = points({ route: HOSTILE }, (n) => ({
  count: 100 * n,
  sum: 15 * n,
  explicitBounds: [0.1, 0.2, 1],
  bucketCounts: [50 * n, 40 * n, 10 * n, 0],
  exemplars: n === 15 ? [exemplar] : [],
}));
const payload = points({}, (n) => ({
  count: 60 * n,
  sum: 92_160 * n,
  scale: 0,
  positive: { offset: 10, bucketCounts: [60 * n] },
}));
const quantileValues = [
  { quantile: 0.5, value: 4 },
  { quantile: 0.99, value: 9 },
];
const pause = points({}, (n) => ({ count: 60 * n, sum: 300 * n, quantileValues }));
await server.json("/v1/metrics", {
  resourceMetrics: [
    resource("shop", "a", [
      {
        name: "shop.orders",
        unit: "{order}",
        description: `Paid baskets ${HOSTILE}`,
        sum: { ...CUMULATIVE, dataPoints: orders },
      },
      { name: "shop.latency", unit: "s", histogram: { ...CUMULATIVE, dataPoints: latency } },
      { name: "shop.payload", unit: "By", exponentialHistogram: { ...CUMULATIVE, dataPoints: payload } },
      { name: "shop.pause", unit: "ms", summary: { dataPoints: pause } },
      ...processMetrics(100),
    ]),
    resource("shop", "b", processMetrics(300)),
    resource("workshop", "c", processMetrics(900)),
  ],
});
await server.json("/v1/traces", { resourceSpans: [span(1, "shop", "1", SERVER, 0, 700)] });
await remoteWrite(server, [
  [{ __name__: "sent_bytes_total" }, (n) => 61_440 * n],
  [{ __name__: "wait_seconds_bucket", le: "2" }, (n) => n],
  [{ __name__: "wait_seconds_bucket", le: "+Inf" }, (n) => n],
  [{ __name__: "wait_seconds_count" }, (n) => n],
  [{ __name__: "wait_seconds_sum" }, (n) => n],
  [{ __name__: "größe.im lager", "ort.straße": "Süd" }, () => 5],
  [{ __name__: "größe.im lager", "ort.straße": "Nord" }, () => 7],
  ...Array.from(
    { length: 510 },
    (_, n) => /** @type {[{}, () => number]} */ ([{ __name__: "cart_items", user: `${n}` }, () => n]),
  ),
]);

test("a metric is found by words of its name, its original name or its description", async () => {
  await visit(page, server, "overview", RANGE);
  await press(page, "Metrics");
  for (const [words, name] of [
    ["seconds wait", "wait_seconds"],
    ["shop.latency", "shop_latency_seconds"],
    ["BASKETS", "shop_orders_total"],
  ]) {
    await page.getByLabel("Find a metric").fill(words);
    assert.deepEqual(await texts("td a"), [name]);
  }
  await page.keyboard.press("Enter");
  await settled(page);
  assert.equal(await query.inputValue(), "sum(rate(shop_orders_total[4m]))");
  await visit(page, server, "metrics", { tenant: "other" });
  assert((await texts(".empty pre"))[0].includes(`${server.http}/api/v1/write`));
});

test("each kind has its default and its other measures, with the unit", async () => {
  await open("shop_orders_total");
  await shows({ Rate: "3.5/s" });
  await open("shop_latency_seconds");
  await shows({ p50: "100 ms", p95: "600 ms", p99: "920 ms" });
  await press(page, "Average");
  await shows({ Average: "150 ms" });
  await press(page, "Rate");
  await shows({ Rate: "1.667/s" });
  await press(page, "Sum per minute");
  await shows({ "Sum per minute": "15 s/min" });
  await open("shop_payload_bytes");
  await shows({ p50: "1.414 KiB", p95: "1.932 KiB", p99: "1.986 KiB" });
  await press(page, "Average");
  await shows({ Average: "1.5 KiB" });
  await press(page, "Rate");
  await shows({ Rate: "1/s" });
  await press(page, "Sum per minute");
  await shows({ "Sum per minute": "90 KiB/min" });
  await open("shop_pause_milliseconds");
  await shows({ 0.5: "4 ms", 0.99: "9 ms" });
  await press(page, "Average");
  await shows({ Average: "5 ms" });
  await open("process_memory_usage_bytes", { where: 'job="shop"' });
  await shows({ a: "100 MiB", b: "300 MiB" });
  await press(page, "Sum");
  await shows({ Sum: "400 MiB" });
});

test("without metadata the suffixes decide, and names in UTF-8 are quoted", async () => {
  await open("sent_bytes_total");
  await shows({ Rate: "1 KiB/s" });
  await open("wait_seconds");
  await shows({ p50: "1 s", p95: "1.9 s", p99: "1.98 s" });
  await open("größe.im lager");
  await press(page, "ort.straße");
  await filter("ort.straße", "Süd");
  await shows({ Süd: "5" });
});

test("splits and filters take any label text, and are in the URL", async () => {
  await open("shop_orders_total");
  await press(page, "method");
  await shows({ card: "2/s", cash: "0.5/s", [HOSTILE]: "1/s" });
  await filter("method", "injected");
  await shows({ [HOSTILE]: "1/s" });
  await hover(chart, 0.5, 0.5);
  await page.locator(".tooltip", { hasText: "injected" }).waitFor();
  assert.equal(await page.locator("#injected").count(), 0);
  await filter("method", "cash");
  await page.reload();
  await settled(page);
  await shows({ cash: "0.5/s", [HOSTILE]: "1/s" });
  for (const value of ["cash", "injected"]) await click(page.locator(".chip", { hasText: value }));
  await filter("method", "card", "is not");
  await press(page, "method");
  await shows({ Rate: "1.5/s" });
  await page.goBack();
  await settled(page);
  await shows({ cash: "0.5/s", [HOSTILE]: "1/s" });
});

test("the query can be edited, and its errors and notes are shown", async () => {
  const run = async (/** @type {string} */ text) => {
    await query.fill(text);
    await query.press("Enter");
    await idle(page);
  };
  await open("shop_orders_total");
  await run(`${await query.inputValue()} * 2`);
  await shows({ Result: "7/s" });
  await run("sum(");
  assert.equal(await page.getByRole("alert").count(), 1);
  assert.equal(await chart.count(), 0);
  await run("histogram_quantile(2, wait_seconds_bucket)");
  assert.match((await texts(".graph .warn")).join(), /quantile/);
  await run("rate(process_memory_usage_bytes[5m])");
  assert.match((await texts(".graph .alert.muted")).join(), /counter/);
  await run("shop_payload_bytes");
  assert.match((await texts(".graph .warn")).join(), /Native histograms/);
  await press(page, "Discard changes");
  await shows({ Rate: "3.5/s" });
});

test("an exemplar leads to its trace", async () => {
  await open("shop_latency_seconds");
  assert.deepEqual((await texts("td")).slice(1, 2), ["700 ms"]);
  await click(page.locator(".marker"));
  assert.equal(param(page, "id"), traceId(1));
  await page.locator(".details h2", { hasText: "op 1" }).waitFor();
});

test("the metrics and labels with the most series are listed, and a chart says what it leaves out", async () => {
  await visit(page, server, "metrics", { ...RANGE, tab: "series" });
  assert.deepEqual((await texts("tbody tr:first-child")).slice(0, 2), ["cart_items510", "user510"]);
  await press(page, "cart_items");
  assert.deepEqual(await texts(".stats dd"), ["510"]);
  await press(page, "Its chart");
  assert.match((await texts(".graph .warn")).join(), /Only 500 series/);
  await press(page, "Maximum");
  await shows({ Maximum: "509" });
});

test("after signing in, too many series are an error that leads to their labels", async () => {
  const key = crypto.randomUUID();
  const strict = await startServer({ "promql.series_max": 2, admin_key: key });
  const counter = { name: "orders", sum: { ...CUMULATIVE, dataPoints: orders } };
  await strict.json("/v1/metrics", { resourceMetrics: [resource("shop", "a", [counter])] });
  await page.goto(`${strict.http}/console/metrics?${new URLSearchParams({ ...RANGE, id: "orders_total" })}`);
  await page.getByLabel("API key").fill(key);
  await page.keyboard.press("Enter");
  assert.match(await page.getByRole("alert").innerText(), /too many series.*more than 2/);
  await press(page, "See which labels have the most series");
  assert.equal((await texts("tbody tr:first-child"))[1], "method3");
  await page.goBack();
  await filter("method", "card");
  await shows({ Rate: "2/s" });
  await strict.kill();
});

test("a service shows its own runtime metrics, with one cursor, and each leads to Metrics", async () => {
  await visit(page, server, "services", { ...RANGE, id: "shop" });
  assert.deepEqual(await texts(".runtime h2 a"), ["CPU, share of one core", "Memory"]);
  const [cpu, memory] = await page.locator(".runtime ws-chart").all();
  assert.deepEqual(await lastValues(cpu), { a: "20%", b: "20%" });
  assert.deepEqual(await texts(".runtime details a"), ["process.paging.faults"]);
  await hover(memory, 0.5, 0.5);
  await eventually(async () => assert.equal(await page.locator(".crosshair:visible").count(), 5));
  await press(page, "Memory");
  await shows({ a: "100 MiB", b: "300 MiB" });
});
